// The views that pay a request, from its link to its proof.
//
// The package pays a request once, whatever tabs and reloads do. A second payment of it needs the user's own choice,
// whose id is kept in the history entry. That entry outlives the payment, which another tab may finish or cancel.
// So it only says what the user chose: the wallet's records say what became of it, and only a tap sends anything.

import { createRequest, parseRequest, TIME } from "./package.js";
import { amountField, form, readAmount } from "./controls.js";
import { backButton, WAIT_MS } from "./home.js";
import { notePayment, readKey } from "./keys.js";
import {
  isExpired,
  isForOneOrder,
  payeeFacts,
  showCancelled,
  showDoubt,
  showExpired,
  showPaid,
  showPaidBefore,
  stop,
} from "./outcomes.js";
import { amount, button, codeOf, el, explain, facts, fill, outcome, reasonOf, time } from "./page.js";

/** @import { PaymentRequest, RequestStatus } from "../../index.d.ts" */
/** @import { Payment } from "./keys.js" */
/** @import { App } from "./wallet.js" */

/** Units that a payment may add to the fee that was shown. A retry needs some, to differ from earlier tries. */
const FEE_SLACK = 100n;
/** Highest fee of a payment together with the merging of its coins. */
const MERGING_FEE_MAX = TIME / 10n;
/** Time for which a payment is mentioned before an equal one, in milliseconds. */
const RECENT_MS = 3_600_000;
/** Number of characters of a shop's name that the history keeps. */
const LABEL_LENGTH_MAX = 80;

