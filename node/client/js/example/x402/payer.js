// Buys answers over x402. It stores nothing itself: the wallet remembers each id's payment, and the secret is derived.

import { createHmac } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { formatAmount, TimeCoinError } from "timecoin";
import { fromHeader, isOffer, memoOf, networkOf, toHeader } from "./protocol.js";

/** @import { Client, Order, Wallet } from "timecoin" */
/** @import { Offer } from "./protocol.js" */

/** Default of the highest fee, in units: about five usual fees. The wallet's own default is a hundred times this. */
const FEE_MAX = 100_000n;
const SELLER_WAIT_MS = 60_000;
/** Pauses before asking a seller again whose node lacks the payment. They add up to the five seconds of usual lag. */
const PAUSES_MS = [20, 40, 80, 160, 320, 640, 1280, 2560];

/** Fails unless a URL keeps the secret from others, who could take the answer with it. */
function ensurePrivate(/** @type {string} */ url) {
  const { protocol, hostname } = new URL(url);
  const isLoopback = protocol === "http:" && ["127.0.0.1", "[::1]", "localhost"].includes(hostname);
  if (protocol !== "https:" && !isLoopback) throw new Error(`${url} needs https`);
}

/** Sends a request. A redirect would pass the secret on, so it follows none. */
const get = (/** @type {string} */ url, headers = {}) =>
  fetch(url, { headers, redirect: "manual", signal: AbortSignal.timeout(SELLER_WAIT_MS) });

export class Payer {
  /**
   * @param {Client} client
   * @param {Wallet} wallet
   */
  constructor(client, wallet) {
    this.client = client;
    this.wallet = wallet;
    this.network = networkOf(client.genesis);
  }

  /** Asks for the price of a URL, and pays nothing. */
  async offer(/** @type {string} */ url) {
    ensurePrivate(url);
    const response = await get(url);
    await response.body?.cancel();
    const demand = response.status === 402 ? fromHeader(response.headers.get("payment-required")) : null;
    const offers = demand?.x402Version === 2 ? [demand.accepts].flat() : [];
    const offer = offers.find((offer) => isOffer(offer, this.network));
    if (!offer) throw new Error(`${url} answers with the status ${response.status}, and no offer for ${this.network}`);
    return offer;
  }

  /**
   * Pays once for an id, and returns the answer. After any failure or crash, repeat the call with the same id and URL.
   * A known `offer` saves a round trip, but its payment is lost if the seller has raised the price since.
   * @param {{ id: string, url: string, maxPrice: bigint, maxFee?: bigint, offer?: Offer }} purchase
   */
  async buy({ id, url, maxPrice, maxFee = FEE_MAX, offer }) {
    if (typeof maxPrice !== "bigint") throw new Error("`maxPrice` must be a bigint of units");
    ensurePrivate(url);
    offer ??= await this.offer(url);
    if (!isOffer(offer, this.network)) throw new Error(`\`offer\` is none for ${this.network}`);
    const amount = BigInt(offer.amount);
    // The URL is a part of it, so that no seller learns the secret of another's sale.
    const secret = createHmac("sha256", this.wallet.phrase()).update(JSON.stringify(["x402", id, url])).digest("hex");
    const order = { id, to: offer.payTo, amount, memo: memoOf(secret), maxFee };
    // Without a fee nothing new can be paid, but an earlier payment of the id still gets its answer.
    const txid = amount <= maxPrice
      ? await this.#pay(order)
      : await this.#pay({ ...order, maxFee: 0n }).catch((cause) => {
        throw new Error(`${url} costs ${formatAmount(amount)} TIME, which is above the limit`, { cause });
      });
    const payment = toHeader({ x402Version: 2, resource: { url }, accepted: offer, payload: { txid, secret } });
    for (const pauses = [...PAUSES_MS];; await sleep(pauses.shift())) {
      const response = await get(url, { "payment-signature": payment }).catch((cause) => {
        throw new Error(`${txid} is paid, but ${url} does not answer`, { cause });
      });
      if (response.ok) return { txid, response };
      await response.body?.cancel();
      const reason = fromHeader(response.headers.get("payment-response"))?.errorReason;
      if (reason === "settlement_pending" && pauses.length > 0) continue;
      throw new Error(`${txid} is paid, but ${url} answers with ${JSON.stringify(reason ?? response.status)}`);
    }
  }

  /** Returns the txid of an order. If the offer has changed since the id was paid, that is the earlier payment. */
  async #pay(/** @type {Order} */ order) {
    try {
      return (await this.wallet.pay(order)).txid;
    } catch (error) {
      if (!(error instanceof TimeCoinError && error.code === "id-in-use" && error.txid)) throw error;
      const earlier = await this.client.receipt(error.txid).catch(() => null);
      if (earlier?.reference !== order.memo) throw error;
      return error.txid;
    }
  }
}
