// Functions that need no node, and the package itself.

import { Buffer } from "node:buffer";
import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { text } from "node:stream/consumers";
import { brotliCompressSync, gzipSync } from "node:zlib";
import * as timecoin from "timecoin";
import { dev, directory, fails, PACKAGE, PAYEE, run, script, serve, start } from "./support.js";

const { checkWebhook, createRequest, deriveAddresses, formatAmount, parseAmount, parseRequest, TIME } = timecoin;

test("the phrases of BIP-39's vectors give the addresses of time-cli", async () => {
  const phrases = [
    `${"abandon ".repeat(11)}about`,
    "legal winner thank year wave sausage worth useful legal winner thank yellow",
    `${"abandon ".repeat(23)}art`,
  ];
  for (const [at, network] of ["mainnet", "testnet", "devnet"].entries()) {
    const cwd = directory();
    writeFileSync(join(cwd, "phrase"), phrases[at], { mode: 0o600 });
    const cli = (line) => run("sh", ["-c", `"$TIME_CLI" --keystore w.json --passphrase-file phrase ${line}`], { cwd });
    await cli(`wallet import --network ${network} --phrase-file phrase`);
    const first = (await cli("address")).trim();
    // The node is only asked which addresses are used.
    const rpc = await serve((_, response) => response.writeHead(404).end());
    const further = (await cli(`--rpc ${rpc} address new --after 1 --count 2`)).trim().split("\n");
    assert.deepEqual(await deriveAddresses(phrases[at], { network, count: 3 }), [first, ...further]);
  }
  await fails(deriveAddresses(phrases[0], { network: "devnet", count: 1e9 }), "invalid-input", "10000");
  await fails(deriveAddresses(timecoin.DEV_PHRASE, { network: "mainnet" }), "invalid-input", "is public");
});

test("amounts are exact", async () => {
  const pairs = [["0", 0n], ["100", 100n * TIME], ["0.00000001", 1n], ["184467440737.09551615", 2n ** 64n - 1n]];
  for (const [text, units] of pairs) {
    assert.deepEqual([formatAmount(units), await parseAmount(` ${text}\n`)], [text, units]);
  }
  assert.equal(formatAmount(-150_000_000n), "-1.5");
  assert.throws(() => formatAmount(1.5), { code: "invalid-input" });
  for (const wrong of ["1,250", "1e3", "0.000000001", "", 1.5]) await fails(parseAmount(wrong), "invalid-input");
});

test("a link reads as it was written", async () => {
  const fields = { to: PAYEE, amount: 2n ** 53n + 1n, reference: "a&b#c", label: '{"$units":"5"} é' };
  const { expires, ...read } = await parseRequest(await createRequest({ ...fields, lifetimeSeconds: 900 }));
  assert.deepEqual(read, { ...fields, network: "devnet" });
  assert.ok(expires > Date.now() && expires <= Date.now() + 900_000);
  assert.ok((await parseRequest(`timecoin:${PAYEE}?time=1&exp=${2n ** 64n - 1n}`)).expires > Date.now());
  await fails(createRequest({ to: PAYEE, amount: NaN }), "invalid-input", "bigint");
  await fails(parseRequest(PAYEE), "invalid-input", "begins with timecoin:");
});

// Regression test: 22 prefixes of this link asked for another amount or reference.
test("no cut of a link reads as another amount, or without its reference", async () => {
  const fields = { to: PAYEE, amount: 1_250_000_000n, reference: "order-17" };
  const link = await createRequest({ ...fields, label: "Tea shop", lifetimeSeconds: 900 });
  for (let length = 0; length <= link.length; length += 1) {
    const { amount = null, reference = "" } = await parseRequest(link.slice(0, length)).catch(() => ({}));
    assert.ok(["null ", "1250000000 order-17"].includes(`${amount} ${reference}`), link.slice(0, length));
  }
  await fails(parseRequest(link.slice(0, link.indexOf("-17"))), "invalid-input", "was cut off or changed");
});

