// The package's functions, on a module that has only the calls of these pages.

import { functionsOn } from "../../src/api.js";
import { openDatabase } from "../../src/database.js";

export { formatAmount, TIME, TimeCoinError } from "../../src/api.js";

export const { connect, createRequest, deriveAddresses, parseAmount, parseRequest, qrCode } = functionsOn({
  // The module is beside the bundle that this file becomes part of.
  readModule: () => fetch(new URL("pages.wasm", import.meta.url)),
  openStore: openDatabase,
});
