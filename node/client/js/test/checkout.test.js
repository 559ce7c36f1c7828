// The checkout in Chromium, and the ways that lead to it and to the wallet page.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { createRequest, DEV_PHRASE, parseRequest, TIME } from "timecoin";
import { chromium } from "./chromium.js";
import { phone } from "./phone.js";
import { dev, directory, operated, PACKAGE, PAYEE, run, serve, start, until } from "./support.js";

const net = await dev("--validators=1");
const browser = chromium();
const checkout = `${net.page.replace("127.0.0.1", "shop.test")}checkout.html`;

test("a seller asks for 2,50, a customer scans the code, and the page turns to Paid", async () => {
  const [seller, customer, to] = [await phone(browser), await phone(browser), await net.address()];
  await seller.open(`${net.web}address/${to}/request`);
  await seller.tap("Show a checkout");
  await seller.see(/Ask for an amount\s+Amount in TIME\s+Your shop/, "form");
  await seller.submit("2,50", "Tea shop");
  await seller.see(/Tea shop\s+2.5 TIME.*1[45]:\d\d left/s, "checkout");
  const scanned = await seller.scan();
  assert.match(scanned.replace(`${net.page}#timecoin:${to}`, ""), /^\?checksum=\w+&amount=2.5&reference=/);

  await customer.open(net.ready.endpoints.wallet);
  await customer.tap("Add to my wallet");
  await customer.see(/Added/);
  await customer.open(scanned);
  await customer.tap("Pay 2.5");
  await seller.see(/Paid\s+2.5 TIME.*\d:\d\d/s, "checkout-paid");
  await seller.open();
  await seller.tap("New request");
  await seller.see(/Amount in TIME/);
});

test("underpaid, overpaid, late and expired are told apart, and an outage is shown", async () => {
  const [tab, to] = [await phone(browser), await net.address()];
  const link = await createRequest({
    to,
    amount: 2n * TIME,
    reference: "a",
    label: "Tea <b>shop",
    lifetimeSeconds: 900,
  });
  await tab.open(`${checkout}?back=https://elsewhere.test/#${link}`);
  await net.cli("send", to, "0.5", "--memo", "a");
  await tab.see(/Tea <b>shop.*Underpaid. Received: 0.5 TIME. Missing: 1.5 TIME/s, "checkout-part");
  await tab.call("Network.enable");
  const line = (offline) =>
    tab.call("Network.emulateNetworkConditions", { offline, latency: 0, downloadThroughput: -1, uploadThroughput: -1 });
  await line(true);
  await tab.see(/gives no current answer/, "checkout-offline");
  await line(false);
  await net.cli("send", to, "2", "--memo", "a");
  assert.doesNotMatch(await tab.see(/Paid\s+2.5 TIME.*0.5 TIME more/s, "checkout-more"), /Continue|no current answer/);

  await net.cli("send", to, "2", "--memo", "late");
  await net.cli("send", to, "1", "--memo", "underpaid");
  const ends = { late: /Paid late/, underpaid: /Underpaid\s+1 TIME.*all that arrived of 2 TIME/s, expired: /Expired/ };
  for (const [reference, pattern] of Object.entries(ends)) {
    await tab.open(`${checkout}#timecoin:${to}?amount=2&reference=${reference}&time=1&exp=1`);
    await tab.see(pattern, `checkout-${reference}`);
  }
  await net.cli("send", to, "2", "--memo", "expired");
  await tab.see(/Paid late/);
  // A request without a reference gets one.
  await tab.open(`${checkout}#timecoin:${to}?amount=3`);
  await tab.see(/3 TIME.* left/s);
  assert.notEqual((await parseRequest(await tab.scan())).reference, "");
});

test("a wrong clock is named", async () => {
  for (const [minutes, word] of [[5, "5 minutes fast"], [-60, "60 minutes slow"]]) {
    const tab = await phone(browser);
    const source = `{ const now = Date.now; Date.now = () => now() + ${minutes * 60_000}; }`;
    await tab.call("Page.addScriptToEvaluateOnNewDocument", { source });
    await tab.open(`${checkout}#timecoin:${await net.address()}`);
    await tab.see(new RegExp(`clock is ${word}.*Ask for an amount`, "s"), "clock");
  }
});

// Regression test: the checkout ended with "Nothing was paid".
test("a link from a fast clock is paid if the checkout saw it first, and is in doubt otherwise", async () => {
  const [tab, to] = [await phone(browser), await net.address()];
  const fast = (reference) =>
    `${checkout}#timecoin:${to}?amount=2&reference=${reference}&time=${Math.floor(Date.now() / 1000) + 100}&exp=900`;
  await tab.open(fast("watched"));
  await tab.see(/ left/);
  const looks = () => tab.run(() => performance.getEntriesByType("resource").length);
  const before = await looks();
  await until("a first look", async () => await looks() > before + 2);
  await net.cli("send", to, "2", "--memo", "watched");
  await tab.see(/Paid\s+2 TIME/);
  await tab.open();
  await tab.see(/Paid\s+2 TIME/);

  const { txid } = await net.cli("send", to, "2", "--memo", "before");
  await tab.open(fast("before"));
  await tab.see(new RegExp(`not counted: ${txid.slice(0, 16)}.*clock`, "s"), "checkout-doubt");
  await tab.open(
    `${checkout}#timecoin:${to}?amount=2&reference=before&time=${Math.floor(Date.now() / 1000) + 4}&exp=0`,
  );
  assert.doesNotMatch(await tab.see(/Check the payment.*not counted/s, "checkout-doubt-end"), /Paid|Nothing was paid/);
});

