//! One block's effect, indexed in memory for lookups.

use super::index::Batch;
use super::memos;
use super::summaries::Summary;
use super::tables::{Rank, place_key};
use super::totals::Total;
use hashbrown::{DefaultHashBuilder, HashMap, HashTable};
use smallvec::SmallVec;
use std::hash::{BuildHasher, Hash};
use std::sync::{Arc, LazyLock};
use timecoin_protocol::address::Owner;
use timecoin_protocol::block::{Commit, CommittedBlock};
use timecoin_protocol::codec::append;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::BlockDelta;
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::validator::Height;

/// Size of the encoded summary of a payment with change, in bytes.
const SUMMARY_BYTES_TYPICAL: usize = 72;

/// The lookup tables that consensus needs, built as soon as the block is decided.
///
/// They hold only positions in the block's lists. A lookup probes the tables of many blocks, and small
/// ones stay in the processor's cache.
#[derive(Debug)]
pub struct Changes {
    delta: Arc<BlockDelta>,
    /// The outputs that this block created or spent, as positions for [`output_at`]. An output that the
    /// block both creates and spends counts as spent.
    outputs: HashTable<u32>,
    /// The transactions, as positions for [`txid_at`].
    positions: HashTable<u32>,
}

/// Hashes a key for the tables of all blocks. With one hash, their probes are short, and wait for memory together.
fn hash(key: &impl Hash) -> u64 {
    static HASHER: LazyLock<DefaultHashBuilder> = LazyLock::new(DefaultHashBuilder::default);
    HASHER.hash_one(key)
}

/// Returns the first change that `blocks` make to an output: `Some(None)` if it is spent, and `None` if none touches it.
pub(crate) fn first_change<'a>(blocks: impl Iterator<Item = &'a Changes>, outpoint: &OutPoint) -> Option<Option<Utxo>> {
    let hash = hash(outpoint);
    let mut found = blocks.filter_map(|changes| Some((changes, changes.find_hashed(hash, outpoint)?)));
    found.next().map(|(changes, position)| changes.delta.created.get(position as usize).map(|(_, utxo)| *utxo))
}

impl Changes {
    pub fn new(delta: &Arc<BlockDelta>) -> Self {
        let table = |count: usize, hash: &dyn Fn(&u32) -> u64| {
            let mut table = HashTable::with_capacity(count);
            (0..).take(count).for_each(|position| _ = table.insert_unique(hash(&position), position, hash));
            table
        };
        let outputs = delta.created.len() + delta.spent.len() + delta.ephemeral.len();
        let outputs = table(outputs, &|position| hash(&output_at(delta, *position).0));
        let positions = table(delta.txids.len() + 1, &|position| hash(txid_at(delta, *position)));
        Self { delta: Arc::clone(delta), outputs, positions }
    }

    pub fn height(&self) -> Height {
        self.delta.state.height
    }

    pub fn delta(&self) -> &BlockDelta {
        &self.delta
    }

    /// Returns `None` if this block did not touch the output, and `Some(None)` if it spent it.
    pub fn output(&self, outpoint: &OutPoint) -> Option<Option<Utxo>> {
        first_change([self].into_iter(), outpoint)
    }

    fn find(&self, outpoint: &OutPoint) -> Option<u32> {
        self.find_hashed(hash(outpoint), outpoint)
    }

    fn find_hashed(&self, hash: u64, outpoint: &OutPoint) -> Option<u32> {
        self.outputs.find(hash, |position| output_at(&self.delta, *position).0 == *outpoint).copied()
    }

    /// Returns the created output at an index that this block's tables hold.
    pub(in crate::store) fn created(&self, index: u32) -> (OutPoint, Utxo) {
        *output_at(&self.delta, index)
    }

    /// Returns the rank of a [created](Self::created) output.
    pub(in crate::store) fn rank(&self, index: u32) -> Rank {
        let (outpoint, utxo) = self.created(index);
        Rank::of(outpoint, &utxo)
    }

    /// Returns the position of a transaction in this block.
    pub fn position(&self, txid: &Txid) -> Option<u32> {
        self.positions.find(hash(txid), |position| txid_at(&self.delta, *position) == txid).copied()
    }

    /// Returns the number of rows that this block adds to a checkpoint.
    pub fn rows(&self) -> usize {
        self.outputs.len() + self.positions.len()
    }
}

/// Returns an output by its position among the created, then the spent, then the ephemeral ones.
fn output_at(delta: &BlockDelta, position: u32) -> &(OutPoint, Utxo) {
    let mut rest = position as usize;
    for list in [&delta.created, &delta.spent, &delta.ephemeral] {
        match list.get(rest) {
            Some(output) => return output,
            None => rest -= list.len(),
        }
    }
    unreachable!("positions are taken from the block's own outputs")
}

