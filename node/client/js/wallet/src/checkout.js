// The checkout: shows the request in the fragment as a QR code, until this browser has checked its receipts.
//
// A request without an amount gets the seller's form. `?back=PATH` names a page of this site to go on to.

import { createRequest, parseRequest } from "./package.js";
import { amountField, copyButtons, form, readAmount } from "./controls.js";
import {
  amount,
  button,
  code,
  el,
  explain,
  fill,
  foreign,
  hash,
  outcome,
  readFragment,
  reasonOf,
  show,
  start,
  time,
  when,
} from "./page.js";

/** @import { Client, PaymentRequest, RequestStatus } from "../../index.d.ts" */
/** @import { Settings } from "./page.js" */

/** Lifetime of the requests that this page makes. */
const LIFETIME_SECONDS = 900;
/** Interval between looks for a late payment, in milliseconds. */
const LATE_POLL_MS = 3000;

const outage = el("p", { className: "note trouble", role: "alert" });

/** @param {unknown} error The failure of the last look, or `null` if it had none. */
function showOutage(error) {
  const usual = "The network gives no current answer, so a payment would not show yet.";
  fill(outage, error !== null && (reasonOf(error) === "network-replaced" ? explain(error) : usual));
}

/**
 * Returns the note about payments that are older than the request, if there are any.
 * @param {RequestStatus} status
 */
function earlierNote({ earlier }) {
  return earlier && el(
    "p",
    { className: "note trouble", role: "alert" },
    "A payment with this reference arrived before the request's date, and is not counted: ",
    hash(earlier.map((txid) => `${txid.slice(0, 16)}…`).join(" ")),
    " It is an earlier customer's, unless the clock that dated the request is fast. Check that before paying again.",
  );
}

/**
 * Returns the date of a request's last payment, unless that is not in a block yet.
 * @param {Client} client
 * @param {RequestStatus} status
 */
async function dateOfPayment(client, { txids }) {
  const receipt = txids.length > 0 ? await client.receipt(txids[txids.length - 1]).catch(() => null) : null;
  return receipt?.height ? receipt.date : null;
}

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
 * @param {Date | null} date The date of the last payment.
 */
function showEnd(request, status, date) {
  const { state, received, earlier } = status;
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
    : earlier
    ? [false, "Check the payment", `The time for ${due} is up.`]
    : [false, "Expired", `Nothing was paid of ${due}.`];
  const next = async () => (location.hash = await createRequest({ to: request.to, label: request.label }));
  document.title = title;
  const name = request.label && el("p", "soft", foreign(request.label));
  show(
    ...outcome(isPaid, title),
    received > 0n && amount(received),
    name,
    date && el("p", "soft", when(date)),
    el("p", {}, text),
    received < request.amount && earlierNote(status),
    received < request.amount && outage,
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

  const page = settings.wallet ?? new URL(".", location.href);
  const target = `${page}#${link}`;
  const clock = el("p", { className: "center soft", role: "timer" });
  const part = el("p", { className: "note trouble", role: "status" });
  const doubt = el("div", "stack");
  const picture = el(
    "div",
    "stack",
    await code(target),
    el("p", "center soft", "Scan it with your phone's camera."),
    el("a", { className: "button", href: `${page}?from=checkout#${link}` }, "Pay on this device"),
    copyButtons({ link: target }, target),
  );
  const sum = amount(order.amount);
  sum.classList.add("center");
  show(el("h1", "center", foreign(order.label || "Payment")), sum, clock, outage, part, doubt, picture);
  const tick = () => {
    const seconds = order.expires ? Math.ceil((order.expires.getTime() - client.now().getTime()) / 1000) : Infinity;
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
  /** @type {bigint | undefined} */
  let receivedAtFirst;
  /** @param {RequestStatus} status */
  const onStatus = (status) => {
    const { state, received } = status;
    receivedAtFirst ??= received;
    fill(
      part,
      state === "underpaid" && `Underpaid. Received: ${time(received)}. Missing: ${time(order.amount - received)}.`,
    );
    fill(doubt, earlierNote(status));
  };
  let status = await client.waitForRequest(link, { onStatus, onOutage: showOutage })
    .finally(() => clearInterval(timer));
  // A payment that this page has just seen arrive has no block yet, and so no date of its own.
  showEnd(order, status, status.received === receivedAtFirst ? await dateOfPayment(client, status) : client.now());

  // A customer may still pay from a code that was scanned in time.
  while (status.received < order.amount) {
    await new Promise((resolve) => setTimeout(resolve, LATE_POLL_MS));
    try {
      const before = status.received;
      if (!document.hidden) status = await client.requestStatus(link);
      showOutage(null);
      if (status.received !== before) showEnd(order, status, client.now());
    } catch (error) {
      showOutage(error);
    }
  }
}

addEventListener("hashchange", () => location.reload());

start(checkout);
