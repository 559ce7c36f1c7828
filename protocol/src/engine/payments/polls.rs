//! Chooses between conflicting payments by Avalanche's Snowball (`SPEC.md` S-10 to S-14).
//!
//! A validator that has voted for neither side asks the others which one they prefer, adopts the
//! majority's choice, and asks again. A small lead thus grows, until enough polls in a row agree and
//! the validator votes Prepare. A wrong result costs only time, since finality needs signed quorums.
//!
//! A large set is asked by a sample, weighted by stake. One of up to 40 validators is asked as a whole,
//! since random samples would keep drawing the same validators.

use super::{Entry, Payments, Stage};
use crate::bounds::{POLLS_MAX, QUERY_TXIDS_MAX};
use crate::engine::api::{Destination, Effect, Offence};
use crate::engine::comparing::Unhashed;
use crate::engine::context::StepContext;
use crate::engine::peers::{GOSSIP_GRACE_MS, Purpose};
use crate::engine::{PeerTag, RequestId, Time};
use crate::hash::Txid;
use crate::snow::{Snowball, Termination, Thresholds, sample};
use crate::validator::ValidatorIndex;
use crate::wire::{Answer, Opinion, Query, Request};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::SeedableRng;

/// Maximum wait for the answers to a poll, in milliseconds (S-13). It is fixed, since faulty validators could steer
/// an adaptive one by delaying their answers. A poll that fails costs only time.
const POLL_MS_MAX: u64 = 500;
/// Pause after an unsuccessful poll, in milliseconds. An immediate repeat would find the same split.
const POLL_PAUSE_MS: u64 = 100;
/// Successful full polls in a row that settle a conflict (S-14). One has no sampling error; the
/// others let preferences settle.
const FULL_POLL_BETA: u32 = 3;

/// Slots or weight that a poll found for a payment and for each of its conflicts.
type Ballot = BTreeMap<Txid, u64>;

#[derive(Clone, Debug, Hash)]
struct Poll {
    /// One ballot for each payment, in the order of the query.
    ballots: Vec<(Txid, Ballot)>,
    /// Unanswered requests, with the slots or weight of each.
    waiting: BTreeMap<RequestId, u64>,
    deadline: Time,
}

impl Poll {
    /// Returns whether the missing answers cannot change the result (S-13).
    fn is_over(&self, thresholds: &Thresholds) -> bool {
        let missing = self.waiting.values().fold(0, |sum: u64, votes| sum.saturating_add(*votes));
        let most = thresholds.terminations().last().map_or(0, |termination| termination.alpha_confidence);
        let is_clear = |votes: u64| votes >= most || votes.saturating_add(missing) < thresholds.alpha_preference();
        missing == 0 || self.ballots.iter().all(|(_, ballot)| is_clear(ballot.values().copied().max().unwrap_or(0)))
    }
}

/// Polls in flight, oldest first.
#[derive(Clone, Debug, Hash)]
pub(super) struct Polls {
    running: Vec<Poll>,
    rng: Unhashed<ChaCha12Rng>,
}

impl Polls {
    pub fn new(seed: [u8; 32]) -> Self {
        Self { running: Vec::new(), rng: Unhashed(ChaCha12Rng::from_seed(seed)) }
    }

    pub fn deadline(&self) -> Option<Time> {
        self.running.iter().map(|poll| poll.deadline).min()
    }

    pub fn cancel(&mut self, cx: &mut StepContext<'_>) {
        self.running.drain(..).flat_map(|poll| poll.waiting).for_each(|(request, _)| cx.peers.forget(request));
    }

    /// Returns the validators to ask, with the slots or weight of each.
    fn targets(&mut self, cx: &StepContext<'_>) -> Vec<(ValidatorIndex, u64)> {
        let validators = cx.chain.validators();
        if is_full_poll(cx) {
            return (0..).zip(validators.members()).map(|(index, member)| (index, member.weight.0)).collect();
        }
        let drawn = sample(validators, cx.tuning.sampling.size, &mut self.rng);
        drawn.into_iter().map(|(index, slots)| (index, u64::from(slots))).collect()
    }
}

/// Returns whether polls ask every validator (S-14).
fn is_full_poll(cx: &StepContext<'_>) -> bool {
    let sample_size = usize::try_from(cx.tuning.sampling.size).unwrap_or(usize::MAX);
    cx.chain.validators().weighted_len() <= sample_size.saturating_mul(2)
}

