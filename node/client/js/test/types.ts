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
