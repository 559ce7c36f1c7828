//! Chooses the peers that relay votes to this node (`SPEC.md` N-36).
//!
//! Each node says in how many hops votes reach it, and takes them from the two nearest peers that have capacity. That is
//! distance-vector routing, with the two remedies of RIP against loops: a node never offers a peer the path that leads
//! through that peer, and [`HOPS_MAX`] counts as no path at all.

use super::link_state::Offer;
use super::links::PROBE_TIME;
use super::places::VISIT;
use super::table::Peer;
use super::takers::Claim;
use super::{Action, PeerManager};
use crate::bounds::{PEERS_WANTED, RELAY_SILENCE_MS, RELAYS, SOURCE_OVERLAP_MS};
use crate::network::address_book::subnet;
use libp2p::PeerId;
use std::time::{Duration, Instant};

const HOPS_MAX: u8 = 16;
/// The hops that are assumed for a follower of an earlier release, which does not tell them.
const HOPS_ASSUMED: u8 = 2;
/// The further hops that a node accepts in order to spare a busy relay.
const BUSY_HOPS: u8 = 2;
/// Time after which a working relay or connection may be given up for a better one. The other relay counts as a source
/// by then, so no gap opens (P-10).
pub(super) const SETTLE_TIME: Duration = Duration::from_millis(SOURCE_OVERLAP_MS + 5_000);
/// Minimum interval between replacements of relays.
const REPLACE_INTERVAL: Duration = Duration::from_millis(500);
/// Time for which a silent relay is chosen last.
const SILENCE_MEMORY: Duration = Duration::from_secs(300);

/// A relay's failure to deliver.
#[derive(Clone, Copy, Debug)]
pub(super) struct Silence {
    noticed: Instant,
    /// Whether blocks were decided meanwhile, so that there were votes to relay.
    has_withheld: bool,
}

/// A peer that relays votes to this node.
#[derive(Clone, Copy, Debug)]
struct Giver {
    peer: PeerId,
    /// Time of its last votes, or of its selection.
    last: Instant,
    /// This node's height at that time.
    height: u64,
    /// Time since which it counts as a source: its first votes, or its last break if that is later. A promise alone counts
    /// only from a validator.
    proven_at: Option<Instant>,
    /// A number that stays the same while the relay says that it has passed on all votes.
    feed: Option<u64>,
}

impl Giver {
    fn is_settled(&self, now: Instant) -> bool {
        self.proven_at.is_some_and(|at| now >= at + SETTLE_TIME)
    }
}

/// This node's relays.
#[derive(Debug, Default)]
pub(super) struct Relays {
    givers: Vec<Giver>,
    changed_at: Option<Instant>,
    last_feed: u64,
    /// The last feed that a validator has ended in good order, and so without a break before its end.
    pub(super) retired_feed: Option<u64>,
    /// The last review at which this follower was a validator's visitor, if that is recent.
    visited_at: Option<Instant>,
}

impl Relays {
    pub(super) fn peers(&self) -> impl Iterator<Item = PeerId> {
        self.givers.iter().map(|giver| giver.peer)
    }

    pub(super) fn contains(&self, peer: &PeerId) -> bool {
        self.peers().any(|giver| giver == *peer)
    }

    pub(super) fn feed_of(&self, peer: &PeerId) -> Option<u64> {
        self.givers.iter().find(|giver| giver.peer == *peer)?.feed
    }

    /// Returns the feed of a relay that has shown that it is more than a promise.
    pub(super) fn proven_feed_of(&self, peer: &PeerId) -> Option<u64> {
        self.givers.iter().find(|giver| giver.peer == *peer && giver.proven_at.is_some())?.feed
    }

    /// Returns whether a relay is enough as the only source of votes (P-10).
    pub(super) fn has_settled(&self, now: Instant) -> bool {
        self.givers.iter().any(|giver| giver.is_settled(now))
    }

    /// Notes that votes of a relay may have been lost.
    pub(super) fn interrupt(&mut self, peer: &PeerId) {
        self.givers.iter_mut().filter(|giver| giver.peer == *peer).for_each(|giver| giver.feed = None);
    }
}

/// The signs that a peer would relay nothing, the surest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Faults {
    has_no_path: bool,
    offers_nothing: bool,
    silent_at: Option<Instant>,
}

/// The rank of a peer as a relay. The least is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    faults: Faults,
    is_stranger: bool,
    /// Whether it shares a subnet with the other relay, and so may have the same operator.
    is_related: bool,
    cost: u8,
}

impl PeerManager {
    /// Returns whether this node has no vote, and the validators are too many to be connected with all.
    pub(super) fn is_distant(&self) -> bool {
        let validators = self.validators.load();
        validators.len() > PEERS_WANTED && !validators.contains(&self.own)
    }

