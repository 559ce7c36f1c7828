// Evaluates each line of standard input as an expression, and answers with a line: empty, or the error.

import { Buffer } from "node:buffer";
import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";

const timecoin = await import(process.argv[2]);
const { TIME_CLI_RPC: rpc, CUSTOMER: to } = process.env;
const phrase = readFileSync("shop.phrase", "utf8");
const client = await timecoin.connect({ rpc, storage: "js" });
const wallet = await client.openWallet(phrase);
await wallet.balance();

/** Returns a payment as `time-cli watch` sends it. */
function webhook(payment) {
  const body = JSON.stringify({
    ...payment,
    amount: Number(payment.amount),
    memo: "",
  });
  const seconds = `${Math.floor(Date.now() / 1000)}`;
  const secret = "A".repeat(32);
  const mac = createHmac("sha256", Buffer.from(secret, "base64")).update(
    `${payment.id}.${seconds}.${body}`,
  );
  const signature = `v1,${mac.digest("base64")}`;
  return {
    body,
    secret,
    headers: {
      "webhook-id": payment.id,
      "webhook-timestamp": seconds,
      "webhook-signature": signature,
    },
  };
}

/** Leaves a payment unfinished, since its answer never arrives, and returns its txid. */
async function strand(id) {
  const { fetch } = globalThis;
  const stop = new AbortController();
  globalThis.fetch = (url, request) => {
    if (`${request.body}`.includes("sendandwait")) stop.abort();
    return stop.signal.aborted
      ? Promise.reject(stop.signal.reason)
      : fetch(url, request);
  };
  await wallet.pay({ id, to, amount: 1000n, signal: stop.signal }).catch(
    () => {},
  );
  globalThis.fetch = fetch;
  return (await wallet.unfinished()).find((payment) => payment.id === id).txid;
}

/** Returns the first item of a loop. */
async function first(items) {
  for await (const item of items) return item;
}

Object.assign(globalThis, timecoin, {
  client,
  first,
  phrase,
  rpc,
  strand,
  to,
  wallet,
  webhook,
});
console.log();
for await (const line of createInterface(process.stdin)) {
  try {
    globalThis.last = await (0, eval)(line);
    console.log();
  } catch (error) {
    console.log(JSON.stringify(`${error}`));
  }
}
