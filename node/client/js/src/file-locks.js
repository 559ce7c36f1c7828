// Locks between the processes of one machine, which end with their process. Node.js has no `flock`.
//
// On Linux, a lock is a listening socket in the directory, so it also holds between containers that share a volume.
// A contender adds its socket, and then wins if no other socket of that name takes connections.

import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { closeSync, constants, openSync, readdirSync, renameSync, unlinkSync } from "node:fs";
import { open } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import process from "node:process";

/** @import { Release } from "./core.js" */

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
 * Removes the sockets of dead processes whose names begin with `prefix`, and returns the names of the others.
 * @param {string} directory
 * @param {string} prefix
 * @param {string} [own] A socket to leave out.
 */
async function owners(directory, prefix, own) {
  const living = [];
  for (const name of readdirSync(directory)) {
    if (!name.startsWith(prefix) || name.startsWith(".") || name === own) continue;
    if (await isOwned(join(directory, name))) living.push(name);
    else removeSocket(join(directory, name));
  }
  return living;
}

/** @type {Record<string, (directory: string, name: string) => Promise<Release | null>>} */
const LOCKS = {
  linux: (directory, name) =>
    inside(directory, async (short) => {
      if ((await owners(short, name)).length > 0) return null;
      const id = randomUUID();
      const own = join(directory, name + id);
      // A socket exists before it listens, and would pass for dead. So it gets its name afterwards.
      const close = await listen(join(short, `.${id}`));
      const release = () => (removeSocket(own), close());
      try {
        renameSync(join(short, `.${id}`), own);
        if ((await owners(short, name, name + id)).length === 0) return release;
      } catch (error) {
        await release();
        throw error;
      }
      return release().then(() => null);
    }),

  darwin: (directory, name) =>
    open(join(directory, name), constants.O_RDWR | constants.O_CREAT | constants.O_NONBLOCK | O_EXLOCK, 0o600).then(
      (file) => () => file.close(),
      (error) => hasCode(error, "EAGAIN") ? null : Promise.reject(error),
    ),

  win32: (directory, name) =>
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
  const take = LOCKS[process.platform];
  if (!take) throw new Error(`there are no locks for ${process.platform}`);
  if (process.platform === "linux") await inside(directory, (short) => owners(short, ""));
  const name = digest(`trial ${process.pid}`);
  const first = await take(directory, name);
  const second = await take(directory, name);
  await Promise.all([first?.(), second?.()]);
  if (first && second) throw new Error(`locks do not hold in ${directory}; use a local disk`);
  return (path) => take(directory, digest(path));
}
