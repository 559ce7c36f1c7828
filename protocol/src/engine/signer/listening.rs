//! The wait of a validator that may have been restored together with its quorum (`SPEC.md` D-18).
//!
//! A quorum that was restored as a whole confirms its own old state. No file can tell then, but any follower holds later blocks with our
//! signature. So a validator *listens* after its start, like Lighthouse's doppelganger protection, unless it has
//! evidence that it need not: its machine has just seen it sign, or the others decide blocks without it. A date is never
//! evidence, since a restored machine may have that of its image.
//!
//! The wait is a fixed time, since a peer's claim of later blocks proves nothing: a liar could otherwise keep the
//! network from ever resuming.

use crate::address::NetworkKind;
use crate::block::{BlockPhase, BlockVote, Commit, CommittedBlock};
use crate::bounds::{LISTENING_MS, VALIDATORS_MAX};
use crate::engine::context::StepContext;
use crate::engine::peers::Purpose;
use crate::engine::{Destination, PeerTag, Time};
use crate::keys::{Signed, verify};
use crate::validator::Height;
use crate::wire::{BlocksRequest, Request};
use alloc::vec::Vec;

impl StepContext<'_> {
    /// Begins to listen. Call it once the vote history is replayed, since no signature is unknown before.
    pub(super) fn begin_listening(&mut self) {
        // A devnet's money is worthless, and its users restart it after any pause. A key without a vote can gain one
        // only through blocks of others.
        let is_needless = self.chain.network == NetworkKind::Devnet
            || self.signer.past.is_quick_restart
            || self.own_index().is_none();
        self.signer.listens_until = if is_needless { Time(0) } else { self.now.plus_ms(LISTENING_MS) };
    }

    /// Returns whether a follower still has time to send later blocks.
    pub fn is_listening(&self) -> bool {
        self.now < self.signer.listens_until && self.signer.is_recovering() && self.signer.awaited.is_none()
    }

    /// Ends the listening if a quorum has decided the next block without us. Had that quorum been restored, the same
    /// block would disable it (D-17).
    pub(crate) fn note_deciders(&mut self, commit: &Commit) {
        if self.is_listening() && commit.signatures.iter().all(|entry| Some(entry.validator) != self.own_index()) {
            self.signer.listens_until = Time(0);
        }
    }

    /// Asks a peer for its block at `tip`. It may have pruned the next one, or this node may wait for a snapshot.
    pub(crate) fn request_last_block(&mut self, peer: PeerTag, tip: Height) {
        let purpose = Purpose::LastBlock(peer);
        if self.is_listening() && tip > self.chain.next_height() && self.peers.unanswered(&purpose) == 0 {
            self.request(purpose, Destination::Peer(peer), Request::Blocks(BlocksRequest { from: tip, count: 1 }));
        }
    }

    /// Disables signing if a block beyond the next one has a precommit of our key. Nothing else in it is believed.
    pub(crate) fn on_last_block(&mut self, block: &CommittedBlock) {
        let Some(voter) = self.signer.public else { return };
        let epoch = block.block.header.epoch;
        // That epoch's validators may be unknown, so any place in a commit may be ours.
        let mut checks = Vec::new();
        for commit in block.block.parent_commit.iter().chain([&block.commit]) {
            // The history may rightly have a precommit for the next block, and has none for a later one.
            let signatures = if commit.height > self.chain.next_height() { commit.signatures.as_slice() } else { &[] };
            for entry in signatures.iter().take(VALIDATORS_MAX) {
                let Commit { height, round, block, .. } = *commit;
                let phase = BlockPhase::Precommit;
                let vote =
                    BlockVote { epoch, height, round, phase, block: Some(block), voter, signature: entry.signature };
                vote.signature_checks(&self.chain.genesis, &mut checks);
            }
        }
        if checks.iter().any(verify) {
            self.on_unknown_signature(epoch);
        }
    }
}
