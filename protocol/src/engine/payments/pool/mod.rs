//! The mempool, and all else that is known about payments that are in no block.
//!
//! A payment's body, its votes and our claims on its coins arrive and end at different times: votes
//! can overtake the body, and a lock outlives a payment that has lost. If each had a table of its own,
//! every rule would have to keep them in step. So what nearly every payment has is in two tables ([`rows`]),
//! and a row exists for as long as any part of it does. Conflicts, orphans and promises are rare. They have
//! side tables, which keeps the rows small, and makes the usual question about them a look at an empty tree.
//!
//! ```text
//! payments: txid ─► entry (if admitted), tally of votes, our Commit vote, ...
//!                     │ inputs                 ▲ by txid
//!                     ▼                        │
//! coins: outpoint ─► spender, our lock, our Commit vote
//! ```
//!
//! The pool decides nothing, and belongs to
//! the engine's thread. Readers get a copy, which the node builds from events.
//!
//! # Invariants
//!
//! - An entry changes only through [`Pool::edit`], which keeps the totals and the order of eviction right.
//! - Parents are admitted before their children, so the order of admission is valid for a block.
//! - Removing an entry never releases a claim. Only a block or the end of the epoch does, or we could
//!   be led to vote for both spends of a coin.
//! - State that peers can create without paying a fee is bounded, and the oldest is dropped first.
//!
//! This file handles admitted payments (`SPEC.md` P-1 to P-6), [`claims`] our locks, Commit votes
//! and promises, [`outside`] the bounded memory of payments that are not admitted, and [`usage`] the
//! limits of all these. [`prefetch`] only makes work on many payments faster.

mod claims;
mod outside;
mod prefetch;
mod rows;
mod table;
#[cfg(test)]
mod tests;
mod usage;

pub(in crate::engine) use prefetch::PREFETCHED_MAX;
pub(in crate::engine) use rows::{Entry, Stage, Worth};
pub(super) use usage::Size;

use crate::engine::Time;
use crate::engine::comparing::Unhashed;
use crate::hash::Txid;
use crate::ledger::HEIGHT_UNCOMMITTED;
use crate::transaction::{OutPoint, Transaction, Utxo};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use outside::EarlyVotes;
use rows::{Coin, Orphan, Payment};
use table::{Queue, Table};
use usage::Allowances;

/// Everything known about payments that are in no block.
#[derive(Clone, Debug, Default, Hash)]
pub(in crate::engine) struct Pool {
    payments: Table<Txid, Payment>,
    coins: Table<OutPoint, Coin>,
    admitted: Queue,
    totals: Totals,
    due: BTreeSet<(Time, Txid)>,
    /// The admitted spenders of each coin that has several, the preferred one first (S-11).
    contested: BTreeMap<OutPoint, Vec<Txid>>,
    /// Uncertified spends in blocks that we prevoted at this height (B-11).
    promised: BTreeSet<(OutPoint, Txid)>,
    /// Payments that we voted for in this epoch, and that then left the pool without a block (D-17).
    forgone: BTreeSet<Txid>,
    orphans: BTreeMap<Txid, Orphan>,
    orphan_order: Queue,
    /// Pairs of an unknown parent and an orphan that waits for it.
    awaited: BTreeSet<(Txid, Txid)>,
    early_votes: EarlyVotes,
    /// For each loser, the conflicting payment that won (S-10).
    winners: BTreeMap<Txid, Txid>,
    loser_order: Queue,
    /// The bodies of payments that have had a conflict, kept as evidence (X-3).
    watched: BTreeMap<Txid, Arc<Transaction>>,
    watched_order: Queue,
    watched_spends: BTreeSet<(OutPoint, Txid)>,
    /// Number of payments that our seal would list.
    listed: usize,
    allowances: Unhashed<Allowances>,
}

/// Sums over all entries, and their order of eviction.
#[derive(Clone, Debug, Default, Hash)]
struct Totals {
    bytes: usize,
    inputs: usize,
    voted: usize,
    voted_bytes: usize,
    finals: usize,
    evictable: BTreeMap<(Worth, Reverse<u64>), Txid>,
    /// Open payments that pay too little for a vote, by fee rate and age (P-6).
    underpaid: BTreeMap<(u64, Reverse<u64>), Txid>,
}

impl Totals {
    /// Adds an entry if `is_added`, and subtracts it otherwise. Its size never changes, and is counted apart.
    fn count(&mut self, entry: &Entry, is_added: bool) {
        let apply = |total: &mut usize, amount| *total = if is_added { *total + amount } else { *total - amount };
        apply(&mut self.finals, usize::from(entry.stage == Stage::Final));
        if entry.stage >= Stage::Accepted {
            apply(&mut self.voted, 1);
            apply(&mut self.voted_bytes, entry.transaction.encoded_len());
        } else if entry.children.is_empty() {
            // Only a leaf without votes can be evicted. Among equal rates the newest goes first, so that a flood
            // cannot push out payments that were there before it.
            let key = ((entry.stage == Stage::Open, entry.rate_milli), Reverse(entry.number));
            set(&mut self.evictable, key, is_added.then(|| entry.transaction.txid()));
        }
        if entry.is_underpaid && entry.stage == Stage::Open {
            let key = (entry.rate_milli, Reverse(entry.number));
            set(&mut self.underpaid, key, is_added.then(|| entry.transaction.txid()));
        }
    }
}

