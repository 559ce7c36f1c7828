// Nodes, programs and proxies for the tests. TIMED and TIME_CLI name the programs.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { connect, TIME } from "timecoin";

/** The limit of a wait. The Rust harness kills a test after 120 s of silence, which would hide what it waited for. */
const PATIENCE_MS = 90_000;
/** An address that only receives. */
export const PAYEE = "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3";
/** The directory of the package under test. */
export const PACKAGE = fileURLToPath(new URL(".", import.meta.resolve("timecoin/timecoin.wasm")));

const home = mkdtempSync(join(tmpdir(), "timecoin-js-"));
const children = new Set();
process.env.HOME = home;
process.env.TIME_CLI_STATE_DIR = join(home, "cli");
after(() => Promise.all([...children].map((child) => child.kill())));
// After a failure outside of a test, `after` does not run.
process.on("uncaughtExceptionMonitor", () => children.forEach((child) => child.kill()));
process.on("SIGTERM", () => process.exit(1));
process.on("exit", () => {
  children.forEach((child) => child.kill());
  rmSync(home, { recursive: true, force: true, maxRetries: 10 });
});

export const directory = () => mkdtempSync(join(home, "d"));

/** Returns the result of a promise, or fails after `limitMs`. */
export function within(limitMs, what, promise) {
  // Created now, so that its stack names the test's line.
  const error = new Error(`waited in vain for ${what}`);
  let timer;
  const late = new Promise((_, reject) => (timer = setTimeout(reject, limitMs, error)));
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

/** Returns the first truthy result of `look`. */
export async function until(what, look) {
  for (const end = Date.now() + PATIENCE_MS; Date.now() < end; await sleep(20)) {
    const found = await within(end - Date.now(), what, look());
    if (found) return found;
  }
  assert.fail(`waited in vain for ${what}`);
}

/** Starts a program, which is killed after the tests. `lines` collects its output. */
export function start(program, args, options) {
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"], ...options });
  const lines = [];
  let hasEnded = false;
  const ended = once(child, "close").then(([code]) => (hasEnded = true) && code);
  if (child.stdout) createInterface(child.stdout).on("line", (line) => lines.push(line));
  const handle = {
    child,
    lines,
    ended,
    kill: () => (child.kill("SIGKILL"), ended),
    line: (pattern) =>
      until(`${pattern} from ${program}`, () => {
        const line = lines.find((line) => pattern.test(line));
        assert.ok(line || !hasEnded, `${program} has ended without ${pattern}: ${lines.join("\n")}`);
        return line;
      }),
  };
  children.add(handle);
  return handle;
}

/** Runs the text of a module that may import the package. */
export const script = (code, args = []) =>
  start(process.execPath, ["--input-type=module", "--eval", code, ...args], { cwd: import.meta.dirname });

export const run = async (program, args, options) => (await promisify(execFile)(program, args, options)).stdout;

/** Returns the functions that tests need of a node. */
function network(facts, cliOptions, headers = () => ({})) {
  const cli = async (...args) =>
    JSON.parse(await run(process.env.TIME_CLI, ["--json", "--rpc", facts.rpc, ...cliOptions, ...args]));
  const call = async (method, ...params) => {
    const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method, params });
    return (await (await fetch(facts.rpc, { method: "POST", body, headers: headers() })).json()).result;
  };
  const open = (options) => connect({ rpc: facts.publicRpc ?? facts.rpc, storage: directory(), ...options });
  return Object.assign(facts, {
    cli,
    call,
    connect: open,
    /** Returns the units that an address has or is about to get. */
    async money(address) {
      const { spendable, pending } = await call("getbalance", address);
      return BigInt(spendable + pending);
    },
    address: async () => (await (await open()).createWallet()).address,
    /** Returns a new wallet with 100 TIME, its client, and their storage. */
    async funded(options) {
      const storage = directory();
      const client = await open({ storage, ...options });
      const wallet = await client.createWallet();
      await cli("send", wallet.address, "100");
      assert.equal(await facts.money(wallet.address), 100n * TIME);
      return { client, wallet, storage };
    },
  });
}

