// The parts that wallet and checkout share. Text reaches the page only as text nodes, never as markup.

import { connect, formatAmount, qrCode, TimeCoinError } from "./package.js";

/** @import { Client } from "../../index.d.ts" */
/** @typedef {Node | string | false | null | undefined} Child */
/** @typedef {{ rpc: string | string[], genesis: string, checkpoints?: string[], wallet?: string, faucet?: string }} Settings */

/** @param {string} selector */
export const find = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

/**
 * Returns an element. A string in place of the properties is its class.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {string | Partial<HTMLElementTagNameMap[Tag]>} properties
 * @param {Child[]} children
 */
export function el(tag, properties = {}, ...children) {
  const element = document.createElement(tag);
  Object.assign(element, typeof properties === "string" ? { className: properties } : properties);
  fill(element, ...children);
  return element;
}

/**
 * @param {Element} element
 * @param {Child[]} children
 */
export const fill = (element, ...children) => element.replaceChildren(...children.flatMap((child) => child || []));

/**
 * Replaces the page's content, and moves the focus to its heading, so that screen readers announce it.
 * @param {Child[]} children
 */
export function show(...children) {
  fill(find("main"), ...children);
  Object.assign(find("h1"), { tabIndex: -1 }).focus({ preventScroll: true });
  scrollTo(0, 0);
}

/**
 * @param {string} text
 * @param {() => unknown} onclick
 */
export const button = (text, onclick, className = "") => el("button", { type: "button", className, onclick }, text);

/** @param {bigint} units */
export const time = (units) => `${formatAmount(units)} TIME`;

/** @param {bigint} units */
export function amount(units) {
  const digits = formatAmount(units);
  return el("p", digits.length > 10 ? "amount long" : "amount", digits, " ", el("span", {}, "TIME"));
}

/**
 * Returns a stranger's text, without the characters that change its direction.
 * @param {string} text
 */
