//! Chooses the *upstreams*: the two peers that relay votes to this node (`SPEC.md` N-36).
//!
//! This is distance-vector routing. A node that is connected to validators with a third of the weight is a root. Any
//! other is one hop further than its nearest upstream. Two rules keep a lost route from living on in a loop:
//!
//! - *Split horizon*: a node never offers a peer the route that leads through that peer.
//! - *Feasibility*, as in EIGRP and Babel: a node with subscribers never lengthens its route, since the longer one may
//!   lead through them. It withdraws the route instead, and takes a new one after a hold-down in which they do the same.
//!
//! Whether an upstream is enough as a source of votes is not decided here, but by the driver (P-10). This module
//! numbers each unbroken feed for it, and gives up no upstream that it still needs.

use super::link_state::Offer;
use super::peer::{Peer, Role, Silence};
use super::{Peers, Subscribers};
use crate::network::address_book::subnet;
use libp2p::PeerId;
use std::time::{Duration, Instant};

/// Number of hops that counts as no route. It ends a loop, as in RIP.
pub(super) const HOPS_MAX: u8 = 16;
/// The further hops that a node accepts in order to spare a busy relay.
const BUSY_HOPS: u8 = 2;
/// Minimum interval between replacements of upstreams.
const REPLACE_INTERVAL: Duration = Duration::from_millis(500);
/// Time in which a withdrawal reaches all nodes behind this one: five hops of 200 ms.
const HOLD_DOWN: Duration = Duration::from_secs(1);
/// Time for which a silent upstream is chosen last.
const SILENCE_MEMORY: Duration = Duration::from_secs(300);
/// Number of vote relays used by a node that is not connected to all validators.
const RELAYS: usize = 2;

#[derive(Clone, Copy, Debug)]
struct Upstream {
    peer: PeerId,
    /// Time of its selection.
    since: Instant,
    /// This node's height at its last votes, or at its selection.
    height: u64,
    /// A number that stays the same while it says that it has passed on all votes.
    feed: Option<u64>,
}

/// This node's route to the validators, with its length in hops.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Route {
    #[default]
    Missing,
    Root(u8),
    Relayed(u8),
    /// A route that is lost. No longer one is taken before the time is over.
    Withdrawn(u8, Instant),
}

/// The rank of a peer as an upstream. The least is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Whether it has no route, and when it was silent: the signs that it would relay nothing.
    faults: (bool, Option<Instant>),
    /// Whether it is so far from the validators that its route may lead through this node's subscribers.
    is_behind: bool,
    is_uninvited: bool,
    /// Whether it shares a subnet with the other upstream, and so may have the same operator.
    is_related: bool,
    cost: u8,
}

/// The facts about this node on which the choice rests.
pub(super) struct Situation<'a> {
    pub(super) is_validating: bool,
    /// Whether the connected validators have a third of the weight.
    pub(super) is_root: bool,
    pub(super) needs_relays: bool,
    /// The upstreams that the driver counts as sources.
    pub(super) sources: &'a [PeerId],
    pub(super) subscribers: &'a Subscribers,
    /// The hops of its nearest path.
    pub(super) nearest_path: Option<u8>,
    pub(super) height: u64,
    /// Time without votes after which an upstream is silent.
    pub(super) silence_timeout: Duration,
    pub(super) now: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Upstreams {
    list: Vec<Upstream>,
    route: Route,
    changed_at: Option<Instant>,
    last_feed: u64,
    /// The last feed that a validator has ended in good order, and so without a break before its end.
    pub(super) retired_feed: Option<u64>,
}

impl Upstreams {
    pub(super) fn peers(&self) -> impl Iterator<Item = PeerId> {
        self.list.iter().map(|upstream| upstream.peer)
    }

    pub(super) fn contains(&self, id: &PeerId) -> bool {
        self.peers().any(|peer| peer == *id)
    }

    pub(super) fn feed_of(&self, id: &PeerId) -> Option<u64> {
        self.list.iter().find(|upstream| upstream.peer == *id)?.feed
    }

