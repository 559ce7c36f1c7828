//! Shows the state of the peer manager to the rest of the node.

use super::peer::{Handshake, Role};
use super::{Action, PeerManager, Position, slots};
use libp2p::PeerId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

impl PeerManager {
    /// Refreshes what gossipsub and readers know of the peers. Call it after each tick.
    pub(in crate::network) fn publish(&mut self) {
        self.actions.extend(self.peers.iter().map(|(id, peer)| Action::Score(*id, peer.penalty)));
        self.publish_peers();
        self.publish_bootstrap();
        self.config.handles.proven_peers.store(Arc::new(self.book.proven()));
        // Suspect that a second node uses our network key if the peers that never send us gossipsub subscriptions
        // outnumber the working ones. A peer sends them only on its first connection with a peer id, so we get none if
        // the other node connected first. Count only peers that we dialled, since anyone can connect to us.
        let working = self.peers.values().filter(|peer| !peer.inbound && peer.takes_part_in_gossip()).count();
        self.config.is_id_in_use.store(self.book.always_mute() > working, Ordering::Relaxed);
    }

    /// Shows the connected peers to readers. The first few and the last do not wait for a tick, since they
    /// decide whether the node is current.
    pub(super) fn publish_peers(&self) {
        let shown = self.peers.iter().filter(|(_, peer)| peer.is_member() || !self.config.keeps_other_peers);
        let mut infos: Vec<_> = shown.map(|(id, peer)| peer.info(id)).collect();
        infos.sort_by(|one, two| one.peer_id.cmp(&two.peer_id));
        self.config.peers.store(Arc::new(infos));
    }

    pub(super) fn publish_position(&self, now: Instant) {
        let telling = self.peers.iter().filter(|(_, peer)| peer.handshake == Handshake::Gossip);
        // A peer that has just connected has not told us yet whether it relays votes, so assume that it does.
        let may_serve = |id: PeerId| {
            self.peers.get(&id).is_some_and(|peer| peer.state.is_none_or(|it| it.feed.is_some() && it.hops.is_some()))
        };
        let upward = self.peers.iter().filter(|(id, peer)| peer.role == Role::Validator || self.upstreams.contains(id));
        let ranked = upward.filter_map(|(id, it)| Some((!self.upstreams.contains(id), it.hops?, it.tie_breaker, *id)));
        let mut uplinks: Vec<_> = ranked.collect();
        uplinks.sort_unstable();
        let before = self.config.handles.position.load();
        let since = |id| before.uplinks.iter().find(|(other, _)| *other == id).map_or(now, |(_, since)| *since);
        self.config.handles.position.store(Arc::new(Position {
            places: self.slots.capacity,
            free_places: self.slots.capacity.saturating_sub(slots::holders(&self.peers).count()),
            turned_away: self.slots.turned_away,
            is_distant: self.is_distant(),
            is_unserved: self.needs_relays() && !self.upstreams.peers().any(may_serve),
            feeds: telling.map(|(id, _)| (*id, self.upstreams.feed_of(id))).collect(),
            retired_feed: self.upstreams.retired_feed,
            hops: self.peers.iter().filter_map(|(id, peer)| Some((*id, peer.hops?))).collect(),
            upstreams: self.upstreams.peers().collect(),
            frozen: self.peers.iter().filter(|(_, peer)| peer.is_frozen(now)).map(|(id, _)| *id).collect(),
            uplinks: uplinks.into_iter().take(2).map(|(.., id)| (id, since(id))).collect(),
        }));
    }

    /// Shows the bootstrap addresses and the added ones to readers.
    pub(super) fn publish_bootstrap(&self) {
        let is_ready = |peer: &PeerId| self.peers.get(peer).is_some_and(|peer| peer.ready);
        self.config.bootstrap_state.store(Arc::new(self.book.bootstrap(is_ready)));
    }

    /// Shows this node's addresses to readers.
    pub(in crate::network) fn publish_local_addresses(&self) {
        let before = self.config.handles.local_addresses.swap(Arc::new(self.book.own.clone()));
        if let Some(learned) = self.book.own.learned().filter(|learned| before.learned().as_ref() != Some(learned)) {
            let address = format!("{learned}/p2p/{}", self.own);
            tracing::info!(address, "this node is behind NAT; others can join through it if its port is forwarded");
        }
    }
}
