//! One block's effect, indexed in memory for lookups.

use super::memos;
use super::tables::Rank;
use super::totals::Total;
use hashbrown::HashMap;
use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::block::{Commit, CommittedBlock};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::BlockDelta;
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::validator::Height;

/// The lookup tables that consensus needs, built as soon as the block is decided.
#[derive(Debug)]
pub struct Changes {
    delta: Arc<BlockDelta>,
    /// Outputs that this block created, with their index in `delta.created`, or spent (`None`).
    /// An output that the block both creates and spends counts as spent.
    outputs: HashMap<OutPoint, Option<u32>>,
    /// Position of each transaction in the block.
    positions: HashMap<Txid, u32>,
}

impl Changes {
    pub fn new(delta: &Arc<BlockDelta>) -> Self {
        let made = (0_u32..).zip(&delta.created).map(|(index, (outpoint, _))| (*outpoint, Some(index)));
        let gone = delta.spent.iter().chain(&delta.ephemeral).map(|(outpoint, _)| (*outpoint, None));
        Self {
            outputs: made.chain(gone).collect(),
            positions: transactions(delta).map(|(position, txid)| (txid, position)).collect(),
            delta: Arc::clone(delta),
        }
    }

    pub fn height(&self) -> Height {
        self.delta.state.height
    }

    pub fn delta(&self) -> &BlockDelta {
        &self.delta
    }

    /// Returns `None` if this block did not touch the output, and `Some(None)` if it spent it.
    pub fn output(&self, outpoint: &OutPoint) -> Option<Option<Utxo>> {
        let index = *self.outputs.get(outpoint)?;
        Some(index.map(|index| self.created(index).1))
    }

    /// Returns the created output at an index that this block's tables hold.
    pub(in crate::store) fn created(&self, index: u32) -> (OutPoint, Utxo) {
        match self.delta.created.get(index as usize) {
            Some(output) => *output,
            None => unreachable!("indexes are taken from the block's own outputs"),
        }
    }

    /// Returns the rank of a [created](Self::created) output.
    pub(in crate::store) fn rank(&self, index: u32) -> Rank {
        let (outpoint, utxo) = self.created(index);
        Rank::of(outpoint, &utxo)
    }

    /// Returns the position of a transaction in this block.
    pub fn position(&self, txid: &Txid) -> Option<u32> {
        self.positions.get(txid).copied()
    }

    /// Returns the number of rows that this block adds to a checkpoint.
    pub fn rows(&self) -> usize {
        self.outputs.len() + self.positions.len()
    }
}

/// A block's changes for one owner.
#[derive(Debug, Default)]
pub struct OwnerChanges {
    /// Indexes of the outputs made and not spent by this block, in order of rank.
    pub created: Vec<u32>,
    /// Transactions that paid the owner or spent its outputs, by position.
    pub transactions: Vec<(u32, Txid)>,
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
    commit: Commit,
}

impl Layer {
    /// Builds the layer from a block and its `changes`.
    pub fn new(changes: Arc<Changes>, block: &CommittedBlock) -> Self {
        let mut owners: HashMap<Owner, OwnerChanges> = HashMap::new();
        for (index, (_, utxo)) in (0_u32..).zip(&changes.delta.created) {
            let owner = owners.entry(*utxo.output.lock.owner()).or_default();
            owner.created.push(index);
            owner.net = owner.net.plus(Total::of(utxo));
        }
        for (_, utxo) in &changes.delta.spent {
            let owner = owners.entry(*utxo.output.lock.owner()).or_default();
            owner.net = owner.net.minus(Total::of(utxo));
        }
        for (position, txid, owner) in touched(&changes.delta, block) {
            let owned = &mut owners.entry(owner).or_default().transactions;
            if owned.last().is_none_or(|(last, _)| *last != position) {
                owned.push((position, txid));
            }
        }
        for owner in owners.values_mut() {
            owner.created.sort_unstable_by_key(|index| changes.rank(*index));
        }
        Self { changes, owners, memo_keys: memos::keys_of(&block.block), commit: block.commit.clone() }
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

    pub fn memo_keys(&self) -> &[[u8; 32]] {
        &self.memo_keys
    }

    pub fn owners(&self) -> impl Iterator<Item = (&Owner, &OwnerChanges)> {
        self.owners.iter()
    }
}

/// Returns all transactions of a block with their positions: the coinbase at 0, transfers from 1.
pub fn transactions(delta: &BlockDelta) -> impl Iterator<Item = (u32, Txid)> + '_ {
    (0_u32..).zip(std::iter::once(delta.coinbase).chain(delta.txids.iter().copied()))
}

/// Returns each transaction with the owners it touches, by ascending position. May contain
/// duplicates.
fn touched<'a>(delta: &'a BlockDelta, block: &'a CommittedBlock) -> impl Iterator<Item = (u32, Txid, Owner)> + 'a {
    let spent: HashMap<OutPoint, Owner> = delta
        .spent
        .iter()
        .chain(&delta.ephemeral)
        .map(|(outpoint, utxo)| (*outpoint, *utxo.output.lock.owner()))
        .collect();
    let bodies =
        std::iter::once(&block.block.coinbase).chain(block.block.transactions.iter().map(|transfer| &transfer.body));
    transactions(delta).zip(bodies).flat_map(move |((position, txid), body)| {
        let payers = body.outpoints().filter_map(|input| spent.get(input).copied());
        let payees = body.outputs.iter().map(|output| *output.lock.owner());
        payers.chain(payees).map(|owner| (position, txid, owner)).collect::<Vec<_>>()
    })
}
