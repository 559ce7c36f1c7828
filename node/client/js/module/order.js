// Names the functions of a WebAssembly module so that sorting by name puts similar ones together:
//
//     node order.js FILE
//
// gzip finds repeats only within 32 kB, and Brotli codes near ones in fewer bits, so the order is worth 3 % of a
// download. Each next function is the one that has most in common with the code just before it. This only appends a
// name section, to a module without names and imports; `wasm-opt` moves the functions.

import { Buffer } from "node:buffer";
import { appendFileSync, readFileSync } from "node:fs";
import process from "node:process";

/** Length of the byte sequences (n-grams) by which functions are compared. */
const GRAM_BYTES = 6;
/** Number of functions from which a sequence is too common to say anything. */
const COMMON = 200;
/** Lengths of the preceding code that is compared, in bytes. Near code is in all of them, and so counts most. */
const WINDOWS = [250, 1_000, 4_000, 16_000, 32_000];
const CODE_SECTION = 10;

/** Returns the bodies of a module's functions. @param {Uint8Array} module */
function functionsOf(module) {
  let at = 8;
  /** @returns {number} */
  const readLeb128 = () => module[at] < 128 ? module[at++] : module[at++] - 128 + 128 * readLeb128();
  const readVector = () => {
    const length = readLeb128();
    return module.subarray(at, at += length);
  };
  while (module[at++] !== CODE_SECTION) readVector();
  readLeb128();
  return Array.from({ length: readLeb128() }, readVector);
}

/** Returns, for each function, the lists of the functions that share one of its n-grams. @param {Uint8Array[]} bodies */
function sharedGrams(bodies) {
  /** @type {Map<string, number[]>} */
  const holders = new Map();
  const all = bodies.map((body, index) => {
    const grams = new Set(Array.from(body, (_, at) => body.subarray(at, at + GRAM_BYTES).join()));
    return Array.from(grams, (gram) => {
      const list = holders.get(gram) ?? [];
      list.push(index);
      holders.set(gram, list);
      return list;
    });
  });
  return all.map((lists) => lists.filter((list) => list.length > 1 && list.length < COMMON));
}

/** Returns the indexes of the functions in their new order. @param {Uint8Array[]} bodies */
function order(bodies) {
  const grams = sharedGrams(bodies);
  const totals = grams.map((own) => own.length + 1);
  const scores = bodies.map(() => 0);
  const windows = WINDOWS.map((room) => ({ room, first: 0, counts: new Map() }));
  /** Lets a function enter or leave a window. @param {typeof windows[0]} window @param {number} index @param {1 | -1} step */
  const move = (window, index, step) => {
    window.room -= step * bodies[index].length;
    for (const gram of grams[index]) {
      const before = window.counts.get(gram) ?? 0;
      window.counts.set(gram, before + step);
      if (before === 0 || before + step === 0) gram.forEach((holder) => scores[holder] += step);
    }
  };
  const placed = [];
  while (placed.length < bodies.length) {
    const next = scores.reduce((best, score, at) => score / totals[at] > scores[best] / totals[best] ? at : best, 0);
    placed.push(next);
    scores[next] = -Infinity;
    for (const window of windows) {
      while (window.room < 0) move(window, placed[window.first++], -1);
      move(window, next, 1);
    }
  }
  return placed;
}

/** @type {(number: number) => number[]} */
const leb128 = (number) => number < 128 ? [number] : [number % 128 + 128, ...leb128(number >> 7)];
const vector = (/** @type {number[]} */ bytes) => leb128(bytes.length).concat(bytes);
const text = (/** @type {string} */ string) => vector([...Buffer.from(string)]);

const file = process.argv[2];
const placed = order(functionsOf(readFileSync(file)));
const names = placed.flatMap((_, index) => [...leb128(index), ...text(`f${100_000 + placed.indexOf(index)}`)]);
const functionNames = [1].concat(vector(leb128(placed.length).concat(names)));
appendFileSync(file, Uint8Array.from([0].concat(vector(text("name").concat(functionNames)))));
