//! Prices and drafts the parts of a list ahead of their turn.

use super::funding::{Offer, reserved, target};
use super::step::Run;
use super::wallet::Wallet;
use crate::keys::{BuildError, Coin, check_fee, choose_with, fee_limit, unsigned};
use crate::payments::order::Kind;
use crate::{Error, Order};
use std::collections::BTreeSet;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{OutPoint, Transaction};

/// The present prices and limits.
pub(crate) struct Prices(Offer);

impl Prices {
    /// Returns the fee of an order that one coin pays. Further coins make no list dearer, since each saves the price of
    /// a new output. Fails if the order breaks a limit.
    pub(crate) fn fee(&self, order: &Order) -> Result<Amount, Error> {
        let outpoint = OutPoint { txid: Txid([0; 32]), index: 0 };
        let ample = Coin { outpoint, amount: Amount(u64::MAX), burns: Amount::ZERO, owner: Owner([0; 20]) };
        let selection =
            choose_with(Some(ample), &[], target(order, &order.outputs, &self.0)?).map_err(BuildError::from)?;
        let max = order.max_fee.unwrap_or_else(|| fee_limit(selection.bytes, order.outputs.len()));
        if selection.fee > max {
            return Err(BuildError::FeeTooHigh { paid: selection.paid(), fee: selection.fee, max }.into());
        }
        Ok(selection.fee)
    }
}

/// Returns the change of an order's transaction, if it has any.
fn change(transaction: &Transaction, payees: usize) -> Option<Coin> {
    let output = transaction.body.outputs.get(payees)?;
    let outpoint = OutPoint { txid: transaction.txid(), index: payees.try_into().ok()? };
    Some(Coin { outpoint, amount: output.amount, burns: Amount::ZERO, owner: *output.lock.owner() })
}

impl Wallet {
    pub(crate) async fn prices(&self) -> Result<Prices, Error> {
        Ok(Prices(self.coins_and_prices(&[], 1).await?))
    }

    /// Returns unsigned transactions for the orders after `order`, whose draft is `first`. Each spends the change of the
    /// one before as its first coin. They end early at `bytes_max`, and where the coins allow no further one.
    pub(crate) async fn successors(
        &self,
        order: &Order,
        first: &Transaction,
        orders: impl Iterator<Item = Order>,
        bytes_max: usize,
    ) -> Result<Vec<Transaction>, Error> {
        let mut taken: BTreeSet<OutPoint> = reserved(&self.journal.lock().await?);
        taken.extend(first.body.outpoints());
        // Ask for coins as if sending everything. The offer for a single payment may have too few for the later parts.
        let all = Order { kind: Kind::Everything, ..order.clone() };
        let run = Run { order: &all, ..self.start(order).await? };
        let offer = self.offer(&run, None, &taken).await?;
        let mut free = offer.free(&run, &taken);
        let mut link = change(first, order.outputs.len());
        let mut transactions = Vec::new();
        let mut bytes = first.encoded_len();
        for order in orders {
            if link.is_none() || bytes > bytes_max {
                break;
            }
            let Ok(selection) = choose_with(link, &free, target(&order, &order.outputs, &offer)?) else { break };
            let body = self.body(&order, order.outputs.clone(), &selection)?;
            check_fee(&body, order.max_fee.unwrap_or_else(|| fee_limit(selection.bytes, body.new_outputs())))?;
            free.retain(|coin| !selection.coins.contains(coin));
            let transaction = unsigned(body);
            bytes += selection.bytes;
            link = change(&transaction, order.outputs.len());
            transactions.push(transaction);
        }
        Ok(transactions)
    }
}
