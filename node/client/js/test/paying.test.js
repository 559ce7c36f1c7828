// Payments, requests and refunds against `timed dev`.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { inspect } from "node:util";
import { checkReceipt, createRequest, deriveAddresses, DEV_PHRASE, formatAmount, TIME } from "timecoin";
import { dev, directory, fails, hoarder, PAYEE, proxy, until } from "./support.js";

// Each block costs four validators processor time, and payments need none to be final.
const net = await dev("--block-time=1000");
const link = (to, fields) => createRequest({ to, amount: 2n * TIME, reference: "a", lifetimeSeconds: 900, ...fields });

test("an id pays once, and its receipt and history say what was paid", async () => {
  assert.equal(DEV_PHRASE, net.ready.endpoints.mnemonic);
  const [{ client, wallet }, to] = [await net.funded(), await net.address()];
  assert.ok(!inspect(wallet).includes(wallet.phrase().slice(0, 20)));
  const order = { id: "one", to: ` ${to}\n`, amount: 150_000_001n, memo: "Tée <b>" };
  const [paid, ...others] = await Promise.all([1, 2, 3].map(() => wallet.pay(order)));
  assert.deepEqual(others.map((other) => other.txid), [paid.txid, paid.txid]);
  assert.deepEqual([paid.amount, paid.earlier, (await wallet.pay(order)).earlier], [150_000_001n, false, true]);
  assert.equal((await fails(wallet.pay({ ...order, amount: TIME }), "id-in-use")).txid, paid.txid);

  const receipt = await client.receipt(paid.txid);
  assert.deepEqual(await checkReceipt(receipt.text.replace(/.{70}/g, "$&\r\n"), { genesis: client.genesis }), receipt);
  assert.deepEqual([receipt.payees, receipt.payers], [[{ address: to, amount: 150_000_001n }], [wallet.address]]);
  assert.equal((await net.cli("verify", receipt.text, "--genesis", client.genesis)).txid, paid.txid);
  const [spent, income] = await wallet.history();
  assert.deepEqual([spent.amount, spent.fee, spent.memo, spent.final], [-150_000_001n, paid.fee, "Tée <b>", true]);
  assert.deepEqual([income.kind, spent.movements], ["income", [{ kind: "payment", address: to, amount: paid.amount }]]);
  assert.ok(income.amount === 100n * TIME && Math.abs(Date.now() - income.date) < 600_000);
  assert.equal((await wallet.history({ limit: 1 })).length, 1);
  const left = 100n * TIME - paid.amount - paid.fee;
  assert.deepEqual(await wallet.balance(), { spendable: left, pending: 0n, total: left, current: true });
  const all = await wallet.pay({ id: "all", to, amount: "all" });
  assert.deepEqual([all.amount + all.fee, (await client.balance(to)).total], [left, paid.amount + all.amount]);
});

test("wrong arguments are refused by name, and nothing is sent", async () => {
  const { client, wallet } = await net.funded();
  const order = { id: "x", to: PAYEE, amount: TIME };
  const cases = [
    [{ amount: 1.5 }, "bigint"],
    [{ amount: "100000000" }, "bigint"],
    [{ amount: -1n }, "bigint"],
    [{ amount: 2n ** 64n }, "bigint"],
    [{ amount: undefined }, "`amount` is missing"],
    [{ amount: 1n }, "smallest amount"],
    [{ id: undefined }, "`id` is missing"],
    [{ id: 17 }, "`id` must be a string"],
    [{ id: "" }, "1 to 200 bytes"],
    [{ to: await link(PAYEE) }, "payRequest()"],
    [{ to: PAYEE.replace("9", "8") }, "`to`"],
    [{ memo: "x".repeat(300) }, "300 bytes"],
    [{ memo: "\ud800" }, "Unicode"],
    [{ reference: "a" }, 'no option "reference"'],
    [{ maxFee: NaN }, "`maxFee`"],
    [{ signal: new AbortController() }, "AbortSignal"],
  ];
  for (const [change, part] of cases) await fails(wallet.pay({ ...order, ...change }), "invalid-input", part);
  await fails(wallet.pay({ ...order, amount: 101n * TIME }), "insufficient-funds", "100 TIME available");
  await fails(wallet.pay({ ...order, maxFee: 1n }), "fee-too-high");
  await fails(wallet.refund("0".repeat(64), 5n), "invalid-input", "named fields");
  await fails(wallet.payRequest(await link(PAYEE), { again: true }), "invalid-input", "`id` is missing");
  await fails(wallet.payRequest(await link(PAYEE, { amount: undefined })), "invalid-input", "give `amount`");
  await fails(wallet.payRequest(`timecoin:${PAYEE}?amount=1&time=1&exp=1`), "invalid-input", "expired");
  await fails(client.openWallet("abandon about"), "invalid-input", "2 words");
  assert.equal(await net.money(wallet.address), 100n * TIME);
});

