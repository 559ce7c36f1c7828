// A network and the programs of example/x402, for its tests and its measurement.

import { join } from "node:path";
import process from "node:process";
import { pathToFileURL } from "node:url";
import { dev, directory, PACKAGE, serve, start } from "./support.js";

export const EXAMPLE = join(PACKAGE, "example/x402");
export const { Payer } = await import(pathToFileURL(join(EXAMPLE, "payer.js")));
export const { fromHeader, memoOf, toHeader } = await import(pathToFileURL(join(EXAMPLE, "protocol.js")));
/** The price of the sellers, in units. */
export const PRICE = 1_000_000n;
export const net = await dev("--validators=1", "--block-time=1000");

/** Starts a server of the example. `restart` kills it, and starts it on its port again, with other arguments if given. */
export async function server(program, args, variables) {
  const env = { ...process.env, RPC: net.rpc, HOME: directory(), ...variables };
  const runs = [];
  const self = {
    home: env.HOME,
    kill: () => runs.at(-1)?.kill(),
    async restart(others = args) {
      await self.kill();
      // Each run has another working directory, which must not matter.
      runs.push(start(program, [...others, self.url ? new URL(self.url).port : "0"], { env, cwd: directory() }));
      self.url = (await runs.at(-1).line(/^serving /)).slice("serving ".length);
    },
    /** Ends the server, and returns how often it has worked. Only then is all its output there. */
    async finish() {
      await self.kill();
      return runs.flatMap((run) => run.lines).filter((line) => line.startsWith("working ")).length;
    },
  };
  await self.restart();
  return self;
}

export const facilitator = (variables) => server(process.execPath, [join(EXAMPLE, "facilitator.js")], variables);
export const sellerArguments = (
  to,
  facilitator,
  price = "0.01",
) => [join(EXAMPLE, "seller.js"), to, price, facilitator];
export const seller = (to, facilitator) => server(process.execPath, sellerArguments(to, facilitator));

/** Returns a payer with 100 TIME. */
export async function payer(options) {
  const { client, wallet } = await net.funded(options);
  return new Payer(client, wallet);
}

/** Serves HTTP in front of `target`. `around` gets each request with its body, and a function that passes it on. */
export function relay(target, around) {
  return serve(async (request, response) => {
    try {
      const body = request.method === "POST" ? (await request.toArray()).join("") : undefined;
      const isPassed = ([name]) => /^(payment-|idempotency-|content-type)/.test(name);
      const headers = Object.entries(request.headers).filter(isPassed);
      const pass = () => fetch(target + request.url, { method: request.method, headers, body });
      const answer = await around({ url: request.url, headers: request.headers, body }, pass);
      response.writeHead(answer.status, Object.fromEntries([...answer.headers].filter(isPassed)));
      response.end(await answer.text());
    } catch {
      response.destroy();
    }
  });
}

/** Pays for a URL without asking for its answer, and returns the payment's message. */
export async function prepay(payer, url, changes) {
  const accepted = await payer.offer(url);
  const secret = (crypto.randomUUID() + crypto.randomUUID()).replaceAll("-", "");
  const order = { id: crypto.randomUUID(), to: accepted.payTo, amount: PRICE, memo: memoOf(secret), ...changes };
  return { x402Version: 2, accepted, payload: { txid: (await payer.wallet.pay(order)).txid, secret } };
}

/** Presents a payment. Returns the number that it has bought, or the reason of the refusal, or else the status. */
export async function present(url, payment, changes) {
  const message = { ...payment, payload: { ...payment.payload, ...changes } };
  const response = await fetch(url, { headers: { "payment-signature": toHeader(message) } });
  const { number } = await response.json();
  return number ?? fromHeader(response.headers.get("payment-response"))?.errorReason ?? `status ${response.status}`;
}

export const tenTimes = (call) => Promise.all(Array.from({ length: 10 }, (_, at) => call(at)));