/** @param {App} app */
export function enterLink(app) {
  const field = el("input", { required: true, maxLength: 2000 });
  const open = async (/** @type {string} */ pasted) => {
    const text = pasted.replace(/^(\s*http[^#]*?)%23(?=voucher=|timecoin:)/, "$1#");
    if (text.includes("#voucher=")) return app.replace({ view: "voucher", link: text });
    const link = text.includes(":") ? text : await createRequest({ to: text });
    await parseRequest(link);
    app.replace({ view: "confirm", link });
  };
  app.show(
    el("h1", {}, "Pay"),
    el("p", "soft", "Point your phone's camera at the seller's code, or paste a link or an address."),
    form({ "Link or address": field }, "Continue", open),
    backButton(app),
  );
}

/**
 * @param {(string | false | undefined)[]} texts Empty ones are left out.
 * @param {Partial<HTMLParagraphElement>} properties
 */
const paragraphs = (texts, properties) => texts.flatMap((text) => text ? [el("p", properties, text)] : []);

/**
 * Returns warnings of a damaged reference. A seller misses a payment that has one, and asks to be paid again.
 * @param {App} app
 * @param {PaymentRequest} request
 * @param {bigint} units
 */
async function referenceNotes({ state, wallet }, { to, reference }, units) {
  const [sign] = state.link.match(/[.,;:!?)\]>"']$/) ?? [];
  const key = await readKey(wallet.phrase());
  const twin = key?.payments?.find((paid) =>
    paid.to === to && paid.amount === units && paid.reference !== reference && paid.date > Date.now() - RECENT_MS
  );
  const notes = [
    sign && reference.endsWith(sign) &&
    `The reference ends in “${sign}”. If that only ended a sentence, open the link without it.`,
    twin &&
    `You paid this amount to this address at ${
      new Date(twin.date).toLocaleTimeString([], { timeStyle: "short" })
    }. Pay only if this is another purchase.`,
  ];
  return paragraphs(notes, { className: "note trouble", role: "alert" });
}

/**
 * Returns the notes about other payments of a request.
 * @param {PaymentRequest} request
 * @param {RequestStatus | null} status
 */
function statusNotes({ amount }, status) {
  const received = status?.received ?? 0n;
  const notes = [
    amount !== null && received > 0n && received < amount && `Paid so far: ${time(received)}.`,
    amount !== null && received >= amount && "This code was paid before. Pay only if this is a new purchase.",
    status?.earlier && "A payment with this reference is older than the request. Ask the seller if it may be yours.",
  ];
  return paragraphs(notes, { className: "note" });
}

/**
 * Returns whether a payment of these units may be the one that this view makes.
 * @param {App} app
 * @param {PaymentRequest} request
 * @param {bigint} units
 */
const isItsAmount = ({ state }, request, units) => units === (request.amount ?? state.amount) || Boolean(state.rest);

/**
 * Returns the record of a request's payment whose result no tab has shown yet.
 * @param {App} app
 * @param {PaymentRequest} request
 */
async function unfinishedPayment(app, request) {
  const { wallet, state, signal } = app;
  return (await wallet.unfinished({ signal })).find(({ id, payees: [payee], memo, stage }) =>
    payee.address === request.to && memo === request.reference && isItsAmount(app, request, payee.amount) &&
    id === (state.id ?? null) && stage !== "failed"
  );
}

/**
 * Shows what has become of the payment that the user confirmed, or the request again if the records have none.
 * @param {App} app
 * @param {PaymentRequest} request
 * @param {boolean} isTapped Whether the user has just asked to try again.
 */
async function resume(app, request, isTapped) {
  let payment;
  try {
    payment = await unfinishedPayment(app, request);
  } catch {
    return showDoubt(app, request, undefined, () => resume(app, request, true));
  }
  // For a proved payment, the call only fetches the result.
  if (payment && (isTapped || payment.stage === "proved")) return pay(app, request, payment.date);
  if (payment) return showDoubt(app, request, payment, () => resume(app, request, true));
  if (!await showEnded(app, request)) app.replace({ ...app.state, confirmedBy: null });
}

/**
 * Shows the end of a payment that another view or tab has cancelled or finished. Returns whether one has.
 * @param {App} app
 * @param {PaymentRequest} request
 */
async function showEnded(app, request) {
  const key = await readKey(app.wallet.phrase()).catch(() => undefined);
  const isThis = (/** @type {Payment} */ { to, reference, amount, date }) =>
    to === request.to && reference === request.reference && isItsAmount(app, request, amount) &&
    date >= (app.state.confirmedAt ?? 0);
  // It may have been cancelled, and then paid anew.
  if (key?.payments?.some(isThis)) showPaidBefore(app, request);
  else if (key?.cancelled?.some(isThis)) showCancelled(app);
  else return false;
  return true;
}

/**
 * Asks for the amount of a request that names none.
 * @param {App} app
 * @param {PaymentRequest} request
 */
function askForAmount(app, request) {
  const { wallet, state, signal } = app;
  const choose = async (/** @type {string} */ text) => app.replace({ ...state, amount: await readAmount(text) });
  const problem = el("p", { className: "note trouble", role: "alert" });
  const chooseAll = async () => {
    const [{ spendable }, unfinished] = await Promise.all([
      wallet.balance({ search: 1, signal }),
      wallet.unfinished({ signal }),
    ]);
    // Spending its coins would stop that payment, which the user may still expect to arrive.
    if (unfinished.some(({ stage }) => stage === "signed" || stage === "sent")) {
      throw new Error("an earlier payment is not finished. Go back to the wallet, and finish or cancel it first");
    }
    if (spendable === 0n) throw new Error("this wallet has no money to send");
    const rest = spendable - await wallet.estimateFee(state.link, { amount: "all", signal });
    // One transaction may not hold all coins. The fees for merging them then have to remain.
    const fits = await wallet.estimateFee(state.link, { amount: rest, signal }).then(() => true, (error) => {
      if (reasonOf(error) === "too-many-coins" || codeOf(error) === "insufficient-funds") return false;
      throw error;
    });
    app.replace({ ...state, amount: fits || spendable <= MERGING_FEE_MAX ? rest : spendable - MERGING_FEE_MAX });
  };
  app.show(
    el("h1", {}, "Pay"),
    facts(payeeFacts(request)),
    form({ "Amount in TIME": amountField() }, "Continue", choose),
    problem,
    button("Send everything…", () => chooseAll().catch((error) => fill(problem, explain(error)))),
    backButton(app),
  );
}

/**
 * Shows a request, or its outcome. Only the tap on its button pays.
 * @param {App} app
 */
export async function confirm(app) {
  const { state, client, wallet, signal } = app;
  const request = await parseRequest(state.link).catch((error) =>
    void stop(app, "This link cannot be paid", explain(error))
  );
  if (!request) return;
  const units = request.amount ?? state.amount;
  if (state.txid) return showPaid(app, request);
  // A restore may have opened another wallet since.
  if (state.confirmedBy === wallet.address) return resume(app, request, false);
  if (request.network !== client.network) {
    return stop(app, "Another network", "This request is not for this wallet's money.");
  }
  if (request.to === wallet.address) {
    return stop(app, "Your own request", "Let somebody else pay it, with another wallet.");
  }
  if (units === undefined) return askForAmount(app, request);

  const feeText = el("span", {}, "…");
  const send = Object.assign(button(`Pay ${time(units)}`, () => {}, "primary"), { disabled: true });
  const cancel = button("Cancel", () => app.replace({ view: "home" }));
  app.show(
    el("h1", {}, state.id ? "Pay once more" : "Pay"),
    amount(units),
    facts({ ...payeeFacts(request), Fee: feeText }),
    send,
    cancel,
  );
  // The status only spares a tap. The package checks by itself whether this wallet has paid.
  const asked = request.reference && !state.id ? client.requestStatus(state.link, { signal }).catch(() => null) : null;
  const hasExpired = isExpired(app, request);
  const [fee, status, notes, unfinished] = await Promise.all([
    wallet.estimateFee(state.link, { amount: state.amount, signal }).catch((error) => error),
    asked,
    referenceNotes(app, request, units),
    // A printed code may be meant as a further purchase, and an expired request may have a payment in doubt.
    isForOneOrder(request) && !hasExpired ? undefined : unfinishedPayment(app, request),
  ]);
  const received = request.amount === null ? 0n : status?.received ?? 0n;
  if (isForOneOrder(request) ? received >= units : unfinished?.stage === "proved") return showPaidBefore(app, request);
  if (hasExpired) {
    if (!unfinished) return showExpired(app);
    return app.replace({ ...state, confirmedBy: wallet.address, confirmedAt: Date.now() });
  }
  if (codeOf(fee) === "insufficient-funds") {
    const { spendable } = await wallet.balance({ search: 1, signal });
    return stop(app, "Not enough money", `This needs ${time(units)} and a fee, and you have ${time(spendable)}.`);
  }
  const isMerging = reasonOf(fee) === "too-many-coins";
  if (typeof fee !== "bigint" && !isMerging) throw fee;
  send.before(...notes, ...statusNotes(request, status));
  if (unfinished) send.before(el("p", "note", "This finishes your earlier payment here. It is not a further one."));
  const isPart = received > 0n && received < units;
  if (isPart) fill(send, `Pay the remaining ${time(units - received)}`);
  if (isMerging) {
    fill(feeText, `At most ${time(MERGING_FEE_MAX)}`, el("small", {}, "Many small coins are merged first."));
  } else fill(feeText, time(fee));
  send.disabled = false;
  send.onclick = () => {
    send.disabled = true;
    const maxFee = isMerging ? MERGING_FEE_MAX : fee + FEE_SLACK;
    app.remember({ confirmedBy: wallet.address, confirmedAt: Date.now(), maxFee, rest: isPart, isMerging });
    pay(app, request);
  };
}

/**
 * Makes or resumes the payment that the user has confirmed.
 * @param {App} app
 * @param {PaymentRequest} request
 * @param {Date | null} [tried] The date of an earlier try.
 */
async function pay(app, request, tried) {
  const { link, id, maxFee, rest, amount: chosen } = app.state;
  app.show(el("h1", {}, "Paying…"), amount(request.amount ?? chosen), facts(payeeFacts(request)));
  try {
    // It goes on if the user leaves the view.
    const options = { amount: chosen, id, again: Boolean(id), maxFee, rest, timeoutMs: WAIT_MS };
    const { txid, amount, fee, earlier } = await app.wallet.payRequest(link, options);
    app.remember({ txid, paid: amount, fee, date: earlier ? tried : app.client.now() });
    const { to, reference, label } = request;
    const noted = { to, amount, reference, date: Date.now(), txid, label: label.slice(0, LABEL_LENGTH_MAX) };
    notePayment(app.wallet.phrase(), "payments", noted).catch(() => {});
    await showPaid(app, request);
  } catch (error) {
    const code = codeOf(error);
    if (code === "already-paid" || code === "paid-by-copy") return showPaidBefore(app, request);
    // Whatever has failed, an earlier try may have left without an answer.
    const payment = await unfinishedPayment(app, request).catch(() => undefined);
    if (!payment && await showEnded(app, request)) return;
    const isInDoubt = code === "not-final" || code === "unfinished" || tried && code !== "rejected";
    if (payment || isInDoubt) return showDoubt(app, request, payment, () => resume(app, request, true));
    app.remember({ confirmedBy: null });
    if (code === "invalid-input" && isExpired(app, request)) return showExpired(app);
    const next = "It is safe to try again: this request is paid only once.";
    const retry = button("Try again", () => app.replace(app.state), "primary");
    app.show(...outcome(false, "Not confirmed"), el("p", {}, explain(error), " ", next), retry, backButton(app));
  }
}
