//! Penalties and bans (N-17). Only dishonest behaviour is penalized; being behind, slow or silent
//! is not.

use crate::bounds::BANNED_PEERS_MAX;
use libp2p::PeerId;
use std::collections::HashMap;
use std::time::{Duration, Instant};
use timecoin_protocol::engine::Offence;

/// Maximum number of peers that the operator can ban over RPC. Further bans are refused.
pub(super) const OPERATOR_BANS_MAX: usize = 1_024;
const _: () = assert!(OPERATOR_BANS_MAX < BANNED_PEERS_MAX, "automatic bans always have room");
/// Penalty points at which a peer is disconnected and banned.
const PENALTY_BAN: u32 = 100;
/// Time in which one penalty point is forgiven, in milliseconds.
const PENALTY_DECAY_MS: u64 = 10_000;
/// Maximum number of peers with remembered penalties. The lowest penalty is dropped first.
const PENALIZED_PEERS_MAX: usize = 4_096;

/// Returns the penalty points of an offence (N-17).
const fn points(offence: Offence) -> u32 {
    match offence {
        Offence::InvalidTransaction | Offence::InvalidAnswer => 20,
        Offence::InvalidVote | Offence::InvalidBlock => 50,
    }
}

/// Number of over-quota requests within a second that cost one point (N-17).
const OVER_QUOTA_PER_POINT: u32 = 50;

/// Penalty points that decay at a constant rate.
#[derive(Clone, Copy, Debug)]
struct Sum {
    points: u32,
    counted_from: Instant,
}

impl Sum {
    fn at(&self, now: Instant) -> u32 {
        let elapsed = now.saturating_duration_since(self.counted_from).as_millis();
        let forgiven = u32::try_from(elapsed / u128::from(PENALTY_DECAY_MS)).unwrap_or(u32::MAX);
        self.points.saturating_sub(forgiven)
    }

    fn add(&mut self, points: u32, now: Instant) {
        if self.at(now) == 0 {
            *self = Self { points: 0, counted_from: now };
        }
        self.points = self.points.saturating_add(points);
    }
}

/// The ban of one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ban {
    /// End of the ban, or `None` if it lasts until it is lifted.
    pub(crate) until: Option<Instant>,
    /// Whether penalties caused it, and not the operator.
    pub(crate) is_automatic: bool,
}

/// Penalties and bans of all peers. They survive reconnects, but not restarts.
#[derive(Debug)]
pub(super) struct Penalties {
    sums: HashMap<PeerId, Sum>,
    /// Start of each peer's one-second window, and its over-quota requests in that window.
    over_quota: HashMap<PeerId, (Instant, u32)>,
    bans: HashMap<PeerId, Ban>,
    ban: Duration,
}

impl Penalties {
    /// Creates an empty table whose automatic bans last for `ban`.
    pub(super) fn new(ban: Duration) -> Self {
        Self { sums: HashMap::new(), over_quota: HashMap::new(), bans: HashMap::new(), ban }
    }

    /// Counts an offence. Returns whether the peer should now be banned.
    pub(super) fn offend(&mut self, peer: PeerId, offence: Offence, now: Instant) -> bool {
        self.add(peer, points(offence), now)
    }

    /// Counts an over-quota request. Every 50 within a second cost a point, so a flood is banned
    /// quickly but an honest burst never is.
    pub(super) fn over_quota(&mut self, peer: PeerId, now: Instant) -> bool {
        let is_recent = |at: &Instant| now.saturating_duration_since(*at) < Duration::from_secs(1);
        let requests = match self.over_quota.get_mut(&peer).filter(|(at, _)| is_recent(at)) {
            Some((_, requests)) => {
                *requests += 1;
                *requests
            }
            None => {
                self.over_quota.retain(|_, (at, _)| is_recent(at));
                self.over_quota.insert(peer, (now, 1));
                1
            }
        };
        requests % OVER_QUOTA_PER_POINT == 0 && self.add(peer, 1, now)
    }

    fn add(&mut self, peer: PeerId, points: u32, now: Instant) -> bool {
        let sum = self.sums.entry(peer).or_insert(Sum { points: 0, counted_from: now });
        sum.add(points, now);
        let banned = sum.at(now) >= PENALTY_BAN;
        if self.sums.len() > PENALIZED_PEERS_MAX {
            let lightest = self.sums.iter().min_by_key(|(_, sum)| sum.at(now)).map(|(peer, _)| *peer);
            lightest.and_then(|peer| self.sums.remove(&peer));
        }
        banned
    }

    /// Returns a peer's current penalty points.
    pub(super) fn of(&self, peer: &PeerId, now: Instant) -> u32 {
        self.sums.get(peer).map_or(0, |sum| sum.at(now))
    }

