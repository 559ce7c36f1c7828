//! Tests of the intake: routing, and behaviour when queues are full.

use crate::support::{Fixture, fixture};
use libp2p::PeerId;
use std::sync::Arc;
use std::time::Instant;
use timecoin_core::bounds::{LONE_BYTES_MAX, VOTER_REQUESTS_PER_SECOND_MAX};
use timecoin_core::driver::RecoveryQuota;
use timecoin_core::driver::blocks::BlockServer;
use timecoin_core::driver::intake::Intake;
use timecoin_core::driver::tags::{PeerTags, Waiting, outbound};
use timecoin_core::masternodes::Directory;
use timecoin_core::network::{Command, Event, GossipId, InboundId, RequestFailure, RequestKind};
use timecoin_core::sync::SnapshotRequests;
use timecoin_core::verify::lanes::{Lanes, Limits, Portion, Taken};
use timecoin_core::verify::{DriverInput, Job};
use timecoin_harness::WAIT_TIMEOUT;
use timecoin_protocol::bitmap::Bitmap;
use timecoin_protocol::bounds::QUERY_TXIDS_MAX;
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Input, Offence, RequestId, Verdict};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::{Answer, BlocksRequest, Opinion, Query, Request, Response, StatusRequest, Topic};
use tokio::sync::{mpsc, watch};
use tokio_util::task::TaskTracker;

const PEERS_REQUEST: InboundId = InboundId(5);

struct Desk {
    intake: Intake,
    jobs: Arc<Lanes<Job>>,
    driver: Arc<Lanes<DriverInput>>,
    commands: mpsc::Receiver<Command>,
    arrivals: watch::Receiver<()>,
    peer: PeerId,
    fixture: Fixture,
}

/// Returns an intake whose downstream lanes hold `items` each.
fn desk(items: usize) -> Desk {
    let fixture = fixture();
    let limits = Limits { items, bytes: 1 << 20 };
    let (jobs, driver) = (Arc::new(Lanes::new(limits, limits)), Arc::new(Lanes::new(limits, limits)));
    let (command_sender, commands) = mpsc::channel(64);
    let (arrival_sender, arrivals) = watch::channel(());
    let view = Arc::clone(&fixture.view);
    let intake = Intake {
        jobs: Arc::clone(&jobs),
        driver: Arc::clone(&driver),
        commands: command_sender.clone(),
        peers: Arc::new(PeerTags::default()),
        directory: Arc::new(Directory::new(Arc::clone(&view))),
        blocks: BlockServer::new(Arc::clone(&view), command_sender.clone(), TaskTracker::new()),
        snapshots: Arc::new(SnapshotRequests::new(command_sender)),
        listeners: RecoveryQuota::default(),
        arrivals: arrival_sender,
        view,
    };
    Desk { intake, jobs, driver, commands, arrivals, peer: PeerId::random(), fixture }
}

fn taken<T: std::fmt::Debug>(lanes: &Lanes<T>) -> Option<T> {
    let all = Portion { urgent: 1, urgent_bytes: 1, bulk_bytes: 1, takers: 1 };
    match lanes.take(&[all], Some(Instant::now())) {
        Taken::Items(mut items) => Some(items.remove(0)),
        _ => None,
    }
}

impl Desk {
    fn ask(&self, kind: RequestKind, body: Vec<u8>) {
        self.intake.event(Event::Request { id: PEERS_REQUEST, peer: self.peer, kind, body });
    }

    fn answer(&self, kind: RequestKind, body: Vec<u8>) {
        self.intake.event(Event::Response { id: outbound(RequestId(9), kind), peer: self.peer, body });
    }

    fn gossip(&self, topic: Topic) {
        self.intake.event(Event::Gossip { id: GossipId(3), peer: self.peer, topic, bytes: large() });
    }

    async fn command(&mut self) -> Command {
        tokio::time::timeout(WAIT_TIMEOUT, self.commands.recv()).await.unwrap().unwrap()
    }
}

/// Returns a message that is too large for the driver to verify.
fn large() -> Vec<u8> {
    vec![1; LONE_BYTES_MAX + 1]
}

fn query(txids: usize) -> Vec<u8> {
    encode(&Query { epoch: Epoch(0), txids: vec![Txid([1; 32]); txids] })
}

#[tokio::test]
async fn a_query_goes_straight_to_the_driver() {
    let desk = desk(1);
    desk.ask(RequestKind::Query, query(2));
    match taken(&desk.driver) {
        Some(DriverInput::Input(Input::Asked(tag, reply, Request::Query(query)))) => {
            assert_eq!(desk.intake.peers.peer(tag), Some(desk.peer));
            assert_eq!(Waiting::of(reply), Waiting::Peer(PEERS_REQUEST));
            assert_eq!(query.txids.len(), 2);
        }
        other => panic!("{other:?}"),
    }
}

/// Regression test: any peer could make the consensus thread build a hundred 4 MB responses per
/// second.
#[tokio::test]
async fn what_is_held_of_a_validators_signatures_is_told_less_often_than_the_status_n_16() {
    let mut desk = desk(1_000);
    let none = Bitmap::default();
    let request = |voter| {
        let (seals, evidence) = (none.clone(), none.clone());
        encode(&StatusRequest { tip: Height(0), round: Round(0), seals, evidence, voter })
    };
    let burst = 2 * usize::try_from(VOTER_REQUESTS_PER_SECOND_MAX).unwrap();
    for _ in 0..burst + 40 {
        desk.ask(RequestKind::Status, request(Some(PublicKey([7; 32]))));
    }
    let reached = std::iter::from_fn(|| taken(&desk.driver)).count();
    assert!((burst..burst + 4).contains(&reached), "{reached} of {}", burst + 40);
    assert!(matches!(desk.command().await, Command::Refuse(PEERS_REQUEST)));
    (0..40).for_each(|_| desk.ask(RequestKind::Status, request(None)));
    assert_eq!(std::iter::from_fn(|| taken(&desk.driver)).count(), 40, "others are as welcome as before");
}

