//! Keeps Kademlia's routing table to peers that are connected and can be dialled (`SPEC.md` N-18).
//!
//! A newcomer learns of other nodes only from these tables. Most nodes are behind NAT, and would bury the few that
//! have places. So an inbound peer enters only after a *dial-back* has reached it, as in libp2p's AutoNAT.

use super::table::Peer;
use super::{Action, PeerManager};
use crate::bounds::CONNECT_TIMEOUT_MS;
use crate::network::address_book::{is_circuit, split_peer};
use libp2p::PeerId;
use std::time::{Duration, Instant};

/// Maximum number of dial-backs at once. Further peers wait, the visitors first.
const DIAL_BACKS_MAX: usize = 64;
/// Interval between the dial-backs of a peer whose addresses stay the same. Its operator may have opened the port.
const DIAL_BACK_INTERVAL: Duration = Duration::from_secs(600);
/// Minimum interval between the dial-backs of a peer that changes its addresses. The first change is free, since a node
/// behind NAT learns its address only from its peers.
const DIAL_BACK_INTERVAL_MIN: Duration = Duration::from_millis(CONNECT_TIMEOUT_MS);

impl Peer {
    /// Schedules a dial-back of the peer's new addresses.
    pub(super) fn addresses_changed(&mut self) {
        self.dial_back_at = self.connected + DIAL_BACK_INTERVAL_MIN * self.dial_backs.saturating_sub(1);
        self.is_dialable &= !self.inbound;
    }
}

impl PeerManager {
    pub(in crate::network) fn on_dialled_back(&mut self, id: &PeerId, is_reached: bool, now: Instant) {
        self.dial_backs = self.dial_backs.saturating_sub(1);
        if let Some(peer) = self.peers.peer_mut(id).filter(|_| is_reached) {
            peer.is_dialable = true;
            self.review_soon(now);
        }
    }

    /// Starts the dial-backs that are due, and adds and removes the entries of connected peers.
    pub(super) fn renew_routes(&mut self, now: Instant) {
        let mut due = Vec::new();
        for (id, peer) in self.peers.iter_mut() {
            // A peer that lists no address is hidden (N-41).
            let is_public = self.searches && peer.lists_addresses && !self.extras.reserved.contains(id);
            let is_routed = is_public && peer.is_dialable && !peer.is_visitor();
            if std::mem::replace(&mut peer.is_routed, is_routed) != is_routed {
                let dialled = Some(split_peer(peer.address.clone()).0).filter(|it| !peer.inbound && !is_circuit(it));
                let addresses = dialled.into_iter().chain(peer.listed.iter().cloned()).filter(|_| is_routed);
                self.actions.push_back(Action::Route(*id, addresses.collect()));
            }
            if is_public
                && !peer.is_dialable
                && !peer.is_relayed()
                && !peer.listed.is_empty()
                && now >= peer.dial_back_at
            {
                due.push((*id, peer));
            }
        }
        due.sort_unstable_by_key(|(id, peer)| (!peer.is_visitor(), peer.dial_back_at, *id));
        for (id, peer) in due.into_iter().take(DIAL_BACKS_MAX.saturating_sub(self.dial_backs)) {
            self.dial_backs += 1;
            peer.dial_backs = peer.dial_backs.saturating_add(1);
            peer.dial_back_at = now + DIAL_BACK_INTERVAL;
            self.actions.push_back(Action::DialBack(id, peer.listed.clone()));
        }
    }
}
