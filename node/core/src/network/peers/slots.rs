//! Shares a node's inbound slots, which the manual calls *places* (`SPEC.md` N-19).
//!
//! An inbound peer gets a free slot at once. At a full node it is *temporary* (a visitor, in SPEC): it may ask for the
//! network's description and for other peers, and then takes the slot of a peer that needs it less, or leaves after
//! three seconds. An evicted peer becomes temporary too, so it learns why it must go, and where to.
//!
//! As in Bitcoin Core, eviction touches only inbound peers, and spares those that have stayed longest. So no number of
//! newcomers can surround a node, whatever they claim.

use super::link_state::PATHS_MIN;
use super::peer::{Peer, Proof, Role, Slot};
use super::{Peers, Subscribers};
use crate::bounds::{SUBSCRIBE_TIMEOUT_MS, VISIT_MS};
use crate::network::address_book::subnet;
use libp2p::PeerId;
use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// Maximum number of temporary peers. It lets a full seed refer about twenty newcomers a second.
const TEMPORARY_PEERS_MAX: usize = 64;
/// Minimum interval between log lines that say that the node is full.
const FULL_LOG_INTERVAL: Duration = Duration::from_secs(3_600);
pub(super) const VISIT: Duration = Duration::from_millis(VISIT_MS);

/// The reasons to evict a peer, the weightiest first. The greatest goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Dispensability {
    is_unidentified: bool,
    penalty: u32,
    /// Number of other peers from its subnet that have a slot. Peer ids are free, but subnets are not.
    neighbours: usize,
    other_paths: u8,
    /// Whether it cannot be dialled, and so adds no slots to the network.
    is_leaf: bool,
}

impl Dispensability {
    fn of(peer: &Peer, crowds: &Crowds, now: Instant) -> Self {
        let crowd = crowds.get(&subnet(&peer.address)).copied().unwrap_or_default();
        Self {
            is_unidentified: !peer.is_member() && !peer.is_younger_than(SUBSCRIBE_TIMEOUT_MS, now),
            penalty: peer.penalty,
            neighbours: crowd.saturating_sub(usize::from(peer.slot == Slot::Held)),
            // A peer that has not told its state cannot claim to need this node.
            other_paths: peer.state.map_or(PATHS_MIN, |state| state.other_paths.min(PATHS_MIN)),
            is_leaf: peer.proof == Proof::Missing,
        }
    }
}

type Eviction = (Dispensability, PeerId);
type Crowds = HashMap<Option<IpAddr>, usize>;

fn crowds<'a>(peers: impl Iterator<Item = (&'a PeerId, &'a Peer)>) -> Crowds {
    let mut crowds = Crowds::new();
    peers.for_each(|(_, peer)| *crowds.entry(subnet(&peer.address)).or_default() += 1);
    crowds
}

/// Returns the text for an operator whose node has no free slot.
pub(crate) fn full_text(places: usize) -> String {
    format!(
        "this node is full: all {places} places for inbound peers are taken, so it evicts peers that have other paths, \
         or refers newcomers to other nodes; to add places, raise network.peers_max or run another public node \
         (NETWORK.md)"
    )
}

/// Returns the peers that hold a slot. Validators and reserved peers need none.
pub(super) fn holders(peers: &Peers) -> impl Iterator<Item = (&PeerId, &Peer)> {
    let needs_slot = |peer: &Peer| peer.inbound && matches!(peer.role, Role::Bootstrap | Role::Stranger);
    peers.iter().filter(move |(_, peer)| needs_slot(peer) && peer.slot == Slot::Held)
}

fn temporary_peers(peers: &Peers) -> impl Iterator<Item = (&PeerId, &Peer)> {
    peers.iter().filter(|(_, peer)| matches!(peer.slot, Slot::Temporary { .. }))
}

fn assign(peers: &mut Peers, id: &PeerId, slot: Slot) {
    if let Some(peer) = peers.get_mut(id) {
        peer.slot = slot;
    }
}

#[derive(Debug)]
pub(super) struct InboundSlots {
    pub(super) capacity: usize,
    /// Number of peers that were disconnected for lack of a slot.
    pub(super) turned_away: u64,
    full_logged_at: Option<Instant>,
}

impl InboundSlots {
    pub(super) const fn new(capacity: usize) -> Self {
        Self { capacity, turned_away: 0, full_logged_at: None }
    }