test("a request is paid once, also by a restored wallet, and its parts add up", async () => {
  const [{ client, wallet }, to] = [await net.funded(), await net.address()];
  const request = await link(to);
  const states = [];
  const waiting = client.waitForRequest(request, { onStatus: (status) => states.push(status.state) });
  await until("the first status", () => states.length);
  await wallet.pay({ id: "part", to, amount: TIME / 2n, memo: "a" });
  await until("the second status", () => states.length === 2);
  await fails(wallet.payRequest(request), "partly-paid", "`rest`");
  const rest = await wallet.payRequest(request, { rest: true });
  assert.deepEqual([rest.amount, (await waiting).received], [3n * TIME / 2n, 2n * TIME]);
  assert.deepEqual(states, ["open", "underpaid", "paid"]);

  const second = await link(to, { reference: "b" });
  const { txid } = await wallet.payRequest(second);
  const restored = await (await net.connect()).openWallet(wallet.phrase().toUpperCase());
  for (const payer of [wallet, restored]) {
    assert.equal((await fails(payer.payRequest(second), "already-paid")).txid, txid);
  }
  assert.deepEqual(await client.requestStatus(second), { state: "paid", received: 2n * TIME, txids: [txid] });
  const stranger = (await net.funded()).wallet;
  assert.equal((await fails(stranger.payRequest(second), "already-paid")).txid, txid);
  const printed = await link(to, { reference: "b", lifetimeSeconds: undefined });
  assert.match((await stranger.payRequest(printed)).warnings.join(), /2 of 2 TIME were paid before/);
  assert.equal((await client.waitForRequest(`timecoin:${to}?reference=c&time=1&exp=1`)).state, "expired");
});

// Regression test: it paid twice without a word.
test("a payment with the contents of a paid request needs `again`", async () => {
  const [{ wallet }, to] = [await net.funded(), await net.address()];
  const { txid } = await wallet.payRequest(await link(to));
  const order = { to, amount: 2n * TIME, memo: "a" };
  assert.equal((await fails(wallet.pay({ ...order, id: "same", paidBy: null }), "already-paid")).txid, txid);
  await wallet.pay({ ...order, id: "same", again: true });
  assert.deepEqual((await wallet.pay({ ...order, id: "other", memo: "b" })).warnings, []);
  assert.equal(await net.money(to), 6n * TIME);
});

// Regression test: the coins could be newer than the search, so the copy's change paid the order again.
test("a request or an id is paid once, whenever a copy pays it", async () => {
  for (const [isRequest, search] of [[true, "getaddresshistory"], [false, "getids"]]) {
    for (const method of ["listunspent", search]) {
      const [{ wallet }, to] = [await net.funded(), await net.address()];
      const request = await link(to);
      const pay = (payer, options) =>
        isRequest ? payer.payRequest(request, options) : payer.pay({ id: "a", to, amount: 2n * TIME, ...options });
      let byCopy;
      // The copy pays just before the node lists the coins, or just after it has searched.
      const rpc = await proxy(net.rpc, async (call, honest) => {
        const early = method === "listunspent" ? undefined : await honest();
        if (call.method === method) await (byCopy ??= pay(wallet));
        return early ?? honest();
      });
      const slow = await (await net.connect({ rpc })).openWallet(wallet.phrase());
      // With another fee, the two do not build the same transaction.
      const late = pay(slow, { feeRate: 100 });
      const { txid } = await (isRequest ? fails(late, "already-paid") : late);
      assert.deepEqual([txid, await net.money(to)], [(await byCopy).txid, 2n * TIME]);
    }
  }
});

// Regression test: it sent all of them back.
test("a refund of several deposits in one transaction needs its amount", async () => {
  const { wallet } = await net.funded();
  const list = join(directory(), "list.csv");
  writeFileSync(list, `${wallet.address},2\n${await wallet.newAddress()},90`);
  const { txid } = await net.cli("send-many", list, "--yes");
  await fails(wallet.refund(txid), "invalid-input", "give `amount`");
  assert.equal((await wallet.refund(txid, { amount: 2n * TIME })).amount, 2n * TIME);
});

