//! Drafts a payment of everything whose coins do not fit one transaction.
//!
//! Each transaction pays the payee as many coins as fit. All but the last also leave the smallest possible coin, the
//! *link*, which the next one spends:
//!
//! ```text
//! coins ─► 1 ─ link ─► 2 ─ link ─► 3
//!          │   coins ─►│   coins ─►│
//!          ▼           ▼           ▼
//!        payee       payee       payee
//! ```
//!
//! So the journal needs a record only for the first, and cancelling that one revokes the whole file.

use super::funding::reserved;
use super::selection::target;
use super::wallet::Wallet;
use crate::keys::{BuildError, Coin, Draft, Target, check_fee, choose_all, fee_limit, unsigned};
use crate::{Error, Order};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Transaction};

impl Wallet {
    /// Extends the draft of [`Order::everything`] to all free coins, or to as many as fit `bytes_max`.
    pub(crate) async fn sweep(&self, order: &Order, draft: Draft, bytes_max: usize) -> Result<Draft, Error> {
        let Some(drafted) = draft.transactions().first() else { return Ok(draft) };
        let mut coins = self.coins().await?;
        let offer = self.coins_and_prices(&[], 1).await?;
        let mut open = self.journal.lock().await?;
        let Some(mut record) = open.take(|record| record.is_idle() && record.has(drafted.txid())) else {
            return Err(Error::Busy);
        };
        // If the draft's first coin is already spent, the payment is under way, so leave the draft as it is.
        let Some(anchor) = coins.iter().find(|coin| Some(coin.outpoint) == record.anchor()).copied() else {
            return Ok(draft);
        };
        let held = reserved(&open);
        coins.retain(|coin| *coin != anchor && !held.contains(&coin.outpoint));
        let transactions = self.linked(order, anchor, coins, target(order, &order.outputs, &[], &offer)?, bytes_max)?;
        let [first, _, ..] = transactions.as_slice() else { return Ok(draft) };
        open.save(&mut record, Some(first.clone())).await?;
        Ok(self.draft_of(transactions))
    }

    /// Returns the transactions that spend `first` and then the other coins, from the largest down.
    fn linked(
        &self,
        order: &Order,
        mut first: Coin,
        mut coins: Vec<Coin>,
        last_target: Target<'_>,
        bytes_max: usize,
    ) -> Result<Vec<Transaction>, Error> {
        coins.sort_by_key(|coin| (coin.burns, Reverse((coin.amount, coin.outpoint))));
        let link = Output { amount: Amount(last_target.limits.dust_units), lock: Lock::Address(first.owner) };
        let with_link = [last_target.outputs, &[link]].concat();
        let mut transactions = Vec::new();
        let mut bytes = 0;
        loop {
            let next: Vec<Coin> = coins.iter().take(last_target.limits.inputs_max).copied().collect();
            let mut selection = match choose_all(Some(first), &next, last_target) {
                Ok(selection) => selection,
                // The remaining coins do not cover their own fee, and stay in the wallet.
                Err(_) if !transactions.is_empty() => return Ok(transactions),
                Err(error) => return Err(BuildError::from(error).into()),
            };
            let has_link = selection.coins.len() <= coins.len() && bytes + selection.bytes < bytes_max;
            let mut outputs = order.outputs.clone();
            if has_link {
                let target = Target { outputs: &with_link, ..last_target };
                match choose_all(Some(first), &next, target) {
                    Ok(linking) if linking.paid().units() >= 2 * link.amount.units() => {
                        selection = linking;
                        selection.change = Some(link.amount);
                        outputs.push(link);
                    }
                    // The transactions form a chain: each spends a minimal output (the link) of the one before, so that
                    // cancelling the first revokes all. These coins cannot fund both a link and a payment above the
                    // dust limit, so make this transaction the last.
                    _ => {}
                }
            }
            let body = self.body(order, outputs, &[], &selection)?;
            check_fee(&body, order.max_fee.unwrap_or_else(|| fee_limit(selection.bytes, 0)))?;
            let transaction = unsigned(body);
            let outpoint = OutPoint { txid: transaction.txid(), index: 1 };
            first = Coin { outpoint, amount: link.amount, burns: Amount::ZERO, owner: first.owner };
            transactions.push(transaction);
            if selection.change.is_none() {
                return Ok(transactions);
            }
            bytes += selection.bytes;
            let spent: BTreeSet<OutPoint> = selection.coins.iter().map(|coin| coin.outpoint).collect();
            coins.retain(|coin| !spent.contains(&coin.outpoint));
        }
    }
}
