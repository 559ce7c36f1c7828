// Checks the receipts of protocol/tests/vectors/receipts.json with the module, as a browser does. node/tests/javascript starts it.
import { readFileSync } from "node:fs";
import { strict as assert } from "node:assert";
import { load } from "../verifier.mjs";

const file = (path) => readFileSync(new URL(path, import.meta.url));
const vectors = JSON.parse(file("../../tests/vectors/receipts.json"));
const verify = await load(file("../verifier.wasm"));
const options = { network: vectors["genesis hash"], now: 1700000000000 };

for (const [name, receipt] of Object.entries(vectors).filter(([name]) => name.includes(": "))) {
  if (name.startsWith("valid")) {
    const { txid, outputs, network } = verify(receipt, options);
    assert.equal(txid.length, 64);
    assert.ok(outputs[0].amount > 0n && outputs[0].address.startsWith("dtime1") && network === "ledger tests");
    assert.equal(outputs[0].lock, "address");
  } else {
    assert.throws(() => verify(receipt, options), name);
  }
}

const receipt = vectors["valid: in a block"];
const begin = performance.now();
for (let at = 0; at < receipt.length; at += 7) {
  const changed = receipt.slice(0, at) + String.fromCharCode(receipt.charCodeAt(at) ^ 1) + receipt.slice(at + 1);
  assert.throws(() => verify(changed, options), `character ${at}`);
}
const middle = performance.now();
verify(receipt, options);
console.log(`${Math.ceil(receipt.length / 7)} damaged receipts refused in ${(middle - begin).toFixed(0)} ms, one checked in ` +
  `${(performance.now() - middle).toFixed(1)} ms`);
