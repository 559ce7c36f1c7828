// Tells whether another tab, which holds a lock on the records, is still at work.
//
// A closed tab shows by its sign of life: each tab keeps an empty database open, and a request to delete that
// database succeeds only when the tab is gone. A tab that the phone has frozen keeps its database, but answers no
// message. A busy tab can be mistaken for a frozen one, so `database.js` never relies on this for safety.

const TAB_PREFIX = "timecoin-tab-";
/** Time allowed for the deletion of a dead tab's database, in milliseconds. Later tries see a slower one. */
const PROBE_MS = 250;
/** Time without an answer after which a tab counts as frozen, in milliseconds. */
const SILENCE_MS = 3000;

/**
 * Returns the result of a request to IndexedDB.
 * @template T
 * @param {IDBRequest<T>} request
 * @returns {Promise<T>}
 */
export const result = (request) =>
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

/** @type {Map<string, Promise<boolean>>} For each tab that has not answered yet, whether it stays silent. */
const pings = new Map();

/**
 * Returns whether a tab fails to answer. It then counts as silent at once, until its answer comes after all.
 * @param {string} tab
 */
function isSilent(tab) {
  const silence = pings.get(tab) ?? new Promise((resolve) => {
    const channel = new BroadcastChannel(tab);
    channel.onmessage = ({ data }) => {
      if (data !== "pong") return;
      channel.close();
      pings.delete(tab);
      resolve(false);
    };
    channel.postMessage("ping");
    setTimeout(resolve, SILENCE_MS, true);
  });
  pings.set(tab, silence);
  return silence;
}

/**
 * Returns whether another tab is closed or frozen.
 * @param {string} tab
 */
export async function hasStopped(tab) {
  await probe(tab);
  return deadTabs.has(tab) || await isSilent(tab);
}

/** @type {Promise<IDBDatabase> | undefined} */
let signOfLife;

async function showLife() {
  const name = TAB_PREFIX + crypto.getRandomValues(new BigUint64Array(2)).join("-");
  const own = await result(indexedDB.open(name));
  const channel = new BroadcastChannel(name);
  // Chromium delivers broadcasts even to a frozen tab, but not the messages of a port. A timer would do too, but
  // browsers delay those of hidden tabs.
  const { port1, port2 } = new MessageChannel();
  channel.onmessage = ({ data }) => data === "ping" && port1.postMessage(null);
  port2.onmessage = () => channel.postMessage("pong");
  own.onclose = () => {
    port2.close();
    channel.close();
    signOfLife = undefined;
  };
  // Earlier tabs have left their databases behind.
  indexedDB.databases?.().then((all) => {
    for (const other of all) if (other.name?.startsWith(TAB_PREFIX) && other.name !== name) probe(other.name);
  }, () => {});
  return own;
}

/** Returns the name of this tab. It gets a new one if the browser has closed its sign of life. */
export async function ownTab() {
  signOfLife ??= showLife().catch((error) => {
    signOfLife = undefined;
    throw error;
  });
  return (await signOfLife).name;
}
