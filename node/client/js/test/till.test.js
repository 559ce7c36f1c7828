// The wallet page in daily use at a till: cancellations, frozen tabs, arrivals, printed codes and the way back.

import assert from "node:assert/strict";
import { test } from "node:test";
import { TIME } from "timecoin";
import { phone } from "./phone.js";
import { beforeLoad, browser, cutAtPayment, funded, net, page, sale } from "./shopping.js";
import { serve, until } from "./support.js";

/** Begins to pay a request, on a line that drops the payment. */
async function payInVain(tab, order) {
  await tab.open(order.url);
  await tab.see(/Fee\s+0.0/);
  await cutAtPayment(tab, false);
  await tab.tap("Pay 2.5");
  await until("the cut", () => tab.run(() => globalThis.isCut));
}

// Regression test: the history entry still said that the user had confirmed, so the page paid without a tap.
test("a cancelled payment stays cancelled after a reload, the back button and a tap on an old screen", async () => {
  const first = await funded();
  const second = await phone(browser, first.context);
  const cancel = async (tab) => {
    await tab.open(page);
    await tab.tap("Cancel the payment");
    await tab.see(/^(?!.*(may still arrive|Cancelling…)).*Fee for cancelling\s+Cancelled.*−0.000/s, "cancellation");
  };
  const left = await sale();
  await payInVain(first, left);
  await first.open("about:blank");
  await cancel(second);
  await first.back();
  await first.see(/\nCancelled\n/, "cancelled");
  await first.open();
  await first.see(/\nCancelled\n/);

  const open = await sale();
  await payInVain(first, open);
  await first.open();
  await first.see(/Not confirmed yet/);
  await cancel(second);
  await first.tap("Try again");
  await first.see(/\nCancelled\n/);
  for (const order of [left, open]) await order.paid(0n);

  await first.tap("Open the request again");
  await first.tap("Pay 2.5");
  await first.see(/\nPaid\n/);
  await open.paid(1n);
  await second.tap("Fee for cancelling");
  await second.see(/Only the fee was spent/, "cancellation-entry");
});

// Regression test: all other tabs said that a payment was under way.
test("a tab that is frozen while it pays does not stop another", async () => {
  const [frozen, order] = [await funded(), await sale()];
  await payInVain(frozen, order);
  await frozen.freeze();
  const other = await phone(browser, frozen.context);
  for (const { url } of [order, await sale()]) {
    await other.open(url);
    await other.tap("Pay 2.5");
    await other.see(/\nPaid\n/);
  }
  await frozen.call("Page.setWebLifecycleState", { state: "active" });
  await frozen.see(/Already paid/);
  await order.paid(1n);
});

// Regression test: a second equal payment, and a lost node, changed nothing on the screen.
test("the Receive screen lists each arrival, and says when it is not watching", async () => {
  const tab = await phone(browser);
  await tab.open(`${page}#receive`);
  const [address] = (await tab.see(/dtime1/)).match(/dtime1\w+/);
  await net.cli("send", address, "1");
  await tab.open();
  await tab.see(/Earlier\s+Received 1 TIME/);
  const arrivals = (count) => new RegExp(`(Received 2.5 TIME\\s+\\d+:\\d\\d:\\d\\d.*?){${count}}`, "s");
  for (const count of [1, 2]) {
    await net.cli("send", address, "2.5");
    await tab.see(arrivals(count), "arrivals");
    assert.equal(await tab.run(() => document.querySelector(".code").nextElementSibling.textContent), address);
  }
  await tab.run(() => {
    const post = fetch;
    globalThis.fetch = (...args) => globalThis.isBack ? post(...args) : Promise.reject(new TypeError("offline"));
  });
  await tab.see(/Not watching/, "not-watching");
  // More arrive meanwhile than one look asks for.
  for (let count = 0; count < 10; count += 1) await net.cli("send", address, "2.5");
  await tab.run(() => (globalThis.isBack = true));
  const text = await tab.see(/^(?!.*Not watching).*Back up now/s);
  assert.equal(text.match(/Received 2.5/g).length, 12);
});

