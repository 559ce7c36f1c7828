// Runs an instance of `timecoin.wasm`, which holds all rules, and carries out its effects.
//
// The module does no I/O. Each event is one turn, which returns effects: requests, storage operations, timers and
// results. The answer to an effect is a further event. `src/bridge/` of the Rust crate is the other half.

import { describe, errorOf, invalid, TimeCoinError } from "./error.js";

/**
 * A tree of small text files. A change is durable when its promise resolves.
 * @typedef {object} Store
 * @property {(path: string, offset: number) => Promise<Uint8Array | null> | Uint8Array | null} read From a byte on.
 * @property {(path: string, text: string) => Promise<void>} write Creates or replaces a file atomically.
 * @property {(path: string, text: string) => Promise<void>} append Creates the file if necessary.
 * @property {(path: string) => Promise<void>} remove
 * @property {(path: string) => Promise<string[]> | string[]} list
 * @property {(path: string) => Promise<Release | null>} lock Fails with `null` if any process or tab holds the lock.
 *
 * @typedef {() => Promise<void>} Release
 * @typedef {{ status: number, retryAfter?: number, body: Uint8Array | string }} Answer
 * @typedef {(request: string, signal: AbortSignal) => Promise<Answer>} Post
 * @typedef {{ nodes: Post[], store: Store, onNotice?: (text: string) => void }} World
 * @typedef {{ kind: string, id: number, target: any, value: any }} Effect
 * @typedef {{ memory: WebAssembly.Memory, buffer(length: number): number, turn(): number }} Exports
 */

/** The answer about a file that is missing, or claimed by another. */
const ABSENT = { status: 404, body: "" };
const DONE = { status: 200, body: "" };

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Returns arguments as JSON. `JSON.stringify` alone would turn `NaN` into an absent value.
 * @param {object} args
 */
function encode(args) {
  try {
    return JSON.stringify(args, function (key, value) {
      if (this[key] instanceof Date) return { $date: +this[key] };
      if (typeof value === "bigint") return { $units: String(value) };
      const isLost = typeof value === "number" ? !Number.isFinite(value) : /function|symbol/.test(typeof value);
      return isLost ? {} : value;
    });
  } catch (error) {
    throw invalid(`an argument is not plain data: ${describe(error)}`);
  }
}

/**
 * @param {string} _
 * @param {any} value
 */
function revive(_, value) {
  if (value?.$units !== undefined) return BigInt(value.$units);
  return value?.$date === undefined ? value : new Date(Math.min(value.$date, 8.64e15));
}

export class Core {
  /** @type {Exports} */
  #exports;
  /** @type {World | undefined} */
  #world;
  #lastCall = 0;
  /** @type {Map<number, (effect: Effect) => void>} The receiver of each running call's values and result. */
  #calls = new Map();
  /** @type {Map<number, () => void>} The function that stops each request and timer, and releases each claim. */
  #stops = new Map();
  /** @type {Promise<unknown>} The last storage operation. They take effect in the order of their effects. */
  #storing = Promise.resolve();
  /** @type {TimeCoinError | undefined} */
  #crash;

  /**
   * @param {WebAssembly.Instance} instance
   * @param {World} [world] Calls without a node need none.
   */
  constructor(instance, world) {
    this.#exports = /** @type {Exports} */ (instance.exports);
    this.#world = world;
  }

  /** Whether the instance has trapped, so that all further calls fail. */
  get hasFailed() {
    return this.#crash !== undefined;
  }

  /**
   * Runs a call that yields nothing.
   * @param {string} method
   * @param {{ signal?: AbortSignal, [name: string]: unknown }} args
   * @returns {Promise<any>}
   */
  async call(method, args) {
    return (await this.iterate(method, args).next()).value;
  }

