//! Converts between the engine's and the network's ids for peers, requests, replies and gossip.
//!
//! Only peers need a table. The other ids are numbers on both sides, so they are converted without
//! any state.

use crate::bounds::PEER_TAGS_MAX;
use crate::mutex::lock;
use crate::network::InboundId;
pub use crate::network::{outbound, request};
use crate::verify::SourcePeer;
use libp2p::PeerId;
use std::collections::{BTreeMap, HashMap};
use std::sync::Mutex;
use timecoin_protocol::engine::{PeerTag, ReplyTag};

/// Maps peers to tags. A peer keeps its tag from its first message until it disconnects.
#[derive(Debug)]
pub struct PeerTags {
    table: Mutex<Table>,
    max: usize,
}

#[derive(Debug, Default)]
struct Table {
    tags: HashMap<PeerId, PeerTag>,
    peers: BTreeMap<PeerTag, PeerId>,
    next: u64,
}

impl Default for PeerTags {
    fn default() -> Self {
        Self { table: Mutex::default(), max: PEER_TAGS_MAX }
    }
}

impl PeerTags {
    /// Returns a peer's id and tag. Assigning a new tag may evict the oldest one.
    pub fn of(&self, peer: PeerId) -> SourcePeer {
        let mut table = lock(&self.table);
        if let Some(tag) = table.tags.get(&peer) {
            return SourcePeer { peer, tag: *tag };
        }
        let tag = PeerTag(table.next);
        table.next = table.next.wrapping_add(1);
        table.tags.insert(peer, tag);
        table.peers.insert(tag, peer);
        if table.peers.len() > self.max
            && let Some((_, oldest)) = table.peers.pop_first()
        {
            table.tags.remove(&oldest);
        }
        SourcePeer { peer, tag }
    }

    /// Returns a peer's tag, if it has sent a message since it connected.
    pub(super) fn known(&self, peer: &PeerId) -> Option<PeerTag> {
        lock(&self.table).tags.get(peer).copied()
    }

    /// Returns the peer with this tag, unless it has disconnected.
    #[must_use]
    pub fn peer(&self, tag: PeerTag) -> Option<PeerId> {
        lock(&self.table).peers.get(&tag).copied()
    }

    /// Releases the tag of a disconnected peer.
    pub fn forget(&self, peer: &PeerId) {
        let mut table = lock(&self.table);
        if let Some(tag) = table.tags.remove(peer) {
            table.peers.remove(&tag);
        }
    }
}

/// The recipient of a reply from the engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// A peer's request.
    Peer(InboundId),
    /// The local caller with this number.
    Local(u64),
}

impl Waiting {
    /// Converts to the engine's reply tag.
    #[must_use]
    pub const fn tag(self) -> ReplyTag {
        match self {
            Self::Peer(id) => ReplyTag(id.0 << 1),
            Self::Local(number) => ReplyTag(number << 1 | 1),
        }
    }

    /// Converts from the engine's reply tag.
    #[must_use]
    pub const fn of(tag: ReplyTag) -> Self {
        if tag.0 & 1 == 0 { Self::Peer(InboundId(tag.0 >> 1)) } else { Self::Local(tag.0 >> 1) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::{OutboundId, RequestKind};
    use timecoin_protocol::engine::RequestId;

    #[test]
    fn a_peer_keeps_its_number_until_it_is_gone() {
        let tags = PeerTags::default();
        let peer = PeerId::random();
        let first = tags.of(peer);
        assert_eq!(tags.of(peer), first);
        assert_eq!(tags.peer(first.tag), Some(peer));
        tags.forget(&peer);
        assert_eq!(tags.peer(first.tag), None);
        assert_ne!(tags.of(peer).tag, first.tag, "a number is never used twice");
    }

    #[test]
    fn the_oldest_number_makes_room() {
        let tags = PeerTags { table: Mutex::default(), max: 2 };
        let froms: Vec<SourcePeer> = (0..3).map(|_| tags.of(PeerId::random())).collect();
        let known: Vec<bool> = froms.iter().map(|from| tags.peer(from.tag).is_some()).collect();
        assert_eq!(known, [false, true, true]);
    }

    #[test]
    fn requests_and_replies_keep_their_names_both_ways() {
        for kind in RequestKind::ALL {
            assert_eq!(request(outbound(RequestId(77), kind)), (RequestId(77), Some(kind)));
        }
        assert_eq!(request(OutboundId(7)), (RequestId(0), None));
        for waiting in [Waiting::Peer(InboundId(5)), Waiting::Local(5)] {
            assert_eq!(Waiting::of(waiting.tag()), waiting);
        }
    }
}
