//! Shares the bandwidth of a relay among its subscribers (`SPEC.md` N-36).
//!
//! Each subscriber costs the bytes of all validators' votes. The first [`RELAY_TAKERS_MAX`] are always served. The others
//! are told to prefer another relay, and are served as far as a budget allows, which is all of them unless payments are many.

use super::link_state::Offer;
use super::{Peers, Role};
use crate::bounds::RELAY_TAKERS_MAX;
use crate::network::address_book::subnet;
use libp2p::PeerId;
use std::collections::HashMap;

/// Bytes per second that a relay sends to all its subscribers, beyond which it serves only the first ones.
const BYTES_PER_SECOND_MAX: usize = 8 * 1024 * 1024;

/// The peers that want relayed votes.
#[derive(Debug, Default)]
pub(in crate::network) struct Subscribers {
    /// Subscribers, earliest first.
    all: Vec<PeerId>,
    served: HashMap<PeerId, Offer>,
    /// Number of subscribers that need a slot.
    queued: usize,
    /// Bytes that each subscriber has got since the slots were assigned.
    sent_bytes: usize,
    /// The recent peak of `sent_bytes`. It falls slowly, so that a varying load does not end feeds again and again.
    peak_bytes: usize,
}

impl Subscribers {
    pub(in crate::network) const fn count(&self) -> usize {
        self.all.len()
    }

    pub(in crate::network) fn peers(&self) -> impl Iterator<Item = &PeerId> {
        self.all.iter()
    }

    pub(in crate::network) fn is_served(&self, peer: &PeerId) -> bool {
        self.served.contains_key(peer)
    }

    /// Counts a message that goes to all subscribers.
    pub(in crate::network) const fn charge(&mut self, bytes: usize) {
        self.sent_bytes = self.sent_bytes.saturating_add(bytes);
    }

    /// Returns the service that a peer has, or would get if it subscribed.
    pub(super) fn offer(&self, peer: &PeerId, is_exempt: bool) -> Offer {
        let next = if is_exempt { Offer::Free } else { self.offer_at(self.queued) };
        self.served.get(peer).copied().unwrap_or(next)
    }

    const fn offer_at(&self, position: usize) -> Offer {
        if position < RELAY_TAKERS_MAX {
            Offer::Free
        } else if self.peak_bytes.saturating_mul(position + 1) <= BYTES_PER_SECOND_MAX {
            Offer::Busy
        } else {
            Offer::Nothing
        }
    }

    pub(super) fn add(&mut self, peer: PeerId, is_exempt: bool) {
        if !self.all.contains(&peer) {
            self.all.push(peer);
            self.serve(peer, is_exempt);
        }
    }

    fn serve(&mut self, peer: PeerId, is_exempt: bool) {
        let offer = self.offer(&peer, is_exempt);
        if offer != Offer::Nothing {
            self.served.insert(peer, offer);
        }
        self.queued += usize::from(!is_exempt);
    }

    pub(super) fn remove(&mut self, peer: &PeerId) {
        self.all.retain(|other| other != peer);
        self.served.remove(peer);
    }

    /// Assigns the slots: to the earliest subscriber of each subnet, then to the second of each,
    /// and so on. Peer ids are free, but subnets are not.
    pub(super) fn share(&mut self, peers: &Peers) {
        let mut crowds: HashMap<_, usize> = HashMap::new();
        let mut queue = Vec::new();
        self.served.clear();
        self.queued = 0;
        self.peak_bytes = std::mem::take(&mut self.sent_bytes).max(self.peak_bytes - self.peak_bytes / 16);
        for (id, peer) in self.all.iter().filter_map(|id| peers.get_key_value(id)) {
            if peer.role == Role::Stranger {
                let crowd = crowds.entry(subnet(&peer.address)).or_default();
                *crowd += 1;
                queue.push((*crowd, *id));
            } else {
                self.served.insert(*id, Offer::Free);
            }
        }
        // The sort is stable, so among subscribers of equal rank the earlier one stays ahead.
        queue.sort_by_key(|(rank, _)| *rank);
        queue.into_iter().for_each(|(_, peer)| self.serve(peer, false));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::peers::Peer;

    fn claim(subnet: usize, role: Role) -> Peer {
        let address: libp2p::Multiaddr = format!("/ip4/198.18.{subnet}.1/tcp/1").parse().unwrap();
        let endpoint = libp2p::core::ConnectedPoint::Listener { local_addr: address.clone(), send_back_addr: address };
        Peer::new(&endpoint, role, 0, std::time::Instant::now())
    }

    fn stranger(subnet: usize) -> Peer {
        claim(subnet, Role::Stranger)
    }

    /// Subscribes one peer for each claim, and returns the numbers of those that are served under a heavy load.
    fn served(claims: Vec<Peer>) -> Vec<usize> {
        let peers: Vec<PeerId> = claims.iter().map(|_| PeerId::random()).collect();
        let mut subscribers = Subscribers::default();
        peers.iter().for_each(|peer| subscribers.add(*peer, false));
        assert_eq!(subscribers.served.len(), peers.len(), "all, without a load");
        subscribers.charge(BYTES_PER_SECOND_MAX);
        subscribers.share(&peers.iter().copied().zip(claims).collect());
        (0..peers.len()).filter(|number| subscribers.is_served(&peers[*number])).collect()
    }

    /// Regression test: the first 32 subscribers kept all others out.
    #[test]
    fn a_crowd_from_few_subnets_keeps_out_neither_a_follower_nor_a_validator_n_36() {
        let crowd = (0..200).map(|number| stranger(number % 20));
        let claims: Vec<Peer> = crowd.chain([stranger(99), claim(0, Role::Validator)]).collect();
        let expected: Vec<usize> = (0..RELAY_TAKERS_MAX - 1).chain([200, 201]).collect();
        assert_eq!(served(claims), expected);
    }

    #[test]
    fn a_crowd_from_many_subnets_displaces_no_earlier_subscriber_n_36() {
        let claims: Vec<Peer> = (0..200).map(stranger).collect();
        assert_eq!(served(claims), (0..RELAY_TAKERS_MAX).collect::<Vec<_>>());
    }
}
