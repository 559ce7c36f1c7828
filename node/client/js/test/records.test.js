// The records in files: kills, locks between processes, damage, and `time-cli`.

import assert from "node:assert/strict";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { TIME } from "timecoin";
import { dev, directory, fails, hoarder, PAYEE, proxy, run, script, until } from "./support.js";

const net = await dev("--validators=1");

const PAYMENTS = 200;
/** Pays the ids from a number on, all with equal contents, and prints each result. */
const PAYER = `
  import { connect } from "timecoin";
  const [rpc, storage, phrase, to, first] = process.argv.slice(1);
  const wallet = await (await connect({ rpc, storage })).openWallet(phrase);
  for (let id = Number(first); id < ${PAYMENTS}; id += 1) {
    console.log(id, (await wallet.pay({ id: String(id), to, amount: 1000n })).txid);
  }`;

test("200 payments with ids amid kills are made once each", async (t) => {
  const [{ wallet, storage }, to] = [await net.funded(), await net.address()];
  const txids = new Map();
  let [kills, seed] = [0, 1];
  const random = (below) => (seed = seed * 48_271 % 2_147_483_647) % below;
  // Two processes race for the same ids. Each dies some milliseconds after one of its requests.
  const race = async () => {
    let payer, requestsLeft;
    const rpc = await proxy(
      net.rpc,
      undefined,
      () => requestsLeft-- === 0 && setTimeout(payer.kill, random(25)) && null,
    );
    for (let next = 0; next < PAYMENTS;) {
      requestsLeft = 1 + random(10);
      payer = script(PAYER, [rpc, storage, wallet.phrase(), to, String(next)]);
      const code = await payer.ended;
      assert.ok(!code, "the payer has failed");
      kills += code === null ? 1 : 0;
      for (const [id, txid] of payer.lines.map((line) => line.split(" "))) {
        assert.equal(txids.get(id) ?? txid, txid, `two results of ${id}`);
        txids.set(id, txid);
        next = Number(id) + 1;
        if (next % 10 === 0) console.log(`${next} payments`);
      }
    }
  };
  await Promise.all([race(), race()]);
  t.diagnostic(`${kills} kills`);
  assert.ok(kills >= 20);
  assert.equal(new Set(txids.values()).size, PAYMENTS);
  assert.equal(await net.money(to), BigInt(PAYMENTS) * 1000n);
  assert.deepEqual(await wallet.unfinished(), []);
});

test("a stopped process keeps its lock, and a killed one loses it, also in a deep directory", async () => {
  const storage = join(directory(), "deep ü".repeat(30));
  const [{ wallet }, to] = [await net.funded({ storage }), await net.address()];
  const kept = [];
  const payer = script(PAYER, [await hoarder(net.rpc, kept), storage, wallet.phrase(), to, "0"]);
  await until("a payment", () => kept.length);
  payer.child.kill("SIGSTOP");
  const order = { id: "0", to, amount: 1000n };
  await fails(wallet.pay({ ...order, timeoutMs: 100 }), "busy");
  assert.equal((await wallet.unfinished())[0].running, true);
  await payer.kill();
  await wallet.pay(order);
  assert.deepEqual(readdirSync(join(storage, "js-locks")), []);
});

test("locks exclude again after their directory was emptied while one was held", async () => {
  const locks = directory();
  // The package does not export this file, and the tests also run beside an installed package.
  const { openLocks } = await import(new URL("file-locks.js", import.meta.resolve("timecoin")));
  const take = await openLocks(locks);
  const watcher = await take("watcher");
  for (const name of readdirSync(locks)) rmSync(join(locks, name));
  const first = await take("journal");
  assert.equal(await take("journal"), null);
  await Promise.all([watcher(), first()]);
  assert.deepEqual(readdirSync(locks), []);
});

test("a damaged record stops payments, and a directory that cannot be written sends nothing", async () => {
  const { wallet, storage } = await net.funded();
  const order = { id: "a", to: PAYEE, amount: TIME };
  const cut = await (await net.connect({ rpc: await hoarder(net.rpc), storage })).openWallet(wallet.phrase());
  await fails(cut.pay({ ...order, timeoutMs: 1 }), "not-final");
  const record = readdirSync(storage, { recursive: true }).find((name) => name.endsWith(join("entries", "0")));
  writeFileSync(join(storage, record), "");
  await fails(wallet.pay(order), "invalid-input", "is damaged");
  await run("sh", ["-c", 'rm -r "$0" && touch "$0"', join(storage, record, "..")]);
  await fails(wallet.pay(order), "storage", "ENOTDIR");
  assert.equal(await net.money(wallet.address), 100n * TIME);
});

test("the package and time-cli refuse each other's directories", async () => {
  await net.cli("send", PAYEE, "1");
  await fails(net.connect({ storage: process.env.TIME_CLI_STATE_DIR }), "storage", "time-cli");
  const storage = directory();
  mkdirSync(join(storage, "lost+found"));
  await net.funded({ storage });
  for (const state of [storage, join(storage, "dev")]) {
    await assert.rejects(
      net.cli("--state-dir", state, "send", PAYEE, "1"),
      (error) => /JavaScript/.test(error.stdout + error.stderr),
    );
  }
});
