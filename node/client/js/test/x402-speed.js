// Measures a paid call whose price is known, with the seller and both nodes each 50 ms away. It asserts no time.

import { once } from "node:events";
import { connect, createServer } from "node:net";
import { test } from "node:test";
import { facilitator, net, payer, PRICE, seller } from "./selling.js";

const ROUND_TRIP_MS = 50;
const WARM_UP_CALLS = 10;
const CALLS = 41;

/** Returns a URL that leads to `url` with a delay. It passes bytes on, since parsing them would add time of its own. */
async function distant(t, url, onRequest) {
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: "127.0.0.1", port: new URL(url).port, noDelay: true });
    near.on("data", (bytes) => {
      if (/^(GET|POST) /.test(bytes.toString("latin1", 0, 5))) onRequest();
      // One timer for both ways is late only once.
      setTimeout(() => far.write(bytes), ROUND_TRIP_MS);
    });
    far.pipe(near);
    for (const socket of [near, far]) socket.unref().on("error", () => {});
    near.on("close", () => far.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return `http://127.0.0.1:${server.address().port}`;
}

test("a paid call", async (t) => {
  const rows = [];
  const newRow = () => ({ "ms": 0, "trips to the payer's node": 0, "to the seller": 0, "to the seller's node": 0 });
  let row = newRow();
  const clerk = await facilitator({ RPC: await distant(t, net.rpc, () => row["to the seller's node"]++) });
  const shop = await seller(await net.address(), clerk.url);
  const url = `${await distant(t, shop.url, () => row["to the seller"]++)}/number`;
  const ann = await payer({ rpc: await distant(t, net.rpc, () => row["trips to the payer's node"]++) });
  const { pay } = ann.wallet;
  let begin;
  ann.wallet.pay = (order) => pay(order).finally(() => (row["of which wallet.pay, ms"] = performance.now() - begin));
  const offer = await ann.offer(url);
  for (let call = -WARM_UP_CALLS; call < CALLS; call += 1) {
    row = newRow();
    begin = performance.now();
    await (await ann.buy({ id: `call ${call}`, url, maxPrice: PRICE, offer })).response.text();
    row.ms = performance.now() - begin;
    if (call >= 0) rows.push(row);
  }
  for (const name of Object.keys(row)) {
    const values = rows.map((row) => Math.round(row[name])).sort((a, b) => a - b);
    t.diagnostic(`${name}: ${values[CALLS >> 1]} (${values[0]} to ${values.at(-1)})`);
  }
});