const printable = (text) => text.replace(/[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu, " ");

/**
 * Returns an element with a stranger's text, whose direction leaves the text around it alone.
 * @param {string} text
 */
export const foreign = (text) => el("bdi", {}, printable(text));

/** @param {Record<string, Child>} rows Empty ones are left out. */
export const facts = (rows) =>
  el(
    "dl",
    {},
    ...Object.entries(rows).flatMap(([name, value]) => value ? [el("dt", {}, name), el("dd", {}, value)] : []),
  );

/** @param {Date} date */
export const timeOfDay = (date) => date.toLocaleTimeString();

/** @param {Date | null | undefined} date */
export const when = (date) => date?.toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" }) ?? "";

/** @param {string} text */
export const hash = (text) => el("span", "hash", text);

/**
 * @param {string} className
 * @param {string} viewBox
 * @param {string} path
 * @param {string} [label] Without it, screen readers skip the picture.
 */
function picture(className, viewBox, path, label) {
  const [svg, shape] = ["svg", "path"].map((tag) => document.createElementNS("http://www.w3.org/2000/svg", tag));
  const attributes = {
    class: className,
    viewBox,
    ...(label ? { role: "img", "aria-label": label } : { "aria-hidden": "true" }),
  };
  Object.entries(attributes).forEach(([name, value]) => svg.setAttribute(name, value));
  shape.setAttribute("d", path);
  svg.append(shape);
  return svg;
}

/**
 * Returns the mark and the heading of an outcome.
 * @param {boolean} isGood
 * @param {string} title
 */
export function outcome(isGood, title) {
  const className = isGood ? "" : "trouble";
  const sign = isGood ? "M7.5 12.5l3 3 6-7" : "M12 7v6m0 3.5v.01";
  return [picture(`mark ${className}`, "0 0 24 24", `M12 2a10 10 0 1 0 .01 0${sign}`), el("h1", className, title)];
}

/** @param {string} link */
export async function code(link) {
  const rows = await qrCode(link);
  const path = rows.flatMap((row, y) => row.map((isDark, x) => (isDark ? `M${x + 4} ${y + 4.5}h1` : ""))).join("");
  const svg = picture("code", `0 0 ${rows.length + 8} ${rows.length + 8}`, path, "QR code for a phone's camera");
  svg.setAttribute("shape-rendering", "crispEdges");
  return svg;
}

/** @param {unknown} error */
export const codeOf = (error) => (error instanceof TimeCoinError ? error.code : undefined);

/** @param {unknown} error */
export const reasonOf = (error) =>
  codeOf(error) && /** @type {import("../../index.d.ts").TimeCoinError} */ (error).reason;

/** Returns the URL's fragment. Some programs encode a link in it once more. */
export function readFragment() {
  const fragment = location.hash.slice(1);
  try {
    return /^(timecoin%3A|voucher%3D)/i.test(fragment) ? decodeURIComponent(fragment) : fragment;
  } catch {
    return fragment;
  }
}

/**
 * Returns an error as a sentence for a customer.
 * @param {unknown} error
 */
export function explain(error) {
  // `timed dev` is a new network at each start.
  if (reasonOf(error) === "network-replaced") return "The node is on another network now. Reload the page.";
  const known = {
    unreachable: "The network cannot be reached. Check your connection.",
    behind: "The network is not up to date, or this device's clock is wrong.",
    busy: "Another payment of this wallet is under way.",
    "fee-too-high": "The fee has changed.",
    "missing-blocks": "The node lacks the old blocks that the answer depends on.",
    module: "A part of this page could not be loaded or run. It needs a connection, and WebAssembly.",
    "other-network": "The node is not on the network that this site's network.json names.",
    storage: "This browser cannot save the wallet's records. If the wallet is open in another tab, close that one.",
    unproven: "The node's answer could not be proved.",
  }[/** @type {string} */ (codeOf(error))];
  const text = (error instanceof Error ? error.message : String(error)).replace(/^`\w+`: |\.$/g, "");
  return known ?? `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

/**
 * Warns if this device's clock differs from the server's. It decides whether a node counts as up to date.
 * @param {Headers} headers
 */
async function warnOfClock(headers) {
  const minutesFast = (/** @type {Headers} */ headers) =>
    (Date.now() - Date.parse(headers.get("date") ?? "") - 1000 * Number(headers.get("age"))) / 60_000;
  if (!(Math.abs(minutesFast(headers)) >= 2)) return;
  // A copy from the browser's cache has the date of its download, so only a new answer counts.
  const minutes = minutesFast((await fetch("network.json", { cache: "no-store" })).headers);
  if (!(Math.abs(minutes) >= 2)) return;
  const text = `This device's clock is ${Math.round(Math.abs(minutes))} minutes ${
    minutes > 0 ? "fast" : "slow"
  }. Set it and reload, or payments may not show.`;
  find("header").after(el("p", { className: "note trouble", role: "alert" }, text));
}

/** Returns the settings in `network.json`, which no link can change. */
async function readSettings() {
  const response = await fetch("network.json");
  warnOfClock(response.headers).catch(() => {});
  /** @type {Settings} */
  const settings = await response.json().catch(() => Promise.reject(new Error("this site has no valid network.json")));
  const isUrl = (/** @type {unknown} */ url) => /^https?:\/\//i.test(String(url));
  const nodes = [settings.rpc].flat();
  if (!nodes.every((url) => isUrl(url) || /^[./]/.test(url))) throw misconfigured("rpc needs URLs with https://");
  if (settings.wallet && !isUrl(settings.wallet)) throw misconfigured("wallet needs a URL with https://");
  return { ...settings, rpc: nodes.map((url) => new URL(url, location.href).href) };
}

/** @param {string} why */
const misconfigured = (why) => new Error(`this site's network.json is wrong: ${why.replaceAll("`", "")}`);

/**
 * Connects to the site's network, and runs the page.
 * @param {(client: Client, settings: Settings) => Promise<unknown>} run
 * @param {() => Promise<Child>} [onFailure] It returns a further control for the page that reports a failure.
 */
export async function start(run, onFailure) {
  // Not every web host sends the header that forbids frames.
  const isFramed = top !== self;
  try {
    if (isFramed) throw new Error("this page does not run inside another one");
    const settings = await readSettings();
    const { rpc, genesis, checkpoints } = settings;
    const client = await connect({ rpc, genesis, checkpoints }).catch((error) =>
      Promise.reject(codeOf(error) === "invalid-input" ? misconfigured(error.message) : error)
    );
    if (client.network === "mainnet" && !isSecureContext) {
      throw new Error("real money needs HTTPS, and this page has none");
    }
    fill(find("#network"), client.network !== "mainnet" && `${printable(client.name)} · test money`);
    await run(client, settings);
  } catch (error) {
    const retry = button("Try again", () => location.reload());
    show(...outcome(false, "Not available"), el("p", {}, explain(error)), retry);
    const more = !isFramed && await onFailure?.();
    if (more) retry.after(more);
  }
}
