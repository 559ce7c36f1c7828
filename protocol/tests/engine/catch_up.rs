//! Tests of catching up from several peers, some of them slow or lying (N-21, N-22, N-45, B-3).

use crate::engine::support::{EPOCH_BLOCKS, Node, genesis, keys};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};
use timecoin_protocol::block::{BlockPhase, BlockVote, Commit, CommitSignature, CommittedBlock, Header};
use timecoin_protocol::bounds::EARLY_BLOCKS_BYTES_MAX;
use timecoin_protocol::engine::{
    Destination, Effect, Input, Ledger, MemoryLedger, Offence, PeerTag, Record, RequestId, Time,
};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::ledger::{BlockParts, build_block, genesis_state};
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::{BlocksRequest, Request, Response, StatusResponse};
use timecoin_testkit::select;

type Blocks = Vec<Arc<CommittedBlock>>;

/// An epoch length that no test reaches.
const LONG_EPOCH: u64 = 1_000_000;

/// A peer that has the whole chain.
#[derive(Clone, Copy)]
struct Peer {
    /// Time that its line takes for an answer with blocks. It carries one at a time.
    takes_ms: u64,
    /// Transforms the correct response, or returns `None` to never answer.
    gives: fn(Blocks) -> Option<Blocks>,
}

const HONEST: Peer = Peer { takes_ms: 300, gives: Some };

/// Empty blocks of the first epoch. They are made once for all tests.
fn chain(blocks: usize) -> Blocks {
    static CHAIN: LazyLock<Blocks> = LazyLock::new(|| {
        EPOCH_BLOCKS.set(LONG_EPOCH);
        let (genesis, keys) = (genesis(), keys());
        let hash = genesis.hash();
        let commit = |header: &Header| {
            let (height, block) = (header.height, header.hash());
            let precommit = |(validator, key)| {
                let vote = BlockVote::sign(Epoch(0), height, Round(0), BlockPhase::Precommit, Some(block), key, &hash);
                CommitSignature { validator, signature: vote.signature }
            };
            Commit { height, round: Round(0), block, signatures: (0..3).zip(&keys).map(precommit).collect() }
        };
        let (mut state, mut ledger) = (genesis_state(&genesis).unwrap(), MemoryLedger::new(genesis.utxos()));
        let (mut parent_commit, mut chain) = (None, Vec::new());
        for _ in 0..1_500 {
            let parts = BlockParts { parent_commit, ..BlockParts::default() };
            let (block, delta) =
                build_block(&state, &genesis.params, &ledger, 0, keys[0].public(), parts, state.rules).unwrap();
            let commit = commit(&block.header);
            parent_commit = Some(commit.clone());
            ledger.push(&Arc::new(delta.clone()));
            state = delta.state;
            chain.push(Arc::new(CommittedBlock { block, commit }));
        }
        chain
    });
    CHAIN[..blocks].to_vec()
}

/// A node at genesis, among peers with a chain of empty blocks.
struct World {
    node: Node,
    chain: Blocks,
    peers: Vec<Peer>,
    /// Number of status requests so far. They rotate through the peers.
    statuses: u64,
    /// Requests for blocks that went to any peer.
    turns: u64,
    /// Responses in flight, by arrival time.
    answers: BTreeMap<(Time, RequestId), Input>,
    /// Requests for blocks, with the peer's number.
    asked: Vec<(usize, BlocksRequest)>,
    on_the_way: BTreeSet<RequestId>,
    most_on_the_way: usize,
    penalties: Vec<(PeerTag, Offence)>,
    /// Whether requests for blocks make progress until they are answered (N-14).
    has_progress: bool,
    /// The end of the last answer on each peer's line.
    line_free_at: BTreeMap<u64, Time>,
}

impl World {
    fn new(blocks: usize, peers: Vec<Peer>) -> Self {
        let chain = chain(blocks);
        EPOCH_BLOCKS.set(LONG_EPOCH);
        let mut node = Node::new(0);
        node.now = Time(chain[blocks - 1].block.header.time_ms * 1_000);
        Self {
            node,
            chain,
            peers,
            statuses: 0,
            turns: 0,
            answers: BTreeMap::new(),
            asked: Vec::new(),
            on_the_way: BTreeSet::new(),
            most_on_the_way: 0,
            penalties: Vec::new(),
            has_progress: false,
            line_free_at: BTreeMap::new(),
        }
    }

