// The wallet page in Chromium, over plain HTTP under another host name.

import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { checkReceipt, createRequest, TIME } from "timecoin";
import { phone } from "./phone.js";
import { browser, cutAtPayment, funded, net, page, sale } from "./shopping.js";
import { directory, operated, PAYEE, serve, until } from "./support.js";

async function phraseOf(tab) {
  await tab.open(page);
  await tab.tap("Back up");
  await tab.see(/Write it on paper/, "backup");
  await tab.tap("Show the phrase");
  await tab.see(/Your recovery phrase\n/, "phrase");
  return tab.run(() => [...document.querySelectorAll("li")].map((word) => word.textContent).join(" "));
}

test("a voucher becomes a proved payment, by keyboard, and no link pays by itself", async () => {
  const [tab, order] = [await phone(browser), await sale()];
  const { link } = await net.cli("voucher", "create", "main", "5", "--page", page);
  await tab.open(link);
  assert.match(
    await tab.see(/Money for you\s+5 TIME/, "voucher"),
    /pocket money. Whoever runs wallet.test.*anyone on this network/,
  );
  assert.equal(await tab.run(() => location.href), page);
  await tab.open();
  const other = await phone(browser, tab.context);
  await other.open(link);
  await other.see(/5 TIME/);
  await tab.tap("Add to my wallet", 2);
  await tab.see(/Added\s+5 TIME/, "added");
  await other.tap("Add to my wallet");
  await other.see(/Already added/, "added-before");
  await other.close();
  assert.ok(!(await tab.run(() => Object.values(history.state).join())).includes("voucher="));

  await tab.open(order.url);
  await tab.see(
    new RegExp(`2.5 TIME\\s+To\\s+${order.to}\\s+Name\\s+Tea shop\\s+The link claims.*Fee\\s+0.00011 TIME`, "s"),
    "confirm",
  );
  await tab.open();
  await tab.see(/0.00011 TIME/);
  await order.paid(0n);
  await tab.press("Tab");
  await tab.press();
  await tab.see(/Paid\s+2.5 TIME.*Time\s+.*\d:\d\d/s, "paid");
  assert.equal(await tab.run(() => document.activeElement.textContent), "Paid");
  await order.paid(1n);

  await tab.tap("Done");
  await tab.see(/2.49989 TIME.*Write down your recovery phrase.*−2.5.*\+5/s, "home");
  await tab.tap("Tea shop");
  await tab.see(/Name\s+Tea shop.*Note\s+order-.*Payment\s+\w{64}/s, "entry");
  const downloadPath = directory();
  await tab.call("Browser.setDownloadBehavior", { behavior: "allow", downloadPath, ...tab.context });
  await tab.tap("Save the receipt");
  const file = await until("the receipt", () => readdirSync(downloadPath).find((name) => name.endsWith(".txt")));
  const receipt = await checkReceipt(readFileSync(join(downloadPath, file), "utf8"), { genesis: net.genesis });
  assert.deepEqual(receipt.payees, [{ address: order.to, amount: 250_000_000n }]);

  const stranger = await phone(browser);
  await stranger.open(link);
  await stranger.see(/This voucher is empty/, "voucher-empty");
  await stranger.open(link.slice(0, -3));
  await stranger.see(/copy all of it/, "voucher-damaged");
});

