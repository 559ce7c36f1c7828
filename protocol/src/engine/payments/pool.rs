//! The pool: transactions that are not yet in a block, in order of admission, with the outputs that
//! they spend (`SPEC.md` P-1…P-6).

use crate::amount::Amount;
use crate::hash::Txid;
use crate::ledger::fee_rate_milli;
use crate::snow::Snowball;
use crate::transaction::{OutPoint, Transaction, Utxo};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::engine::Time;

/// The progress of a transaction on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::engine) enum Stage {
    /// An ancestor in the pool is not final yet.
    Waiting,
    /// This node could vote and has not: the transaction is contested, or the vote has to wait.
    Open,
    /// Inputs locked, Prepare vote queued or sent.
    Accepted,
    /// A prepare certificate exists.
    Prepared,
    /// A finality certificate exists.
    Final,
}

/// State of the polls about a contested transaction (S-12).
#[derive(Clone, Debug, Default, Hash)]
pub(in crate::engine) struct PollState {
    /// Counts the polls, over this transaction and those that conflict with it.
    pub snowball: Option<Snowball<Txid>>,
    /// Whether a poll about it is on the way.
    pub in_flight: bool,
}

/// Number of transactions at a stage, and their bytes.
#[derive(Clone, Copy, Debug, Default, Hash)]
struct Total {
    count: usize,
    bytes: usize,
}

/// A transaction in the pool.
#[derive(Clone, Debug, Hash)]
pub(in crate::engine) struct Entry {
    pub transaction: Arc<Transaction>,
    pub fee: Amount,
    pub bytes: usize,
    /// Position in the order of admission; parents come before their children.
    pub sequence: u64,
    pub admitted_at: Time,
    pub stage: Stage,
    /// Ancestors in the pool that it spends from directly.
    pub parents: BTreeSet<Txid>,
    pub children: BTreeSet<Txid>,
    /// Number of unfinished transactions in the longest chain that ends here.
    pub depth: usize,
    pub poll: PollState,
    /// Whether the journal has its body.
    pub recorded: bool,
}

impl Entry {
    /// Fee rate, in thousandths of a unit for each byte.
    pub fn rate_milli(&self) -> u64 {
        fee_rate_milli(self.fee, self.bytes, self.transaction.body.new_outputs())
    }
}

/// A transaction's priority in the pool (P-5): first whether it can be voted for, and so will pay
/// its fee, then its fee rate in thousandths of a unit per byte.
pub(super) type Worth = (bool, u64);

/// A transaction that may be evicted, with its worth and its place in the order of admission.
type Evictable = (Worth, core::cmp::Reverse<u64>, Txid);

/// All transactions that are not yet in a block.
#[derive(Clone, Debug, Default, Hash)]
pub(in crate::engine) struct Pool {
    entries: BTreeMap<Txid, Entry>,
    order: BTreeMap<u64, Txid>,
    /// Spenders of each outpoint; the first is the preferred one (S-11).
    spends: BTreeMap<OutPoint, Vec<Txid>>,
    /// Transactions that may be evicted, in the order in which they would be (P-5).
    evictable: BTreeSet<Evictable>,
    bytes: usize,
    next_sequence: u64,
    stages: BTreeMap<Stage, Total>,
    /// Number of outpoints with more than one spender.
    contested: usize,
}

impl Pool {
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn get(&self, txid: &Txid) -> Option<&Entry> {
        self.entries.get(txid)
    }

    pub fn get_mut(&mut self, txid: &Txid) -> Option<&mut Entry> {
        self.entries.get_mut(txid)
    }

    pub fn contains(&self, txid: &Txid) -> bool {
        self.entries.contains_key(txid)
    }

    /// Entries in order of admission: parents before children.
    pub fn in_order(&self) -> impl Iterator<Item = (&Txid, &Entry)> {
        self.order.values().filter_map(|txid| self.entries.get_key_value(txid))
    }