    /// Returns how long it takes until the node has the whole chain, in milliseconds.
    fn catch_up(&mut self) -> u64 {
        let (start, tip) = (self.node.now, self.chain.len() as u64);
        while self.node.engine.chain_state().height.0 < tip {
            assert!(self.node.now < start.plus_ms(100_000), "at {}", self.node.engine.chain_state().height);
            self.turn();
        }
        self.node.now.millis() - start.millis()
    }

    /// Advances to the next event.
    fn turn(&mut self) {
        let answer = self.answers.keys().next().map(|(at, _)| *at);
        let next = answer.into_iter().chain(self.node.engine.deadline()).min().unwrap();
        self.node.now = self.node.now.max(next);
        let later = self.answers.split_off(&(self.node.now, RequestId(u64::MAX)));
        let due = std::mem::replace(&mut self.answers, later);
        due.keys().for_each(|(_, id)| _ = self.on_the_way.remove(id));
        let now = self.node.now;
        for id in self.on_the_way.iter().filter(|_| self.has_progress) {
            self.node.engine.note_progress(now, *id);
        }
        for effect in self.node.turn(due.into_values().collect()) {
            match effect {
                Effect::Request(id, to, request) => self.ask(id, to, &request),
                Effect::Penalty(peer, offence) => self.penalties.push((peer, offence)),
                _ => {}
            }
        }
        self.most_on_the_way = self.most_on_the_way.max(self.on_the_way.len());
        assert!(self.node.engine.usage().all(|kept| kept.fits()));
    }

    fn ask(&mut self, id: RequestId, to: Destination, request: &Request) {
        let (peer, arrival, response) = match (request, to) {
            (Request::Blocks(request), _) => {
                // Every second request to any peer goes to the first, which plays a validator.
                let peer = match to {
                    Destination::Peer(PeerTag(peer)) => peer,
                    _ => self.anybody(),
                };
                self.on_the_way.insert(id);
                self.asked.push((peer as usize, *request));
                let (first, count) = (request.from.0 as usize - 1, request.count as usize);
                let blocks = self.chain.iter().skip(first).take(count).cloned().collect();
                let Peer { takes_ms, gives } = self.peers[peer as usize];
                let Some(blocks) = gives(blocks) else { return };
                let free_at = self.line_free_at.entry(peer).or_insert(self.node.now);
                *free_at = self.node.now.max(*free_at).plus_ms(takes_ms);
                (peer, *free_at, Response::Blocks(blocks))
            }
            (Request::Status(_), _) => {
                let peer = self.statuses % self.peers.len() as u64;
                self.statuses += 1;
                (peer, self.node.now.plus_ms(1), Response::Status(self.status()))
            }
            _ => return,
        };
        let answer = Input::Answered(id, PeerTag(peer), Verified::assume_verified(response));
        self.answers.insert((arrival, id), answer);
    }

    fn anybody(&mut self) -> u64 {
        self.turns += 1;
        if self.turns.is_multiple_of(2) { 0 } else { self.turns / 2 % self.peers.len() as u64 }
    }

    fn status(&self) -> StatusResponse {
        let last = &self.chain.last().unwrap().block.header;
        StatusResponse {
            tip: last.height,
            hash: last.hash(),
            epoch: last.epoch,
            proposals: Vec::new(),
            votes: Vec::new(),
            seals: Vec::new(),
            evidence: Vec::new(),
            batches: Vec::new(),
        }
    }

    /// Returns how often a peer was asked for blocks.
    fn asked_of(&self, peer: usize) -> usize {
        self.asked.iter().filter(|(of, _)| *of == peer).count()
    }
}

