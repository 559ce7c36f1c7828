//! The main loop, which advances time by the millisecond and records measurements.

use super::ledger::SharedLedger;
use super::liar::Liar;
use super::network::{Gossip, HEARTBEAT_MS, Happening, Transport, below};
use super::payments::{self, Submission};
use super::report::{Outcome, Percentiles, Stages};
use super::traffic::Traffic;
use super::validator::{Conduct, Validator};
use super::{ScaleError, Shape};
use crate::sim::{Scenario, workload};
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::collections::HashMap;
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::{
    Config, Destination, Effect, Event, Input, Path, PeerTag, ReplyTag, RequestId, Source, Status, Time, Tuning,
};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::keys::{PublicKey, Verified};
use timecoin_protocol::ledger::genesis_state;
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{BlocksRequest, Request, RequestKind, Response, Vote};

/// Start time of the simulated network, in milliseconds since 1970.
const START_MS: u64 = 1_700_000_000_000;
/// Delay before the first payment, in milliseconds.
const WARM_UP_MS: u64 = 1_000;
/// Block interval in milliseconds, short enough for a run to include a few blocks.
const BLOCK_INTERVAL_MS: u64 = 4_000;
/// Blocks per epoch, as on a devnet.
const EPOCH_BLOCKS: u64 = 60;
/// Time allowed after the last payment for all to be final everywhere, in milliseconds.
const SETTLE_MS: u64 = 30_000;

/// The progress of a payment.
#[derive(Debug, Default)]
struct Fate {
    /// Honest validators at which it is final.
    finals: usize,
}

/// Times since submission for uncontested payments, in milliseconds.
#[derive(Debug, Default)]
struct Times {
    at_origin: Vec<u32>,
    known: Vec<u32>,
    voted: Vec<u32>,
    prepared: Vec<u32>,
    finalized: Vec<u32>,
}

/// One run.
#[derive(Debug)]
pub(super) struct World {
    shape: Shape,
    genesis: Arc<Genesis>,
    validators: Vec<Validator>,
    by_key: HashMap<PublicKey, usize>,
    honest: usize,
    network: Transport,
    submissions: Vec<Submission>,
    by_txid: HashMap<Txid, usize>,
    fates: Vec<Fate>,
    times: Times,
    by_block: usize,
    /// The requester waiting for each reply tag.
    asked: HashMap<ReplyTag, (usize, (RequestId, RequestKind))>,
    next_tag: u64,
    blocks: Vec<Arc<CommittedBlock>>,
    now_ms: u64,
}

