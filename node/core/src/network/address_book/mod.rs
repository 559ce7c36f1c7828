//! The address book. It has no I/O, and decides which addresses are announced, believed, dialled
//! and forgotten (`SPEC.md` N-18, N-34).
//!
//! [`LocalAddresses`] has this node's own addresses. [`AddressBook`] adds those of peers, and schedules
//! dials with exponential backoff. An unreachable peer never delays another.

mod backoff;
mod candidates;
mod kinds;
mod own;

pub(super) use backoff::Backoff;
pub(crate) use kinds::{is_circuit, split_circuit, why_undialable};
pub(super) use kinds::{is_link_local, is_private, is_quic, subnet};
pub use kinds::{is_loopback, split_peer};
pub use own::LocalAddresses;
pub(crate) use own::Reach;

use crate::bounds::{KNOWN_PEERS_MAX, REDIALS_MAX};
use backoff::PeerBackoff;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use std::collections::HashMap;
use std::time::Instant;
use timecoin_api::BootstrapPeer;

/// Maximum number of addresses that the operator can add to a running node. Further ones are refused.
pub(super) const ADDED_ADDRESSES_MAX: usize = 64;

/// A peer and its addresses.
pub(crate) type KnownPeer = (PeerId, Vec<Multiaddr>);

/// The target of a dial.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Target {
    /// A known peer.
    Peer(PeerId),
    /// A bootstrap address without a peer id.
    Address(Multiaddr),
}

/// An address that the operator configured or added.
#[derive(Clone, Debug)]
struct Given {
    address: Multiaddr,
    /// Whether it was added while the node ran, and so can be removed.
    is_added: bool,
    /// Whether the address was given without a peer id, so that it may lead to another peer next time.
    is_anonymous: bool,
    /// Error of the last dial.
    error: Option<String>,
    /// Whether the error has been logged.
    is_reported: bool,
}

impl Given {
    const fn new(address: Multiaddr) -> Self {
        Self { address, is_added: false, is_anonymous: false, error: None, is_reported: false }
    }
}

/// Addresses and dial state of a target.
#[derive(Clone, Debug, Default)]
struct Known {
    /// Configured and added addresses. A peer with any is a bootstrap peer.
    given: Vec<Given>,
    /// Addresses learned from the peer or from others.
    learned: Vec<Multiaddr>,
    failures: u32,
    /// Number of connections in a row that ended within seconds.
    short_stays: u32,
    backoff: Option<PeerBackoff>,
    /// Whether the node has asked for this very peer.
    is_wanted: bool,
    /// The weight of the validator that has announced it, as its own node or as its relay. Zero for any other peer.
    weight: u64,
    /// Whether a validator has announced a circuit through it.
    is_relay: bool,
    /// The last time at which it was a path to the validators.
    worked_at: Option<Instant>,
    /// Number of connections in a row on which the peer sent no subscriptions.
    mute_connections: u32,
    /// Address of a connection that stalled early. Its transport is avoided until a dial fails.
    stalled: Option<Multiaddr>,
    /// Whether the peer ended the last direct connection at once, as a hidden node does (N-41).
    hung_up: bool,
    /// Time of the next dial, if one is scheduled.
    next_dial: Option<Instant>,
}

impl Known {
    fn is_bootstrap(&self) -> bool {
        !self.given.is_empty()
    }

    /// Returns whether more than hearsay speaks for it.
    fn is_vouched_for(&self) -> bool {
        self.is_bootstrap() || self.weight > 0 || self.worked_at.is_some()
    }

    fn addresses(&self) -> Vec<Multiaddr> {
        let given = self.given.iter().map(|given| &given.address);
        let learned = self.learned.iter().filter(|address| given.clone().all(|given| given != *address));
        let mut all: Vec<Multiaddr> = given.clone().chain(learned).cloned().collect();
        if !all.iter().all(|address| self.avoids(address)) {
            all.retain(|address| !self.avoids(address));
        }
        all
    }

    fn avoids(&self, address: &Multiaddr) -> bool {
        let is_hidden = self.hung_up && !self.learned.is_empty() && self.learned.iter().all(is_circuit);
        let may_stall = self.stalled.as_ref().is_some_and(|stalled| is_quic(stalled) == is_quic(address));
        (is_hidden || may_stall) && !is_circuit(address)
    }

    fn is_given(&self, address: &Multiaddr) -> bool {
        self.given.iter().any(|given| given.address == *address)
    }

    /// Adds an address of the operator's, unless it is there already.
    fn give(&mut self, given: Given) {
        if !self.is_given(&given.address) {
            self.given.push(given);
        }
    }
}

