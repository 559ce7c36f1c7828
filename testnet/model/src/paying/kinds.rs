//! Groups blocks into kinds: same parent, transactions and time, and all closing or all ordinary.
//!
//! A block's choice of seals and parent commit changes only its hash and the reward shares (B-6).
//! An honest proposer proposes one block per height (R-9, which is checked), so within a run a kind
//! is one block. Messages therefore name kinds, and each validator receives a block of that kind
//! that matches its own signatures.

use crate::print::Printer;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};
use timecoin_protocol::block::Proposal;
use timecoin_protocol::hash::BlockHash;

/// All blocks that were proposed so far, in one check.
#[derive(Debug, Default)]
pub struct Kinds(RwLock<Known>);

#[derive(Debug, Default)]
struct Known {
    of: BTreeMap<BlockHash, BlockHash>,
    proposals: BTreeMap<(BlockHash, u32), Vec<Proposal>>,
}

impl Kinds {
    fn known(&self) -> RwLockReadGuard<'_, Known> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a proposal, and returns its kind: a hash of its block without the seals and the parent's commit.
    pub(super) fn note(&self, proposal: &Proposal) -> BlockHash {
        let block = &proposal.block;
        let header = &block.header;
        let about = (header.height, header.parent, header.time_ms, header.proposer, &block.txids);
        let closes = (block.closing.closes(), !block.closing.evidence.is_empty(), &header.next_validators);
        let mut printer = Printer::default();
        (about, closes).hash(&mut printer);
        let kind = BlockHash(printer.digest());
        let mut known = self.0.write().unwrap_or_else(PoisonError::into_inner);
        known.of.insert(header.hash(), kind);
        let all = known.proposals.entry((kind, proposal.round.0)).or_default();
        if !all.contains(proposal) {
            all.push(proposal.clone());
        }
        kind
    }

    /// Returns the kind of a block.
    pub(super) fn of(&self, block: BlockHash) -> BlockHash {
        self.known().of.get(&block).copied().unwrap_or(block)
    }

    /// Returns the fingerprint of a value in which each block is named by its kind.
    pub(super) fn print(&self, value: impl Hash) -> u128 {
        let mut printer = ByKind { known: self.known(), printer: Printer::default() };
        value.hash(&mut printer);
        printer.printer.print()
    }

    /// Returns the number of known proposals.
    pub(super) fn count(&self) -> usize {
        self.known().proposals.values().map(Vec::len).sum()
    }

    /// Returns the proposals of a kind and round that match the seal of validator `own`, if it made
    /// one.
    pub(super) fn proposals(
        &self,
        kind: BlockHash,
        round: u32,
        own: usize,
        list: Option<timecoin_protocol::hash::Hash>,
    ) -> Vec<Proposal> {
        let fits = |proposal: &&Proposal| {
            let named = proposal.block.closing.seals.iter().find(|seal| usize::from(seal.validator) == own);
            named.is_none_or(|named| Some(named.list) == list)
        };
        self.known().proposals.get(&(kind, round)).into_iter().flatten().filter(fits).cloned().collect()
    }
}

/// A hasher that replaces block hashes with their kinds. Relies on each hash being written in one
/// call.
struct ByKind<'a> {
    known: RwLockReadGuard<'a, Known>,
    printer: Printer,
}

impl Hasher for ByKind<'_> {
    fn write(&mut self, bytes: &[u8]) {
        let block = bytes.try_into().ok().map(BlockHash);
        let kind = block.and_then(|block| self.known.of.get(&block));
        self.printer.write(kind.map_or(bytes, |kind| &kind.0));
    }

    fn finish(&self) -> u64 {
        self.printer.finish()
    }
}