// Regression test: only the home screen did either.
test("the first money brings the advice to back up, and a request to keep the storage", async () => {
  const tab = await phone(browser);
  await beforeLoad(tab, () => (navigator.storage.persist = () => Promise.resolve(globalThis.hasAsked = true)));
  // Only a secure origin has that request. The link is one that a mail program has encoded.
  await tab.open(net.ready.endpoints.wallet.replace("#", "%23"));
  await tab.tap("Add to my wallet");
  await tab.see(/Added.*Write down your recovery phrase/s, "added");
  assert.equal(await tab.run(() => globalThis.hasAsked), true);
  await tab.open(`${net.page}#${(await sale()).link}`);
  await tab.tap("Pay 2.5");
  await tab.see(/\nPaid\n.*Back up now/s);
});

test("a printed code works for the second customer, and asks the first about a second coffee", async () => {
  const [first, second, code] = [await funded(), await funded(), await sale({ lifetimeSeconds: undefined })];
  for (const tab of [first, second]) {
    await tab.open(code.url);
    if (tab === second) await tab.see(/This code was paid before/, "printed");
    await tab.tap("Pay 2.5");
    await tab.see(/\nPaid\n/);
  }
  await first.open(code.url);
  await first.tap("Pay 2.5");
  await first.see(/Is this a new purchase\?/, "second-coffee");
  await code.paid(2n);
  await first.tap("Yes, pay again");
  await first.tap("Pay 2.5");
  await first.see(/\nPaid\n/);
  await code.paid(3n);
});

// Regression test: the page said "Paid" for the second coffee, and showed the payment of the first.
test("a printed code asks about a second coffee also if the answer to the first was lost", async () => {
  const [tab, code] = [await funded(), await sale({ reference: "", lifetimeSeconds: undefined })];
  await tab.open(code.url);
  await tab.see(/Fee\s+0.0/);
  await cutAtPayment(tab, true);
  await tab.tap("Pay 2.5");
  await until("the cut", () => tab.run(() => globalThis.isCut));
  await tab.open("about:blank");
  await tab.open(code.url);
  await tab.tap("Yes, pay again");
  await tab.tap("Pay 2.5");
  await tab.see(/\nPaid\n/);
  await code.paid(2n);
});

test("a cut link is refused, and a payment on the checkout's device leads back to the checkout", async () => {
  const [tab, order] = [await funded(), await sale()];
  await tab.open(order.url.slice(0, order.url.indexOf(".5&reference")));
  await tab.see(/This link cannot be paid.*cut off or changed/s, "cut");

  // The checkout opens the network's own wallet page, which is another origin than this test's.
  await tab.open(net.ready.endpoints.wallet);
  await tab.tap("Add to my wallet");
  await tab.see(/Added/);
  await tab.open(`${page}checkout.html#${order.link}`);
  await tab.tap("Pay on this device");
  await tab.tap("Pay 2.5");
  await tab.tap("Done");
  await tab.see(/Paid.*This browser has checked the receipt/s);
});

// Regression test: a busy page answered the click only after it was replaced, so `tap` waited for "Done" for ever.
test("a tap that leads back to another origin counts, however late its page answers", async () => {
  const stall = "for (const end = Date.now() + 2000; Date.now() < end;);";
  const wallet = await serve((_, response) =>
    response.end(`<!doctype html><button onclick="history.back(); ${stall}">Done</button>`)
  );
  const shop = await serve((_, response) => response.end(`<!doctype html><a href="${wallet}">Pay</a>`));
  const tab = await phone(browser);
  await tab.open(shop.replace("127.0.0.1", "shop.test"));
  await tab.tap("Pay");
  await tab.tap("Done");
  await tab.see(/Pay/);
});

