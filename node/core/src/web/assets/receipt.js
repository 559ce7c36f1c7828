// Checks the receipt in the text field whenever it changes.
const place = document.getElementById("check");
const field = document.getElementById("receipt");
const checkpoint = document.getElementById("checkpoint"); // Absent while genesis is enough for every receipt.
const result = document.getElementById("result");
const module = fetch(place.dataset.module); // Both files come at the same time.
const { load } = await import(place.dataset.script);
const verify = await load(module);

const element = (name, text, className) => Object.assign(document.createElement(name), { textContent: text, className });
const time = (units) => {
  const digits = `${units}`.padStart(9, "0");
  return `${digits.slice(0, -8)}.${digits.slice(-8)}`.replace(/\.?0+$/, "");
};

const check = () => {
  result.replaceChildren();
  if (field.value.trim() === "") return;
  let paid;
  try {
    const checkpoints = checkpoint?.value.trim() ? [checkpoint.value.trim()] : [];
    paid = verify(field.value, { network: place.dataset.genesis, checkpoints });
  } catch (error) {
    result.append(element("p", "Not proved", "verdict trouble"), element("p", error.message, ""));
    return;
  }
  const verdict = element("p", "", "verdict");
  verdict.append(element("strong", "Paid, final", "good"));
  const facts = element("dl", "", "facts");
  const fact = (name, text, className) => facts.append(element("dt", name, ""), element("dd", text, className ?? ""));
  const relation = { address: "to", bond: "in a bond of", unbonding: "in a withdrawn bond of" };
  for (const { amount, address, lock } of paid.outputs) fact(`${time(amount)} TIME`, `${relation[lock]} ${address}`, "hash");
  const memo = new TextDecoder().decode(paid.memo).replace(/[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu, " ");
  if (memo) fact("Memo", memo);
  const moment = paid.time.toISOString().replace("T", " ").slice(0, 19);
  fact("When", paid.height === null ? `after ${moment} UTC` : `${moment} UTC, in block ${paid.height}`);
  fact("Network", paid.network);
  fact("Txid", paid.txid, "hash");
  result.append(verdict, facts);
};

field.addEventListener("input", check);
checkpoint?.addEventListener("input", check);
document.getElementById("file").addEventListener("change", async (event) => {
  const [file] = event.target.files;
  if (file) field.value = await file.text();
  check();
});
check();
document.documentElement.dataset.checkedAfter = Math.round(performance.now());
