// The package's functions, for any platform. `node.js` and `browser.js` supply the rest.

import { clientOf, named } from "./client.js";
import { Core } from "./core.js";
import { endpoint } from "./endpoint.js";
import { describe, invalid, TimeCoinError } from "./error.js";

/** @import * as Api from "../index.d.ts" */
/** @import { Store } from "./core.js" */

/**
 * @typedef {object} Platform
 * @property {(url: URL) => Promise<Response | BufferSource>} readModule
 * @property {(storage?: string) => Promise<Store>} openStore
 * @property {(file: string) => Promise<string>} [readCookie]
 */

export { TimeCoinError };
export const TIME = 100_000_000n;
export const DEV_PHRASE = "inner enter flock short walk require light million island industry fringe drill";

/** Longest wait for the node that dates a request, in milliseconds. */
const DATING_MS = 2000;
const WEBHOOK_HEADERS = ["webhook-id", "webhook-timestamp", "webhook-signature"];

/** @type {typeof Api.formatAmount} */
export function formatAmount(units) {
  if (typeof units !== "bigint") throw invalid("an amount must be a bigint of units");
  if (units < 0n) return `-${formatAmount(-units)}`;
  return `${units / TIME}.${String(units % TIME).padStart(8, "0")}`.replace(/\.?0*$/, "");
}

/** @param {Parameters<typeof Api.load>[0] & {} | Promise<Response | BufferSource>} source */
async function compile(source) {
  try {
    const file = await source;
    if (file instanceof WebAssembly.Module) return file;
    if (!(file instanceof Response)) return await WebAssembly.compile(file);
    if (!file.ok) throw new Error(`${file.url} has the HTTP status ${file.status}`);
    // Streaming compiles during the download, but needs this content type.
    const canStream = file.headers.get("content-type") === "application/wasm";
    return await (canStream ? WebAssembly.compileStreaming(file) : WebAssembly.compile(await file.arrayBuffer()));
  } catch (error) {
    const advice = globalThis.WebAssembly ? "pass it to load()" : "this browser has no WebAssembly";
    throw new TimeCoinError("module", `timecoin.wasm cannot be loaded: ${describe(error)}; ${advice}`);
  }
}

/**
 * @param {Platform} platform
 * @returns {Omit<typeof Api, "TIME" | "DEV_PHRASE" | "TimeCoinError" | "formatAmount">}
 */
export function functionsOn(platform) {
  /** @type {Promise<WebAssembly.Module> | undefined} */
  let module;
  /** @type {Core | undefined} The instance for calls without a node. Each client has one of its own. */
  let shared;
  /** @type {Core | undefined} The instance of the latest client, whose node dates requests. */
  let connected;
  // In a bundle this URL may be invalid. That must fail as a missing module does, with its advice.
  const readModule = async () => await platform.readModule(new URL("../timecoin.wasm", import.meta.url));

  /** @param {Parameters<typeof Api.load>[0]} [source] */
  function compiled(source) {
    if (source || !module) {
      module = compile(source ?? readModule());
      // The next call tries again.
      module.catch(() => (module = undefined));
    }
    return module;
  }

  /** @type {(method: string, options: object | undefined, args?: object) => Promise<any>} */
  async function offline(method, options, args) {
    if (!shared || shared.hasFailed) shared = new Core(await WebAssembly.instantiate(await compiled()));
    return shared.call(method, { ...named(options), ...args });
  }

  /** @param {Partial<Api.ConnectOptions>} options */
  function nodesOf({ rpc, cookie }) {
    const urls = [rpc].flat().flatMap((url) => String(url).split(/,(?=\s*\w+:\/\/)/));
    const cookies = [cookie ?? []].flat();
    const { readCookie } = platform;
    if (cookies.length > 0 && !readCookie) throw invalid("browsers cannot read a `cookie`; use a public endpoint");
    if (cookies.length > 0 && cookies.length !== urls.length) {
      throw invalid("`cookie` must have a file or null for each URL in `rpc`");
    }
    return urls.map((url, at) => {
      const file = cookies[at];
      return endpoint(url, file && readCookie ? () => readCookie(file) : undefined);
    });
  }

  return {
    load: async (source) => void (await compiled(source)),

    async connect(options) {
      const { rpc, cookie, storage, onNotice, ...args } = named(options);
      const nodes = nodesOf({ rpc, cookie });
      if (storage !== undefined && (typeof storage !== "string" || storage.trim() === "")) {
        throw invalid("`storage` must be a string, and not empty");
      }
      const opened = platform.openStore(storage).catch((error) => {
        throw new TimeCoinError("storage", `the records cannot be kept: ${describe(error)}`);
      });
      const [store, code] = await Promise.all([opened, compiled()]);
      const world = { nodes: nodes.map((node) => node.post), store, onNotice };
      const core = new Core(await WebAssembly.instantiate(code), world);
      const facts = await core.call("connect", { ...args, rpc: nodes.map((node) => node.url) });
      connected = core;
      return clientOf(core, facts);
    },

    async createRequest(fields) {
      const { reference, lifetimeSeconds } = named(fields);
      const node = reference && lifetimeSeconds ? connected : undefined;
      const dated = node?.call("datedRequest", { ...fields, signal: AbortSignal.timeout(DATING_MS) });
      // This machine's clock dates it if the node fails. Wrong arguments fail once more.
      return await dated?.catch(() => undefined) ?? await offline("createRequest", fields);
    },

    parseRequest: (link) => offline("parseRequest", {}, { link }),
    parseAmount: (text) => offline("parseAmount", {}, { text }),
    qrCode: (text) => offline("qrCode", {}, { text }),
    deriveAddresses: (phrase, options) => offline("deriveAddresses", options, { phrase }),
    checkReceipt: (receipt, options) => offline("checkReceipt", options, { receipt }),

    async checkWebhook(request) {
      const { body, headers = {}, secret } = named(request);
      if (typeof body !== "string" && !(body instanceof Uint8Array)) {
        throw invalid("`body` must be the text or the bytes that arrived, since parsing changes them");
      }
      const all = headers instanceof Headers ? [...headers] : Object.entries(headers);
      const signed = all.map(([name, value]) => [name.toLowerCase(), value && String(value)]);
      const text = typeof body === "string" ? body : new TextDecoder().decode(body);
      const wanted = Object.fromEntries(signed.filter(([name = ""]) => WEBHOOK_HEADERS.includes(name)));
      return await offline("checkWebhook", wanted, { body: text, secret });
    },
  };
}
