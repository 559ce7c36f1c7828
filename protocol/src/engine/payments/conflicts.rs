//! Detects validators that vote for two conflicting payments in one phase (`SPEC.md` X-3).

use super::Payments;
use crate::block::Evidence;
use crate::block::evidence::TwoPayments;
use crate::engine::context::StepContext;
use crate::finality::Phase;
use crate::hash::Txid;
use crate::transaction::Transaction;
use crate::validator::ValidatorIndex;
use alloc::sync::Arc;

impl Payments {
    /// Watches a transaction and an admitted conflicting one, and compares their votes so far.
    pub(super) fn watch_conflict(&mut self, transaction: &Arc<Transaction>, other: &Txid, cx: &mut StepContext<'_>) {
        let Some(conflicting) = self.pool.get(other).map(|entry| Arc::clone(&entry.transaction)) else { return };
        self.pool.watch(transaction);
        self.pool.watch(&conflicting);
        let txid = transaction.txid();
        let Some(tally) = self.pool.tally(&txid) else { return };
        for phase in [Phase::Prepare, Phase::Commit] {
            tally.voters(phase).for_each(|voter| self.accuse_if_both(phase, voter, [&txid, other], cx));
        }
    }

    /// Watches a transaction that was refused because of conflicts, if it has votes.
    pub(super) fn watch_refused(&mut self, transaction: &Transaction, cx: &mut StepContext<'_>) {
        if self.pool.tally(&transaction.txid()).is_some() {
            let transaction = Arc::new(transaction.clone());
            self.pool.conflicts(&transaction).iter().for_each(|other| self.watch_conflict(&transaction, other, cx));
        }
    }

    /// Compares a counted vote with the same validator's votes for conflicting payments.
    pub(super) fn compare_vote(&self, phase: Phase, txid: &Txid, voter: ValidatorIndex, cx: &mut StepContext<'_>) {
        let Some(transaction) = self.pool.watched(txid) else { return };
        if self.validators.at(voter).is_some_and(|member| cx.would_accuse(&member.key)) {
            for other in self.pool.watched_conflicts(transaction) {
                self.accuse_if_both(phase, voter, [txid, &other], cx);
            }
        }
    }

    fn accuse_if_both(&self, phase: Phase, voter: ValidatorIndex, txids: [&Txid; 2], cx: &mut StepContext<'_>) {
        let vote = |txid| self.pool.tally(txid)?.batch_of(phase, voter);
        if let [Some(one), Some(other)] = txids.map(|txid| Some((vote(txid)?, &self.pool.watched(txid)?.body)))
            && cx.would_accuse(&one.0.voter)
            && let Some(evidence) = TwoPayments::of(phase, one, other)
        {
            cx.accuse(Evidence::Payments(evidence));
        }
    }
}
