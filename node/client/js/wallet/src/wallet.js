// The wallet page: opens the keys, and shows the view that the browser's history names.
//
// A link's fragment moves into the state of its history entry. So a reload or the back button returns to the same
// payment, and the address bar shows no secret.

import { backup, restore } from "./backup.js";
import { entry, home } from "./home.js";
import { addFirstKey, markKey, readKeys, storage } from "./keys.js";
import { button, el, explain, fill, find, outcome, readFragment, show, start } from "./page.js";
import { confirm, enterLink } from "./pay.js";
import { receive } from "./receive.js";
import { backupButton, recover } from "./rescue.js";
import { voucher } from "./voucher.js";

/** @import { Client, Wallet } from "../../index.d.ts" */
/** @import { Settings } from "./page.js" */

/**
 * A view with its arguments.
 * @typedef {{ view: keyof typeof VIEWS, [argument: string]: any }} State
 */

/**
 * The surroundings of one view.
 * @typedef {object} App
 * @property {Client} client
 * @property {Wallet} wallet
 * @property {Settings} settings
 * @property {State} state
 * @property {AbortSignal} signal It aborts when the user leaves the view.
 * @property {typeof show} show It does nothing once the user has left.
 * @property {(state: State) => void} go Opens a view that the back button leaves.
 * @property {(state: State) => void} replace Opens a view in place of this one.
 * @property {(changes: object) => void} remember Adds to the state of this view.
 * @property {() => Promise<void>} reopen Opens the chosen wallet, in all tabs.
 * @property {() => Promise<void>} searched Resolves once a restored wallet has searched all its addresses.
 */

const VIEWS = { home, entry, receive, pay: enterLink, confirm, voucher, backup, restore };

/** Returns the state of this history entry, after moving a link's fragment into it. */
function takeFragment() {
  const fragment = readFragment();
  const link = `${location.origin}${location.pathname}#${fragment}`;
  if (fragment) {
    // A checkout on this device adds the query. It is then the previous entry of the browser's history.
    const request = { view: "confirm", link: fragment, isFromCheckout: location.search === "?from=checkout" };
    const named = ["pay", "receive"].includes(fragment) ? { view: fragment } : request;
    history.replaceState(fragment.startsWith("voucher=") ? { view: "voucher", link } : named, "", location.pathname);
  }
  return /** @type {State} */ (history.state ?? { view: "home" });
}

takeFragment();
// The database opens while the module loads.
readKeys().catch(() => {});

start(async (client, settings) => {
  const tabs = new BroadcastChannel("timecoin-keys");
  let leave = new AbortController();
  /** @type {Wallet} */
  let wallet;
  /** @type {Promise<void> | undefined} */
  let search;
  let isClosed = false;

  async function open() {
    let [key] = await readKeys();
    const created = key ? undefined : await client.createWallet();
    if (created) [key] = await addFirstKey(created.phrase());
    wallet = created?.phrase() === key.phrase ? created : await client.openWallet(key.phrase);
    search = key.isSearched ? Promise.resolve() : undefined;
    render();
  }

  function searched() {
    const own = wallet;
    search ??= own.balance({ search: 10_000 }).then(async ({ current }) => {
      if (current) await markKey(own.phrase(), "isSearched");
    }, (error) => {
      search = undefined;
      throw error;
    });
    return search;
  }

  async function render() {
    leave.abort();
    if (isClosed) return recover(wallet.phrase());
    leave = new AbortController();
    const { signal } = leave;
    const state = takeFragment();
    /** @param {"pushState" | "replaceState"} how */
    const move = (how) => (/** @type {State} */ next) => {
      if (signal.aborted) return;
      history[how](next, "");
      render();
    };
    /** @type {App} */
    const app = {
      ...{ client, wallet, settings, state, signal, searched },
      show: (...children) => void (signal.aborted || show(...children)),
      go: move("pushState"),
      replace: move("replaceState"),
      remember: (changes) => void (signal.aborted || history.replaceState(Object.assign(state, changes), "")),
      reopen() {
        tabs.postMessage(null);
        history.replaceState(null, "");
        return open();
      },
    };
    try {
      await VIEWS[state.view](app);
    } catch (error) {
      const back = button("Back to the wallet", () => app.replace({ view: "home" }));
      app.show(...outcome(false, "That did not work"), el("p", {}, explain(error)), button("Try again", render), back);
    }
  }

  const onPath = isSecureContext ? "" : " Without HTTPS, so can anyone on this network.";
  fill(find("footer"), `For pocket money. Whoever runs ${location.host} can take it.${onPath}`);
  addEventListener("popstate", () => wallet && render());
  tabs.onmessage = () => isClosed || open();
  await open();
  storage.addEventListener("close", () => {
    isClosed = true;
    render();
  });
}, backupButton);
