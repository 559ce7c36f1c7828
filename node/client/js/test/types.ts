// The README's advice, as a program in strict TypeScript would follow it. It is type-checked, and never run.

import { type Order, TimeCoinError, type Wallet } from "timecoin";

export async function payOrAdopt(wallet: Wallet, order: Order) {
  try {
    return await wallet.pay(order);
  } catch (error) {
    if (!(error instanceof TimeCoinError) || error.code !== "paid-by-copy") throw error;
    return await wallet.pay({ ...order, paidBy: error.txid });
  }
}

/** Returns the txid of a payout, or what is known without one. */
export async function outcome(wallet: Wallet, order: Order): Promise<string> {
  try {
    return (await wallet.pay(order)).txid;
  } catch (error) {
    if (error instanceof TimeCoinError && error.code === "id-cancelled") return "unpaid";
    if (error instanceof TimeCoinError && error.code === "id-used") return "unknown";
    throw error;
  }
}

export function publish(wallet: Wallet, maxFee: bigint): Promise<{ ids: number; fee: bigint }> {
  return wallet.publish({ maxFee, feeRate: 1, timeoutMs: 60_000, again: true });
}