/// A dial that is due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Dial {
    /// The peer or address to dial.
    pub(super) target: Target,
    /// The addresses to try.
    pub(super) addresses: Vec<Multiaddr>,
}

/// Number of failed dials before a bootstrap address is reported. This takes a few seconds.
const REPORTED_FAILURES: u32 = 5;

/// Number of mute connections in a row that no dead connection explains: they take 20 s, and a peer
/// drops a dead one within 16 s.
const MUTE_CONNECTIONS_MIN: u32 = 4;

/// The known addresses, and the next dials.
#[derive(Debug)]
pub(super) struct AddressBook {
    pub(super) own: LocalAddresses,
    known: HashMap<Target, Known>,
    /// A lower bound on the time of the next dial.
    next: Option<Instant>,
}

/// Returns the earlier of two moments, where either may be missing.
fn earlier(left: Option<Instant>, right: Option<Instant>) -> Option<Instant> {
    left.into_iter().chain(right).min()
}

impl AddressBook {
    /// Returns the time at which to call [`due`](Self::due).
    pub(super) const fn next(&self) -> Option<Instant> {
        self.next
    }

    /// Schedules immediate dials to all bootstrap addresses except those of `own`, this node.
    pub(super) fn new(bootstrap: &[Multiaddr], own: PeerId, now: Instant) -> Self {
        let mut known: HashMap<Target, Known> = HashMap::new();
        for address in bootstrap {
            let (plain, peer) = split_peer(address.clone());
            if peer == Some(own) {
                continue;
            }
            let target = peer.map_or_else(|| Target::Address(plain.clone()), Target::Peer);
            let entry = Known { next_dial: Some(now), ..Known::default() };
            known.entry(target).or_insert(entry).give(Given { is_anonymous: peer.is_none(), ..Given::new(plain) });
        }
        Self { own: LocalAddresses::default(), next: (!known.is_empty()).then_some(now), known }
    }

    /// Returns whether this is a bootstrap peer.
    pub(super) fn is_bootstrap(&self, peer: &PeerId) -> bool {
        self.known.get(&Target::Peer(*peer)).is_some_and(Known::is_bootstrap)
    }

    /// Returns whether the configuration names an address of this peer.
    pub(super) fn is_configured(&self, peer: &PeerId) -> bool {
        self.known.get(&Target::Peer(*peer)).is_some_and(|known| known.given.iter().any(|given| !given.is_added))
    }

    /// Makes `address` a bootstrap address of `peer`. Returns `false` if too many were added.
    pub(super) fn add(&mut self, peer: PeerId, address: Multiaddr) -> bool {
        let is_given = self.known.get(&Target::Peer(peer)).is_some_and(|known| known.is_given(&address));
        if !is_given && self.added().count() >= ADDED_ADDRESSES_MAX {
            return false;
        }
        self.learn(peer, Vec::new()).give(Given { is_added: true, ..Given::new(address) });
        true
    }

    /// Returns the addresses that were [added](Self::add), each with its peer.
    pub(super) fn added(&self) -> impl Iterator<Item = (PeerId, &Multiaddr)> {
        self.peers().flat_map(|(peer, known)| {
            known.given.iter().filter(|given| given.is_added).map(move |given| (peer, &given.address))
        })
    }

    /// Removes the addresses that were [added](Self::add) for a peer.
    pub(super) fn remove_added(&mut self, peer: &PeerId) {
        if let Some(known) = self.known.get_mut(&Target::Peer(*peer)) {
            known.given.retain(|given| !given.is_added);
        }
    }

    /// Takes the dials that are due, except to peers for which `skip` holds (connected or banned).
    pub(super) fn due(&mut self, now: Instant, skip: impl Fn(&PeerId) -> bool) -> Vec<Dial> {
        let mut dials = Vec::new();
        if self.next.is_none_or(|at| at > now) {
            return dials;
        }
        self.next = None;
        for (target, known) in &mut self.known {
            if matches!(target, Target::Peer(peer) if skip(peer)) {
                continue;
            }
            let Some(at) = known.next_dial else { continue };
            if at > now {
                self.next = earlier(self.next, Some(at));
                continue;
            }
            known.next_dial = None;
            dials.push(Dial { target: target.clone(), addresses: known.addresses() });
        }
        dials
    }

    /// Notes that a peer is connected and where it can be reached.
    pub(super) fn connected(&mut self, peer: PeerId, addresses: Vec<Multiaddr>) {
        let known = self.learn(peer, addresses);
        known.failures = 0;
        known.next_dial = None;
        known.given.iter_mut().for_each(|given| given.error = None);
    }

