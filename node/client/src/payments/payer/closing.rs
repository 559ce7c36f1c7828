//! Cancels an id, and reports its state.
//!
//! A cancellation is one more attempt in the id's record. It spends the id's coin, and the first coin of any attempt
//! that has none, so exactly one of them becomes final.

use super::ids::{begins_list, row_of};
use super::wallet::Wallet;
use crate::chain::ids::IdUse;
use crate::chain::sending::is_cancellation;
use crate::{Error, Observer, Order, Paid, Remedy};
use std::sync::Arc;
use timecoin_protocol::hash::Txid;

impl Wallet {
    /// Returns the state of an id that names one payment, and whether a list has begun under it. Nothing is written.
    pub(crate) async fn id_use(&self, id: &str) -> Result<(IdUse, bool), Error> {
        let open = self.journal.peek().await?;
        if let Some(done) = open.payment_of_id(id).await? {
            let is_list = open.has_parts(id).await?;
            return Ok((IdUse::Final(Arc::new(done.paid.clone())), is_list && !is_cancellation(&done.paid.body)));
        }
        let record = open.records.iter().find(|record| record.facts.id.as_deref() == Some(id));
        let proved = match record {
            Some(record) if record.paid().is_none() && !record.is_foreign => self.chain.winner(record.live()).await,
            record => record.and_then(|record| record.paid()),
        };
        if let Some(paid) = proved {
            return Ok((IdUse::Final(Arc::new(paid)), false));
        }
        let coins = if self.regime().await?.has_coins() { self.id_coins(&[id.to_owned()])? } else { Vec::new() };
        let used = if coins.is_empty() { None } else { self.id_uses(&coins).await?.pop() };
        Ok(match (used, coins.first(), record.and_then(|record| record.live().last())) {
            (Some(IdUse::Final(paid)), Some(coin), _) => {
                (IdUse::Final(Arc::new(row_of(&paid, *coin))), begins_list(&paid.body, *coin))
            }
            (None | Some(IdUse::Unspent), _, Some(attempt)) => (IdUse::Pending(attempt.txid()), false),
            (used, ..) => (used.unwrap_or(IdUse::Unspent), false),
        })
    }

    /// Fails if an attempt without the id's coin was forgotten, and has paid the id or still can.
    pub(crate) async fn refuse_forgotten(&self, id: &str) -> Result<(), Error> {
        let open = self.journal.peek().await?;
        for attempt in open.forgotten(id).await? {
            let only = std::slice::from_ref(&attempt);
            if let Some(paid) = self.chain.winner(only).await {
                // A list goes on after one of its parts.
                if open.payment_of_id(id).await?.is_none() {
                    return Err(Error::AlreadyPaid(paid.txid));
                }
            } else if self.chain.spender_in_history(only).await.is_none() {
                return Err(Error::Limit(format!(
                    "the id {id:?} is not cancelled: its payment {} was forgotten, and can become final until its coins \
                     are spent. Run `time-cli send {} all`, and repeat this command",
                    attempt.txid(),
                    self.chain.address(&self.home())
                )));
            }
        }
        Ok(())
    }

    /// Returns the cancellation that has closed an id before. Fails if the id is paid, or may be a typing mistake.
    pub(crate) async fn ensure_may_cancel(&self, id: &str, is_forced: bool) -> Result<Option<Txid>, Error> {
        let is_known = is_forced || self.journal.peek().await?.was_tried(id).await?;
        match self.id_use(id).await? {
            (_, true) => Err(Error::Limit(format!(
                "too late: a list has begun under the id {id:?}. Stop its rest with a state directory that has its rows"
            ))),
            (IdUse::Final(paid), _) if !is_cancellation(&paid.body) => Err(Error::AlreadyPaid(paid.txid)),
            // The record may still have an attempt to end.
            (IdUse::Final(paid), _) if !self.keys.can_sign() => Ok(Some(paid.txid)),
            // A script would book the payout that it meant as unpaid.
            (IdUse::Unspent, _) if !is_known => {
                Err(Error::usage(format!("this wallet knows no try of the id {id:?}"), Remedy::ForceCancel))
            }
            _ => self.refuse_forgotten(id).await.map(|()| None),
        }
    }

    /// Closes an id for good, unless it is paid. `options` has the fees and the waiting time.
    ///
    /// # Errors
    /// [`Error::AlreadyPaid`] if a payment has won. After any other, the id may still be paid.
    pub(crate) async fn cancel_id(
        &self,
        id: &str,
        options: &Order,
        observer: &mut impl Observer,
    ) -> Result<Paid, Error> {
        Box::pin(self.pay_observed(&Order::cancellation(id, options), observer)).await
    }
}
