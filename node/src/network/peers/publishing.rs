//! Shows the state of the peer manager to the rest of the node.

use super::{Action, PeerManager, Position};
use libp2p::PeerId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

impl PeerManager {
    /// Refreshes what gossipsub and readers know of the peers. Call it after each tick.
    pub(in crate::network) fn publish(&mut self, now: Instant) {
        let (peers, penalties) = (&self.peers, &self.penalties);
        self.actions.extend(peers.ids().map(|peer| Action::Score(peer, penalties.of(&peer, now))));
        self.publish_peers(now);
        self.publish_bootstrap();
        self.extras.is_id_in_use.store(self.is_id_in_use(), Ordering::Relaxed);
    }

    /// Shows the connected peers to readers. The first few and the last do not wait for a tick, since they
    /// decide whether the node is current.
    pub(super) fn publish_peers(&self, now: Instant) {
        let penalty = |peer: &PeerId| self.penalties.of(peer, now);
        self.snapshot.store(Arc::new(self.peers.snapshot(self.extras.keeps_other_peers, penalty)));
    }

    pub(super) fn publish_position(&self) {
        let telling = self.peers.iter().filter(|(_, peer)| peer.has_link_state);
        // An earlier release does not say whether it serves this node.
        let may_serve = |id: PeerId| {
            self.relays.feed_of(&id).is_some() || self.peers.peer(&id).is_some_and(|peer| !peer.has_link_state)
        };
        self.extras.handles.position.store(Arc::new(Position {
            places: self.peers_max,
            free_places: self.peers_max.saturating_sub(self.residents().count()),
            turned_away: self.turned_away,
            is_distant: self.is_distant(),
            is_unserved: self.needs_relays() && !self.relays.peers().any(may_serve),
            retired_feed: self.relays.retired_feed,
            feeds: telling.map(|(id, _)| (*id, self.relays.proven_feed_of(id))).collect(),
        }));
    }

    /// Shows the bootstrap addresses and the added ones to readers.
    pub(super) fn publish_bootstrap(&self) {
        let is_ready = |peer: &PeerId| self.peers.peer(peer).is_some_and(|peer| peer.ready);
        self.bootstrap.store(Arc::new(self.book.bootstrap(is_ready)));
    }

    /// Shows this node's addresses to readers.
    pub(in crate::network) fn publish_local_addresses(&self) {
        let before = self.extras.handles.local_addresses.swap(Arc::new(self.book.own.clone()));
        if let Some(learned) = self.book.own.learned().filter(|learned| before.learned().as_ref() != Some(learned)) {
            let address = format!("{learned}/p2p/{}", self.own);
            tracing::info!(address, "this node is behind NAT; others can join through it if its port is forwarded");
        }
    }

    /// Returns whether most peers that this node dials stay connected to another node with its id.
    ///
    /// Peers send their subscriptions on the first connection with an id only, so a second node
    /// with the same key never receives them. Inbound peers do not count: strangers choose them.
    fn is_id_in_use(&self) -> bool {
        let is_dialled = |peer: &PeerId| self.peers.peer(peer).is_some_and(|peer| !peer.inbound);
        self.book.always_mute() > self.peers.gossiping().filter(is_dialled).count()
    }
}
