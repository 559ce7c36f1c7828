// The checkout: shows the request in the fragment as a QR code, until this browser has checked its receipts.
//
// A request without an amount gets the seller's form. `?back=PATH` names a page of this site to go on to.

import { createRequest, parseRequest } from "./package.js";
import {
  amount,
  amountField,
  button,
  code,
  el,
  fill,
  foreign,
  form,
  hash,
  outcome,
  readAmount,
  readFragment,
  replacement,
  show,
  start,
  time,
} from "./page.js";

/** @import { Client, PaymentRequest, RequestStatus } from "../../index.d.ts" */
/** @import { Settings } from "./page.js" */

/** Lifetime of the requests that this page makes. */
const LIFETIME_SECONDS = 900;

const outage = el("p", { className: "note trouble", role: "alert" });

/** @param {{ to: string, amount: bigint, label: string, reference?: string }} fields */
function newRequest({ to, amount, label, reference }) {
  reference ||= Array.from(crypto.getRandomValues(new Uint32Array(2)), (number) => number.toString(36)).join("");
  return createRequest({ to, amount, label, reference, lifetimeSeconds: LIFETIME_SECONDS });
}

/** Returns the link to the page that has opened this one. */
function backLink(className = "button") {
  const path = new URLSearchParams(location.search).get("back");
  const url = path && new URL(path, location.href);
  return url && url.origin === location.origin && el("a", { className, href: url.href }, "Continue");
}

/** @param {PaymentRequest} request */
function showForm({ to, label, reference }) {
  const fields = { "Amount in TIME": amountField(), "Your shop's name": el("input", { value: label, maxLength: 80 }) };
  const ask = async (/** @type {string} */ text, /** @type {string} */ label) => {
    location.hash = await newRequest({ to, amount: await readAmount(text), label: label.trim(), reference });
  };
  show(
    el("h1", {}, "Ask for an amount"),
    form(fields, "Show the code", ask),
    el("p", "soft", "The money goes to ", hash(to)),
  );
}

/**
 * @param {PaymentRequest & { amount: bigint }} request
 * @param {RequestStatus} status
 */
function showEnd(request, { state, received }) {
  const due = time(request.amount);
  /** @type {[boolean, string, string]} */
  const [isPaid, title, text] = state === "paid"
    ? [true, "Paid", "This browser has checked the receipt."]
    : state === "overpaid"
    ? [true, "Paid", `That is ${time(received - request.amount)} more than the ${due} that were asked for.`]
    : state === "late"
    ? [false, "Paid late", "The money arrived after the deadline. The seller decides whether to accept it."]
    : state === "underpaid"
    ? [false, "Underpaid", `That is all that arrived of ${due}, and the time is up.`]
    : [false, "Expired", `Nothing was paid of ${due}.`];
  const next = async () => (location.hash = await createRequest({ to: request.to, label: request.label }));
  document.title = title;
  const name = request.label && el("p", "soft", foreign(request.label));
  show(
    ...outcome(isPaid, title),
    received > 0n && amount(received),
    name,
    el("p", {}, text),
    backLink("button primary") || button("New request", next),
  );
}

/**
 * @param {Client} client
 * @param {Settings} settings
 */
async function checkout(client, settings) {
  const link = readFragment();
  const request = await parseRequest(link);
  if (request.network !== client.network) throw new Error("this request is for another network");
  if (request.amount === null) return showForm(request);
  const order = { ...request, amount: request.amount };
  // Without a reference, its payment could not be told from others.
  if (!order.reference) return location.replace(`#${await newRequest(order)}`);

  const target = `${settings.wallet ?? new URL(".", location.href)}#${link}`;
  const clock = el("p", { className: "center soft", role: "timer" });
  const part = el("p", { className: "note trouble", role: "status" });
  const picture = el(
    "div",
    "stack",
    await code(target),
    el("p", "center soft", "Scan it with your phone's camera."),
    el("a", { className: "button", href: target }, "Pay on this device"),
  );
  const sum = amount(order.amount);
  sum.classList.add("center");
  show(el("h1", "center", foreign(order.label || "Payment")), sum, clock, outage, part, picture);
  const tick = () => {
    const seconds = order.expires ? Math.ceil((order.expires.getTime() - Date.now()) / 1000) : Infinity;
    const left = `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")} left`;
    const until = order.expires ? `Valid until ${order.expires.toLocaleString()}` : "Waiting for the payment";
    picture.hidden = seconds <= 0;
    fill(
      clock,
      seconds <= 0 ? "The time is up. Waiting for a last payment…" : seconds < 3600 ? left : until,
    );
  };
  tick();
  const timer = setInterval(tick, 1000);
  /** @param {RequestStatus} status */
  const onStatus = ({ state, received }) =>
    fill(
      part,
      state === "underpaid" &&
        `Underpaid. Received: ${time(received)}. Missing: ${time(order.amount - received)}.`,
    );
  const status = await client.waitForRequest(link, { onStatus }).finally(() => clearInterval(timer));
  showEnd(order, status);
}

addEventListener("hashchange", () => location.reload());

/** @type {ReturnType<typeof setTimeout> | undefined} */
let quiet;

/** @param {string} notice */
function onNotice(notice) {
  // Notices repeat each second while the node fails.
  if (!notice.endsWith("trying again")) return;
  fill(outage, replacement(notice) ?? "The network gives no current answer, so a payment would not show yet.");
  clearTimeout(quiet);
  quiet = setTimeout(() => fill(outage), 3000);
}

start(checkout, { onNotice });
