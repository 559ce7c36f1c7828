// One node, reached by HTTP or HTTPS.

import { invalid } from "./error.js";

/** @import { Answer, Post } from "./core.js" */

/** Maximum size of a response in bytes, as in `time-cli`. */
const ANSWER_BYTES_MAX = 64 * 1024 * 1024;

/** The names of this machine, as `URL` writes them. */
const LOOPBACK = /^((.+\.)?localhost|127(\.\d+){3}|0\.0\.0\.0|\[::1?\])$/;

/** @param {string} credentials `user:password` */
const basic = (credentials) => `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(credentials)))}`;

/**
 * Returns the URL without user and password, and those. A malformed URL is not shown, since it may hold them.
 * @param {unknown} given
 */
function split(given) {
  const base = /^\s*\//.test(String(given)) ? globalThis.location?.href : undefined;
  try {
    const url = new URL(String(given).trim().replace(/^ws/i, "http"), base);
    const credentials = url.username && decodeURIComponent(`${url.username}:${url.password}`);
    url.username = url.password = "";
    if (/^https?:$/.test(url.protocol)) return { url: url.href, credentials, isLoopback: LOOPBACK.test(url.hostname) };
  } catch {
    // The message follows.
  }
  throw invalid("`rpc` must be a URL like http://127.0.0.1:24101, or an array of them");
}

/**
 * @param {Response} response
 * @returns {Promise<Answer>}
 */
async function read(response) {
  /** @type {Uint8Array[]} */
  const chunks = [];
  let length = 0;
  const reader = response.body?.getReader();
  for (let part; (part = await reader?.read()) && !part.done;) {
    length += part.value.length;
    if (length > ANSWER_BYTES_MAX) throw new Error("the answer is too long");
    chunks.push(part.value);
  }
  const body = new Uint8Array(length);
  chunks.reduce((at, chunk) => (body.set(chunk, at), at + chunk.length), 0);
  // The header holds seconds or a date.
  const header = response.headers.get("retry-after") ?? "";
  const seconds = /^\d+$/.test(header) ? Number(header) : Math.ceil((Date.parse(header) - Date.now()) / 1000);
  return { status: response.status, retryAfter: seconds > 0 ? seconds : undefined, body };
}

/**
 * Returns a node's URL for messages, and the function that posts to it. A cookie is for the user's own node, so it goes
 * only to loopback, or to a URL that names its user and no password.
 * @param {unknown} given
 * @param {() => Promise<string>} [readCookie] It is called for each request, since each start of a node renews it.
 * @returns {{ url: string, post: Post }}
 */
export function endpoint(given, readCookie) {
  const { url, credentials, isLoopback } = split(given);
  const passwordOf = async () => {
    if (!readCookie || !(isLoopback || credentials.endsWith(":"))) return credentials;
    const cookie = await readCookie();
    return isLoopback || cookie.startsWith(credentials) ? cookie : credentials;
  };
  /** @type {Post} */
  const post = async (body, signal) => {
    const password = await passwordOf();
    // The default content type, text/plain, spares browsers a preflight request.
    const headers = password ? { authorization: basic(password) } : undefined;
    // A redirection would carry the password to another server.
    const send = () => fetch(url, { method: "POST", body, headers, signal, redirect: "manual", credentials: "omit" });
    try {
      // The node may have closed a connection that was kept for reuse.
      return await read(await send().catch(send));
    } catch (error) {
      // Browsers give no cause.
      const mayBeOrigin = error instanceof TypeError && !error.cause;
      throw mayBeOrigin
        ? new Error(`${error.message}; is the node running, and does it allow this page's origin?`)
        : error;
    }
  };
  return { url, post };
}
