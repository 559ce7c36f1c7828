// The start of the programs: their node, and their HTTP server.

import { createServer } from "node:http";
import process from "node:process";
import { connect } from "timecoin";

/** @typedef {{ status: number, body: unknown, headers?: Record<string, string> }} Reply */

/** Connects to the node that the environment names, or else to `timed dev`. */
export function connectToNode() {
  const { RPC = "http://127.0.0.1:24101", COOKIE, GENESIS, CHECKPOINT } = process.env;
  const checkpoints = CHECKPOINT ? [CHECKPOINT] : [];
  return connect({ rpc: RPC, cookie: COOKIE, genesis: GENESIS, checkpoints, onNotice: console.error });
}

/**
 * Serves JSON on loopback, and prints the URL. The cause of a failure goes only to the log.
 * @param {string} port
 * @param {(request: import("node:http").IncomingMessage) => Promise<Reply>} handle
 */
export function serve(port, handle) {
  const server = createServer(async (request, response) => {
    const { status, body, headers } = await handle(request).catch((error) => {
      console.error(error);
      return /** @type {Reply} */ ({ status: 503, body: { error: "Repeat this request later." } });
    });
    response.writeHead(status, { "content-type": "application/json", "cache-control": "no-store", ...headers });
    response.end(JSON.stringify(body));
  });
  server.listen(Number(port), "127.0.0.1", () => {
    console.log(`serving http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`);
  });
}
