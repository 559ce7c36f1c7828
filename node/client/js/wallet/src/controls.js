// The controls that wallet and checkout share: forms, amounts, copying and sharing.

import { parseAmount } from "./package.js";
import { button, el, explain, fill } from "./page.js";

/** An amount such as 1.250 or 1,250, which means a thousand times as much in some countries as in others. */
class AmbiguousAmount extends Error {}

export const amountField = () => el("input", { inputMode: "decimal", required: true, maxLength: 30 });

/** @param {string} text */
export async function readAmount(text) {
  const units = await parseAmount(text.replace(",", ".")).catch(() => {
    throw new Error("write the amount like 2.50 or 2,50, with no thousands separator and at most 8 decimals");
  });
  // The parser drops blanks and invisible marks, so they must not hide the pattern.
  const [digits] = text.match(/[\d.,]+/) ?? [""];
  if (/^[1-9]\d{0,2}[.,]\d{3}$/.test(digits)) throw new AmbiguousAmount(digits);
  return units;
}

/**
 * Returns the question about an ambiguous amount. `choose` gets the answer, in a form that is not ambiguous.
 * @param {string} typed
 * @param {(text: string) => void} choose
 */
function askWhich(typed, choose) {
  const [whole, fraction] = typed.split(/[.,]/);
  return [
    `Which amount is ${typed}?`,
    button(`${whole}${fraction} TIME`, () => choose(`${whole}${fraction}`)),
    button(`Less than ${Number(whole) + 1} TIME: ${typed}0`, () => choose(`${typed}0`)),
  ];
}

/**
 * Returns a form. An exception of `submit` is shown as the reason why the input is refused.
 * @param {Record<string, HTMLInputElement | HTMLTextAreaElement>} fields Their labels are the keys. An amount is first.
 * @param {string} action
 * @param {(...values: string[]) => Promise<unknown>} submit
 */
export function form(fields, action, submit) {
  const inputs = Object.values(fields);
  const problem = el("p", { className: "note stack", role: "alert" });
  const send = el("button", "primary", action);
  const correct = (/** @type {string} */ text) => {
    inputs[0].value = text;
    send.click();
  };
  /** @param {Event} event */
  const onsubmit = async (event) => {
    event.preventDefault();
    send.disabled = true;
    fill(problem);
    await submit(...inputs.map((input) => input.value)).catch((error) => {
      const isQuestion = error instanceof AmbiguousAmount;
      problem.classList.toggle("trouble", !isQuestion);
      fill(problem, ...isQuestion ? askWhich(error.message, correct) : [explain(error)]);
    });
    send.disabled = false;
  };
  for (const input of inputs) Object.assign(input, { autocomplete: "off", autocapitalize: "none", spellcheck: false });
  // An answer to the question must not replace an amount that was typed since.
  inputs[0].oninput = () => fill(problem);
  const labels = Object.entries(fields).map(([label, field]) => el("label", {}, label, field));
  return el("form", { onsubmit }, ...labels, problem, send);
}

/**
 * Copies a text, and returns whether that worked.
 * @param {string} text
 */
async function copy(text) {
  if (navigator.clipboard) return await navigator.clipboard.writeText(text).then(() => true, () => false);
  // Plain HTTP has no clipboard API, but may copy a selection.
  const field = el("textarea", { value: text, readOnly: true });
  const focused = document.activeElement;
  document.body.append(field);
  field.select();
  const isCopied = document.execCommand("copy");
  field.remove();
  if (focused instanceof HTMLElement) focused.focus();
  return isCopied;
}

/**
 * Returns a row of buttons that copy texts, and one that shares `link` if the browser can.
 * @param {Record<string, string>} texts Their names are the keys.
 * @param {string} link
 */
export function copyButtons(texts, link) {
  const news = el("p", { className: "center soft", role: "status" });
  const buttons = Object.entries(texts).map(([name, text]) =>
    button(`Copy ${name}`, async () => fill(news, await copy(text) ? `The ${name} is copied.` : `Copy this: ${text}`))
  );
  const share = "share" in navigator && button("Share", () => navigator.share({ url: link }).catch(() => {}));
  return el("div", "stack", el("div", "row", ...buttons, share), news);
}
