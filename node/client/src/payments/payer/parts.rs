//! Prices, pays and drafts orders that follow each other, each from the change of the one before.

use super::funding::reserved;
use super::live::PayFailure;
use super::selection::target;
use super::step::{Observer, Offer, Run};
use super::wallet::Wallet;
use crate::keys::{BuildError, Coin, Draft, check_fee, choose_with, fee_limit, has_id_coin, unsigned};
use crate::payments::order::{Kind, without_change};
use crate::{Error, Order, Paid};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{OutPoint, TransactionBody};

/// Number of rows with id coins in a transaction. They leave room for 55 coins, the longest memo and the largest group.
pub(crate) const ID_COINS_MAX: usize = 200;

/// The present prices and limits.
pub(crate) struct Prices {
    offer: Offer,
    /// Whether orders spend id coins.
    pub(crate) has_coins: bool,
}

impl Prices {
    /// Returns the number of rows or ids that one transaction takes.
    pub(crate) fn rows_max(&self) -> usize {
        // One input is money, and one the list's own coin.
        let with_coins = ID_COINS_MAX.min(self.offer.limits.inputs_max.saturating_sub(2)).max(1);
        if self.has_coins { with_coins } else { crate::keys::PAYEES_MAX }
    }
}

/// Returns the change of a transaction, if it has any.
fn change(txid: Txid, body: &TransactionBody) -> Option<Coin> {
    let index = without_change(body).len();
    let output = body.outputs.get(index)?;
    let outpoint = OutPoint { txid, index: index.try_into().ok()? };
    Some(Coin { outpoint, amount: output.amount, burns: Amount::ZERO, owner: *output.lock.owner() })
}

impl Wallet {
    pub(crate) async fn prices(&self) -> Result<Prices, Error> {
        let has_coins = self.regime().await?.has_coins();
        Ok(Prices { offer: self.coins_and_prices(&[], 1).await?, has_coins })
    }

    fn coins_at(&self, prices: &Prices, order: &Order) -> Result<Vec<OutPoint>, Error> {
        if prices.has_coins { self.id_coins(order.names()) } else { Ok(Vec::new()) }
    }

    /// Returns the fee of an order that one coin pays. Further coins make no list dearer, since each saves the price of
    /// a new output. Fails if the order breaks a limit.
    pub(crate) fn fee_at(&self, prices: &Prices, order: &Order) -> Result<Amount, Error> {
        let outpoint = OutPoint { txid: Txid([0; 32]), index: 0 };
        let ample = Coin { outpoint, amount: Amount(u64::MAX), burns: Amount::ZERO, owner: self.home() };
        let ids = self.coins_at(prices, order)?;
        let target = target(order, &order.outputs, &ids, &prices.offer)?;
        let selection = choose_with(Some(ample), &[], target).map_err(BuildError::from)?;
        let max = order.max_fee.unwrap_or_else(|| fee_limit(selection.bytes, order.outputs.len() + ids.len()));
        if selection.fee > max {
            return Err(BuildError::FeeTooHigh { paid: selection.paid(), fee: selection.fee, max }.into());
        }
        Ok(selection.fee)
    }

    /// Pays an order. If the change of the order `before` suffices, its only call is the one that sends it.
    pub(crate) async fn pay_after(
        &self,
        before: Option<&Paid>,
        order: &Order,
        prices: &Prices,
        observer: &mut impl Observer,
    ) -> Result<Paid, PayFailure> {
        let coin = before.and_then(|paid| change(paid.txid, &paid.body));
        Box::pin(self.pay_from(order, coin.map(|coin| prices.offer.with_only(coin)), observer)).await
    }

    /// Returns one draft for several orders. Each spends the change of the one before as its first coin, so none can be
    /// final before its predecessor. They end early at `bytes_max`, where the coins allow no further one, and after a
    /// change of the rules.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn draft_chain(
        &self,
        mut orders: impl Iterator<Item = Order>,
        prices: &Prices,
        bytes_max: usize,
        observer: &mut impl Observer,
    ) -> Result<Draft, Error> {
        let order = orders.next().ok_or_else(|| Error::internal("a draft has no order"))?;
        let first = self.draft(&order, observer).await?;
        let mut transactions = first.transactions().to_vec();
        let mut remarks = first.remarks;
        let mut taken = reserved(&self.journal.lock().await?);
        taken.extend(transactions.iter().flat_map(|transaction| transaction.body.outpoints()));
        // Ask for coins as if sending everything. The offer for a single payment may have too few for the later parts.
        let all = Order { kind: Kind::Everything, ..order.clone() };
        let run = Run { order: &all, ..self.start(&order).await? };
        let offer = self.offer(&run, None, &taken).await?;
        let mut free = offer.free(&run, &taken);
        let mut bytes = 0;
        for order in orders {
            let Some((last, names)) = transactions.last().zip(remarks.coins.last()) else { break };
            // A byte of a transaction takes two in the file, and a name has some punctuation.
            bytes += last.encoded_len() + names.iter().map(|name| name.len() + 8).sum::<usize>();
            let link = change(last.txid(), &last.body);
            let is_outdated = has_id_coin(&last.body) && !prices.has_coins;
            if link.is_none() || bytes > bytes_max || is_outdated {
                break;
            }
            let ids = self.coins_at(prices, &order)?;
            let Ok(selection) = choose_with(link, &free, target(&order, &order.outputs, &ids, &offer)?) else { break };
            let body = self.body(&order, order.outputs.clone(), &ids, &selection)?;
            check_fee(&body, order.max_fee.unwrap_or_else(|| fee_limit(selection.bytes, body.new_outputs())))?;
            free.retain(|coin| !selection.coins.contains(coin));
            transactions.push(unsigned(body));
            remarks.coins.push(if ids.is_empty() { Vec::new() } else { order.names().to_vec() });
        }
        let mut draft = self.draft_of(transactions);
        draft.remarks = remarks;
        Ok(draft)
    }
}
