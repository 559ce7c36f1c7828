// The views that keep the money within reach when the network or the browser's storage fails.

import { wordsOf } from "./backup.js";
import { keepKey, readKeys } from "./keys.js";
import { button, el, explain, fill, outcome, show } from "./page.js";

/**
 * @param {string[]} phrases
 * @param {() => void} back
 */
function phraseButton(phrases, back) {
  const warning = "Anyone who sees a phrase can take its money. It restores the wallet elsewhere, or in time-cli.";
  const reveal = () =>
    show(el("h1", {}, "Your recovery phrase"), el("p", {}, warning), ...phrases.map(wordsOf), button("Back", back));
  return button("Show the recovery phrase", reveal);
}

/** Returns the button to this browser's phrases, if it has any. It needs neither the node nor the module. */
export async function backupButton() {
  const phrases = (await readKeys().catch(() => [])).map((key) => key.phrase);
  return phrases.length > 0 && phraseButton(phrases, () => location.reload());
}

/**
 * Offers to save the open wallet again, after the browser has closed its storage. A look at the storage could
 * come just before its deletion, and the user may have meant to delete it.
 * @param {string} phrase
 */
export function recover(phrase) {
  const problem = el("p", { className: "note trouble", role: "alert" });
  const keep = async () => {
    await keepKey(phrase);
    // A confirmed payment must not resume without its records.
    history.replaceState(null, "");
    location.reload();
  };
  const text =
    "This browser may have deleted the wallet's keys. Without a backup, closing this tab can lose the money.";
  show(
    ...outcome(false, "Wallet at risk"),
    el("p", {}, text),
    problem,
    button("Keep the wallet", () => keep().catch((error) => fill(problem, explain(error))), "primary"),
    phraseButton([phrase], () => recover(phrase)),
  );
}
