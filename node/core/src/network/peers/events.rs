//! Enters the events of connections into the table of peers.

use super::peer::{Handshake, Peer, Proof, Role, Slot};
use super::{Action, PeerManager, VISIT};
use crate::bounds::{AGENT_CHARS_MAX, PEERS_WANTED};
use crate::network::Event;
use crate::network::address_book::{Target, split_peer};
use crate::network::names::LINK_STATE;
use libp2p::core::ConnectedPoint;
use libp2p::swarm::{CloseConnection, ConnectionId};
use libp2p::{PeerId, identify, ping};
use rand::RngExt;
use std::time::Instant;

/// Number of a node's first peers that it asks for their stored announcements (N-34).
const INFORMANTS: usize = 3;

impl PeerManager {
    pub(crate) fn on_connected(&mut self, id: PeerId, link: ConnectionId, endpoint: &ConnectedPoint, now: Instant) {
        if let Some((Target::Address(address), _)) = self.dials.remove(&link) {
            self.book.resolved(&address, id);
        }
        self.config.peer_rules.connected(id);
        match self.peers.get(&id) {
            // The peer is connected through a relay, and now also directly. We want only the direct connection, but
            // `Disconnect` closes all of a peer's connections. Both sides then redial, and the direct dial wins, since
            // relayed dials are delayed (N-39).
            Some(peer) if peer.is_relayed() && !endpoint.is_relayed() => self.actions.push_back(Action::Disconnect(id)),
            Some(_) => {}
            None => {
                let mut peer = Peer::new(endpoint, self.role_of(&id), self.tie_breaker(&id), now);
                peer.owes_announcements = self.peers.len() < INFORMANTS || (!peer.inbound && self.lacks_peers());
                let needs_slot = peer.is_uninvited();
                self.peers.insert(id, peer);
                if needs_slot {
                    self.actions.extend(self.slots.receive(&mut self.peers, &id, now).map(Action::Disconnect));
                }
            }
        }
        self.peers.entry(id).and_modify(|peer| peer.add_link(link, endpoint, now));
    }

    /// Handles the end of one of several connections with a peer.
    pub(crate) fn on_closed(&mut self, id: PeerId, link: ConnectionId) {
        if self.peers.get_mut(&id).is_some_and(|peer| peer.remove_link(link)) {
            // The closed connection was dead, and the peer has made a new one. Close that too, to force a fresh start.
            // gossipsub sends our subscriptions only on a first connection, so the peer would never get them (N-38).
            self.actions.push_back(Action::Disconnect(id));
        }
    }

    /// Handles the end of the last connection with a peer.
    pub(crate) fn on_gone(&mut self, id: PeerId, now: Instant) {
        self.config.peer_rules.forget(&id);
        self.config.handles.profiles.forget(&id);
        self.book.own.forget_report(&id);
        let Some(gone) = self.peers.remove(&id) else { return };
        if self.peers.is_empty() {
            self.publish_peers();
        }
        // Report this even if the peer was never ready, since its requests may have left state behind.
        self.actions.push_back(Action::Report(Event::PeerGone(id)));
        if gone.is_routed {
            self.actions.push_back(Action::Route(id, Vec::new()));
        }
        let feed = self.upstreams.feed_of(&id);
        if feed.is_some() && gone.role == Role::Validator && !gone.links.are_silent(now) {
            self.upstreams.retired_feed = feed;
            // This validator was relaying votes to us, and answered pings until it disconnected. So take it as an
            // orderly close, in which no vote was lost. Tell the driver before removing the validator from our relays.
            // Otherwise the driver would see a relay vanish, and report that we may have missed votes (P-10).
            self.publish_position(now);
        }
        self.upstreams.interrupt(&id);
        self.on_relay_subscription(id, false, now);
        self.plan_redial(id, &gone, now);
    }

