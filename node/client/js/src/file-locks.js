// Locks between the processes of one machine, which end with their process. Node.js has no `flock`.
//
// On Linux, a lock is a link to a listening socket in the directory, so it also holds between containers that share a
// volume. A contender adds its link, and then wins if no other link of that name takes connections.

import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import {
  closeSync,
  constants,
  existsSync,
  openSync,
  readdirSync,
  readlinkSync,
  renameSync,
  symlinkSync,
  unlinkSync,
} from "node:fs";
import { open } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { basename, join } from "node:path";
import process from "node:process";

/** @import { Release } from "./core.js" */
/** @typedef {(name: string) => Promise<Release | null>} Take */

/** The flag with which macOS takes an `flock` when it opens a file. */
const O_EXLOCK = 0x20;

/**
 * @param {unknown} error
 * @param {string[]} codes
 */
export const hasCode = (error, ...codes) => codes.includes(/** @type {{ code: string }} */ (error)?.code);

/** @param {string} text */
const digest = (text) => createHash("sha256").update(text).digest("hex").slice(0, 32);

/**
 * @param {string} path
 * @returns {Promise<Release>}
 */
async function listen(path) {
  // Without `exclusive`, a cluster's primary process would own the socket.
  const server = createServer((socket) => socket.destroy()).unref().listen({ path, exclusive: true });
  await once(server, "listening");
  return () => Promise.resolve(void server.close());
}

/**
 * Returns whether a socket has an owner. Any doubt, such as a full backlog, counts as one.
 * @param {string} path
 * @returns {Promise<boolean>}
 */
function isOwned(path) {
  const socket = connect(path);
  const connected = once(socket, "connect").then(() => true, (error) => !hasCode(error, "ECONNREFUSED", "ENOENT"));
  return connected.finally(() => socket.destroy());
}

/**
 * Runs `use` with a short path of a directory. The path of a socket has at most 107 bytes.
 * @template T
 * @param {string} directory
 * @param {(path: string) => Promise<T>} use
 */
async function inside(directory, use) {
  const file = openSync(directory, "r");
  try {
    return await use(`/proc/self/fd/${file}`);
  } finally {
    closeSync(file);
  }
}

/** @param {string} path */
function removeSocket(path) {
  try {
    unlinkSync(path);
  } catch { /* Without an owner it holds no lock. */ }
}

/**
 * Removes a socket without an owner, or a link together with the socket that it leads to.
 * @param {string} directory
 * @param {string} name
 */
function removeDead(directory, name) {
  try {
    removeSocket(join(directory, basename(readlinkSync(join(directory, name)))));
  } catch { /* It is no link, or is gone. */ }
  removeSocket(join(directory, name));
}

/**
 * Returns whether any of some sockets has an owner, and removes those of dead processes.
 * @param {string} directory
 * @param {string[]} names
 */
async function anyOwned(directory, names) {
  let isAny = false;
  for (const name of names) {
    if (await inside(directory, (short) => isOwned(join(short, name)))) isAny = true;
    else removeDead(directory, name);
  }
  return isAny;
}

/**
 * Opens the socket to which the locks of this process lead.
 * @param {string} directory
 */
async function openSocket(directory) {
  const name = randomUUID();
  // A socket exists before it listens, and would pass for dead. So it gets its name afterwards.
  const stop = await inside(directory, (short) => listen(join(short, `.${name}`)));
  const close = () => (removeSocket(join(directory, name)), stop());
  try {
    renameSync(join(directory, `.${name}`), join(directory, name));
  } catch (error) {
    await close();
    throw error;
  }
  return { name, close, users: 0 };
}

/**
 * Returns the function that takes a lock on Linux. A socket costs more than a link, so the locks that overlap share one.
 * None outlasts them, since some ways to copy a directory fail at a socket.
 * @param {string} directory
 * @returns {Promise<Take>}
 */
async function socketLocks(directory) {
  await anyOwned(directory, readdirSync(directory).filter((name) => !name.startsWith(".")));
  /** @type {Awaited<ReturnType<typeof openSocket>> | undefined} */
  let last;
  return async (name) => {
    const own = name + randomUUID();
    const rivals = () => readdirSync(directory).filter((other) => other.startsWith(name) && other !== own);
    if (await anyOwned(directory, rivals())) return null;
    // A cleaner may have removed the socket, and a link to nothing would exclude nobody.
    if (!last?.users || !existsSync(join(directory, last.name))) last = await openSocket(directory);
    const socket = last;
    socket.users += 1;
    const release = async () => {
      removeSocket(join(directory, own));
      if (--socket.users === 0) await socket.close();
    };
    try {
      symlinkSync(socket.name, join(directory, own));
      if (!(await anyOwned(directory, rivals()))) return release;
    } catch (error) {
      await release();
      throw error;
    }
    return release().then(() => null);
  };
}

/** @type {Record<string, (directory: string) => Take | Promise<Take>>} */
const LOCKS = {
  linux: socketLocks,

  darwin: (directory) => (name) =>
    open(join(directory, name), constants.O_RDWR | constants.O_CREAT | constants.O_NONBLOCK | O_EXLOCK, 0o600).then(
      (file) => () => file.close(),
      (error) => hasCode(error, "EAGAIN") ? null : Promise.reject(error),
    ),

  win32: (directory) => (name) =>
    listen(`\\\\.\\pipe\\timecoin-${digest(directory.toLowerCase())}-${name}`).catch((error) =>
      hasCode(error, "EADDRINUSE") ? null : Promise.reject(error)
    ),
};

/**
 * Returns the function that takes a lock, after trying that it excludes a second taker.
 * @param {string} directory
 * @returns {Promise<(path: string) => Promise<Release | null>>}
 */
export async function openLocks(directory) {
  const take = await LOCKS[process.platform]?.(directory);
  if (!take) throw new Error(`there are no locks for ${process.platform}`);
  const name = digest(`trial ${process.pid}`);
  const first = await take(name);
  const second = await take(name);
  await Promise.all([first?.(), second?.()]);
  if (first && second) throw new Error(`locks do not hold in ${directory}; use a local disk`);
  return (path) => take(digest(path));
}
