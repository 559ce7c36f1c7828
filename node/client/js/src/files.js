// The records as files, for Node.js.

import { randomUUID } from "node:crypto";
import { mkdir, open, readdir, readFile, realpath, rename, unlink } from "node:fs/promises";
import { homedir } from "node:os";
import { dirname, join, resolve } from "node:path";
import process from "node:process";
import { hasCode, openLocks } from "./file-locks.js";

/** @import { Store } from "./core.js" */

/** The directory of the locks. It marks the records as this package's, and `time-cli` keeps away from it. */
const LOCKS = "js-locks";

/**
 * Returns a handler that turns the error about a missing file into a value.
 * @template T
 * @param {T} value
 * @returns {(error: unknown) => T}
 */
const ifMissing = (value) => (error) => {
  if (hasCode(error, "ENOENT")) return value;
  throw error;
};

/**
 * Makes a file or a directory durable, after writing `text` to it.
 * @param {string} path
 * @param {string} flags
 * @param {string} [text]
 */
async function sync(path, flags, text) {
  const file = await open(path, flags, 0o600);
  try {
    if (text !== undefined) await file.writeFile(text);
    await file.sync();
  } finally {
    await file.close();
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
  const first = await mkdir(directory, { recursive: true, mode: 0o700 });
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
  const names = await readdir(given).catch(ifMissing(/** @type {string[]} */ ([])));
  // The locks of `time-cli` are of another kind, so the two could pay one order at once.
  if (!names.includes(LOCKS) && names.some((name) => !name.startsWith(".") && name !== "lost+found")) {
    throw new Error(`${given} has other files; name a new or empty directory, and never one of time-cli`);
  }
  await createDirectory(join(given, LOCKS));
  const root = await realpath(given);
  const lock = await openLocks(join(root, LOCKS));

  return {
    lock,
    read: (path) => readFile(join(root, path), "utf8").then((text) => text.replace(/^\ufeff/, ""), ifMissing(null)),
    list: (path) => readdir(join(root, path)).catch(ifMissing([])),

    async write(path, text) {
      const directory = dirname(join(root, path));
      const temporary = join(directory, `.${randomUUID()}`);
      await createDirectory(directory);
      try {
        await sync(temporary, "wx", text);
        await rename(temporary, join(root, path));
      } catch (error) {
        await unlink(temporary).catch(() => {});
        throw error;
      }
      await syncDirectory(directory);
    },

    async append(path, text) {
      const directory = dirname(join(root, path));
      await createDirectory(directory);
      await sync(join(root, path), "a", text);
      await syncDirectory(directory);
    },

    async remove(path) {
      const file = join(root, path);
      await unlink(file).then(() => syncDirectory(dirname(file)), ifMissing(undefined));
    },
  };
}
