//! Loads the rows of many payments into the processor's cache, before the rules work through them.
//!
//! A full pool is far larger than that cache. The rules handle one payment after the other, and would wait for memory
//! at each pointer from a txid to its row, its body and its coins. In a short loop that only reads, the processor
//! follows the pointers of many payments at once. Databases call this group prefetching. It changes no state.

use super::Pool;
use super::rows::Payment;
use crate::finality::Phase;
use crate::hash::Txid;
use crate::transaction::OutPoint;
use alloc::vec::Vec;
use core::hint::black_box;

/// Number of payments whose rows fit the processor's cache together, at about 1 kB each.
pub(in crate::engine) const PREFETCHED_MAX: usize = 256;
/// Number of payments below which too few reads would overlap.
const PREFETCHED_MIN: usize = 8;

impl Pool {
    /// Loads the entries and tallies of the payments that a batch votes for.
    pub(crate) fn prefetch_tallies(&self, votes: &[(Phase, Txid)]) {
        let rows = self.prefetch_rows(votes.iter().map(|(_, txid)| *txid));
        for tally in rows.iter().filter_map(|row| row.tally.as_ref()) {
            black_box([Phase::Prepare, Phase::Commit].map(|phase| tally.has_voted(phase, 0)));
        }
    }

    /// Loads the entries of payments, and the claims on their coins.
    pub(crate) fn prefetch_claims(&self, txids: impl Iterator<Item = Txid>) {
        let rows = self.prefetch_rows(txids);
        let entries = rows.iter().filter_map(|row| row.entry.as_ref());
        let inputs: Vec<_> = entries.filter_map(|entry| entry.transaction.body.inputs.first()).collect();
        let outpoints: Vec<OutPoint> = inputs.iter().map(|input| input.outpoint).collect();
        let coins: Vec<_> = outpoints.iter().filter_map(|outpoint| self.coins.get(outpoint)).collect();
        for coin in coins {
            black_box((coin.spender, coin.lock, coin.commit));
        }
    }

    fn prefetch_rows(&self, txids: impl Iterator<Item = Txid>) -> Vec<&Payment> {
        if txids.size_hint().1.is_some_and(|count| count < PREFETCHED_MIN) {
            return Vec::new();
        }
        let rows: Vec<_> = txids.filter_map(|txid| self.payments.get(&txid)).collect();
        for row in &rows {
            let entry = row.entry.as_ref().map(|entry| (entry.stage, entry.transaction.encoded_len()));
            black_box((entry, row.due, row.is_listed));
        }
        rows
    }
}
