//! Indexes the pool by address, so that a wallet's call does not read the payments of others.

use crate::bounds::INDEXED_PARTIES_MAX;
use dashmap::DashMap;
use std::collections::BTreeSet;
use timecoin_protocol::address::Owner;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{Lock, Transaction};

/// The pool's txids by payer and payee. Withdrawals, and transactions with too many parties, are under `None`.
#[derive(Debug, Default)]
pub(crate) struct PoolIndex(DashMap<Option<Owner>, BTreeSet<Txid>>);

impl PoolIndex {
    pub(crate) fn insert(&self, transaction: &Transaction) {
        for key in keys(transaction) {
            self.0.entry(key).or_default().insert(transaction.txid());
        }
    }

    pub(crate) fn remove(&self, transaction: &Transaction) {
        for key in keys(transaction) {
            self.0.remove_if_mut(&key, |_, txids| txids.remove(&transaction.txid()) && txids.is_empty());
        }
    }

    /// Returns the txids of all transactions that may withdraw a bond.
    pub(crate) fn withdrawal_candidates(&self) -> Vec<Txid> {
        self.candidates_of(&[])
    }

    /// Returns the txids of all transactions that may involve `owner`.
    pub(crate) fn candidates(&self, owner: &Owner) -> Vec<Txid> {
        self.candidates_of(std::slice::from_ref(owner))
    }

    /// Returns the txids of all transactions that may involve one of the `owners`, possibly with duplicates.
    pub(crate) fn candidates_of(&self, owners: &[Owner]) -> Vec<Txid> {
        let under = |key| self.0.get(&key).map(|txids| Vec::from_iter(txids.iter().copied()));
        owners.iter().copied().map(Some).chain([None]).filter_map(under).flatten().collect()
    }
}

/// Returns the payees and payers of a transaction, possibly with duplicates.
pub(crate) fn parties(transaction: &Transaction) -> impl Iterator<Item = Owner> {
    let payees = transaction.body.outputs.iter().map(|output| *output.lock.owner());
    payees.chain(transaction.body.signers.iter().map(Owner::from))
}

fn keys(transaction: &Transaction) -> Vec<Option<Owner>> {
    let count = transaction.body.outputs.len() + transaction.body.signers.len();
    let is_withdrawal = transaction.body.outputs.iter().any(|output| matches!(output.lock, Lock::Unbonding { .. }));
    if is_withdrawal || count > INDEXED_PARTIES_MAX { vec![None] } else { parties(transaction).map(Some).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::hash::GenesisHash;
    use timecoin_testkit::{coin, genesis_output, key, spend};

    /// Returns a payment from owner 0 to the first `payees` owners.
    fn payment(payees: usize) -> Transaction {
        let (genesis, outputs) = (GenesisHash([1; 32]), (0..payees).map(|to| coin(&key(2, to).public(), 5_000)));
        spend([(genesis_output(&genesis, 0), 1_000_000)], Vec::from_iter(outputs), "", &[&key(2, 0)], &genesis)
    }

    #[test]
    fn a_payment_is_listed_once_for_each_party_and_leaves_nothing_behind() {
        let index = PoolIndex::default();
        let listed = || [0, 1, 2].map(|number| index.candidates(&Owner::from(&key(2, number).public())).len());
        let (small, large) = (payment(2), payment(INDEXED_PARTIES_MAX));
        index.insert(&small);
        assert_eq!(listed(), [1, 1, 0]);
        index.insert(&large);
        assert_eq!((listed(), index.0.len()), ([2, 2, 1], 3));
        index.remove(&small);
        index.remove(&large);
        assert!(index.0.is_empty());
    }
}