// Regression test: it was short in silence.
test("a history is whole, or names the date from which it is", async () => {
  const { wallet } = await net.funded();
  await until("a block", async () => (await wallet.history())[0].height);
  const [{ height, date }] = await wallet.history();
  const rpc = await proxy(net.rpc, async (call, honest) => {
    const answer = await honest();
    if (call.method !== "getaddresshistory") return answer;
    const transactions = answer.result.transactions.filter((entry) => entry.height > height);
    return { ...answer, result: { ...answer.result, transactions, known_from: height + 1, known_from_ms: +date } };
  });
  const client = await net.connect({ rpc });
  const { message } = await fails(client.history(wallet.address), "missing-blocks", "`since`");
  const since = new Date(message.match(/before (\S+Z)/)[1]);
  await until("a later block", async () => (await net.call("getblockchaininfo")).time_ms > since);
  const { txid } = await net.cli("send", wallet.address, "1");
  await until("its block", async () => (await wallet.history())[0].height);
  assert.deepEqual((await client.history(wallet.address, { since })).map((entry) => entry.txid), [txid]);
  await fails(client.history(wallet.address, { since: "yesterday" }), "invalid-input", "a Date");
});

test("refunds stay within their payment", async () => {
  const [shop, customer] = [(await net.funded()).wallet, (await net.funded()).wallet];
  const { txid } = await customer.pay({ id: "a", to: shop.address, amount: 5n * TIME });
  await shop.refund(txid, { amount: TIME });
  await fails(shop.refund(txid), "partly-paid");
  await shop.refund(txid, { id: "second", amount: TIME });
  assert.equal((await shop.refund(txid, { rest: true })).amount, 3n * TIME);
  await fails(shop.refund(txid, { id: "third", amount: TIME }), "already-paid");
});

test("a wallet without its records finds its addresses, and the payments of its ids", async () => {
  const [{ wallet }, to] = [await net.funded(), await net.address()];
  const second = await wallet.newAddress();
  await net.cli("send", second, "7");
  const order = { id: "rent", to, amount: TIME };
  const { txid } = await wallet.pay(order);
  const copy = await (await net.connect()).openWallet(wallet.phrase());
  await fails(copy.pay({ ...order, paidBy: txid }), "invalid-input", "the network knows all ids");
  assert.equal((await fails(copy.pay({ ...order, amount: 2n * TIME }), "id-in-use")).txid, txid);
  const repeated = await copy.pay({ ...order, again: true });
  assert.deepEqual([repeated.txid, repeated.earlier], [txid, true]);
  assert.deepEqual([await copy.addresses(), await copy.balance()], [[wallet.address, second], await wallet.balance()]);
  assert.notEqual((await copy.pay({ ...order, id: "other" })).txid, txid);
  assert.equal(await net.money(to), 2n * TIME);
});

test("a restored wallet does not pay an id again at a node that lacks its payment", async () => {
  const [{ wallet }, to] = [await net.funded(), await net.address()];
  const order = { id: "rent", to, amount: TIME };
  await wallet.pay(order);
  // A node that has pruned the block knows only that the coin is spent.
  const rpc = await proxy(net.rpc, async (call, honest) => {
    const answer = await honest();
    if (call.method !== "getids") return answer;
    return JSON.parse(JSON.stringify(answer, (key, value) => key === "txid" ? null : value));
  });
  const restored = await (await net.connect({ rpc })).openWallet(wallet.phrase());
  await fails(restored.pay(order), "id-used", "the outcome is unknown");
  await fails(restored.pay({ ...order, again: true }), "id-used");
  assert.equal(await net.money(to), TIME);
});