fn thresholds(cx: &StepContext<'_>) -> Thresholds {
    if !is_full_poll(cx) {
        return cx.tuning.sampling.thresholds.clone();
    }
    let alpha = cx.chain.validators().quorum().0;
    Thresholds::new(alpha, Vec::from([Termination { alpha_confidence: alpha, beta: FULL_POLL_BETA }]))
}

impl Payments {
    pub const fn polls(&self) -> usize {
        self.polls.running.len()
    }

    /// Schedules all open payments, since the reason not to vote for them may be gone.
    pub(crate) fn reconsider_open(&mut self, now: Time) {
        let open = self.pool.select(|_, entry| entry.stage == Stage::Open);
        open.into_iter().for_each(|txid| self.pool.schedule(txid, now));
    }

    /// Closes expired polls, then votes for each due payment (F-1) or polls about it (S-12).
    pub(crate) fn run_polls(&mut self, cx: &mut StepContext<'_>) {
        let now = cx.now;
        while let Some(at) = self.polls.running.iter().position(|poll| poll.deadline <= now) {
            self.close_poll(at, cx);
        }
        let mut contested = Vec::new();
        self.pool.prefetch_due(now);
        while let Some(txid) = self.take_affordable(cx).or_else(|| self.pool.take_due(now)) {
            let is_due = |entry: &&Entry| entry.stage == Stage::Open && !entry.is_polled;
            let Some(entry) = self.pool.get(&txid).filter(is_due) else { continue };
            if !cx.may_vote() || self.pool.locked_conflict(&entry.transaction).is_some() {
                continue;
            }
            if self.pool.conflicts(&entry.transaction).is_empty() {
                self.vote_prepare(&txid, cx);
            } else if self.polls() < POLLS_MAX && contested.len() < QUERY_TXIDS_MAX {
                self.pool.edit(&txid, |entry| entry.is_polled = true);
                contested.push(txid);
            } else {
                self.pool.schedule(txid, now.plus_ms(POLL_PAUSE_MS));
            }
        }
        if !contested.is_empty() {
            self.start_poll(contested, cx);
        }
    }

    fn start_poll(&mut self, txids: Vec<Txid>, cx: &mut StepContext<'_>) {
        let ballots = txids.iter().map(|txid| (*txid, Ballot::new())).collect();
        let own: Vec<Opinion> = txids.iter().map(|txid| self.opinion(txid, cx)).collect();
        let query = Arc::new(Query { epoch: self.epoch, txids });
        let mut waiting = BTreeMap::new();
        let mut own_votes = 0;
        for (validator, votes) in self.polls.targets(cx) {
            let Some(key) = self.validators.at(validator).map(|member| member.key) else { continue };
            if cx.signer.is_own(&key) {
                own_votes = votes;
            } else {
                let request = Request::Query(Arc::clone(&query));
                waiting.insert(cx.request(Purpose::Poll, Destination::Validator(key), request), votes);
            }
        }
        self.polls.running.push(Poll { ballots, waiting, deadline: cx.now.plus_ms(POLL_MS_MAX) });
        self.count_answer(self.polls() - 1, own_votes, None, &own, cx);
    }

    /// Answers a query, and requests the unknown payments in it from the sender (S-10).
    pub(crate) fn answer_query(&self, peer: PeerTag, query: &Query, cx: &mut StepContext<'_>) -> Answer {
        let opinions: Vec<_> = query.txids.iter().take(QUERY_TXIDS_MAX).map(|txid| self.opinion(txid, cx)).collect();
        for (txid, opinion) in query.txids.iter().zip(&opinions) {
            if *opinion == Opinion::Unknown && !self.pool.contains(txid) {
                cx.peers.want_once(*txid, Some(peer), cx.now.plus_ms(GOSSIP_GRACE_MS));
            }
        }
        Answer { opinions }
    }

    fn opinion(&self, txid: &Txid, cx: &StepContext<'_>) -> Opinion {
        match self.pool.get(txid) {
            // The payment may still fall with its parent, so it must not attract votes.
            Some(Entry { stage: Stage::Waiting, .. }) => Opinion::Unknown,
            Some(Entry { stage: Stage::Open, transaction, .. }) => {
                let conflict = self.pool.locked_conflict(transaction).or_else(|| self.pool.preferred_conflict(txid));
                conflict.map_or(Opinion::Preferred, Opinion::Other)
            }
            Some(_) => Opinion::Preferred,
            None if cx.chain.has_recent(txid) => Opinion::Preferred,
            None => self.pool.winner_over(txid).map_or(Opinion::Unknown, Opinion::Other),
        }
    }

