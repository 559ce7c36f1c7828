//! One engine among four equally weighted validators. The test plays the other three.

use std::cell::Cell;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::bitmap::Bitmap;
use timecoin_protocol::block::{BlockPhase, BlockVote, Commit, CommitSignature, Evidence, Proposal};
use timecoin_protocol::engine::{
    Cause, Config, Effect, Engine, GossipTag, Input, MemoryLedger, Past, PeerTag, Record, ReplyTag, RequestId, Source,
    Tuning,
};
use timecoin_protocol::finality::{Phase, Seal, VoteBatch};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::keys::{SecretKey, Verified};
use timecoin_protocol::ledger::{BlockParts, ChainState, build_block};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_protocol::validator::{Epoch, Height, Round, Validator, ValidatorIndex, ValidatorSet, Weight};
use timecoin_protocol::wire::{Answer, Opinion, Request, Response, StatusRequest, StatusResponse, Vote};
use timecoin_testkit::{Host, Network, bond, compact, devnet, genesis_output, heard, key, select};

pub const COIN: u64 = 1_000_000_000;
pub const FEE: u64 = 20_000;
pub const COINS: usize = 80;
pub const VALIDATORS: usize = 4;
thread_local! {
    /// Blocks per epoch, by default too many to reach its end. Thread-local, so each test has its
    /// own.
    pub static EPOCH_BLOCKS: Cell<u64> = const { Cell::new(1_000) };
    /// Transfer bytes credited to the first epoch before its first block (L-11).
    pub static EPOCH_BYTES: Cell<u64> = const { Cell::new(0) };
    /// The kind of the network.
    pub static KIND: Cell<NetworkKind> = const { Cell::new(NetworkKind::Devnet) };
    /// The rule set with which the network begins.
    pub static RULES: Cell<RuleSet> = const { Cell::new(RuleSet::FIRST) };
    /// Selects the network, and with it the proposer schedule (V-3).
    static NETWORK: Cell<u64> = const { Cell::new(0) };
}

pub fn wallet(n: usize) -> SecretKey {
    key(2, n)
}

/// Validator keys, in the order of the set.
pub fn keys() -> Vec<SecretKey> {
    let mut keys: Vec<_> = (1..=4_u8).map(|n| SecretKey::from_seed(&[0x40 + n; 32])).collect();
    keys.sort_by_key(SecretKey::public);
    keys
}

/// Returns the round 0 proposer at a height of the first epoch.
pub fn turn(height: u64) -> usize {
    turn_in(height, 0)
}

/// Returns the proposer at a height and round of the first epoch.
pub fn turn_in(height: u64, round: u32) -> usize {
    let network = network();
    let turns = network.state.proposer_schedule(Height(height));
    network.position(&network.state.validators.proposer(turns, Round(round)).unwrap().key).unwrap()
}

pub fn genesis() -> Genesis {
    let bonds = keys().into_iter().map(|key| bond(key.public(), 100_000_000_000));
    let coins = (0..COINS).map(|n| timecoin_testkit::coin(&wallet(n).public(), COIN));
    let genesis = devnet(&format!("engine tests {}", NETWORK.get()), EPOCH_BLOCKS.get(), bonds.chain(coins));
    let mut genesis = Genesis { network: KIND.get(), ..genesis };
    genesis.begin_with(RULES.get());
    genesis
}

fn network() -> Network {
    let mut network = Network::new(genesis(), keys());
    network.state.epoch_bytes = EPOCH_BYTES.get();
    network
}

/// Genesis coin `n`, of `wallet(n)`.
pub fn coin(n: usize) -> OutPoint {
    genesis_output(&genesis().hash(), VALIDATORS + n)
}

/// Returns a payment of `wallet(owner)` that leaves `fee`.
pub fn spend(owner: usize, input: OutPoint, amount: u64, fee: u64, memo: &str) -> Transaction {
    let owner = wallet(owner);
    let output = timecoin_testkit::coin(&owner.public(), amount - fee);
    timecoin_testkit::spend([(input, amount)], [output], memo, &[&owner], &genesis().hash())
}

