// A new phone on an aged network. The Rust test that runs the network gives VOUCHER and PAYEE, and judges the bytes.

import process from "node:process";
import { test } from "node:test";
import { createRequest, TIME } from "timecoin";
import { chromium } from "./chromium.js";
import { phone } from "./phone.js";

const { PAYEE, VOUCHER } = process.env;

test("a new phone takes a voucher, pays, and lists both", async () => {
  const tab = await phone(chromium());
  const page = VOUCHER.split("#")[0];
  await tab.call("Network.enable");
  await tab.open(VOUCHER);
  await tab.tap("Add to my wallet");
  await tab.see(/Added/);
  await tab.open(`${page}#${await createRequest({ to: PAYEE, amount: TIME, reference: "tea" })}`);
  await tab.tap("Pay 1");
  await tab.see(/Paid/);
  const loads = tab.events.filter(({ method }) => method === "Network.loadingFinished");
  console.log(`bytes: ${loads.reduce((sum, { params }) => sum + params.encodedDataLength, 0)}`);

  await tab.open("about:blank");
  await tab.open(page);
  await tab.see(/tea[^]*Received/);
});
