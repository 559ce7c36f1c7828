//! The known peers without a scheduled dial, among which a node chooses when it lacks paths (`SPEC.md` N-18).

use super::{AddressBook, Known, Target, is_circuit, subnet};
use libp2p::{Multiaddr, PeerId};
use std::net::IpAddr;
use std::time::Instant;

/// Number of known peers from which hearsay only replaces peers that have failed. So it never displaces a tried one.
const HEARSAY_MAX: usize = 1_024;

impl AddressBook {
    fn get(&self, peer: &PeerId) -> Option<&Known> {
        self.known.get(&Target::Peer(*peer))
    }

    pub(super) fn peers(&self) -> impl Iterator<Item = (PeerId, &Known)> {
        self.known.iter().filter_map(|(target, known)| match target {
            Target::Peer(peer) => Some((*peer, known)),
            Target::Address(_) => None,
        })
    }

    pub(in crate::network) fn bootstrap_peers(&self) -> impl Iterator<Item = PeerId> {
        self.peers().filter(|(_, known)| known.is_bootstrap()).map(|(peer, _)| peer)
    }

    /// Returns the peers that have an address, each with the subnet of the first.
    pub(in crate::network) fn candidates(&self) -> impl Iterator<Item = (PeerId, Option<IpAddr>)> {
        self.peers().filter_map(|(peer, known)| {
            let first = known.given.first().map(|given| &given.address).or(known.learned.first())?;
            Some((peer, subnet(first)))
        })
    }

    /// Returns whether a peer is known, has no scheduled dial, and its wait is over.
    pub(in crate::network) fn is_rested(&self, peer: &PeerId, is_needy: bool, now: Instant) -> bool {
        let idle = self.get(peer).filter(|known| known.next_dial.is_none());
        idle.is_some_and(|known| known.setback.is_none_or(|setback| setback.is_over(is_needy, now)))
    }

    /// Returns whether even the short wait after a peer's refusal still lasts.
    pub(in crate::network) fn is_refusing(&self, peer: &PeerId, now: Instant) -> bool {
        let setback = self.get(peer).and_then(|known| known.setback);
        setback.is_some_and(|setback| setback.is_refusal && now < setback.soon)
    }

    /// Returns whether a peer was [asked for](Self::wanted), and has not refused since.
    pub(in crate::network) fn is_wanted(&self, peer: &PeerId) -> bool {
        self.get(peer).is_some_and(|known| known.is_wanted)
    }

    /// Returns the number of failed dials and short connections in a row.
    pub(in crate::network) fn setbacks(&self, peer: &PeerId) -> u32 {
        self.get(peer).map_or(0, |known| known.failures.saturating_add(known.short_stays))
    }

    /// Returns the end of the last attempt to connect with a peer.
    pub(in crate::network) fn tried_at(&self, peer: &PeerId) -> Option<Instant> {
        Some(self.get(peer)?.setback?.at)
    }

    /// Notes the addresses that another node names for a peer, and returns whether they are news. They replace only
    /// addresses that have failed.
    pub(in crate::network) fn heard_of(&mut self, peer: PeerId, claimed: Vec<Multiaddr>) -> bool {
        if self.get(&peer).is_some_and(|known| known.failures == 0) {
            return false;
        }
        let mut addresses = self.own.believed(peer, claimed, None);
        addresses.retain(|address| !is_circuit(address));
        let is_known = |address: &Multiaddr| self.get(&peer).is_some_and(|known| known.learned.contains(address));
        if addresses.iter().all(is_known) {
            return false;
        }
        if self.known.len() >= HEARSAY_MAX && self.get(&peer).is_none() {
            if !self.peers().any(|(_, known)| known.failures > 0 && !known.is_bootstrap()) {
                return false;
            }
            self.forget_worst();
        }
        self.announced(peer, addresses);
        true
    }

    /// Notes that a peer runs at these addresses, which ends the long wait after a failed dial.
    pub(in crate::network) fn announced(&mut self, peer: PeerId, addresses: Vec<Multiaddr>) {
        if let Some(setback) = self.learn(peer, addresses).setback.as_mut().filter(|setback| !setback.is_refusal) {
            setback.late = setback.soon;
        }
    }

    /// Cancels the scheduled dial of a peer, which stays a candidate.
    pub(in crate::network) fn unschedule(&mut self, peer: &PeerId) {
        if let Some(known) = self.known.get_mut(&Target::Peer(*peer)) {
            known.next_dial = None;
        }
    }

    /// Forgets a peer, unless that would also end the wait after its refusal.
    pub(in crate::network) fn forget_unless_refusing(&mut self, peer: &PeerId) {
        if !self.get(peer).and_then(|known| known.setback).is_some_and(|setback| setback.is_refusal) {
            self.forget(peer);
        }
    }
}