/// Returns a spend of coin `n`. Different memos yield conflicting spends.
pub fn payment(n: usize, memo: &str) -> Transaction {
    spend(n, coin(n), COIN, FEE, memo)
}

/// Returns a spend of the only output of `parent`, a payment of `wallet(n)`.
pub fn child(n: usize, parent: &Transaction) -> Transaction {
    spend(n, OutPoint { txid: parent.txid(), index: 0 }, parent.body.outputs[0].amount.units(), FEE, "")
}

/// Returns a validator that satisfies `fits`, switching networks until one does. Earlier signatures
/// may then be invalid.
pub fn node_that(fits: impl Fn(usize) -> bool) -> Node {
    let networks = (0..).inspect(|network| NETWORK.set(*network));
    Node::new(networks.filter_map(|_| (0..VALIDATORS).find(|me| fits(*me))).next().unwrap())
}

pub struct Node {
    pub me: usize,
    host: Host<MemoryLedger>,
    /// The commit of the tip, for building the next block.
    pub last_commit: Option<Commit>,
    /// Evidence that the others include in the next closing block.
    pub evidence: Vec<Evidence>,
    tuning: Tuning,
    tags: u64,
}

impl Deref for Node {
    type Target = Host<MemoryLedger>;

    fn deref(&self) -> &Self::Target {
        &self.host
    }
}

impl DerefMut for Node {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.host
    }
}

impl Node {
    /// Validator `me`, started 100 ms after genesis.
    pub fn new(me: usize) -> Self {
        Self::tuned(me, Tuning::default())
    }

    pub fn tuned(me: usize, tuning: Tuning) -> Self {
        let network = network();
        let engine = network.engine(&network.validators[me], tuning.clone(), Past::default());
        let mut host = Host::new(engine, network.start());
        host.start().unwrap();
        Self { me, host, last_commit: None, evidence: Vec::new(), tuning, tags: 0 }
    }

    /// Validator `me`, whose ledger has lost an output of genesis.
    pub fn with_damaged_ledger(me: usize, lost: &OutPoint) -> Self {
        let ledger = MemoryLedger::new(genesis().utxos().filter(|(outpoint, _)| outpoint != lost));
        Self::upon(me, network().state, ledger)
    }

    /// Validator `me` of a set that also has this many absent seats (V-7).
    pub fn with_seats(me: usize, seats: u8) -> Self {
        let mut state = network().state;
        let founder = state.validators.members()[0];
        let seat = |n| Validator { key: SecretKey::from_seed(&[n; 32]).public(), weight: Weight::SEAT, ..founder };
        let members = state.validators.members().iter().copied().chain((200..200 + seats).map(seat));
        state.validators = Arc::new(ValidatorSet::new(members.collect()));
        Self::upon(me, state, MemoryLedger::new(genesis().utxos()))
    }

    /// Validator `me` with a state, and without the blocks that led to it.
    pub fn upon(me: usize, state: ChainState, ledger: MemoryLedger) -> Self {
        let network = network();
        let config = Config {
            genesis: Arc::clone(&network.genesis),
            key: Some(network.validators[me].clone()),
            tuning: Tuning::default(),
            past: Past::default(),
            seed: [7; 32],
        };
        let mut node = Self::new(me);
        node.host = Host::new(Engine::new(config, state, None, ledger), network.start());
        node.host.start().unwrap();
        node
    }

    /// Restarts from the journal and returns the first effects.
    pub fn restart(&mut self) -> Vec<Effect> {
        self.restart_with(Past::default())
    }

    /// Restarts with the given state of the vote history.
    pub fn restart_with(&mut self, past: Past) -> Vec<Effect> {
        let fresh = network().engine(&keys()[self.me], self.tuning.clone(), past);
        self.host.restart(fresh).unwrap()
    }

