//! Polls (`SPEC.md` S-10…S-14). A validator that has voted for neither side of a conflict asks
//! others for their preference until the winner is clear. Payments without a conflict are voted for
//! at once.
//!
//! In a small set (n ≤ 2K) all validators are asked and alpha is the quorum weight. Otherwise K
//! slots are drawn by stake.

use super::Payments;
use super::pool::{Entry, Stage};
use crate::bounds::{POLLS_MAX, QUERY_TXIDS_MAX};
use crate::engine::api::{Destination, Effect, Offence};
use crate::engine::comparing::Unhashed;
use crate::engine::context::StepContext;
use crate::engine::peers::{GOSSIP_GRACE_MS, Purpose};
use crate::engine::{Kept, PeerTag, RequestId, Time, earlier};
use crate::hash::Txid;
use crate::snow::{Snowball, Termination, Thresholds, sample};
use crate::validator::ValidatorIndex;
use crate::wire::{Answer, Opinion, Query, Request};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::SeedableRng;

/// Maximum wait for the answers to a poll, in milliseconds (S-13).
const POLL_MS_MAX: u64 = 500;
/// Pause after an unsuccessful poll, in milliseconds.
const POLL_PAUSE_MS: u64 = 100;
/// Successful polls in a row that settle a conflict when everybody is asked (S-14): one full poll
/// has no sampling error; the others let preferences settle.
const FULL_POLL_BETA: u32 = 3;

/// Votes that a poll brought for a transaction and for those that conflict with it: slots of a
/// sample, or weight.
type Ballot = BTreeMap<Txid, u64>;

#[derive(Clone, Debug, Hash)]
struct Poll {
    query: Arc<Query>,
    /// One for each transaction of the query, in order.
    ballots: Vec<Ballot>,
    /// Requests without an answer yet, with the votes that each carries.
    waiting: BTreeMap<RequestId, u64>,
    started: Time,
}

impl Poll {
    const fn deadline(&self) -> Time {
        self.started.plus_ms(POLL_MS_MAX)
    }

    /// Returns whether answers that are missing cannot change what the poll means.
    fn is_over(&self, thresholds: &Thresholds) -> bool {
        let missing = self.waiting.values().fold(0, |sum: u64, votes| sum.saturating_add(*votes));
        let most = thresholds.terminations().last().map_or(0, |termination| termination.alpha_confidence);
        let is_clear = |ballot: &Ballot| {
            let votes = leader(ballot).map_or(0, |(_, votes)| votes);
            votes >= most || votes.saturating_add(missing) < thresholds.alpha_preference()
        };
        missing == 0 || self.ballots.iter().all(is_clear)
    }
}

/// Returns the choice with most votes; of equal ones the smallest txid.
fn leader(ballot: &Ballot) -> Option<(Txid, u64)> {
    let first = ballot.iter().max_by_key(|(txid, votes)| (**votes, core::cmp::Reverse(**txid)));
    first.map(|(txid, votes)| (*txid, *votes))
}

/// Polls on the way, and transactions whose turn to be voted for or polled about comes.
#[derive(Clone, Debug, Hash)]
pub(super) struct Polls {
    running: BTreeMap<u64, Poll>,
    by_request: BTreeMap<RequestId, u64>,
    queue: BTreeSet<(Time, Txid)>,
    /// The moment at which each transaction of the queue is due.
    due: BTreeMap<Txid, Time>,
    next_poll: u64,
    rng: Unhashed<ChaCha12Rng>,
}

impl Polls {
    /// Draws samples from `seed`.
    pub fn new(seed: [u8; 32]) -> Self {
        Self {
            running: BTreeMap::new(),
            by_request: BTreeMap::new(),
            queue: BTreeSet::new(),
            due: BTreeMap::new(),
            next_poll: 0,
            rng: Unhashed(ChaCha12Rng::from_seed(seed)),
        }
    }

    pub fn len(&self) -> usize {
        self.running.len()
    }

    pub fn kept(&self) -> Kept {
        Kept::new("polls on the way", self.running.len(), POLLS_MAX)
    }

    pub fn deadline(&self) -> Option<Time> {
        earlier(self.queue.first().map(|(at, _)| *at), self.running.values().map(Poll::deadline).min())
    }

    /// Considers a transaction at `at`, and not at the moment that was planned before: votes for
    /// it, or polls about it.
    pub fn schedule(&mut self, txid: Txid, at: Time) {
        if let Some(before) = self.due.insert(txid, at) {
            self.queue.remove(&(before, txid));
        }
        self.queue.insert((at, txid));
    }

    /// Takes out the next transaction that is due.
    fn take_due(&mut self, now: Time) -> Option<Txid> {
        let first = self.queue.first().copied().filter(|(at, _)| *at <= now)?;
        self.queue.remove(&first);
        self.due.remove(&first.1);
        Some(first.1)
    }
}

/// Returns whether a poll asks every validator (S-14).
fn asks_everybody(cx: &StepContext<'_>) -> bool {
    let sample_size = usize::try_from(cx.tuning.sampling.size).unwrap_or(usize::MAX);
    cx.chain.validators().len() <= sample_size.saturating_mul(2)
}

