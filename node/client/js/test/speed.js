// Measures the pages as a slow phone sees them. It asserts no time; BENCHMARKS.md has the results.

import { test } from "node:test";
import { createRequest, TIME } from "timecoin";
import { chromium } from "./chromium.js";
import { phone } from "./phone.js";
import { dev, PAYEE } from "./support.js";

const RUNS = 5;
const net = await dev("--block-time=1000");
const browser = chromium();
const page = net.page.replace("127.0.0.1", "wallet.test");
const link = (reference) => createRequest({ to: PAYEE, amount: TIME, reference, lifetimeSeconds: 900 });
const summary = (values) =>
  `${values.toSorted((a, b) => a - b)[values.length >> 1]} (${Math.min(...values)} to ${Math.max(...values)})`;

/** Taps each control as soon as it is enabled, and returns the date at which the heading appears. */
const tapUntil = (tab, start, heading) =>
  tab.run(
    (start, heading) =>
      new Promise((resolve) => {
        const look = () => {
          if (document.querySelector("h1")?.textContent === heading) return resolve(Date.now());
          if (start) {
            [...document.querySelectorAll("button:enabled")].find((one) => one.textContent.startsWith(start))?.click();
          }
        };
        new MutationObserver(look).observe(document, { subtree: true, childList: true, attributes: true });
        look();
      }),
    start,
    heading,
  );

/** The number of rounds so far, which makes vouchers and references unique. */
let rounds = 0;

async function measure(t, page) {
  const figures = {
    "first payment, ms": [],
    "of which the voucher": [],
    "second payment, ms": [],
    "second, in a new tab": [],
    "loaded, kB": [],
  };
  const slow = async (context) => {
    const tab = await phone(browser, context);
    await tab.call("Network.enable");
    await tab.call("Network.emulateNetworkConditions", {
      offline: false,
      latency: 150,
      downloadThroughput: 200_000,
      uploadThroughput: 93_750,
    });
    await tab.call("Emulation.setCPUThrottlingRate", { rate: 4 });
    return tab;
  };
  for (let run = 0; run < RUNS; run += 1) {
    const round = ++rounds;
    const voucher = (await net.cli("voucher", "create", `v${round}`, "5", "--page", page)).link;
    const [tab, links] = [await slow(), await Promise.all(["a", "b", "c"].map((name) => link(name + round)))];
    const pay = async (tab, link) => {
      await tab.open(`${page}#${link}`);
      await tapUntil(tab, "", "Pay");
      return tapUntil(tab, "Pay 1", "Paid");
    };
    const begin = Date.now();
    await tab.open(voucher);
    const added = await tapUntil(tab, "Add to", "Added");
    const first = await pay(tab, links[0]);
    const bytes = tab.events.reduce(
      (sum, { method, params }) => sum + (method === "Network.loadingFinished" ? params.encodedDataLength : 0),
      0,
    );
    const second = await pay(tab, links[1]);
    const fresh = await slow(tab.context);
    const opened = Date.now();
    const row = [
      first - begin,
      added - begin,
      second - first,
      await pay(fresh, links[2]) - opened,
      Math.round(bytes / 1000),
    ];
    Object.values(figures).forEach((values, at) => values.push(row[at]));
    await Promise.all([tab.close(), fresh.close()]);
  }
  for (const [name, values] of Object.entries(figures)) t.diagnostic(`${name}: ${summary(values)}`);
}

test("from a voucher to a proved payment, over plain HTTP", (t) => measure(t, page));
// Browsers treat loopback like HTTPS, and accept Brotli from it.
test("the same from a secure origin", (t) => measure(t, net.page));

test("from finality to the seller's Paid", async (t) => {
  const [tab, delays] = [await phone(browser), []];
  for (let round = 0; round < 3 * RUNS; round += 1) {
    const request = await link(`seller${round}`);
    await tab.open("about:blank");
    await tab.open(`${page}checkout.html#${request}`);
    await tab.see(/ left/);
    const shown = tapUntil(tab, "", "Paid");
    // The payments fall on different moments of the page's polls.
    await new Promise((resolve) => setTimeout(resolve, round * 17));
    const { txid } = await net.cli("pay", request);
    delays.push(await shown - (await net.call("explaintransaction", txid)).final_ms);
  }
  t.diagnostic(`delay, ms: ${summary(delays)}`);
});