    /// Accepts a peer that identifies as a node of this network (N-10), and returns whether it did.
    ///
    /// On a mismatch, the dialling side disconnects, so that both sides learn the reason. Failing
    /// that, the identify timeout closes the connection.
    pub(crate) fn on_identified(&mut self, id: PeerId, info: &identify::Info, now: Instant) -> bool {
        let is_fruitless = self.lacks_peers() && self.peers.iter().any(|(other, it)| *other != id && it.is_lasting());
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        let remote = split_peer(peer.address.clone()).0;
        if info.protocol_version != self.version {
            peer.handshake = Handshake::OtherNetwork;
            tracing::debug!(peer = %id, version = info.protocol_version, "a node of another network is connected");
            if !peer.inbound {
                let (theirs, own) = (&info.protocol_version, &self.version);
                let reason = format!(
                    "the node there belongs to the network {theirs}, this node to {own}; if the network was replaced, \
                     see \"A testnet is reset\" in RECOVERY.md"
                );
                self.explain(&Target::Peer(id), &remote, &reason);
                if !self.config.keeps_other_peers {
                    self.actions.push_back(Action::Disconnect(id));
                }
            }
            return false;
        }
        self.book.own.observe(id, &remote, &info.observed_addr);
        let mut addresses = self.book.own.believed(id, info.listen_addrs.clone(), Some(&remote));
        // identify lists addresses in any order. Sort them, so that the comparison below finds only real changes.
        addresses.sort_unstable();
        if peer.listed != addresses {
            peer.listed.clone_from(&addresses);
            peer.addresses_changed();
            if std::mem::take(&mut peer.is_routed) {
                self.actions.push_back(Action::Route(id, Vec::new()));
            }
        }
        peer.is_hidden = info.listen_addrs.is_empty() || self.config.reserved.contains(&id);
        match &mut peer.slot {
            _ if peer.handshake >= Handshake::Requests => {}
            // A peer for which we have no free slot may stay only for `VISIT`. Restart that timer now, since on a slow
            // link the handshake has used up much of it.
            Slot::Temporary { until } => *until = now + VISIT,
            _ if peer.inbound => {}
            _ => {
                self.seeking.searches.reset();
                // Back off before the next dials if we lack votes or blocks although we already had another working
                // peer. The cause may be a halted chain, and then all nodes would keep dialling in vain. `seek_paths`
                // resets the backoff once we have enough peers and blocks arrive.
                if is_fruitless {
                    self.seeking.answers.begin(now, self.rng.random());
                }
            }
        }
        peer.handshake = if info.protocols.contains(&LINK_STATE) { Handshake::Gossip } else { Handshake::Requests };
        // Strip control characters, since the user agent is displayed.
        peer.agent = info
            .agent_version
            .chars()
            .filter(|char| !timecoin_common::text::is_steering(*char))
            .take(AGENT_CHARS_MAX)
            .collect();
        self.config.peer_rules.identified(id, &self.version, &info.protocols);
        self.config.handles.profiles.identified(id, &info.protocols);
        self.book.connected(id, addresses);
        if self.config.peers.load().len() < PEERS_WANTED {
            self.publish_peers();
        }
        self.report_ready(now);
        self.review_soon(now);
        true
    }

    /// Notes that a peer subscribed to one of the network's topics.
    pub(crate) fn on_subscribed(&mut self, id: PeerId, now: Instant) {
        self.peers.entry(id).and_modify(|peer| peer.topics = peer.topics.saturating_add(1));
        self.report_ready(now);
        self.review_soon(now);
    }

    /// Reports the peers that have become usable.
    pub(super) fn report_ready(&mut self, now: Instant) {
        let mut is_first = !self.peers.values().any(|peer| peer.ready);
        for (id, peer) in &mut self.peers {
            if peer.becomes_ready(now) {
                self.actions.push_back(Action::Report(Event::PeerReady(*id)));
                // If we are a validator, gossip our address again. Our first peer needs that, since nobody heard us
                // while we had no peers.
                if std::mem::take(&mut is_first) {
                    self.config.handles.greetings.need_gossip();
                }
            }
        }
    }

    /// Notes that a peer has subscribed to the votes that this node relays, or no longer has.
    pub(crate) fn on_relay_subscription(&mut self, id: PeerId, is_subscribed: bool, now: Instant) {
        if is_subscribed {
            self.subscribers.add(id, self.role_of(&id) != Role::Stranger);
        } else {
            self.subscribers.remove(&id);
        }
        self.config.relay_needs.set_takers(self.subscribers.count());
        self.review_soon(now);
    }

    /// Notes that votes have arrived. Those that a peer does not relay count only if it is a validator, whose own they are.
    pub(crate) fn on_votes(&mut self, id: &PeerId, are_relayed: bool, now: Instant) {
        let Some(peer) = self.peers.get_mut(id) else { return };
        let is_delivery = peer.role == Role::Validator || (are_relayed && self.upstreams.contains(id));
        if is_delivery && self.upstreams.on_delivery(id, peer, self.config.handles.reception.height(), now) {
            self.review_soon(now);
        }
    }

    pub(crate) fn on_dialled_back(&mut self, id: PeerId, is_reached: bool, now: Instant) {
        self.dial_backs = self.dial_backs.saturating_sub(1);
        if is_reached {
            self.peers.entry(id).and_modify(|peer| peer.proof = peer.proof.max(Proof::DialledBack));
            self.review_soon(now);
        }
    }

    pub(crate) fn on_ping(&mut self, event: &ping::Event, now: Instant) {
        let Some(peer) = self.peers.get_mut(&event.peer) else { return };
        match &event.result {
            Ok(time) => {
                peer.links.answered(event.connection, now);
                peer.ping = Some(*time);
            }
            Err(error) if peer.links.is_dead(event.connection, error, now) => {
                // libp2p only reports failed pings, and would keep the dead connection until TCP gives up.
                tracing::debug!(peer = %event.peer, %error, "closing an unresponsive connection");
                self.actions.push_back(Action::Close(event.peer, CloseConnection::One(event.connection)));
            }
            Err(_) => {}
        }
    }
}