    /// Notes that votes of an upstream may have been lost.
    pub(super) fn interrupt(&mut self, id: &PeerId) {
        self.list.iter_mut().filter(|upstream| upstream.peer == *id).for_each(|upstream| upstream.feed = None);
    }

    /// Notes that a peer has delivered votes. Returns whether they are the first since it became an upstream.
    pub(super) fn on_delivery(&mut self, id: &PeerId, peer: &mut Peer, height: u64, now: Instant) -> bool {
        let before = std::mem::replace(&mut peer.delivered_at, now);
        peer.silence = None;
        let Some(upstream) = self.list.iter_mut().find(|upstream| upstream.peer == *id) else { return false };
        upstream.height = height;
        before <= upstream.since
    }

    /// Returns the end of a hold-down.
    pub(super) const fn deadline(&self) -> Option<Instant> {
        if let Route::Withdrawn(_, until) = self.route { Some(until) } else { None }
    }

    /// Returns the hops in which votes reach this node, other than through `excluded`.
    pub(super) fn hops(&self, peers: &Peers, excluded: Option<&PeerId>) -> Option<u8> {
        match self.route {
            Route::Root(hops) => Some(hops),
            Route::Relayed(_) => self.nearest(peers, excluded),
            Route::Missing | Route::Withdrawn(..) => None,
        }
    }

    fn nearest(&self, peers: &Peers, excluded: Option<&PeerId>) -> Option<u8> {
        let others = self.peers().filter(|id| Some(id) != excluded);
        others.filter_map(|id| Some(peers.get(&id)?.hops? + 1)).min()
    }

    /// Replaces upstreams that have failed, and now and then one for which there is a better.
    pub(super) fn choose(&mut self, peers: &mut Peers, own: &Situation<'_>) {
        self.drop_failed(peers, own);
        if own.needs_relays {
            self.drop_inferior(peers, own);
            while self.list.len() < RELAYS
                && let Some((_, peer)) = self.best(peers, self.list.first().map(|other| other.peer), own)
            {
                self.list.push(Upstream { peer, since: own.now, height: own.height, feed: None });
                self.changed_at = Some(own.now);
            }
        } else {
            self.list.clear();
        }
        self.number_feeds(peers);
        self.renew_route(peers, own);
    }

    fn drop_failed(&mut self, peers: &mut Peers, own: &Situation<'_>) {
        for peer in peers.values_mut() {
            peer.silence.take_if(|silence| own.now >= silence.noticed + SILENCE_MEMORY);
        }
        self.list.retain(|upstream| {
            let Some(peer) = peers.get_mut(&upstream.peer).filter(|peer| peer.is_lasting()) else { return false };
            let is_silent = own.now >= peer.delivered_at.max(upstream.since) + own.silence_timeout;
            if is_silent {
                // Blame the peer for withholding votes only if we have gained two blocks since it last sent any. With
                // no new block, the chain may have halted. A single block may have been decided by those last votes.
                peer.silence = Some(Silence { noticed: own.now, has_withheld: own.height > upstream.height + 1 });
                peer.hops = peer.hops_at(own.now);
            }
            !is_silent
        });
    }

    fn drop_inferior(&mut self, peers: &Peers, own: &Situation<'_>) {
        if self.changed_at.is_some_and(|at| own.now < at + REPLACE_INTERVAL) {
            return;
        }
        let [first, second] = self.list.as_slice() else { return };
        let ranked = |(id, other)| Some((rank(peers.get(&id)?, peers.get(&other), own), id, other));
        let pairs = [(first.peer, second.peer), (second.peer, first.peer)];
        let Some((worst, id, other)) = pairs.into_iter().filter_map(ranked).max() else { return };
        let (lacks_route, _) = worst.faults;
        let is_replaced = match self.best(peers, Some(other), own) {
            None => lacks_route && self.is_choosy(peers, own),
            Some((best, _)) if best.faults < worst.faults => true,
            Some((best, new)) => {
                // Replace this upstream (a peer that relays votes to us) with a better one only if that loses no votes.
                // That holds if we can rely on the other upstream for all votes, or could not rely on this one anyway.
                // If we relay votes ourselves, the swap must also not raise our hop count. Our subscribers cannot tell
                // such a rise from a routing loop, and would report that they may have missed votes.
                let is_covered = own.sources.contains(&other) || !own.sources.contains(&id);
                let hops = |id| peers.get(&id).and_then(|peer| peer.hops).unwrap_or(HOPS_MAX);
                let is_longer = hops(new).min(hops(other)) > hops(id) && !own.is_root;
                best < worst && is_covered && !(is_longer && own.subscribers.count() > 0)
            }
        };
        if is_replaced {
            self.list.retain(|upstream| upstream.peer != id);
        }
    }

