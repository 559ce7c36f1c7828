// The views about the wallet's money: balance, history, receipts, and its own QR code.

import { createRequest, formatAmount } from "./package.js";
import { readKeys } from "./keys.js";
import { amount, button, code, codeOf, el, explain, facts, fill, foreign, hash, time } from "./page.js";

/** @import { HistoryEntry, Unfinished } from "../../index.d.ts" */
/** @import { App } from "./wallet.js" */

/** Interval between looks at the balance, in milliseconds. */
const POLL_MS = 2000;
/** Longest wait for the proof of a payment before the user is told, in milliseconds. */
export const WAIT_MS = 10_000;
/** Number of payments that are shown at first, and added at each request for more. */
const ENTRIES = 20;

/** @param {Date | null} date */
const when = (date) => date?.toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" }) ?? "";

/** @param {App} app */
export const backButton = (app) => button("Back to the wallet", () => app.replace({ view: "home" }));

/**
 * Runs `look` again and again, while the view is open and visible.
 * @param {App} app
 * @param {() => Promise<void>} look
 */
async function poll({ signal }, look) {
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    if (isFirst || !document.hidden) await look();
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/** @param {HistoryEntry} payment */
const titleOf = (payment) => (payment.amount ?? 0n) > 0n ? "Received" : "Paid";

/**
 * @param {App} app
 * @param {HistoryEntry} payment
 */
function row(app, payment) {
  const units = payment.amount;
  const sum = units === null ? "?" : formatAmount(units).replace("-", "−").replace(/^(?=\d)/, "+");
  const detail = payment.final ? `${titleOf(payment)} ${when(payment.date)}` : "Not final yet";
  const open = el(
    "button",
    { onclick: () => app.go({ view: "entry", payment }) },
    el("span", {}, foreign(payment.memo || "Payment"), el("small", {}, detail)),
    el("strong", payment.final && sum.startsWith("+") ? "good" : "", sum),
  );
  return el("li", {}, open);
}

/**
 * @param {App} app
 * @param {Unfinished} payment
 */
function unfinishedNote(app, { txid, stage, payees: [payee], memo }) {
  const subject = `A payment of ${time(payee.amount)}`;
  const reference = memo && el("small", {}, foreign(memo));
  if (stage === "proved") {
    const dismiss = () => app.wallet.forget(txid).catch(() => {}).then(() => app.replace(app.state));
    return el("div", "note stack", el("p", {}, `${subject} has arrived.`, reference), button("OK", dismiss));
  }
  const text = el(
    "p",
    { role: "status" },
    `${subject} may still arrive. To finish it, open its link again.`,
    reference,
  );
  return el("div", "note trouble stack", text, cancelButton(app, txid, text, () => app.replace(app.state)));
}

/**
 * Returns the button that stops an unfinished payment.
 * @param {App} app
 * @param {string} txid
 * @param {HTMLElement} status The place for the progress.
 * @param {(isCancelled: boolean) => void} onOutcome Gets `false` if the payment has arrived instead.
 */
export function cancelButton(app, txid, status, onOutcome) {
  const cancel = button("Cancel the payment", async () => {
    cancel.disabled = true;
    fill(status, "Cancelling…");
    await app.wallet.cancel(txid, { timeoutMs: WAIT_MS }).then(
      () => onOutcome(true),
      (error) =>
        codeOf(error) === "already-paid" ? onOutcome(false) : fill(status, "It is not cancelled yet. Try again later."),
    );
    cancel.disabled = false;
  });
  return cancel;
}

/** @param {App} app */
export async function home(app) {
  const { wallet, signal, settings } = app;
  const limit = app.state.limit ?? ENTRIES;
  const sum = el("div", { role: "status" }, el("p", "amount", "…"));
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
  const key = (await readKeys()).find((key) => key.phrase === wallet.phrase());
  let shown = "";

  await poll(app, async () => {
    try {
      const { total, pending, current } = await wallet.balance({ search: 1, signal });
      fill(trouble, !current && "The node is not up to date, so the latest payments may be missing.");
      if (key && !key.isSearched && !progress.hasChildNodes()) {
        fill(progress, "Searching further addresses…");
        app.searched().then(() => (key.isSearched = true), () => {}).then(() => fill(progress));
      }
      if (shown === `${total} ${pending}`) return;
      fill(sum, amount(total), pending > 0n && el("p", "soft", `${time(pending)} on the way`));
      const [payments, unfinished] = await Promise.all([
        wallet.history({ limit, signal }),
        wallet.unfinished({ signal }),
      ]);
      const advice = el(
        "p",
        {},
        "Only this browser has your keys, and browsers can forget. Write down your recovery phrase.",
      );
      const needsBackup = total > 0n && !key?.isBackedUp;
      fill(
        notes,
        ...unfinished.filter((payment) => !payment.running && payment.stage !== "failed").map((payment) =>
          unfinishedNote(app, payment)
        ),
        needsBackup && el("div", "note stack", advice, button("Back up now", () => app.go({ view: "backup" }))),
        total === 0n && settings.faucet && el("a", { className: "button", href: settings.faucet }, "Get test money"),
      );
      fill(
        list,
        el("h2", {}, "History"),
        payments.length > 0
          ? el("ul", "entries", ...payments.map((payment) => row(app, payment)))
          : el("p", "soft", "No payments yet."),
        payments.length === limit && button("Show more", () => app.replace({ view: "home", limit: limit + ENTRIES })),
      );
      // Payments that are under way change without the balance.
      shown = payments.every((payment) => payment.final) && !unfinished.some((payment) => payment.running)
        ? `${total} ${pending}`
        : "";
      if (total > 0n) navigator.storage?.persist?.().catch(() => {});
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

/** @param {App} app */
export function entry(app) {
  /** @type {HistoryEntry} */
  const payment = app.state.payment;
  const isIncome = titleOf(payment) === "Received";
  app.show(
    el("h1", {}, payment.final ? titleOf(payment) : "Not final yet"),
    payment.amount !== null && amount(isIncome ? payment.amount : -payment.amount),
    facts({
      Date: when(payment.date),
      Note: payment.memo && foreign(payment.memo),
      [isIncome ? "From" : "To"]: hash(
        (isIncome ? payment.payers : payment.payees.map((payee) => payee.address)).join(" "),
      ),
      Fee: payment.fee > 0n && time(payment.fee),
      Payment: hash(payment.txid),
    }),
    payment.final && receiptButton(app, payment.txid),
    backButton(app),
  );
}

/** @param {App} app */
export async function receive(app) {
  const { wallet, settings, signal } = app;
  const request = await createRequest({ to: wallet.address });
  const news = el("p", { className: "note", role: "status" });
  app.show(
    el("h1", {}, "Receive"),
    el("p", "soft", "Let the payer point a phone's camera at this code."),
    await code(`${settings.wallet ?? new URL(".", location.href)}#${request}`),
    el("p", "center", hash(wallet.address)),
    news,
    el(
      "a",
      { className: "button primary", href: `checkout.html?back=${location.pathname}#${request}` },
      "Ask for an amount",
    ),
    backButton(app),
  );
  /** @type {Set<string> | undefined} */
  let known;
  await poll(app, async () => {
    const payments = await app.client.history(wallet.address, { limit: 5, signal }).catch(() => undefined);
    const finals = payments?.filter((payment) => payment.final && titleOf(payment) === "Received");
    const fresh = finals?.find((payment) => known && !known.has(payment.txid));
    if (fresh) fill(news, `Received ${time(fresh.amount ?? 0n)}.`);
    if (finals) known = new Set(finals.map((payment) => payment.txid));
  });
}