    /// Restarts with the journal but without its blocks. Returns the records that are set aside.
    pub fn restart_without_blocks(&mut self) -> Vec<Record> {
        let past = Past { doubt: Some(Cause::NewerThanBlocks), asks_quorum: true, ..Past::default() };
        let fresh = network().engine(&keys()[self.me], self.tuning.clone(), past);
        self.host.restart_without_blocks(fresh).unwrap();
        self.engine.live_records()
    }

    pub fn turn(&mut self, inputs: Vec<Input>) -> Vec<Effect> {
        self.host.turn(inputs).unwrap()
    }

    /// Advances time, running a turn at each deadline.
    pub fn pass_ms(&mut self, millis: u64) -> Vec<Effect> {
        let end = self.now.plus_ms(millis);
        let mut effects = Vec::new();
        for _ in 0..10_000 {
            match self.engine.deadline() {
                Some(at) if at <= end => self.now = self.now.max(at),
                _ => {
                    self.now = end;
                    effects.extend(self.turn(vec![Input::Wake]));
                    return effects;
                }
            }
            effects.extend(self.turn(vec![Input::Wake]));
        }
        panic!("the engine never sleeps: its deadline is {:?}, now is {:?}", self.engine.deadline(), self.now);
    }

    /// Advances to the start of the first height.
    pub fn begin_height(&mut self) -> Vec<Effect> {
        self.pass_ms(900)
    }

    /// Advances to just after the next block is due.
    pub fn pass_to_block(&mut self) -> Vec<Effect> {
        let due_ms = self.engine.chain_state().next_due_ms(&genesis().params);
        self.pass_ms((due_ms + 100).saturating_sub(self.now.millis()))
    }

    pub fn gossip(&mut self, transactions: &[Transaction]) -> Vec<Effect> {
        self.tags += 1;
        let bodies = transactions.iter().cloned().map(Verified::assume_verified).collect();
        self.turn(vec![Input::Transactions(Source::Gossip(PeerTag(9), GossipTag(self.tags)), bodies)])
    }

    pub fn submit(&mut self, transaction: &Transaction) -> Vec<Effect> {
        self.tags += 1;
        let source = Source::Local(ReplyTag(self.tags));
        self.turn(vec![Input::Transactions(source, vec![Verified::assume_verified(transaction.clone())])])
    }

    pub fn ask(&mut self, request: Request) -> (Option<Response>, Vec<Effect>) {
        self.tags += 1;
        let mut effects = self.turn(vec![Input::Asked(PeerTag(8), ReplyTag(self.tags), request)]);
        let at = effects.iter().position(|effect| matches!(effect, Effect::Respond(..)));
        let reply = at.map(|at| effects.remove(at)).and_then(|effect| match effect {
            Effect::Respond(_, response) => Some(response),
            _ => None,
        });
        (reply, effects)
    }

    pub fn opinion(&mut self, txid: Txid) -> Opinion {
        let query = timecoin_protocol::wire::Query { epoch: Epoch(0), txids: vec![txid] };
        match self.ask(Request::Query(Arc::new(query))).0 {
            Some(Response::Query(answer)) => answer.opinions[0],
            other => panic!("{other:?}"),
        }
    }

