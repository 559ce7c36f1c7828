//! Tests of the verifiers: what they accept, whom they penalize, and that transactions never delay
//! votes.

use crate::support::{Fixture, fixture, forged, own, stranger, transaction, validator};
use libp2p::PeerId;
use std::sync::Arc;
use std::time::Instant;
use timecoin_core::failure::Failure;
use timecoin_core::network::{Command, GossipId, Load, RequestKind};
use timecoin_core::verify::cache::CheckedSignatures;
use timecoin_core::verify::lanes::{Lane, Lanes, Limits, Portion, Taken};
use timecoin_core::verify::seen::SeenVotes;
use timecoin_core::verify::{self, DriverInput, Job, SourcePeer, VerifierOutputs, Verifiers};
use timecoin_core::view::SubmitError;
use timecoin_harness::{WAIT_TIMEOUT, within};
use timecoin_protocol::block::evidence::TwoBlockVotes;
use timecoin_protocol::block::{BlockPhase, BlockVote, Evidence};
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Input, Offence, PeerTag, RequestId, Source, Verdict};
use timecoin_protocol::finality::{Phase, VoteBatch};
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::keys::{SecretKey, SignatureCache, Signed, Verified};
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::{Announcement, Response, Topic, TransactionBatch, Vote, VoteBundle};
use tokio::sync::{mpsc, oneshot};

/// Capacity of the driver's transaction lane.
const BULK_MAX: usize = 2;

/// Running verifiers, with their input and output queues.
struct Pool {
    fixture: Fixture,
    jobs: Arc<Lanes<Job>>,
    driver: Arc<Lanes<DriverInput>>,
    outputs: Arc<VerifierOutputs>,
    commands: mpsc::Receiver<Command>,
    announcements: mpsc::Receiver<(GossipId, Verified<Announcement>)>,
    verifiers: Option<Verifiers>,
    from: SourcePeer,
    waiting: Load,
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.driver.close();
        self.verifiers.take().unwrap().stop();
    }
}

impl Pool {
    fn start() -> Self {
        let fixture = fixture();
        fixture.view.relay_needs.set_takers(1);
        let jobs = verify::queue();
        let limits = |items| Limits { items, bytes: 1 << 20 };
        let driver = Arc::new(Lanes::new(limits(64), limits(BULK_MAX)));
        let (command_sender, commands) = mpsc::channel(256);
        let (announcement_sender, announcements) = mpsc::channel(4);
        let outputs = Arc::new(VerifierOutputs {
            view: Arc::clone(&fixture.view),
            signatures: CheckedSignatures::default(),
            votes: Arc::new(SeenVotes::new(Instant::now())),
            announcements: announcement_sender,
            passed_on: Default::default(),
            commands: command_sender,
        });
        let verifiers = Verifiers::start(Arc::clone(&jobs), &outputs, &driver, &Failure::default()).unwrap();
        let from = SourcePeer { peer: PeerId::random(), tag: PeerTag(1) };
        let (verifiers, waiting) = (Some(verifiers), Load::default());
        Self { fixture, jobs, driver, outputs, commands, announcements, verifiers, from, waiting }
    }

    fn put(&self, job: Job) {
        let (lane, bytes) = (job.lane(), job.bytes());
        self.jobs.try_push(lane, job, bytes).unwrap();
    }

    fn gossip(&self, id: u64, topic: Topic, bytes: Vec<u8>) {
        self.put(Job::Gossip { id: GossipId(id), from: self.from, topic, bytes });
    }

    fn gossip_transactions(&self, id: u64, transactions: Vec<Transaction>) {
        self.gossip(id, Topic::Transactions, encode(&TransactionBatch { transactions, repeat: 0 }));
    }

    fn gossip_votes(&self, votes: Vec<Vote>) {
        self.gossip_bundle(encode(&VoteBundle { votes }));
    }

