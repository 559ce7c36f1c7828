// The records in IndexedDB, for browsers.
//
// Plain HTTP has no Web Locks, so a lock is a row that names its tab. Each tab keeps an empty database open as its
// sign of life: a request to delete that database succeeds only when the tab is gone.

/** @import { Store } from "./core.js" */

const TAB_PREFIX = "timecoin-tab-";
/** Time allowed for the deletion of a dead tab's database, in milliseconds. Later tries see a slower one. */
const PROBE_MS = 250;

/**
 * @template T
 * @param {IDBRequest<T>} request
 * @returns {Promise<T>}
 */
const result = (request) =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });

/** @type {Map<string, Promise<unknown>>} The first answer to the deletion of each other tab's database. */
const probes = new Map();
/** @type {Set<string>} */
const deadTabs = new Set();

/** @param {string} tab */
function probe(tab) {
  const answered = probes.get(tab) ?? new Promise((resolve) => {
    const request = indexedDB.deleteDatabase(tab);
    request.onsuccess = () => resolve(deadTabs.add(tab));
    request.onblocked = resolve;
    request.onerror = () => resolve(probes.delete(tab));
    // Behind another tab's request, this one gets no event while the tab lives.
    setTimeout(resolve, PROBE_MS);
  });
  probes.set(tab, answered);
  return answered;
}

/** @type {Promise<IDBDatabase> | undefined} */
let signOfLife;

/** Returns the name of this tab. */
async function ownTab() {
  signOfLife ??= result(indexedDB.open(TAB_PREFIX + crypto.getRandomValues(new BigUint64Array(2)).join("-")));
  const own = await signOfLife.catch((error) => {
    signOfLife = undefined;
    throw error;
  });
  own.onclose = () => (signOfLife = undefined);
  // Earlier tabs have left their databases behind.
  indexedDB.databases?.().then((all) => {
    for (const { name } of all) if (name?.startsWith(TAB_PREFIX) && name !== own.name) probe(name);
  }, () => {});
  return own.name;
}

/**
 * @param {string} [storage]
 * @returns {Promise<Store>}
 */
export async function openDatabase(storage = "timecoin") {
  const opening = indexedDB.open(storage, 1);
  opening.onupgradeneeded = () => ["files", "locks"].forEach((name) => opening.result.createObjectStore(name));
  const [database, tab] = await Promise.all([result(opening), ownTab()]);
  if (!database.objectStoreNames.contains("locks")) throw new Error(`the database ${storage} has other contents`);
  /** @type {Set<string>} The paths that this store has locked. */
  const held = new Set();

  /**
   * Runs a transaction, and returns once it is committed.
   * @template T
   * @param {IDBTransactionDurability} durability
   * @param {(files: IDBObjectStore, locks: IDBObjectStore) => Promise<T>} run
   */
  async function change(durability, run) {
    const transaction = database.transaction(["files", "locks"], "readwrite", { durability });
    const committed = new Promise((resolve, reject) => {
      transaction.oncomplete = resolve;
      transaction.onabort = () => reject(transaction.error);
    });
    const [value] = await Promise.all([
      run(transaction.objectStore("files"), transaction.objectStore("locks")),
      committed,
    ]);
    return value;
  }

  /**
   * Changes files durably. A browser may close the sign of life of a tab that it suspends, and wake the tab later.
   * @param {(files: IDBObjectStore) => unknown} run
   */
  const changeFiles = (run) =>
    change("strict", async (files, locks) => {
      const holders = await Promise.all([...held].map((path) => result(locks.get(path))));
      if (holders.some((holder) => holder !== tab)) throw new Error("another tab has taken over; repeat the call");
      await run(files);
    });

  /**
   * Takes a lock that is free, or a dead tab's. Returns the tab that holds it otherwise.
   * @param {string} path
   * @returns {Promise<string | undefined>}
   */
  const take = (path) =>
    change("relaxed", async (_, locks) => {
      const holder = await result(locks.get(path));
      if (holder !== undefined && !deadTabs.has(holder)) return holder;
      locks.put(tab, path);
    });

  const files = () => database.transaction("files").objectStore("files");

  return {
    read: async (path) => (await result(files().get(path))) ?? null,
    write: (path, text) => changeFiles((files) => files.put(text, path)),
    append: (path, text) =>
      changeFiles(async (files) => files.put(((await result(files.get(path))) ?? "") + text, path)),
    remove: (path) => changeFiles((files) => files.delete(path)),

    async list(path) {
      const names = [];
      // "0" follows "/". Each step skips the rest of a directory.
      for (let from = `${path}/`;;) {
        const key = await result(files().getKey(IDBKeyRange.bound(from, `${path}0`, false, true)));
        if (typeof key !== "string") return names;
        const [name, inner] = key.slice(path.length + 1).split("/");
        names.push(name);
        from = inner === undefined ? `${key}\0` : `${path}/${name}0`;
      }
    },

    async lock(path) {
      let holder = await take(path);
      if (holder !== undefined && holder !== tab) {
        await probe(holder);
        if (deadTabs.has(holder)) holder = await take(path);
      }
      if (holder !== undefined) return null;
      held.add(path);
      return () => {
        held.delete(path);
        return change("relaxed", async (_, locks) => {
          if ((await result(locks.get(path))) === tab) locks.delete(path);
        });
      };
    },
  };
}