/// Regression test: a node fetched all ranges from one peer, at the speed of that peer's link.
#[test]
fn blocks_are_asked_of_several_peers_at_once_n_22() {
    let alone = World::new(1_500, vec![HONEST]).catch_up();
    let mut world = World::new(1_500, vec![HONEST; 4]);
    let together = world.catch_up();
    assert!(together * 3 < alone * 2, "{together} ms with four peers, {alone} ms with one");
    assert!((5..16 + 4).contains(&world.most_on_the_way), "{} requests at once", world.most_on_the_way);
    let asked: u64 = world.asked.iter().map(|(_, request)| u64::from(request.count).min(1_501 - request.from.0)).sum();
    assert_eq!(asked, 1_500, "no block is asked for twice");
}

#[test]
fn slow_and_lying_peers_cost_little_time_n_22() {
    let calm = World::new(1_500, vec![HONEST; 3]).catch_up();
    let uncommitted = |mut blocks: Blocks| {
        Arc::make_mut(blocks.last_mut()?).commit.signatures.truncate(2);
        Some(blocks)
    };
    let another = |mut blocks: Blocks| {
        Arc::make_mut(blocks.first_mut()?).block.header.time_ms += 1;
        Some(blocks)
    };
    let liars = [
        Peer { takes_ms: 9_000, ..HONEST },
        Peer { gives: |_| None, ..HONEST },
        Peer { gives: |_| Some(Vec::new()), ..HONEST },
        Peer { gives: uncommitted, ..HONEST },
        Peer { gives: another, ..HONEST },
    ];
    for (case, liar) in liars.into_iter().enumerate() {
        let mut world = World::new(1_500, vec![liar, HONEST, HONEST, HONEST]);
        let took = world.catch_up();
        assert!(took < calm + 2_500, "{took} ms with liar {case}, {calm} ms without");
        assert!((1..=8).contains(&world.asked_of(0)), "liar {case} was asked {} times", world.asked_of(0));
        let is_offence = case >= 3;
        assert_eq!(!world.penalties.is_empty(), is_offence, "N-17: being slow is no offence");
        let blamed = |(peer, offence): &(PeerTag, Offence)| (*peer, *offence) == (PeerTag(0), Offence::InvalidBlock);
        assert!(world.penalties.iter().all(blamed), "{:?}", world.penalties);
    }
}

/// Regression test: a block that took the line more than 10 s never arrived.
#[test]
fn an_answer_that_makes_progress_is_awaited_and_not_requested_again_n_22() {
    let mut world = World::new(8, vec![Peer { takes_ms: 70_000, ..HONEST }]);
    world.has_progress = true;
    assert!(world.catch_up() < 71_000);
    assert_eq!((world.asked.len(), world.penalties.len()), (1, 0));
}

#[test]
fn with_several_peers_a_slow_line_carries_only_one_more_copy_of_the_next_block_n_22() {
    let mut world = World::new(8, vec![Peer { takes_ms: 15_000, ..HONEST }; 7]);
    world.has_progress = true;
    assert!(world.catch_up() < 16_000);
    let counts: Vec<u32> = world.asked.iter().map(|(_, request)| request.count).collect();
    assert_eq!(counts, [8, 1]);
}

#[test]
fn a_peer_that_trickles_the_next_blocks_for_ever_is_overtaken_n_22() {
    let calm = World::new(1_500, vec![HONEST; 3]).catch_up();
    let mut world = World::new(1_500, vec![Peer { gives: |_| None, ..HONEST }, HONEST, HONEST, HONEST]);
    world.has_progress = true;
    world.turns = 2; // the first request to any peer goes to an honest one
    let took = world.catch_up();
    assert!(took < calm + 3_500, "{took} ms with it, {calm} ms without");
}

/// Only the last commit of a response is verified, but nodes that fetch from this one may verify
/// any of them.
#[test]
fn each_block_is_kept_with_a_valid_commit_whatever_the_peer_gave_b_3() {
    let careless = |mut blocks: Blocks| {
        let below = blocks.len().saturating_sub(1);
        blocks.iter_mut().take(below).for_each(|block| Arc::make_mut(block).commit.signatures.clear());
        Some(blocks)
    };
    let mut world = World::new(20, vec![Peer { gives: careless, ..HONEST }]);
    world.catch_up();
    let state = world.node.engine.chain_state().clone();
    let kept = select!(world.node.journal, Record::Block(block) => Arc::clone(block));
    assert_eq!(kept.len(), 20);
    for block in kept {
        assert_eq!(block.commit.block, block.block.header.hash());
        assert_eq!(block.commit.verify(state.epoch, &state.validators, &genesis().hash()), Ok(()));
    }
}