test("a copy of network.json from the browser's cache is no sign of a wrong clock", async () => {
  let answers = 0;
  const site = await serve(({ url }, response) => {
    if (url !== "/network.json") {
      const type = { html: "text/html", js: "text/javascript", css: "text/css" }[url.split(".")[1]];
      return response.setHeader("content-type", type ?? "image/svg+xml").end(
        readFileSync(join(PACKAGE, "wallet", url)),
      );
    }
    response.setHeader("date", new Date(Date.now() - (answers++ === 0 ? 3_600_000 : 0)).toUTCString());
    response.end(JSON.stringify({ rpc: net.endpoint, genesis: net.genesis }));
  });
  const tab = await phone(browser);
  await tab.open(`${site}/checkout.html#timecoin:${await net.address()}`);
  await until("a second answer", () => answers === 2);
  assert.doesNotMatch(await tab.see(/Ask for an amount/), /clock/);
});

// Regression test: 1.250 asked for a thousandth of a German price.
test("the seller's form asks what 1.250 and 1,250 mean", async () => {
  const [tab, to] = [await phone(browser), await net.address()];
  for (const [typed, choice, meant] of [["1.250", "1250", "1250"], [" 1,250", "Less than 2", "1.25"]]) {
    await tab.open(`${checkout}#timecoin:${to}`);
    await tab.see(/Ask for an amount/);
    await tab.submit(typed, "Bicycles");
    await tab.see(/Which amount is 1[.,]250\?/, "which-amount");
    await tab.tap(choice);
    await tab.see(new RegExp(`Bicycles\\s+${meant} TIME`));
  }
});

// Regression test: the code opened "There is no such order."
test("on a network that names no wallet page, the example shop's code opens that of the node", async () => {
  const plain = await operated();
  const args = [join(PACKAGE, "example/shop.js"), await plain.address(), plain.publicRpc, "0"];
  const shop = start(process.execPath, args, { cwd: directory() });
  const tab = await phone(browser);
  await tab.open((await shop.line(/^open /)).slice(5));
  await tab.tap("Buy a code");
  await tab.tap("Pay on this device");
  await tab.see(/Not enough money/);

  const wrong = run(process.execPath, args.with(1, PAYEE).with(2, net.rpc), { cwd: directory() });
  await assert.rejects(wrong, /is no wallet page; name the node's public endpoint/);
});

test("the example shop serves the checkout, and delivers on its own check", async () => {
  const shop = start(process.execPath, [join(PACKAGE, "example/shop.js"), await net.address(), net.endpoint, "0"], {
    cwd: directory(),
  });
  const url = (await shop.line(/^open /)).slice(5);
  const tab = await phone(browser);
  await tab.open(url);
  await tab.tap("Buy a code");
  await tab.see(/Code shop\s+2 TIME/);
  const [link, order] = [await tab.scan(), await tab.run(() => new URLSearchParams(location.search).get("back"))];
  assert.ok(link.startsWith(net.page));
  // The visit that follows "Paid" proves nothing.
  assert.match(await (await fetch(new URL(order, url))).text(), /not paid yet/);
  await net.cli("pay", link);
  await tab.tap("Continue");
  await tab.see(/Your code is/);

  // This host sends no header against frames.
  await tab.open(url);
  await tab.run(() =>
    document.body.append(Object.assign(document.createElement("iframe"), { src: "/wallet/index.html" }))
  );
  await tab.run(async () => {
    while (!frames[0].document.body?.innerText.includes("does not run inside another")) {
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  });
});

test("the overview and the faucet open the wallet", async () => {
  const tab = await phone(browser);
  for (const [action, pattern] of [["Get paid", /Let the payer point/], ["Pay", /Link or address/]]) {
    await tab.open(net.web);
    await tab.see(/\d+ to \d+/, "overview");
    await tab.tap(action);
    await tab.see(pattern);
  }
  const file = join(directory(), "phrase");
  writeFileSync(file, DEV_PHRASE, { mode: 0o600 });
  const faucet = start(process.env.TIMED, [
    "faucet",
    "--mnemonic-file",
    file,
    "--rpc",
    net.endpoint,
    "--listen=127.0.0.1:0",
  ]);
  const url = (await faucet.line(/^faucet /)).slice(7);
  await tab.open(url);
  await tab.see(/Open a wallet/, "faucet");
  await tab.tap("Open a wallet");
  await tab.tap("Add to my wallet");
  await tab.see(/Added\s+1001 TIME/);
  const again = await fetch(url, { method: "POST", body: "address=wallet", redirect: "manual" });
  assert.equal(again.status, 429);
});
