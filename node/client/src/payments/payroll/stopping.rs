//! Rules out the unpaid rows of a list.
//!
//! Until the list has begun, one cancellation spends its own coin, which every first part needs. Afterwards it takes the
//! coins of all unpaid rows, since any copy may have signed a part for them. Rows with ids of their own always lose
//! their coins, since other lists may have them too.

use super::progress::lines;
use super::tally::Stray;
use super::{Progress, Row};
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
        let needs_rows = (self.has_begun || self.tally.is_named()) && prices.has_coins;
        let is_enough = |is_enough: &bool| *is_enough || !needs_rows;
        if self.was_stopped || self.cancellations.values().any(is_enough) {
            return Ok(Vec::new());
        }
        if !needs_rows {
            return Ok(vec![order(std::slice::from_ref(id))]);
        }
        let names = Vec::from_iter(self.opening().into_iter().chain(self.open_ids()?.into_iter().map(|(_, id, _)| id)));
        let mut orders = Vec::from_iter(names.chunks(prices.rows_max()).map(order));
        // An attempt may pay rows that the list no longer has.
        if orders.is_empty() && !self.live.is_empty() {
            orders.push(order(&[]));
        }
        Ok(orders)
    }

    /// Fails if a row seems unpaid only because a copy has paid it with other contents. The user would pay it again.
    fn ensure_rest_is_unpaid(&self) -> Result<(), Error> {
        let tally = &self.tally;
        let may_be_paid = |(at, row): &(usize, &Row)| {
            let is_its = |stray: &Stray| match stray.row {
                Some(paid) => paid == *at,
                None => !tally.is_named() && *stray.output.lock.owner() == row.to,
            };
            tally.strays.iter().any(is_its)
        };
        let changed = Vec::from_iter(tally.unpaid().filter(may_be_paid).map(|(_, row)| row.line));
        if changed.is_empty() {
            return Ok(());
        }
        Err(Error::Limit(format!(
            "the list is stopped, but a copy of the wallet may have paid {} with other contents\nnext: \
             `time-cli status --id {} --list FILE` with that copy's list tells which rows are unpaid",
            lines(changed.into_iter()),
            crate::text::quoted(&tally.id)
        )))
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
            let Some(order) = orders.pop() else {
                self.files.end().await?;
                return self.ensure_rest_is_unpaid().map(|()| None);
            };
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