/// Sets or removes a value of an index.
fn set<K: Ord>(index: &mut BTreeMap<K, Txid>, key: K, txid: Option<Txid>) {
    match txid {
        Some(txid) => index.insert(key, txid),
        None => index.remove(&key),
    };
}

/// Returns the other payments that have a claim of one kind on an input of `transaction`.
fn claimants<'a, I: IntoIterator<Item = Txid>>(
    transaction: &'a Transaction,
    claims: impl Fn(&'a OutPoint) -> I,
) -> impl Iterator<Item = Txid> {
    transaction.body.outpoints().flat_map(claims).filter(|other| *other != transaction.txid())
}

impl Pool {
    pub fn len(&self) -> usize {
        self.admitted.txids.len()
    }

    pub const fn bytes(&self) -> usize {
        self.totals.bytes
    }

    pub const fn finals(&self) -> usize {
        self.totals.finals
    }

    pub fn contested(&self) -> usize {
        self.contested.len()
    }

    /// Returns the number and the bytes of payments that this node or a quorum voted for.
    pub const fn voted(&self) -> (usize, usize) {
        (self.totals.voted, self.totals.voted_bytes)
    }

    pub fn get(&self, txid: &Txid) -> Option<&Entry> {
        self.payments.get(txid)?.entry.as_ref()
    }

    pub fn contains(&self, txid: &Txid) -> bool {
        self.get(txid).is_some()
    }

    /// Returns whether all `parents` are final or in a block (F-8).
    pub(crate) fn are_final(&self, parents: &BTreeSet<Txid>) -> bool {
        parents.iter().filter_map(|parent| self.get(parent)).all(|parent| parent.stage == Stage::Final)
    }

    /// Returns the entries in order of admission.
    pub fn in_order(&self) -> impl Iterator<Item = (&Txid, &Entry)> {
        self.admitted.txids.values().filter_map(|txid| Some((txid, self.get(txid)?)))
    }

    /// Returns the txids of the entries that pass `test`, in order of admission.
    pub fn select(&self, test: impl Fn(&Txid, &Entry) -> bool) -> Vec<Txid> {
        self.in_order().filter(|(txid, entry)| test(txid, entry)).map(|(txid, _)| *txid).collect()
    }

    /// Returns the payments without votes or children, in order of eviction (P-5).
    pub(crate) fn cheapest_first(&self) -> impl Iterator<Item = (Worth, Txid)> {
        self.totals.evictable.iter().map(|((worth, _), txid)| (*worth, *txid))
    }

    /// Returns the best-paying payment that waits for a cheaper vote, and its fee rate (P-6).
    pub(crate) fn best_underpaid(&self) -> Option<(u64, Txid)> {
        self.totals.underpaid.last_key_value().map(|((rate_milli, _), txid)| (*rate_milli, *txid))
    }

    /// Returns `txid` and all entries reached through `links`, in order of admission. Entries for
    /// which `links` returns `None` are left out.
    pub fn family(&self, txid: &Txid, links: fn(&Entry) -> Option<&BTreeSet<Txid>>) -> Vec<Txid> {
        if self.get(txid).and_then(links).is_some_and(BTreeSet::is_empty) {
            return Vec::from([*txid]); // the usual case needs no tree
        }
        let mut members = BTreeMap::new();
        let mut todo = Vec::from([*txid]);
        while let Some(next) = todo.pop() {
            if let Some(entry) = self.get(&next)
                && let Some(linked) = links(entry)
                && members.insert(entry.number, next).is_none()
            {
                todo.extend(linked);
            }
        }
        members.into_values().collect()
    }

    /// Returns an output of an admitted payment.
    pub fn output(&self, outpoint: &OutPoint) -> Option<Utxo> {
        let outputs = &self.get(&outpoint.txid)?.transaction.body.outputs;
        let output = *outputs.get(usize::try_from(outpoint.index).ok()?)?;
        Some(Utxo { output, height: HEIGHT_UNCOMMITTED, coinbase: false })
    }

    /// Returns the admitted spenders of an output, the preferred one first.
    pub fn spenders(&self, outpoint: &OutPoint) -> &[Txid] {
        match self.contested.get(outpoint) {
            Some(spenders) => spenders,
            None => self.coins.get(outpoint).map_or(&[], |coin| coin.spender.as_slice()),
        }
    }

    /// Returns the other admitted payments that spend an input of `transaction`.
    pub fn conflicts(&self, transaction: &Transaction) -> BTreeSet<Txid> {
        // Each step of each payment asks this, and the answer is nearly always empty.
        if self.contested.is_empty() && self.contains(&transaction.txid()) {
            return BTreeSet::new();
        }
        claimants(transaction, |input| self.spenders(input).iter().copied()).collect()
    }

