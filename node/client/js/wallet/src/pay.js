// The views that move money: a request from its link to its proof, and a voucher.
//
// The package pays a request once, whatever tabs and reloads do. A second payment of it needs the user's own choice,
// whose id is kept in the history entry.

import { createRequest, parseRequest, TIME } from "./package.js";
import { backButton, cancelButton, receiptButton, WAIT_MS } from "./home.js";
import { notePayment, readKeys } from "./keys.js";
import {
  amount,
  amountField,
  button,
  codeOf,
  el,
  explain,
  facts,
  fill,
  foreign,
  form,
  hash,
  outcome,
  readAmount,
  time,
} from "./page.js";

/** @import { PaymentRequest, TimeCoinError } from "../../index.d.ts" */
/** @import { App } from "./wallet.js" */

/** Units that a payment may add to the fee that was shown. A retry needs some, to differ from earlier tries. */
const FEE_SLACK = 100n;
/** Highest fee of a payment together with the merging of its coins. */
const MERGING_FEE_MAX = TIME / 10n;
/** Time for which a payment is mentioned before an equal one, in milliseconds. */
const RECENT_MS = 3_600_000;

/** @param {App} app */
export function enterLink(app) {
  const field = el("input", { required: true, maxLength: 2000 });
  const open = async (/** @type {string} */ text) => {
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

/** @param {PaymentRequest} request */
const payeeFacts = ({ to, label, reference }) => ({
  To: hash(to),
  Name: label && el("span", {}, foreign(label), el("small", {}, "The link claims this name. Nobody has checked it.")),
  Reference: reference && foreign(reference),
});

/**
 * Returns warnings of a damaged reference. A seller misses a payment that has one, and asks to be paid again.
 * @param {App} app
 * @param {PaymentRequest} request
 * @param {bigint} units
 */
async function referenceNotes({ state, wallet }, { to, reference }, units) {
  const [sign] = state.link.match(/[.,;:!?)\]>"']$/) ?? [];
  const key = (await readKeys()).find((key) => key.phrase === wallet.phrase());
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
  return notes.flatMap((text) => text ? [el("p", { className: "note trouble", role: "alert" }, text)] : []);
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
  if (state.confirmedBy === wallet.address) return pay(app, request);
  if (request.network !== client.network) {
    return stop(app, "Another network", "This request is not for this wallet's money.");
  }
  if (request.to === wallet.address) {
    return stop(app, "Your own request", "Let somebody else pay it, with another wallet.");
  }
  if (units === undefined) {
    const choose = async (/** @type {string} */ text) => app.replace({ ...state, amount: await readAmount(text) });
    const fields = form({ "Amount in TIME": amountField() }, "Continue", choose);
    return app.show(el("h1", {}, "Pay"), facts(payeeFacts(request)), fields, backButton(app));
  }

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
  const [fee, status, notes] = await Promise.all([
    wallet.estimateFee(state.link, { amount: state.amount, signal }).catch((error) => error),
    asked,
    referenceNotes(app, request, units),
  ]);
  if (status && request.amount && status.received >= request.amount) return showPaidBefore(app, request);
  if (isExpired(request)) {
    const tries = await wallet.unfinished({ signal });
    const earlier = tries.find(({ payees, memo, stage }) =>
      payees[0].address === request.to && memo === request.reference && ["signed", "sent"].includes(stage)
    );
    return earlier ? showDoubt(app, earlier.txid, request) : showExpired(app);
  }
  if (codeOf(fee) === "insufficient-funds") return stop(app, "Not enough money", explain(fee).replace(/^.*?: /, ""));
  const isMerging = /in too many pieces/.test(fee.message);
  if (typeof fee !== "bigint" && !isMerging) throw fee;
  send.before(...notes);
  const isPart = status !== null && request.amount !== null && status.received > 0n;
  if (isPart) {
    send.before(el("p", "note", `Paid so far: ${time(status.received)}.`));
    fill(send, `Pay the remaining ${time(units - status.received)}`);
  }
  if (isMerging) {
    fill(feeText, `At most ${time(MERGING_FEE_MAX)}`, el("small", {}, "Many small coins are merged first."));
  } else fill(feeText, time(fee));
  send.disabled = false;
  send.onclick = () => {
    send.disabled = true;
    const maxFee = isMerging ? MERGING_FEE_MAX : fee + FEE_SLACK;
    app.remember({ confirmedBy: wallet.address, maxFee, rest: isPart, isMerging });
    pay(app, request);
  };
}

/**
 * Makes or resumes the payment that the user has confirmed.
 * @param {App} app
 * @param {PaymentRequest} request
 */
async function pay(app, request) {
  const { link, id, maxFee, rest, amount: chosen } = app.state;
  app.show(el("h1", {}, "Paying…"), amount(request.amount ?? chosen), facts(payeeFacts(request)));
  try {
    // It goes on if the user leaves the view.
    const paid = await app.wallet.payRequest(link, {
      amount: chosen,
      id,
      again: Boolean(id),
      maxFee,
      rest,
      timeoutMs: WAIT_MS,
    });
    app.remember({ txid: paid.txid, paid: paid.amount, fee: paid.fee });
    showPaid(app, request);
    const { to, reference } = request;
    notePayment(app.wallet.phrase(), { to, amount: paid.amount, reference, date: Date.now() }).catch(() => {});
  } catch (error) {
    const { code, txid } = /** @type {TimeCoinError} */ (error);
    if (code === "already-paid" || code === "paid-by-copy") return showPaidBefore(app, request);
    const doubted = txid ?? app.state.unfinished;
    if (code === "not-final" || code === "unfinished" || doubted && code !== "partly-paid" && code !== "rejected") {
      app.remember({ unfinished: doubted });
      return showDoubt(app, doubted, request);
    }
    app.remember({ confirmedBy: null, unfinished: null });
    if (code === "invalid-input" && isExpired(request)) return showExpired(app);
    // An earlier try, before a reload, may have left without an answer.
    const next = "It is safe to try again: this request is paid only once.";
    const retry = button("Try again", () => app.replace(app.state), "primary");
    app.show(...outcome(false, "Not confirmed"), el("p", {}, explain(error), " ", next), retry, backButton(app));
  }
}

/**
 * @param {App} app
 * @param {string} txid
 * @param {PaymentRequest} request
 */
function showDoubt(app, txid, request) {
  const next = isExpired(request) ? "The request has expired, so it is not sent again." : "It is safe to try again.";
  const problem = el("p", { className: "note trouble", role: "alert" });
  const settled = (/** @type {boolean} */ isCancelled) => {
    if (!isCancelled) return app.replace(app.state);
    app.remember({ confirmedBy: null, unfinished: null });
    stop(app, "Cancelled", "The payment was not made.");
  };
  app.show(
    ...outcome(false, "Not confirmed yet"),
    el("p", {}, "The payment may still arrive, so do not pay in another way. ", next),
    problem,
    button(isExpired(request) ? "Check again" : "Try again", () => app.replace(app.state), "primary"),
    cancelButton(app, txid, problem, settled),
    backButton(app),
  );
}

/**
 * @param {App} app
 * @param {PaymentRequest} request
 */
function showPaid(app, request) {
  const { txid, paid, fee, isMerging } = app.state;
  const merges = isMerging && el("small", {}, "The history shows the fees for merging coins.");
  const done = button("Done", () => app.go({ view: "home" }), "primary");
  app.show(
    ...outcome(true, "Paid"),
    amount(paid),
    facts({ ...payeeFacts(request), Fee: el("span", {}, time(fee), merges) }),
    done,
    receiptButton(app, txid),
  );
}

/**
 * @param {App} app
 * @param {PaymentRequest} request
 */
function showPaidBefore(app, request) {
  const { link, amount: chosen } = app.state;
  const again = () =>
    app.replace({ view: "confirm", link, amount: chosen, id: crypto.getRandomValues(new BigUint64Array(2)).join("-") });
  // An equal payment without a reference may have been for something else, so it must not look like a success.
  const text = request.reference
    ? "You or another payer have paid this request."
    : "You have paid this amount to this address before.";
  app.show(
    ...outcome(request.reference !== "", request.reference ? "Already paid" : "Not sent again"),
    el("p", {}, text, " Nothing was sent now."),
    facts({ Amount: time(request.amount ?? chosen), ...payeeFacts(request) }),
    button("Done", () => app.go({ view: "home" }), "primary"),
    !isExpired(request) && button("Pay a second time…", again),
  );
}

/**
 * @param {App} app
 * @param {string} title
 * @param {string} text
 */
const stop = (app, title, text) => app.show(...outcome(false, title), el("p", {}, text), backButton(app));

/** @param {PaymentRequest} request */
const isExpired = ({ expires }) => expires !== null && expires.getTime() < Date.now();

/** @param {App} app */
const showExpired = (app) => stop(app, "Expired", "Nothing was sent now. Ask the seller for a new code.");

/** @param {App} app */
const showEmpty = (app) =>
  stop(
    app,
    "This voucher is empty",
    "You or somebody else have used it, it was taken back, or it is for another network.",
  );

/**
 * Offers a voucher's money. It waits for a tap, since link previews open pages too.
 * @param {App} app
 */
export async function voucher(app) {
  const { wallet, signal, state } = app;
  const done = button("Open the wallet", () => app.go({ view: "home" }), "primary");
  if (!state.link) {
    return app.show(...outcome(true, "Added"), amount(state.added), el("p", {}, "The money is in your wallet."), done);
  }
  const sum = el("div", { role: "status" }, el("p", "amount", "…"));
  const problem = el("p", { className: "note trouble", role: "alert" });
  const take = async () => {
    add.disabled = true;
    try {
      app.replace({ view: "voucher", added: (await wallet.redeem(state.link)).amount });
    } catch (error) {
      if (codeOf(error) === "already-paid") {
        app.show(...outcome(true, "Already added"), el("p", {}, "This voucher's money went into this wallet."), done);
      } else if (codeOf(error) === "insufficient-funds") {
        showEmpty(app);
      } else {fill(
          problem,
          codeOf(error) === "not-final" ? "The money has not arrived yet." : explain(error),
          " It is safe to try again.",
        );}
      add.disabled = false;
    }
  };
  const add = button("Add to my wallet", take, "primary");
  const text =
    "This page keeps your wallet in this browser. If it has opened inside another app, open the link in your usual browser.";
  app.show(el("h1", {}, "Money for you"), sum, problem, add, el("p", "soft", text));
  await wallet.voucherAmount(state.link, { signal }).then((units) => {
    if (units > 0n) fill(sum, amount(units));
    else if (!add.disabled) showEmpty(app);
  }, (error) => {
    if (codeOf(error) === "invalid-input") stop(app, "This link does not work", explain(error));
    else fill(problem, explain(error));
  });
}