impl World {
    pub fn new(shape: Shape) -> Result<Self, ScaleError> {
        let mut rng = ChaCha12Rng::seed_from_u64(shape.seed);
        let (count, byzantine) = (shape.validators, shape.byzantine_count());
        let crowd = Scenario {
            weights: vec![1; count],
            payments: shape.payments(),
            epoch_blocks: EPOCH_BLOCKS,
            ..Scenario::calm(0)
        };
        let mut genesis = workload::genesis(&crowd, START_MS);
        genesis.params.block_interval_ms = BLOCK_INTERVAL_MS;
        let genesis = Arc::new(genesis);
        let mut conducts: Vec<Conduct> = (0..count).map(|_| Conduct::Honest).collect();
        // Pick the Byzantine validators by shuffling, independently of their region.
        let mut order: Vec<usize> = (0..count).collect();
        (1..count).rev().for_each(|end| order.swap(end, below(&mut rng, end + 1)));
        for (number, node) in order.iter().take(byzantine).enumerate() {
            conducts[*node] = if number < byzantine / 2 { Conduct::Silent } else { Conduct::Lying(Liar::default()) };
        }
        let (state, ledger) = (genesis_state(&genesis)?, SharedLedger::at_genesis(&genesis));
        let validators: Vec<Validator> = (0_usize..)
            .zip(conducts)
            .map(|(index, conduct)| {
                let key = timecoin_testkit::key(1, index);
                let mut seed = [0; 32];
                rng.fill_bytes(&mut seed);
                let tuning = Tuning::default();
                let config = Config {
                    genesis: Arc::clone(&genesis),
                    key: Some(key.clone()),
                    tuning,
                    past: timecoin_protocol::engine::Past::default(),
                    seed,
                };
                Validator::new(config, conduct, key, state.clone(), ledger.clone())
            })
            .collect();
        let honest: Vec<usize> = (0..count).filter(|node| validators[*node].is_honest()).collect();
        let sizes = (shape.payments(), shape.rate, byzantine > 0);
        let submissions = payments::draw(&genesis, count, sizes, &honest, &mut |limit| below(&mut rng, limit));
        let silent = validators.iter().map(Validator::is_silent).collect();
        let mut world = Self {
            network: Transport::new(silent, shape.regions, rng)?,
            by_key: (0..).zip(&validators).map(|(index, one)| (one.key.public(), index)).collect(),
            by_txid: (0..).zip(&submissions).map(|(index, one): (usize, _)| (one.txid, index)).collect(),
            fates: submissions.iter().map(|_| Fate::default()).collect(),
            honest: honest.len(),
            times: Times::default(),
            by_block: 0,
            asked: HashMap::new(),
            next_tag: 0,
            blocks: Vec::new(),
            now_ms: 0,
            shape,
            genesis,
            validators,
            submissions,
        };
        for index in 0..world.submissions.len() {
            let at = WARM_UP_MS + world.submissions[index].at_ms;
            world.network.at(at, Happening::Submit(index));
        }
        Ok(world)
    }

    const fn now(&self) -> Time {
        Time((START_MS + self.now_ms) * 1_000)
    }

    pub fn run(mut self) -> Result<Outcome, ScaleError> {
        let now = self.now();
        for node in 0..self.validators.len() {
            let effects = self.validators[node].start(now)?;
            self.perform(node, effects)?;
        }
        let last_ms = WARM_UP_MS + u64::from(self.shape.seconds) * 1_000;
        while self.now_ms < last_ms || self.missing() > 0 {
            if self.now_ms > last_ms + SETTLE_MS {
                let wanted = self.submissions.iter().filter(|one| one.rival.is_none()).count() * self.honest;
                return Err(ScaleError::NotFinal { missing: self.missing(), wanted, seconds: SETTLE_MS / 1_000 });
            }
            if self.now_ms == WARM_UP_MS {
                self.network.traffic = Traffic::default();
            }
            self.tick()?;
            self.now_ms += 1;
        }
        Ok(self.outcome())
    }

    fn tick(&mut self) -> Result<(), ScaleError> {
        while let Some(happenings) = self.network.due(self.now_ms) {
            for happening in happenings {
                self.happen(happening);
            }
        }
        if self.now_ms.is_multiple_of(HEARTBEAT_MS) {
            self.network.heartbeat();
        }
        let now = self.now();
        for node in 0..self.validators.len() {
            if self.validators[node].is_due(now) {
                let effects = self.validators[node].turn(now)?;
                self.perform(node, effects)?;
            }
        }
        Ok(())
    }

    /// Returns the number of (uncontested payment, honest validator) pairs that are not yet final.
    fn missing(&self) -> usize {
        let lone = self.submissions.iter().zip(&self.fates).filter(|(one, _)| one.rival.is_none());
        lone.map(|(_, fate)| self.honest - fate.finals).sum()
    }