test("two tabs, a double tap, the back button and a reload pay once", async () => {
  const first = await funded();
  const second = await phone(browser, first.context);
  for (const fields of [{}, { reference: "", lifetimeSeconds: undefined }]) {
    const order = await sale(fields);
    for (const tab of [first, second]) await tab.open(order.url);
    for (const tab of [first, second]) await tab.see(/Fee\s+0.0/);
    await Promise.all([first, second].map((tab) => tab.tap("Pay 2.5", 2)));
    const texts = await Promise.all(
      [first, second].map((tab) => tab.see(/\n(Paid|Already paid|Is this a new purchase\?)\n/)),
    );
    assert.equal(texts.filter((text) => text.includes("Nothing was sent now")).length, 1);
    const [payer, other] = texts[0].includes("Nothing was sent now") ? [second, first] : [first, second];
    await payer.tap("Done");
    await payer.see(/Your wallet/);
    await payer.back();
    await payer.see(/\nPaid\n/);
    await payer.open();
    await payer.see(/\nPaid\n/);
    await order.paid(1n);

    // Only the user's own choice pays again, and that too only once.
    await other.see(/Nothing was sent now/, fields.reference === "" ? "equal" : "paid-before");
    await other.tap(fields.reference === "" ? "Yes, pay again" : "Pay a second time");
    await other.tap("Pay 2.5", 2);
    await other.open();
    // The reload may come at any step, and sends nothing by itself.
    const seen = await other.see(/\nPaid\n|Not confirmed yet|Pay once more/);
    if (!seen.includes("\nPaid\n")) await other.tap(seen.includes("Not confirmed") ? "Try again" : "Pay 2.5");
    await other.see(/\nPaid\n/);
    await order.paid(2n);
  }
});

test("a lost connection pays once, whether the payment has left or not", async () => {
  const tab = await funded();
  for (const hasLeft of [true, false]) {
    const order = await sale();
    await tab.open(order.url);
    await tab.see(/Fee\s+0.0/);
    await cutAtPayment(tab, hasLeft);
    await tab.tap("Pay 2.5");
    await until("the cut", () => tab.run(() => globalThis.isCut));
    await order.paid(hasLeft ? 1n : 0n);
    if (hasLeft) {
      await tab.see(/Paying/, "paying");
      await tab.open();
    } else {
      await tab.see(/Not confirmed yet/, "doubt");
      await tab.open("about:blank");
      await tab.open(page);
      await tab.see(/2.5 TIME may still arrive/, "unfinished");
      await tab.open(order.url);
      await tab.tap("Pay 2.5");
    }
    await tab.see(/\nPaid\n/);
    await order.paid(1n);
  }
});

test("a payment that was cut off is reported if it has arrived, and can be cancelled if not", async () => {
  const tab = await funded();
  for (const [hasLeft, action] of [[true, "OK"], [false, "Cancel the payment"]]) {
    const order = await sale();
    await tab.open(order.url);
    await tab.see(/Fee\s+0.0/);
    await cutAtPayment(tab, hasLeft);
    await tab.tap("Pay 2.5");
    await until("the cut", () => tab.run(() => globalThis.isCut));
    await tab.open("about:blank");
    await tab.open(page);
    await tab.see(hasLeft ? /2.5 TIME has arrived/ : /2.5 TIME may still arrive/);
    await tab.tap(action);
    await tab.see(/^(?!.*(arrive|Cancelling|not cancelled)).*History/s);
    await order.paid(hasLeft ? 1n : 0n);
  }
});

test("a cut-off payment is finished hours later, and is not hidden once its request has expired", async () => {
  const tab = await funded();
  const shift = (ms) => tab.run((ms) => ((now) => (Date.now = () => now() + ms))(Date.now) && null, ms);
  for (const lifetimeSeconds of [undefined, 900]) {
    const order = await sale({ lifetimeSeconds });
    await tab.open(order.url);
    await tab.see(/Fee\s+0.0/);
    if (!lifetimeSeconds) await shift(-7_200_000);
    await cutAtPayment(tab, false);
    await tab.tap("Pay 2.5");
    await until("the cut", () => tab.run(() => globalThis.isCut));
    await tab.open("about:blank");
    await tab.open(page);
    await tab.see(/may still arrive/);
    if (lifetimeSeconds) await shift(3_600_000);
    await tab.open(order.url);
    if (!lifetimeSeconds) await tab.tap("Pay 2.5");
    await tab.see(lifetimeSeconds ? /Not confirmed yet.*has expired.*Check again/s : /\nPaid\n/, "resumed");
    await order.paid(lifetimeSeconds ? 0n : 1n);
  }
});

