//! This node's addresses, and the conclusions from them: what it announces (`SPEC.md` N-34), and which
//! addresses of others it believes (N-18).

use super::kinds::{
    PrivateRange, ip, is_circuit, is_dialable, is_loopback, is_private, is_public, private_range, split_circuit,
    split_peer, subnet, with_ip,
};
use crate::bounds::{ADDRESS_BYTES_MAX, ADDRESSES_PER_PEER_MAX};
use libp2p::{Multiaddr, PeerId};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::IpAddr;
use timecoin_protocol::bounds::{ANNOUNCED_ADDRESS_BYTES_MAX, ANNOUNCED_ADDRESSES_MAX};

/// Number of subnets that must report a public address, unless the peers are all in one.
const WITNESSES_MIN: usize = 2;

/// A peer's report of this node's public address.
#[derive(Clone, Copy, Debug)]
struct Report {
    /// The peer's subnet; `None` for all peers that were dialled by name.
    witness: Option<IpAddr>,
    observed: IpAddr,
}

/// The result of the probes of a validator's addresses (N-40).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reach {
    /// No peer has been asked, or the answer is still open.
    #[default]
    Unknown,
    Reachable,
    Unreachable,
}

/// This node's own addresses: those it listens on, and those that peers see.
#[derive(Clone, Debug, Default)]
pub struct LocalAddresses {
    /// The addresses of this machine's interfaces that the node listens on.
    listening: Vec<Multiaddr>,
    /// The operator's replacement for all other addresses.
    external: Vec<Multiaddr>,
    /// The reports of connected peers.
    reports: HashMap<PeerId, Report>,
    /// The public address that most peers report, for each IP version.
    confirmed: Vec<IpAddr>,
    /// Whether the node has had a public address. Until then, it may be in a closed network.
    is_on_internet: bool,
    /// The private ranges of configured addresses and of peers.
    ranges: BTreeSet<PrivateRange>,
    /// The only peers of a hidden node (N-41); `None` for other nodes.
    sentries: Option<HashSet<PeerId>>,
    /// Addresses at the relays with which this node has a reservation (N-39).
    pub(crate) circuits: Vec<Multiaddr>,
    pub(crate) reach: Reach,
}

impl LocalAddresses {
    /// Starts with the configured addresses. External ones that cannot be dialled are left out.
    pub(crate) fn new(external: &[Multiaddr], bootstrap: &[Multiaddr]) -> Self {
        let plain = external.iter().map(|address| split_peer(address.clone()).0);
        let external: Vec<Multiaddr> = plain.filter(is_dialable).collect();
        let ranges = external.iter().chain(bootstrap).filter_map(|address| private_range(ip(address)?)).collect();
        let is_on_internet = external.iter().chain(bootstrap).filter_map(ip).any(is_public);
        Self { external, is_on_internet, ranges, ..Self::default() }
    }

    /// Makes the node announce no address of its own, and dial only through `sentries` (N-41).
    pub(in crate::network) fn hide_behind(&mut self, sentries: HashSet<PeerId>) {
        self.sentries = Some(sentries);
    }

    /// Returns whether the node connects only to its reserved peers.
    pub(crate) const fn is_hidden(&self) -> bool {
        self.sentries.is_some()
    }

    /// Returns the number of peers that a hidden node is configured with; 0 for other nodes.
    pub(crate) fn sentries(&self) -> usize {
        self.sentries.as_ref().map_or(0, HashSet::len)
    }

    /// Returns the addresses to give to other operators, the best first. Those of a hidden node are
    /// for its sentries.
    pub fn to_share(&self) -> Vec<Multiaddr> {
        let mut all = if self.is_hidden() { self.listening.clone() } else { self.direct() };
        all.sort_by_key(|address| (is_loopback(address), is_private(address) != self.is_hidden()));
        all
    }

    /// Returns the warning for a validator that no probe reaches (N-40).
    pub(crate) fn warning(&self) -> Option<String> {
        if self.reach != Reach::Unreachable {
            return None;
        }
        let direct = self.direct();
        let address = direct.first()?;
        Some(format!(
            "other nodes cannot dial this validator at {address}, so validators that it cannot dial need a relay; \
             open or forward that port for TCP and UDP, or correct network.external (NETWORK.md)"
        ))
    }

    /// Returns whether an address is of use to all nodes of the network, as far as this node can tell.
    pub(in crate::network) fn is_for_all(&self, address: &Multiaddr) -> bool {
        !(is_circuit(address) || is_loopback(address) || (self.is_on_internet && is_private(address)))
    }

