//! The coins and prices that a wallet remembers, so that a payment need not ask for them.
//!
//! They are guesses: a copy of the wallet may have spent a coin, and the fee rate may have risen. The entry of a coin is
//! empty once a payment of this journal has spent it, until the log is full, so that a node's older answer cannot bring
//! the coin back.

use super::log::{Entries, below};
use super::{Journal, Open};
use crate::Paid;
use crate::codec::from_hex;
use crate::keys::{Coin, largest_after};
use serde_json::Value;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::transaction::{Input, Lock, OutPoint};

const COIN: &str = "coin/";
const PRICES: &str = "prices";
/// Number of the largest coins that are remembered. Each log begins with them.
const COINS_MAX: usize = 256;

/// The prices that a node has stated.
#[derive(Clone, Copy)]
pub(crate) struct Prices {
    pub(crate) rule_set: u32,
    pub(crate) fee_rate: u64,
    /// The date of the statement, in milliseconds since 1970 UTC.
    pub(crate) time_ms: u64,
}

fn name(coin: &OutPoint) -> String {
    format!("{COIN}{coin}")
}

fn text(input: Input, owner: Owner) -> Value {
    hex::encode(encode(&(input, owner))).into()
}

fn is_spent(entries: &Entries, coin: &OutPoint) -> bool {
    entries.get(&name(coin)).is_some_and(|text| text == "")
}

impl Journal {
    /// Adds the coins that a final payment has spent to some changes, and the change that follows its `payees`.
    pub(super) fn note_change(&self, paid: &Paid, payees: usize, changes: &mut Entries) {
        for coin in paid.body.outpoints().filter(|coin| !coin.is_id()) {
            changes.insert(name(coin), "".into());
        }
        // The change of an earlier call may have been spent long ago.
        for (index, output) in (0..).zip(&paid.body.outputs).skip(payees.max(1)).filter(|_| !paid.earlier) {
            let outpoint = OutPoint { txid: paid.txid, index };
            if let Lock::Address(owner) = output.lock
                && !is_spent(&self.log.state().entries, &outpoint)
            {
                changes.insert(name(&outpoint), text(Input { outpoint, amount: output.amount }, owner));
            }
        }
    }
}

impl Open<'_> {
    /// Returns the remembered prices and coins.
    pub(crate) fn purse(&self) -> Option<(Prices, Vec<Coin>)> {
        let entries = &self.journal.log.state().entries;
        let number = |at: usize| entries.get(PRICES)?.get(at)?.as_u64();
        let prices = Prices { rule_set: number(0)?.try_into().ok()?, fee_rate: number(1)?, time_ms: number(2)? };
        let coin = |(Input { outpoint, amount }, owner)| Coin { outpoint, amount, burns: Amount::ZERO, owner };
        Some((prices, below(entries, COIN).filter_map(|(_, text)| from_hex(text)).map(coin).collect()))
    }

    /// Returns whether a recent payment of this journal has spent a coin.
    pub(crate) fn has_spent(&self, coin: &OutPoint) -> bool {
        is_spent(&self.journal.log.state().entries, coin)
    }

    /// Returns the changes by which a node's answer replaces the purse.
    pub(crate) fn refill(&self, prices: Prices, mut coins: Vec<Coin>) -> Entries {
        let entries = &self.journal.log.state().entries;
        let mut changes = Entries::new();
        coins.retain(|coin| coin.burns == Amount::ZERO && !is_spent(entries, &coin.outpoint));
        let mut listed = Entries::new();
        for coin in largest_after(None, &coins).iter().take(COINS_MAX) {
            listed.insert(name(&coin.outpoint), text(coin.input(), coin.owner));
        }
        for (name, text) in entries {
            if name.starts_with(COIN)
                && text.as_str().is_some_and(|text| !text.is_empty())
                && !listed.contains_key(name)
            {
                changes.insert(name.clone(), Value::Null);
            }
        }
        for (name, text) in &listed {
            if entries.get(name).and_then(Value::as_str) != text.as_str() {
                changes.insert(name.clone(), text.clone());
            }
        }
        changes.insert(PRICES.to_owned(), vec![prices.rule_set.into(), prices.fee_rate, prices.time_ms].into());
        changes
    }
}
