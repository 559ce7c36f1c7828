// Times payments with ids from an open wallet on `timed dev`, as the Rust example `pay_often` does. It is a program of its
// own, since the hooks of `node:test` make every promise slower.
//
//   node pay-often.js URL STORAGE COUNT AT_ONCE

import { randomUUID } from "node:crypto";
import process from "node:process";
import { connect, DEV_PHRASE } from "timecoin";

const PAYEE = "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3";

const [rpc, storage] = process.argv.slice(2);
const [count, atOnce] = process.argv.slice(4).map(Number);
const wallet = await (await connect({ rpc, storage })).openWallet(DEV_PHRASE);
const times = [];
let begun = 0;

async function caller() {
  while (begun++ < count) {
    const begin = performance.now();
    await wallet.pay({ id: randomUUID(), to: PAYEE, amount: 10_000n });
    times.push(performance.now() - begin);
  }
}

const begin = performance.now();
await Promise.all(Array.from({ length: atOnce }, caller));
const perSecond = count / (performance.now() - begin) * 1000;
const medianMs = times.toSorted((a, b) => a - b)[count >> 1];
console.log(JSON.stringify(atOnce > 1 ? { per_second: perSecond } : { median_ms: medianMs }));