    /// Returns the listening addresses, oldest first.
    pub(crate) fn listening(&self) -> &[Multiaddr] {
        &self.listening
    }

    /// Adds a listening address.
    pub(crate) fn listen(&mut self, address: Multiaddr) {
        self.is_on_internet |= ip(&address).is_some_and(is_public);
        if !self.listening.contains(&address) {
            self.listening.push(address);
        }
    }

    /// Removes a listening address that its interface has lost.
    pub(in crate::network) fn expire(&mut self, address: &Multiaddr) {
        self.listening.retain(|other| other != address);
    }

    /// Notes that a peer at `remote` sees this node at `observed`.
    pub(in crate::network) fn observe(&mut self, peer: PeerId, remote: &Multiaddr, observed: &Multiaddr) {
        // A peer that is connected through a circuit observes the relay's address, not ours.
        if is_circuit(observed) {
            return;
        }
        let Some(observed) = ip(observed) else { return };
        if is_public(observed) {
            self.is_on_internet = true;
            self.reports.insert(peer, Report { witness: subnet(remote), observed });
            self.confirm();
        } else if let Some(range) = private_range(observed)
            && !ip(remote).is_some_and(is_public)
        {
            // Allow dials into this private network: the peer has a private address and sees us at one, so we are both
            // in it. The peer's address alone would not prove that. Behind a container's gateway, peers from the
            // internet also seem to have private addresses, but they see us at a public one.
            self.ranges.insert(range);
            self.ranges.extend(ip(remote).and_then(private_range));
        }
    }

    /// Withdraws the report of a peer that has gone.
    pub(in crate::network) fn forget_report(&mut self, peer: &PeerId) {
        if self.reports.remove(peer).is_some() {
            self.confirm();
        }
    }

    /// Confirms the addresses that more than half of the reporting subnets name.
    fn confirm(&mut self) {
        let mut witnesses: BTreeMap<IpAddr, BTreeSet<Option<IpAddr>>> = BTreeMap::new();
        for report in self.reports.values() {
            witnesses.entry(report.observed).or_default().insert(report.witness);
        }
        let is_confirmed = |observed: &IpAddr, count: usize| {
            let alike = witnesses.iter().filter(|(other, _)| other.is_ipv4() == observed.is_ipv4());
            let all: usize = alike.map(|(_, subnets)| subnets.len()).sum();
            count >= WITNESSES_MIN.min(all) && 2 * count > all
        };
        let confirmed = witnesses.iter().filter(|(observed, subnets)| is_confirmed(observed, subnets.len()));
        self.confirmed = confirmed.map(|(observed, _)| *observed).collect();
    }

    /// Returns the addresses to announce, the most useful first (N-34).
    pub(crate) fn announced(&self) -> Vec<Multiaddr> {
        let needs_relay = self.is_hidden() || self.reach == Reach::Unreachable;
        let circuits = if needs_relay { self.circuits.clone() } else { Vec::new() };
        circuits.into_iter().chain(self.direct()).take(ANNOUNCED_ADDRESSES_MAX).collect()
    }

    /// Returns the addresses at which other nodes can try to dial this one, the most useful first.
    fn direct(&self) -> Vec<Multiaddr> {
        if self.is_hidden() {
            return Vec::new();
        }
        let mut all = self.external.clone();
        if all.is_empty() {
            all.extend(self.translated());
            all.extend(self.listening.iter().filter(|address| self.is_useful(address)).cloned());
            all.sort_by_key(|address| self.rank(address));
        }
        all.retain(|address| address.len() <= ANNOUNCED_ADDRESS_BYTES_MAX);
        if !all.iter().all(is_loopback) {
            all.retain(|address| !is_loopback(address));
        }
        all.truncate(ANNOUNCED_ADDRESSES_MAX);
        all
    }

    /// Returns the first announced address if only the reports of peers have shown it.
    pub(in crate::network) fn learned(&self) -> Option<Multiaddr> {
        self.direct().into_iter().next().filter(|first| self.translated().contains(first))
    }

    /// Returns the addresses for identify: the direct ones, and loopback for peers on this machine.
    pub(in crate::network) fn identified(&self) -> Vec<Multiaddr> {
        let mut all = self.direct();
        if !self.is_hidden() && self.external.is_empty() && !all.iter().any(is_loopback) {
            all.extend(
                self.listening.iter().filter(|address| is_loopback(address)).take(ADDRESSES_PER_PEER_MAX).cloned(),
            );
        }
        all
    }

