//! Votes for transactions that are not in the pool, because they never came or have left it. Each
//! vote keeps the batch alive that it came in, whatever else that holds.

use crate::bounds::{EARLY_TALLIES_MAX, EARLY_VOTES_MAX};
use crate::engine::Kept;
use crate::engine::comparing::Unhashed;
use crate::finality::VoteBatch;
use crate::hash::Txid;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// A transaction that is not in the pool.
#[derive(Clone, Debug, Hash)]
struct Absent {
    /// Place in the order in which votes are forgotten.
    number: u64,
    /// The batches that votes for it came in.
    batches: Vec<Arc<VoteBatch>>,
}

/// Transactions with votes that are not in the pool, and what these votes keep alive.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct EarlyVotes {
    absent: BTreeMap<Txid, Absent>,
    order: BTreeMap<u64, Txid>,
    next: u64,
    /// Reference count of each batch, keyed by its address.
    uses: Unhashed<BTreeMap<usize, usize>>,
    /// Number of votes in these batches.
    votes: usize,
}

impl EarlyVotes {
    pub fn kept(&self) -> [Kept; 2] {
        [
            Kept::new("transactions with votes that are not in the pool", self.absent.len(), EARLY_TALLIES_MAX),
            Kept::new("votes in batches that these keep", self.votes, EARLY_VOTES_MAX),
        ]
    }

    /// Notes that a vote for a transaction came in a batch.
    pub fn add(&mut self, txid: Txid, batch: &Arc<VoteBatch>) {
        let absent = self.absent.entry(txid).or_insert_with(|| {
            self.next += 1;
            self.order.insert(self.next, txid);
            Absent { number: self.next, batches: Vec::new() }
        });
        absent.batches.push(Arc::clone(batch));
        let uses = self.uses.entry(Arc::as_ptr(batch).addr()).or_default();
        *uses += 1;
        if *uses == 1 {
            self.votes += batch.votes.len();
        }
    }

    /// Notes that a transaction is in the pool, or that its votes are forgotten.
    pub fn remove(&mut self, txid: &Txid) {
        let Some(Absent { number, batches }) = self.absent.remove(txid) else { return };
        self.order.remove(&number);
        for batch in batches {
            let name = Arc::as_ptr(&batch).addr();
            let Some(uses) = self.uses.get_mut(&name) else { continue };
            *uses -= 1;
            if *uses == 0 {
                self.uses.remove(&name);
                self.votes -= batch.votes.len();
            }
        }
    }

    /// Takes out the oldest transaction, if there are too many.
    pub fn take_surplus(&mut self) -> Option<Txid> {
        if self.absent.len() <= EARLY_TALLIES_MAX && self.votes <= EARLY_VOTES_MAX {
            return None;
        }
        let (_, oldest) = self.order.first_key_value()?;
        let oldest = *oldest;
        self.remove(&oldest);
        Some(oldest)
    }
}

#[cfg(test)]
mod tests {
    //! Tests of counting votes that arrive before their transaction (F-3).

    use super::*;
    use crate::finality::Phase;
    use crate::hash::GenesisHash;
    use crate::keys::SecretKey;
    use crate::validator::Epoch;

    fn txid(number: usize) -> Txid {
        Txid(core::array::from_fn(|at| number.to_be_bytes()[at % 8]))
    }

    fn batch(numbers: core::ops::Range<usize>) -> Arc<VoteBatch> {
        let txids: Vec<Txid> = numbers.map(txid).collect();
        let key = SecretKey::from_seed(&[1; 32]);
        Arc::new(VoteBatch::sign(Epoch(0), Phase::Commit.votes(&txids), &key, &GenesisHash([0; 32])))
    }

    #[test]
    fn a_batch_counts_once_however_many_transactions_keep_it() {
        let (mut early, batch) = (EarlyVotes::default(), batch(0..500));
        (0..500).for_each(|number| early.add(txid(number), &batch));
        assert_eq!(early.votes, 500);
        (1..500).for_each(|number| early.remove(&txid(number)));
        assert_eq!((early.votes, early.absent.len()), (500, 1));
        early.remove(&txid(0));
        assert_eq!((early.votes, early.uses.len(), early.order.len()), (0, 0, 0));
    }

    #[test]
    fn the_oldest_ones_go_first() {
        let (mut early, all) = (EarlyVotes::default(), batch(0..1));
        (0..EARLY_TALLIES_MAX + 2).for_each(|number| early.add(txid(number), &all));
        assert_eq!(core::iter::from_fn(|| early.take_surplus()).collect::<Vec<_>>(), [txid(0), txid(1)]);
    }
}