    /// Bans a peer temporarily. Its penalties expire with the ban. Returns any peer that was
    /// unbanned to make room.
    pub(super) fn ban_for_a_while(&mut self, peer: PeerId, now: Instant) -> Option<PeerId> {
        self.sums.remove(&peer);
        let until = now.checked_add(self.ban);
        // Keep an existing ban: it may be the operator's, which an automatic ban must not shorten.
        self.bans.entry(peer).or_insert(Ban { until, is_automatic: true });
        if self.bans.len() <= BANNED_PEERS_MAX {
            return None;
        }
        let automatic = self.bans.iter().filter(|(_, ban)| ban.is_automatic);
        let first = automatic.filter_map(|(peer, ban)| Some((ban.until?, *peer))).min()?.1;
        self.bans.remove(&first);
        Some(first)
    }

    /// Bans a peer for the operator, until the given time or [`forgive`](Self::forgive).
    pub(super) fn ban(&mut self, peer: PeerId, until: Option<Instant>) {
        self.bans.insert(peer, Ban { until, is_automatic: false });
    }

    /// Returns whether a ban of `peer` by the operator stays within [`OPERATOR_BANS_MAX`].
    pub(super) fn has_capacity_for(&self, peer: &PeerId) -> bool {
        self.bans.iter().filter(|(other, ban)| !ban.is_automatic && *other != peer).count() < OPERATOR_BANS_MAX
    }

    /// Returns all bans, ordered by peer id.
    pub(super) fn bans(&self) -> Vec<(PeerId, Ban)> {
        let mut bans: Vec<_> = self.bans.iter().map(|(peer, ban)| (*peer, *ban)).collect();
        bans.sort_unstable_by_key(|(peer, _)| *peer);
        bans
    }

    /// Clears a peer's ban and penalties.
    pub(super) fn forgive(&mut self, peer: &PeerId) {
        self.sums.remove(peer);
        self.over_quota.remove(peer);
        self.bans.remove(peer);
    }

    pub(super) fn is_banned(&self, peer: &PeerId) -> bool {
        self.bans.contains_key(peer)
    }

    /// Returns the peers whose ban has expired, and drops fully decayed penalties.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<PeerId> {
        self.sums.retain(|_, sum| sum.at(now) > 0);
        let ended = |ban: &Ban| ban.until.is_some_and(|until| until <= now);
        let peers: Vec<_> = self.bans.iter().filter(|(_, ban)| ended(ban)).map(|(peer, _)| *peer).collect();
        self.bans.retain(|_, ban| !ended(ban));
        peers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(start: Instant, ms: u64) -> Instant {
        start + Duration::from_millis(ms)
    }

    #[test]
    fn offences_add_up_to_a_block() {
        let (mut penalties, now) = (Penalties::new(Duration::from_secs(60)), Instant::now());
        let peer = PeerId::random();
        assert!(!penalties.offend(peer, Offence::InvalidVote, now));
        assert!(penalties.offend(peer, Offence::InvalidVote, now));
    }

    #[test]
    fn points_are_forgiven_with_time() {
        let (mut penalties, now) = (Penalties::new(Duration::from_secs(60)), Instant::now());
        let peer = PeerId::random();
        penalties.offend(peer, Offence::InvalidVote, now);
        assert_eq!(penalties.of(&peer, after(now, PENALTY_DECAY_MS * 3)), 47);
        assert!(!penalties.offend(peer, Offence::InvalidVote, after(now, PENALTY_DECAY_MS * 3)));
        assert_eq!(penalties.of(&peer, after(now, PENALTY_DECAY_MS * 3)), 97);
        assert_eq!(penalties.of(&peer, after(now, PENALTY_DECAY_MS * 100)), 0);
    }

    #[test]
    fn a_little_above_the_quota_costs_nothing_however_long_it_lasts() {
        let (mut penalties, now) = (Penalties::new(Duration::from_secs(60)), Instant::now());
        let peer = PeerId::random();
        for request in 0..40_000 {
            assert!(!penalties.over_quota(peer, after(now, request * 25)));
        }
        assert_eq!(penalties.of(&peer, now), 0);
    }

    #[test]
    fn a_flood_that_lasts_leads_to_a_block() {
        let (mut penalties, now) = (Penalties::new(Duration::from_secs(60)), Instant::now());
        let peer = PeerId::random();
        assert!((0..6_000).any(|request| penalties.over_quota(peer, after(now, request / 10))), "within a second");
    }

    #[test]
    fn a_block_for_penalties_ends_and_an_operators_does_not() {
        let (mut penalties, now) = (Penalties::new(Duration::from_secs(60)), Instant::now());
        let (one, two) = (PeerId::random(), PeerId::random());
        penalties.ban_for_a_while(one, now);
        penalties.ban(two, None);
        assert!(penalties.expire(after(now, 59_000)).is_empty());
        assert_eq!(penalties.expire(after(now, 60_000)), vec![one]);
        assert!(penalties.is_banned(&two));
        penalties.forgive(&two);
        assert!(!penalties.is_banned(&two));
    }
}
