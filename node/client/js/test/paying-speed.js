// Measures payments from an open wallet. It asserts no time; BENCHMARKS.md has the results. PAY_OFTEN names the Rust
// example of that name, which is measured too.

import { once } from "node:events";
import { connect, createServer } from "node:net";
import process from "node:process";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { dev, directory, run } from "./support.js";

const ROUND_TRIP_MS = 50;
const net = await dev("--block-time=1000");

/** Returns the URL of a node as it is reached from far away. Opening a connection takes a round trip too. */
async function far(url) {
  const { hostname: host, port } = new URL(url);
  const server = createServer({ noDelay: true }, (near) => {
    const node = connect({ host, port, noDelay: true });
    const opened = performance.now() + ROUND_TRIP_MS;
    for (const [from, to] of [[near, node], [node, near]]) {
      // Timers alone may fire in another order.
      let last;
      const later = (act) => {
        const due = sleep(Math.max(opened - performance.now(), 0) + ROUND_TRIP_MS / 2);
        last = Promise.all([last, due]).then(act);
      };
      from.unref().on("data", (bytes) => later(() => to.write(bytes))).on("error", () => {});
      from.on("close", () => later(() => to.destroy()));
    }
  });
  await once(server.unref().listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

const payers = {
  JavaScript: [process.execPath, fileURLToPath(new URL("pay-often.js", import.meta.url))],
  ...process.env.PAY_OFTEN && { Rust: [process.env.PAY_OFTEN] },
};
const cases = {
  "one at a time, on loopback": [net.rpc, 300, 1],
  "100 at once, far away": [await far(net.rpc), 3000, 100],
  "100 at once, at a public endpoint far away": [await far(net.endpoint), 1500, 100],
};

for (const [name, [rpc, count, atOnce]] of Object.entries(cases)) {
  for (const [language, [program, ...script]] of Object.entries(payers)) {
    const args = [...script, rpc, directory(), count, atOnce].map(String);
    test(`${name}, in ${language}`, async (t) => t.diagnostic((await run(program, args)).trim()));
  }
}
