// The views about the wallet's money: balance, history and receipts.

import { formatAmount } from "./package.js";
import { notePayment, readKey } from "./keys.js";
import { amount, button, codeOf, el, explain, facts, fill, foreign, hash, time, when } from "./page.js";

/** @import { HistoryEntry, Unfinished } from "../../index.d.ts" */
/** @import { App } from "./wallet.js" */

/** Interval between looks at the balance, in milliseconds. */
const POLL_MS = 2000;
/** Number of further looks at the history after the balance has changed. A gateway may take it from a node that lags. */
export const REREADS = 2;
/** Longest wait for the proof of a payment before the user is told, in milliseconds. */
export const WAIT_MS = 10_000;
/** Number of payments that are shown at first, and added at each request for more. */
const ENTRIES = 20;

/** @param {App} app */
export const backButton = (app) => button("Back to the wallet", () => app.replace({ view: "home" }));

/**
 * Runs `look` again and again, while the view is open and visible.
 * @param {App} app
 * @param {() => Promise<void>} look
 */
export async function poll({ signal }, look) {
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    if (isFirst || !document.hidden) await look();
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/**
 * Returns the advice to back up a wallet that has money, unless that is done. It also asks the browser to keep its
 * storage. Many customers never open the home screen, so each view that learns of money shows this.
 * @param {App} app
 */
export async function backupAdvice(app) {
  navigator.storage?.persist?.().catch(() => {});
  const key = await readKey(app.wallet.phrase()).catch(() => undefined);
  const text = "Only this browser has your keys, and browsers can forget. Write down your recovery phrase.";
  const backUp = button("Back up now", () => app.go({ view: "backup" }));
  return !key?.isBackedUp && el("div", "note stack", el("p", {}, text), backUp);
}

/** @param {HistoryEntry} payment */
export const isIncome = (payment) => (payment.amount ?? 0n) > 0n;

/**
 * Returns whether this wallet has spent coins back to itself, in order to stop a payment.
 * @param {HistoryEntry} payment
 */
const isCancellation = ({ memo, amount, fee }) => memo === "cancel" && amount === 0n && fee > 0n;

/**
 * Returns the name of an entry that moves stake. Such money is locked, so it must not pass for a payment.
 * @param {HistoryEntry} payment
 */
const stakeOf = ({ kind }) => kind?.startsWith("bond") ? "Bond" : kind?.startsWith("withdrawal") && "Withdrawn bond";

/** @param {HistoryEntry} payment */
const titleOf = (payment) =>
  stakeOf(payment) || (isCancellation(payment) ? "Cancelled" : isIncome(payment) ? "Received" : "Paid");

/**
 * @param {App} app
 * @param {HistoryEntry} payment
 * @param {string} [label] The name in the link that was paid.
 */
function row(app, payment, label) {
  const units = isCancellation(payment) ? -payment.fee : payment.amount;
  const sum = units === null ? "?" : formatAmount(units).replace("-", "−").replace(/^(?=\d)/, "+");
  const unnamed = stakeOf(payment) ? "Stake" : "Payment";
  const name = isCancellation(payment) ? "Fee for cancelling" : label || payment.memo || unnamed;
  const detail = payment.final ? `${titleOf(payment)} ${when(payment.date)}` : "Not final yet";
  const open = el(
    "button",
    { onclick: () => app.go({ view: "entry", payment, label }) },
    el("span", {}, foreign(name), el("small", {}, detail)),
    el("strong", payment.final && sum.startsWith("+") ? "good" : "", sum),
  );
  return el("li", {}, open);
}

/**
 * @param {App} app
 * @param {Unfinished} payment
 */
function unfinishedNote(app, payment) {
  const { txid, stage, payees: [payee], memo } = payment;
  const subject = `Your payment of ${time(payee.amount)}`;
  const reference = memo && el("small", {}, foreign(memo));
  if (stage === "proved") {
    const dismiss = async () => {
      const paid = { to: payee.address, amount: payee.amount, reference: memo, date: Date.now(), txid };
      await Promise.allSettled([notePayment(app.wallet.phrase(), "payments", paid), app.wallet.forget(txid)]);
      app.replace(app.state);
    };
    return el("div", "note stack", el("p", {}, `${subject} has arrived.`, reference), button("OK", dismiss));
  }
  const text = el(
    "p",
    { role: "status" },
    `${subject} may still arrive. To finish it, open its link again.`,
    reference,
  );
  return el("div", "note trouble stack", text, cancelButton(app, payment, text, () => app.replace(app.state)));
}

/**
 * Returns the button that stops an unfinished payment.
 * @param {App} app
 * @param {Unfinished} payment
 * @param {HTMLElement} status The place for the progress.
 * @param {() => void} onOutcome It is called once the payment is cancelled, or has arrived instead.
 */
export function cancelButton(app, { txid, payees: [payee], memo }, status, onOutcome) {
  const cancel = button("Cancel the payment", async () => {
    cancel.disabled = true;
    fill(status, "Cancelling…");
    try {
      await app.wallet.cancel(txid, { timeoutMs: WAIT_MS });
      // The package keeps no record of a cancelled payment. The note lets the tab that began it say what happened.
      const cancelled = { to: payee.address, amount: payee.amount, reference: memo, date: Date.now() };
      await notePayment(app.wallet.phrase(), "cancelled", cancelled).catch(() => {});
      onOutcome();
    } catch (error) {
      if (codeOf(error) === "already-paid") onOutcome();
      else fill(status, "It is not cancelled yet. Try again later.");
    }
    cancel.disabled = false;
  });
  return cancel;
}

/** @param {App} app */
export async function home(app) {
  const { wallet, signal, settings } = app;
  const limit = app.state.limit ?? ENTRIES;
  const sum = el("div", { role: "status" }, el("p", "placeholder", "Checking your balance…"));
  const [notes, list] = [el("div", "stack"), el("div", "stack")];
  const trouble = el("p", { className: "note trouble", role: "alert" });
  const progress = el("p", { className: "soft", role: "status" });
  app.show(
    el("h1", {}, "Your wallet"),
    sum,
    progress,
    trouble,
    el(
      "div",
      "row",
      button("Pay", () => app.go({ view: "pay" }), "primary"),
      button("Receive", () => app.go({ view: "receive" })),
    ),
    notes,
    list,
    el(
      "div",
      "row",
      button("Back up", () => app.go({ view: "backup" })),
      button("Restore", () => app.go({ view: "restore" })),
    ),
  );
  const key = await readKey(wallet.phrase());
  let shown = "";
  let rereads = 0;

  await poll(app, async () => {
    try {
      const { total, pending, current } = await wallet.balance({ search: 1, signal });
      fill(trouble, !current && "The node is not up to date, so the latest payments may be missing.");
      if (key && !key.isSearched && !progress.hasChildNodes()) {
        fill(progress, "Searching further addresses…");
        app.searched().then(() => (key.isSearched = true), () => {}).then(() => fill(progress));
      }
      const isUnchanged = shown === `${total} ${pending}`;
      if (isUnchanged && rereads-- <= 0) return;
      if (!isUnchanged && shown) rereads = REREADS;
      fill(sum, amount(total), pending > 0n && el("p", "soft", `${time(pending)} on the way`));
      const [payments, unfinished, advice, noted] = await Promise.all([
        wallet.history({ limit, signal }),
        wallet.unfinished({ signal }),
        total > 0n && backupAdvice(app),
        readKey(wallet.phrase()),
      ]);
      const labels = new Map(noted?.payments?.map(({ txid, label }) => [txid, label]));
      fill(
        notes,
        ...unfinished.filter((payment) => !payment.running && payment.stage !== "failed").map((payment) =>
          unfinishedNote(app, payment)
        ),
        advice,
        total === 0n && settings.faucet && el("a", { className: "button", href: settings.faucet }, "Get test money"),
      );
      const net = payments.reduce((sum, { final, amount, fee }) => final ? sum + (amount ?? 0n) - fee : sum, 0n);
      // A node that lacks old blocks lists only the later payments, which then do not add up to the balance.
      const isShort = payments.length < limit && net < total;
      fill(
        list,
        el("h2", {}, "History"),
        payments.length > 0
          ? el("ul", "entries", ...payments.map((payment) => row(app, payment, labels.get(payment.txid))))
          : !isShort && el("p", "soft", "No payments yet."),
        isShort && el("p", "soft", "This node does not list all of your payments."),
        payments.length === limit && button("Show more", () => app.replace({ view: "home", limit: limit + ENTRIES })),
      );
      // Payments that are under way change without the balance.
      shown = payments.every((payment) => payment.final) && !unfinished.some((payment) => payment.running)
        ? `${total} ${pending}`
        : "";
    } catch (error) {
      fill(trouble, explain(error));
    }
  });
}

/**
 * Returns the button that saves a payment's receipt as a file.
 * @param {App} app
 * @param {string} txid
 */
export function receiptButton(app, txid) {
  const problem = el("p", { className: "note trouble", role: "alert" });
  const save = async () => {
    const href = URL.createObjectURL(new Blob([(await app.client.receipt(txid)).text, "\n"], { type: "text/plain" }));
    el("a", { href, download: `payment-${txid.slice(0, 8)}.txt` }).click();
  };
  return el(
    "div",
    "stack",
    problem,
    button("Save the receipt", () => save().catch((error) => fill(problem, explain(error)))),
  );
}

/** @param {string} label */
export const claimedName = (label) =>
  el("span", {}, foreign(label), el("small", {}, "The link claims this name. Nobody has checked it."));

/** @param {App} app */
export function entry(app) {
  /** @type {HistoryEntry} */
  const payment = app.state.payment;
  const { label } = app.state;
  const isTransfer = !isCancellation(payment);
  const others = isIncome(payment) ? payment.payers : payment.payees.map((payee) => payee.address);
  app.show(
    el("h1", {}, payment.final ? titleOf(payment) : "Not final yet"),
    isTransfer
      ? payment.amount !== null && amount(isIncome(payment) ? payment.amount : -payment.amount)
      : el("p", {}, "This stopped an unfinished payment. Only the fee was spent."),
    facts({
      Date: when(payment.date),
      Name: label && claimedName(label),
      Note: isTransfer && payment.memo && foreign(payment.memo),
      [isIncome(payment) ? "From" : "To"]: isTransfer && hash(others.join(" ")),
      Fee: payment.fee > 0n && time(payment.fee),
      Payment: hash(payment.txid),
    }),
    payment.final && receiptButton(app, payment.txid),
    backButton(app),
  );
}
