// The example of paid requests: one payment buys one answer, whoever repeats it and whatever is killed.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { EXAMPLE, facilitator, net, payer, prepay, present, PRICE, relay, seller, tenTimes } from "./selling.js";
import { sellerArguments, toHeader } from "./selling.js";
import { directory, fails, proxy, refusal, run, serve, start } from "./support.js";

const clerk = await facilitator();
const ann = await payer();
const purchase = (url, more) => ({ id: crypto.randomUUID(), url, maxPrice: PRICE, ...more });
const numberOf = async (buying) => (await (await buying).response.json()).number;

/** Starts a seller with a new address. */
async function stall(facilitator = clerk.url) {
  const to = await net.address();
  const shop = await seller(to, facilitator);
  return { to, shop, url: `${shop.url}/number` };
}

test("one payment buys one answer, also ten times at once and after restarts", async () => {
  const { to, shop, url } = await stall();
  const payment = await prepay(ann, url);
  const numbers = await tenTimes(() => present(url, payment));
  assert.equal(typeof numbers[0], "number");
  assert.equal(new Set(numbers).size, 1);
  await Promise.all([clerk.restart(), shop.kill()]);
  await shop.restart();
  assert.equal(await present(url, payment), numbers[0]);
  assert.equal(await present(`${url}?another`, payment), "duplicate_settlement");
  assert.equal(await present(url, payment, { txid: payment.payload.txid.toUpperCase() }), "invalid_payload");
  const twin = await seller(to, clerk.url);
  assert.equal(await present(`${twin.url}/number`, payment), "duplicate_settlement");

  const second = await prepay(ann, url);
  const results = await tenTimes((at) => present(`${url}?${at}`, second));
  assert.equal(results.filter((result) => result === "duplicate_settlement").length, 9);
  assert.deepEqual([await shop.finish(), await twin.finish()], [2, 0]);
});

test("a stranger gets nothing for public facts, and spoils nothing", async () => {
  const { shop, url } = await stall();
  const payment = await prepay(ann, url);
  const { txid } = payment.payload;
  const receipt = await (await net.connect()).receipt(txid);
  const transaction = await net.call("getrawtransaction", txid);
  const tryAll = async () => {
    for (const secret of [txid, receipt.reference.slice(-64)]) {
      assert.equal(await present(url, payment, { secret }), "invalid_secret");
    }
    for (const secret of [undefined, receipt.reference, [payment.payload.secret]]) {
      assert.equal(await present(url, payment, { secret, transaction, receipt: receipt.text }), "invalid_payload");
    }
  };
  await tryAll();
  assert.equal(typeof await present(url, payment), "number");
  await tryAll();
  assert.equal(await shop.finish(), 1);
});

test("wrong payments and malformed messages buy nothing", async () => {
  const { shop, url } = await stall();
  const cheap = await prepay(ann, url, { amount: PRICE - 1n });
  cheap.accepted.amount = String(PRICE - 1n);
  assert.equal(await present(url, cheap), "invalid_amount");
  assert.equal(await present(url, await prepay(ann, url, { to: await net.address() })), "invalid_amount");
  assert.equal(await present(url, cheap, { txid: "ab".repeat(32) }), "settlement_pending");
  assert.equal(await present(url, cheap, { txid: "../id" }), "invalid_payload");
  for (const header of ["", "!", btoa("null"), btoa("{"), toHeader({ payload: 1 })]) {
    assert.equal((await fetch(url, { headers: { "payment-signature": header } })).status, 402);
  }
  for (const body of ["", "{", "null", JSON.stringify("x".repeat(64_000))]) {
    assert.equal((await fetch(`${clerk.url}/settle`, { method: "POST", body })).status, 400);
  }
  assert.equal(await shop.finish(), 0);
});

test("the facilitator verifies without spending, and settles once", async () => {
  const paymentPayload = await prepay(ann, (await stall()).url);
  const { accepted, payload } = paymentPayload;
  const ask = async (route, changes) => {
    const body = JSON.stringify({ x402Version: 2, paymentPayload, paymentRequirements: { ...accepted, ...changes } });
    return (await fetch(`${clerk.url}/${route}`, { method: "POST", body })).json();
  };
  for (const changes of [{ extra: {} }, { network: "timecoin:0" }, { asset: "USDC" }, { amount: "0" }]) {
    assert.equal((await ask("settle", changes)).errorReason, "invalid_payment_requirements");
  }
  assert.deepEqual(await ask("verify"), { isValid: true, payer: ann.wallet.address });
  const settled = (await tenTimes(() => ask("settle"))).filter((result) => result.success);
  const network = `timecoin:${net.genesis.slice(0, 32)}`;
  assert.deepEqual(settled, [{ success: true, payer: ann.wallet.address, transaction: payload.txid, network }]);
  assert.equal((await ask("verify")).invalidReason, "duplicate_settlement");
});

