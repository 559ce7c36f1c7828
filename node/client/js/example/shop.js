// A shop that sells access codes. It holds no key, and delivers only after its own check of the receipts.
//
//   node shop.js ADDRESS [PUBLIC_ENDPOINT] [PORT]
//
// It keeps its orders in the current directory. With real money, also set GENESIS.

import { createHash, randomUUID } from "node:crypto";
import { existsSync, linkSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import process from "node:process";
import { connect, createRequest, formatAmount, TIME } from "timecoin";

const PRICE = 2n * TIME;
const OPEN_ORDERS_MAX = 100;
/** @type {Record<string, string>} */
const TYPES = { js: "text/javascript", svg: "image/svg+xml", wasm: "application/wasm" };

const [to, rpc = "http://127.0.0.1:24104", port = "8017"] = process.argv.slice(2);
const client = await connect({ rpc, genesis: process.env.GENESIS, storage: "records", onNotice: console.error });
// This fails now, and not at the first order, if the address is wrong.
await client.balance(to);
// The shop serves the package's checkout. Its code opens the network's wallet page, or else that of the node.
const nodePage = `${rpc.replace(/\/+$/, "")}/wallet/`;
const settings = await fetch(`${nodePage}network.json`).then((response) => response.json()).catch(() => {
  console.error(`${nodePage} is no wallet page; name the node's public endpoint (rpc.public_listen)`);
  process.exit(2);
});
const network = { ...settings, wallet: settings.wallet ?? nodePage, rpc, genesis: client.genesis };
let openOrders = 0;

/**
 * Creates a whole file, or nothing if it exists. Returns whether it was new.
 * @param {string} path
 * @param {string} text
 */
function createOnce(path, text) {
  const temporary = `${path}.${randomUUID()}.tmp`;
  writeFileSync(temporary, text, { flush: true });
  try {
    linkSync(temporary, path);
    return true;
  } catch (error) {
    if (existsSync(path)) return false;
    throw error;
  } finally {
    rmSync(temporary);
  }
}

/**
 * Waits for an order's money. Creating its result is the delivery, so that happens once.
 * @param {string} reference
 */
async function settle(reference) {
  openOrders += 1;
  try {
    const { state } = await client.waitForRequest(readFileSync(`orders/${reference}.link`, "utf8"));
    const isPaid = state === "paid" || state === "overpaid";
    const result = isPaid ? `Paid. Your code is ${randomUUID()}.` : `This order is ${state}. Please contact us.`;
    if (createOnce(`orders/${reference}.result`, result)) console.log(isPaid ? "delivered" : state, reference);
  } catch (error) {
    console.error(`${reference} stays open until the next start: ${error}`);
  }
  openOrders -= 1;
}

/**
 * Returns an order's reference. That is public, so it must not reveal the order's page.
 * @param {string} secret
 */
const referenceOf = (secret) => createHash("sha256").update(secret).digest("hex").slice(0, 24);

/**
 * Returns the status, the page, and the place to go on to.
 * @param {string} request
 * @returns {Promise<[number, string, string?]>}
 */
async function answer(request) {
  if (request === "GET /") {
    return [200, `<form method="post"><button>Buy a code for ${formatAmount(PRICE)} TIME</button></form>`];
  }
  if (request === "POST /") {
    if (openOrders >= OPEN_ORDERS_MAX) return [503, "Too many orders are open. Please try again later."];
    const secret = randomUUID();
    const reference = referenceOf(secret);
    const link = await createRequest({ to, amount: PRICE, reference, label: "Code shop", lifetimeSeconds: 900 });
    createOnce(`orders/${reference}.link`, link);
    settle(reference);
    return [303, "", `/wallet/checkout.html?back=/orders/${secret}#${link}`];
  }
  const order = `orders/${referenceOf(request.replace("GET /orders/", ""))}`;
  if (existsSync(`${order}.result`)) return [200, readFileSync(`${order}.result`, "utf8")];
  if (!existsSync(`${order}.link`)) return [404, "There is no such order."];
  const checkout = `/wallet/checkout.html?back=${request.slice(4)}#${readFileSync(`${order}.link`, "utf8")}`;
  // The checkout's "Paid" is for the customer. This page waits for the shop's own check.
  const link = `<a href="${checkout.replaceAll("&", "&amp;")}">Go to the checkout</a>`;
  return [200, `<meta http-equiv="refresh" content="1"><p>This order is not paid yet. ${link}`];
}

mkdirSync("orders", { recursive: true });
for (const [reference, kind, more] of readdirSync("orders").map((name) => name.split("."))) {
  if (kind === "link" && !more && !existsSync(`orders/${reference}.result`)) settle(reference);
}

const server = createServer(async (request, response) => {
  const [, file, kind] = request.url?.match(/^\/((?:src\/|wallet\/)?\w+\.(html|css|js|json|svg|wasm))(?:\?|$)/) ?? [];
  const path = file && new URL(file, import.meta.resolve("timecoin/timecoin.wasm"));
  if (file === "wallet/network.json") return response.end(JSON.stringify(network));
  if (path && existsSync(path)) {
    return response.setHeader("content-type", TYPES[kind] ?? `text/${kind}`).end(readFileSync(path));
  }
  const [status, page, location] = await answer(`${request.method} ${request.url}`);
  response.writeHead(status, { "content-type": "text/html; charset=utf-8", ...(location && { location }) });
  response.end(`<!doctype html><meta name="viewport" content="width=device-width"><title>Code shop</title>${page}`);
});
server.listen(Number(port), "127.0.0.1", () => {
  console.log(`open http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}/`);
});
