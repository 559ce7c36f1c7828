//! The known peers without a scheduled dial, among which a node chooses when it lacks paths (`SPEC.md` N-18).

use super::kinds::split_circuit;
use super::{AddressBook, Known, KnownPeer, Target, is_circuit, subnet};
use libp2p::{Multiaddr, PeerId};
use std::collections::HashSet;
use std::net::IpAddr;
use std::time::Instant;

/// Number of known peers from which hearsay only replaces peers that have failed. So it never displaces a tried one.
const HEARSAY_MAX: usize = 1_024;
/// Number of peers that have worked which a node remembers across a restart.
const PROVEN_MAX: usize = 32;

/// A known peer that has an address.
#[derive(Clone, Copy, Debug)]
pub(in crate::network) struct Candidate {
    pub(in crate::network) peer: PeerId,
    /// The subnet of its first address.
    pub(in crate::network) subnet: Option<IpAddr>,
    /// Number of failed dials and short connections in a row.
    pub(in crate::network) failed_attempts: u32,
    /// End of the last attempt to connect with it.
    pub(in crate::network) tried_at: Option<Instant>,
    pub(in crate::network) has_worked: bool,
    /// Whether it is a bootstrap peer, or the relay of a validator.
    pub(in crate::network) is_entrance: bool,
    /// The weight of the validator that has announced it, or zero.
    pub(in crate::network) weight: u64,
}

impl Known {
    const fn failed_attempts(&self) -> u32 {
        self.failures.saturating_add(self.short_stays)
    }
}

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

    pub(in crate::network) fn candidates(&self) -> impl Iterator<Item = Candidate> {
        self.peers().filter_map(|(peer, known)| {
            let first = known.given.first().map(|given| &given.address).or(known.learned.first())?;
            Some(Candidate {
                peer,
                subnet: subnet(first),
                failed_attempts: known.failed_attempts(),
                tried_at: known.backoff.map(|backoff| backoff.at),
                has_worked: known.worked_at.is_some(),
                is_entrance: known.is_bootstrap() || known.is_relay,
                weight: known.weight,
            })
        })
    }

    /// Notes that a peer is a path to the validators.
    pub(in crate::network) fn note_working(&mut self, peer: &PeerId, now: Instant) {
        if let Some(known) = self.known.get_mut(&Target::Peer(*peer)) {
            known.worked_at = Some(now);
        }
    }

    /// Returns the peers that have worked most recently, ordered by id. They resemble Bitcoin Core's table of tried peers.
    pub(in crate::network) fn proven(&self) -> Vec<KnownPeer> {
        let mut worked: Vec<_> = self.peers().filter_map(|(peer, known)| Some((known.worked_at?, peer))).collect();
        worked.sort_unstable();
        let mut proven: Vec<_> =
            worked.iter().rev().take(PROVEN_MAX).map(|(_, peer)| (*peer, self.addresses(*peer))).collect();
        proven.sort_unstable();
        proven
    }

    /// Returns whether a peer is known, has no scheduled dial, and its wait is over.
    pub(in crate::network) fn is_backoff_over(&self, peer: &PeerId, lacks_peers: bool, now: Instant) -> bool {
        let idle = self.get(peer).filter(|known| known.next_dial.is_none());
        idle.is_some_and(|known| known.backoff.is_none_or(|backoff| backoff.is_over(lacks_peers, now)))
    }

    /// Returns whether even the short wait after a peer's refusal still lasts.
    pub(in crate::network) fn is_refusing(&self, peer: &PeerId, now: Instant) -> bool {
        let backoff = self.get(peer).and_then(|known| known.backoff);
        backoff.is_some_and(|backoff| backoff.is_refusal && now < backoff.soon)
    }

    /// Returns whether a peer was [asked for](Self::wanted), and has not refused since.
    pub(in crate::network) fn is_wanted(&self, peer: &PeerId) -> bool {
        self.get(peer).is_some_and(|known| known.is_wanted)
    }

    /// Returns the number of failed dials and short connections in a row.
    pub(in crate::network) fn failed_attempts(&self, peer: &PeerId) -> u32 {
        self.get(peer).map_or(0, Known::failed_attempts)
    }

    /// Notes the addresses that another node names for a peer, and returns whether they are new. They replace only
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
            if !self.peers().any(|(_, known)| known.failures > 0 && !known.is_vouched_for()) {
                return false;
            }
            self.forget_worst();
        }
        self.runs_at(peer, addresses);
        true
    }

    /// Notes the announced addresses of a validator's node. Its circuits are for validators only (N-39). But their relays
    /// are one hop from a validator, and may be its only door, so they become candidates if hearsay is welcome.
    pub(in crate::network) fn announced(
        &mut self,
        peer: PeerId,
        addresses: Vec<Multiaddr>,
        weight: u64,
        takes_hearsay: bool,
    ) {
        let (circuits, direct): (Vec<_>, Vec<_>) = addresses.into_iter().partition(is_circuit);
        if !direct.is_empty() {
            self.runs_at(peer, direct).weight = weight;
        }
        if !takes_hearsay {
            return;
        }
        for (address, relay) in circuits.iter().filter_map(split_circuit) {
            self.heard_of(relay, vec![address]);
            if let Some(known) = self.known.get_mut(&Target::Peer(relay)) {
                known.is_relay = true;
                known.weight = known.weight.max(weight);
            }
        }
    }

    /// Withdraws the privileges of [`announced`](Self::announced) from all peers but the `named` ones.
    pub(in crate::network) fn keep_announced(&mut self, named: &HashSet<PeerId>) {
        for (target, known) in &mut self.known {
            if !matches!(target, Target::Peer(peer) if named.contains(peer)) {
                known.weight = 0;
                known.is_relay = false;
            }
        }
    }

    /// Notes that a peer runs at these addresses, which ends the long wait after a failed dial.
    fn runs_at(&mut self, peer: PeerId, addresses: Vec<Multiaddr>) -> &mut Known {
        let known = self.learn(peer, addresses);
        if let Some(backoff) = known.backoff.as_mut().filter(|backoff| !backoff.is_refusal) {
            backoff.late = backoff.soon;
        }
        known
    }

    /// Cancels the scheduled dial of a peer, which stays a candidate.
    pub(in crate::network) fn unschedule(&mut self, peer: &PeerId) {
        if let Some(known) = self.known.get_mut(&Target::Peer(*peer)) {
            known.next_dial = None;
        }
    }

    /// Forgets an inbound peer, unless it is vouched for, or that would also end the wait after its refusal.
    pub(in crate::network) fn forget_inbound(&mut self, peer: &PeerId) {
        let is_kept = |known: &Known| known.is_vouched_for() || known.backoff.is_some_and(|backoff| backoff.is_refusal);
        if !self.get(peer).is_some_and(is_kept) {
            self.forget(peer);
        }
    }
}
