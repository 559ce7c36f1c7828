//! Payments that spend an output together: what is kept to notice validators that vote for both
//! (`SPEC.md` X-3).

use super::Payments;
use crate::block::Evidence;
use crate::block::evidence::TwoPayments;
use crate::bounds::OPPOSED_MAX;
use crate::engine::Kept;
use crate::engine::context::StepContext;
use crate::finality::{Phase, VoteBatch};
use crate::hash::Txid;
use crate::transaction::{OutPoint, Transaction};
use crate::validator::ValidatorIndex;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Bodies of payments that had a conflict, also of those that have lost or are in a block.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Watched {
    bodies: BTreeMap<Txid, Arc<Transaction>>,
    spenders: BTreeMap<OutPoint, Vec<Txid>>,
    order: VecDeque<Txid>,
}

impl Watched {
    /// Returns whether a payment had a conflict. Costs next to nothing while there is none.
    pub fn contains(&self, txid: &Txid) -> bool {
        self.bodies.contains_key(txid)
    }

    pub fn kept(&self) -> Kept {
        let len = self.bodies.len().max(self.order.len());
        Kept::new("payments with a conflict that are watched", len, OPPOSED_MAX)
    }

    fn add(&mut self, txid: Txid, transaction: &Arc<Transaction>) {
        if self.bodies.insert(txid, Arc::clone(transaction)).is_some() {
            return;
        }
        self.order.push_back(txid);
        for input in transaction.body.outpoints() {
            self.spenders.entry(*input).or_default().push(txid);
        }
        while self.order.len() > OPPOSED_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.forget(&oldest);
        }
    }

    fn forget(&mut self, txid: &Txid) {
        let Some(transaction) = self.bodies.remove(txid) else { return };
        for input in transaction.body.outpoints() {
            if let Some(spenders) = self.spenders.get_mut(input) {
                spenders.retain(|other| other != txid);
                if spenders.is_empty() {
                    self.spenders.remove(input);
                }
            }
        }
    }

    /// Returns the payments that conflict with `txid`; each once.
    fn conflicts(&self, txid: &Txid) -> BTreeSet<Txid> {
        let inputs = self.bodies.get(txid).into_iter().flat_map(|transaction| transaction.body.outpoints());
        let spenders = inputs.filter_map(|input| self.spenders.get(input)).flatten();
        spenders.filter(|other| *other != txid).copied().collect()
    }
}

impl Payments {
    /// Watches two conflicting payments, for validators that have voted for both, or will.
    pub(super) fn watch_conflict(&mut self, txid: &Txid, other: &Txid, cx: &mut StepContext<'_>) {
        for side in [txid, other] {
            if let Some(entry) = self.pool.get(side) {
                self.conflicts.add(*side, &entry.transaction);
            }
        }
        for phase in [Phase::Prepare, Phase::Commit] {
            let voted = |txid: &Txid| self.voting.tally(txid).map(|tally| tally.votes(phase));
            let Some((left, right)) = voted(txid).zip(voted(other)) else { continue };
            let both = left.iter().filter_map(|(voter, one)| Some((one, right.get(voter)?)));
            for (one, second) in both {
                self.accuse_voter(phase, (txid, one), (other, second), cx);
            }
        }
    }

    /// Watches a payment that the pool refused because of conflicts, if it has any votes.
    pub(super) fn watch_refused(&mut self, transaction: &Transaction, cx: &mut StepContext<'_>) {
        let txid = transaction.txid();
        if self.voting.tally(&txid).is_none() {
            return;
        }
        for other in self.pool.conflicts(&txid, transaction) {
            self.conflicts.add(txid, &Arc::new(transaction.clone()));
            self.watch_conflict(&txid, &other, cx);
        }
    }

    /// Checks, when a vote is counted, whether its voter voted for a conflicting transaction in the
    /// same phase. Payments without a known conflict cost one lookup.
    pub(super) fn compare_votes(
        &self,
        (phase, txid): (Phase, &Txid),
        batch: &VoteBatch,
        voter: ValidatorIndex,
        cx: &mut StepContext<'_>,
    ) {
        if !self.conflicts.contains(txid) || !cx.would_accuse(&batch.voter) {
            return;
        }
        for conflict in self.conflicts.conflicts(txid) {
            let other = self.voting.tally(&conflict).and_then(|tally| tally.votes(phase).get(&voter));
            if let Some(other) = other {
                self.accuse_voter(phase, (txid, batch), (&conflict, other), cx);
            }
        }
    }

    fn accuse_voter(
        &self,
        phase: Phase,
        one: (&Txid, &VoteBatch),
        other: (&Txid, &VoteBatch),
        cx: &mut StepContext<'_>,
    ) {
        if !cx.would_accuse(&one.1.voter) {
            return;
        }
        let body = |txid: &Txid| self.conflicts.bodies.get(txid).map(|transaction| &transaction.body);
        let Some((left, right)) = body(one.0).zip(body(other.0)) else { return };
        if let Some(evidence) = TwoPayments::of(phase, (one.1, left), (other.1, right)) {
            cx.accuse(Evidence::Payments(evidence));
        }
    }
}

#[cfg(test)]
mod tests {
    //! Tests of detecting contradictory votes.

    use super::*;
    use crate::amount::Amount;
    use crate::transaction::{Input, TransactionBody};
    use alloc::vec;

    fn spend(inputs: &[u32], memo: u32) -> Arc<Transaction> {
        let outpoint = |index: &u32| OutPoint { txid: Txid([1; 32]), index: *index };
        let inputs = inputs.iter().map(|index| Input { outpoint: outpoint(index), amount: Amount(1) }).collect();
        let body = TransactionBody { inputs, outputs: vec![], memo: memo.to_le_bytes().to_vec(), signers: Vec::new() };
        Arc::new(Transaction::new(body, vec![]))
    }

    fn add(watched: &mut Watched, inputs: &[u32], memo: u32) -> Txid {
        let transaction = spend(inputs, memo);
        watched.add(transaction.txid(), &transaction);
        transaction.txid()
    }

    #[test]
    fn conflicting_payments_share_an_output_x_3() {
        let mut watched = Watched::default();
        let (left, right) = (add(&mut watched, &[1, 2], 0), add(&mut watched, &[2, 3], 0));
        let far = add(&mut watched, &[3, 4], 0);
        assert_eq!(watched.conflicts(&left), [right].into());
        assert_eq!(watched.conflicts(&right), [left, far].into());
        assert_eq!(watched.conflicts(&Txid([9; 32])), [].into());
    }

    #[test]
    fn the_oldest_is_forgotten_first_and_as_a_whole_x_3() {
        let mut watched = Watched::default();
        let first = add(&mut watched, &[1], 0);
        let second = add(&mut watched, &[1], 1);
        for memo in 2..OPPOSED_MAX as u32 {
            add(&mut watched, &[memo], memo);
        }
        assert!(watched.contains(&first));
        add(&mut watched, &[2], 0);
        assert!(!watched.contains(&first) && watched.contains(&second));
        assert_eq!(watched.conflicts(&second), [].into());
        assert_eq!(watched.bodies.len(), OPPOSED_MAX);
    }
}
