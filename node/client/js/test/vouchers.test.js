// Vouchers of `time-cli`, and the nodes that name and serve the wallet page.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { TIME } from "timecoin";
import { dev, directory, fails, operated, PACKAGE, run, start } from "./support.js";

const net = await dev("--validators=1");
const refused = (promise, pattern) => assert.rejects(promise, (error) => pattern.test(error.stderr));

test("a voucher is made once, and is redeemed or taken back", async () => {
  const create = (name, amount, ...more) => net.cli("voucher", "create", name, amount, ...more);
  const { link } = await create("ann", "5");
  assert.match(link, new RegExp(`^${net.page}#voucher=[0-9a-f]{64}$`));
  const restored = ["--state-dir", directory()];
  for (const more of [[], restored]) assert.equal((await create("ann", "5", ...more)).link, link);
  await refused(create("ann", "6"), /another amount/);
  await refused(create("dust", "1u"), /smallest amount/);
  await refused(create("page", "1", "--page", "javascript:alert(1)"), /write a URL/);

  const wallet = await (await net.connect()).createWallet();
  assert.equal(await wallet.voucherAmount(link), 5n * TIME);
  const { txid, amount } = await wallet.redeem(link);
  assert.deepEqual([amount, await net.money(wallet.address)], [5n * TIME, 5n * TIME]);
  assert.equal((await fails(wallet.redeem(link), "already-paid")).txid, txid);
  await refused(net.cli("voucher", "revoke", "ann"), /has no money/);
  await refused(create("ann", "5"), /has been emptied/);

  const [bob, eve] = [await create("bob", "2"), await create("eve", "3")];
  assert.equal((await net.cli("voucher", "revoke", "bob", ...restored)).amount, 2e8);
  assert.equal((await net.cli("voucher", "revoke", `${eve.link}&amount=1`)).amount, 3e8);
  await refused(net.cli("voucher", "revoke", "bob"), /taken it back before/);
  await fails(wallet.redeem(bob.link), "insufficient-funds", "taken back");
});

test("the public endpoint serves each file of the pages, compressed and with a policy", async () => {
  const [, version] = (await (await fetch(net.page)).text()).match(/src="(\w+)\/wallet\/wallet.js"/);
  const inside = (folder) => readdirSync(join(PACKAGE, folder)).map((name) => `${folder}/${name}`);
  for (
    const path of [
      "timecoin.wasm",
      ...inside("wallet").filter((path) => !/(src|br)$/.test(path)),
      "src/browser.js",
    ]
  ) {
    const response = await fetch(`${net.endpoint}/${path}`, { headers: { "accept-encoding": "gzip" } });
    const served = Buffer.from(await response.arrayBuffer()).toString("latin1");
    assert.ok(served.replaceAll(`"${version}/wallet/`, '"') === readFileSync(join(PACKAGE, path), "latin1"), path);
    assert.equal(response.headers.get("cache-control"), "no-cache");
    assert.equal(response.headers.get("content-encoding"), "gzip");
    assert.match(response.headers.get("content-security-policy"), /^default-src 'none'.*frame-ancestors 'none'/);
    const headers = { "if-none-match": response.headers.get("etag"), "cache-control": "max-age=0" };
    assert.equal((await fetch(response.url, { headers })).status, 304);
  }
  for (const path of ["wallet/pages.wasm", "wallet/wallet.js"]) {
    const copy = await fetch(`${net.page}${version}/${path}`, { headers: { "accept-encoding": "gzip, br" } });
    assert.equal(copy.headers.get("content-encoding"), "br");
    assert.match(copy.headers.get("cache-control"), /immutable/);
    assert.ok(readFileSync(join(PACKAGE, path)).equals(Buffer.from(await copy.arrayBuffer())), path);
  }
  const plain = await fetch(net.page, { headers: { "accept-encoding": "identity" } });
  assert.deepEqual([plain.headers.get("content-encoding"), plain.headers.get("content-type")], [
    null,
    "text/html; charset=utf-8",
  ]);
  const older = `${net.page}${"0".repeat(version.length)}/timecoin.wasm`;
  for (const url of [`${net.rpc}/wallet/`, `${net.web}wallet/`, `${net.endpoint}/package.json`, older]) {
    assert.ok(!(await fetch(url)).ok, url);
  }
});

test("the node leads a link whose # was encoded to the wallet page", async () => {
  for (const link of ["#voucher=00", "checkout.html?back=/a/b#timecoin:dtime1?amount=1&label=a%23b"]) {
    const { headers, url } = await fetch(net.page + link.replace("#", "%23"), { redirect: "manual" });
    assert.equal(new URL(headers.get("location"), url).href, net.page + link);
  }
});

test("the public endpoint compresses only those answers that gain from it, and only for browsers", async () => {
  const ask = async (url, headers, method, count = 1) => {
    const calls = Array.from({ length: count }, (_, id) => ({ jsonrpc: "2.0", id, method, params: [] }));
    const response = await fetch(url, { method: "POST", body: JSON.stringify(calls), headers });
    assert.equal((await response.json()).filter((answer) => "result" in answer).length, count);
    return response.headers.get("content-encoding");
  };
  const browser = { origin: "https://shop.test", "accept-encoding": "gzip, br" };
  assert.equal(await ask(net.endpoint, browser, "getblockchaininfo"), "gzip");
  assert.equal(await ask(net.endpoint, browser, "getblockcount"), null);
  assert.equal(await ask(net.endpoint, browser, "getblockchaininfo", 50), null);
  assert.equal(await ask(net.endpoint, { ...browser, "accept-encoding": "gzip;q=0" }, "getblockchaininfo"), null);
  assert.equal(await ask(net.endpoint, { "accept-encoding": "gzip" }, "getblockchaininfo"), null);
});

test("a network names its wallet page outside its hash, and newcomers learn it", async () => {
  const page = "https://wallet.example.org/wallet/";
  const named = await operated({ change: (text) => `wallet = "${page.slice(0, -1)}"\n${text}` });
  assert.equal((await (await fetch(`${named.publicRpc}/wallet/network.json`)).json()).wallet, page);
  assert.ok((await named.cli("voucher", "create", "a", "1")).link.startsWith(`${page}#voucher=`));
  const cwd = directory();
  await run(process.env.TIMED, [
    "init",
    "--dir=new",
    "--bootstrap",
    named.ready.peers[0],
    "--genesis-hash",
    named.genesis,
  ], { cwd });
  assert.ok(readFileSync(join(cwd, "new/genesis.toml"), "utf8").includes(`wallet = "${page}"`));
  await refused((await operated()).cli("voucher", "create", "a", "1"), /names no wallet page; give .* --page/);
});

test("timed dev prints the link to a funded wallet, and with --host its QR code", async () => {
  for (const host of ["127.0.0.1", "127.0.0.2"]) {
    const args = [
      "dev",
      "--validators=1",
      "--host",
      host,
      "--rpc-port=0",
      "--metrics-port=0",
      "--web-port=0",
      "--data-dir",
      directory(),
    ];
    const node = start(process.env.TIMED, args);
    await node.line(/timed is ready/);
    assert.match(await node.line(/funded wallet/), new RegExp(`open http://${host}:\\d+/wallet/#voucher=`));
    assert.equal(node.lines.some((line) => line.includes("████")), host !== "127.0.0.1");
    await node.kill();
  }
});