#[tokio::test]
async fn a_request_that_is_malformed_or_asks_for_too_much_is_refused_and_penalized() {
    let mut desk = desk(1);
    for body in [vec![0xff; 3], query(QUERY_TXIDS_MAX + 1)] {
        desk.ask(RequestKind::Query, body);
        assert!(matches!(desk.command().await, Command::Penalize(peer, Offence::InvalidAnswer) if peer == desk.peer));
        assert!(matches!(desk.command().await, Command::Refuse(PEERS_REQUEST)));
        assert!(taken(&desk.driver).is_none());
    }
}

#[tokio::test]
async fn a_request_without_room_is_refused_and_counted_but_nobody_is_to_blame() {
    let mut desk = desk(1);
    desk.ask(RequestKind::Query, query(1));
    desk.ask(RequestKind::Query, query(1));
    assert!(matches!(desk.command().await, Command::Refuse(PEERS_REQUEST)));
    assert_eq!(desk.fixture.view.overload.requests.total(), 1);
}

#[tokio::test]
async fn blocks_are_served_from_storage_without_the_driver() {
    let mut desk = desk(1);
    desk.ask(RequestKind::Blocks, encode(&BlocksRequest { from: Height(1), count: 10 }));
    match desk.command().await {
        Command::Respond(PEERS_REQUEST, body) => {
            assert_eq!(Response::decode(RequestKind::Blocks, &body), Ok(Response::Blocks(Vec::new())));
        }
        other => panic!("{other:?}"),
    }
    assert!(taken(&desk.driver).is_none());
}

#[tokio::test]
async fn opinions_skip_the_verifiers_and_other_answers_do_not() {
    let desk = desk(1);
    desk.answer(RequestKind::Query, encode(&Answer { opinions: vec![Opinion::Preferred] }));
    let answered = taken(&desk.driver);
    assert!(
        matches!(answered, Some(DriverInput::Input(Input::Answered(RequestId(9), _, answer))) if matches!(*answer, Response::Query(_)))
    );
    desk.answer(RequestKind::Status, large());
    let job = taken(&desk.jobs);
    assert!(matches!(job, Some(Job::Answer { request: RequestId(9), kind: RequestKind::Status, .. })));
}

#[tokio::test]
async fn malformed_opinions_fail_the_request_and_penalize_the_peer() {
    let mut desk = desk(1);
    desk.answer(RequestKind::Query, vec![0xff; 3]);
    assert!(matches!(taken(&desk.driver), Some(DriverInput::Input(Input::Failed(RequestId(9))))));
    assert!(matches!(desk.command().await, Command::Penalize(peer, Offence::InvalidAnswer) if peer == desk.peer));
}

#[tokio::test]
async fn the_driver_gets_a_bounded_share_of_small_messages_to_verify() {
    for (size, share) in [(0, 128), (LONE_BYTES_MAX, 16), (LONE_BYTES_MAX + 1, 0)] {
        let desk = desk(1_000);
        (0..200).for_each(|_| desk.answer(RequestKind::Status, vec![1; size]));
        let unverified = std::iter::from_fn(|| taken(&desk.driver)).filter(|item| matches!(item, DriverInput::Job(_)));
        assert_eq!(unverified.count(), share);
        assert_eq!(std::iter::from_fn(|| taken(&desk.jobs)).count(), 200 - share);
    }
}

#[tokio::test]
async fn gossip_without_room_is_ignored_and_counted() {
    let mut desk = desk(1);
    desk.gossip(Topic::Transactions);
    desk.gossip(Topic::Blocks);
    assert!(desk.commands.try_recv().is_err(), "each lane has room for one");
    desk.gossip(Topic::Blocks);
    assert!(matches!(desk.command().await, Command::Verdict(GossipId(3), Verdict::Ignore)));
    assert_eq!(desk.fixture.view.overload.gossip.total(), 1);
}

#[tokio::test]
async fn a_request_that_failed_or_whose_answer_finds_no_room_ends_as_failed() {
    let desk = desk(1);
    let id = outbound(RequestId(4), RequestKind::Status);
    desk.intake.event(Event::RequestFailed { id, failure: RequestFailure::Timeout });
    assert!(matches!(taken(&desk.driver), Some(DriverInput::Input(Input::Failed(RequestId(4))))));
    desk.gossip(Topic::Blocks);
    desk.answer(RequestKind::Blocks, large());
    assert!(matches!(taken(&desk.driver), Some(DriverInput::Input(Input::Failed(RequestId(9))))));
}

#[tokio::test]
async fn a_peer_that_comes_is_announced_to_and_one_that_goes_loses_its_number() {
    let mut desk = desk(1);
    desk.intake.event(Event::PeerReady(desk.peer));
    assert!(desk.arrivals.has_changed().unwrap());
    desk.arrivals.mark_unchanged();
    assert_eq!(desk.intake.directory.any(), Some(desk.peer));
    let tag = desk.intake.peers.of(desk.peer).tag;
    desk.intake.event(Event::PeerGone(desk.peer));
    assert_eq!(desk.intake.directory.any(), None);
    assert_eq!(desk.intake.peers.peer(tag), None);
}