test("a webhook of time-cli is accepted, and a changed or old one is not", async () => {
  const net = await dev("--validators=1");
  const cwd = directory();
  const key = Buffer.alloc(32, 7);
  const secret = `whsec_${key.toString("base64")}\n`;
  writeFileSync(join(cwd, "secret"), secret, { mode: 0o600 });
  const { txid } = await net.cli("send", PAYEE, "2", "--memo", "order-17");
  const { body, headers } = await new Promise((resolve) =>
    serve(async (request) => resolve({ body: await text(request), headers: request.headers })).then((url) => {
      const args = [
        "--rpc",
        net.rpc,
        "watch",
        PAYEE,
        "--progress=p",
        "--from=1",
        "--secret-file=secret",
        "--webhook",
        url,
      ];
      start(process.env.TIME_CLI, args, { cwd, stdio: "ignore" });
    })
  );
  const payment = await checkWebhook({ body: Buffer.from(body), headers: new Headers(headers), secret });
  assert.deepEqual([payment.txid, payment.amount, payment.reference], [txid, 2n * TIME, "order-17"]);

  const old = createHmac("sha256", key).update(`${payment.id}.1000.${body}`).digest("base64");
  const wrong = [
    [{ body: body.replace("200000000", "900000000") }, "signature"],
    [{ secret: Buffer.alloc(32, 8).toString("base64") }, "signature"],
    [{ headers: { ...headers, "webhook-signature": "v1," } }, "signature"],
    [{ headers: {} }, "no header"],
    [
      { headers: { "Webhook-Id": payment.id, "webhook-timestamp": "1000", "webhook-signature": `v1,x v1,${old}` } },
      "replay",
    ],
  ];
  for (const [change, part] of wrong) {
    await fails(checkWebhook({ body, headers, secret, ...change }), "invalid-webhook", part);
  }
  await fails(checkWebhook({ body: JSON.parse(body), headers, secret }), "invalid-input", "parsing");
  await fails(checkWebhook({ body, headers, secret: "" }), "invalid-input", "24 bytes");
});

test("a module that cannot be loaded is named, and the caller can pass it", async () => {
  const code = `
    import { readFileSync } from "node:fs";
    import { load, parseAmount } from "timecoin";
    console.log(await load(new Response("", { status: 404 })).catch((error) => error.code));
    await load(new Response(readFileSync(process.argv[1])));
    console.log(await parseAmount("1"));`;
  const program = script(code, [join(PACKAGE, "timecoin.wasm")]);
  assert.deepEqual([await program.ended, program.lines], [0, ["module", "100000000n"]]);
});

test("a bundle that has lost the module's URL is told to pass the module", async () => {
  // A bundler that makes a classic script leaves `import.meta` empty.
  const cwd = directory();
  const bundle = readFileSync(join(PACKAGE, "src/browser.js"), "utf8");
  writeFileSync(join(cwd, "package.json"), '{"type": "module"}');
  writeFileSync(join(cwd, "browser.js"), bundle.replace("import.meta.url", "undefined"));
  await fails((await import(join(cwd, "browser.js"))).parseAmount("1"), "module", "pass it to load()");
});

test("the package has its licences, and those of its libraries", () => {
  assert.match(readFileSync(join(PACKAGE, "LICENSE-MIT"), "utf8"), /Permission is hereby granted/);
  assert.match(readFileSync(join(PACKAGE, "LICENSE-APACHE"), "utf8"), /Apache License/);
  assert.match(readFileSync(join(PACKAGE, "NOTICES.txt"), "utf8"), /^curve25519-dalek .*BSD-3-Clause/m);
});

test("the package exports what it declares, and is as small as its README says", (t) => {
  const declared = readFileSync(join(PACKAGE, "index.d.ts"), "utf8").matchAll(
    /^export (?:const|class|function) (\w+)/gm,
  );
  assert.deepEqual(Object.keys(timecoin), [...declared].map((match) => match[1]).sort());
  // The nodes serve no other file of `src`, so the tests in a browser show that these two suffice.
  const files = ["timecoin.wasm", "src/browser.js"].map((name) => readFileSync(join(PACKAGE, name)));
  const size = (compress) => files.reduce((sum, file) => sum + compress(file).length, 0);
  const gzip = size((file) => gzipSync(file, { level: 9 }));
  const brotli = size(brotliCompressSync);
  t.diagnostic(`a browser loads ${gzip} bytes with gzip, and ${brotli} with Brotli`);
  assert.ok(gzip < 400_000 && brotli <= 350_000);
});