test("a payer is asked what 1.250 means, and can send everything", async () => {
  const [tab, to] = [await funded(), await net.address()];
  await tab.open(`${page}#receive`);
  const [address] = (await tab.see(/dtime1/)).match(/dtime1\w+/);
  await net.cli("send", address, "1");
  await tab.open(`${page}#timecoin:${to}`);
  await tab.submit("1.250");
  await tab.tap("Less than 2");
  await tab.see(/Pay 1.25 TIME/);
  await tab.open(`${page}#timecoin:${to}`);
  await tab.tap("Send everything");
  await tab.tap("Pay 100.99");
  await tab.see(/\nPaid\n/);
  assert.equal(await net.money(address), 0n);
  assert.ok(await net.money(to) > 100n * TIME);
  await tab.open(`${page}#timecoin:${to}`);
  await tab.tap("Send everything");
  await tab.see(/no money to send/, "everything");
});

test("the address is copied, with and without HTTPS, and the link is shared", async () => {
  for (const origin of [page, net.page]) {
    const tab = await phone(browser);
    await beforeLoad(tab, () => (navigator.share = ({ url }) => Promise.resolve(globalThis.shared = url)));
    await tab.call("Emulation.setFocusEmulationEnabled", { enabled: true });
    await tab.open(`${origin}#receive`);
    const [address] = (await tab.see(/dtime1/)).match(/dtime1\w+/);
    await tab.tap("Share");
    assert.equal(await tab.run(() => globalThis.shared), `${net.page}#timecoin:${address}`);
    // Only a real key press allows copying.
    await tab.run(() => [...document.querySelectorAll("button")].find((one) => /address/.test(one.innerText)).focus());
    await tab.press();
    await tab.see(/The address is copied/, "copied");
    await tab.open(`${origin}#pay`);
    await tab.see(/Link or address/);
    await tab.run(() => document.querySelector("input").focus());
    await tab.call("Input.dispatchKeyEvent", { type: "keyDown", commands: ["paste"] });
    await until(
      "the pasted address",
      async () => await tab.run(() => document.querySelector("input").value) === address,
    );
  }
});

// Regression test: the checkout hid its code, and the wallet said "Expired".
test("a phone whose clock is fast shows the time that is left, and pays", async () => {
  const [tab, order] = [await funded(), await sale({ lifetimeSeconds: 100 })];
  await beforeLoad(tab, () => {
    const now = Date.now;
    Date.now = () => now() + 110_000;
  });
  await tab.open(`${page}checkout.html#${order.link}`);
  await tab.see(/\n[01]:\d\d left.*Copy link/s, "checkout-copy");
  await tab.open(order.url);
  await tab.tap("Pay 2.5");
  await tab.see(/\nPaid\n/);
  const shown = await tab.run(() => history.state.date.getTime());
  assert.ok(Math.abs(shown - Date.now()) < 60_000);
});

// Regression test: it spent the coins of that payment without a word.
test("everything is not sent while another payment is unfinished", async () => {
  const tab = await funded();
  await payInVain(tab, await sale());
  await tab.open("about:blank");
  await tab.open(`${page}#timecoin:${await net.address()}`);
  await tab.tap("Send everything");
  await tab.see(/earlier payment is not finished/, "everything-unfinished");
});

// Regression test: the page called the voucher empty.
test("a voucher whose answer was lost is shown as added", async () => {
  const [tab, { link }] = [await phone(browser), await net.cli("voucher", "create", "lost", "5", "--page", page)];
  await tab.open(link);
  await tab.see(/5 TIME/);
  await cutAtPayment(tab, true);
  await tab.tap("Add to my wallet");
  await until("the cut", () => tab.run(() => globalThis.isCut));
  await tab.open("about:blank");
  await tab.open(link);
  await tab.see(/\n(Added|Already added)\n/);
});

test("a tab that blocks the keys is named", async () => {
  const blocker = await funded();
  await blocker.run(() =>
    new Promise((resolve) => {
      indexedDB.open("timecoin-keys").onsuccess = ({ target }) => {
        const store = target.result.transaction("keys", "readwrite").objectStore("keys");
        const hold = () => (store.count().onsuccess = () => (resolve(), hold()));
        hold();
      };
    })
  );
  const tab = await phone(browser, blocker.context);
  await tab.open(page);
  await tab.see(/Another tab blocks this wallet/, "keys-blocked");
  await blocker.close();
  await tab.tap("Try again");
  await tab.see(/Your wallet\s+100 TIME/);
});