    fn happen(&mut self, happening: Happening) {
        match happening {
            Happening::Spread { from, sent_ms, next, gossip } => {
                let reached = self.network.reached((from, sent_ms, next, std::rc::Rc::clone(&gossip)), self.now_ms);
                for node in reached {
                    self.validators[node].take(gossip.input(from));
                    if let Gossip::Payments(payments) = gossip.as_ref() {
                        self.lie(node, payments);
                    }
                }
            }
            Happening::Resent { from, to, gossip } => {
                self.network.learn(to, &gossip);
                self.validators[to].take(gossip.input(from));
            }
            Happening::Asked { from, to, id, request } => self.asked(from, to, id, *request),
            Happening::Answered { from, to, id, response } => {
                self.validators[to].take(Input::Answered(
                    id,
                    PeerTag(from as u64),
                    Verified::assume_verified(*response),
                ));
            }
            Happening::Failed { node, id } => self.validators[node].take(Input::Failed(id)),
            Happening::Submit(index) => {
                let one = &self.submissions[index];
                let body = Verified::assume_verified(one.transaction.clone());
                self.validators[one.node].take(Input::Transactions(Source::Local(ReplyTag(u64::MAX)), vec![body]));
            }
        }
    }

    fn lie(&mut self, node: usize, payments: &[Arc<timecoin_protocol::transaction::Transaction>]) {
        let validator = &mut self.validators[node];
        let Some(epoch) = validator.engine().map(|engine| engine.chain_state().epoch) else { return };
        let Conduct::Lying(liar) = &mut validator.conduct else { return };
        let hash = self.genesis.hash();
        let votes: Vec<Vote> =
            payments.iter().flat_map(|payment| liar.hear(payment, epoch, &validator.key, &hash)).collect();
        self.say(node, votes);
    }

    fn say(&mut self, node: usize, votes: Vec<Vote>) {
        if !votes.is_empty() {
            self.network.publish_votes(node, votes, self.now_ms);
        }
    }

    fn asked(&mut self, from: usize, to: usize, id: RequestId, request: Request) {
        let name = (id, request.kind());
        let response = match (&request, &self.validators[to].conduct) {
            (Request::Query(query), Conduct::Lying(liar)) => Response::Query(liar.answer(query)),
            (Request::Blocks(request), _) => Response::Blocks(self.blocks_of(to, *request)),
            _ => {
                self.next_tag += 1;
                let tag = ReplyTag(self.next_tag);
                self.asked.insert(tag, (from, name));
                return self.validators[to].take(Input::Asked(PeerTag(from as u64), tag, request));
            }
        };
        self.network.answer((to, from), name, response, self.now_ms);
    }

    fn blocks_of(&self, node: usize, request: BlocksRequest) -> Vec<Arc<CommittedBlock>> {
        let tip = self.validators[node].engine().map_or(Height(0), |engine| engine.chain_state().height);
        let wanted = request.from..=tip;
        let has = |block: &&Arc<CommittedBlock>| wanted.contains(&block.block.header.height);
        self.blocks.iter().filter(has).take(request.count as usize).cloned().collect()
    }

    /// Performs a node's effects.
    fn perform(&mut self, node: usize, effects: Vec<Effect>) -> Result<(), ScaleError> {
        let mut votes = Vec::new();
        for effect in effects {
            match effect {
                Effect::PublishTransactions(payments) => {
                    self.network.publish(node, Gossip::Payments(payments), self.now_ms);
                }
                Effect::PublishVote(vote) => {
                    self.note_vote(node, &vote);
                    votes.push(vote);
                }
                Effect::PublishProposal(proposal) => {
                    self.network.publish(node, Gossip::Proposal(proposal), self.now_ms);
                }
                Effect::Request(id, to, request) => {
                    let to = match to {
                        Destination::Validator(key) => self.by_key.get(&key).copied(),
                        Destination::Peer(peer) => usize::try_from(peer.0).ok(),
                        Destination::Any => (self.validators.len() > 1).then(|| self.network.anybody_but(node)),
                    };
                    self.network.request((node, to), id, request, self.now_ms);
                }
                Effect::Respond(tag, response) => self.respond(node, tag, response),
                Effect::Event(event) if self.validators[node].is_honest() => self.note(node, event)?,
                Effect::Admission(..) | Effect::Verdict(..) | Effect::Penalty(..) | Effect::Event(_) => {}
            }
        }
        self.say(node, votes);
        Ok(())
    }