    /// Makes a new inbound stranger temporary if no slot is free. Returns a temporary peer that must leave for it.
    pub(super) fn receive(&mut self, peers: &mut Peers, id: &PeerId, now: Instant) -> Option<PeerId> {
        if holders(peers).count() > self.capacity {
            assign(peers, id, Slot::Temporary { until: now + VISIT });
        }
        if temporary_peers(peers).count() <= TEMPORARY_PEERS_MAX {
            return None;
        }
        let crowds = crowds(temporary_peers(peers));
        let last =
            *temporary_peers(peers).max_by_key(|(_, peer)| (crowds.get(&subnet(&peer.address)), peer.connected))?.0;
        assign(peers, &last, Slot::Closing);
        self.turned_away += 1;
        Some(last)
    }

    /// Gives slots to temporary peers, evicting others for them. Returns the temporary peers whose time is over.
    pub(super) fn share(&mut self, peers: &mut Peers, subscribers: &Subscribers, now: Instant) -> Vec<PeerId> {
        for _ in 0..TEMPORARY_PEERS_MAX {
            if !self.improve(peers, subscribers, now) {
                break;
            }
        }
        let mut leaving = Vec::new();
        for (id, peer) in peers {
            match peer.slot {
                // The peer has turned out to be entitled to a slot, for example because we have learned only after it
                // connected that it is a validator's node.
                Slot::Temporary { .. } if peer.role != Role::Stranger => peer.slot = Slot::Held,
                Slot::Temporary { until } if until <= now => {
                    peer.slot = Slot::Closing;
                    self.turned_away += 1;
                    leaving.push(*id);
                }
                _ => {}
            }
        }
        leaving
    }

    /// Moves one peer into or out of a slot, or exchanges two. Returns `false` if that would improve nothing.
    fn improve(&mut self, peers: &mut Peers, subscribers: &Subscribers, now: Instant) -> bool {
        let taken = holders(peers).count();
        if taken >= self.capacity && self.full_logged_at.is_none_or(|at| now >= at + FULL_LOG_INTERVAL) {
            self.full_logged_at = Some(now);
            tracing::warn!("{}", full_text(self.capacity));
        }
        if taken <= self.capacity && temporary_peers(peers).next().is_none() {
            return false;
        }
        let crowds = crowds(holders(peers));
        // Only peers that have identified as nodes of this network compete for slots. That leaves out `timed init`,
        // which connects only to fetch the genesis.
        let applicants = temporary_peers(peers).filter(|(_, peer)| peer.is_member() && peer.role == Role::Stranger);
        let best = applicants.map(|(id, peer)| (Dispensability::of(peer, &crowds, now), peer.connected, *id)).min();
        let visit = Slot::Temporary { until: now + VISIT };
        match (best, victim(peers, subscribers, self.capacity.div_ceil(2), &crowds, now)) {
            (_, Some((_, evicted))) if taken > self.capacity => assign(peers, &evicted, visit),
            (Some((.., admitted)), _) if taken < self.capacity => assign(peers, &admitted, Slot::Held),
            (Some((mut newcomer, _, admitted)), Some((holder, evicted))) => {
                let subnet_of = |id| peers.get(id).map(|peer| subnet(&peer.address));
                // A peer ranks worse the more slot holders share its subnet. Leave the peer to be evicted out of the
                // newcomer's count, since it will be gone after the swap.
                newcomer.neighbours =
                    newcomer.neighbours.saturating_sub(usize::from(subnet_of(&admitted) == subnet_of(&evicted)));
                if newcomer >= holder {
                    return false;
                }
                assign(peers, &evicted, visit);
                assign(peers, &admitted, Slot::Held);
            }
            _ => return false,
        }
        true
    }
}

/// Returns the first peer to evict. The `safe` oldest ones stay if they behave.
fn victim(peers: &Peers, subscribers: &Subscribers, safe: usize, crowds: &Crowds, now: Instant) -> Option<Eviction> {
    let mut holders: Vec<_> = holders(peers).collect();
    holders.sort_unstable_by_key(|(id, peer)| (peer.connected, **id));
    let exposed = holders.into_iter().enumerate().filter_map(|(seniority, (id, peer))| {
        let reasons = Dispensability::of(peer, crowds, now);
        let is_safe = seniority < safe && !reasons.is_unidentified && reasons.penalty == 0;
        // Among equals, keep peers that get their votes from this node. Break remaining ties randomly, not by age: a
        // newcomer dials many nodes at once and is the newest peer of each, so all of them would evict it.
        (!is_safe && peer.role == Role::Stranger).then(|| (reasons, !subscribers.is_served(id), peer.tie_breaker, *id))
    });
    exposed.max().map(|(reasons, .., id)| (reasons, id))
}