    pub(in crate::network) fn needs_relays(&self) -> bool {
        self.relay_needs.is_needed() || self.is_distant() || self.relays.visited_at.is_some()
    }

    /// Returns whether neither this node nor one that depends on it takes part in the rounds of blocks.
    pub(super) fn is_lean(&self) -> bool {
        !self.is_validating() && !self.takers.peers().any(|peer| self.is_validator(peer))
    }

    /// Returns whether this node leaves the mesh. Rejoining takes 20 s, so it stays if it needs relays only for a while.
    pub(super) fn is_off_mesh(&self) -> bool {
        self.is_distant() && self.relays.givers.iter().any(|giver| giver.feed.is_some())
    }

    /// Returns whether gossip that this node publishes, or has accepted `from` a peer, goes to a peer outside the mesh.
    /// It flows down to the subscribers, and up to the relays unless it has come from above.
    pub(in crate::network) fn passes_gossip(&self, to: &PeerId, from: Option<&PeerId>) -> bool {
        let is_from_above = || from.is_some_and(|from| self.relays.contains(from) && !self.takers.is_served(from));
        self.takers.is_served(to) || (self.relays.contains(to) && !is_from_above())
    }

    /// Returns the hops in which votes reach a peer, or `None` if it cannot pass them on.
    pub(super) fn hops_of(&self, id: &PeerId, peer: &Peer) -> Option<u8> {
        if !peer.is_lasting() {
            None
        } else if self.is_validator(id) {
            Some(0)
        } else if peer.silence.is_some_and(|silence| silence.has_withheld) {
            None
        } else {
            let claimed = peer.state.map_or(Some(HOPS_ASSUMED), |state| state.hops)?;
            (claimed < HOPS_MAX).then_some(claimed.max(1))
        }
    }

    /// Returns the hops in which votes reach this node, other than through `excluded`.
    pub(super) fn hops_without(&self, excluded: Option<&PeerId>) -> Option<u8> {
        let through = |id: &PeerId| Some(self.hops_of(id, self.peers.peer(id).filter(|_| Some(id) != excluded)?)? + 1);
        if self.is_validating() {
            Some(0)
        } else if self.needs_relays() {
            self.relays.peers().filter_map(|id| through(&id)).min()
        } else {
            self.validators.load().iter().find_map(through)
        }
    }

    /// Records that a relay has delivered votes.
    pub(in crate::network) fn on_relayed(&mut self, id: &PeerId, now: Instant) {
        if let Some(giver) = self.relays.givers.iter_mut().find(|giver| giver.peer == *id) {
            giver.last = now;
            let is_first = giver.proven_at.is_none();
            giver.proven_at.get_or_insert(now);
            giver.height = self.extras.handles.reception.height();
            self.peers.peer_mut(id).into_iter().for_each(|peer| peer.silence = None);
            if is_first {
                self.review_soon(now);
            }
        }
    }

    /// Records that a peer has subscribed to the votes that this node relays, or no longer has.
    pub(in crate::network) fn set_taker(&mut self, peer: PeerId, takes: bool, now: Instant) {
        if takes {
            self.takers.add(peer, self.is_important(&peer));
        } else {
            self.takers.remove(&peer);
        }
        self.relay_needs.set_takers(self.takers.count());
        self.review_soon(now);
    }

    /// Chooses the subscribers that this node serves. Call it once a second.
    pub(super) fn share_bandwidth(&mut self) {
        let mut takers = std::mem::take(&mut self.takers);
        takers.share(|id| match self.peers.peer(id) {
            _ if self.is_important(id) => Claim::Exempt,
            peer => Claim::Subnet(peer.and_then(|peer| subnet(&peer.address))),
        });
        self.takers = takers;
    }

    /// Replaces relays that have failed, and now and then one for which there is a better.
    pub(super) fn choose_relays(&mut self, now: Instant) {
        let before: Vec<PeerId> = self.relays.peers().collect();
        // The rest of the node notices that it lacks a validator only a second after the visit has ended.
        let is_host = |(id, peer): (&PeerId, &Peer)| peer.state.is_some_and(|it| it.is_full) && self.is_validator(id);
        let is_visiting = !self.is_validating() && self.peers.iter().any(is_host);
        self.relays.visited_at = is_visiting.then_some(now).or(self.relays.visited_at.filter(|at| now < *at + VISIT));
        self.drop_failed_relays(now);
        if self.needs_relays() {
            self.drop_inferior_relay(now);
            self.add_relays(now);
        } else {
            self.relays.givers.clear();
        }
        let Self { relays, peers, actions, .. } = self;
        actions.extend(before.iter().filter(|id| !relays.contains(id)).map(|id| Action::Subscribe(*id, false)));
        actions.extend(relays.peers().filter(|id| !before.contains(id)).map(|id| Action::Subscribe(id, true)));
        for giver in relays.givers.iter_mut().filter(|giver| giver.feed.is_none()) {
            // Nodes that only relay to each other all claim a feed, until their hops have counted up.
            let state = peers.peer(&giver.peer).and_then(|peer| peer.state);
            if state.is_some_and(|state| state.feed.is_some() && state.hops.is_some()) {
                relays.last_feed += 1;
                giver.feed = Some(relays.last_feed);
                giver.proven_at = giver.proven_at.map(|_| now);
            }
        }
    }

