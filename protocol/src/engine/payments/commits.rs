//! Own Commit votes of the epoch (`SPEC.md` F-7, E-4) and promises about prevoted blocks (B-11):
//! this validator votes Commit for nothing that conflicts with either.

use super::Payments;
use crate::bounds::SEAL_TXIDS_MAX;
use crate::engine::context::StepContext;
use crate::engine::{Kept, Record};
use crate::hash::Txid;
use crate::mutation::{Mutation, is_broken};
use crate::transaction::{OutPoint, Transaction};
use crate::validator::{Epoch, Height};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// A payment with the outputs that it spends.
pub(super) type Spends = (Txid, Vec<OutPoint>);

/// Payments that this validator voted Commit for in this epoch and that are in no block.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct OwnCommits {
    inputs: BTreeMap<Txid, Vec<OutPoint>>,
    spenders: BTreeMap<OutPoint, Txid>,
    /// Payments that can still enter a block, because no block has spent an input of theirs.
    open: BTreeSet<Txid>,
}

impl OwnCommits {
    /// Returns the payments that can still enter a block: the list of the seal (E-4).
    pub const fn open(&self) -> &BTreeSet<Txid> {
        &self.open
    }

    pub fn kept(&self) -> Kept {
        Kept::new("own Commit votes for what is in no block", self.open.len(), SEAL_TXIDS_MAX)
    }

    /// Returns whether this validator voted Commit for another payment that spends an input of
    /// `transaction` (F-7).
    pub fn has_conflict(&self, txid: &Txid, transaction: &Transaction) -> bool {
        self.conflicts(txid, transaction).next().is_some()
    }

    /// Returns whether one of these conflicting payments can still enter a block (B-11).
    pub fn has_open_conflict(&self, txid: &Txid, transaction: &Transaction) -> bool {
        self.conflicts(txid, transaction).any(|other| self.open.contains(other))
    }

    fn conflicts<'a>(&'a self, txid: &'a Txid, transaction: &'a Transaction) -> impl Iterator<Item = &'a Txid> {
        let spenders = transaction.body.outpoints().filter_map(|input| self.spenders.get(input));
        spenders.filter(move |other| *other != txid)
    }

    pub fn add(&mut self, (txid, inputs): Spends, is_open: bool) {
        self.spenders.extend(inputs.iter().map(|input| (*input, txid)));
        self.inputs.insert(txid, inputs);
        if is_open {
            self.open.insert(txid);
        }
    }

    /// Notes that a block has `txid`. Payments that conflict with it leave the list of the seal;
    /// their inputs stay, so that no Commit vote for a conflict with them follows (F-7).
    pub fn note_block(&mut self, txid: &Txid, transaction: &Transaction) {
        if !is_broken(Mutation::SealListsLosers) {
            for input in transaction.body.outpoints() {
                if let Some(spender) = self.spenders.get(input) {
                    self.open.remove(spender);
                }
            }
        }
        self.open.remove(txid);
        for input in self.inputs.remove(txid).unwrap_or_default() {
            self.spenders.remove(&input);
        }
    }

    /// Returns the record that a restart needs (D-4).
    pub fn live_record(&self, epoch: Epoch) -> Option<Record> {
        let payments: Vec<Spends> = self.inputs.iter().map(|(txid, inputs)| (*txid, inputs.clone())).collect();
        (!payments.is_empty()).then_some(Record::Committing { epoch, payments })
    }
}

/// Outputs spent by transactions without a certificate in blocks that this validator prevoted at
/// the height in progress (B-11).
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Promises {
    spends: BTreeSet<(OutPoint, Txid)>,
}

impl Promises {
    /// Returns whether a Commit vote for `txid` would break a promise: it conflicts with a
    /// transaction of such a block.
    pub fn exclude(&self, txid: &Txid, transaction: &Transaction) -> bool {
        transaction.body.outpoints().any(|input| {
            let mut promised = self.spends.range((*input, Txid([0; 32]))..=(*input, Txid([255; 32])));
            promised.any(|(_, other)| other != txid)
        })
    }

    pub fn add(&mut self, spends: impl IntoIterator<Item = (OutPoint, Txid)>) {
        self.spends.extend(spends);
    }

    /// Ends all promises: a block of their height is applied.
    pub fn end(&mut self) {
        self.spends.clear();
    }