fn thresholds(cx: &StepContext<'_>) -> Thresholds {
    if !asks_everybody(cx) {
        return cx.tuning.sampling.thresholds.clone();
    }
    let alpha = cx.chain.validators().quorum().0;
    Thresholds::new(alpha, Vec::from([Termination { alpha_confidence: alpha, beta: FULL_POLL_BETA }]))
}

impl Payments {
    /// Drops all polls (E-7).
    pub(super) fn end_polls(&mut self, cx: &mut StepContext<'_>) {
        self.polls.running.clear();
        self.polls.queue.clear();
        self.polls.due.clear();
        for request in core::mem::take(&mut self.polls.by_request).into_keys() {
            cx.peers.forget(request);
        }
    }

    /// Considers all transactions that this node could vote for and has not: the reason may be
    /// gone.
    pub fn reconsider_open(&mut self, now: Time) {
        self.pool.open().into_iter().for_each(|txid| self.polls.schedule(txid, now));
    }

    /// Votes for the transactions whose turn has come (F-1), polls about those that are
    /// contested (S-12), and ends the polls whose time is up.
    pub fn run_polls(&mut self, cx: &mut StepContext<'_>) {
        let polls = self.polls.running.iter();
        let over: Vec<u64> = polls.filter(|(_, poll)| poll.deadline() <= cx.now).map(|(id, _)| *id).collect();
        over.into_iter().for_each(|id| self.close_poll(id, cx));
        let mut contested = Vec::new();
        while let Some(txid) = self.polls.take_due(cx.now) {
            let is_due = |entry: &&Entry| entry.stage == Stage::Open && !entry.poll.in_flight;
            let Some(entry) = self.pool.get(&txid).filter(is_due) else { continue };
            if !cx.may_vote() || self.locked_conflict(&entry.transaction, &txid).is_some() {
                continue; // nothing to decide here
            }
            if !self.pool.is_contested(&txid) {
                self.vote_prepare(&txid, cx);
            } else if self.polls.running.len() < POLLS_MAX && contested.len() < QUERY_TXIDS_MAX {
                contested.push(txid);
            } else {
                self.polls.schedule(txid, cx.now.plus_ms(POLL_PAUSE_MS));
            }
        }
        if !contested.is_empty() {
            self.start_poll(contested, cx);
        }
    }

    fn start_poll(&mut self, txids: Vec<Txid>, cx: &mut StepContext<'_>) {
        for txid in &txids {
            if let Some(entry) = self.pool.get_mut(txid) {
                entry.poll.in_flight = true;
            }
        }
        let query = Arc::new(Query { epoch: cx.chain.state.epoch, txids });
        let id = self.polls.next_poll;
        self.polls.next_poll += 1;
        let (mut waiting, mut own_votes) = (BTreeMap::new(), 0);
        for (validator, votes) in self.poll_targets(cx) {
            let Some(key) = cx.chain.validators().at(validator).map(|member| member.key) else { continue };
            if cx.signer.is_own(&key) {
                own_votes = votes;
                continue;
            }
            let request = Request::Query(Arc::clone(&query));
            let request = cx.request(Purpose::Poll, Destination::Validator(key), request);
            waiting.insert(request, votes);
            self.polls.by_request.insert(request, id);
        }
        let ballots = query.txids.iter().map(|_| Ballot::new()).collect();
        let own: Vec<Opinion> = query.txids.iter().map(|txid| self.opinion(txid, cx)).collect();
        self.polls.running.insert(id, Poll { query, ballots, waiting, started: cx.now });
        self.count_answer(id, own_votes, None, &own, cx);
    }

    /// Returns the validators to ask, with the votes of each.
    fn poll_targets(&mut self, cx: &StepContext<'_>) -> Vec<(ValidatorIndex, u64)> {
        let validators = cx.chain.validators();
        if asks_everybody(cx) {
            return (0_u16..).zip(validators.members()).map(|(index, member)| (index, member.weight.0)).collect();
        }
        let drawn = sample(validators, cx.tuning.sampling.size, &mut self.polls.rng);
        drawn.into_iter().map(|(index, slots)| (index, u64::from(slots))).collect()
    }

    /// Answers a query, and asks for the transactions in it that are not here (S-10).
    pub fn answer_query(&self, peer: PeerTag, query: &Query, cx: &mut StepContext<'_>) -> Answer {
        let asked = query.txids.get(..QUERY_TXIDS_MAX).unwrap_or(&query.txids);
        let opinions: Vec<Opinion> = asked.iter().map(|txid| self.opinion(txid, cx)).collect();
        for (txid, _) in asked.iter().zip(&opinions).filter(|(_, opinion)| **opinion == Opinion::Unknown) {
            if !self.pool.contains(txid) {
                cx.peers.want_once(*txid, Some(peer), cx.now.plus_ms(GOSSIP_GRACE_MS));
            }
        }
        Answer { opinions }
    }