    fn respond(&mut self, node: usize, tag: ReplyTag, response: Response) {
        if let Some((asker, name)) = self.asked.remove(&tag) {
            self.network.answer((node, asker), name, response, self.now_ms);
        }
    }

    fn note_vote(&mut self, node: usize, vote: &Vote) {
        if let Vote::Finality(batch) = vote
            && self.validators[node].is_honest()
        {
            for txid in batch.txids(Phase::Prepare) {
                if let Some((_, ms)) = self.since(txid) {
                    self.times.voted.push(ms);
                }
            }
        }
    }

    /// Returns the index of an uncontested payment and the time since its submission.
    fn since(&self, txid: &Txid) -> Option<(usize, u32)> {
        let index = *self.by_txid.get(txid)?;
        let one = self.submissions.get(index).filter(|one| one.rival.is_none())?;
        Some((index, u32::try_from(self.now_ms - WARM_UP_MS - one.at_ms).unwrap_or(u32::MAX)))
    }

    /// Records an event from an honest validator.
    fn note(&mut self, node: usize, event: Event) -> Result<(), ScaleError> {
        match event {
            Event::Admitted { admitted, .. } => {
                if let Some((_, ms)) = self.since(&admitted.txid) {
                    self.times.known.push(ms);
                }
            }
            Event::Status { txid, status: Status::Prepared, .. } => {
                if let Some((_, ms)) = self.since(&txid) {
                    self.times.prepared.push(ms);
                }
            }
            Event::Status { txid, status: Status::Final(path), .. } => self.note_final(node, &txid, path)?,
            Event::Block { block, .. } => self.note_block(block)?,
            _ => {}
        }
        Ok(())
    }

    fn note_final(&mut self, node: usize, txid: &Txid, path: Path) -> Result<(), ScaleError> {
        let Some(index) = self.by_txid.get(txid).copied() else { return Ok(()) };
        self.fates[index].finals += 1;
        self.by_block += usize::from(matches!(path, Path::Block(_)));
        if let Some(rival) = self.submissions[index].rival
            && self.fates[rival].finals > 0
        {
            return Err(ScaleError::Conflict(*txid, self.submissions[rival].txid));
        }
        if let Some((_, ms)) = self.since(txid) {
            self.times.finalized.push(ms);
            if self.submissions[index].node == node {
                self.times.at_origin.push(ms);
            }
        }
        Ok(())
    }

    fn note_block(&mut self, block: Arc<CommittedBlock>) -> Result<(), ScaleError> {
        let hash = |block: &CommittedBlock| -> BlockHash { block.block.header.hash() };
        let height = block.block.header.height;
        match self.blocks.iter().find(|known| known.block.header.height == height) {
            Some(known) if hash(known) != hash(&block) => Err(ScaleError::Fork(height)),
            Some(_) => Ok(()),
            None => {
                self.blocks.push(block);
                Ok(())
            }
        }
    }

    fn outcome(self) -> Outcome {
        let silent = self.validators.iter().filter(|one| one.is_silent()).count();
        let pairs = self.submissions.iter().zip(&self.fates).filter(|(one, _)| one.rival.is_some());
        Outcome {
            silent,
            lying: self.validators.len() - silent - self.honest,
            payments: self.submissions.len(),
            double_spends: pairs.clone().count() / 2,
            double_spends_settled: pairs.filter(|(_, fate)| fate.finals == self.honest).count(),
            finality: Percentiles::of(self.times.at_origin),
            stages: Stages {
                known: Percentiles::of(self.times.known),
                voted: Percentiles::of(self.times.voted),
                prepared: Percentiles::of(self.times.prepared),
                finalized: Percentiles::of(self.times.finalized),
            },
            by_block: self.by_block,
            blocks: self.blocks.len() as u64,
            length_ms: self.now_ms - WARM_UP_MS,
            traffic: self.network.traffic,
            shape: self.shape,
        }
    }
}
