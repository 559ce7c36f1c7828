//! Tests the driver with a real engine and storage on a failing disk. No vote is sent before it is
//! durable, and readers see events in order.

use crate::store::support::disk::Disk;
use libp2p::PeerId;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Instant;
use timecoin_core::clock::Clock;
use timecoin_core::driver::consensus::{Consensus, TurnError};
use timecoin_core::driver::effects::{Callers, EffectHandler};
use timecoin_core::driver::tags::{PeerTags, Waiting};
use timecoin_core::driver::{self, Driver, DriverError, Outbox, Rebroadcast, ViewWriter};
use timecoin_core::masternodes::Directory;
use timecoin_core::network::{Command, InboundId};
use timecoin_core::store::{Disks, Opened, Store};
use timecoin_core::verify::cache::CheckedSignatures;
use timecoin_core::verify::lanes::{Lane, Lanes};
use timecoin_core::verify::seen::SeenVotes;
use timecoin_core::verify::{DriverInput, VerifierOutputs};
use timecoin_core::view::{Question, SubmitError, View, ViewEvent};
use timecoin_harness::{block_on, soon, until};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::{
    Admitted, Config, Engine, Event, Input, Path, PeerTag, RejectReason, Status, Time, Tuning,
};
use timecoin_protocol::finality::Certificate;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{SecretKey, Verified};
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{Request, Topic};
use timecoin_testkit::{bond, coin, devnet, genesis_output, spend};
use tokio::sync::{broadcast, mpsc, oneshot};

const COIN: u64 = 1_000_000;

/// A network of one validator, which decides alone; its driver is not yet running.
struct Solo {
    genesis: Arc<Genesis>,
    key: SecretKey,
    journal: Disk,
    view: Arc<View>,
    queue: Arc<Lanes<DriverInput>>,
    commands: mpsc::Receiver<Command>,
    driver: Option<Driver>,
}

type Running = JoinHandle<Result<(), DriverError>>;
type Answers = (oneshot::Receiver<Result<Admitted, SubmitError>>, oneshot::Receiver<Option<Certificate>>);

fn genesis(key: &SecretKey, block_interval_ms: u64) -> Genesis {
    let mut genesis = devnet("solo", 60, [bond(key.public(), BOND_UNITS_MIN), coin(&key.public(), COIN)]);
    (genesis.time_ms, genesis.params.block_interval_ms) = (Clock::start().now().millis(), block_interval_ms);
    genesis
}

impl Solo {
    fn new(block_interval_ms: u64) -> Self {
        let key = SecretKey::from_seed(&[5; 32]);
        let genesis = Arc::new(genesis(&key, block_interval_ms));
        let journal = Disk::default();
        let disks = Disks { journal: journal.clone(), blocks: Disk::default(), ledger: Disk::default() };
        let Opened { journal: file, ledger, reader, state, last_commit, records, past: _ } =
            Store::open_on(disks, None, &genesis, None).unwrap();
        let config = Config {
            genesis: Arc::clone(&genesis),
            key: Some(key.clone()),
            tuning: Tuning::default(),
            past: timecoin_protocol::engine::Past::default(),
            seed: [3; 32],
        };
        let engine = Engine::new(config, state.clone(), last_commit, ledger);
        let consensus = Consensus::restore(engine, file, records).unwrap();
        let clock = Clock::start();
        let public = Some(key.public());
        let calls = mpsc::channel(1).0;
        let view =
            Arc::new(View::new(Arc::clone(&genesis), public, PeerId::random(), state, reader, clock.now(), calls));
        let (command_sender, commands) = mpsc::channel(1_024);
        let votes = Arc::new(SeenVotes::new(Instant::now()));
        let verifier = Arc::new(VerifierOutputs {
            view: Arc::clone(&view),
            signatures: CheckedSignatures::default(),
            votes: Arc::clone(&votes),
            announcements: mpsc::channel(1).0,
            passed_on: Default::default(),
            commands: command_sender.clone(),
        });
        let handler = EffectHandler {
            commands: command_sender,
            peers: Arc::new(PeerTags::default()),
            directory: Arc::new(Directory::new(Arc::clone(&view))),
            readers: ViewWriter::new(Arc::clone(&view)),
            view: Arc::clone(&view),
            votes,
            callers: Callers::default(),
            outbox: Outbox::default(),
            rebroadcast: Rebroadcast::default(),
        };
        let queue = driver::queue();
        let driver = Some(Driver::new(consensus, Arc::clone(&queue), verifier, handler, clock));
        Self { genesis, key, journal, view, queue, commands, driver }
    }

