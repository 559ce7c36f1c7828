//! Keeps Kademlia's routing table to peers that are connected and can be dialled (`SPEC.md` N-18).
//!
//! A newcomer learns of other nodes only from these tables. Most nodes are behind NAT, and would bury the few that
//! have slots. So an inbound peer enters only after a *dial-back* has reached it, as in libp2p's AutoNAT.

use super::peer::{Peer, Proof, Slot};
use super::{Action, Peers};
use crate::bounds::CONNECT_TIMEOUT_MS;
use crate::network::address_book::{is_circuit, split_peer};
use std::time::{Duration, Instant};

/// Maximum number of dial-backs at once. Further peers wait, the temporary ones first.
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
        if self.inbound {
            self.proof = Proof::Missing;
        }
    }
}

/// Returns the changes to the routing table, and the dial-backs that are due. `running` counts those in progress.
pub(super) fn renew(peers: &mut Peers, running: &mut usize, now: Instant) -> Vec<Action> {
    let mut actions = Vec::new();
    let mut due = Vec::new();
    for (id, peer) in peers {
        let is_routed = !peer.is_hidden && peer.proof != Proof::Missing && peer.slot == Slot::Held;
        if std::mem::replace(&mut peer.is_routed, is_routed) != is_routed {
            let dialled = Some(split_peer(peer.address.clone()).0).filter(|it| !peer.inbound && !is_circuit(it));
            let addresses = dialled.into_iter().chain(peer.listed.iter().cloned());
            actions.push(Action::Route(*id, if is_routed { addresses.collect() } else { Vec::new() }));
        }
        let is_testable = !peer.is_hidden && !peer.is_relayed() && !peer.listed.is_empty();
        if is_testable && peer.proof == Proof::Missing && now >= peer.dial_back_at {
            due.push((*id, peer));
        }
    }
    due.sort_unstable_by_key(|(id, peer)| (peer.slot == Slot::Held, peer.dial_back_at, *id));
    for (id, peer) in due.into_iter().take(DIAL_BACKS_MAX.saturating_sub(*running)) {
        *running += 1;
        peer.dial_backs = peer.dial_backs.saturating_add(1);
        peer.dial_back_at = now + DIAL_BACK_INTERVAL;
        actions.push(Action::DialBack(id, peer.listed.clone()));
    }
    actions
}
