// A network, a browser, customers and sellers for the tests of the wallet page.

import assert from "node:assert/strict";
import { createRequest } from "timecoin";
import { chromium } from "./chromium.js";
import { phone } from "./phone.js";
import { dev } from "./support.js";

export const net = await dev("--validators=1");
export const browser = chromium();
export const page = net.page.replace("127.0.0.1", "wallet.test");
let count = 0;

/** Returns a phone whose wallet has taken the money of the link that `timed dev` prints. */
export async function funded() {
  const tab = await phone(browser);
  await tab.open(net.ready.endpoints.wallet.replace(net.page, page));
  await tab.tap("Add to my wallet");
  await tab.see(/Added\s+100 TIME/);
  return tab;
}

/** Returns a request of a new seller, and a check that it has got exactly `times` payments. */
export async function sale(fields) {
  const to = await net.address();
  const reference = `order-${++count}`;
  const link = await createRequest({
    to,
    amount: 250_000_000n,
    reference,
    label: "Tea shop",
    lifetimeSeconds: 900,
    ...fields,
  });
  return {
    to,
    link,
    reference,
    url: `${page}#${link}`,
    paid: async (times) => assert.equal(await net.money(to), times * 250_000_000n),
  };
}

/** Makes the tab's connection fail from its next payment on. With `hasLeft`, that payment reaches the node. */
export const cutAtPayment = (tab, hasLeft) =>
  tab.run((hasLeft) => {
    const post = fetch;
    globalThis.fetch = async (url, options) => {
      if (!globalThis.isCut && !options.body.includes("sendandwait")) return post(url, options);
      if (hasLeft && !globalThis.isCut) await post(url, options);
      globalThis.isCut = true;
      throw new TypeError("offline");
    };
  }, hasLeft);

/** Runs a function in each page that the tab loads from now on, before the page's own code. */
export const beforeLoad = (tab, code, ...args) =>
  tab.call("Page.addScriptToEvaluateOnNewDocument", { source: `(${code})(...${JSON.stringify(args)})` });