    fn run(&mut self) -> Running {
        let driver = self.driver.take().unwrap();
        std::thread::spawn(move || driver.run())
    }

    fn payment(&self) -> Transaction {
        let hash = self.genesis.hash();
        let output = coin(&self.key.public(), COIN - 2_000);
        spend([(genesis_output(&hash, 1), COIN)], [output], "", &[&self.key], &hash)
    }

    /// Submits the payment and immediately asks for its certificate.
    fn submit(&self) -> (Txid, Answers) {
        let transaction = self.payment();
        let txid = transaction.txid();
        let (admission, admitted) = oneshot::channel();
        let (reply, certificate) = oneshot::channel();
        let transaction = Verified::assume_verified(transaction);
        self.queue.try_push(Lane::Bulk, DriverInput::Local { transaction, test_only: false, admission }, 300).unwrap();
        self.queue.try_push(Lane::Urgent, DriverInput::Question(Question::Certificate(txid, reply)), 0).unwrap();
        (txid, (admitted, certificate))
    }
}

/// Waits for the driver to exit.
fn ended(running: Running) -> Result<(), DriverError> {
    until("the end of the driver", || running.is_finished());
    running.join().unwrap()
}

/// Waits for an answer. Returns `None` if the sender was dropped.
fn answer<T>(answer: oneshot::Receiver<T>) -> Option<T> {
    block_on(soon("answer", answer)).ok()
}

/// Waits for the driver to exit, and returns the topics it published to.
fn published(mut commands: mpsc::Receiver<Command>) -> Vec<Topic> {
    let mut topics = Vec::new();
    while let Some(command) = block_on(soon("command", commands.recv())) {
        if let Command::Publish(topic, _) = command {
            topics.push(topic);
        }
    }
    topics
}

/// An hour between blocks: only payments are decided.
const NO_BLOCKS_MS: u64 = 3_600_000;

#[test]
fn a_payment_leaves_as_body_first_and_then_votes_and_has_a_certificate_once_it_is_final() {
    let mut solo = Solo::new(NO_BLOCKS_MS);
    let (txid, (admitted, certificate)) = solo.submit();
    let running = solo.run();
    assert_eq!(answer(admitted).unwrap().unwrap().txid, txid);
    let certificate = answer(certificate).unwrap().unwrap();
    assert_eq!((certificate.txid, certificate.votes.len()), (txid, 1));
    certificate.verify(&solo.view.state.load().validators, &solo.genesis.hash()).unwrap();
    solo.queue.close();
    ended(running).unwrap();
    let topics = published(solo.commands);
    assert_eq!(topics.first(), Some(&Topic::Transactions));
    assert!(topics.contains(&Topic::Votes), "{topics:?}");
}

#[test]
fn d_1_a_turn_whose_commit_fails_lets_only_the_body_out_and_ends_the_driver() {
    let mut solo = Solo::new(NO_BLOCKS_MS);
    let (_, (admitted, certificate)) = solo.submit();
    solo.journal.fail_after(0);
    let error = ended(solo.run()).unwrap_err();
    assert!(matches!(&error, DriverError::Turn(TurnError::Store(_))), "{error}");
    assert!(error.to_string().contains("journal.log"), "{error}");
    assert!(answer(admitted).is_none(), "nobody is told that it was admitted");
    assert!(answer(certificate).is_none(), "nobody gets a vote that is not durable");
    assert_eq!(published(solo.commands), [Topic::Transactions]);
    assert!(solo.view.payments().pool().next().is_none());
}