    fn gossip_bundle(&self, bytes: Vec<u8>) {
        self.put(Job::Votes { from: self.from, bytes, room: self.waiting.try_acquire(1, usize::MAX).unwrap() });
    }

    fn gossip_vote(&self, epoch: u64, key: &SecretKey) {
        self.gossip_votes(vec![self.vote(epoch, key)]);
    }

    /// Returns two prevotes of `key` in round `round` of height 1.
    fn evidence(&self, round: u32, key: &SecretKey) -> Evidence {
        let genesis = &self.fixture.view.genesis_hash;
        let vote = |block| BlockVote::sign(Epoch(0), Height(1), Round(round), BlockPhase::Prevote, block, key, genesis);
        Evidence::BlockVotes(TwoBlockVotes::of(&vote(None), &vote(Some(BlockHash([1; 32])))).unwrap())
    }

    fn gossip_evidence(&self, evidence: Evidence) {
        self.gossip_votes(vec![Vote::Evidence(Arc::new(evidence))]);
    }

    fn vote(&self, epoch: u64, key: &SecretKey) -> Vote {
        let genesis = &self.fixture.view.genesis_hash;
        Vote::Finality(Arc::new(VoteBatch::sign(Epoch(epoch), Phase::Prepare.votes(&[Txid([1; 32])]), key, genesis)))
    }

    /// Returns the driver's next input, optionally from the urgent lane only.
    fn next(&self, urgent_only: bool) -> DriverInput {
        let portion = Portion { urgent: 1, urgent_bytes: 1, bulk_bytes: usize::from(!urgent_only), takers: 1 };
        match self.driver.take(&[portion], Some(Instant::now() + WAIT_TIMEOUT)) {
            Taken::Items(mut items) => items.remove(0),
            other => panic!("nothing for the driver: {other:?}"),
        }
    }

    async fn command(&mut self) -> Command {
        tokio::time::timeout(WAIT_TIMEOUT, self.commands.recv()).await.unwrap().unwrap()
    }

    async fn verdict(&mut self) -> (u64, Verdict) {
        match self.command().await {
            Command::Verdict(GossipId(id), verdict) => (id, verdict),
            other => panic!("no verdict: {other:?}"),
        }
    }

    /// Waits until all votes are verified, and asserts that `count` were relayed.
    async fn passes_on(&mut self, count: usize) {
        within("checked votes", async || (self.waiting.amount() == 0).then_some(())).await;
        if count == 0 {
            return assert!(self.commands.try_recv().is_err());
        }
        match self.command().await {
            Command::Relay(votes) => assert_eq!(votes.len(), count),
            other => panic!("nothing is passed on: {other:?}"),
        }
    }

    /// Asserts that a bundle was discarded and its sender penalized.
    async fn blames_sender(&mut self) {
        match self.command().await {
            Command::Penalize(peer, Offence::InvalidVote) => assert_eq!(peer, self.from.peer),
            other => panic!("nobody is penalized: {other:?}"),
        }
    }
}

/// Evidence is relayed once per offender, and never if it is invalid or accuses no validator.
#[tokio::test]
async fn evidence_is_passed_on_once_for_each_validator_that_it_is_against() {
    let mut pool = Pool::start();
    pool.gossip_evidence(pool.evidence(0, &stranger()));
    pool.passes_on(0).await;
    let mut forged = pool.evidence(0, &validator(1));
    let Evidence::BlockVotes(votes) = &mut forged else { panic!("two prevotes") };
    votes.sides[1].signature.0[0] ^= 1;
    pool.gossip_evidence(forged.clone());
    pool.blames_sender().await;
    let Evidence::BlockVotes(votes) = &mut forged else { panic!("two prevotes") };
    votes.sides[1] = votes.sides[0];
    pool.gossip_evidence(forged);
    pool.blames_sender().await;
    for (round, who, count) in [(0, 1, 1), (0, 1, 0), (7, 1, 0), (0, 2, 1)] {
        pool.gossip_evidence(pool.evidence(round, &validator(who)));
        pool.passes_on(count).await;
        if count > 0 {
            assert!(matches!(pool.next(true), DriverInput::Input(Input::Votes(..))));
        }
    }
    assert!(pool.commands.try_recv().is_err());
}

