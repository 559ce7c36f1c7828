// A durable table whose rows are written once. Each row is a file, so several processes can share it.
//
// Only the syncs take long, so only they go to other threads. For the other calls, that would cost more than they do.

import { randomUUID } from "node:crypto";
import { closeSync, fsync, linkSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";

/**
 * Makes a directory durable, or a new file with `text`.
 * @param {string} path
 * @param {string} [text]
 */
async function sync(path, text) {
  // Windows cannot open directories, and needs no such sync.
  if (text === undefined && process.platform === "win32") return;
  const file = openSync(path, text === undefined ? "r" : "wx");
  try {
    if (text !== undefined) writeFileSync(file, text);
    await promisify(fsync)(file);
  } finally {
    closeSync(file);
  }
}

/** Opens a table in the home directory. In the current one, a start elsewhere would sell every payment again. */
export async function openTable(/** @type {string} */ name) {
  const directory = join(homedir(), ".timecoin", "x402", name);
  const first = mkdirSync(directory, { recursive: true, mode: 0o700 });
  for (let path = directory; first && path.length >= first.length; path = dirname(path)) await sync(dirname(path));
  return {
    /** Returns the value of a key, or `null`. */
    get(/** @type {string} */ key) {
      try {
        return readFileSync(join(directory, key), "utf8");
      } catch (error) {
        if (Object(error).code === "ENOENT") return null;
        throw error;
      }
    },

    /** Adds a row unless its key has one. Returns the value that the key has now, once that is on the disk. */
    async insert(/** @type {string} */ key, /** @type {string} */ value) {
      const temporary = join(directory, `.${randomUUID()}`);
      try {
        await sync(temporary, value);
        // Unlike a rename, a link never replaces a file.
        linkSync(temporary, join(directory, key));
      } catch (error) {
        if (Object(error).code !== "EEXIST") throw error;
      } finally {
        rmSync(temporary, { force: true });
      }
      await sync(directory);
      return readFileSync(join(directory, key), "utf8");
    },
  };
}
