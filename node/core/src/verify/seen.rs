//! Deduplicates votes and proposals (`SPEC.md` N-13, N-36). Only the first copy goes to the engine
//! and is forwarded.

use crate::mutex::lock;
use std::collections::HashSet;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use timecoin_protocol::hash::{Domain, DomainHasher};

/// Length of a vote id in bytes, the same as a message id (N-12).
const NAME_BYTES: usize = 20;
/// Number of votes and proposals in each of two generations, at 20 bytes each, 42 MB in all. A full
/// generation ends early. A thousand validators at the maximum rate (F-6) send 600,000 in 30 s.
const VOTES_SEEN_MAX: usize = 1_048_576;
/// Minimum time a vote or proposal is remembered, in milliseconds. The maximum is twice that.
const VOTES_SEEN_MS: u64 = 30_000;

/// Identifies a vote by a hash that includes its signature, so a forgery cannot shadow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct VoteName([u8; NAME_BYTES]);

impl VoteName {
    /// Returns the id of an encoded vote.
    #[must_use]
    pub fn of(vote: &[u8]) -> Self {
        let mut name = [0; NAME_BYTES];
        DomainHasher::new(Domain::MessageId).update(vote).fill(&mut name);
        Self(name)
    }
}

/// Remembers votes for at least [`VOTES_SEEN_MS`], capacity permitting. That far exceeds any
/// network delay, so late copies are not relayed again.
#[derive(Debug)]
pub struct SeenVotes(Mutex<Generations>);

#[derive(Debug)]
struct Generations {
    young: HashSet<VoteName>,
    old: HashSet<VoteName>,
    since: Instant,
}

impl SeenVotes {
    /// Creates an empty set.
    #[must_use]
    pub fn new(now: Instant) -> Self {
        Self(Mutex::new(Generations { young: HashSet::new(), old: HashSet::new(), since: now }))
    }

    /// Returns whether a vote was seen.
    #[must_use]
    pub fn contains(&self, vote: &VoteName) -> bool {
        let seen = lock(&self.0);
        seen.young.contains(vote) || seen.old.contains(vote)
    }

    /// Records a vote and returns whether it is new.
    pub fn insert(&self, vote: VoteName, now: Instant) -> bool {
        let mut seen = lock(&self.0);
        let is_old = now.saturating_duration_since(seen.since) >= Duration::from_millis(VOTES_SEEN_MS);
        if is_old || seen.young.len() >= VOTES_SEEN_MAX {
            seen.old = std::mem::take(&mut seen.young);
            seen.since = now;
        }
        !seen.old.contains(&vote) && seen.young.insert(vote)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vote_is_new_once_and_again_when_it_was_forgotten_n_36() {
        let (begin, vote) = (Instant::now(), VoteName::of(b"vote"));
        let seen = SeenVotes::new(begin);
        let after = |ms| begin + Duration::from_millis(ms);
        assert!(!seen.contains(&vote) && seen.insert(vote, begin) && seen.contains(&vote));
        assert!(!seen.insert(vote, begin));
        // The vote moves from the younger generation to the older one.
        for later in [VOTES_SEEN_MS - 1, VOTES_SEEN_MS, 2 * VOTES_SEEN_MS - 1] {
            assert!(!seen.insert(vote, after(later)), "{later}");
        }
        assert!(seen.insert(vote, after(2 * VOTES_SEEN_MS)));
    }

    #[test]
    fn another_byte_makes_another_vote() {
        assert_ne!(VoteName::of(b"vote 1"), VoteName::of(b"vote 2"));
    }
}
