//! The pool as readers pin it. An index by address spares a wallet's call the payments of others.
//!
//! Payments with over eight outputs and signers are not indexed, and every query reads them.

use super::PoolEntry;
use hashbrown::{DefaultHashBuilder, HashSet};
use rpds::{HashTrieMapSync, RedBlackTreeSetSync};
use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{Lock, Transaction};

/// Number of payers and payees up to which a pool transaction is indexed by each, at under 500
/// bytes per entry. Larger transactions are read by every address query.
const INDEXED_PARTIES_MAX: usize = 8;

/// The payments that are in no block. A clone shares all memory, and does not see later changes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pool {
    entries: HashTrieMapSync<Txid, PoolEntry, DefaultHashBuilder>,
    /// The txids by payer and payee. Withdrawals, and payments with too many parties, are under `None`.
    /// One tree for all parties would be deep, and each change would miss the processor's cache many times.
    by_party: HashTrieMapSync<Option<Owner>, RedBlackTreeSetSync<Txid>, DefaultHashBuilder>,
    /// The payments of the last block. Those of a large one are removed in portions, so that new
    /// payments do not wait for that. Until then they are hidden, since the ledger has them.
    last_block: Arc<HashSet<Txid>>,
}

impl Pool {
    /// Adds or replaces a payment.
    pub(super) fn set(&mut self, entry: PoolEntry) {
        let txid = entry.admitted.txid;
        if let Some(old) = self.entries.get_mut(&txid) {
            *old = entry;
        } else {
            keys(&entry.transaction).into_iter().for_each(|key| self.list(key, txid));
            self.entries.insert_mut(txid, entry);
        }
    }

    pub(super) fn remove(&mut self, txid: &Txid) {
        let Some(old) = self.entries.get(txid) else { return };
        keys(&old.transaction).into_iter().for_each(|key| self.unlist(key, txid));
        self.entries.remove_mut(txid);
    }

    fn list(&mut self, key: Option<Owner>, txid: Txid) {
        match self.by_party.get_mut(&key) {
            Some(txids) => txids.insert_mut(txid),
            None => self.by_party.insert_mut(key, RedBlackTreeSetSync::from_iter([txid])),
        }
    }

    fn unlist(&mut self, key: Option<Owner>, txid: &Txid) {
        let Some(txids) = self.by_party.get_mut(&key) else { return };
        txids.remove_mut(txid);
        if txids.is_empty() {
            self.by_party.remove_mut(&key);
        }
    }

    /// Hides the payments of a new block, instead of those of the block before.
    pub(super) fn hide(&mut self, txids: &[Txid]) {
        self.last_block = Arc::new(txids.iter().copied().collect());
    }

    pub(crate) fn get(&self, txid: &Txid) -> Option<&PoolEntry> {
        let entry = self.entries.get(txid)?;
        if self.last_block.contains(txid) { None } else { Some(entry) }
    }

    /// Returns all payments, in no order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &PoolEntry> {
        self.entries.iter().filter(|(txid, _)| !self.last_block.contains(*txid)).map(|(_, entry)| entry)
    }

    /// Returns the payments that `owner` pays or is paid by.
    pub(crate) fn of_owner(&self, owner: Owner) -> impl Iterator<Item = &PoolEntry> {
        let involves = move |entry: &&PoolEntry| parties(&entry.transaction).any(|party| party == owner);
        self.indexed(Some(owner)).chain(self.unindexed().filter(involves))
    }

    /// Returns the payments that the index lists under `key`.
    pub(crate) fn indexed(&self, key: Option<Owner>) -> impl Iterator<Item = &PoolEntry> {
        self.by_party.get(&key).into_iter().flatten().filter_map(|txid| self.get(txid))
    }

    /// Returns the payments that may involve any owner. All withdrawals of bonds are among them.
    pub(crate) fn unindexed(&self) -> impl Iterator<Item = &PoolEntry> {
        self.indexed(None)
    }
}

/// Returns the payees and payers of a transaction, possibly with duplicates.
pub(crate) fn parties(transaction: &Transaction) -> impl Iterator<Item = Owner> {
    let payees = transaction.body.outputs.iter().map(|output| *output.lock.owner());
    payees.chain(transaction.body.signers.iter().map(Owner::from))
}

/// Returns the keys under which the index lists a transaction.
fn keys(transaction: &Transaction) -> Vec<Option<Owner>> {
    let count = transaction.body.outputs.len() + transaction.body.signers.len();
    let is_withdrawal = transaction.body.outputs.iter().any(|output| matches!(output.lock, Lock::Unbonding { .. }));
    if is_withdrawal || count > INDEXED_PARTIES_MAX {
        return vec![None];
    }
    // The payer usually gets the change.
    let mut keys: Vec<_> = parties(transaction).map(Some).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::amount::Amount;
    use timecoin_protocol::engine::{Admitted, Status, Time};
    use timecoin_protocol::hash::GenesisHash;
    use timecoin_testkit::{coin, genesis_output, key, spend};

    /// Adds a payment from owner 0 to the first `payees` owners.
    fn add(pool: &mut Pool, payees: usize) -> Txid {
        let genesis = GenesisHash([1; 32]);
        let outputs: Vec<_> = (0..payees).map(|to| coin(&key(2, to).public(), 5_000)).collect();
        let payment = spend([(genesis_output(&genesis, 0), 1_000_000)], outputs, "", &[&key(2, 0)], &genesis);
        let txid = payment.txid();
        let entry = PoolEntry {
            transaction: Arc::new(payment),
            admitted: Admitted { txid, fee: Amount(1_000), bytes: 100, conflict: None },
            admitted_at: Time(0),
            status: Status::Pending,
            prepared_at: None,
            final_at: None,
        };
        pool.set(entry);
        txid
    }

    fn listed(pool: &Pool) -> [usize; 3] {
        [0, 1, 2].map(|number| pool.of_owner(Owner::from(&key(2, number).public())).count())
    }

    #[test]
    fn a_payment_is_listed_once_for_each_party_and_leaves_nothing_behind() {
        let mut pool = Pool::default();
        let small = add(&mut pool, 2);
        assert_eq!(listed(&pool), [1, 1, 0]);
        let large = add(&mut pool, INDEXED_PARTIES_MAX);
        assert_eq!((listed(&pool), pool.by_party.size()), ([2, 2, 1], 3));
        pool.remove(&small);
        pool.remove(&large);
        assert!(pool.by_party.is_empty() && pool.entries.is_empty());
    }

    #[test]
    fn a_block_hides_its_payments_at_once_but_not_from_an_earlier_clone() {
        let mut pool = Pool::default();
        let txid = add(&mut pool, 2);
        let before = pool.clone();
        pool.hide(&[txid]);
        assert!(pool.get(&txid).is_none() && pool.iter().count() == 0 && listed(&pool) == [0; 3]);
        pool.remove(&txid);
        assert!(before.get(&txid).is_some() && before.iter().count() == 1 && listed(&before) == [1, 1, 0]);
    }
}
