//! Shares the places of a relay among its subscribers (`SPEC.md` N-36). Each place costs the
//! bandwidth of all validators' votes.

use crate::bounds::RELAY_TAKERS_MAX;
use libp2p::PeerId;
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

/// The basis of a subscriber's claim to a place.
#[derive(Clone, Copy, Debug)]
pub(super) enum Claim {
    /// A validator's node or a configured peer, which needs no place.
    Exempt,
    /// Any other peer, with its subnet (N-19).
    Subnet(Option<IpAddr>),
}

/// The peers that want relayed votes.
#[derive(Debug, Default)]
pub(super) struct Takers {
    /// Subscribers, earliest first.
    all: Vec<PeerId>,
    served: HashSet<PeerId>,
}

impl Takers {
    pub(super) const fn count(&self) -> usize {
        self.all.len()
    }

    pub(super) fn is_served(&self, peer: &PeerId) -> bool {
        self.served.contains(peer)
    }

    /// Adds a subscriber. If all places are taken, it waits for [`Self::share`].
    pub(super) fn add(&mut self, peer: PeerId) {
        if !self.all.contains(&peer) {
            self.all.push(peer);
        }
        if self.served.len() < RELAY_TAKERS_MAX {
            self.served.insert(peer);
        }
    }

    pub(super) fn remove(&mut self, peer: &PeerId) {
        self.all.retain(|other| other != peer);
        self.served.remove(peer);
    }

    /// Assigns the places: to the earliest subscriber of each subnet, then to the second of each,
    /// and so on. Peer ids are free, but subnets are not.
    pub(super) fn share(&mut self, claim: impl Fn(&PeerId) -> Claim) {
        let mut crowds: HashMap<Option<IpAddr>, usize> = HashMap::new();
        let mut queue = Vec::new();
        self.served.clear();
        for peer in &self.all {
            match claim(peer) {
                Claim::Exempt => _ = self.served.insert(*peer),
                Claim::Subnet(subnet) => {
                    let crowd = crowds.entry(subnet).or_default();
                    *crowd += 1;
                    queue.push((*crowd, *peer));
                }
            }
        }
        queue.sort_by_key(|(rank, _)| *rank); // stable, so earlier subscribers stay ahead
        self.served.extend(queue.into_iter().take(RELAY_TAKERS_MAX).map(|(_, peer)| peer));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subnet(number: usize) -> Claim {
        Claim::Subnet(Some([198, 18, u8::try_from(number).unwrap(), 0].into()))
    }

    /// Subscribes one peer for each claim, and returns the numbers of those that are served.
    fn served(claims: &[Claim]) -> Vec<usize> {
        let peers: Vec<PeerId> = claims.iter().map(|_| PeerId::random()).collect();
        let mut takers = Takers::default();
        peers.iter().for_each(|peer| takers.add(*peer));
        assert_eq!(takers.served.len(), RELAY_TAKERS_MAX);
        takers.share(|peer| claims[peers.iter().position(|each| each == peer).unwrap()]);
        (0..peers.len()).filter(|number| takers.is_served(&peers[*number])).collect()
    }

    /// Regression test: the first 32 subscribers kept all others out.
    #[test]
    fn a_crowd_from_few_subnets_keeps_out_neither_a_follower_nor_a_validator_n_36() {
        let crowd = (0..200).map(|number| subnet(number % 20));
        let claims: Vec<Claim> = crowd.chain([subnet(99), Claim::Exempt]).collect();
        let expected: Vec<usize> = (0..RELAY_TAKERS_MAX - 1).chain([200, 201]).collect();
        assert_eq!(served(&claims), expected);
    }

    #[test]
    fn a_crowd_from_many_subnets_displaces_no_earlier_subscriber_n_36() {
        let claims: Vec<Claim> = (0..200).map(subnet).collect();
        assert_eq!(served(&claims), (0..RELAY_TAKERS_MAX).collect::<Vec<_>>());
    }
}