    /// Returns a payment that is preferred over `txid` on one of its inputs (S-11).
    pub(crate) fn preferred_conflict(&self, txid: &Txid) -> Option<Txid> {
        claimants(&self.get(txid)?.transaction, |input| self.spenders(input).first().copied()).next()
    }

    pub fn is_preferred(&self, txid: &Txid) -> bool {
        self.preferred_conflict(txid).is_none()
    }

    /// Makes `txid` the preferred spender of each of its inputs (S-11).
    pub fn prefer(&mut self, txid: &Txid) {
        if self.contested.is_empty() {
            return; // it is the only spender
        }
        let Some(Payment { entry: Some(entry), .. }) = self.payments.get(txid) else { return };
        for input in entry.transaction.body.outpoints() {
            self.contested.entry(*input).and_modify(|spenders| spenders.sort_by_key(|other| other != txid));
        }
    }

    /// Admits a payment and assigns its number.
    pub fn insert(&mut self, mut entry: Entry) {
        let txid = entry.transaction.txid();
        self.take_orphan(&txid);
        entry.number = self.admitted.push(txid);
        for input in entry.transaction.body.outpoints() {
            if let Some(spenders) = self.contested.get_mut(input) {
                spenders.push(txid);
                continue;
            }
            self.coins.update(input, |coin| match coin.spender.take() {
                Some(first) => _ = self.contested.insert(*input, Vec::from([first, txid])),
                None => coin.spender = Some(txid),
            });
        }
        for parent in &entry.parents {
            self.edit(parent, |parent| parent.children.insert(txid));
        }
        self.totals.count(&entry, true);
        self.totals.bytes += entry.transaction.encoded_len();
        self.totals.inputs += entry.transaction.body.inputs.len();
        self.payments.update(&txid, |payment| {
            self.early_votes.remove(payment);
            payment.entry = Some(entry);
        });
    }

    /// Changes the entry of `txid`, if there is one, and keeps the totals right.
    pub fn edit<T>(&mut self, txid: &Txid, change: impl FnOnce(&mut Entry) -> T) -> Option<T> {
        self.payments.update(txid, |payment| {
            let entry = payment.entry.as_mut()?;
            self.totals.count(entry, false);
            let result = change(entry);
            self.totals.count(entry, true);
            Some(result)
        })
    }

    /// Raises an admitted payment to `stage`. Returns whether it was at a lower one.
    pub fn advance(&mut self, txid: &Txid, stage: Stage) -> bool {
        self.edit(txid, |entry| (entry.stage < stage).then(|| entry.stage = stage)).flatten().is_some()
    }

    /// Makes a payment undecided for a new epoch (E-7). It keeps its time of admission, because an
    /// epoch may be shorter than the wait for a block (B-10).
    pub fn reopen(&mut self, txid: &Txid) {
        self.edit(txid, |entry| {
            entry.stage = if entry.parents.is_empty() { Stage::Open } else { Stage::Waiting };
            (entry.snowball, entry.is_polled, entry.recorded) = (None, false, false);
            entry.is_underpaid = false;
        });
    }

    /// Removes the entry of a payment. Its children, votes and claims stay.
    fn remove(&mut self, txid: &Txid) -> Option<Entry> {
        let entry = self.payments.update(txid, |payment| payment.entry.take())?;
        self.admitted.txids.remove(&entry.number);
        self.totals.count(&entry, false);
        self.totals.bytes -= entry.transaction.encoded_len();
        self.totals.inputs -= entry.transaction.body.inputs.len();
        for input in entry.transaction.body.outpoints() {
            let mut others = self.contested.remove(input).unwrap_or_default();
            others.retain(|other| other != txid);
            if others.len() > 1 {
                self.contested.insert(*input, others);
            } else {
                self.coins.update(input, |coin| coin.spender = others.pop());
            }
        }
        for relative in entry.parents.iter().chain(&entry.children) {
            self.edit(relative, |relative| relative.children.remove(txid) || relative.parents.remove(txid));
        }
        Some(entry)
    }

    /// Sets the time at which to vote for a payment or poll about it, replacing any other.
    pub fn schedule(&mut self, txid: Txid, at: Time) {
        if let Some(before) = self.payments.update(&txid, |payment| payment.due.replace(at)) {
            self.due.remove(&(before, txid));
        }
        self.due.insert((at, txid));
    }

    pub fn next_due(&self) -> Option<Time> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Loads the payments that are due, as [`prefetch`] describes.
    pub(crate) fn prefetch_due(&self, now: Time) {
        self.prefetch_claims(self.due.iter().take_while(|(at, _)| *at <= now).map(|(_, txid)| *txid));
    }

    pub fn take_due(&mut self, now: Time) -> Option<Txid> {
        self.next_due().filter(|at| *at <= now)?;
        let (_, txid) = self.due.pop_first()?;
        self.payments.update(&txid, |payment| payment.due = None);
        Some(txid)
    }
}