    /// Processes the answer to a poll's request, or `None` if the request failed.
    pub(crate) fn on_poll_answer(
        &mut self,
        request: RequestId,
        answer: Option<(PeerTag, Answer)>,
        cx: &mut StepContext<'_>,
    ) {
        let asked = |(at, poll): (usize, &mut Poll)| Some((at, poll.waiting.remove(&request)?, poll.ballots.len()));
        let Some((at, votes, expected)) = self.polls.running.iter_mut().enumerate().find_map(asked) else { return };
        if let Some((peer, Answer { opinions })) = answer {
            if opinions.len() == expected {
                return self.count_answer(at, votes, Some(peer), &opinions, cx);
            }
            cx.effect(Effect::Penalty(peer, Offence::InvalidAnswer));
        }
        self.count_answer(at, 0, None, &[], cx);
    }

    /// Adds an answer to the poll at index `at`, and closes the poll if its result is clear.
    fn count_answer(&mut self, at: usize, votes: u64, by: Option<PeerTag>, said: &[Opinion], cx: &mut StepContext<'_>) {
        let (pool, Some(poll)) = (&self.pool, self.polls.running.get_mut(at)) else { return };
        for ((txid, ballot), opinion) in poll.ballots.iter_mut().zip(said) {
            let conflicts = |other| pool.get(txid).is_some_and(|own| pool.conflicts(&own.transaction).contains(other));
            let is_known =
                |other| pool.contains(other) || cx.chain.has_recent(other) || pool.winner_over(other).is_some();
            match opinion {
                Opinion::Preferred => *ballot.entry(*txid).or_default() += votes,
                Opinion::Other(other) if conflicts(other) => *ballot.entry(*other).or_default() += votes,
                // Answers are unsigned, so claims that this node cannot check do not count (S-12).
                Opinion::Other(other) if !is_known(other) => cx.peers.want_once(*other, by, cx.now),
                Opinion::Other(_) | Opinion::Invalid | Opinion::Unknown => {}
            }
        }
        if poll.is_over(&thresholds(cx)) {
            self.close_poll(at, cx);
        }
    }

    fn close_poll(&mut self, at: usize, cx: &mut StepContext<'_>) {
        let poll = self.polls.running.remove(at);
        let thresholds = thresholds(cx);
        poll.waiting.into_keys().for_each(|request| cx.peers.forget(request));
        poll.ballots.into_iter().for_each(|(txid, ballot)| self.count_poll(txid, ballot, &thresholds, cx));
    }

    /// Applies the result of a poll to one payment (S-5, S-11, S-12).
    fn count_poll(&mut self, txid: Txid, ballot: Ballot, thresholds: &Thresholds, cx: &mut StepContext<'_>) {
        let first = self.pool.preferred_conflict(&txid).unwrap_or(txid);
        // A tie has too few votes to change the preference, so its winner does not matter.
        let leader = ballot.into_iter().max_by_key(|(txid, votes)| (*votes, core::cmp::Reverse(*txid)));
        let (choice, votes) = leader.unwrap_or((txid, 0));
        let counted = self.pool.edit(&txid, |entry| {
            entry.is_polled = false;
            (entry.stage == Stage::Open).then(|| {
                let snowball = entry.snowball.get_or_insert_with(|| Snowball::new(first).into());
                snowball.record(choice, votes, thresholds);
                (snowball.preference(), snowball.is_finalized())
            })
        });
        let Some((preference, is_certain)) = counted.flatten() else { return };
        // Our own lock outranks a poll: we cannot vote Prepare for the other side.
        if self.pool.get(&preference).is_some_and(|entry| self.pool.locked_conflict(&entry.transaction).is_none()) {
            self.pool.prefer(&preference);
        }
        if !is_certain {
            let pause_ms = if votes >= thresholds.alpha_preference() { 0 } else { POLL_PAUSE_MS };
            self.pool.schedule(txid, cx.now.plus_ms(pause_ms));
        } else if preference == txid && self.pool.is_preferred(&txid) {
            self.vote_prepare(&txid, cx);
        }
    }
}
