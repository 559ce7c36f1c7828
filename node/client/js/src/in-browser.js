// The package in browsers. They load `browser.js`, which is its bundle.

import { functionsOn } from "./api.js";
import { openDatabase } from "./database.js";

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
} = functionsOn({ readModule: (url) => fetch(url), openStore: openDatabase });