test("a payer that is killed at any step gets its answer, and pays once", async () => {
  const { to, shop } = await stall();
  // The records of the program are in the default place.
  const { wallet } = await net.funded({ storage: undefined });
  const PHRASE_FILE = join(directory(), "phrase");
  writeFileSync(PHRASE_FILE, `${wallet.phrase()}\n`);
  let fatal, victim, lost;
  const reach = async (step) => {
    if (step !== fatal) return;
    await victim.kill();
    throw new Error("the payer is dead");
  };
  const watch = (name, isWatched) => async (request, pass) => {
    if (!isWatched(request)) return pass();
    await reach(`before ${name}`);
    const response = await pass();
    if (fatal === "after the answer" && name === "the answer") lost = await response.text();
    await reach(`after ${name}`);
    return response;
  };
  const RPC = await relay(net.rpc, watch("the payment", ({ body }) => body.includes("sendandwait")));
  const url = `${await relay(shop.url, watch("the answer", ({ headers }) => headers["payment-signature"]))}/number`;
  const steps = ["before the payment", "after the payment", "before the answer", "after the answer"];
  const answers = [];
  for (const step of steps) {
    const args = [join(EXAMPLE, "buy.js"), url, step, "0.01"];
    const options = { env: { ...process.env, RPC, PHRASE_FILE } };
    fatal = step;
    victim = start(process.execPath, args, options);
    await victim.ended;
    assert.deepEqual([victim.child.signalCode, victim.lines], ["SIGKILL", []], step);
    fatal = null;
    answers.push((await run(process.execPath, args, options)).trim());
    assert.equal(await net.money(to), BigInt(answers.length) * PRICE, step);
  }
  assert.deepEqual([answers.at(-1), new Set(answers).size, await shop.finish()], [lost, steps.length, steps.length]);
});

test("a seller that is killed after settling still answers", async () => {
  let isFatal = true;
  const { to, shop, url } = await stall(
    await relay(clerk.url, async (request, pass) => {
      const response = await pass();
      if (request.url === "/settle" && isFatal) await shop.kill();
      return response;
    }),
  );
  const order = purchase(url);
  await assert.rejects(ann.buy(order), /is paid, but/);
  isFatal = false;
  await shop.restart();
  assert.equal(await numberOf(ann.buy(order)), await numberOf(ann.buy(order)));
  assert.deepEqual([await net.money(to), await shop.finish()], [PRICE, 1]);
});

test("the payer keeps its limits, and its secret", async (context) => {
  const { to, shop, url } = await stall();
  const offer = await ann.offer(url);
  await assert.rejects(ann.buy(purchase(url, { maxPrice: PRICE - 1n })), /costs 0.01 TIME/);
  await assert.rejects(ann.buy(purchase(url, { maxPrice: undefined })), /maxPrice/);
  await fails(ann.buy(purchase(url, { maxFee: 1n })), "fee-too-high");
  await assert.rejects(ann.buy(purchase(`${shop.url}/nothing`)), /status 404/);
  for (const changes of [{ amount: "all" }, { amount: "-1" }, { network: "timecoin:0" }, { extra: {} }]) {
    const headers = { "payment-required": toHeader({ x402Version: 2, accepts: [{ ...offer, ...changes }] }) };
    const odd = await serve((_, response) => response.writeHead(402, headers).end());
    await assert.rejects(ann.buy(purchase(odd)), /no offer/);
  }
  const fetched = context.mock.method(globalThis, "fetch", () => Promise.reject(new Error("no request is expected")));
  await assert.rejects(ann.buy(purchase("http://seller.test/number", { offer })), /needs https/);
  fetched.mock.restore();
  assert.equal(await net.money(to), 0n);

  const redirecting = await serve((_, response) => response.writeHead(307, { location: url }).end());
  await assert.rejects(ann.buy(purchase(redirecting, { offer })), /answers with 307/);
  const order = purchase(url);
  await ann.buy(order);
  await fails(ann.buy({ ...order, url: `${url}?another` }), "id-in-use");
  assert.equal(await shop.finish(), 1);
});

test("a known price leaves one trip to the seller, and one from there to its node", async () => {
  const trips = { seller: 0, node: 0 };
  let lags = 0;
  const lagging = (call, honest) => call.method === "getreceipt" && lags-- > 0 ? refusal("unknown-receipt") : honest();
  const { shop } = await stall((await facilitator({ RPC: await proxy(net.rpc, lagging, () => trips.node++) })).url);
  const url = `${await relay(shop.url, (_, pass) => (trips.seller++, pass()))}/number`;
  const offer = await ann.offer(url);
  const count = async () => {
    Object.assign(trips, { seller: 0, node: 0 });
    await ann.buy(purchase(url, { offer }));
    return { ...trips };
  };
  const counts = [await count(), await count(), await count()];
  // The end of an epoch can add a trip to the node.
  assert.ok(counts.some(({ seller, node }) => seller === 1 && node === 1), JSON.stringify(counts));
  // The payer asks again while the seller's node lags.
  lags = 2;
  assert.equal((await count()).seller, 3);
});

test("a payer gets the answer that it has paid for, although the price has changed", async () => {
  const { to, shop, url } = await stall();
  const order = purchase(url, { maxPrice: 2n * PRICE });
  const number = await numberOf(ann.buy(order));
  const underWay = await prepay(ann, url);
  await shop.restart(sellerArguments(to, clerk.url, "0.02"));
  assert.equal(await numberOf(ann.buy(order)), number);
  assert.equal(await numberOf(ann.buy({ ...order, maxPrice: PRICE })), number);
  assert.equal(await present(url, underWay), "invalid_amount");
  assert.equal(await net.money(to), 2n * PRICE);
});
