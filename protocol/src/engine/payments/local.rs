//! Looks after the payments of this node's users, which no peer may have heard of (`SPEC.md` P-7).

use super::{Origin, Payments, Stage};
use crate::engine::{Engine, Ledger, Time, Turn};
use crate::hash::Txid;
use crate::keys::Verified;
use crate::ledger::Unavailable;
use crate::transaction::Transaction;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

impl Payments {
    /// Gossips a payment that a local user submitted, if it is new or still has no certificate.
    pub(super) fn on_submitted(&mut self, txid: &Txid, is_new: bool) {
        self.pool.edit(txid, |entry| {
            *entry.is_local = true;
            if is_new || entry.stage < Stage::Prepared {
                self.outbox.push(Arc::clone(&entry.transaction));
            }
        });
    }
}

impl<L: Ledger> Engine<L> {
    /// Returns the payments of local users that are not final, with their ancestors in the pool,
    /// parents first. The journal keeps only payments that this node voted for.
    #[must_use]
    pub fn local_payments(&self) -> Vec<Arc<Transaction>> {
        let entries: Vec<_> = self.payments.pool.in_order().collect();
        let mut ancestors = BTreeSet::<Txid>::new();
        let mut payments = Vec::new();
        for (txid, entry) in entries.into_iter().rev() {
            if ancestors.contains(txid) || (*entry.is_local && entry.stage < Stage::Final) {
                ancestors.extend(&entry.parents);
                payments.push(Arc::clone(&entry.transaction));
            }
        }
        payments.reverse();
        payments
    }

    /// Admits one of the [`local_payments`](Self::local_payments) of the last run, unless it is no
    /// longer valid. Call it after [`restore`](Self::restore) and before [`start`](Self::start).
    ///
    /// # Errors
    /// Storage failed.
    pub fn restore_local_payment(&mut self, transaction: Verified<Transaction>) -> Result<(), Unavailable> {
        let mut turn = Turn::default(); // discarded: `start` reports the whole pool
        let (payments, _, mut cx) = self.parts(Time(0), &mut turn);
        let txid = transaction.txid();
        // Final ancestors return without their votes, so the limit on chains must not apply (P-4).
        let _ = payments.admit(transaction, Origin::Restored, &mut cx);
        payments.pool.edit(&txid, |entry| *entry.is_local = true);
        turn.check()
    }
}