test("a restore shows at once, pays no request again, and overwrites no key", async () => {
  const [first, order] = [await funded(), await sale()];
  const second = await phone(browser);
  await second.open(page);
  await second.see(/0 TIME.*No payments yet/s, "empty");
  const own = await phraseOf(second);
  const waiting = await phone(browser, second.context);
  await waiting.open(page);

  const phrase = await phraseOf(first);
  await first.tap("I have written it down");
  assert.doesNotMatch(await first.see(/History/), /Write down/);
  await second.open(page);
  await second.tap("Restore");
  await second.submit(phrase.replace(/\w+/, "abandn"));
  await second.see(/word 1 is not in the English word list/, "restore");
  await second.submit(phrase.toUpperCase().replaceAll(" ", ",\n"));
  for (const tab of [second, waiting]) await tab.see(/100 TIME/);
  await waiting.close();

  // Both phones show the request before either pays.
  for (const tab of [first, second]) await tab.open(order.url);
  await second.see(/Fee\s+0.0/);
  await first.tap("Pay 2.5");
  await first.see(/\nPaid\n/);
  await second.tap("Pay 2.5");
  await second.see(/Already paid/);
  await order.paid(1n);

  await second.open(page);
  await second.tap("Restore");
  await second.see(/Other wallets/, "others");
  await second.tap("dtime1");
  await second.see(/No payments yet/);
  assert.equal(await phraseOf(second), own);
});

test("two tabs that open at once make one wallet, and its code receives", async () => {
  const first = await phone(browser);
  const second = await phone(browser, first.context);
  await Promise.all([first, second].map((tab) => tab.open(`${page}#receive`)));
  await Promise.all([first, second].map((tab) => tab.see(/dtime1/, "receive")));
  const link = await first.scan();
  assert.equal(await second.scan(), link);
  assert.ok(link.startsWith(`${net.page}#timecoin:dtime1`));

  await second.open(link.replace(net.page, page));
  await second.see(/Your own request/, "own");

  const payer = await funded();
  await payer.open(`${page}#pay`);
  await payer.submit("bitcoin");
  await payer.see(/address/, "pay-by-text");
  await payer.submit(link);
  await payer.see(/Amount in TIME/, "choose");
  await payer.submit("1.250,00");
  await payer.see(/like 2.50 or 2,50/);
  await payer.submit("2,50");
  await payer.tap("Pay 2.5");
  await first.see(/Received 2.5 TIME/, "received");
});

test("markup in labels and memos stays text, and requests that cannot be paid say why", async () => {
  const tab = await funded();
  const markup = '<img src=x onerror="document.title=1"><b>';
  const order = await sale({ label: `\u202e${markup}${"W".repeat(300)}`, reference: markup });
  await tab.open(order.url);
  await tab.see(/Reference\s+<img src=x.*Fee\s+0.0/s, "markup");
  await tab.tap("Pay 2.5");
  await tab.tap("Done");
  await tab.see(/History\s+<img src=x/);
  assert.deepEqual(await tab.run(() => [document.title, document.querySelector("main img, main b")]), [
    "TimeCoin wallet",
    null,
  ]);

  const part = await sale();
  await net.cli("send", part.to, "1", "--memo", part.reference);
  await tab.open(part.url);
  await tab.see(/Paid so far: 1 TIME/, "rest");
  await tab.tap("Pay the remaining 1.5");
  await tab.see(/Paid\s+1.5 TIME/);
  await part.paid(1n);
  const slow = await sale();
  await tab.open(slow.url);
  await tab.see(/Fee\s+0.0/);
  // An hour passes, for this device and for the node.
  await tab.run(() => {
    const [now, post] = [Date.now, fetch];
    Date.now = () => now() + 3_600_000;
    globalThis.fetch = async (...args) =>
      new Response((await (await post(...args)).text()).replace(/"now_ms":\d+/, `"now_ms":${Date.now()}`));
  });
  await tab.tap("Pay 2.5");
  await tab.see(/Expired\s+Nothing was sent/);
  await tab.open();
  const refusals = {
    poor: [await createRequest({ to: PAYEE, amount: 500n * TIME }), /Not enough money/],
    expired: [`timecoin:${PAYEE}?amount=1&time=1&exp=1`, /Expired/],
    damaged: [`timecoin:${PAYEE.slice(0, -1)}`, /This link cannot be paid/],
  };
  for (const [name, [link, pattern]] of Object.entries(refusals)) {
    await tab.open(`${page}#${link}`);
    await tab.see(pattern, name);
  }
});