test("old ids stop a copy until they are published, for a fee that the caller has allowed", async () => {
  const old = await dev("--rules=4", "--validators=1", "--epoch-blocks=15");
  await until("rule set 5", async () => (await old.call("getblockchaininfo")).rules.set >= 5);
  const [{ wallet, storage }, to] = [await old.funded(), await old.address()];
  const open = async (options) => (await old.connect(options)).openWallet(wallet.phrase());
  // The change cannot be held up, so a proxy hides it.
  const rpc = await proxy(old.rpc, async (call, honest) => {
    const answer = await honest();
    if (call.method === "getblockchaininfo") answer.result.rules.set = 4;
    return answer;
  });
  const early = await open({ rpc, storage });
  const order = { id: "rent", to, amount: TIME };
  const { txid } = await early.pay(order);
  await fails(early.publish({ maxFee: TIME }), "invalid-input", "rule set 5");

  const copy = await open();
  assert.equal((await fails(copy.pay(order), "paid-by-copy", "`paidBy`")).txid, txid);
  await fails(copy.publish({ maxFee: TIME }), "paid-by-copy");
  assert.equal((await copy.pay({ ...order, paidBy: txid })).txid, txid);

  const before = await old.money(wallet.address);
  const { message } = await fails(wallet.publish(), "fee-too-high");
  await fails(wallet.publish({ maxFee: 1n }), "fee-too-high");
  assert.equal(await old.money(wallet.address), before);
  const { ids, fee } = await wallet.publish({ maxFee: TIME, feeRate: 1, timeoutMs: 90_000 });
  assert.deepEqual([ids, await old.money(wallet.address)], [1, before - fee]);
  assert.ok(message.includes(`${formatAmount(fee)} TIME`), message);
  assert.deepEqual(await wallet.publish(), { ids: 0, fee: 0n });

  const restored = await open();
  await fails(restored.pay(order), "id-used");
  assert.equal((await wallet.pay(order)).txid, txid);
  await restored.pay({ ...order, id: "other" });
  assert.equal(await old.money(to), 2n * TIME);
  await old.node.kill();
});

test("a payment with an unknown outcome is listed, and can be repeated, cancelled or forgotten", async () => {
  const [{ wallet, storage }, to] = [await net.funded(), await net.address()];
  const kept = [];
  const cut = await (await net.connect({ rpc: await hoarder(net.rpc, kept), storage })).openWallet(wallet.phrase());
  const order = (id) => ({ id, to, amount: TIME, memo: id });
  const lost = (id) => fails(cut.pay({ ...order(id), timeoutMs: 0 }), "not-final", "Repeat the call");

  const { txid } = await lost("cancelled");
  const [{ date, ...listed }] = await wallet.unfinished();
  const payees = [{ address: to, amount: TIME }];
  assert.deepEqual(listed, { id: "cancelled", txid, stage: "signed", payees, memo: "cancelled", running: false });
  assert.ok(date instanceof Date);
  await wallet.cancel(txid);
  assert.equal(await net.call("sendrawtransaction", kept[0].params[0]), undefined);
  const copy = await (await net.connect()).openWallet(wallet.phrase());
  for (const payer of [wallet, copy]) await fails(payer.pay(order("cancelled")), "id-cancelled");

  await lost("repeated");
  await fails(wallet.cancel((await wallet.pay(order("repeated"))).txid), "already-paid", "too late");
  await wallet.forget((await lost("forgotten")).txid);
  await fails(wallet.forget(txid), "invalid-input");
  assert.deepEqual([await wallet.unfinished(), await net.money(to)], [[], TIME]);
});

test("an abort at any request leaves a payment that its retry makes once", async () => {
  let [left, controller] = [Infinity];
  const rpc = await proxy(net.rpc, undefined, () => left-- === 0 && controller.abort(new Error("stop")));
  const counts = [];
  for (const hasPaid of [false, true]) {
    const to = await net.address();
    let count = 0;
    for (let hasAborted = true; hasAborted; count += 1) {
      left = Infinity;
      const { wallet, storage } = await net.funded();
      if (hasPaid) await wallet.pay({ id: "before", to: PAYEE, amount: TIME });
      const stopped = await (await net.connect({ rpc, storage })).openWallet(wallet.phrase());
      [left, controller] = [count, new AbortController()];
      const order = { id: `${count}`, to, amount: TIME };
      const outcome = await stopped.pay({ ...order, signal: controller.signal }).catch((error) => error);
      hasAborted = outcome === controller.signal.reason;
      assert.ok(hasAborted || outcome.txid, outcome);
      await wallet.pay(order);
    }
    assert.equal(await net.money(to), BigInt(count) * TIME);
    counts.push(count);
  }
  assert.ok(counts[0] > 2 && counts[1] > 1, String(counts));
});