/// Regression test: attackers served later blocks quickly, were asked for the next block too, and
/// withheld it. The only validator with that block could not spread it, and the chain halted.
#[test]
fn strangers_who_hold_the_next_block_back_do_not_keep_it_from_a_node_n_22() {
    let later = |blocks: Blocks| Some(blocks).filter(|blocks| blocks[0].block.header.height > Height(1));
    let stranger = Peer { takes_ms: 1, gives: later };
    let mut world = World::new(1_500, std::iter::once(HONEST).chain([stranger; 60]).collect());
    world.statuses = 1; // the honest peer reports its status last
    let took = world.catch_up();
    assert!(took < 10_000, "{took} ms");
}

/// A refusal beside other requests causes no backoff, so it must not let a peer keep the next block to itself.
#[test]
fn a_fast_peer_that_refuses_only_the_next_blocks_is_overtaken_n_22() {
    let calm = World::new(1_500, vec![HONEST]).catch_up();
    let gives = |blocks: Blocks| {
        let is_withheld = blocks.iter().any(|block| block.block.header.height == Height(100));
        Some(if is_withheld { Vec::new() } else { blocks })
    };
    let took = World::new(1_500, vec![Peer { takes_ms: 20, gives }, HONEST]).catch_up();
    assert!(took < calm, "{took} ms with it, {calm} ms without");
}

#[test]
fn an_answer_to_another_question_is_an_offence_n_21() {
    let others: [fn(Blocks) -> Option<Blocks>; 2] =
        [|blocks| Some(blocks[1..].to_vec()), |blocks| Some([blocks.clone(), blocks].concat())];
    for gives in others {
        let mut world = World::new(20, vec![Peer { gives, ..HONEST }, HONEST]);
        world.catch_up();
        let is_blamed =
            |(peer, offence): &(PeerTag, Offence)| (*peer, *offence) == (PeerTag(0), Offence::InvalidAnswer);
        assert!(!world.penalties.is_empty() && world.penalties.iter().all(is_blamed), "{:?}", world.penalties);
    }
}

/// Regression test: a wrong answer beside other requests caused no backoff.
#[test]
fn a_peer_is_backed_off_after_one_wrong_answer_among_several_n_22() {
    let gives = |blocks: Blocks| {
        let is_wrong = blocks.iter().any(|block| block.block.header.height == Height(900));
        Some(blocks[usize::from(is_wrong)..].to_vec())
    };
    let mut world = World::new(1_500, vec![Peer { takes_ms: 250, gives }]);
    while world.penalties.is_empty() {
        world.turn();
    }
    assert!(world.most_on_the_way > 1);
    let asked = world.asked.len();
    let end = world.node.now.plus_ms(1_900);
    while world.node.now < end {
        assert_eq!(world.asked.len(), asked);
        world.turn();
    }
}

/// The next block never arrives, while later ones arrive one at a time.
#[test]
fn blocks_that_wait_for_those_below_them_are_bounded_n_22() {
    let one = |blocks: Blocks| {
        blocks.first().filter(|first| first.block.header.height > Height(1)).map(|first| vec![Arc::clone(first)])
    };
    let mut world = World::new(1_500, vec![Peer { takes_ms: 1, gives: one }; 4]);
    let end = world.node.now.plus_ms(1_900);
    let mut most = 0;
    while world.node.now < end {
        world.turn(); // checks the limit
        let waiting = world.node.engine.usage().find(|kept| kept.what.contains("wait for those below")).unwrap();
        most = most.max(waiting.count);
    }
    assert_eq!(world.node.engine.chain_state().height, Height(0));
    assert!(most > EARLY_BLOCKS_BYTES_MAX / 2, "{most}");
}