    /// Returns whether an interface has a public address of the IP version of `alike`.
    fn has_public(&self, alike: IpAddr) -> bool {
        self.listening.iter().filter_map(ip).any(|own| is_public(own) && own.is_ipv4() == alike.is_ipv4())
    }

    /// Returns the listening ports at each confirmed address that a NAT may forward.
    fn translated(&self) -> BTreeSet<Multiaddr> {
        let ports = |public: IpAddr| {
            let is_inner = move |own: IpAddr| private_range(own).is_some() && own.is_ipv4() == public.is_ipv4();
            let inner = self.listening.iter().filter(move |address| ip(address).is_some_and(is_inner));
            inner.map(move |address| with_ip(address, public))
        };
        self.confirmed.iter().copied().filter(|public| !self.has_public(*public)).flat_map(ports).collect()
    }

    /// Returns whether peers may need a listening address. Those of a public server's bridges they do not.
    fn is_useful(&self, address: &Multiaddr) -> bool {
        let Some(own) = ip(address) else { return true };
        private_range(own).is_none_or(|range| self.ranges.contains(&range) || !self.has_public(own))
    }

    fn rank(&self, address: &Multiaddr) -> u8 {
        let Some(own) = ip(address) else { return 0 };
        match private_range(own) {
            _ if self.confirmed.contains(&own) => 0,
            Some(range) if self.ranges.contains(&range) => 1,
            None => 2,
            Some(_) => 3,
        }
    }

    /// Returns whether a newcomer believes a bootstrap address from the peer at `source` (N-44).
    pub fn believes_bootstrap(source: &Multiaddr, address: &Multiaddr) -> bool {
        let Some(peer) = split_peer(address.clone()).1 else { return false };
        // Judge `address` as a new node would that is on the public internet and knows only `source`. Such a node
        // believes a private address only if `source` is an IP address in the same private range. A DNS name does not
        // qualify, since it does not show which network it is on.
        let newcomer = Self { is_on_internet: true, ..Self::new(&[], std::slice::from_ref(source)) };
        !newcomer.believed(peer, vec![address.clone()], Some(source)).is_empty()
    }

    /// Returns a few of the addresses that others claim for `peer` (N-18). `remote` is the address
    /// of the connection if the peer itself claims them.
    pub(crate) fn believed(&self, peer: PeerId, claimed: Vec<Multiaddr>, remote: Option<&Multiaddr>) -> Vec<Multiaddr> {
        let is_local = remote.is_none_or(is_loopback);
        let is_behind_nat = !self.listening.iter().filter_map(ip).any(is_public);
        let shares_nat = is_behind_nat && claimed.iter().filter_map(ip).any(|other| self.confirmed.contains(&other));
        let is_near = |other: IpAddr| {
            private_range(other).is_none_or(|range| !self.is_on_internet || shares_nat || self.ranges.contains(&range))
                || self.listening.iter().filter_map(ip).any(|own| own == other)
        };
        self.usable(peer, claimed, |address| (is_local || !is_loopback(address)) && ip(address).is_none_or(is_near))
    }

    /// Returns a few short, dialable addresses of `peer` that pass `is_wanted` and do not lead to this node.
    pub(super) fn usable(
        &self,
        peer: PeerId,
        addresses: Vec<Multiaddr>,
        is_wanted: impl Fn(&Multiaddr) -> bool,
    ) -> Vec<Multiaddr> {
        let translated = self.translated();
        let is_own = |address: &Multiaddr| {
            self.listening.contains(address) || self.external.contains(address) || translated.contains(address)
        };
        let mut kept: Vec<Multiaddr> = Vec::new();
        for (address, named) in
            addresses.into_iter().filter(|address| address.len() <= ADDRESS_BYTES_MAX).map(split_peer)
        {
            let (place, relay) = split_circuit(&address).unzip();
            let place = place.as_ref().unwrap_or(&address);
            let is_allowed = self.sentries.as_ref().is_none_or(|sentries| sentries.contains(&relay.unwrap_or(peer)));
            let is_right =
                named.is_none_or(|named| named == peer) && is_dialable(place) && !is_own(place) && is_allowed;
            if is_right && is_wanted(&address) && kept.len() < ADDRESSES_PER_PEER_MAX && !kept.contains(&address) {
                kept.push(address);
            }
        }
        kept
    }
}

#[cfg(test)]
mod tests;
