// The unchanged middleware of the Python package x402 sells through the example's facilitator.
// PYTHON names an interpreter with the packages of requirements.txt.

import assert from "node:assert/strict";
import { join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { EXAMPLE, facilitator, fromHeader, net, payer, prepay, present, PRICE, server, tenTimes } from "./selling.js";

test("stock middleware sells one answer for one payment", async () => {
  const [to, clerk, ann] = await Promise.all([net.address(), facilitator(), payer()]);
  const args = [join(EXAMPLE, "flask_seller.py"), to, String(PRICE), clerk.url];
  const shop = await server(process.env.PYTHON ?? "python3", args);
  const url = `${shop.url}/number`;
  const order = { id: "first", url, maxPrice: PRICE };
  const { txid, response } = await ann.buy(order);
  assert.equal(typeof (await response.json()).number, "number");
  assert.equal(fromHeader(response.headers.get("payment-response")).transaction, txid);
  // The middleware stores no answers.
  await assert.rejects(ann.buy(order), /duplicate_settlement/);
  assert.equal((await fetch(url, { method: "HEAD" })).status, 402);

  const payment = await prepay(ann, url);
  assert.equal(await present(url, payment, { secret: payment.payload.txid }), "invalid_secret");
  const results = await tenTimes(() => present(url, payment));
  assert.equal(results.filter((result) => result === "duplicate_settlement").length, 9);
  assert.deepEqual([await shop.finish(), await net.money(to)], [2, 2n * PRICE]);
});