    /// Returns what this node thinks of a transaction (S-10).
    fn opinion(&self, txid: &Txid, cx: &StepContext<'_>) -> Opinion {
        if let Some(entry) = self.pool.get(txid) {
            if entry.stage >= Stage::Accepted {
                return Opinion::Preferred;
            }
            if entry.stage == Stage::Waiting {
                return Opinion::Unknown;
            }
            let conflict = self.locked_conflict(&entry.transaction, txid);
            let conflict = conflict.or_else(|| self.pool.preferred_conflict(txid));
            return conflict.map_or(Opinion::Preferred, Opinion::Other);
        }
        if cx.chain.has_recent(txid) {
            return Opinion::Preferred;
        }
        self.voting.winner_over(txid).map_or(Opinion::Unknown, Opinion::Other)
    }

    /// Takes an answer to a poll.
    pub fn on_poll_answer(&mut self, request: RequestId, peer: PeerTag, answer: &Answer, cx: &mut StepContext<'_>) {
        let Some((id, votes)) = self.take_asked(request) else { return };
        let Some(poll) = self.polls.running.get(&id) else { return };
        if answer.opinions.len() == poll.query.txids.len() {
            self.count_answer(id, votes, Some(peer), &answer.opinions, cx);
        } else {
            cx.effect(Effect::Penalty(peer, Offence::InvalidAnswer));
            self.count_answer(id, 0, None, &[], cx);
        }
    }

    /// Goes on without an answer: the request failed.
    pub fn on_poll_failure(&mut self, request: RequestId, cx: &mut StepContext<'_>) {
        if let Some((id, _)) = self.take_asked(request) {
            self.count_answer(id, 0, None, &[], cx);
        }
    }

    /// Returns the poll that a request belongs to, and the votes that its answer has.
    fn take_asked(&mut self, request: RequestId) -> Option<(u64, u64)> {
        let id = self.polls.by_request.remove(&request)?;
        let votes = self.polls.running.get_mut(&id)?.waiting.remove(&request)?;
        Some((id, votes))
    }

    /// Adds one answer, and closes the poll if the others cannot change it.
    fn count_answer(
        &mut self,
        id: u64,
        votes: u64,
        peer: Option<PeerTag>,
        opinions: &[Opinion],
        cx: &mut StepContext<'_>,
    ) {
        let thresholds = thresholds(cx);
        let Some(poll) = self.polls.running.get_mut(&id) else { return };
        for ((ballot, txid), opinion) in poll.ballots.iter_mut().zip(&poll.query.txids).zip(opinions) {
            match opinion {
                Opinion::Preferred => *ballot.entry(*txid).or_default() += votes,
                Opinion::Other(other) if self.pool.is_conflict(txid, other) => {
                    *ballot.entry(*other).or_default() += votes;
                }
                // A conflict that this node has not seen does not count; it is asked for (S-12).
                Opinion::Other(other) => {
                    let is_over = cx.chain.has_recent(other) || self.voting.winner_over(other).is_some();
                    if !is_over && !self.pool.contains(other) {
                        cx.peers.want_once(*other, peer, cx.now);
                    }
                }
                // A transaction that this node found valid is valid: others are wrong, or lie.
                Opinion::Invalid | Opinion::Unknown => {}
            }
        }
        if poll.is_over(&thresholds) {
            self.close_poll(id, cx);
        }
    }

    fn close_poll(&mut self, id: u64, cx: &mut StepContext<'_>) {
        let Some(poll) = self.polls.running.remove(&id) else { return };
        for request in poll.waiting.keys() {
            self.polls.by_request.remove(request);
            cx.peers.forget(*request);
        }
        let thresholds = thresholds(cx);
        for (txid, ballot) in poll.query.txids.iter().zip(&poll.ballots) {
            self.count_poll(txid, ballot, &thresholds, cx);
        }
    }

    /// Applies the result of a poll for one transaction (S-5, S-11, S-12).
    fn count_poll(&mut self, txid: &Txid, ballot: &Ballot, thresholds: &Thresholds, cx: &mut StepContext<'_>) {
        let first = self.pool.preferred_conflict(txid).unwrap_or(*txid);
        let Some(entry) = self.pool.get_mut(txid) else { return };
        entry.poll.in_flight = false;
        if entry.stage != Stage::Open {
            return;
        }
        let snowball = entry.poll.snowball.get_or_insert_with(|| Snowball::new(first));
        let (choice, votes) = leader(ballot).unwrap_or((*txid, 0));
        snowball.record(choice, votes, thresholds);
        let (preference, is_final) = (snowball.preference(), snowball.is_finalized());
        self.prefer_unless_locked(&preference);
        if is_final && preference == *txid && self.pool.is_preferred(txid) {
            self.vote_prepare(txid, cx);
        } else if !is_final {
            let is_successful = votes >= thresholds.alpha_preference();
            self.polls.schedule(*txid, cx.now.plus_ms(if is_successful { 0 } else { POLL_PAUSE_MS }));
        }
    }

    fn prefer_unless_locked(&mut self, txid: &Txid) {
        let Some(entry) = self.pool.get(txid) else { return };
        if self.locked_conflict(&entry.transaction, txid).is_none() {
            self.pool.prefer(txid);
        }
    }
}
