//! Invariants of an honest node under arbitrary input.

use super::epoch_checks::Epochs;
use crate::network::network;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::{BlockPhase, BlockVote, CommitSignature, Proposal};
use timecoin_protocol::bounds::{
    QUERY_TXIDS_MAX, REQUEST_BLOCKS_MAX, REQUEST_CERTIFICATES_MAX, REQUEST_TRANSACTIONS_MAX,
};
use timecoin_protocol::engine::{Effect, Event, Gauges, Record, ReplyTag, Status, Tuning};
use timecoin_protocol::finality::{Phase, VoteBatch};
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::BlockDelta;
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::{Request, Response, Vote};

/// Maximum number of effects per turn. Fuzzed turns have few inputs.
const EFFECTS_MAX: usize = 2_000;
/// Transactions that may wait for their parents (P-2).
const ORPHANS_MAX: usize = 1_024;

type Slot = (Height, Round, BlockPhase);

/// Everything that the node persisted or sent, across restarts.
pub struct Checks {
    key: PublicKey,
    tuning: Tuning,
    pub bodies: BTreeMap<Txid, Arc<Transaction>>,
    locked: BTreeMap<(Epoch, OutPoint), Txid>,
    promises: Promises,
    /// Voters with a durable vote, including this node.
    voters: BTreeMap<(Epoch, Txid), [BTreeSet<PublicKey>; 2]>,
    block_votes: BTreeMap<Slot, Option<BlockHash>>,
    proofs: BTreeSet<(Height, Round, BlockHash)>,
    proposals: BTreeMap<(Height, Round), (BlockHash, Option<Round>)>,
    height: Height,
    pub epochs: Epochs,
    /// Unanswered requests and callers, with the number of opinions expected for queries.
    waiting: BTreeMap<u64, Option<usize>>,
    verdicts: BTreeSet<u64>,
    /// Transactions committed since the last start.
    committed: BTreeSet<Txid>,
    /// The spender of each id coin that a durable block has used.
    pub used_ids: BTreeMap<OutPoint, Txid>,
}

/// The node's Commit votes and its prevoted uncertified transactions, which must never
/// conflict (B-11).
#[derive(Default)]
struct Promises {
    committed: BTreeMap<OutPoint, Txid>,
    promised: BTreeMap<OutPoint, Txid>,
    /// Payments with a Commit vote of this epoch that a block has closed, by spending one of their inputs.
    /// Compacting the log writes that vote again, which does not reopen them.
    closed: BTreeSet<Txid>,
}

impl Promises {
    fn note(&mut self, record: &Record) {
        match record {
            Record::Committing { payments, .. } => {
                let open = payments.iter().filter(|(txid, _)| !self.closed.contains(txid));
                for (txid, input) in open.flat_map(|(txid, inputs)| inputs.iter().map(move |input| (txid, input))) {
                    let promised = self.promised.get(input).unwrap_or(txid);
                    assert_eq!(promised, txid, "a Commit vote against a block that was prevoted (B-11)");
                    let first = self.committed.insert(*input, *txid).unwrap_or(*txid);
                    assert_eq!(first, *txid, "a Commit vote for two spends of {input} (F-7)");
                }
            }
            Record::Promised(_, promises) => {
                for (input, txid) in promises {
                    let committed = self.committed.get(input).unwrap_or(txid);
                    assert_eq!(committed, txid, "a block was prevoted against a Commit vote (B-11)");
                    self.promised.insert(*input, *txid);
                }
            }
            Record::Block(block) => {
                self.promised.clear();
                for input in block.block.transactions.iter().flat_map(|transaction| transaction.body.outpoints()) {
                    // Payments that lost to a block are no longer binding.
                    if let Some(loser) = self.committed.get(input).copied() {
                        self.committed.retain(|_, txid| *txid != loser);
                        self.closed.insert(loser);
                    }
                }
                if block.block.closing.closes() {
                    self.committed.clear();
                    self.closed.clear();
                }
            }
            _ => {}
        }
    }
}

const fn at(phase: Phase) -> usize {
    match phase {
        Phase::Prepare => 0,
        Phase::Commit => 1,
    }
}

impl Checks {
    pub fn new(key: PublicKey, tuning: Tuning) -> Self {
        Self {
            key,
            tuning,
            bodies: BTreeMap::new(),
            locked: BTreeMap::new(),
            promises: Promises::default(),
            voters: BTreeMap::new(),
            block_votes: BTreeMap::new(),
            proofs: BTreeSet::new(),
            proposals: BTreeMap::new(),
            height: Height(0),
            epochs: Epochs::new(key),
            waiting: BTreeMap::new(),
            verdicts: BTreeSet::new(),
            committed: BTreeSet::new(),
            used_ids: BTreeMap::new(),
        }
    }

    /// Expects a reply, with this many opinions if it is to a query.
    pub fn wait(&mut self, tag: u64, opinions: Option<usize>) {
        self.waiting.insert(tag, opinions);
    }

