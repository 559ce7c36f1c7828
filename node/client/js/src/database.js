// The records in IndexedDB, for browsers.
//
// Plain HTTP has no Web Locks, so a lock is a row that names its tab. Another tab takes it over once that tab is closed
// or frozen. A frozen tab wakes up believing that it has its locks, so each change checks them in its own transaction,
// as with a fencing token. That tab may still send a payment that it has saved. So might a node after a crash, and
// the wallet already allows for that.

import { hasStopped, ownTab, result } from "./tabs.js";

/** @import { Store } from "./core.js" */

/** Time after which a transaction is given up, in milliseconds. */
const BLOCKED_MS = 10_000;

/**
 * The locks that this tab believes it has, in any store. None is taken a second time, since the row would then
 * vouch for a call that had lost it.
 * @type {Set<string>}
 */
const claimed = new Set();

/** @param {string} storage */
async function connect(storage) {
  const opening = indexedDB.open(storage, 1);
  opening.onupgradeneeded = () => ["files", "locks"].forEach((name) => opening.result.createObjectStore(name));
  const database = await result(opening);
  if (!database.objectStoreNames.contains("locks")) throw new Error(`the database ${storage} has other contents`);
  return database;
}

/**
 * @param {string} [storage]
 * @returns {Promise<Store>}
 */
export async function openDatabase(storage = "timecoin") {
  let [database] = await Promise.all([connect(storage), ownTab()]);
  /** @type {Map<string, string>} The paths that this store has locked, with the tab's name at that time. */
  const held = new Map();

  /**
   * Runs `use` in a new transaction. Browsers close connections when they suspend a tab or delete its storage.
   * @template T
   * @param {IDBTransactionMode} mode
   * @param {IDBTransactionDurability} durability
   * @param {(transaction: IDBTransaction) => Promise<T>} use
   */
  async function transact(mode, durability, use) {
    const begin = () => database.transaction(["files", "locks"], mode, { durability });
    /** @type {IDBTransaction} */
    let transaction;
    try {
      transaction = begin();
    } catch {
      database = await connect(storage);
      transaction = begin();
    }
    // A tab that was frozen within a transaction blocks all others, and no script can take that away from it.
    let isBlocked = false;
    const timer = setTimeout(() => {
      try {
        transaction.abort();
        isBlocked = true;
      } catch { /* It is being committed, so it was only slow. */ }
    }, BLOCKED_MS);
    try {
      return await use(transaction);
    } catch (error) {
      throw isBlocked ? new Error("another tab blocks the records; open or close it, and repeat the call") : error;
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Runs a transaction, and returns once it is committed.
   * @template T
   * @param {IDBTransactionDurability} durability
   * @param {(files: IDBObjectStore, locks: IDBObjectStore) => Promise<T>} run
   */
  const change = (durability, run) =>
    transact("readwrite", durability, async (transaction) => {
      const committed = new Promise((resolve, reject) => {
        transaction.oncomplete = resolve;
        transaction.onabort = () => reject(transaction.error);
      });
      const [value] = await Promise.all([
        run(transaction.objectStore("files"), transaction.objectStore("locks")),
        committed,
      ]);
      return value;
    });

  /**
   * Changes files durably, unless this store has lost a lock.
   * @param {(files: IDBObjectStore) => unknown} run
   */
  const changeFiles = (run) =>
    change("strict", async (files, locks) => {
      const areKept = await Promise.all([...held].map(async ([path, tab]) => await result(locks.get(path)) === tab));
      if (areKept.includes(false)) throw new Error("another tab has taken over; repeat the call");
      await run(files);
    });

  /**
   * Takes a lock that is free, or held by the tab `stopped`. Returns the tab that holds it otherwise.
   * @param {string} path
   * @param {string} tab
   * @param {string} stopped
   * @returns {Promise<string | undefined>}
   */
  const take = (path, tab, stopped) =>
    change("relaxed", async (_, locks) => {
      const holder = await result(locks.get(path));
      if (holder !== undefined && holder !== stopped) return holder;
      locks.put(tab, path);
    });

  /**
   * @template T
   * @param {(files: IDBObjectStore) => IDBRequest<T>} ask
   */
  const look = (ask) => transact("readonly", "default", (transaction) => result(ask(transaction.objectStore("files"))));

  return {
    async read(path, offset) {
      const text = await look((files) => files.get(path));
      return text === undefined ? null : new TextEncoder().encode(text).subarray(offset);
    },
    write: (path, text) => changeFiles((files) => files.put(text, path)),
    append: (path, text) =>
      changeFiles(async (files) => files.put(((await result(files.get(path))) ?? "") + text, path)),
    remove: (path) => changeFiles((files) => files.delete(path)),

    async list(path) {
      const names = [];
      // "0" follows "/". Each step skips the rest of a directory.
      for (let from = `${path}/`;;) {
        const key = await look((files) => files.getKey(IDBKeyRange.bound(from, `${path}0`, false, true)));
        if (typeof key !== "string") return names;
        const [name, inner] = key.slice(path.length + 1).split("/");
        names.push(name);
        from = inner === undefined ? `${key}\0` : `${path}/${name}0`;
      }
    },

    async lock(path) {
      const claim = `${storage}\0${path}`;
      if (claimed.has(claim)) return null;
      claimed.add(claim);
      try {
        const tab = await ownTab();
        // A row with this tab's name is left from a release that failed.
        let holder = await take(path, tab, tab);
        if (holder !== undefined && await hasStopped(holder)) holder = await take(path, tab, holder);
        if (holder !== undefined) return null;
        held.set(path, tab);
        return () => {
          held.delete(path);
          const release = change("relaxed", async (_, locks) => {
            if ((await result(locks.get(path))) === tab) locks.delete(path);
          });
          return release.finally(() => claimed.delete(claim));
        };
      } finally {
        if (!held.has(path)) claimed.delete(claim);
      }
    },
  };
}