    pub fn status(&mut self, round: u32) -> StatusResponse {
        let tip = self.engine.chain_state().height;
        match self
            .ask(Request::Status(StatusRequest {
                tip,
                round: Round(round),
                seals: Bitmap::default(),
                evidence: Bitmap::default(),
                voter: None,
            }))
            .0
        {
            Some(Response::Status(status)) => status,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the other validators.
    pub fn others(&self) -> Vec<usize> {
        (0..VALIDATORS).filter(|index| *index != self.me).collect()
    }

    /// Delivers votes from the validators in `who`.
    pub fn votes(&mut self, phase: Phase, txids: &[Txid], who: &[usize]) -> Vec<Effect> {
        let epoch = self.engine.chain_state().epoch;
        let votes = who.iter().map(|index| {
            let batch = VoteBatch::sign(epoch, phase.votes(txids), &keys()[*index], &genesis().hash());
            heard(PeerTag(9), Vote::Finality(Arc::new(batch)))
        });
        self.turn(votes.collect())
    }

    pub fn block_votes(
        &mut self,
        round: u32,
        phase: BlockPhase,
        block: Option<BlockHash>,
        who: &[usize],
    ) -> Vec<Effect> {
        let (epoch, height) = (self.engine.chain_state().epoch, self.engine.chain_state().height.next());
        let votes = who.iter().map(|index| {
            let vote = block_vote_in(epoch, height, round, phase, block, *index);
            heard(PeerTag(9), Vote::Block(vote))
        });
        self.turn(votes.collect())
    }

    pub fn propose(&mut self, proposal: Proposal) -> Vec<Effect> {
        self.turn(vec![Input::Proposal(PeerTag(9), Box::new(Verified::assume_verified(proposal)))])
    }

    /// Returns a proposal by the proposer of `round` that extends this node's chain.
    pub fn proposal(&mut self, round: u32, transactions: &[Transaction], commit: Option<Commit>) -> Proposal {
        self.closing_proposal(round, transactions, commit, &[])
    }

    /// Returns a proposal with seals.
    pub fn closing_proposal(
        &mut self,
        round: u32,
        transactions: &[Transaction],
        commit: Option<Commit>,
        seals: &[Arc<Seal>],
    ) -> Proposal {
        let proposer = keys().remove(self.proposer(round));
        let state = self.engine.chain_state().clone();
        let time_ms = self.now.millis();
        let bodies: Vec<_> = transactions.iter().cloned().map(Arc::new).collect();
        let params = genesis().params;
        let evidence: Vec<_> = self.evidence.iter().cloned().map(Arc::new).collect();
        let parts = BlockParts { parent_commit: commit, transactions: &bodies, seals, evidence: &evidence };
        let ledger = self.engine.ledger_mut().clone();
        let (block, _) = build_block(&state, &params, &ledger, time_ms, proposer.public(), parts, state.rules).unwrap();
        Proposal::sign(Round(round), None, compact(block), &proposer, &genesis().hash())
    }

    /// Returns the proposer of `round` at the current height.
    pub fn proposer(&self, round: u32) -> usize {
        let key = self.engine.chain_state().proposer(Round(round)).unwrap().key;
        keys().iter().position(|own| own.public() == key).unwrap()
    }

    /// Delivers current-epoch seals from the validators in `who`.
    pub fn seals(&mut self, txids: &[Txid], who: &[usize]) -> Vec<Effect> {
        let epoch = self.engine.chain_state().epoch;
        let seals = who.iter().map(|index| {
            let seal = Seal::sign(epoch, txids.to_vec(), &keys()[*index], &genesis().hash());
            heard(PeerTag(9), Vote::Seal(seal))
        });
        self.turn(seals.collect())
    }

    /// Decides the current height in round 0, and returns the node's effects. Uses the node's own
    /// block on its turn, and otherwise one with `transactions` and `seals`.
    pub fn decide(&mut self, transactions: &[Transaction], seals: &[Arc<Seal>]) -> Vec<Effect> {
        let (epoch, height) = (self.engine.chain_state().epoch, self.engine.chain_state().height.next());
        let mut effects = Vec::new();
        let proposal = if self.proposer(0) == self.me {
            // The node may have proposed when the last seal arrived.
            let held = self.status(0).proposals;
            effects.extend(if held.is_empty() { self.pass_to_block() } else { Vec::new() });
            held.into_iter().next().or_else(|| proposals_of(&effects).first().map(|own| own.as_ref().clone())).unwrap()
        } else {
            if seals.is_empty() {
                effects.extend(self.pass_to_block());
            }
            let proposal = self.closing_proposal(0, transactions, self.last_commit.clone(), seals);
            effects.extend(self.propose(proposal.clone()));
            proposal
        };
        let (hash, others) = (proposal.block.header.hash(), self.others());
        effects.extend(self.block_votes(0, BlockPhase::Prevote, Some(hash), &others));
        effects.extend(self.block_votes(0, BlockPhase::Precommit, Some(hash), &others));
        assert_eq!(self.engine.chain_state().hash, hash, "height {height} is decided");
        self.last_commit = Some(commit_in(epoch, height, 0, hash, &others));
        effects
    }

    /// Decides empty blocks until the last block is at `height`.
    pub fn grow_to(&mut self, height: u64) -> Vec<Effect> {
        let mut effects = Vec::new();
        while self.engine.chain_state().height.0 < height {
            effects.extend(self.decide(&[], &[]));
        }
        effects
    }

    /// Answers every query in `effects`, and in immediately following polls, with `opinion`.
    pub fn answer(&mut self, effects: &[Effect], opinion: impl Fn(&Txid) -> Opinion) -> Vec<Effect> {
        let mut answered = Vec::new();
        for (id, request) in requests(effects) {
            if let Request::Query(query) = request {
                let opinions = query.txids.iter().map(&opinion).collect();
                answered.extend(self.turn(vec![Input::Answered(
                    id,
                    PeerTag(9),
                    Verified::assume_verified(Response::Query(Answer { opinions })),
                )]));
            }
        }
        answered
    }
}

pub fn block_vote(height: Height, round: u32, phase: BlockPhase, block: Option<BlockHash>, who: usize) -> BlockVote {
    block_vote_in(Epoch(0), height, round, phase, block, who)
}

pub fn block_vote_in(
    epoch: Epoch,
    height: Height,
    round: u32,
    phase: BlockPhase,
    block: Option<BlockHash>,
    who: usize,
) -> BlockVote {
    BlockVote::sign(epoch, height, Round(round), phase, block, &keys()[who], &genesis().hash())
}

/// Returns a commit of `who` for a block of epoch 0.
pub fn commit(height: Height, round: u32, block: BlockHash, who: &[usize]) -> Commit {
    commit_in(Epoch(0), height, round, block, who)
}

pub fn commit_in(epoch: Epoch, height: Height, round: u32, block: BlockHash, who: &[usize]) -> Commit {
    let signatures = who.iter().map(|index| CommitSignature {
        validator: ValidatorIndex::try_from(*index).unwrap(),
        signature: block_vote_in(epoch, height, round, BlockPhase::Precommit, Some(block), *index).signature,
    });
    Commit { height, round: Round(round), block, signatures: signatures.collect() }
}

pub fn requests(effects: &[Effect]) -> Vec<(RequestId, Request)> {
    select!(effects, Effect::Request(id, _, request) => (*id, request.clone()))
}

/// Returns the transactions that the published votes of `phase` are for.
pub fn voted(effects: &[Effect], phase: Phase) -> Vec<Txid> {
    let batches = select!(effects, Effect::PublishVote(Vote::Finality(batch)) => batch);
    batches.iter().flat_map(|batch| batch.txids(phase)).copied().collect()
}

/// Returns the published seals.
pub fn seals_of(effects: &[Effect]) -> Vec<Seal> {
    select!(effects, Effect::PublishVote(Vote::Seal(seal)) => seal.clone())
}

/// Returns the published block votes.
pub fn block_votes_of(effects: &[Effect]) -> Vec<BlockVote> {
    select!(effects, Effect::PublishVote(Vote::Block(vote)) => *vote)
}

/// Returns the published evidence.
pub fn evidence_of(effects: &[Effect]) -> Vec<Arc<Evidence>> {
    select!(effects, Effect::PublishVote(Vote::Evidence(evidence)) => Arc::clone(evidence))
}

pub fn proposals_of(effects: &[Effect]) -> Vec<Arc<Proposal>> {
    select!(effects, Effect::PublishProposal(proposal) => Arc::clone(proposal))
}