    /// Expects a verdict on a gossip message (N-13).
    pub fn wait_for_verdict(&mut self, tag: u64) {
        self.verdicts.insert(tag);
    }

    /// Clears expected replies and reported events after a crash.
    pub fn died(&mut self) {
        self.waiting.clear();
        self.verdicts.clear();
        self.committed.clear();
    }

    /// Checks that every request was answered by the end of the turn.
    pub fn nobody_waits(&self) {
        assert!(self.waiting.is_empty(), "no reply to {:?}", self.waiting);
        assert!(self.verdicts.is_empty(), "no verdict for {:?} (N-13)", self.verdicts);
    }

    /// Checks the records of one turn, which must follow those they depend on (D-12).
    pub fn durable(&mut self, records: &[Record]) {
        self.epochs.durable(records);
        records.iter().for_each(|record| self.promises.note(record));
        for record in records {
            match record {
                Record::Transaction(body) => drop(self.bodies.insert(body.txid(), Arc::clone(body))),
                Record::Locked { epoch, locks } => locks.iter().for_each(|lock| self.lock(*epoch, *lock)),
                Record::Prevotes(height, round, block, proof) => self.proof(*height, *round, *block, proof),
                Record::Votes(batch) => self.count(batch),
                Record::Block(block) => block.block.transactions.iter().for_each(|payment| self.use_ids(payment)),
                _ => {}
            }
        }
        for record in records {
            match record {
                Record::Votes(batch) if batch.voter == self.key => self.own_votes(batch),
                Record::BlockVote(vote, _) => self.own_block_vote(vote),
                Record::Proposal(proposal) if proposal.proposer == self.key => self.own_proposal(proposal),
                _ => {}
            }
        }
    }

    /// F-1: an outpoint is locked to one transaction within an epoch.
    fn lock(&mut self, epoch: Epoch, (outpoint, txid): (OutPoint, Txid)) {
        let first = *self.locked.entry((epoch, outpoint)).or_insert(txid);
        assert_eq!(first, txid, "{outpoint} is locked a second time (F-1)");
    }

    /// L-14: the chain has one spend of an id coin.
    fn use_ids(&mut self, payment: &Transaction) {
        for coin in payment.body.outpoints().filter(|input| input.is_id()) {
            let first = *self.used_ids.entry(*coin).or_insert_with(|| payment.txid());
            assert_eq!(first, payment.txid(), "{coin} is used a second time (L-14)");
        }
    }

    fn proof(&mut self, height: Height, round: Round, block: BlockHash, proof: &[CommitSignature]) {
        let epoch = self.epochs.of_height(height);
        let members = self.epochs.set(epoch);
        let voters: BTreeSet<PublicKey> =
            proof.iter().filter_map(|entry| members.at(entry.validator)).map(|member| member.key).collect();
        if self.epochs.is_quorum(epoch, voters.iter()) {
            self.proofs.insert((height, round, block));
        }
    }

    fn count(&mut self, batch: &VoteBatch) {
        for (phase, txid) in &batch.votes {
            let phases = self.voters.entry((batch.epoch, *txid)).or_default();
            phases[at(*phase)].insert(batch.voter);
        }
    }

    /// Checks that a Prepare vote has its locks (F-1), and a Commit vote a durable
    /// certificate (F-4).
    fn own_votes(&self, batch: &VoteBatch) {
        for (phase, txid) in &batch.votes {
            match phase {
                Phase::Prepare => {
                    let body = self.bodies.get(txid).expect("a vote is for something known");
                    for input in body.body.outpoints() {
                        let lock = self.locked.get(&(batch.epoch, *input));
                        assert_eq!(lock, Some(txid), "prepared without a lock on {input} (F-1)");
                    }
                }
                Phase::Commit => {
                    let prepared = &self.voters[&(batch.epoch, *txid)][at(Phase::Prepare)];
                    assert!(
                        self.epochs.is_quorum(batch.epoch, prepared.iter()),
                        "committed {txid} without a certificate (F-4)"
                    );
                }
            }
        }
    }

    /// Checks for one vote per round and phase, and that a precommit's basis is
    /// durable.
    fn own_block_vote(&mut self, vote: &BlockVote) {
        assert_eq!(vote.voter, self.key);
        let slot = (vote.height, vote.round, vote.phase);
        let first = *self.block_votes.entry(slot).or_insert(vote.block);
        assert_eq!(first, vote.block, "a second vote in {slot:?} (R-18)");
        if let (BlockPhase::Precommit, Some(block)) = (vote.phase, vote.block) {
            let proof = (vote.height, vote.round, block);
            assert!(self.proofs.contains(&proof), "a precommit without durable prevotes: {proof:?} (R-9)");
        }
    }

    /// one proposal in each round.
    fn own_proposal(&mut self, proposal: &Proposal) {
        let header = &proposal.block.header;
        let said = (header.hash(), proposal.valid_round);
        let first = *self.proposals.entry((header.height, proposal.round)).or_insert(said);
        assert_eq!(first, said, "a second proposal at {} in round {} (R-9)", header.height, proposal.round);
    }

