// The view that takes a voucher's money.

import { backupAdvice, isIncome } from "./home.js";
import { stop } from "./outcomes.js";
import { amount, button, codeOf, el, explain, fill, outcome } from "./page.js";

/** @import { App } from "./wallet.js" */

/** Number of the wallet's latest payments that are searched for a voucher. */
const SEARCHED = 20;

/** @param {App} app */
const hasTakenVoucher = async ({ wallet, signal }) =>
  (await wallet.history({ limit: SEARCHED, signal })).some((payment) =>
    isIncome(payment) && payment.memo === "voucher"
  );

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
    const text = el("p", {}, "The money is in your wallet.");
    return app.show(...outcome(true, "Added"), amount(state.added), text, await backupAdvice(app), done);
  }
  const sum = el("div", { role: "status" }, el("p", "amount", "…"));
  const problem = el("p", { className: "note trouble", role: "alert" });
  const take = async () => {
    add.disabled = true;
    try {
      app.replace({ view: "voucher", added: (await wallet.redeem(state.link)).amount });
    } catch (error) {
      if (codeOf(error) === "already-paid") {
        const text = el("p", {}, "This voucher's money went into this wallet.");
        app.show(...outcome(true, "Already added"), text, await backupAdvice(app), done);
      } else if (codeOf(error) === "insufficient-funds") {
        showEmpty(app);
      } else {
        const text = codeOf(error) === "not-final" ? "The money has not arrived yet." : explain(error);
        fill(problem, text, " It is safe to try again.");
      }
      add.disabled = false;
    }
  };
  const add = button("Add to my wallet", take, "primary");
  const text =
    "This page keeps your wallet in this browser. If it has opened inside another app, open the link in your usual browser.";
  app.show(el("h1", {}, "Money for you"), sum, problem, add, el("p", "soft", text));
  await wallet.voucherAmount(state.link, { signal }).then(async (units) => {
    if (units > 0n) return fill(sum, amount(units));
    // This wallet may have emptied it, and lost the answer. Only redeeming tells, which a link preview must never
    // do, but a preview's wallet is new.
    const mayHaveIt = await hasTakenVoucher(app);
    if (!add.disabled) return mayHaveIt ? take() : showEmpty(app);
  }).catch((error) => {
    if (codeOf(error) === "invalid-input") stop(app, "This link does not work", explain(error));
    else fill(problem, explain(error));
  });
}
