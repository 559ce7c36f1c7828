//! Shares a node's places among inbound peers (`SPEC.md` N-19).
//!
//! Every inbound peer begins as a *visitor*, which may ask for the network's description and for other peers. It gets a
//! free place at once. At a full node it takes the place of a peer that needs it less, or leaves after three seconds.
//! An evicted peer becomes a visitor too, so it learns why it must go, and where to.
//!
//! As in Bitcoin Core, eviction touches only inbound peers, and spares those that have stayed longest. So no number of
//! newcomers can surround a node, whatever they claim.

use super::link_state::PATHS_MIN;
use super::table::Peer;
use super::{Action, PeerManager};
use crate::bounds::{SUBSCRIBE_TIMEOUT_MS, VISIT_MS};
use crate::network::address_book::subnet;
use libp2p::PeerId;
use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// Maximum number of visitors. It lets a full seed refer about twenty newcomers a second.
const VISITORS_MAX: usize = 64;
/// Minimum interval between log lines that say that the node is full.
const FULL_LOG_INTERVAL: Duration = Duration::from_secs(3_600);
pub(super) const VISIT: Duration = Duration::from_millis(VISIT_MS);

/// The reasons to evict a peer, the weightiest first. The greatest goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Dispensability {
    is_unidentified: bool,
    penalty: u32,
    /// Number of other peers from its subnet that have a place. Peer ids are free, but subnets are not.
    neighbours: usize,
    other_paths: u8,
    /// Whether it cannot be dialled, and so adds no places to the network.
    is_leaf: bool,
}

type Crowds = HashMap<Option<IpAddr>, usize>;

fn crowds<'a>(peers: impl Iterator<Item = &'a Peer>) -> Crowds {
    let mut crowds = Crowds::new();
    peers.for_each(|peer| *crowds.entry(subnet(&peer.address)).or_default() += 1);
    crowds
}

/// Returns the text for an operator whose node has no free place.
pub(crate) fn full_text(places: usize) -> String {
    format!(
        "this node is full: all {places} places for inbound peers are taken, so it evicts peers that have other paths, \
         or refers newcomers to other nodes; to add places, raise network.peers_max or run another public node \
         (NETWORK.md)"
    )
}

impl PeerManager {
    /// Returns the peers that hold a place.
    pub(super) fn residents(&self) -> impl Iterator<Item = (&PeerId, &Peer)> {
        let staying = self.peers.iter().filter(|(_, peer)| peer.inbound && !peer.is_visitor() && !peer.is_leaving);
        staying.filter(|(id, _)| !self.is_validator(id) && !self.is_reserved(id))
    }

    fn visitors(&self) -> impl Iterator<Item = (&PeerId, &Peer)> {
        self.peers.iter().filter(|(_, peer)| peer.is_visitor() && !peer.is_leaving)
    }

    /// Gives a peer that has just dialled in a place or a visit.
    pub(super) fn receive(&mut self, id: PeerId, now: Instant) {
        if self.is_important(&id) || self.residents().count() <= self.peers_max {
            return;
        }
        self.set_visit(id, Some(now + VISIT));
        if self.visitors().count() > VISITORS_MAX {
            let crowds = crowds(self.visitors().map(|(_, peer)| peer));
            let last = self.visitors().max_by_key(|(_, peer)| (crowds.get(&subnet(&peer.address)), peer.connected));
            self.turn_away(last.map_or(id, |(id, _)| *id));
        }
    }

    /// Admits visitors, evicts peers for them, and ends the visits whose time is over.
    pub(super) fn share_places(&mut self, now: Instant) {
        // A validator's announcement may arrive after its connection.
        let exempt: Vec<PeerId> = self.visitors().map(|(id, _)| *id).filter(|id| self.is_important(id)).collect();
        exempt.into_iter().for_each(|id| self.set_visit(id, None));
        for _ in 0..VISITORS_MAX {
            if !self.improve_places(now) {
                break;
            }
        }
        let overdue = self.visitors().filter(|(_, peer)| peer.visit_ends <= Some(now)).map(|(id, _)| *id);
        overdue.collect::<Vec<_>>().into_iter().for_each(|id| self.turn_away(id));
    }