/// Returns the txid at a position of [`transactions`].
fn txid_at(delta: &BlockDelta, position: u32) -> &Txid {
    (position as usize).checked_sub(1).and_then(|at| delta.txids.get(at)).unwrap_or(&delta.coinbase)
}

/// A block's changes for one owner. Most owners have one output and one transaction in it, which need no allocation.
#[derive(Debug, Default)]
pub struct OwnerChanges {
    /// Indexes of the outputs made and not spent by this block, in order of rank.
    pub created: SmallVec<[u32; 4]>,
    /// Transactions that paid the owner or spent its outputs, by position.
    pub transactions: SmallVec<[(u32, Txid); 1]>,
    /// Outputs created minus outputs spent.
    pub(in crate::store) net: Total,
}

/// A durable block's effect, with the extra indexes that readers need.
#[derive(Debug)]
pub struct Layer {
    changes: Arc<Changes>,
    owners: HashMap<Owner, OwnerChanges>,
    /// The block's keys of the table `memos`, in order.
    memo_keys: Vec<[u8; 32]>,
    /// The block's rows of the table `summaries`, in order.
    summaries: Batch<12>,
    commit: Commit,
}

impl Layer {
    /// Builds the layer from a block and its `changes`.
    pub fn new(changes: Arc<Changes>, block: &CommittedBlock) -> Self {
        let mut owners: HashMap<Owner, OwnerChanges> = HashMap::new();
        // The entries of used ids belong to nobody (L-14).
        for (index, (_, utxo)) in (0_u32..).zip(&changes.delta.created).filter(|(_, (at, _))| !at.is_id()) {
            let owner = owners.entry(*utxo.output.lock.owner()).or_default();
            owner.created.push(index);
            owner.net = owner.net.plus(Total::of(utxo));
        }
        for (_, utxo) in &changes.delta.spent {
            let owner = owners.entry(*utxo.output.lock.owner()).or_default();
            owner.net = owner.net.minus(Total::of(utxo));
        }
        let transfers = block.block.transactions.iter().map(|transfer| &transfer.body);
        let bodies = std::iter::once(&block.block.coinbase).chain(transfers);
        let mut summaries = Batch::with_capacity(changes.delta.txids.len(), SUMMARY_BYTES_TYPICAL);
        let mut summary = Summary { time_ms: block.block.header.time_ms, ..Summary::default() };
        let mut row = Vec::new();
        for ((position, txid), body) in transactions(&changes.delta).zip(bodies) {
            summary.describe(body, |input| {
                let (outpoint, utxo) = output_at(&changes.delta, changes.find(&input.outpoint)?);
                (!outpoint.is_id()).then_some(*utxo.output.lock.owner())
            });
            for flow in &summary.flows {
                owners.entry(flow.owner).or_default().transactions.push((position, txid));
            }
            // Summaries are read only for an address's history. Most coinbases pay nobody, and so need none.
            if !summary.flows.is_empty() {
                row.clear();
                append(&summary, &mut row);
                summaries.push(place_key(changes.height(), position), &row);
            }
        }
        for owner in owners.values_mut() {
            owner.created.sort_by_cached_key(|index| changes.rank(*index));
        }
        Self { changes, owners, memo_keys: memos::keys_of(&block.block), summaries, commit: block.commit.clone() }
    }

    /// Builds a layer that cannot be searched by owner or memo, and must not be written. That saves most of its memory.
    pub(crate) fn without_indexes(changes: Arc<Changes>, block: &CommittedBlock) -> Self {
        Self {
            changes,
            owners: HashMap::new(),
            memo_keys: Vec::new(),
            summaries: Batch::default(),
            commit: block.commit.clone(),
        }
    }

    pub fn commit(&self) -> &Commit {
        &self.commit
    }

    pub fn changes(&self) -> &Changes {
        &self.changes
    }

    pub fn owner(&self, owner: &Owner) -> Option<&OwnerChanges> {
        self.owners.get(owner)
    }

    pub(crate) fn memo_keys(&self) -> &[[u8; 32]] {
        &self.memo_keys
    }

    pub fn summaries(&self) -> &Batch<12> {
        &self.summaries
    }

    pub fn owners(&self) -> impl Iterator<Item = (&Owner, &OwnerChanges)> {
        self.owners.iter()
    }
}

/// Returns all transactions of a block with their positions: the coinbase at 0, transfers from 1.
pub fn transactions(delta: &BlockDelta) -> impl Iterator<Item = (u32, Txid)> + '_ {
    (0_u32..).zip(std::iter::once(delta.coinbase).chain(delta.txids.iter().copied()))
}
