// The package in Chromium, over plain HTTP under another host name.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { chromium } from "./chromium.js";
import { dev, directory, hoarder, PACKAGE, serve, until } from "./support.js";

const pages = new Map();
const site = (await serve(({ url }, response) => {
  const isFile = /^\/(src\/\w+\.js|timecoin\.wasm)$/.test(url);
  response.setHeader("content-type", url.endsWith(".js") ? "text/javascript" : "text/html");
  response.end(isFile ? readFileSync(join(PACKAGE, url)) : pages.get(url) ?? "<title>empty</title>");
})).replace("127.0.0.1", "shop.test");
const net = await dev("--validators=1", "--allow-origin", site);
const profile = directory();
let browser = chromium(profile);

/** Opens a tab with a wallet. */
async function open(phrase, rpc = net.rpc) {
  const tab = await browser.tab();
  await tab.open(site);
  tab.phrase = await tab.run(
    async (rpc, phrase) => {
      const client = await (await import("/src/browser.js")).connect({ rpc });
      globalThis.wallet = await (phrase ? client.openWallet(phrase) : client.createWallet());
      return wallet.phrase();
    },
    rpc,
    phrase,
  );
  tab.pay = (id, to, options) =>
    tab.run((order) => wallet.pay({ ...order, amount: 1000n }).then((paid) => paid.txid, (error) => error.code), {
      id,
      to,
      ...options,
    });
  return tab;
}

async function funded() {
  const tab = await open();
  await net.cli("send", await tab.run(() => wallet.address), "100");
  return tab;
}

test("two tabs pay one id once", async () => {
  const [first, to] = [await funded(), await net.address()];
  const second = await open(first.phrase);
  assert.equal(await first.run(() => isSecureContext), false);
  const txids = new Set();
  for (let id = 0; id < 20; id += 1) {
    const results = await Promise.all([first, second, first].map((tab) => tab.pay(String(id), to)));
    assert.match(results[0], /^\w{64}$/);
    assert.equal(new Set(results).size, 1);
    txids.add(results[0]);
  }
  assert.deepEqual([txids.size, await net.money(to)], [20, 20_000n]);
});

test("a tab keeps its payment while it lives, and another finishes it after a close, reload or crash", async () => {
  const [first, to] = [await funded(), await net.address()];
  const ends = {
    close: (tab) => tab.close(),
    reload: (tab) => tab.open(),
    crash: (tab) => void tab.call("Page.crash").catch(() => {}),
  };
  for (const [id, end] of Object.entries(ends)) {
    const kept = [];
    const stuck = await open(first.phrase, await hoarder(net.rpc, kept));
    stuck.pay(id, to).catch(() => {});
    await until("a payment", () => kept.length);
    assert.equal(await first.pay(id, to, { timeoutMs: 500 }), "busy");
    await end(stuck);
    assert.match(await first.pay(id, to), /^\w{64}$/);
    await net.call("sendrawtransaction", kept[0].params[0]);
  }
  assert.equal(await net.money(to), 3000n);
});

test("a tab that has lost its lock saves and sends nothing", async () => {
  const [first, to] = [await funded(), await net.address()];
  const code = await first.run(async (to) => {
    // At the request for all coins, the journal is locked.
    const post = fetch;
    globalThis.fetch = async (url, options) => {
      if (options.body.includes("listunspent")) {
        const database = await new Promise((
          resolve,
        ) => (indexedDB.open("timecoin").onsuccess = (event) => resolve(event.target.result)));
        database.transaction("locks", "readwrite").objectStore("locks").clear();
      }
      return post(url, options);
    };
    return await wallet.pay({ id: "a", to, amount: "all" }).catch((error) => error.code);
  }, to);
  assert.deepEqual([code, await net.money(to)], ["storage", 0n]);
});

// Regression test: all other tabs got `busy` for as long as the phone kept that tab.
test("another tab takes over from a frozen one, which pays nothing more when it wakes", async () => {
  const [first, to] = [await funded(), await net.address()];
  const kept = [];
  const frozen = await open(first.phrase, await hoarder(net.rpc, kept));
  const outcome = frozen.pay("a", to, { timeoutMs: 5000 });
  // After its refused guess, the wallet writes to the records once more.
  await until("a second try", () => kept.length > 1);
  await frozen.freeze();
  const txid = await first.pay("a", to);
  assert.match(txid, /^\w{64}$/);
  await frozen.call("Page.setWebLifecycleState", { state: "active" });
  assert.match(await outcome, new RegExp(`not-final|storage|${txid}`));
  assert.deepEqual([await frozen.pay("a", to), await net.money(to)], [txid, 1000n]);
});

test("a tab that is stuck within a transaction is named, and closing it helps", async () => {
  const [first, to] = [await funded(), await net.address()];
  const stuck = await open(first.phrase);
  await stuck.run(() =>
    new Promise((resolve) => {
      indexedDB.open("timecoin").onsuccess = ({ target: { result } }) => {
        const files = result.transaction("files", "readwrite").objectStore("files");
        const goOn = () => resolve(void (files.get("").onsuccess = goOn));
        goOn();
      };
    })
  );
  const message = await first.run((to) => wallet.pay({ id: "a", to, amount: 1000n }).catch(String), to);
  assert.match(message, /another tab blocks the records; open or close it/);
  await stuck.close();
  assert.match(await first.pay("a", to), /^\w{64}$/);
});

test("a client goes on after the browser has closed its database", async () => {
  const [tab, to] = [await funded(), await net.address()];
  const txid = await tab.pay("a", to);
  assert.match(txid, /^\w{64}$/);
  await tab.call("Storage.clearDataForOrigin", { origin: site, storageTypes: "indexeddb" });
  // The records are gone too, so only the network knows the id.
  await until("a new database", async () => await tab.pay("a", to) === txid);
  assert.match(await tab.pay("b", to, { memo: "b" }), /^\w{64}$/);
  assert.equal(await net.money(to), 2000n);
});

test("ids outlast a killed browser, and dead tabs leave no databases", async () => {
  const [first, to] = [await funded(), await net.address()];
  const txid = await first.pay("a", to);
  await browser.kill();
  browser = chromium(profile);
  const second = await open(first.phrase);
  assert.equal(await second.pay("a", to), txid);
  await until("two databases", () => second.run(async () => (await indexedDB.databases()).length === 2));
});

test("the README's page loads the package from a node, and a foreign origin gets advice", async () => {
  const html = readFileSync(join(PACKAGE, "README.md"), "utf8").match(/```html\n(.*?)```/s)[1];
  pages.set("/readme", html.replaceAll("http://127.0.0.1:24104", net.endpoint));
  const tab = await browser.tab();
  await tab.open(`${site}/readme`);
  await until("the network's name", () => tab.run(() => document.title === "dev"));
  await tab.open(site.replace("shop", "stranger"));
  const refusal = await tab.run(
    async (rpc) => (await import("/src/browser.js")).connect({ rpc }).catch(String),
    net.rpc,
  );
  assert.match(refusal, /allow this page's origin/);
});