    /// Moves one peer into or out of a place, or exchanges two. Returns `false` if that would improve nothing.
    fn improve_places(&mut self, now: Instant) -> bool {
        let taken = self.residents().count();
        if taken >= self.peers_max && self.full_logged_at.is_none_or(|at| now >= at + FULL_LOG_INTERVAL) {
            self.full_logged_at = Some(now);
            tracing::warn!("{}", full_text(self.peers_max));
        }
        if taken <= self.peers_max && self.visitors().next().is_none() {
            return false;
        }
        let crowds = crowds(self.residents().map(|(_, peer)| peer));
        // `timed init` never identifies itself, and needs no place.
        let applicants = self.visitors().filter(|(_, peer)| peer.identified);
        let best =
            applicants.map(|(id, peer)| (self.dispensability(id, peer, &crowds, now), peer.connected, *id)).min();
        match (best, self.most_dispensable(&crowds, now)) {
            (_, Some((_, evicted))) if taken > self.peers_max => self.set_visit(evicted, Some(now + VISIT)),
            (Some((.., admitted)), _) if taken < self.peers_max => self.set_visit(admitted, None),
            (Some((mut newcomer, _, admitted)), Some((resident, evicted))) => {
                let subnet_of = |id| self.peers.peer(id).map(|peer| subnet(&peer.address));
                // The evicted peer would no longer be its neighbour.
                newcomer.neighbours =
                    newcomer.neighbours.saturating_sub(usize::from(subnet_of(&admitted) == subnet_of(&evicted)));
                if newcomer >= resident {
                    return false;
                }
                self.set_visit(evicted, Some(now + VISIT));
                self.set_visit(admitted, None);
            }
            _ => return false,
        }
        true
    }

    /// Returns the first peer to evict. The older half of the places is safe for peers that behave.
    fn most_dispensable(&self, crowds: &Crowds, now: Instant) -> Option<(Dispensability, PeerId)> {
        let mut residents: Vec<_> = self.residents().collect();
        residents.sort_unstable_by_key(|(id, peer)| (peer.connected, **id));
        let judged = residents.into_iter().map(|(id, peer)| (self.dispensability(id, peer, crowds, now), *id));
        let exposed = judged.enumerate().filter(|(seniority, (reasons, id))| {
            let is_safe = *seniority < self.peers_max.div_ceil(2) && !reasons.is_unidentified && reasons.penalty == 0;
            !is_safe && !self.is_important(id)
        });
        // A subscriber would lose the most. Beyond that a lot decides: if the newest went, all full nodes would evict the same peer.
        exposed
            .map(|(_, judged)| judged)
            .max_by_key(|(reasons, id)| (*reasons, !self.takers.is_served(id), self.lot(id)))
    }

    fn dispensability(&self, id: &PeerId, peer: &Peer, crowds: &Crowds, now: Instant) -> Dispensability {
        let crowd = crowds.get(&subnet(&peer.address)).copied().unwrap_or_default();
        Dispensability {
            is_unidentified: !peer.identified && !peer.is_younger_than(SUBSCRIBE_TIMEOUT_MS, now),
            penalty: self.penalties.of(id, now),
            neighbours: crowd.saturating_sub(usize::from(!peer.is_visitor())),
            // Earlier releases do not say, but they dial every node that they hear of.
            other_paths: peer.state.map_or(PATHS_MIN, |state| state.other_paths.min(PATHS_MIN)),
            is_leaf: !peer.is_dialable,
        }
    }

    /// Makes a peer a visitor until the given time, or admits it.
    fn set_visit(&mut self, id: PeerId, ends: Option<Instant>) {
        self.peers.peer_mut(&id).into_iter().for_each(|peer| peer.visit_ends = ends);
        self.announce_if_ready(id);
    }

    fn turn_away(&mut self, id: PeerId) {
        self.turned_away += 1;
        self.peers.peer_mut(&id).into_iter().for_each(|peer| peer.is_leaving = true);
        self.actions.push_back(Action::Disconnect(id));
    }
}
