//! The state that a node tells each of its peers (`SPEC.md` N-46), as in a distance-vector routing protocol.
//!
//! A message always holds the whole state, so the next one repairs a loss. All of it is the peer's claim. It decides
//! only among peers that the limits treat alike, and a relay is also judged by what it delivers.

use super::peer::{Handshake, Peer, Role, Slot};
use super::{Action, PeerManager};
use bincode::{Decode, Encode};
use libp2p::PeerId;
use std::time::{Duration, Instant};

/// Number of paths to the validators from which a node needs no further one urgently.
pub(super) const PATHS_MIN: u8 = 2;
/// Interval at which an unchanged state is repeated, since an overloaded connection drops messages.
const REPEAT: Duration = Duration::from_secs(30);

/// A node's state, as it concerns one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(in crate::network) struct LinkState {
    /// Number of hops in which votes reach the sender other than through the recipient, or `None` if they do not.
    pub(super) hops: Option<u8>,
    /// Number of the sender's other paths to the validators, up to [`PATHS_MIN`].
    pub(super) other_paths: u8,
    /// Whether the sender has no slot for the recipient, and will hang up.
    pub(super) is_full: bool,
    pub(super) offer: Offer,
    /// Present while the sender relays to the recipient. It changes whenever the sender may have missed votes (P-10).
    pub(super) feed: Option<u32>,
    /// Whether the sender can do without the prevotes of round 0.
    pub(in crate::network) is_lean: bool,
    /// Whether the sender gets all gossip from its relays, and wants none through a mesh.
    pub(super) is_off_mesh: bool,
    /// Whether the sender asks for the announcements that the recipient has stored (N-34).
    pub(super) wants_announcements: bool,
}

/// A node's capacity as a relay for one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(super) enum Offer {
    /// It hears no votes itself, or has no bandwidth left.
    #[default]
    Nothing,
    /// It serves the peer, which should prefer a relay with fewer subscribers.
    Busy,
    Free,
}

impl PeerManager {
    pub(in crate::network) fn on_link_state(&mut self, id: PeerId, state: LinkState, now: Instant) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let before = peer.state.replace(state);
        if before.is_none() {
            self.actions.push_back(Action::Greet(id));
            if state.wants_announcements {
                self.actions.push_back(Action::SendAnnouncements(id));
            }
        }
        // Stop assuming that this peer has relayed every vote to us if its `feed` has changed or its `hops` have grown.
        // The peer changes `feed` whenever it may have missed votes. More hops mean that it has lost its route to the
        // validators, and its new route may be a loop through us.
        let is_longer = |before: LinkState| state.hops.unwrap_or(u8::MAX) > before.hops.unwrap_or(u8::MAX);
        if before.is_some_and(|before| before.feed != state.feed || is_longer(before)) {
            self.upstreams.interrupt(&id);
        }
        if before != Some(state) {
            self.review_soon(now);
        }
    }

    /// Sends its state to each peer for which that has changed.
    pub(super) fn tell_peers(&mut self, now: Instant) {
        let paths = self.peers.values().filter(|peer| peer.is_path()).count();
        let tells = |peer: &Peer| peer.handshake == Handshake::Gossip;
        let is_undecided = |peer: &Peer| !peer.inbound && tells(peer) && peer.state.is_none_or(|it| it.is_full);
        let undecided: Vec<_> =
            self.peers.iter().filter(|(_, peer)| is_undecided(peer)).map(|(id, peer)| (peer.connected, *id)).collect();
        let is_lean = !self.is_validating() && !self.subscribers.peers().any(|peer| self.is_validator(peer));
        // Leave the gossipsub mesh once a peer relays votes to us, since that peer passes on all other gossip too.
        // Rejoining takes 20 s, so leave only if we need relays permanently. That is the case if we are no validator,
        // and there are too many validators to connect to all (`is_distant`).
        let is_off_mesh = self.is_distant() && self.upstreams.peers().any(|id| self.upstreams.feed_of(&id).is_some());
        let breaks = self.config.handles.reception.breaks();
        let mut due = Vec::new();
        for (id, peer) in self.peers.iter().filter(|(_, peer)| tells(peer) && peer.takes_part_in_gossip()) {
            // We tell each peer how many other peers deliver votes to us. If that number is low, a peer without a free
            // slot evicts another node for us. Several peers must not do that at once, so also count those that we
            // dialled before this one, and that have not yet told us whether they have a slot.
            let earlier = undecided.iter().filter(|other| **other < (peer.connected, *id)).count();
            let others = paths - usize::from(peer.is_path()) + earlier;
            let state = LinkState {
                hops: self.upstreams.hops(&self.peers, Some(id)),
                other_paths: u8::try_from(others).unwrap_or(u8::MAX).min(PATHS_MIN),
                is_full: peer.inbound && peer.slot != Slot::Held,
                offer: breaks.map_or(Offer::Nothing, |_| self.subscribers.offer(id, peer.role != Role::Stranger)),
                feed: if self.subscribers.is_served(id) { breaks } else { None },
                is_lean,
                is_off_mesh: is_off_mesh && !self.is_reserved(id),
                wants_announcements: peer.owes_announcements,
            };
            if peer.told.is_none_or(|(told, at)| told != state || now >= at + REPEAT) {
                due.push((*id, state));
            }
        }
        for (id, state) in due {
            self.peers.entry(id).and_modify(|peer| peer.told = Some((state, now)));
            self.actions.push_back(Action::Tell(id, state));
        }
    }
}
