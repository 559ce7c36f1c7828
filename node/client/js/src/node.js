// The package in Node.js.

import { readFile } from "node:fs/promises";
import { functionsOn } from "./api.js";
import { openFiles } from "./files.js";

export { DEV_PHRASE, formatAmount, TIME, TimeCoinError } from "./api.js";

export const {
  checkReceipt,
  checkWebhook,
  connect,
  createRequest,
  deriveAddresses,
  load,
  parseAmount,
  parseRequest,
  qrCode,
} = functionsOn({
  readModule: async (url) => new Uint8Array(await readFile(url)),
  openStore: openFiles,
  async readCookie(file) {
    const text = (await readFile(file, "utf8")).trim();
    if (!/^\S+:\S*$/.test(text)) throw new Error(`${file} must hold user:password, on one line and nothing else`);
    return text;
  },
});
