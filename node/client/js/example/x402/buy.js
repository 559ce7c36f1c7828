// Buys one answer, and prints it. A second run with the same id pays nothing.
//
//   node buy.js URL ID MAX_PRICE
//
// PHRASE_FILE names the file with the wallet's recovery phrase. Without it, the wallet of `timed dev` pays.

import { readFileSync } from "node:fs";
import process from "node:process";
import { DEV_PHRASE, parseAmount } from "timecoin";
import { Payer } from "./payer.js";
import { connectToNode } from "./program.js";

const [url, id, maxPrice] = process.argv.slice(2);
const { PHRASE_FILE } = process.env;
try {
  if (!maxPrice) throw new Error("usage: node buy.js URL ID MAX_PRICE");
  const client = await connectToNode();
  const wallet = await client.openWallet(PHRASE_FILE ? readFileSync(PHRASE_FILE, "utf8") : DEV_PHRASE);
  const { response } = await new Payer(client, wallet).buy({ id, url, maxPrice: await parseAmount(maxPrice) });
  console.log(await response.text());
} catch (error) {
  console.error(String(error));
  process.exitCode = 1;
}
