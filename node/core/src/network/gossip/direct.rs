//! Sends empty proposals and payments in one hop, like votes (`SPEC.md` N-42, N-43).
//!
//! In a small network all nodes receive a message at the same moment, and each would forward it to
//! all others. Those copies were almost half the traffic of a node.

use libp2p::PeerId;
use std::collections::{HashMap, HashSet};
use timecoin_protocol::block::Proposal;
use timecoin_protocol::codec::decode;

/// Maximum size of a proposal that goes to all peers at once, in bytes: about 50 validators (N-42).
const DIRECT_PROPOSAL_BYTES_MAX: usize = 4 * 1024;
/// Maximum number of peers, or else of validators, that get a validator's payments directly.
const RECIPIENTS_MAX: usize = 32;

/// Returns whether a message is a proposal that goes one hop. Payments never wait for one, and the
/// next round uses the mesh.
pub(super) fn is_direct(message: &[u8]) -> bool {
    let proposal = decode::<Proposal>(message, DIRECT_PROPOSAL_BYTES_MAX);
    proposal.is_ok_and(|proposal| proposal.round.0 == 0 && proposal.block.txids.is_empty())
}

/// The peers that get proposals and payments from their first sender.
#[derive(Debug, Default)]
pub(super) struct DirectPeers {
    /// The peers that have identified as nodes of this network.
    members: HashSet<PeerId>,
    /// Number of relays of each peer. A peer has relays while it misses a validator (N-36).
    relays: HashMap<PeerId, usize>,
}

impl DirectPeers {
    pub(super) fn add(&mut self, peer: PeerId) {
        self.members.insert(peer);
    }

    /// Returns whether a validator sends payments to a peer that is outside its mesh.
    pub(super) fn gets_payments(&self, peer: &PeerId, validators: &HashSet<PeerId>) -> bool {
        let count = if validators.contains(peer) { validators.len() } else { self.members.len() };
        count <= RECIPIENTS_MAX && self.members.contains(peer)
    }

    /// Returns whether `from` has sent its payments to all `peers` too.
    pub(super) fn have_payments<'a>(
        &self,
        from: &PeerId,
        mut peers: impl Iterator<Item = &'a PeerId>,
        validators: &HashSet<PeerId>,
    ) -> bool {
        self.sends_payments(from, validators)
            && peers.all(|peer| self.gets_payments(peer, validators) && !self.has_relays(peer))
    }

    /// Returns whether a peer sends payments directly.
    pub(super) fn sends_payments(&self, peer: &PeerId, validators: &HashSet<PeerId>) -> bool {
        validators.contains(peer) && self.members.contains(peer)
    }

    fn has_relays(&self, peer: &PeerId) -> bool {
        self.relays.get(peer).is_some_and(|relays| *relays > 0)
    }

    pub(super) fn contains(&self, peer: &PeerId) -> bool {
        self.members.contains(peer)
    }

    /// Notes that a peer has subscribed to a relay of any node, or has unsubscribed.
    pub(super) fn note_relay(&mut self, peer: PeerId, is_subscribed: bool) {
        let relays = self.relays.entry(peer).or_default();
        *relays = if is_subscribed { relays.saturating_add(1) } else { relays.saturating_sub(1) };
    }

    pub(super) fn forget(&mut self, peer: &PeerId) {
        self.members.remove(peer);
        self.relays.remove(peer);
    }

    /// Returns whether each of `validators` sends its proposals to all of `mesh` itself.
    pub(super) fn are_all_reached<'a>(
        &self,
        mut validators: impl Iterator<Item = &'a PeerId>,
        mut mesh: impl Iterator<Item = &'a PeerId>,
    ) -> bool {
        validators.all(|peer| self.contains(peer)) && mesh.all(|peer| self.contains(peer) && !self.has_relays(peer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unidentified_validator_or_mesh_peer_needs_forwarding_n_42() {
        let (mut peers, known, unknown) = (DirectPeers::default(), PeerId::random(), PeerId::random());
        peers.add(known);
        assert!(peers.are_all_reached([known].iter(), [known].iter()));
        assert!(!peers.are_all_reached([known, unknown].iter(), [known].iter()));
        assert!(!peers.are_all_reached([known].iter(), [known, unknown].iter()));
    }

    #[test]
    fn payments_are_forwarded_unless_a_validator_has_sent_them_to_every_peer_n_43() {
        let [validator, follower, distant, unknown] = [(); 4].map(|()| PeerId::random());
        let (mut peers, validators) = (DirectPeers::default(), HashSet::from([validator, unknown]));
        [validator, follower, distant].into_iter().for_each(|peer| peers.add(peer));
        peers.note_relay(distant, true);
        assert!(peers.have_payments(&validator, [validator, follower].iter(), &validators));
        for (from, to) in [(follower, validator), (unknown, validator), (validator, unknown), (validator, distant)] {
            assert!(!peers.have_payments(&from, [to].iter(), &validators));
        }
        (0..RECIPIENTS_MAX).for_each(|_| peers.add(PeerId::random()));
        assert_eq!([validator, follower].map(|peer| peers.gets_payments(&peer, &validators)), [true, false]);
    }

    #[test]
    fn a_mesh_peer_needs_forwarding_until_it_has_left_all_relays_n_42() {
        let (mut peers, peer) = (DirectPeers::default(), PeerId::random());
        peers.add(peer);
        for (is_subscribed, is_reached) in [(true, false), (true, false), (false, false), (false, true)] {
            peers.note_relay(peer, is_subscribed);
            assert_eq!(peers.are_all_reached([].iter(), [peer].iter()), is_reached);
        }
    }
}
