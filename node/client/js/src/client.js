// The client and its wallets. They only name calls of the module, which checks all arguments.

import { errorOf, invalid } from "./error.js";

/** @import * as Api from "../index.d.ts" */
/** @import { Core } from "./core.js" */

/** Number of random bytes in a new phrase, which gives 24 words. */
const ENTROPY_BYTES = 32;

/**
 * Returns the options of a call. Spreading would take `refund(txid, 5n)` for a refund of everything.
 * @template {object} T
 * @param {T | undefined} options
 * @returns {Partial<T>}
 */
export function named(options) {
  if (options === undefined) return {};
  if (Object.prototype.toString.call(options) === "[object Object]") return options;
  throw invalid("the options must be an object with named fields");
}

/**
 * Returns the functions that run calls with some fixed arguments.
 * @param {Core} core
 * @param {object} [fixed]
 */
function caller(core, fixed) {
  return {
    /** @type {(method: string, options?: object, args?: object) => Promise<any>} */
    call: async (method, options, args) => await core.call(method, { ...named(options), ...args, ...fixed }),
    /** @type {(method: string, options?: object, args?: object) => AsyncGenerator<any, void>} */
    async *iterate(method, options, args) {
      yield* core.iterate(method, { ...named(options), ...args, ...fixed });
    },
  };
}

/**
 * @param {Core} core
 * @param {Pick<Api.Client, "genesis" | "network" | "name"> & { now: Date }} facts
 * @returns {Api.Client}
 */
export function clientOf(core, facts) {
  const { call, iterate } = caller(core);
  const correctionMs = facts.now.getTime() - Date.now();
  return {
    ...facts,
    now: () => new Date(Date.now() + correctionMs),
    async createWallet() {
      const bytes = crypto.getRandomValues(new Uint8Array(ENTROPY_BYTES));
      const entropy = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
      return walletOf(core, await core.call("openWallet", { entropy }));
    },
    openWallet: async (phrase) => walletOf(core, await core.call("openWallet", { phrase })),
    balance: (address, options) => call("balance", options, { address }),
    history: (address, options) => call("history", options, { address }),
    payments: (address, options) => iterate("payments", options, { address }),
    requestStatus: (link, options) => call("requestStatus", options, { link }),
    async waitForRequest(link, options) {
      const { onStatus, onOutage, ...others } = named(options);
      let status;
      for await (const news of iterate("waitForRequest", others, { link })) {
        if ("outage" in news) {
          onOutage?.(news.outage && errorOf(news.outage));
        } else {
          status = news;
          onStatus?.(status);
        }
      }
      return status;
    },
    receipt: (txid, options) => call("receipt", options, { txid }),
  };
}

/**
 * @param {Core} core
 * @param {{ address: string, phrase: string }} opened
 * @returns {Api.Wallet}
 */
function walletOf(core, { address, phrase }) {
  const { call, iterate } = caller(core, { wallet: address });
  return {
    address,
    // A function keeps it out of logs.
    phrase: () => phrase,
    addresses: (options) => call("addresses", options),
    newAddress: (options) => call("newAddress", options),
    balance: (options) => call("balance", options),
    history: (options) => call("history", options),
    payments: (options) => iterate("payments", options),
    pay: (order) => call("pay", order),
    payRequest: (link, options) => call("payRequest", options, { link }),
    estimateFee: (link, options) => call("estimateFee", options, { link }),
    voucherAmount: (link, options) => call("voucherAmount", options, { link }),
    redeem: (link, options) => call("redeem", options, { link }),
    refund: (txid, options) => call("refund", options, { txid }),
    unfinished: (options) => call("unfinished", options),
    cancel: async (txid, options) => void (await call("cancel", options, { txid })),
    forget: async (txid, options) => void (await call("forget", options, { txid })),
    publish: (options) => call("publish", options),
  };
}