    fn drop_failed_relays(&mut self, now: Instant) {
        // The first block of an epoch may come an interval late (B-5).
        let patience = Duration::from_millis(RELAY_SILENCE_MS) + 2 * self.extras.block_interval;
        let height = self.extras.handles.reception.height();
        for (_, peer) in self.peers.iter_mut() {
            peer.silence.take_if(|silence| now >= silence.noticed + SILENCE_MEMORY);
        }
        self.relays.givers.retain(|giver| {
            let Some(peer) = self.peers.peer_mut(&giver.peer).filter(|peer| peer.is_lasting()) else { return false };
            // With slow blocks, pings show a frozen relay long before its votes are missed.
            let is_frozen = peer.links.are_silent(now) && now >= giver.last + PROBE_TIME;
            let is_silent = is_frozen || now >= giver.last + patience;
            if is_silent {
                // The relay's last votes may have decided one block.
                peer.silence = Some(Silence { noticed: now, has_withheld: !is_frozen && height > giver.height + 1 });
            }
            !is_silent
        });
    }

    fn drop_inferior_relay(&mut self, now: Instant) {
        let is_due = self.relays.changed_at.is_none_or(|at| now >= at + REPLACE_INTERVAL);
        let [first, second] = self.relays.givers.as_slice() else { return };
        let rank =
            |(one, other): (&Giver, &Giver)| Some((self.rank(&one.peer, Some(other.peer))?, one.peer, other.peer));
        let Some((worst, id, other)) = [(first, second), (second, first)].into_iter().filter_map(rank).max() else {
            return;
        };
        // Giving up a relay must not open a gap. One that is no source yet can go at any time.
        let is_unproven = self.relays.givers.iter().any(|giver| giver.peer == id && giver.proven_at.is_none());
        let can_go = is_unproven || (first.is_settled(now) && second.is_settled(now));
        let is_better = |(best, _): (Rank, PeerId)| best.faults < worst.faults || (best < worst && can_go);
        if is_due && (self.is_pointless(worst) || self.best_relay(Some(other)).is_some_and(is_better)) {
            self.relays.givers.retain(|giver| giver.peer != id);
        }
    }

    fn add_relays(&mut self, now: Instant) {
        while self.relays.givers.len() < RELAYS {
            let other = self.relays.peers().next();
            let Some((rank, peer)) = self.best_relay(other).filter(|(rank, _)| !self.is_pointless(*rank)) else {
                return;
            };
            let height = self.extras.handles.reception.height();
            let proven_at = (self.is_validator(&peer) && rank.faults.silent_at.is_none()).then_some(now);
            self.relays.givers.push(Giver { peer, last: now, height, proven_at, feed: None });
            self.relays.changed_at = Some(now);
        }
    }

    /// Returns whether a relay would only send back what it gets from this node. A validator tries it all the same.
    fn is_pointless(&self, rank: Rank) -> bool {
        rank.faults.has_no_path && !self.is_validating() && self.hops_without(None).is_some()
    }

    /// Returns the best peer that is no relay yet, to serve beside `other`.
    fn best_relay(&self, other: Option<PeerId>) -> Option<(Rank, PeerId)> {
        let free = self.peers.ids().filter(|id| !self.relays.contains(id));
        free.filter_map(|id| Some((self.rank(&id, other)?, id))).min_by_key(|(rank, id)| (*rank, self.lot(id)))
    }

    fn rank(&self, id: &PeerId, other: Option<PeerId>) -> Option<Rank> {
        let peer = self.peers.peer(id).filter(|peer| peer.is_lasting())?;
        let hops = self.hops_of(id, peer);
        // An earlier release serves every validator, but only 32 followers.
        let assumed = if self.is_validating() { Offer::Free } else { Offer::Busy };
        let offer = peer.state.map_or(assumed, |state| state.offer);
        let other_subnet = other.and_then(|other| subnet(&self.peers.peer(&other)?.address));
        Some(Rank {
            faults: Faults {
                has_no_path: hops.is_none(),
                offers_nothing: offer == Offer::Nothing,
                silent_at: peer.silence.map(|silence| silence.noticed),
            },
            is_stranger: self.is_stranger(id, peer),
            is_related: !self.is_validating() && other_subnet.is_some() && other_subnet == subnet(&peer.address),
            cost: hops.unwrap_or(HOPS_MAX) + if offer == Offer::Busy { BUSY_HOPS } else { 0 },
        })
    }
}
