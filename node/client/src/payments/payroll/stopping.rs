//! Rules out the unpaid rows of a list.
//!
//! Until the list has begun, one cancellation spends its own coin, which every first part needs. Afterwards it takes the
//! coins of all unpaid rows, since any copy may have signed a part for them.

use super::Progress;
use crate::keys::Draft;
use crate::payments::payer::Prices;
use crate::{Error, Order};
use timecoin_protocol::hash::Txid;

impl Progress<'_> {
    /// Returns a final cancellation of the list.
    pub(crate) fn cancelled_by(&self) -> Option<Txid> {
        self.cancellations.keys().next().copied()
    }

    /// Returns the cancellations that are still needed.
    fn cancellations(&self, options: &Order, prices: &Prices) -> Result<Vec<Order>, Error> {
        let id = &self.tally.id;
        let order = |names: &[String]| Order { part: Some(names.to_vec()), ..Order::cancellation(id, options) };
        let needs_rows = self.has_begun && prices.has_coins;
        let is_enough = |is_enough: &bool| *is_enough || !needs_rows;
        if self.was_stopped || self.cancellations.values().any(is_enough) {
            return Ok(Vec::new());
        }
        if !needs_rows {
            return Ok(vec![order(std::slice::from_ref(id))]);
        }
        let names = Vec::from_iter(self.tally.named_unpaid().map(|(.., name)| name));
        let coins = self.wallet().id_coins(&names)?;
        let open = names.into_iter().zip(coins).filter(|(_, coin)| !self.spent.contains(coin));
        let mut orders =
            Vec::from_iter(Vec::from_iter(open.map(|(name, _)| name)).chunks(prices.rows_max()).map(order));
        // An attempt may pay rows that the list no longer has.
        if orders.is_empty() && !self.live.is_empty() {
            orders.push(order(&[]));
        }
        Ok(orders)
    }

    /// Cancels until receipts show that no unpaid row can be paid. With `draft_bytes_max`, it returns the draft of the
    /// cancellations instead, if any are needed.
    pub(crate) async fn stop(
        &mut self,
        options: &Order,
        draft_bytes_max: Option<usize>,
    ) -> Result<Option<Draft>, Error> {
        let wallet = self.wallet();
        wallet.refuse_forgotten(&self.tally.id).await?;
        self.read_chain().await?;
        let prices = wallet.prices().await?;
        let mut orders = Vec::new();
        loop {
            if self.tally.unpaid_count() == 0 && self.live.is_empty() {
                self.files.end().await?;
                return Err(Error::Limit(format!(
                    "too late: all {} rows of the list are paid",
                    self.tally.paid_count()
                )));
            }
            if orders.is_empty() {
                orders = self.cancellations(options, &prices)?;
                orders.reverse();
            }
            if let Some(bytes_max) = draft_bytes_max.filter(|_| !orders.is_empty()) {
                let draft = wallet.draft_chain(orders.into_iter().rev(), &prices, bytes_max, &mut ()).await?;
                return self.files.save_draft(draft.transactions()).await.map(|()| Some(draft));
            }
            let Some(order) = orders.pop() else { return self.files.end().await.map(|()| None) };
            match wallet.pay_after(None, &order, &prices, &mut ()).await {
                Ok(paid) => {
                    self.note(&paid, true);
                    self.settle().await?;
                    if order.fits(&paid.body) {
                        continue;
                    }
                }
                Err(failure) => self.catch_up(failure.error).await?,
            }
            // A part has won, which changes the rows that are left.
            orders.clear();
        }
    }
}
