// A tab of the size of a phone, used as a person would. TIMECOIN_WRITE_SCREENSHOTS names a directory for pictures.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { directory, run, until } from "./support.js";

/** Returns the elements that overflow the screen, and the controls that a screen reader could not name. */
const defects = () =>
  [...document.querySelectorAll("body *")].filter((part) => {
    const isNameless = part.matches("button, a") && !part.textContent ||
      part.matches("input, textarea") && !part.labels.length && !part.ariaLabel;
    return isNameless || part.getBoundingClientRect().right > innerWidth + 0.5;
  }).map((part) => part.outerHTML.slice(0, 200));

/** Clicks the first enabled control whose text begins with `start`, and returns whether there is one. */
const click = (start, times) => {
  const control = [...document.querySelectorAll("button:enabled, a")].find((one) => one.textContent.startsWith(start));
  while (control && times-- > 0) control.click();
  return Boolean(control);
};

/** Counts a lost answer as success: an action that leaves a busy page can replace it before it has answered. */
function acceptNavigation(error) {
  if (!error.message.includes("navigated or closed")) throw error;
  return true;
}

/** Opens a tab. Without `context`, it is a phone of its own. */
export async function phone(browser, context) {
  const tab = await browser.tab(context ?? await browser.context());
  await tab.call("Emulation.setDeviceMetricsOverride", { width: 360, height: 720, deviceScaleFactor: 2, mobile: true });
  const text = () => tab.run(() => document.body?.innerText ?? "").catch(() => "");
  const picture = async (file) => {
    writeFileSync(file, (await tab.call("Page.captureScreenshot")).data, "base64");
    return file;
  };
  return Object.assign(tab, {
    text,
    /** Waits for a text, and checks the page. `name` is that of its screenshots. */
    async see(pattern, name) {
      let last;
      await until(pattern, async () => pattern.test(last = await text())).catch(() =>
        assert.fail(`no ${pattern} in:\n${last}`)
      );
      assert.deepEqual(await tab.run(defects), []);
      const complaints = tab.events.filter((event) =>
        event.method === "Runtime.exceptionThrown" || event.params?.entry?.source === "security"
      );
      assert.deepEqual(complaints.map((event) => JSON.stringify(event.params)), []);
      for (const value of name && process.env.TIMECOIN_WRITE_SCREENSHOTS ? ["dark", "light"] : []) {
        await tab.call("Emulation.setEmulatedMedia", { features: [{ name: "prefers-color-scheme", value }] });
        await picture(join(process.env.TIMECOIN_WRITE_SCREENSHOTS, `${name}-${value}.png`));
      }
      return last;
    },
    /** Taps the first control whose text begins like this, once it is enabled. */
    tap: (start, times = 1) =>
      until(`a control "${start}"`, async () => {
        // Looking fails while a page is replaced, and is safe to repeat.
        if (!await tab.run(click, start, 0).catch(() => false)) return false;
        return tab.run(click, start, times).catch(acceptNavigation);
      }),
    /** Presses the browser's back button. */
    back: () => tab.run(() => history.back()).catch(acceptNavigation),
    /** Fills the form's fields, and presses Enter on its button. */
    async submit(...values) {
      await until(
        "a form",
        () => tab.run(() => Boolean(document.querySelector("form > button:enabled"))).catch(() => false),
      );
      await tab.run((values) => {
        values.forEach((value, at) => (document.forms[0].elements[at].value = value));
        document.querySelector("form > button").focus();
      }, values);
      await tab.press();
    },
    async press(key = "Enter") {
      const fields = key === "Enter" ? { text: "\r", windowsVirtualKeyCode: 13 } : { windowsVirtualKeyCode: 9 };
      for (const type of ["keyDown", "keyUp"]) await tab.call("Input.dispatchKeyEvent", { type, key, ...fields });
    },
    /** Returns the text of the QR code in a screenshot. */
    scan: async () =>
      (await run("zbarimg", ["--quiet", "--raw", "--nodbus", await picture(join(directory(), "screen.png"))])).trim(),
  });
}
