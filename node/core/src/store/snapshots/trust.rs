//! Decides whether a snapshot is of a block on the chain (`SPEC.md` D-20).

use super::file::SnapshotError;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::block::Header;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::keys::{Signed, verify_batch};
use timecoin_protocol::snapshot::Handover;
use timecoin_protocol::trust::{Checkpoint, TrustedSet};

/// Grounds for trusting that a block is on the chain.
#[derive(Clone, Copy, Debug)]
pub struct Trust<'a> {
    /// The block's hash, obtained from a trusted node.
    pub block: Option<BlockHash>,
    /// Blocks that are known to be on the chain (T-2).
    pub checkpoints: &'a [Checkpoint],
    /// Validators after the last block of a known chain, if any.
    pub known: Option<&'a TrustedSet>,
    /// The current time, in milliseconds since 1970 UTC, for checking trust periods (T-5).
    pub now_ms: u64,
}

/// Checks a snapshot that this node has stored for damage, except for its outputs.
pub(super) fn check_own(handover: &Handover, genesis: &Genesis) -> Result<Checkpoint, SnapshotError> {
    let block = Some(handover.block.block.header.hash());
    Trust { block, checkpoints: &[], known: None, now_ms: 0 }.check(handover, genesis)
}

impl Trust<'_> {
    /// Verifies a snapshot, except for its outputs, and checks that its block is on the chain.
    ///
    /// # Errors
    /// [`SnapshotError`]
    pub fn check(&self, handover: &Handover, genesis: &Genesis) -> Result<Checkpoint, SnapshotError> {
        let header = &handover.block.block.header;
        let block = Checkpoint::of_header(header);
        let headers = handover.path.iter().map(|signed| &signed.header).chain([header]);
        let known = |header: &Header| self.checkpoints.iter().find(|checkpoint| checkpoint.height == header.height);
        for (header, checkpoint) in headers.filter_map(|header| Some((header, known(header)?))) {
            if header.hash() != checkpoint.hash {
                return Err(SnapshotError::OtherHistory(*checkpoint));
            }
        }
        if !self.is_vouched_for(handover, genesis) && self.block != Some(block.hash) && known(header).is_none() {
            return Err(SnapshotError::Unknown(block));
        }
        // Verify the headers from genesis to the block, even though the block is trusted. This node will put them into
        // its own snapshots and proofs of payment, whose recipients verify them.
        handover.follow_path(&TrustedSet::of_genesis(genesis), genesis, None).map_err(SnapshotError::Path)?;
        if handover.has_later_rules() && handover.block.block.matches_header() {
            return Err(SnapshotError::LaterRules(block.height));
        }
        handover.check(&genesis.hash())?;
        let mut signatures = Vec::new();
        handover.signature_checks(&genesis.hash(), &mut signatures);
        if verify_batch(&signatures, &mut rand::rng()) { Ok(block) } else { Err(SnapshotError::Signature) }
    }

    /// Returns whether the header path leads to the block from the genesis or known validators. As
    /// at startup (T-3), trust expires only on a mainnet without a later checkpoint.
    fn is_vouched_for(&self, handover: &Handover, genesis: &Genesis) -> bool {
        let height = handover.block.block.header.height;
        let age_counts = genesis.network == NetworkKind::Mainnet
            && !self.checkpoints.iter().any(|checkpoint| checkpoint.height > height);
        let now_ms = age_counts.then_some(self.now_ms);
        let first = TrustedSet::of_genesis(genesis);
        self.known.into_iter().chain([&first]).any(|set| handover.follow_path(set, genesis, now_ms).is_ok())
    }
}
