// Chromium, controlled over a pipe with the DevTools protocol. The names `*.test` lead to this machine.

import assert from "node:assert/strict";
import { directory, start, until, within } from "./support.js";

/** The limit of a call. It is below that of `until`, so that a look whose answer is lost can be repeated. */
const ANSWER_MS_MAX = 60_000;

/** Starts a browser with a profile. */
export function chromium(profile = directory()) {
  const flags = [
    ...["--headless=new", "--no-sandbox", "--disable-gpu", "--no-first-run", "--hide-scrollbars", "--no-proxy-server"],
    ...["--disable-background-networking", "--disable-component-update", "--disable-sync", "--remote-debugging-pipe"],
    "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    `--user-data-dir=${profile}`,
  ];
  const program = start("chromium", flags, { stdio: ["ignore", "ignore", "pipe", "pipe", "pipe"] });
  // Child processes outlive a killed browser, and write into its profile. They inherit this pipe, so `kill` awaits them.
  program.child.stderr.resume();
  const [, , , input, output] = program.child.stdio;
  const [waiting, listeners] = [new Map(), new Map()];
  let [count, rest] = [0, ""];
  input.on("error", () => {});
  output.on("error", () => {}).setEncoding("utf8").on("data", (chunk) => {
    const texts = (rest + chunk).split("\0");
    rest = texts.pop();
    for (const message of texts.map((text) => JSON.parse(text))) {
      if (message.method === "Inspector.targetCrashed") abandon("the tab has crashed", message.sessionId);
      (message.id ? waiting.get(message.id)?.answer : listeners.get(message.sessionId))?.(message);
    }
  });
  const ended = program.ended.then(() => ({ error: { message: "the browser has ended" } }));

  /** Fails the calls of a tab that will never answer them. */
  function abandon(message, sessionId) {
    for (const call of waiting.values()) {
      if (call.sessionId === sessionId) call.answer({ error: { message } });
    }
  }

  /** Returns the result of a call. Chromium does not answer every call, so each has a deadline. */
  async function send(method, params, sessionId, limitMs = ANSWER_MS_MAX) {
    const id = ++count;
    const answered = new Promise((answer) => waiting.set(id, { sessionId, answer }));
    input.write(`${JSON.stringify({ id, method, params, sessionId })}\0`);
    try {
      const what = `the answer to ${method} ${JSON.stringify(params).slice(0, 300)}`;
      const { result, error } = await within(limitMs, what, Promise.race([answered, ended]));
      if (error) throw new Error(`${method}: ${error.message}`);
      return result;
    } finally {
      waiting.delete(id);
    }
  }

  /** Opens a tab. It shares its storage with those of the same context. */
  async function tab(context = {}) {
    const { targetId } = await send("Target.createTarget", { url: "about:blank", newWindow: true, ...context });
    const { sessionId } = await send("Target.attachToTarget", { targetId, flatten: true });
    const call = (method, params = {}, limitMs) => send(method, params, sessionId, limitMs);
    const events = [];
    listeners.set(sessionId, (event) => events.push(event));
    for (const domain of ["Page", "Runtime", "Log"]) await call(`${domain}.enable`);
    const loads = () => events.filter((event) => event.method === "Page.loadEventFired").length;
    return {
      call,
      context,
      events,
      close: () => send("Target.closeTarget", { targetId }),
      /**
       * Freezes the page between two of its transactions, as a phone does with a tab in the background. A payment releases
       * the journal and its log while it is sent, so this waits for both.
       */
      async freeze() {
        await this.run(() =>
          new Promise((resolve) => {
            indexedDB.open("timecoin").onsuccess = ({ target: { result } }) => {
              const look = () => {
                const transaction = result.transaction(["files", "locks"], "readwrite");
                const locks = transaction.objectStore("locks").getAllKeys();
                const isWriting = () => locks.result.some((path) => /\/lock$|\/entries\//.test(path));
                transaction.oncomplete = () => isWriting() ? look() : resolve(result.close());
              };
              look();
            };
          })
        );
        await call("Page.setWebLifecycleState", { state: "frozen" });
      },
      /** Loads a page, or reloads the present one. */
      async open(url) {
        // A visit to the present URL would keep the state of its history entry.
        if (url && url === await this.run(() => location.href)) {
          await this.open(url === "about:blank" ? "data:," : "about:blank");
        }
        const before = loads();
        const { loaderId } = await (url ? call("Page.navigate", { url }) : call("Page.reload"));
        // A change of the fragment loads nothing.
        if (loaderId || !url) await until(`the page ${url}`, () => loads() > before);
      },
      /** Runs a function in the page. Its arguments and its result travel as JSON. */
      async run(code, ...args) {
        const expression = `(${code})(...${JSON.stringify(args)})`;
        const answer = await call("Runtime.evaluate", { expression, awaitPromise: true, returnByValue: true });
        assert.ok(!answer.exceptionDetails, answer.exceptionDetails?.exception?.description);
        return answer.result.value;
      },
    };
  }
  return { tab, context: () => send("Target.createBrowserContext", {}), kill: program.kill };
}
