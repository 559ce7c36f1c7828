// The loading of the wallet page: its size, other web hosts, and their mistakes.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { createRequest, TIME } from "timecoin";
import { chromium } from "./chromium.js";
import { phone } from "./phone.js";
import { dev, PACKAGE, PAYEE, proxy, serve } from "./support.js";

const TYPES = { html: "text/html", js: "text/javascript", css: "text/css", svg: "image/svg+xml" };
const net = await dev("--validators=1");
const browser = chromium();

/** Serves only the pages' directory. The caller may change `settings`, and name a `missing` file. */
async function host(rpc = net.endpoint) {
  const site = { settings: { rpc: [rpc], genesis: net.genesis } };
  site.url = await serve(({ url }, response) => {
    const name = url.slice(1) || "index.html";
    if (name === "network.json") return response.end(JSON.stringify(site.settings));
    if (name === site.missing || !readdirSync(join(PACKAGE, "wallet")).includes(name)) {
      return response.writeHead(404).end();
    }
    response.setHeader("content-type", TYPES[name.split(".")[1]] ?? "application/octet-stream");
    if (name === "pages.wasm") response.setHeader("content-encoding", "br");
    response.end(readFileSync(join(PACKAGE, "wallet", name.replace(".wasm", ".wasm.br"))));
  }) + "/";
  return site;
}

test("a first payment from a secure origin loads at most 350 kB", async (t) => {
  const [tab, request] = [await phone(browser), await createRequest({ to: PAYEE, amount: TIME, reference: "bytes" })];
  await tab.call("Network.enable");
  await tab.open(net.ready.endpoints.wallet);
  await tab.tap("Add to my wallet");
  await tab.see(/Added/);
  await tab.open(`${net.page}#${request}`);
  await tab.tap("Pay 1");
  await tab.see(/Paid/);
  const loads = tab.events.filter(({ method }) => method === "Network.loadingFinished");
  const bytes = loads.reduce((sum, { params }) => sum + params.encodedDataLength, 0);
  t.diagnostic(`${bytes} bytes`);
  assert.ok(bytes > readFileSync(join(PACKAGE, "wallet/pages.wasm.br")).length && bytes <= 350_000, `${bytes} bytes`);
});

test("any web host serves the page from its directory, and a file that fails to load is reported", async () => {
  const [tab, site] = [await phone(browser), await host()];
  site.missing = "wallet.js";
  await tab.open(net.ready.endpoints.wallet.replace(net.page, site.url));
  await tab.see(/Opening your wallet…\s+This takes long. Check your connection, and reload/, "loading");
  site.missing = "pages.wasm";
  await tab.open();
  await tab.see(/Not available\s+A part of this page could not be loaded/, "not-loaded");
  site.missing = undefined;
  await tab.tap("Try again");
  await tab.tap("Add to my wallet");
  await tab.see(/Added\s+100 TIME/);
});

test("wrong settings and a lost node are named, and the phrase stays within reach", async () => {
  const [tab, site] = [await phone(browser), await host()];
  const { settings } = site;
  await tab.open(site.url);
  await tab.tap("Back up");
  await tab.tap("Show the phrase");
  const [words] = (await tab.see(/Your recovery phrase\n/)).match(/(\n[a-z]+){24}/);
  const mistakes = [
    [{ rpc: undefined }, /network.json is wrong: rpc needs/],
    [{ rpc: "node.test" }, /network.json is wrong: rpc needs/],
    [{ wallet: "wallet.test/wallet/" }, /network.json is wrong: wallet needs/],
    [{ genesis: "HASH" }, /network.json is wrong: genesis: expected 64/],
    [{ genesis: "7".repeat(64) }, /not on the network that this site's network.json names/],
    [
      { rpc: await serve((_, response) => response.writeHead(502, { "access-control-allow-origin": "*" }).end()) },
      /cannot be reached/,
    ],
  ];
  for (const [changes, pattern] of mistakes) {
    site.settings = { ...settings, ...changes };
    await tab.open();
    await tab.see(new RegExp(`${pattern.source}.*Show the recovery phrase`, "s"), "unavailable");
  }
  await tab.tap("Show the recovery phrase");
  await tab.see(new RegExp(words), "rescue");
});

test("open pages ask for a reload when their node has another network", async () => {
  let { endpoint } = net;
  const forward = async (call) => (await fetch(endpoint, { method: "POST", body: JSON.stringify(call) })).json();
  const [wallet, checkout, site] = [await phone(browser), await phone(browser), await host(await proxy("", forward))];
  await wallet.open(site.url);
  await wallet.see(/No payments yet/);
  await checkout.open(`${site.url}checkout.html#timecoin:${PAYEE}?amount=1`);
  await checkout.see(/ left/);
  ({ endpoint } = await dev("--validators=1"));
  for (const tab of [wallet, checkout]) await tab.see(/The node is on another network now. Reload the page/);
});