    /// Replaces the addresses of a peer with those that the caller believes.
    fn learn(&mut self, peer: PeerId, addresses: Vec<Multiaddr>) -> &mut Known {
        if self.known.len() >= KNOWN_PEERS_MAX && !self.known.contains_key(&Target::Peer(peer)) {
            self.forget_worst();
        }
        let known = self.known.entry(Target::Peer(peer)).or_default();
        let learned = self.own.usable(peer, addresses, |_| true);
        if !learned.is_empty() {
            known.learned = learned;
        }
        known
    }

    /// Returns the addresses at which a peer would be dialled.
    pub(super) fn addresses(&self, peer: PeerId) -> Vec<Multiaddr> {
        self.known.get(&Target::Peer(peer)).map(Known::addresses).unwrap_or_default()
    }

    /// Returns the addresses to dial of those that other nodes name for a peer.
    pub(super) fn hearsay(&self, peer: PeerId, claimed: Vec<Multiaddr>) -> Vec<Multiaddr> {
        let mut believed = self.own.believed(peer, claimed, None);
        if let Some(known) = self.known.get(&Target::Peer(peer)) {
            believed.retain(|address| !known.avoids(address));
        }
        believed
    }

    /// Notes that a new connection at `address` stopped carrying data, as on a link that drops large
    /// packets. The next dial uses the other transport.
    pub(super) fn stalled(&mut self, peer: PeerId, address: Multiaddr) {
        if let Some(known) = self.known.get_mut(&Target::Peer(peer)) {
            known.stalled = Some(address);
        }
    }

    /// Notes that a peer ended a direct connection at once. If it announces only circuits, the next
    /// dial omits its old addresses, whose handshake would always win.
    pub(super) fn hung_up(&mut self, peer: PeerId) {
        if let Some(known) = self.known.get_mut(&Target::Peer(peer)) {
            known.hung_up = true;
        }
    }

    /// Schedules a prompt redial of a disconnected peer.
    pub(super) fn lost(&mut self, peer: PeerId, now: Instant, chance: f64) {
        if let Some(known) = self.known.get_mut(&Target::Peer(peer)) {
            known.next_dial = Some(known.backoff.insert(PeerBackoff::loss(known.short_stays, now, chance)).soon);
            self.next = earlier(self.next, known.next_dial);
        }
    }

    /// Notes the end of a connection. Only a long one resets the backoff.
    pub(super) fn stayed(&mut self, peer: &PeerId, is_short: bool) {
        if let Some(known) = self.known.get_mut(&Target::Peer(*peer)) {
            known.short_stays = if is_short { known.short_stays.saturating_add(1) } else { 0 };
        }
    }

    /// Begins the wait for a peer that has no slot for this node, or that this node has left to others.
    pub(super) fn refused(&mut self, peer: PeerId, lacks_peers: bool, now: Instant, chance: f64) {
        let Some(known) = self.known.get_mut(&Target::Peer(peer)) else { return };
        let backoff = *known.backoff.insert(PeerBackoff::refusal(known.short_stays, now, chance));
        known.next_dial = None;
        known.is_wanted = false;
        // If we lack peers, detach from this peer any bootstrap address that names no peer id, and dial it separately.
        // An address without an id, for example a DNS name, may also lead to other nodes that have room for us.
        let released = known.given.extract_if(.., |given| lacks_peers && given.is_anonymous).collect();
        self.schedule_names(released, 0, Some(backoff.soon));
    }

    /// Records a failed dial. Gives up peers that never answer, unless this node `is_cut_off` from all peers, and so
    /// may be offline.
    pub(super) fn failed(&mut self, target: &Target, is_cut_off: bool, now: Instant, chance: f64) {
        let Some(known) = self.known.get_mut(target) else { return };
        known.failures = known.failures.saturating_add(1);
        known.mute_connections = 0;
        known.stalled = None;
        known.hung_up = false;
        let failures = known.failures;
        let next_dial = Some(known.backoff.insert(PeerBackoff::failure(failures, now, chance)).soon);
        known.next_dial = next_dial;
        self.next = earlier(self.next, next_dial);
        // A bootstrap address without a peer id, such as a `/dnsaddr` name, may lead to other peers by now. So detach
        // it from the peer that has failed; it is dialled anew below.
        let is_peer = matches!(target, Target::Peer(_));
        let released: Vec<Given> = known.given.extract_if(.., |given| is_peer && given.is_anonymous).collect();
        let has_no_address = !released.is_empty() && known.learned.is_empty();
        let is_given_up = !known.is_bootstrap() && !is_cut_off && failures >= REDIALS_MAX;
        if (has_no_address && !known.is_bootstrap()) || (is_given_up && known.weight == 0) {
            self.known.remove(target);
        } else if is_given_up {
            // Stop redialling this validator, but keep its address. We learn validators' addresses only from peers, so
            // if we lost all our peers, we could not learn it again.
            known.is_wanted = false;
        }
        self.schedule_names(released, failures, next_dial);
    }

