/** @import * as Api from "../index.d.ts" */

/** @implements {Api.TimeCoinError} */
export class TimeCoinError extends Error {
  /**
   * @param {Api.ErrorCode} code
   * @param {string} message
   * @param {string | null} [txid]
   */
  constructor(code, message, txid = null) {
    super(message);
    this.name = "TimeCoinError";
    this.code = code;
    this.txid = txid;
  }
}

/**
 * Returns the error that the module describes.
 * @param {Pick<Api.TimeCoinError, "code" | "message" | "txid" | "reason">} failure
 */
export const errorOf = ({ code, message, txid, reason }) =>
  Object.assign(new TimeCoinError(code, message, txid), reason && { reason });

/**
 * Returns the error for a wrong argument.
 * @param {string} message
 */
export const invalid = (message) => new TimeCoinError("invalid-input", message);

/**
 * Returns the most specific text of anything that was thrown.
 * @param {unknown} error
 * @returns {string}
 */
export function describe(error) {
  if (error instanceof AggregateError && error.errors.length > 0) return describe(error.errors[0]);
  if (!(error instanceof Error)) return String(error);
  return error.cause ? describe(error.cause) : error.message || error.name;
}
