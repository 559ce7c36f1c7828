// The view that shows the wallet's QR code, and each payment that arrives. A seller may use it as a till, so a
// payment must always change the screen, and so must a failure to watch.

import { createRequest } from "./package.js";
import { copyButtons } from "./controls.js";
import { backButton, backupAdvice, isIncome, poll, REREADS } from "./home.js";
import { code, el, explain, fill, foreign, hash, time, timeOfDay, when } from "./page.js";

/** @import { HistoryEntry } from "../../index.d.ts" */
/** @import { App } from "./wallet.js" */

/** Number of payments that a look asks for at first. It doubles until it reaches a known one. */
const PAGE = 8;
/** Number of payments from before the view was opened that are shown. */
const EARLIER = 3;
/** Time without an answer after which the view says that it is not watching, in milliseconds. */
const SILENCE_MS = 5000;

/**
 * @param {HistoryEntry} payment
 * @param {string} date
 */
const line = ({ amount, memo }, date) =>
  el("li", {}, el("strong", {}, `Received ${time(amount ?? 0n)}`), el("small", {}, date, memo && foreign(memo)));

/**
 * Returns the latest final payments to the wallet's address, newest first, with all that are not `known` yet.
 * @param {App} app
 * @param {Set<string> | undefined} known The final transactions of earlier looks, if there were any.
 */
async function latest({ client, wallet, signal }, known) {
  for (let limit = PAGE;; limit *= 2) {
    const payments = await client.history(wallet.address, { limit, signal });
    // A payment that is not in a block yet may be listed before newer ones, so it is no sign of the end.
    const reachesKnown = payments.some(({ txid, height }) => height !== null && known?.has(txid));
    if (!known || reachesKnown || payments.length < limit) return payments.filter((payment) => payment.final);
  }
}

/** @param {App} app */
export async function receive(app) {
  const { client, wallet, settings, signal } = app;
  const request = await createRequest({ to: wallet.address });
  const link = `${settings.wallet ?? new URL(".", location.href)}#${request}`;
  const trouble = el("p", { className: "note trouble", role: "alert" });
  const arrivals = el("ul", { className: "arrivals good", ariaLive: "polite" });
  const [advice, earlier] = [el("div", "stack"), el("div", "stack")];
  app.show(
    el("h1", {}, "Receive"),
    el("p", "soft", "Let the payer point a phone's camera at this code."),
    trouble,
    await code(link),
    el("p", "center", hash(wallet.address)),
    arrivals,
    copyButtons({ address: wallet.address, link }, link),
    el(
      "a",
      { className: "button primary", href: `checkout.html?back=${location.pathname}#${request}` },
      "Ask for an amount",
    ),
    advice,
    earlier,
    backButton(app),
  );

  /** @type {Set<string> | undefined} */
  let known;
  /** @param {HistoryEntry[]} payments */
  function add(payments) {
    const incomes = payments.filter((payment) => isIncome(payment) && !known?.has(payment.txid));
    if (known) {
      arrivals.prepend(...incomes.map((payment) => line(payment, timeOfDay(payment.date ?? client.now()))));
    } else if (incomes.length > 0) {
      // The first look may come late, so a customer can be among these.
      const lines = incomes.slice(0, EARLIER).map((payment) => line(payment, when(payment.date)));
      fill(earlier, el("h2", {}, "Earlier"), el("ul", "arrivals", ...lines));
    }
    known = new Set([...known ?? [], ...payments.map((payment) => payment.txid)]);
  }

  const notWatching = (/** @type {string} */ why) => fill(trouble, "Not watching: a payment would not show yet. ", why);
  /** @type {bigint | undefined} */
  let shownTotal;
  let rereads = 0;
  await poll(app, async () => {
    const silence = setTimeout(notWatching, SILENCE_MS, "The node does not answer.");
    try {
      // The history has a receipt for each payment, so it is read only when the balance has changed.
      const { total, current } = await client.balance(wallet.address, { signal });
      if (shownTotal !== undefined && total !== shownTotal) rereads = REREADS;
      if (total !== shownTotal || rereads-- > 0) {
        add(await latest(app, known));
        fill(advice, total > 0n && await backupAdvice(app));
        shownTotal = total;
      }
      if (current) fill(trouble);
      else notWatching("The node is not up to date.");
    } catch (error) {
      notWatching(explain(error));
    }
    clearTimeout(silence);
  });
}
