// The control of the browser fails with a message, and never hangs.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import process from "node:process";
import { test } from "node:test";
import { chromium } from "./chromium.js";
import { directory } from "./support.js";

const never = () => new Promise((resolve) => (globalThis.kept = resolve));

// Regression test: a call without an answer made its test wait until it was killed.
test("a call fails at its deadline, when its tab crashes, and when the browser ends", async () => {
  const browser = chromium();
  const tab = await browser.tab();
  const late = tab.call("Runtime.evaluate", { expression: `(${never})()`, awaitPromise: true }, 100);
  await assert.rejects(late, /waited in vain for the answer to Runtime.evaluate.*kept/);
  await assert.rejects(tab.call("Page.crash"), /crashed/);
  const other = await browser.tab();
  await Promise.all([assert.rejects(other.run(never), /the browser has ended/), browser.kill()]);
});

// Regression test: child processes wrote into the profile during its removal, which then failed with ENOTEMPTY.
test("killing the browser waits for its child processes", { skip: process.platform !== "linux" }, async () => {
  const profile = directory();
  const usesProfile = (pid) => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, "utf8").includes(profile);
    } catch {
      return false; // no process, or one that has ended
    }
  };
  const doomed = chromium(profile);
  await doomed.tab();
  const processes = readdirSync("/proc").filter(usesProfile);
  assert.ok(processes.length > 1);
  await doomed.kill();
  assert.deepEqual(processes.filter(usesProfile), []);
});
