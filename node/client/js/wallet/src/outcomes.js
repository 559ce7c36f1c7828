// The screens at the end of a request's payment.

import { backButton, backupAdvice, cancelButton, claimedName, receiptButton } from "./home.js";
import { amount, button, el, facts, foreign, hash, outcome, time, when } from "./page.js";

/** @import { PaymentRequest, Unfinished } from "../../index.d.ts" */
/** @import { App } from "./wallet.js" */

/** @param {PaymentRequest} request */
export const payeeFacts = ({ to, label, reference }) => ({
  To: hash(to),
  Name: label && claimedName(label),
  Reference: reference && foreign(reference),
});

/**
 * @param {App} app
 * @param {PaymentRequest} request
 */
export const isExpired = ({ client }, { expires }) => expires !== null && expires < client.now();

/**
 * Returns whether a link is for one order. Any other may be a printed code, which many customers pay many times.
 * @param {PaymentRequest} request
 */
export const isForOneOrder = ({ reference, expires }) => reference !== "" && expires !== null;

/**
 * @param {App} app
 * @param {string} title
 * @param {string} text
 */
export const stop = (app, title, text) => app.show(...outcome(false, title), el("p", {}, text), backButton(app));

/** @param {App} app */
export const showExpired = (app) => stop(app, "Expired", "Nothing was sent now. Ask the seller for a new code.");

/**
 * Returns the button that leads back to the shop, or else to the wallet.
 * @param {App} app
 */
function doneButton(app, text = "Done", className = "primary") {
  const returns = app.state.isFromCheckout && history.length > 1;
  return button(text, () => returns ? history.back() : app.go({ view: "home" }), className);
}

/**
 * Opens the request anew, so that only a further tap pays it.
 * @param {App} app
 * @param {string} [id] The name of a payment that is made although the request was paid.
 */
function reopen(app, id) {
  const { link, amount, isFromCheckout } = app.state;
  app.replace({ view: "confirm", link, amount, isFromCheckout, id });
}

/** @param {App} app */
export function showCancelled(app) {
  const again = button("Open the request again", () => reopen(app, app.state.id));
  app.show(...outcome(false, "Cancelled"), el("p", {}, "You stopped this payment."), backButton(app), again);
}

/**
 * @param {App} app
 * @param {PaymentRequest} request
 * @param {Unfinished | undefined} payment
 * @param {() => void} retry
 */
export function showDoubt(app, request, payment, retry) {
  const next = isExpired(app, request)
    ? "The request has expired, so it is not sent again."
    : "It is safe to try again.";
  const problem = el("p", { className: "note trouble", role: "alert" });
  app.show(
    ...outcome(false, "Not confirmed yet"),
    el("p", {}, "The payment may still arrive, so do not pay in another way. ", next),
    problem,
    button(isExpired(app, request) ? "Check again" : "Try again", retry, "primary"),
    payment && cancelButton(app, payment, problem, () => app.replace(app.state)),
    backButton(app),
  );
}

/**
 * @param {App} app
 * @param {PaymentRequest} request
 */
export async function showPaid(app, request) {
  const { txid, paid, fee, isMerging, date } = app.state;
  const merges = isMerging && el("small", {}, "The history shows the fees for merging coins.");
  app.show(
    ...outcome(true, "Paid"),
    amount(paid),
    facts({ ...payeeFacts(request), Time: when(date), Fee: el("span", {}, time(fee), merges) }),
    doneButton(app),
    await backupAdvice(app),
    receiptButton(app, txid),
  );
}

/**
 * @param {App} app
 * @param {PaymentRequest} request
 */
export function showPaidBefore(app, request) {
  const again = () => reopen(app, crypto.getRandomValues(new BigUint64Array(2)).join("-"));
  const details = facts({ Amount: time(request.amount ?? app.state.amount), ...payeeFacts(request) });
  if (isForOneOrder(request)) {
    return app.show(
      ...outcome(true, "Already paid"),
      el("p", {}, "You or another payer have paid this request. Nothing was sent now."),
      details,
      doneButton(app),
      !isExpired(app, request) && button("Pay a second time…", again),
    );
  }
  // The earlier payment may have been for something else, so this is neither a success nor a failure.
  app.show(
    el("h1", {}, "Is this a new purchase?"),
    el("p", {}, "You have paid this amount to this address before. Nothing was sent now."),
    details,
    !isExpired(app, request) && button("Yes, pay again…", again, "primary"),
    doneButton(app, "No", ""),
  );
}
