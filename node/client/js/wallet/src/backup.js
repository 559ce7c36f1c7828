// The views about recovery phrases.

import { deriveAddresses } from "./package.js";
import { form } from "./controls.js";
import { backButton } from "./home.js";
import { chooseKey, markKey, readKeys } from "./keys.js";
import { button, el, hash } from "./page.js";

/** @import { App } from "./wallet.js" */

/** @param {string} phrase */
export const wordsOf = (phrase) =>
  el("ol", { className: "words", translate: false }, ...phrase.split(" ").map((word) => el("li", {}, word)));

/** @param {App} app */
export function backup(app) {
  const phrase = app.wallet.phrase();
  const finish = async () => {
    await markKey(phrase, "isBackedUp");
    app.replace({ view: "home" });
  };
  const reveal = () =>
    app.show(
      el("h1", {}, "Your recovery phrase"),
      wordsOf(phrase),
      button("I have written it down", finish, "primary"),
      backButton(app),
    );
  app.show(
    el("h1", {}, "Back up"),
    el("p", {}, "Your recovery phrase brings this wallet back on another phone, or in time-cli. Write it on paper."),
    el(
      "p",
      "note trouble",
      "Anyone who sees it can take your money. Without it, the money is gone when this browser forgets its data.",
    ),
    button("Show the phrase", reveal, "primary"),
    backButton(app),
  );
}

/** @param {App} app */
export async function restore(app) {
  const open = async (/** @type {string} */ words) => {
    await chooseKey((await app.client.openWallet(words)).phrase());
    await app.reopen();
  };
  const others = (await readKeys()).filter((key) => key.phrase !== app.wallet.phrase());
  const rows = await Promise.all(others.map(async ({ phrase }) => {
    const [address] = await deriveAddresses(phrase, { network: app.client.network });
    return el("li", {}, el("button", { onclick: () => open(phrase) }, hash(address), el("strong", {}, "Open")));
  }));
  app.show(
    el("h1", {}, "Restore"),
    el("p", "soft", "Your present wallet stays in this browser, and can be opened again from this page."),
    form({ "Recovery phrase": el("textarea", { required: true, rows: 6, maxLength: 2000 }) }, "Restore", open),
    rows.length > 0 && el("h2", {}, "Other wallets in this browser"),
    el("ul", "entries", ...rows),
    backButton(app),
  );
}
