// The messages of x402, version 2, with TimeCoin as their money. The manual's PAID-REQUESTS.md is the guide.
//
//   payer                        seller                       facilitator
//     | GET                        |                            |
//     |<- 402, with an offer ------|                            |
//     | pays, with the hash of a secret as the memo             |
//     | GET, with txid and secret >| POST /settle ------------->| checks the receipt, and spends the txid
//     |<- 200, the stored answer --| works, stores the answer   |
//
// Txids, receipts and transactions are public, so only the secret shows who has paid.

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";

/**
 * The terms of a sale, which x402 calls payment requirements. The amount is in units.
 * @typedef {object} Offer
 * @property {string} scheme
 * @property {string} network
 * @property {string} asset
 * @property {string} amount
 * @property {string} payTo
 * @property {number} maxTimeoutSeconds
 * @property {{ paymentFlow?: string }} [extra]
 */

/** The fixed part of each offer. `upfront` settles before the work, since a payment that is only verified can be reused. */
export const TERMS = { scheme: "exact", asset: "TIME", extra: { paymentFlow: "upfront" } };

/** Returns a network's id in CAIP-2, which allows 32 characters. */
export const networkOf = (/** @type {string} */ genesis) => `timecoin:${genesis.slice(0, 32)}`;

export const sha256 = (/** @type {string} */ text) => createHash("sha256").update(text).digest("hex");

/** Returns the memo of a payment that only the owner of `secret` can present. */
export const memoOf = (/** @type {string} */ secret) => `x402:${sha256(secret)}`;

/**
 * Returns whether a stranger's offer has these terms. Receipts spell addresses in lower case, so it must too.
 * @param {any} offer
 * @param {string} network
 * @returns {offer is Offer}
 */
export const isOffer = (offer, network) =>
  offer?.scheme === TERMS.scheme && offer.asset === TERMS.asset && offer.network === network &&
  offer.extra?.paymentFlow === TERMS.extra.paymentFlow &&
  matches(offer.amount, /^[1-9]\d{0,18}$/) && matches(offer.payTo, /^[a-z]+1[a-z\d]+$/);

/** @type {(value: unknown, pattern: RegExp) => boolean} */
export const matches = (value, pattern) => typeof value === "string" && pattern.test(value);

export const toHeader = (/** @type {object} */ message) => Buffer.from(JSON.stringify(message)).toString("base64");

/** Returns the message in a header, or `null` if it is missing or malformed. */
export function fromHeader(/** @type {unknown} */ header) {
  try {
    return JSON.parse(Buffer.from(String(header), "base64").toString());
  } catch {
    return null;
  }
}
