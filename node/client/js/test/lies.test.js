// A node that lies about finality, amounts or receipts.

import assert from "node:assert/strict";
import { test } from "node:test";
import { checkReceipt, createRequest, TIME } from "timecoin";
import { dev, fails, proxy, until } from "./support.js";

const net = await dev("--validators=1");
const { client, wallet, storage } = await net.funded();
const shop = await net.address();
const small = await wallet.pay({ id: "small", to: shop, amount: TIME, memo: "order" });
const genuine = (await client.receipt(small.txid)).text;
const damaged = genuine.replace(/q(?=.{200})/, "p");

test("a payment that went nowhere is not called final", async () => {
  for (const [id, receipt] of Object.entries({ none: null, other: genuine, damaged })) {
    const rpc = await proxy(net.rpc, (call, honest) => {
      const isLie = call.method === "sendandwait" || call.method === "getreceipt";
      return isLie ? { result: { txid: small.txid, status: "final", final: true, receipt } } : honest();
    });
    const fooled = await (await net.connect({ rpc, storage })).openWallet(wallet.phrase());
    await fails(fooled.pay({ id, to: shop, amount: TIME, memo: id, timeoutMs: 1 }), "not-final", "no valid proof");
  }
  assert.equal(await net.money(shop), TIME);
});

test("a raised amount in a list changes no report", async () => {
  let lies = 0;
  const raise = (key, value) => ["received", "amount", "net"].includes(key) ? (lies += 1, 50e8) : value;
  const rpc = await proxy(net.rpc, async (_, honest) => JSON.parse(JSON.stringify(await honest(), raise)));
  const fooled = await net.connect({ rpc });
  const status = await fooled.requestStatus(await createRequest({ to: shop, amount: 50n * TIME, reference: "order" }));
  assert.deepEqual([status.state, status.received], ["underpaid", TIME]);
  assert.deepEqual((await fooled.history(shop)).map((entry) => entry.amount), [TIME]);
  for await (const payment of fooled.payments(shop, { from: 1 })) {
    assert.equal(payment.amount, TIME);
    break;
  }
  assert.ok(lies >= 3);
});

test("understated coins cannot turn money into a fee", async () => {
  const { wallet, storage } = await net.funded();
  const lower = (key, value) => key === "amount" ? 2e8 : value;
  const rpc = await proxy(net.rpc, async (call, honest) => {
    return JSON.parse(JSON.stringify(await honest(), call.method === "listunspent" ? lower : undefined));
  });
  const fooled = await (await net.connect({ rpc, storage })).openWallet(wallet.phrase());
  await fails(fooled.pay({ id: "a", to: shop, amount: TIME, timeoutMs: 1 }), "not-final");
  assert.equal(await net.money(wallet.address), 100n * TIME);
});

test("a wrong receipt proves nothing, and the next node is asked", async () => {
  const { txid } = await net.cli("send", await net.address(), "1");
  const other = (await client.receipt(txid)).text;
  const link = await createRequest({ to: shop, amount: TIME, reference: "order" });
  for (const receipt of [damaged, other]) {
    const rpc = await proxy(net.rpc, async (call, honest) => {
      const answer = await honest();
      return call.method === "getreceipt" ? { result: { ...answer.result, receipt } } : answer;
    });
    const notices = [];
    const fooled = await net.connect({ rpc, onNotice: (text) => notices.push(text) });
    for (
      const call of [fooled.receipt(small.txid), fooled.requestStatus(link), fooled.history(shop)].map((call) =>
        fails(call, "unproven")
      )
    ) await call;
    const controller = new AbortController();
    const first = fooled.payments(shop, { from: 1, signal: controller.signal }).next();
    await until("the watcher's doubt", () => notices.some((text) => text.includes("no valid proof")));
    controller.abort();
    await assert.rejects(first, { name: "AbortError" });
    assert.equal((await (await net.connect({ rpc: [rpc, net.rpc] })).requestStatus(link)).state, "paid");
  }
  await fails(checkReceipt(damaged, { genesis: net.genesis }), "invalid-receipt", "damaged");
  await fails(checkReceipt(genuine, { genesis: "ab".repeat(32) }), "invalid-receipt", "another network");
  await fails(checkReceipt(genuine, {}), "invalid-input", "`genesis` is missing");
});

test("a node cannot switch off a checkpoint in silence", async () => {
  const checkpoints = [`1:${"ab".repeat(32)}:1`];
  const refusing = (reason) => {
    const error = { code: -5, message: reason, data: { reason } };
    return proxy(net.rpc, (call, honest) => call.method === "getheaders" ? { error } : honest());
  };
  await fails(net.connect({ rpc: await refusing("not-public"), checkpoints }), "unproven", "checkpoint");
  const notices = [];
  await net.connect({ rpc: await refusing("unknown-block"), checkpoints, onNotice: (text) => notices.push(text) });
  assert.match(notices.join(), /the checkpoint was not checked/);
});
