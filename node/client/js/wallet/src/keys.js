// The recovery phrases of this origin, in IndexedDB. None is ever replaced or removed.

/**
 * @typedef {object} Key
 * @property {string} phrase
 * @property {number} chosen The number of the choice that made it the open wallet. The highest one counts.
 * @property {boolean} isBackedUp
 * @property {boolean} isSearched Whether all its addresses were searched for money.
 */

/** @type {Promise<IDBDatabase> | undefined} */
let database;

/**
 * Saves the key that `change` returns, in one transaction with reading the others. Returns all, the open one first.
 * @param {(keys: Key[]) => Key | undefined} change
 * @returns {Promise<Key[]>}
 */
async function update(change) {
  database ??= new Promise((resolve, reject) => {
    const request = indexedDB.open("timecoin-keys", 1);
    request.onupgradeneeded = () => request.result.createObjectStore("keys", { keyPath: "phrase" });
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
  const transaction = (await database).transaction("keys", "readwrite", { durability: "strict" });
  const store = transaction.objectStore("keys");
  let all = store.getAll();
  all.onsuccess = () => {
    const key = change(all.result);
    if (key) store.put(key);
    all = store.getAll();
  };
  await new Promise((resolve, reject) => {
    transaction.oncomplete = resolve;
    transaction.onabort = () => reject(transaction.error);
  });
  return all.result.sort((one, other) => other.chosen - one.chosen);
}

export const readKeys = () => update(() => undefined);

/**
 * Saves a new phrase, unless another tab was faster.
 * @param {string} phrase
 */
export const addFirstKey = (phrase) =>
  update((keys) => keys.length > 0 ? undefined : { phrase, chosen: 1, isBackedUp: false, isSearched: true });

/**
 * Makes a phrase that of the open wallet. An unknown one comes from a backup.
 * @param {string} phrase
 */
export const chooseKey = (phrase) =>
  update((keys) => ({
    ...(keys.find((key) => key.phrase === phrase) ?? { phrase, isBackedUp: true, isSearched: false }),
    chosen: Math.max(0, ...keys.map((key) => key.chosen)) + 1,
  }));

/**
 * @param {string} phrase
 * @param {"isBackedUp" | "isSearched"} flag
 */
export const markKey = (phrase, flag) =>
  update((keys) => keys.filter((key) => key.phrase === phrase).map((key) => ({ ...key, [flag]: true }))[0]);
