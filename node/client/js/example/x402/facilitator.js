// The x402 facilitator: tells sellers whether a payment is good, and lets each one buy once. It holds no key.
//
//   node facilitator.js [PORT]

import { randomUUID } from "node:crypto";
import process from "node:process";
import { json } from "node:stream/consumers";
import { TimeCoinError } from "timecoin";
import { connectToNode, serve } from "./program.js";
import { isOffer, matches, memoOf, networkOf, TERMS } from "./protocol.js";
import { openTable } from "./table.js";

const BODY_BYTES_MAX = 64_000;
const NODE_WAIT_MS = 10_000;
const HEX_256 = /^[0-9a-f]{64}$/;

const [port = "8402"] = process.argv.slice(2);
const client = await connectToNode();
const network = networkOf(client.genesis);
/** The txids that have bought something, each with the sale that took it. A receipt stays valid, so no row may go. */
const spent = await openTable("spent");

/**
 * Checks a payment against the seller's offer, and never against the payer's copy of it. It takes one round trip.
 * @param {any} message
 * @returns {Promise<{ reason?: string, txid: string, payer?: string }>}
 */
async function check(message) {
  const offer = message?.paymentRequirements;
  const { txid, secret } = message?.paymentPayload?.payload ?? {};
  if (message?.x402Version !== 2) return { reason: "invalid_x402_version", txid: "" };
  if (!isOffer(offer, network)) return { reason: "invalid_payment_requirements", txid: "" };
  // A second spelling of a txid would get a second row.
  if (!matches(txid, HEX_256) || !matches(secret, HEX_256)) return { reason: "invalid_payload", txid: "" };
  const receipt = await client.receipt(txid, { signal: AbortSignal.timeout(NODE_WAIT_MS) }).catch((error) => {
    if (!(error instanceof TimeCoinError && error.code === "not-found")) console.error(`${txid}: ${error}`);
  });
  // The payer's node may be ahead of ours, so this is no verdict. The payer waits, and not this server.
  if (!receipt) return { reason: "settlement_pending", txid };
  if (receipt.reference !== memoOf(secret)) return { reason: "invalid_secret", txid };
  const paid = receipt.payees.find((payee) => payee.address === offer.payTo)?.amount ?? 0n;
  if (paid < BigInt(offer.amount)) return { reason: "invalid_amount", txid };
  return { txid, payer: receipt.payers[0] };
}

/** Answers `/verify`, which reserves nothing. */
async function verify(/** @type {unknown} */ message) {
  let { reason, txid, payer } = await check(message);
  if (!reason && spent.get(txid) !== null) reason = "duplicate_settlement";
  return { isValid: !reason, invalidReason: reason, payer };
}

/**
 * Answers `/settle`. It succeeds for one sale, whose seller may ask again after a crash or a lost response.
 * @param {unknown} message
 * @param {string} sale
 */
async function settle(message, sale) {
  let { reason, txid, payer } = await check(message);
  if (!reason && await spent.insert(txid, sale) !== sale) reason = "duplicate_settlement";
  return { success: !reason, errorReason: reason, payer, transaction: txid, network };
}

serve(port, async (request) => {
  const route = `${request.method} ${request.url}`;
  if (route === "GET /supported") {
    const kinds = [{ x402Version: 2, scheme: TERMS.scheme, network }];
    return { status: 200, body: { kinds, extensions: [], signers: {} } };
  }
  if (route !== "POST /verify" && route !== "POST /settle") return { status: 404, body: { error: "No such route." } };
  const isSmall = Number(request.headers["content-length"]) <= BODY_BYTES_MAX;
  const message = isSmall ? await json(request).catch(() => null) : null;
  if (!message) return { status: 400, body: { error: `Send JSON with a length of at most ${BODY_BYTES_MAX} bytes.` } };
  // Stock middleware sends no such key, so each of its calls is a sale of its own.
  const sale = String(request.headers["idempotency-key"] || randomUUID());
  return { status: 200, body: route === "POST /verify" ? await verify(message) : await settle(message, sale) };
});