    /// Returns the record that a restart at `height` needs (D-4).
    pub fn live_record(&self, height: Height) -> Option<Record> {
        (!self.spends.is_empty()).then(|| Record::Promised(height, self.spends.iter().copied().collect()))
    }
}

impl Payments {
    /// Returns the payments that a seal of this validator lists (E-4).
    pub fn seal_list(&self) -> Vec<Txid> {
        let omitted = usize::from(is_broken(Mutation::SealOmitsCommit));
        self.commits.open().iter().skip(omitted).copied().collect()
    }

    /// Returns whether a block may settle a transaction without a certificate, as far as this node
    /// knows (B-11): no Commit vote of this validator and no certificate is for a conflicting
    /// transaction that could still enter a block.
    pub fn may_settle_by_block(&self, txid: &Txid, transaction: &Transaction) -> bool {
        let has_certified_conflict =
            || self.pool.conflicts(txid, transaction).iter().any(|other| self.has_certificate(other));
        is_broken(Mutation::PrevoteAgainstCommit)
            || (!self.commits.has_open_conflict(txid, transaction) && !has_certified_conflict())
    }

    /// Promises, durably, to vote Commit for nothing that conflicts with these transactions until
    /// the height in progress is decided (B-11).
    pub fn promise<'a>(
        &mut self,
        transactions: impl Iterator<Item = (Txid, &'a Transaction)>,
        cx: &mut StepContext<'_>,
    ) {
        let spends = transactions.flat_map(|(txid, body)| body.body.outpoints().map(move |input| (*input, txid)));
        let spends: Vec<(OutPoint, Txid)> = spends.collect();
        if !spends.is_empty() && cx.signing_index().is_some() {
            self.promises.add(spends.iter().copied());
            cx.record(Record::Promised(cx.chain.next_height(), spends));
        }
    }
}

#[cfg(test)]
mod tests {
    //! Tests of Commit votes: seal lists (E-4), conflicts (F-7) and promises (B-11).

    use super::*;
    use crate::amount::Amount;
    use crate::transaction::{Input, TransactionBody};
    use alloc::vec;

    fn spend(inputs: &[u32]) -> (Txid, Transaction) {
        let input =
            |index: &u32| Input { outpoint: OutPoint { txid: Txid([1; 32]), index: *index }, amount: Amount(1) };
        let inputs = inputs.iter().map(input).collect();
        let transaction =
            Transaction::new(TransactionBody { inputs, outputs: vec![], memo: vec![], signers: Vec::new() }, vec![]);
        (transaction.txid(), transaction)
    }

    fn commits(payments: &[&(Txid, Transaction)]) -> OwnCommits {
        let mut commits = OwnCommits::default();
        for (txid, transaction) in payments {
            commits.add((*txid, transaction.body.outpoints().copied().collect()), true);
        }
        commits
    }

    #[test]
    fn a_payment_that_lost_to_a_block_leaves_the_seal_and_still_excludes_conflicts_f_7() {
        let (loser, winner, late) = (spend(&[1, 2]), spend(&[1]), spend(&[2]));
        let mut commits = commits(&[&loser]);
        assert!(commits.has_open_conflict(&late.0, &late.1));
        commits.note_block(&winner.0, &winner.1);
        assert!(commits.open().is_empty());
        assert!(commits.has_conflict(&late.0, &late.1), "a second Commit vote would be evidence (X-2)");
        assert!(!commits.has_open_conflict(&late.0, &late.1), "a block may have it");
    }

    #[test]
    fn a_payment_in_a_block_is_forgotten_e_4() {
        let (payment, other) = (spend(&[1]), spend(&[2]));
        let mut commits = commits(&[&payment, &other]);
        commits.note_block(&payment.0, &payment.1);
        assert_eq!(commits.open(), &[other.0].into());
        let record = Record::Committing {
            epoch: Epoch(3),
            payments: vec![(other.0, vec![other.1.body.outpoints().copied().next().unwrap()])],
        };
        assert_eq!(commits.live_record(Epoch(3)), Some(record));
        commits.note_block(&other.0, &other.1);
        assert_eq!(commits.live_record(Epoch(3)), None);
    }

    #[test]
    fn a_payment_does_not_conflict_with_itself_f_7() {
        let payment = spend(&[1, 2]);
        assert!(!commits(&[&payment]).has_conflict(&payment.0, &payment.1));
    }
}
