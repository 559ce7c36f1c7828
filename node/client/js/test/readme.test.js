// The README's examples and the example shop, as they are written.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { TIME } from "timecoin";
import { dev, directory, PACKAGE, PAYEE, run, script, start, until } from "./support.js";

// Each block costs four validators processor time, and payments need none to be final.
const net = await dev("--block-time=1000");
const readme = readFileSync(join(PACKAGE, "README.md"), "utf8").replaceAll("http://127.0.0.1:24101", net.rpc);
const [pay, getPaid, follow, ...untested] = [...readme.matchAll(/```js\n(.*?)```/gs)].map((match) => match[1]);

test("the examples pay, get paid and follow", async () => {
  assert.deepEqual(untested, []);
  for (const code of [pay, getPaid]) assert.ok(code.trim().split("\n").length <= 10);
  const results = [];
  for (const _ of [1, 2]) {
    const program = script(pay);
    assert.equal(await program.ended, 0);
    results.push(program.lines[0]);
  }
  assert.match(results[0], /^\w{64} is final$/);
  assert.deepEqual([results[1], await net.money(PAYEE)], [results[0], 2n * TIME]);

  const seller = script(getPaid);
  const command = (await seller.line(/^time-cli/)).replace("time-cli", '"$TIME_CLI"');
  await run("sh", ["-c", command], { env: { ...process.env, TIME_CLI_RPC: net.rpc } });
  assert.deepEqual([await seller.ended, seller.lines[1]], [0, "paid"]);
  await script(follow).line(new RegExp(`^${results[0].slice(0, 64)}-${PAYEE} 2 `));
});

test("the shop delivers once for each paid order, also after a restart", async () => {
  const [to, cwd, shops] = [await net.address(), directory(), []];
  const open = async () => {
    shops.push(start(process.execPath, [join(PACKAGE, "example/shop.js"), to, net.endpoint, "0"], { cwd }));
    return (await shops.at(-1).line(/^open /)).slice(5);
  };
  let url = await open();
  const page = async (order) => (await fetch(new URL(order.path, url))).text();
  const buy = async () => {
    const checkout = new URL((await fetch(url, { method: "POST", redirect: "manual" })).headers.get("location"), url);
    const link = checkout.hash.slice(1);
    return { path: checkout.searchParams.get("back"), link, reference: link.match(/reference=(\w+)/)[1] };
  };
  const code = (order) => until("a code", async () => (await page(order)).match(/Your code is ([\w-]+)/)?.[1]);
  const [first, second, short] = [await buy(), await buy(), await buy()];
  await net.cli("send", to, "1.99", "--memo", short.reference);
  await net.cli("pay", first.link);
  const firstCode = await code(first);
  await shops[0].line(/^delivered/);

  await shops[0].kill();
  await net.cli("pay", second.link);
  await net.cli("pay", first.link, "--again");
  url = await open();
  assert.notEqual(await code(second), firstCode);
  await shops[1].line(/^delivered/);
  assert.equal(await code(first), firstCode);
  assert.doesNotMatch(await page(short), /Your code/);
  assert.match(await page({ path: `/orders/${first.reference}` }), /no such order/);
  const deliveries = shops.flatMap((shop) => shop.lines.slice(1));
  assert.deepEqual(deliveries, [first, second].map((order) => `delivered ${order.reference}`));
});