    fn schedule_names(&mut self, names: Vec<Given>, failures: u32, next_dial: Option<Instant>) {
        for given in names {
            self.next = earlier(self.next, next_dial);
            let name = Target::Address(given.address.clone());
            self.known.insert(name, Known { given: vec![given], failures, next_dial, ..Known::default() });
        }
    }

    /// Notes whether a peer has sent its subscriptions on a connection.
    pub(super) fn note_gossip(&mut self, peer: &PeerId, has_subscribed: bool) {
        if let Some(known) = self.known.get_mut(&Target::Peer(*peer)) {
            known.mute_connections = if has_subscribed { 0 } else { known.mute_connections.saturating_add(1) };
        }
    }

    /// Returns the number of peers that send no subscriptions, however often they are dialled.
    pub(super) fn always_mute(&self) -> usize {
        self.known.values().filter(|known| known.mute_connections >= MUTE_CONNECTIONS_MIN).count()
    }

    /// Records the error of a bootstrap address, and returns whether to log it. Each error is
    /// logged once, and only after several failures, since the peer may still be starting.
    pub(super) fn explain(&mut self, target: &Target, address: &Multiaddr, error: &str) -> bool {
        let Some(known) = self.known.get_mut(target) else { return false };
        let is_lasting = known.failures >= REPORTED_FAILURES;
        let Some(given) = known.given.iter_mut().find(|given| given.address == *address) else { return false };
        if given.error.replace(error.to_owned()).as_deref() != Some(error) {
            given.is_reported = false;
        }
        is_lasting && !std::mem::replace(&mut given.is_reported, true)
    }

    /// Returns the state of each bootstrap address.
    pub(super) fn bootstrap(&self, is_connected: impl Fn(&PeerId) -> bool) -> Vec<BootstrapPeer> {
        let mut infos = Vec::new();
        for (target, known) in &self.known {
            let connected = matches!(target, Target::Peer(peer) if is_connected(peer));
            for Given { address, error, .. } in &known.given {
                let address = match target {
                    Target::Peer(peer) => address.clone().with(Protocol::P2p(*peer)),
                    Target::Address(_) => address.clone(),
                };
                let error = if connected { None } else { error.clone() };
                infos.push(BootstrapPeer { address: address.to_string(), connected, error });
            }
        }
        infos.sort_by(|one, two| one.address.cmp(&two.address));
        infos
    }

    /// Records the peer found at a bootstrap address that had no peer id. That holds until the peer [fails](Self::failed).
    pub(super) fn resolved(&mut self, address: &Multiaddr, peer: PeerId) {
        let Some(known) = self.known.remove(&Target::Address(address.clone())) else { return };
        let entry = self.known.entry(Target::Peer(peer)).or_default();
        // Carry the address's failure count over to the peer. A node of another chain accepts each dial, is then
        // rejected, and becomes a bare address again. If each dial reset the count, we would redial that node without
        // backoff.
        entry.failures = entry.failures.max(known.failures);
        known.given.into_iter().for_each(|given| entry.give(given));
    }

    /// Records a peer's addresses and schedules a dial as soon as possible.
    pub(super) fn wanted(&mut self, peer: PeerId, addresses: Vec<Multiaddr>, now: Instant) {
        let known = self.learn(peer, addresses);
        known.next_dial = Some(now);
        known.is_wanted = true;
        self.next = Some(now);
    }

    /// Forgets a peer that is not wanted, unless it is a bootstrap peer.
    pub(super) fn forget(&mut self, peer: &PeerId) {
        if !self.is_bootstrap(peer) {
            self.known.remove(&Target::Peer(*peer));
        }
    }

    /// Has [`due`](Self::due) look again at the dials that it has skipped, since a ban may have ended.
    pub(super) const fn recheck(&mut self, now: Instant) {
        self.next = Some(now);
    }

    /// Ends all waits, after networking is re-enabled.
    pub(super) fn awake(&mut self, now: Instant) {
        for known in self.known.values_mut() {
            known.failures = 0;
            known.backoff = None;
            known.next_dial = (known.is_bootstrap() || known.is_wanted).then_some(now);
        }
        self.next = Some(now);
    }

    fn forget_worst(&mut self) {
        let worst = self
            .known
            .iter()
            .filter(|(_, known)| !known.is_bootstrap())
            .max_by_key(|(_, known)| (!known.is_vouched_for(), known.failures));
        if let Some(target) = worst.map(|(target, _)| target.clone()) {
            self.known.remove(&target);
        }
    }
}

#[cfg(test)]
mod tests;