    /// Returns the output of a pooled transaction, as an entry that is in no block yet (L-9).
    pub fn output(&self, outpoint: &OutPoint) -> Option<Utxo> {
        let entry = self.entries.get(&outpoint.txid)?;
        let output = entry.transaction.body.outputs.get(usize::try_from(outpoint.index).ok()?)?;
        Some(Utxo { output: *output, height: u64::MAX, coinbase: false })
    }

    /// Returns the transactions that spend `outpoint`, the preferred one first.
    pub fn spenders(&self, outpoint: &OutPoint) -> &[Txid] {
        self.spends.get(outpoint).map_or(&[], Vec::as_slice)
    }

    /// Transactions that spend an input of `transaction`, other than `txid` itself; each once.
    pub fn conflicts(&self, txid: &Txid, transaction: &Transaction) -> BTreeSet<Txid> {
        let spenders = transaction.body.outpoints().flat_map(|input| self.spenders(input));
        spenders.filter(|other| *other != txid).copied().collect()
    }

    /// Returns whether both are here and spend an outpoint together.
    pub fn is_conflict(&self, txid: &Txid, other: &Txid) -> bool {
        let Some(entry) = self.entries.get(txid).filter(|_| txid != other) else { return false };
        entry.transaction.body.outpoints().any(|input| self.spenders(input).contains(other))
    }

    /// Returns whether another transaction in the pool spends an input of `txid`.
    pub fn is_contested(&self, txid: &Txid) -> bool {
        let entry = self.entries.get(txid);
        entry.is_some_and(|entry| entry.transaction.body.outpoints().any(|input| self.spenders(input).len() > 1))
    }

    /// Returns whether `txid` is preferred on each of its inputs (S-11).
    pub fn is_preferred(&self, txid: &Txid) -> bool {
        self.preferred_conflict(txid).is_none()
    }

    /// Returns the transaction that is preferred over `txid` on one of its inputs.
    pub fn preferred_conflict(&self, txid: &Txid) -> Option<Txid> {
        let entry = self.entries.get(txid)?;
        let first = |input| self.spenders(input).first().filter(|first| *first != txid).copied();
        entry.transaction.body.outpoints().find_map(first)
    }

    /// Makes `txid` the preferred one on each of its inputs (S-11).
    pub fn prefer(&mut self, txid: &Txid) {
        let Some(entry) = self.entries.get(txid) else { return };
        for input in entry.transaction.body.outpoints() {
            if let Some(spenders) = self.spends.get_mut(input)
                && let Some(at) = spenders.iter().position(|other| other == txid)
                && let Some(head) = spenders.get_mut(..=at)
            {
                head.rotate_right(1);
            }
        }
    }

    /// Adds a transaction that was judged admissible; gives its place in the order.
    pub fn insert(&mut self, txid: Txid, mut entry: Entry) {
        entry.sequence = self.next_sequence;
        self.next_sequence += 1;
        for input in entry.transaction.body.outpoints() {
            let spenders = self.spends.entry(*input).or_default();
            spenders.push(txid);
            self.contested += usize::from(spenders.len() == 2);
        }
        for parent in &entry.parents {
            if let Some(known) = self.entries.get_mut(parent) {
                known.children.insert(txid);
                self.evictable.remove(&Self::eviction_key(parent, known));
            }
        }
        self.bytes += entry.bytes;
        self.count(entry.stage, entry.bytes);
        self.order.insert(entry.sequence, txid);
        self.entries.insert(txid, entry);
        self.note_evictable(&txid);
    }

    fn eviction_key(txid: &Txid, entry: &Entry) -> Evictable {
        ((entry.stage > Stage::Waiting, entry.rate_milli()), core::cmp::Reverse(entry.sequence), *txid)
    }

