//! Keeps a failure from hiding an attempt that may still pay the order.
//!
//! A retry can fail before it sends anything, because its node is down or an earlier call is still running. A caller
//! that took this for the outcome of the order would book a payout as failed, while the first attempt becomes final.

use super::earlier::is_guarded_request;
use super::ids::id_used;
use super::step::{Observer, unfinished};
use super::wallet::Wallet;
use crate::payments::journal::{Open, Record, Stage, doubt_topic};
use crate::payments::order::Kind;
use crate::safeguard::{Safeguard, is_removed};
use crate::{Error, Order, Paid};
use std::time::Duration;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// Longest wait for the journal's lock. The caller's time may be up already.
const LOCK_WAIT: Duration = Duration::from_millis(100);

/// Returns the record whose live attempts would pay an order, among those that `fit`.
fn live_record<'a>(open: &'a Open<'_>, order: &Order, fits: &dyn Fn(&Record) -> bool) -> Option<&'a Record> {
    let key = order.key();
    let is_live = |record: &&Record| !record.is_foreign && !record.live().is_empty() && record.is_for(order, &key);
    open.records.iter().filter(is_live).find(|record| record.is_resumed_by(order, &key) && fits(record))
}

/// The failure of a call that pays.
pub(crate) struct PayFailure {
    pub(crate) error: Error,
    /// The call's own error, if `error` has replaced it to name an earlier attempt. The command line and JavaScript
    /// keep its code and its advice.
    pub(crate) cause: Option<Box<Error>>,
    /// The transaction that has or may have used the order's id. [`Error::IdInUse`] has no field for it.
    #[cfg_attr(not(target_family = "wasm"), expect(dead_code, reason = "the command line has `status --id`"))]
    pub(crate) txid: Option<Txid>,
}

impl From<Error> for PayFailure {
    fn from(error: Error) -> Self {
        Self { error, cause: None, txid: None }
    }
}

fn not_final(record: &Record, error: Error) -> PayFailure {
    let Some(live) = record.latest().map(Transaction::txid) else { return error.into() };
    match error {
        Error::Unfinished { txid, .. } if record.has(txid) => error.into(),
        // Another payment blocks this order until it is finished or cancelled. Keep that error, since `NotFinal` would
        // invite retries that cannot succeed.
        Error::Unfinished { txid, why } => {
            Error::Unfinished { txid, why: format!("{why} (this order's earlier try {live} may still become final)") }
                .into()
        }
        cause => {
            let reason = format!("this try failed ({}), but an earlier one is unfinished", cause.without_assurance());
            let was_accepted = matches!(record.facts.stage, Stage::Sent | Stage::Proved);
            PayFailure {
                error: Error::NotFinal { txid: live, reason, was_accepted },
                cause: Some(cause.into()),
                txid: None,
            }
        }
    }
}

impl Wallet {
    /// Returns the true result of an order whose call has failed. `unsigned` is an attempt that the call has saved but
    /// could not sign, and `spender` a transaction that it has seen with its id coin.
    pub(super) async fn after_failure(
        &self,
        order: &Order,
        error: Error,
        unsigned: Option<Txid>,
        spender: Option<Txid>,
        observer: &mut impl Observer,
    ) -> Result<Paid, PayFailure> {
        if let Some(id) = order.id.as_ref().filter(|_| order.kind != Kind::Closing) {
            self.journal.note_try(id).await;
        }
        let is_told = matches!(
            error,
            Error::NotFinal { .. }
                | Error::AlreadyPaid(_)
                | Error::PartlyPaid { .. }
                | Error::PaidByCopy(_)
                | Error::Cancelled(_)
                | Error::IdUsed { .. }
        );
        if is_told || is_removed(Safeguard::LiveAttempt) {
            return Err(error.into());
        }
        // An unreadable journal may hide an earlier attempt that can still succeed, so its error replaces `error`.
        let open = self.journal.peek().await?;
        // Look for a finished payment after reading the open records. A payment is written to `done/` before its record
        // is removed, so in this order it cannot be missed in both.
        if let (Some(id), None) = (&order.id, &order.part)
            && let Some(done) = open.payment_of_id(id).await?
            && !done.is_foreign
            && !matches!(error, Error::Unfinished { .. })
        {
            order.judge(&done.paid).map_err(|error| PayFailure { txid: Some(done.paid.txid), ..error.into() })?;
            observer.paid(&done.paid);
            return Ok(done.paid);
        }
        let may_have_left = |record: &Record| record.live().iter().any(|attempt| Some(attempt.txid()) != unsigned);
        let Some(record) = live_record(&open, order, &may_have_left) else {
            // No transaction for this order is pending. But this call may have failed while it waited for a concurrent
            // one that paid the same request, and must then report the request as paid.
            let may_be_paid = is_guarded_request(order) && (matches!(error, Error::Busy) || error.is_of_one_node());
            // For an order with an id, an attempt whose record was removed may have paid it, so the outcome is unknown.
            let id = order.id.as_deref().filter(|_| !matches!(error, Error::Usage { .. }));
            let topic = if may_be_paid { Some(order.released_key()) } else { id.map(doubt_topic) };
            let paid = if let Some(topic) = topic { open.payment_of(&topic).await? } else { None };
            let error =
                paid.map_or(error, |txid| if may_be_paid { Error::AlreadyPaid(txid) } else { id_used(id, None) });
            let rival = open.records.iter().find(|record| order.id.is_some() && record.has_id_of(order));
            let txid = spender.or(rival.and_then(Record::latest).map(Transaction::txid));
            return Err(PayFailure { txid, ..error.into() });
        };
        if order.id.is_some() || order.is_once() {
            return Err(not_final(record, error));
        }
        // The matching payment is either an earlier try of this order, or an identical one that another call is still
        // making. Only with the journal's lock can we see whether such a call is running (`is_idle`). If we cannot get
        // the lock in time, report that we do not know.
        let Ok(locked) = self.journal.lock_within(LOCK_WAIT).await else {
            let doubt =
                unfinished(record, format!("may be an earlier try; this one failed ({})", error.without_assurance()));
            return Err(PayFailure { error: doubt, cause: Some(error.into()), txid: None });
        };
        Err(match live_record(&locked, order, &|record| record.is_idle() && may_have_left(record)) {
            Some(record) => not_final(record, error),
            None => error.into(),
        })
    }
}
