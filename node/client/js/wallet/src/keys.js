// The recovery phrases of this origin, in IndexedDB. None is ever replaced or removed.

/**
 * @typedef {object} Key
 * @property {string} phrase
 * @property {number} chosen The number of the choice that made it the open wallet. The highest one counts.
 * @property {boolean} isBackedUp
 * @property {boolean} isSearched Whether all its addresses were searched for money.
 * @property {Payment[]} [payments] Its latest payments from this browser, newest first.
 * @property {Payment[]} [cancelled] Its latest cancelled payments, newest first.
 *
 * @typedef {{ to: string, amount: bigint, reference: string, date: number, txid?: string, label?: string }} Payment
 */

/** Number of payments that a key remembers. The history shows older ones without the shop's name. */
const PAYMENTS = 200;
/** Time after which the user is told that a transaction does not end, in milliseconds. */
const BLOCKED_MS = 10_000;

/** @type {Promise<IDBDatabase> | undefined} */
let database;

/** It gets the event `close` when the browser closes the storage, as it does to delete it. */
export const storage = new EventTarget();

/**
 * Saves the key that `change` returns, in one transaction with reading the others. Returns all, the open one first.
 * @param {(keys: Key[]) => Key | undefined} [change] Without it, the keys are only read.
 * @returns {Promise<Key[]>}
 */
async function update(change) {
  database ??= new Promise((resolve, reject) => {
    const request = indexedDB.open("timecoin-keys", 1);
    request.onupgradeneeded = () => request.result.createObjectStore("keys", { keyPath: "phrase" });
    request.onsuccess = () => {
      request.result.onclose = () => {
        database = undefined;
        storage.dispatchEvent(new Event("close"));
      };
      resolve(request.result);
    };
    request.onerror = () => {
      // A deletion that is still under way also ends new connections.
      database = undefined;
      reject(request.error);
    };
  });
  const transaction = (await database).transaction("keys", change ? "readwrite" : "readonly", { durability: "strict" });
  const store = transaction.objectStore("keys");
  let all = store.getAll();
  all.onsuccess = () => {
    const key = change?.(all.result);
    if (!key) return;
    store.put(key);
    all = store.getAll();
  };
  // A tab that was frozen within a transaction blocks all others, until it is opened or closed.
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  await new Promise((resolve, reject) => {
    transaction.oncomplete = resolve;
    transaction.onabort = () => reject(transaction.error);
    timer = setTimeout(() => reject(new Error("another tab blocks this wallet; open or close it")), BLOCKED_MS);
  }).finally(() => clearTimeout(timer));
  return all.result.sort((one, other) => other.chosen - one.chosen);
}

export const readKeys = () => update();

/** @param {string} phrase */
export const readKey = async (phrase) => (await readKeys()).find((key) => key.phrase === phrase);

/**
 * Saves a new phrase, unless another tab was faster.
 * @param {string} phrase
 */
export const addFirstKey = (phrase) =>
  update((keys) => keys.length > 0 ? undefined : { phrase, chosen: 1, isBackedUp: false, isSearched: true });

/**
 * @param {string} phrase
 * @param {boolean} isBackedUp It applies if the phrase is unknown.
 */
const choose = (phrase, isBackedUp) =>
  update((keys) => ({
    ...(keys.find((key) => key.phrase === phrase) ?? { phrase, isBackedUp, isSearched: false }),
    chosen: Math.max(0, ...keys.map((key) => key.chosen)) + 1,
  }));

/**
 * Makes a phrase that of the open wallet. An unknown one comes from a backup.
 * @param {string} phrase
 */
export const chooseKey = (phrase) => choose(phrase, true);

/**
 * Saves a phrase again that the browser has deleted.
 * @param {string} phrase
 */
export const keepKey = (phrase) => choose(phrase, false);

/**
 * @param {string} phrase
 * @param {(key: Key) => Partial<Key>} changes
 */
const changeKey = (phrase, changes) =>
  update((keys) => keys.filter((key) => key.phrase === phrase).map((key) => ({ ...key, ...changes(key) }))[0]);

/**
 * @param {string} phrase
 * @param {"isBackedUp" | "isSearched"} flag
 */
export const markKey = (phrase, flag) => changeKey(phrase, () => ({ [flag]: true }));

/**
 * @param {string} phrase
 * @param {"payments" | "cancelled"} list
 * @param {Payment} payment
 */
export const notePayment = (phrase, list, payment) =>
  changeKey(phrase, (key) => ({ [list]: [payment, ...key[list] ?? []].slice(0, PAYMENTS) }));