#[test]
fn d_1_a_hung_sync_holds_back_votes_and_answers_but_neither_the_body_nor_later_turns() {
    let mut solo = Solo::new(NO_BLOCKS_MS);
    let (gate, syncs) = (solo.journal.gate(), solo.journal.syncs());
    let hung = gate.lock().unwrap();
    let (txid, (mut admitted, mut certificate)) = solo.submit();
    let running = solo.run();
    until("the sync", || solo.journal.syncs() > syncs);
    // The driver takes each request only when idle, so the first ones have had their whole turns.
    for number in 0..3 {
        let tag = Waiting::Peer(InboundId(number)).tag();
        let asked = || DriverInput::Input(Input::Asked(PeerTag(1), tag, Request::Certificates(vec![txid])));
        until("an idle driver", || solo.queue.hand_over(Lane::Urgent, asked(), 0).is_ok());
    }
    let sent: Vec<Command> = std::iter::from_fn(|| solo.commands.try_recv().ok()).collect();
    assert!(matches!(sent[..], [Command::Publish(Topic::Transactions, _)]), "{sent:?}");
    assert!(admitted.try_recv().is_err() && certificate.try_recv().is_err());
    assert!(solo.view.outcome(&txid).is_none());

    drop(hung);
    assert!(answer(certificate).unwrap().is_some());
    let mut next = || block_on(soon("command", solo.commands.recv())).unwrap();
    assert!(matches!(next(), Command::Publish(Topic::Votes, _)));
    assert!((0..3).all(|number| matches!(next(), Command::Respond(id, _) if id == InboundId(number))));
    solo.queue.close();
    ended(running).unwrap();
}

#[test]
fn readers_hear_of_a_payments_life_in_order_and_find_it_at_each_station() {
    let mut solo = Solo::new(200);
    let mut subscription = solo.view.subscribe();
    let (txid, _) = solo.submit();
    let running = solo.run();
    let mut life = Vec::new();
    while !matches!(life.last(), Some(Status::Committed(_))) {
        match next(&mut subscription) {
            ViewEvent::Admitted(transaction, _) if transaction.txid() == txid => life.push(Status::Pending),
            ViewEvent::Status { txid: whose, outcome, .. } if whose == txid => life.push(outcome.status),
            ViewEvent::Block(block, delta) => {
                let height = block.block.header.height;
                assert!(solo.view.state.load().height >= height, "the state was there before the event");
                assert_eq!(solo.view.chain.block(height).unwrap(), Some(block));
                assert_eq!(delta.state.height, height);
            }
            _ => {}
        }
    }
    let height = match life.last() {
        Some(Status::Committed(height)) => *height,
        other => panic!("{other:?}"),
    };
    assert!(height >= Height(1));
    assert_eq!(life, [Status::Pending, Status::Prepared, Status::Final(Path::Votes), Status::Committed(height)]);
    let outcome = solo.view.outcome(&txid).unwrap();
    assert_eq!(outcome.status, Status::Committed(height));
    // Regression test: the time left out the sync, and the overview of a sole validator said "0.0 ms".
    assert!(outcome.admitted_at.unwrap() < outcome.final_at.unwrap());
    solo.queue.close();
    ended(running).unwrap();
    assert!(solo.view.payments().pool().next().is_none());
}

fn next(subscription: &mut broadcast::Receiver<ViewEvent>) -> ViewEvent {
    block_on(soon("an event", subscription.recv())).unwrap()
}

#[test]
fn the_expiry_of_a_late_copy_does_not_replace_the_first_reason() {
    let fixture = crate::support::fixture();
    let (mut readers, mut subscription) = (ViewWriter::new(Arc::clone(&fixture.view)), fixture.view.subscribe());
    let (rejected, unseen) = (Txid([1; 32]), Txid([2; 32]));
    for (txid, reason) in
        [(rejected, RejectReason::Evicted), (rejected, RejectReason::Expired), (unseen, RejectReason::Expired)]
    {
        readers.tell(Event::Status { txid, status: Status::Rejected(reason), at: Time(0) });
    }
    let status = |txid| fixture.view.outcome(&txid).unwrap().status;
    assert_eq!(status(rejected), Status::Rejected(RejectReason::Evicted));
    assert_eq!(status(unseen), Status::Rejected(RejectReason::Expired));
    assert_eq!(std::iter::from_fn(|| subscription.try_recv().ok()).count(), 2);
}
