// The status of requests on devices whose clocks are wrong, with short blocks and long ones.

import assert from "node:assert/strict";
import process from "node:process";
import { test } from "node:test";
import { createRequest, parseRequest, TIME } from "timecoin";
import { dev, directory, fails, proxy, run, serve, until } from "./support.js";

const net = await dev("--validators=1");

/** Runs `work` while this process's clock is fast by some seconds. */
async function withClock(seconds, work) {
  const now = Date.now;
  Date.now = () => now() + seconds * 1000;
  try {
    return await work();
  } finally {
    Date.now = now;
  }
}

const link = (to) => createRequest({ to, amount: 2n * TIME, reference: "a", lifetimeSeconds: 900 });
/** Returns the link of a device that had no node, and whose clock is fast by some seconds. */
const unchecked = (to, seconds) =>
  `timecoin:${to}?amount=2&reference=a&time=${Math.floor(Date.now() / 1000) + seconds}&exp=900`;
const pay = async (net, to) => (await net.cli("send", to, "2", "--memo", "a")).txid;

// Regression test: on another device, the payment looked older than its request.
test("the chain dates a link, so a prompt payment counts everywhere, and the one before it nowhere", async () => {
  for (const seconds of [-100, 5, 20, 100]) {
    const [first, second] = [await net.address(), await net.address()];
    const shop = await net.connect();
    const earlier = await pay(net, second);
    const [fresh, reused] = await withClock(seconds, () => Promise.all([link(first), link(second)]));
    assert.ok(Math.abs((await parseRequest(fresh)).expires - Date.now() - 900_000) < 20_000);
    await pay(net, first);
    for (const client of [shop, await net.connect()]) {
      assert.equal((await client.requestStatus(fresh)).state, "paid");
      assert.deepEqual(await client.requestStatus(reused), {
        state: "open",
        received: 0n,
        txids: [],
        earlier: [earlier],
      });
    }
    const txid = await pay(net, second);
    assert.deepEqual((await shop.requestStatus(reused)).txids, [txid]);
  }
});

// Regression test: the reader's own error widened the allowance.
test("a reader with a fast clock does not count the previous customer", async () => {
  const [to, client] = [await net.address(), await net.connect()];
  const txid = await pay(net, to);
  const status = await withClock(100, () => client.requestStatus(unchecked(to, -94)));
  assert.deepEqual([status.state, status.earlier], ["open", [txid]]);
});

test("a link from a fast clock counts what arrives after its first look, also in later programs", async () => {
  const [to, storage] = [await net.address(), directory()];
  const [earlier, request] = [await pay(net, to), unchecked(to, 100)];
  const status = async () => [
    await (await net.connect({ storage })).requestStatus(request),
    await net.cli("status", request),
  ];
  assert.deepEqual((await status()).map(({ state }) => state), ["open", "open"]);
  const txid = await pay(net, to);
  for (const found of await status()) {
    assert.deepEqual([found.state, found.txids, found.earlier], ["paid", [txid], [earlier]]);
  }
});

// Regression test: the date of its block was later than the request, so the payment counted.
test("with long blocks, a payment from before the link does not count once it is in a block", async () => {
  const slow = await dev("--validators=1", "--block-time=5000");
  const [to, client] = [await slow.address(), await slow.connect()];
  const earlier = await pay(slow, to);
  const requests = [await link(to), unchecked(to, 4)];
  await client.requestStatus(requests[1]);
  await until("a block", async () => (await client.history(to))[0].height);
  for (const request of requests) assert.deepEqual((await client.requestStatus(request)).earlier, [earlier]);
  assert.equal((await (await slow.connect()).requestStatus(requests[0])).state, "open");
});

// Regression test: the payer's own clock decided.
test("the node's clock decides whether a request has expired", async () => {
  const [{ wallet }, to] = [await net.funded(), await net.address()];
  const [open, expired] = [unchecked(to, -840), unchecked(await net.address(), -910)];
  await withClock(-100, () => fails(wallet.payRequest(expired), "invalid-input", "expired"));
  await withClock(100, async () => {
    assert.ok(Math.abs(Date.now() - (await net.connect()).now() - 100_000) < 20_000);
    await wallet.payRequest(open);
  });
  assert.equal(await net.money(to), 2n * TIME);
});

test("time-cli asks the node before it calls a request expired", async () => {
  const slowNode = await proxy(net.rpc, async ({ method }, honest) => {
    const answer = await honest();
    if (method === "getblockchaininfo") answer.result.now_ms -= 100_000;
    return answer;
  });
  const to = await net.address();
  const pay = (rpc) => run(process.env.TIME_CLI, ["--dev", "--rpc", rpc, "pay", unchecked(to, -910)]);
  await assert.rejects(pay(net.rpc), /has expired/);
  await pay(slowNode);
  assert.equal(await net.money(to), 2n * TIME);
});

test("a link is made although the node hangs", async () => {
  let hangs = false;
  const rpc = await serve(async (request, response) => {
    const body = (await request.toArray()).join("");
    if (!hangs) response.end(await (await fetch(net.rpc, { method: "POST", body })).text());
  });
  const to = await net.address();
  await net.connect({ rpc });
  hangs = true;
  assert.equal((await parseRequest(await link(to))).amount, 2n * TIME);
});