#[tokio::test]
async fn a_batch_with_a_forged_signature_is_rejected_whole_and_a_good_one_awaits_the_engine() {
    let mut pool = Pool::start();
    let view = Arc::clone(&pool.fixture.view);
    pool.gossip_transactions(1, vec![transaction(&view, "a"), forged(&view, "b")]);
    assert_eq!(pool.verdict().await, (1, Verdict::Reject));
    pool.gossip_transactions(2, vec![transaction(&view, "c"), transaction(&view, "d")]);
    match pool.next(false) {
        DriverInput::Input(Input::Transactions(Source::Gossip(PeerTag(1), tag), transactions)) => {
            assert_eq!((tag.0, transactions.len()), (2, 2));
        }
        other => panic!("{other:?}"),
    }
    assert!(pool.commands.try_recv().is_err(), "the verdict on good transactions is the engine's");
}

#[tokio::test]
async fn a_validators_vote_is_passed_on_at_once_and_a_strangers_goes_nowhere() {
    let mut pool = Pool::start();
    pool.gossip_vote(0, &stranger());
    pool.passes_on(0).await;
    pool.gossip_vote(0, &validator(0));
    pool.passes_on(1).await;
    match pool.next(true) {
        DriverInput::Input(Input::Votes(PeerTag(1), votes)) => assert_eq!(*votes[0], pool.vote(0, &validator(0))),
        other => panic!("{other:?}"),
    }
}

/// Each vote arrives from several peers, in different bundles (N-36).
#[tokio::test]
async fn of_a_bundle_only_what_is_new_is_handed_in_and_passed_on() {
    let mut pool = Pool::start();
    let vote = |who| pool.vote(0, &validator(who));
    let (one, two, three) = (vote(0), vote(1), vote(2));
    let bundles = [
        (vec![one.clone(), two.clone(), pool.vote(0, &stranger())], vec![one.clone(), two.clone()]),
        (vec![two, three.clone(), one.clone(), three.clone()], vec![three.clone()]),
        (vec![three, one], vec![]),
    ];
    for (bundle, new) in bundles {
        pool.gossip_votes(bundle);
        pool.passes_on(new.len()).await;
        if new.is_empty() {
            continue;
        }
        // Take this before sending the next bundle, which another thread could deliver first.
        match pool.next(true) {
            DriverInput::Input(Input::Votes(PeerTag(1), votes)) => {
                assert!(votes.iter().map(|vote| &**vote).eq(&new), "{votes:?}");
            }
            other => panic!("{other:?}"),
        }
    }
    assert!(pool.commands.try_recv().is_err());
}

/// A relay must have verified its whole bundle (N-7, N-36). The valid votes still arrive from other
/// peers.
#[tokio::test]
async fn a_bundle_with_a_forged_vote_is_rejected_whole_and_its_good_votes_are_new_when_they_come_again() {
    let mut pool = Pool::start();
    let good = pool.vote(0, &validator(0));
    let Vote::Finality(mut forged) = good.clone() else { unreachable!() };
    Arc::make_mut(&mut forged).voter = validator(1).public();
    pool.gossip_votes(vec![good.clone(), Vote::Finality(forged)]);
    pool.blames_sender().await;
    pool.gossip_votes(vec![good]);
    pool.passes_on(1).await;
    assert!(matches!(pool.next(true), DriverInput::Input(Input::Votes(_, votes)) if votes.len() == 1));
}