    /// Marks a transaction as evictable if it has no votes and no dependants.
    fn note_evictable(&mut self, txid: &Txid) {
        if let Some(entry) = self.entries.get(txid)
            && entry.stage <= Stage::Open
            && entry.children.is_empty()
        {
            self.evictable.insert(Self::eviction_key(txid, entry));
        }
    }

    /// Moves a transaction to a stage; one that this node voted for is never evicted (P-5).
    pub fn set_stage(&mut self, txid: &Txid, stage: Stage) {
        let Some(entry) = self.entries.get_mut(txid) else { return };
        self.evictable.remove(&Self::eviction_key(txid, entry));
        let (before, bytes) = (core::mem::replace(&mut entry.stage, stage), entry.bytes);
        self.note_evictable(txid); // its votes may have ended with an epoch (E-7)
        self.uncount(before, bytes);
        self.count(stage, bytes);
    }

    fn count(&mut self, stage: Stage, bytes: usize) {
        let total = self.stages.entry(stage).or_default();
        total.count += 1;
        total.bytes += bytes;
    }

    fn uncount(&mut self, stage: Stage, bytes: usize) {
        if let Some(total) = self.stages.get_mut(&stage) {
            total.count -= 1;
            total.bytes -= bytes;
        }
    }

    /// Takes a transaction out. Its children stay, without it as a parent.
    pub fn remove(&mut self, txid: &Txid) -> Option<Entry> {
        let entry = self.entries.remove(txid)?;
        self.order.remove(&entry.sequence);
        self.evictable.remove(&Self::eviction_key(txid, &entry));
        self.bytes = self.bytes.saturating_sub(entry.bytes);
        self.uncount(entry.stage, entry.bytes);
        for input in entry.transaction.body.outpoints() {
            if let Some(spenders) = self.spends.get_mut(input) {
                self.contested -= usize::from(spenders.len() == 2);
                spenders.retain(|other| other != txid);
                if spenders.is_empty() {
                    self.spends.remove(input);
                }
            }
        }
        for parent in &entry.parents {
            if let Some(parent) = self.entries.get_mut(parent) {
                parent.children.remove(txid);
            }
            self.note_evictable(parent);
        }
        for child in &entry.children {
            if let Some(child) = self.entries.get_mut(child) {
                child.parents.remove(txid);
            }
        }
        Some(entry)
    }

    /// `txid` and all that descends from it, children before their parents.
    pub fn family(&self, txid: &Txid) -> Vec<Txid> {
        let mut members = BTreeMap::new();
        let mut todo = alloc::vec![*txid];
        while let Some(next) = todo.pop() {
            if let Some(entry) = self.entries.get(&next)
                && members.insert(entry.sequence, next).is_none()
            {
                todo.extend(entry.children.iter().copied());
            }
        }
        members.into_values().rev().collect()
    }

    /// Returns the transactions that may be evicted, in the order in which they would be (P-5),
    /// each with its worth.
    pub fn cheapest_first(&self) -> impl Iterator<Item = (Worth, Txid)> {
        self.evictable.iter().map(|(worth, _, txid)| (*worth, *txid))
    }

    /// Number of entries at `stage`.
    pub fn at_stage(&self, stage: Stage) -> usize {
        self.stages.get(&stage).map_or(0, |total| total.count)
    }

    /// Returns the number of transactions that this node voted for, or a quorum did, and their
    /// bytes.
    pub fn voted(&self) -> (usize, usize) {
        let voted = self.stages.range(Stage::Accepted..).map(|(_, total)| total);
        voted.fold((0, 0), |(count, bytes), total| (count + total.count, bytes + total.bytes))
    }

    /// Returns the transactions that this node could vote for and has not.
    pub fn open(&self) -> Vec<Txid> {
        self.in_order().filter(|(_, entry)| entry.stage == Stage::Open).map(|(txid, _)| *txid).collect()
    }

    /// Number of outpoints that two transactions in the pool spend.
    pub const fn contested(&self) -> usize {
        self.contested
    }
}