/** Starts `timed dev`. */
export async function dev(...args) {
  const data = directory();
  const ports = ["--rpc-port=0", "--metrics-port=0", "--web-port=0"];
  const blocks = args.some((arg) => arg.startsWith("--block-time")) ? [] : ["--block-time=200"];
  const node = start(process.env.TIMED, ["--json", "dev", ...blocks, "--data-dir", data, ...ports, ...args]);
  await node.line(/"event":"payment"/);
  const ready = JSON.parse(await node.line(/"event":"ready"/));
  const { endpoints } = ready;
  const { rpc, web, public_rpc: endpoint } = endpoints.nodes[0];
  return network({ rpc, web, endpoint, page: `${endpoint}/wallet/`, node, ready, genesis: endpoints.genesis_hash }, [
    "--dev",
  ]);
}

/** Starts the first validator of a network, with a password and a public endpoint. */
export async function operated({ name = "shops", validators = 1, change = (text) => text } = {}) {
  const cwd = directory();
  await run(process.env.TIMED, ["init", "--output=net", `--validators=${validators}`, "--block-time=200"], { cwd });
  const genesis = join(cwd, "net/node-1/genesis.toml");
  const description = readFileSync(genesis, "utf8").replace(/^bootstrap = \[[^\]]*\]/m, "");
  writeFileSync(genesis, change(description.replace(/^name = .*/m, `name = "${name}"`)));
  const cookie = join(cwd, "net/node-1/data/rpc.cookie");
  const facts = { cookie, cwd };
  facts.restart = async () => {
    await facts.node?.kill();
    const address = (url) => url ? new URL(url).host : "127.0.0.1:0";
    const ports = {
      "rpc.listen": facts.rpc,
      "rpc.public_listen": facts.publicRpc,
      "metrics.listen": "",
      "web.listen": "",
    };
    const set = Object.entries(ports).map(([key, url]) => `${key}=${address(url)}`);
    const args = [
      "--json",
      "run",
      "--config=net/node-1/config.toml",
      "--listen=/ip4/127.0.0.1/tcp/0",
      "--log-level=error",
    ];
    facts.node = start(process.env.TIMED, [...args, ...set.map((setting) => `--set=${setting}`)], { cwd });
    const ready = JSON.parse(await facts.node.line(/"ready"/));
    Object.assign(facts, { ready, rpc: ready.rpc, publicRpc: ready.public_rpc });
    await until("a current node", async () => (await facts.call("getblockchaininfo"))?.current);
  };
  const headers = () => ({ authorization: `Basic ${btoa(readFileSync(cookie, "utf8").trim())}` });
  network(facts, ["--cookie", cookie, "--mnemonic-file", join(cwd, "net/mnemonic.txt")], headers);
  await facts.restart();
  facts.genesis = await facts.call("getblockhash", 0);
  return facts;
}

/** Serves HTTP on a free port until the tests end, and returns the URL. */
export async function serve(handle) {
  const server = createServer(handle).listen(0, "127.0.0.1");
  await once(server, "listening");
  children.add({ kill: () => (server.close(), server.closeAllConnections()) });
  return `http://127.0.0.1:${server.address().port}`;
}

/**
 * Serves JSON-RPC in front of a node. `lie` gets each call, and a function that returns the honest answer.
 * `onRequest` is awaited before each HTTP request.
 */
export function proxy(rpc, lie = (_, honest) => honest(), onRequest = () => {}) {
  const answer = async (call) => {
    const honest = async () => (await fetch(rpc, { method: "POST", body: JSON.stringify(call) })).json();
    return { ...(await lie(call, honest)), jsonrpc: "2.0", id: call.id };
  };
  return serve(async (request, response) => {
    try {
      const body = JSON.parse(await text(request));
      await onRequest(body);
      const answers = [];
      for (const call of [body].flat()) answers.push(await answer(call));
      response.setHeader("access-control-allow-origin", "*");
      response.end(JSON.stringify(Array.isArray(body) ? answers : answers[0]));
    } catch {
      response.destroy();
    }
  });
}

export const refusal = (reason) => ({ error: { code: -26, message: reason, data: { reason } } });

/** Returns a node that refuses payments and keeps them. */
export const hoarder = (rpc, kept = []) =>
  proxy(rpc, (call, honest) => call.method === "sendandwait" ? (kept.push(call), refusal("pool-full")) : honest());

/** Expects a failure with a code and a part of the message, and returns it. */
export async function fails(promise, code, part = "") {
  const error = await promise.then(
    (value) => assert.fail(`no ${code}, but ${Object.keys(value ?? {})}`),
    (error) => error,
  );
  assert.equal(error.code, code, error.stack);
  assert.ok(error.message.includes(part), error.message);
  return error;
}