#[tokio::test]
async fn a_vote_of_a_later_epoch_is_taken_if_it_is_the_own_keys_and_never_passed_on_d_17() {
    let mut pool = Pool::start();
    // Anyone can sign votes for an epoch with unknown validators, so they are not even verified.
    pool.gossip_vote(5, &stranger());
    pool.passes_on(0).await;
    pool.gossip_vote(5, &own());
    pool.passes_on(0).await;
    match pool.next(true) {
        DriverInput::Input(Input::Votes(_, votes)) => assert_eq!(votes.len(), 1),
        other => panic!("no vote: {other:?}"),
    }
    assert!(pool.commands.try_recv().is_err());
}

#[tokio::test]
async fn a_vote_with_anothers_signature_is_rejected() {
    let mut pool = Pool::start();
    let Vote::Finality(mut batch) = pool.vote(0, &validator(0)) else { unreachable!() };
    Arc::make_mut(&mut batch).voter = validator(1).public();
    pool.gossip_votes(vec![Vote::Finality(batch)]);
    pool.blames_sender().await;
}

#[tokio::test]
async fn malformed_bytes_are_rejected_on_every_topic() {
    let mut pool = Pool::start();
    for (id, topic) in (0..).zip([Topic::Transactions, Topic::Blocks, Topic::Masternodes]) {
        pool.gossip(id, topic, vec![0xff; 40]);
        assert_eq!(pool.verdict().await, (id, Verdict::Reject), "{topic:?}");
    }
    pool.gossip_bundle(vec![0xff; 40]);
    pool.blames_sender().await;
}

