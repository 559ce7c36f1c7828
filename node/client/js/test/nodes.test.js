// Operators' ports, public endpoints, outages, and the count of round trips.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { connect, createRequest, TIME } from "timecoin";
import { directory, fails, operated, PAYEE, proxy, refusal, run, serve, until } from "./support.js";

const net = await operated();
const order = (id) => ({ id, to: PAYEE, amount: TIME, memo: id });

test("an operator's port needs its password, which is read again after a restart", async () => {
  await fails(net.connect({ rpc: net.rpc }), "access-denied", "`cookie`");
  await fails(net.connect({ rpc: net.rpc, cookie: "nowhere" }), "unreachable", "nowhere");
  const rpc = net.rpc.replace("//", `//${readFileSync(net.cookie, "utf8").trim()}@`);
  assert.equal((await net.connect({ rpc })).genesis, net.genesis);
  const wrong = await fails(net.connect({ rpc: net.rpc.replace("//", "//ann:secret@") }), "access-denied");
  const malformed = await fails(net.connect({ rpc: "ann:secret@host" }), "invalid-input", "URL");
  assert.ok(!`${wrong}${malformed}`.includes("secret"));

  const notices = [];
  const { client, wallet } = await net.funded({
    rpc: net.rpc,
    cookie: net.cookie,
    onNotice: (text) => notices.push(text),
  });
  const link = await createRequest({ to: PAYEE, amount: TIME, reference: "outage", lifetimeSeconds: 900 });
  const waiting = client.waitForRequest(link);
  await net.node.kill();
  await fails(wallet.pay(order("outage")), "unreachable");
  await until("a notice", () => notices.some((text) => text.includes("trying again")));
  await net.restart();
  const { txid } = await wallet.pay(order("outage"));
  assert.deepEqual((await waiting).txids, [txid]);
});

test("nodes that redirect, throttle or hang are left for the next", async () => {
  let isFollowed = false;
  const location = await serve(() => (isFollowed = true));
  const rpc = [
    await serve((_, response) => response.writeHead(307, { location }).end()),
    await serve((_, response) => response.writeHead(429, { "retry-after": "3600" }).end()),
    await serve(() => {}),
    net.publicRpc,
  ];
  const { wallet } = await net.funded({ rpc });
  assert.equal((await wallet.pay(order("next"))).amount, TIME);
  assert.ok(!isFollowed);
});

test("an unknown txid is asked for once at each node, and a payment that was seen final until they have it", async () => {
  let [asked, lags] = [0, 0];
  const lagging = (call, honest) => {
    if (call.method !== "getreceipt") return honest();
    asked += 1;
    return lags-- > 0 ? refusal("unknown-receipt") : honest();
  };
  const rpc = [await proxy(net.publicRpc, lagging), await proxy(net.publicRpc, lagging)];
  const { client, wallet } = await net.funded({ rpc });
  const unknown = "ab".repeat(32);
  assert.deepEqual([(await fails(client.receipt(unknown), "not-found")).txid, asked], [unknown, 2]);

  const { txid } = await wallet.pay(order("lag"));
  [asked, lags] = [0, 4];
  assert.deepEqual([(await client.receipt(txid)).txid, asked], [txid, 5]);

  const stranger = await net.connect({ rpc });
  lags = 2;
  await fails(stranger.receipt(txid), "not-found");
  lags = 1;
  assert.equal((await stranger.receipt(txid)).txid, txid);
});

test("the first network is remembered, and ids stay paid after a change on purpose", async () => {
  const { wallet, storage } = await net.funded();
  const { txid } = await wallet.pay(order("moved"));
  const other = await operated({ name: "relaunched" });
  await fails(other.connect({ storage }), "other-network", "`genesis`");
  await fails(other.connect({ genesis: net.genesis }), "other-network");
  await other.cli("send", wallet.address, "100");
  const moved = await (await other.connect({ storage, genesis: other.genesis })).openWallet(wallet.phrase());
  await fails(moved.pay(order("moved")), "invalid-input", `paid by ${txid} on the wallet's earlier network`);
  await moved.pay(order("new"));
});

test("paying a link takes no more round trips than with time-cli", async (t) => {
  let requests = 0;
  const rpc = await proxy(net.publicRpc, undefined, () => (requests += 1));
  const { wallet, storage } = await net.funded();
  const cwd = directory();
  writeFileSync(join(cwd, "passphrase"), "correct horse", { mode: 0o600 });
  const cli = (...args) =>
    run(process.env.TIME_CLI, ["--rpc", rpc, "--keystore=wallet.json", "--passphrase-file=passphrase", ...args], {
      cwd,
    });
  await cli("wallet", "create", "--network=devnet");
  await net.cli("send", (await cli("address")).trim(), "100");
  const payers = {
    cli: (link) => cli("pay", link),
    js: async (link) => (await (await connect({ rpc, storage })).openWallet(wallet.phrase())).payRequest(link),
  };
  const counts = { cli: [], js: [] };
  for (const round of [1, 2, 3]) {
    for (const [name, pay] of Object.entries(payers)) {
      const link = await createRequest({ to: PAYEE, amount: TIME, reference: name + round, lifetimeSeconds: 900 });
      requests = 0;
      await pay(link);
      counts[name].push(requests);
    }
  }
  t.diagnostic(`round trips: ${JSON.stringify(counts)}`);
  // The end of an epoch can add one to either.
  assert.ok(Math.min(...counts.js) <= Math.min(...counts.cli), JSON.stringify(counts));
});

test("a cookie goes only to loopback, or to a URL that names its user", async (context) => {
  const fetched = context.mock.method(globalThis, "fetch", () => Promise.resolve(new Response("", { status: 401 })));
  const cookie = join(directory(), "rpc.credentials");
  writeFileSync(cookie, "shop:secret\n");
  const own = ["127.0.0.1:1", "localhost", "[::1]", "shop@node.test"];
  const others = ["node.test", "127.0.0.1.test", "localhost.test", "sho@node.test", "shop:guess@node.test"];
  for (const host of [...own, ...others]) {
    await fails(connect({ rpc: `http://${host}`, cookie, storage: directory() }), "access-denied");
    const sent = fetched.mock.calls.at(-1).arguments[1].headers?.authorization;
    assert.equal(sent === `Basic ${btoa("shop:secret")}`, own.includes(host), host);
  }
});
