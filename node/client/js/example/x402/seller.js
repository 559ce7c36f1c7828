// A seller of random numbers over x402. It needs neither a key nor a node, only its facilitator.
//
//   node seller.js ADDRESS PRICE [FACILITATOR] [PORT]

import { randomInt, randomUUID } from "node:crypto";
import process from "node:process";
import { createRequest, parseAmount, parseRequest } from "timecoin";
import { serve } from "./program.js";
import { fromHeader, isOffer, sha256, TERMS, toHeader } from "./protocol.js";
import { openTable } from "./table.js";

/** @import { Reply } from "./program.js" */

const FACILITATOR_WAIT_MS = 20_000;

const [address, price, facilitator = "http://127.0.0.1:8402", port = "8018"] = process.argv.slice(2);
// The way through a link checks the address, and spells it as receipts do.
const { to: payTo } = await parseRequest(await createRequest({ to: address }));
const { network } = (await ask("supported")).kinds[0];
const offer = { ...TERMS, network, payTo, amount: String(await parseAmount(price)), maxTimeoutSeconds: 60 };
if (!isOffer(offer, network)) throw new Error("the price must be above zero");
const answers = await openTable(`answers-${payTo}`);
/** The name of this table. A seller with another one lacks our answers, so it must not pass for us. */
const tableId = await answers.insert("id", randomUUID());
/** @type {Map<string, Promise<Reply>>} The sales in progress. Equal requests wait for one result. */
const running = new Map();

/** Does the work that is sold. After a crash or an exception it runs again, but only one result ever leaves. */
function work(/** @type {URL} */ url) {
  console.log(`working on ${url.pathname}`);
  return Promise.resolve({ number: randomInt(2 ** 47) });
}

/** @type {(route: string, options?: RequestInit) => Promise<any>} */
async function ask(route, options) {
  const signal = AbortSignal.timeout(FACILITATOR_WAIT_MS);
  const response = await fetch(new URL(route, facilitator), { ...options, signal });
  if (!response.ok) throw new Error(`the facilitator answers ${route} with the status ${response.status}`);
  return response.json();
}

/** @type {(url: URL, settlement?: { errorReason?: string }) => Reply} */
function demand(url, settlement) {
  const body = { x402Version: 2, error: settlement?.errorReason, resource: { url: url.href }, accepts: [offer] };
  const headers = { "payment-required": toHeader(body) };
  return {
    status: 402,
    body,
    headers: settlement ? { ...headers, "payment-response": toHeader(settlement) } : headers,
  };
}

/**
 * Returns the stored answer of a sale. Without one, it settles, works and stores, in this order.
 * @type {(sale: string, url: URL, paymentPayload: unknown) => Promise<Reply>}
 */
async function sell(sale, url, paymentPayload) {
  const stored = answers.get(sale);
  if (stored) return JSON.parse(stored);
  const settlement = await ask("settle", {
    method: "POST",
    headers: { "content-type": "application/json", "idempotency-key": sha256(tableId + sale) },
    body: JSON.stringify({ x402Version: 2, paymentPayload, paymentRequirements: offer }),
  });
  if (settlement.success !== true) return demand(url, settlement);
  const reply = { status: 200, body: await work(url), headers: { "payment-response": toHeader(settlement) } };
  return JSON.parse(await answers.insert(sale, JSON.stringify(reply)));
}

serve(port, async (request) => {
  const href = `http://${request.headers.host}${request.url}`;
  const url = URL.canParse(href) ? new URL(href) : null;
  // A bad request must fail here, before anybody pays for it.
  if (request.method !== "GET" || url?.pathname !== "/number") {
    return { status: 404, body: { error: "No such route." } };
  }
  const payment = fromHeader(request.headers["payment-signature"]);
  if (!payment?.payload) return demand(url);
  // The name covers the secret, so a stranger finds no stored answer, and the request, so no other one gets it.
  const sale = sha256(JSON.stringify([payment.payload.txid, payment.payload.secret, request.url]));
  if (!running.has(sale)) running.set(sale, sell(sale, url, payment).finally(() => running.delete(sale)));
  return await /** @type {Promise<Reply>} */ (running.get(sale));
});