test("a link that a message has damaged is questioned, and so is the same amount afterwards", async () => {
  const [tab, { to, paid }] = [await funded(), await sale()];
  const link = `timecoin:${to}?amount=2.5&reference=invoice`;
  await tab.open(`${page}#${link}.`);
  await tab.see(/ends in “.”. If that only ended a sentence/, "full-stop");
  await tab.tap("Pay 2.5");
  await tab.see(/\nPaid\n/);
  await tab.open(`${page}#${encodeURIComponent(link)}`);
  assert.doesNotMatch(await tab.see(/invoice\n.*You paid this amount to this address at/s, "twin"), /ends in/);
  await paid(1n);
  await tab.open((await sale()).url);
  assert.doesNotMatch(await tab.see(/Fee\s+0\.\d+ TIME/), /You paid/);
});

test("a wallet with many small coins merges them, and knows how much it has", async () => {
  const [tab, list] = [await phone(browser), join(directory(), "list.csv")];
  await tab.open(`${page}#receive`);
  const [address] = (await tab.see(/dtime1/)).match(/dtime1\w+/);
  for (const count of [200, 201, 199]) {
    writeFileSync(list, `${address},0.01\n`.repeat(count));
    await net.cli("send-many", list, "--yes");
  }
  await tab.open((await sale({ amount: 7n * TIME })).url);
  await tab.see(/Not enough money.*needs 7 TIME and a fee, and you have 6 TIME/s);
  const { url, to } = await sale({ amount: 5n * TIME });
  await tab.open(url);
  await tab.see(/At most 0.1 TIME\s+Many small coins/, "merging");
  await tab.tap("Pay 5");
  await tab.see(/\nPaid\n.*fees for merging/s, "merged");
  assert.equal(await net.money(to), 5n * TIME);
});

test("a wallet that the browser deletes while it is open can be kept", async () => {
  const tab = await funded();
  const phrase = await phraseOf(tab);
  await tab.open(`${page}#receive`);
  await tab.see(/dtime1/);
  await tab.call("Storage.clearDataForOrigin", { origin: new URL(page).origin, storageTypes: "all" });
  await tab.see(/may have deleted the wallet/, "deleted");
  await tab.tap("Show the recovery phrase");
  await tab.see(new RegExp(phrase.replaceAll(" ", "\\s+")));
  await tab.tap("Back");
  await tab.tap("Keep the wallet");
  await tab.see(/100 TIME.*Back up now/s);
});

test("the page refuses frames, and real money without HTTPS", async () => {
  const tab = await phone(browser);
  const site = await serve((_, response) =>
    response.setHeader("content-type", "text/html").end(`<iframe src="${page}"></iframe>`)
  );
  await tab.open(site);
  await until("a refusal", () => tab.events.some((event) => /frame-ancestors/.test(event.params?.entry?.text)));

  // A mainnet needs three validators. The first gets a quorum's weight.
  const change = (text) => text.replace('"devnet"', '"mainnet"').replace(/amount = \d+/, "$&00");
  const mainnet = await operated({ validators: 3, change });
  const insecure = await phone(browser);
  await insecure.open(`${mainnet.publicRpc.replace("127.0.0.1", "wallet.test")}/wallet`);
  await insecure.see(/Real money needs HTTPS/, "insecure");
  // Browsers treat loopback as they treat HTTPS.
  await insecure.open(`${mainnet.publicRpc}/wallet/#receive`);
  await insecure.see(/\btime1/);
  await insecure.open(`${mainnet.publicRpc}/wallet/#timecoin:${PAYEE}?amount=1`);
  await insecure.see(/Another network/);
});