test("a loop gets each payment to a wallet, and again the one that it did not finish", async () => {
  const storage = directory();
  const wallet = await (await net.connect({ storage })).createWallet();
  // Before the loop begins, and to an address that a copy has handed out.
  const first = await net.cli("send", wallet.address, "1", "--memo", "a");
  const copy = await (await net.connect()).openWallet(wallet.phrase());
  const later = await copy.newAddress();
  const seen = [];
  for await (const payment of wallet.payments()) {
    seen.push(payment);
    if (seen.length === 2) break;
    await net.cli("send", later, "2");
  }
  assert.deepEqual(seen.map(({ address, amount }) => [address, amount]), [[wallet.address, TIME], [later, 2n * TIME]]);
  assert.deepEqual([seen[0].txid, seen[0].reference], [first.txid, "a"]);

  const client = await net.connect({ storage });
  const controller = new AbortController();
  const again = (await client.openWallet(wallet.phrase())).payments({ signal: controller.signal });
  assert.equal((await again.next()).value.id, seen[1].id);
  const next = again.next();
  controller.abort();
  await assert.rejects(next, { name: "AbortError" });
  await fails(client.payments(wallet.address, { name: "audit", from: 1e6 }).next(), "invalid-input", "skip payments");
  // Regression test: a loop without a stored position began at the next block.
  const fromStart = client.payments(wallet.address, { name: "audit" });
  assert.equal((await fromStart.next()).value.txid, first.txid);
  await fromStart.return();
});

// Regression test: of 25 calls at once, three finished in 45 s.
test("25 calls at once all pay within their time limit", async () => {
  const [{ wallet }, to] = [await net.funded(), await net.address()];
  const pay = (_, number) => wallet.pay({ id: `payout-${number}`, to, amount: TIME, timeoutMs: 90_000 });
  await Promise.all(Array.from({ length: 25 }, pay));
  assert.equal(await net.money(to), 25n * TIME);
});

test("the time limit covers the wait for another call, and for another client's lock", async () => {
  let release;
  let isHeld = true;
  const rpc = await proxy(net.rpc, async (call, honest) => {
    if (isHeld && call.method === "listunspent") await new Promise((resolve) => (release = resolve));
    return honest();
  });
  const [{ wallet, storage }, to] = [await net.funded({ rpc }), await net.address()];
  const other = await (await net.connect({ storage })).openWallet(wallet.phrase());
  const plain = wallet.pay({ id: "plain", to: PAYEE, amount: TIME });
  await until("a plain call waits for its node", () => release);
  await other.pay({ id: "meanwhile", to: PAYEE, amount: TIME });
  isHeld = false;
  release();
  await plain;

  [isHeld, release] = [true, null];
  const first = wallet.pay({ id: "first", to, amount: "all" });
  await until("the first call holds the lock", () => release);
  for (const payer of [wallet, other]) {
    await fails(payer.pay({ id: "second", to, amount: TIME, timeoutMs: 200 }), "busy");
  }
  isHeld = false;
  release();
  const { amount } = await first;
  assert.equal(await net.money(to), amount);
});

// Regression test: each call searched all 10,000 addresses, and none heeded its time limit meanwhile.
test("calls at once share the first search of a restored wallet", async () => {
  let release;
  const held = new Promise((resolve) => (release = resolve));
  // Only ids without coins need that search.
  const old = await dev("--rules=4", "--validators=1");
  const rpc = await proxy(old.rpc, (call, honest) => call.method === "sumbalances" ? held.then(honest) : honest());
  const restored = await (await old.connect({ rpc })).openWallet((await old.funded()).wallet.phrase());
  const stop = new AbortController();
  const first = restored.pay({ id: "first", to: PAYEE, amount: TIME, signal: stop.signal });
  await fails(restored.pay({ id: "second", to: PAYEE, amount: TIME, timeoutMs: 200 }), "busy");
  stop.abort();
  release();
  await assert.rejects(first, { name: "AbortError" });
  await old.node.kill();
});

// Regression test: the first balance of a new wallet asked about 10,000 addresses.
test("a new wallet searches nothing, and a restored one hands out no address that may be used", async () => {
  let asked = 0;
  const notices = [];
  const rpc = await proxy(net.rpc, async (call, honest) => {
    const answer = await honest();
    if (call.method !== "sumbalances") return answer;
    asked += call.params[0].length;
    return { ...answer, result: { ...answer.result, known_from: 2 } };
  });
  const connect = () => net.connect({ rpc, onNotice: (text) => notices.push(text) });
  const created = await (await connect()).createWallet();
  await created.balance();
  await created.newAddress();
  assert.ok(asked < 500, `${asked}`);
  assert.deepEqual(notices, []);

  const phrase = (await net.funded()).wallet.phrase();
  const restored = await (await connect()).openWallet(phrase);
  await restored.balance({ search: 1 });
  await fails(restored.newAddress(), "missing-blocks", "`after`");
  const addresses = await deriveAddresses(phrase, { network: "devnet", count: 7 });
  assert.deepEqual([await restored.newAddress({ after: 5 }), await restored.newAddress()], addresses.slice(5));
});
