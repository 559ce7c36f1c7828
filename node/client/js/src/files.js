// The records as files, for Node.js.
//
// Only syncs leave the event loop. The other calls take less time than a trip through the thread pool.

import { Buffer } from "node:buffer";
import { randomUUID } from "node:crypto";
import * as fs from "node:fs";
import { homedir } from "node:os";
import { dirname, join, resolve } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { hasCode, openLocks } from "./file-locks.js";

/** @import { Store } from "./core.js" */

/** The directory of the locks. It marks the records as this package's, and `time-cli` keeps away from it. */
const LOCKS = "js-locks";

/** Number of files that are remembered as durable in their directories. */
const LINKED_MAX = 64;

const BYTE_ORDER_MARK = Buffer.from("\ufeff");

const fsync = promisify(fs.fsync);

/**
 * Returns the result of `use`, or `null` if its file is missing.
 * @template T
 * @param {string} path
 * @param {(path: string) => T} use
 */
function ifPresent(path, use) {
  try {
    // Most paths are missing, and an exception is slow.
    return fs.statSync(path, { throwIfNoEntry: false }) ? use(path) : null;
  } catch (error) {
    if (hasCode(error, "ENOENT")) return null;
    throw error;
  }
}

/**
 * Returns a file from `offset` on, without a byte-order mark.
 * @param {string} path
 * @param {number} offset
 */
function readFrom(path, offset) {
  const file = fs.openSync(path, "r");
  try {
    const bytes = Buffer.alloc(Math.max(fs.fstatSync(file).size - offset, 0));
    const length = bytes.length && fs.readSync(file, bytes, { position: offset });
    return bytes.subarray(bytes.subarray(0, 3).equals(BYTE_ORDER_MARK) ? 3 : 0, length);
  } finally {
    fs.closeSync(file);
  }
}

/** @param {string} directory */
const list = (directory) => ifPresent(directory, (path) => fs.readdirSync(path)) ?? [];

/**
 * Makes a file or a directory durable, after writing `text` to it.
 * @param {string} path
 * @param {string} flags
 * @param {string} [text]
 */
async function sync(path, flags, text) {
  const file = fs.openSync(path, flags, 0o600);
  try {
    if (text !== undefined) fs.writeFileSync(file, text);
    await fsync(file);
  } finally {
    fs.closeSync(file);
  }
}

/** @param {string} directory */
async function syncDirectory(directory) {
  // Windows cannot open directories, and needs no such sync.
  if (process.platform !== "win32") await sync(directory, "r");
}

/**
 * Creates a private directory with its parents, and makes their entries durable.
 * @param {string} directory
 */
async function createDirectory(directory) {
  const first = fs.mkdirSync(directory, { recursive: true, mode: 0o700 });
  for (let created = directory; first && created.length >= first.length; created = dirname(created)) {
    await syncDirectory(dirname(created));
  }
}

/**
 * @param {string} [storage]
 * @returns {Promise<Store>}
 */
export async function openFiles(storage = "~/.timecoin/js") {
  const given = resolve(storage.replace(/^~(?=$|[/\\])/, homedir));
  const names = list(given);
  // The locks of `time-cli` are of another kind, so the two could pay one order at once.
  if (!names.includes(LOCKS) && names.some((name) => !name.startsWith(".") && name !== "lost+found")) {
    throw new Error(`${given} has other files; name a new or empty directory, and never one of time-cli`);
  }
  await createDirectory(join(given, LOCKS));
  const root = fs.realpathSync.native(given);
  const lock = await openLocks(join(root, LOCKS));
  /** @type {Set<string>} The last files to which this store has appended. Their entries in their directories are durable. */
  const linked = new Set();

  return {
    lock,
    read: (path, offset) => ifPresent(join(root, path), (file) => readFrom(file, offset)),
    list: (path) => list(join(root, path)),

    async write(path, text) {
      const directory = dirname(join(root, path));
      const temporary = join(directory, `.${randomUUID()}`);
      await createDirectory(directory);
      try {
        await sync(temporary, "wx", text);
        fs.renameSync(temporary, join(root, path));
      } catch (error) {
        await fs.promises.unlink(temporary).catch(() => {});
        throw error;
      }
      await syncDirectory(directory);
    },

    async append(path, text) {
      const file = join(root, path);
      const isLinked = linked.has(path) && fs.existsSync(file);
      await createDirectory(dirname(file));
      await sync(file, "a", text);
      if (isLinked) return;
      await syncDirectory(dirname(file));
      if (linked.size >= LINKED_MAX) linked.clear();
      linked.add(path);
    },

    async remove(path) {
      const file = join(root, path);
      if (ifPresent(file, fs.unlinkSync) !== null) await syncDirectory(dirname(file));
    },
  };
}