    /// Returns whether this node does without an upstream that has no route, and would only send back what it gets.
    /// A validator tries it all the same.
    fn is_choosy(&self, peers: &Peers, own: &Situation<'_>) -> bool {
        !own.is_validating && (own.is_root || self.nearest(peers, None).is_some())
    }

    /// Returns the best peer that is no upstream yet, to serve beside `other`.
    fn best(&self, peers: &Peers, other: Option<PeerId>, own: &Situation<'_>) -> Option<(Rank, PeerId)> {
        let other = other.and_then(|id| peers.get(&id));
        let is_choosy = self.is_choosy(peers, own);
        let is_fit = |peer: &Peer| peer.is_lasting() && (peer.hops.is_some() || !is_choosy);
        let free = peers.iter().filter(|(id, peer)| is_fit(peer) && !self.contains(id));
        let (rank, _, id) = free.map(|(id, peer)| (rank(peer, other, own), peer.tie_breaker, *id)).min()?;
        Some((rank, id))
    }

    fn number_feeds(&mut self, peers: &Peers) {
        for upstream in &mut self.list {
            let Some(peer) = peers.get(&upstream.peer) else { continue };
            let is_serving = peer.hops.is_some() && peer.state.is_some_and(|state| state.feed.is_some());
            // Give the peer a `feed` number, which makes the driver rely on it for all votes, only once it has
            // delivered some. Any peer could claim to relay votes. Take a validator at its word, since its identity
            // cannot be faked, unless it has recently failed to deliver.
            let is_proven =
                peer.delivered_at > upstream.since || (peer.role == Role::Validator && peer.silence.is_none());
            if !is_serving {
                upstream.feed = None;
            } else if is_proven && upstream.feed.is_none() {
                self.last_feed += 1;
                upstream.feed = Some(self.last_feed);
            }
        }
    }

    fn renew_route(&mut self, peers: &Peers, own: &Situation<'_>) {
        let held = match self.route {
            _ if own.subscribers.count() == 0 => None,
            Route::Root(hops) | Route::Relayed(hops) => Some((hops, own.now + HOLD_DOWN)),
            Route::Withdrawn(hops, until) if own.now < until => Some((hops, until)),
            Route::Withdrawn(..) | Route::Missing => None,
        };
        self.route = match (self.nearest(peers, None), held) {
            _ if own.is_root => Route::Root(u8::from(!own.is_validating)),
            (Some(hops), _) if held.is_none_or(|(feasible, _)| hops <= feasible) => Route::Relayed(hops),
            (_, Some((feasible, until))) => Route::Withdrawn(feasible, until),
            (_, None) => Route::Missing,
        };
    }
}

/// Ranks a peer as the upstream beside `other`.
fn rank(peer: &Peer, other: Option<&Peer>, own: &Situation<'_>) -> Rank {
    let is_busy = peer.state.is_none_or(|state| state.offer == Offer::Busy);
    let other_subnet = other.and_then(|other| subnet(&other.address));
    Rank {
        faults: (peer.hops.is_none(), peer.silence.map(|silence| silence.noticed)),
        is_behind: own.subscribers.count() > 0 && own.nearest_path.is_some_and(|nearest| peer.hops > Some(nearest + 1)),
        is_uninvited: peer.is_uninvited(),
        is_related: !own.is_validating && other_subnet.is_some() && other_subnet == subnet(&peer.address),
        cost: peer.hops.unwrap_or(HOPS_MAX) + if is_busy { BUSY_HOPS } else { 0 },
    }
}