#[tokio::test]
async fn a_bad_answer_fails_its_request_and_penalizes_who_gave_it() {
    let mut pool = Pool::start();
    let view = Arc::clone(&pool.fixture.view);
    let forged = encode(&vec![forged(&view, "a")]);
    for (number, bytes) in [(1, vec![0xff; 9]), (2, forged)] {
        let request = RequestId(number);
        pool.put(Job::Answer { request, from: pool.from, kind: RequestKind::Transactions, bytes });
        assert!(matches!(pool.next(true), DriverInput::Input(Input::Failed(id)) if id == request));
        match pool.command().await {
            Command::Penalize(peer, Offence::InvalidAnswer) => assert_eq!(peer, pool.from.peer),
            other => panic!("{other:?}"),
        }
    }
    let bytes = encode(&vec![transaction(&view, "a")]);
    pool.put(Job::Answer { request: RequestId(3), from: pool.from, kind: RequestKind::Transactions, bytes });
    match pool.next(true) {
        DriverInput::Input(Input::Answered(RequestId(3), PeerTag(1), response)) => {
            assert!(matches!(&*response, Response::Transactions(all) if all.len() == 1));
        }
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_local_transaction_with_a_bad_signature_is_refused_to_its_caller() {
    let pool = Pool::start();
    let (admission, answer) = oneshot::channel();
    let transaction = forged(&pool.fixture.view, "a");
    pool.put(Job::Local { transaction: Box::new(transaction), test_only: false, admission });
    assert_eq!(tokio::time::timeout(WAIT_TIMEOUT, answer).await.unwrap().unwrap(), Err(SubmitError::Signature));
}

#[tokio::test]
async fn a_signature_found_valid_is_remembered_and_not_checked_again() {
    let pool = Pool::start();
    let view = &pool.fixture.view;
    let mut checks = Vec::new();
    let good = transaction(view, "a");
    good.signature_checks(&view.genesis_hash, &mut checks);
    assert!(!pool.outputs.signatures.contains(&checks[0]));
    pool.gossip_transactions(1, vec![good]);
    pool.next(false);
    assert!(pool.outputs.signatures.contains(&checks[0]));

    // This forgery would be caught if it were verified again.
    let bad = forged(view, "b");
    checks.clear();
    bad.signature_checks(&view.genesis_hash, &mut checks);
    pool.outputs.signatures.insert(&checks[0]);
    pool.gossip_transactions(2, vec![bad]);
    assert!(matches!(pool.next(false), DriverInput::Input(Input::Transactions(..))));
}

#[tokio::test]
async fn a_flood_of_transactions_that_the_driver_does_not_take_delays_no_vote() {
    let mut pool = Pool::start();
    let view = Arc::clone(&pool.fixture.view);
    // Overfill the driver's queue, so that every verifier that takes transactions blocks.
    for id in 0..200 {
        pool.gossip_transactions(id, vec![transaction(&view, &id.to_string())]);
    }
    for id in 1_000..1_010 {
        let txids = vec![Txid([id as u8; 32])];
        let batch = VoteBatch::sign(Epoch(0), Phase::Prepare.votes(&txids), &validator(0), &view.genesis_hash);
        pool.gossip_votes(vec![Vote::Finality(Arc::new(batch))]);
        pool.passes_on(1).await;
        assert!(matches!(pool.next(true), DriverInput::Input(Input::Votes(..))));
    }
}

#[tokio::test]
async fn announcements_go_to_the_directory_and_the_surplus_is_ignored() {
    let mut pool = Pool::start();
    let view = Arc::clone(&pool.fixture.view);
    let announcement = |time| {
        let peer = PeerId::random().to_bytes();
        encode(&Announcement::sign(peer, Vec::new(), time, &validator(0), &view.genesis_hash))
    };
    for id in 0..5 {
        pool.gossip(id, Topic::Masternodes, announcement(id));
    }
    let (id, verdict) = pool.verdict().await;
    assert_eq!(verdict, Verdict::Ignore);
    assert_eq!(view.overload.announcements.total(), 1);
    let mut taken = Vec::new();
    for _ in 0..4 {
        taken.push(tokio::time::timeout(WAIT_TIMEOUT, pool.announcements.recv()).await.unwrap().unwrap().0.0);
    }
    assert!(!taken.contains(&id));
}

#[test]
fn only_what_anybody_can_send_any_amount_of_travels_in_bulk() {
    let from = SourcePeer { peer: PeerId::random(), tag: PeerTag(0) };
    let lane = |topic| Job::Gossip { id: GossipId(0), from, topic, bytes: Vec::new() }.lane();
    let topics = [Topic::Transactions, Topic::Blocks, Topic::Masternodes];
    assert_eq!(topics.map(lane), [Lane::Bulk, Lane::Urgent, Lane::Bulk]);
    let room = Load::default().try_acquire(1, 1).unwrap();
    assert_eq!(Job::Votes { from, bytes: Vec::new(), room }.lane(), Lane::Urgent);
}

#[tokio::test]
async fn unknown_variants_are_forgiven_only_to_peers_that_list_later_rules_n_25() {
    let mut pool = Pool::start();
    let listed = [
        ("/net/rules/1/a", Verdict::Reject),
        ("/other/rules/200/a", Verdict::Reject),
        ("/net/rules/200/a", Verdict::Ignore),
    ];
    for (name, expected) in listed {
        pool.fixture.view.peer_rules.identified(pool.from.peer, "/net", &[libp2p::StreamProtocol::new(name)]);
        pool.gossip(1, Topic::Transactions, vec![1, 0, 1, 0, 99]);
        assert!(matches!(pool.command().await, Command::Verdict(_, verdict) if verdict == expected), "{name}");
    }
    pool.gossip_bundle(vec![1, 99]);
    pool.put(Job::Answer { request: RequestId(1), from: pool.from, kind: RequestKind::Blocks, bytes: vec![1, 99] });
    assert!(matches!(pool.next(true), DriverInput::Input(Input::Failed(RequestId(1)))));
    pool.gossip_transactions(2, vec![forged(&pool.fixture.view, "")]);
    let command = pool.command().await;
    assert!(matches!(command, Command::Verdict(_, Verdict::Reject)), "only the bad signature counts: {command:?}");
}