    /// Checks the effects released by a commit.
    pub fn effects(&mut self, effects: &[Effect]) {
        assert!(effects.len() <= EFFECTS_MAX, "{} effects in a turn", effects.len());
        for effect in effects {
            match effect {
                Effect::PublishVote(Vote::Finality(batch)) => self.said_votes(batch),
                Effect::PublishVote(Vote::Seal(seal)) => self.epochs.said(seal),
                Effect::PublishVote(Vote::Block(vote)) if vote.voter == self.key => {
                    let durable = self.block_votes.get(&(vote.height, vote.round, vote.phase));
                    assert_eq!(durable, Some(&vote.block), "a block vote that is not durable (D-1)");
                }
                Effect::PublishProposal(proposal) if proposal.proposer == self.key => {
                    let header = &proposal.block.header;
                    let durable = self.proposals.get(&(header.height, proposal.round));
                    assert_eq!(durable, Some(&(header.hash(), proposal.valid_round)), "not durable (D-1)");
                }
                Effect::Respond(tag, response) => {
                    let opinions =
                        if let Response::Query(answer) = response { Some(answer.opinions.len()) } else { None };
                    self.reply(*tag, opinions);
                }
                Effect::Admission(tag, _) => self.reply(*tag, None),
                Effect::Verdict(tag, _) => assert!(self.verdicts.remove(&tag.0), "a second verdict for {tag:?}"),
                Effect::Request(_, _, request) => asked_within_bounds(request),
                Effect::Event(Event::Status { txid, status, .. }) => self.status(*txid, status),
                Effect::Event(Event::Evidence(evidence)) => {
                    assert_eq!(evidence.verify(&network().hash), Ok(()), "evidence that proves nothing (X-1)");
                    assert_ne!(evidence.offender(), self.key, "evidence against an honest node (X-2)");
                }
                _ => {}
            }
        }
    }

    /// Checks that sent votes are durable (D-1).
    fn said_votes(&self, batch: &VoteBatch) {
        assert!(batch.has_valid_form(), "F-2");
        for (phase, txid) in &batch.votes {
            let phases = self.voters.get(&(batch.epoch, *txid));
            let durable = phases.is_some_and(|phases| phases[at(*phase)].contains(&batch.voter));
            assert!(durable, "a vote for {txid} that is not durable (D-1)");
        }
    }

    fn reply(&mut self, tag: ReplyTag, opinions: Option<usize>) {
        let asked = self.waiting.remove(&tag.0);
        assert_eq!(asked, Some(opinions), "a second reply, or one to another question (S-1)");
    }

    /// Checks that a committed transaction stays committed.
    fn status(&mut self, txid: Txid, status: &Status) {
        match status {
            Status::Committed(_) => drop(self.committed.insert(txid)),
            other => assert!(!self.committed.contains(&txid), "{txid} is committed, then {other:?}"),
        }
    }

    /// Checks that a decided block is the next one, and that only its reward creates
    /// money (B-5, B-6).
    pub fn block(&mut self, delta: &BlockDelta, total: Option<Amount>) {
        let state = &delta.state;
        let genesis = &network().genesis;
        let minted_max = genesis.params.block_reward_units * state.height.0;
        assert!(state.supply.units() <= network().state.supply.units() + minted_max);
        if state.height > self.height {
            self.height = state.height;
        }
        let total = total.and_then(|total| total.checked_add(state.rewards_due()));
        assert!(total.is_some_and(|total| total >= state.supply), "money is missing");
    }

    /// Checks the limits on orphans (P-2) and the pool (P-5).
    pub fn gauges(&self, gauges: &Gauges) {
        let unfinished = gauges.pool_transactions - gauges.pool_final;
        assert!(unfinished <= self.tuning.pool_transactions_max, "P-5: {gauges:?}");
        assert!(gauges.pool_bytes <= self.tuning.pool_bytes_max, "P-5: {gauges:?}");
        assert!(gauges.orphans <= ORPHANS_MAX, "P-2: {gauges:?}");
        assert!(gauges.height >= self.height.0, "the chain never goes back");
    }
}

/// Checks the size limits of queries (S-1) and other requests (N-5).
fn asked_within_bounds(request: &Request) {
    let (len, max) = match request {
        Request::Query(query) => (query.txids.len(), QUERY_TXIDS_MAX),
        Request::Transactions(txids) => (txids.len(), REQUEST_TRANSACTIONS_MAX),
        Request::Certificates(txids) => (txids.len(), REQUEST_CERTIFICATES_MAX),
        Request::Blocks(wanted) => (usize::try_from(wanted.count).unwrap_or(usize::MAX), REQUEST_BLOCKS_MAX),
        Request::Status(_) => return,
        Request::Snapshot(_) => panic!("the engine asks for no snapshots"),
    };
    assert!((1..=max).contains(&len), "{len} in one request");
}