  /**
   * Runs a call. It goes on after a value only when the next one is asked for.
   * @param {string} method
   * @param {{ signal?: AbortSignal, [name: string]: unknown }} args
   * @returns {AsyncGenerator<any, any>}
   */
  async *iterate(method, { signal, ...args }) {
    if (signal != null && !(signal instanceof AbortSignal)) throw invalid("`signal` must be an AbortSignal");
    signal?.throwIfAborted();
    const json = encode(args);
    const id = ++this.#lastCall;
    /** @type {Effect[]} */
    const inbox = [];
    let wake = () => {};
    const stop = () => {
      if (this.#calls.delete(id)) this.#turn({ event: "abort", id });
      wake();
    };
    this.#calls.set(id, (effect) => {
      inbox.push(effect);
      wake();
    });
    signal?.addEventListener("abort", stop);
    try {
      this.#turn({ event: "call", id, method }, json);
      while (true) {
        if (inbox.length === 0 && !signal?.aborted) await new Promise((resolve) => (wake = () => resolve(null)));
        const effect = inbox.shift();
        // A result counts as reported, so an abort that comes with it must not hide it.
        if (effect?.kind === "return") return effect.value;
        if (effect?.kind === "throw") throw errorOf(effect.value);
        if (!effect || signal?.aborted) throw signal?.reason;
        yield effect.value;
        this.#answer(effect.id, DONE);
      }
    } finally {
      signal?.removeEventListener("abort", stop);
      stop();
      // The caller may exit or retry at once, so the records are written and released first.
      await this.#storing;
    }
  }

  /**
   * @param {object} head
   * @param {Uint8Array | string} [payload]
   */
  #turn(head, payload = "") {
    for (const effect of this.#exchange(head, payload)) this.#perform(effect);
  }

  /**
   * Hands an event to the module, and returns the effects. After a trap, they end all that is running.
   * @param {object} head
   * @param {Uint8Array | string} payload
   * @returns {Effect[]}
   */
  #exchange(head, payload) {
    // No key depends on the seed.
    const seed = Math.floor(Math.random() * Number.MAX_SAFE_INTEGER);
    const clocks = { now: Math.max(Date.now(), 0), uptime: Math.floor(performance.now()), seed };
    const first = encoder.encode(`${JSON.stringify({ ...head, ...clocks })}\n`);
    const second = typeof payload === "string" ? encoder.encode(payload) : payload;
    const { memory, buffer, turn } = this.#exports;
    /** @param {number} length */
    const view = (length) => {
      // The call may grow the memory, so it comes first.
      const address = buffer(length) >>> 0;
      return new Uint8Array(memory.buffer, address, length);
    };
    try {
      if (this.#crash) throw this.#crash;
      const input = view(first.length + second.length);
      input.set(first);
      input.set(second, first.length);
      const effects = decoder.decode(view(turn()));
      // A reviver makes parsing slow, and most turns have nothing for it.
      return JSON.parse(effects, effects.includes('"$') ? revive : undefined);
    } catch (error) {
      const value = (this.#crash ??= new TimeCoinError("module", `the module has failed: ${describe(error)}`));
      return [
        ...[...this.#stops.keys()].map((id) => ({ kind: "drop", id, target: null, value: null })),
        ...[...this.#calls.keys()].map((id) => ({ kind: "throw", id, target: null, value })),
      ];
    }
  }

  /**
   * @param {number} id
   * @param {Answer} answer
   */
  #answer(id, { body, ...head }) {
    this.#turn({ event: "answer", id, ...head }, body);
  }

  /**
   * @param {number} id
   * @param {Promise<Answer>} answer
   */
  #answerLater(id, answer) {
    return answer.then(
      (value) => this.#answer(id, value),
      (error) => this.#turn({ event: "failed", id }, describe(error)),
    );
  }

  /** @param {Effect} effect */
  #perform(effect) {
    const { kind, id, target, value } = effect;
    const world = /** @type {World} */ (this.#world);
    if (kind === "return" || kind === "throw") {
      this.#calls.get(id)?.(effect);
      this.#calls.delete(id);
    } else if (kind === "yield") {
      this.#calls.get(target)?.(effect);
    } else if (kind === "notice") {
      // The callback may throw, or call the client, and neither may happen in the middle of these effects.
      queueMicrotask(() => world.onNotice?.(value));
    } else if (kind === "drop") {
      this.#stops.get(id)?.();
      this.#stops.delete(id);
    } else if (kind === "sleep") {
      const timer = setTimeout(() => this.#answer(id, DONE), value);
      this.#stops.set(id, () => clearTimeout(timer));
    } else if (kind === "post") {
      const [node, timeoutMs] = target;
      const request = new AbortController();
      const timer = setTimeout(() => request.abort(new Error("timed out")), timeoutMs);
      let isOver = false;
      this.#stops.set(id, () => {
        clearTimeout(timer);
        // An abort takes a fifth of a millisecond, even when nothing is left to stop.
        if (!isOver) request.abort();
      });
      const answer = world.nodes[node](value, request.signal);
      this.#answerLater(id, answer.then((whole) => (isOver = true, whole)));
    } else if (kind === "claim") {
      this.#claim(world.store, effect);
    } else {
      this.#answerLater(id, this.#inOrder(() => useStore(world.store, effect)));
    }
  }

  /**
   * @param {Store} store
   * @param {Effect} effect Its value says whether the file may be missing.
   */
  #claim(store, { id, target, value }) {
    /** @type {Release | null} */
    let release = null;
    this.#stops.set(id, () => this.#inOrder(async () => await release?.()));
    const claim = async () => {
      release = await store.lock(target);
      return release && (value || (await store.read(target, Infinity)) !== null) ? DONE : ABSENT;
    };
    this.#answerLater(id, this.#inOrder(claim));
  }

  /**
   * @template T
   * @param {() => Promise<T>} operation
   */
  #inOrder(operation) {
    const result = this.#storing.then(operation);
    this.#storing = result.catch(() => {});
    return result;
  }
}

/**
 * @param {Store} store
 * @param {Effect} effect
 * @returns {Promise<Answer>}
 */
async function useStore(store, { kind, target, value }) {
  if (kind === "read") {
    const body = await store.read(target, value);
    return body === null ? ABSENT : { ...DONE, body };
  }
  if (kind === "list") return { ...DONE, body: (await store.list(target)).join("/") };
  await store[/** @type {"write" | "append" | "remove"} */ (kind)](target, value);
  return DONE;
}
