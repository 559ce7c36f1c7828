//! Routes swarm events and local calls to the verifiers, the driver, the block server or the
//! directory. It runs in the swarm task and never blocks: messages for a full queue are dropped and
//! counted.

use super::blocks::BlockServer;
use super::recovery_quota::RecoveryQuota;
use super::tags::{PeerTags, Waiting, request};
use crate::bounds::{LONE_BYTES_MAX, TURN_BULK_BYTES_MAX};
use crate::masternodes::Directory;
use crate::network::{Command, Event, InboundId, OutboundId, RequestKind};
use crate::sync::SnapshotRequests;
use crate::verify::lanes::{Lane, Lanes};
use crate::verify::{DriverInput, Job, SourcePeer};
use crate::view::{Call, SubmitError, View};
use libp2p::PeerId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use timecoin_protocol::engine::{Input, Offence, RequestId, Verdict};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::wire::{Request, Response, Topic};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

/// Bytes in a lane of the driver's queue up to which the driver verifies small messages itself.
const DRIVER_VERIFY_BYTES_MAX: usize = 16 * 1024;
/// Minimum size charged for an unverified message, so tiny ones cannot fill the driver's queue.
const DRIVER_VERIFY_BYTES_MIN: usize = 128;

/// Routes incoming events to their queues.
#[derive(Debug)]
pub struct Intake {
    /// The view, used to count dropped messages.
    pub view: Arc<View>,
    /// The verifiers' queue.
    pub jobs: Arc<Lanes<Job>>,
    /// The driver's queue, for unsigned messages and for small messages that it verifies itself.
    pub driver: Arc<Lanes<DriverInput>>,
    /// Commands for the swarm.
    pub commands: mpsc::Sender<Command>,
    /// The engine's tags for peers.
    pub peers: Arc<PeerTags>,
    /// Connected peers.
    pub directory: Arc<Directory>,
    /// Serves blocks to peers.
    pub blocks: BlockServer,
    /// Requests for snapshots that wait for an answer.
    pub snapshots: Arc<SnapshotRequests>,
    /// Rate limit for signature recovery requests.
    pub listeners: RecoveryQuota,
    /// Notified when a peer becomes ready, so that this node announces itself to it.
    pub arrivals: watch::Sender<()>,
}

impl Intake {
    /// Handles calls until stopped.
    pub(crate) async fn take_calls(self: Arc<Self>, mut calls: mpsc::Receiver<Call>, stop: CancellationToken) {
        let take = async {
            while let Some(call) = calls.recv().await {
                self.call(call);
            }
        };
        stop.run_until_cancelled(take).await;
    }

    /// Routes one event.
    pub fn event(&self, event: Event) {
        match event {
            Event::Gossip { id, peer, topic, bytes } => {
                let job = Job::Gossip { id, from: self.peers.of(peer), topic, bytes };
                if topic == Topic::Transactions {
                    self.view.queued_gossip.insert(id);
                }
                if self.verify(job).is_err() {
                    self.view.queued_gossip.remove(id);
                    self.view.overload.gossip.count();
                    self.command(Command::Verdict(id, Verdict::Ignore));
                }
            }
            Event::Votes { peer, bytes, room } => {
                if self.verify(Job::Votes { from: self.peers.of(peer), bytes, room }).is_err() {
                    self.view.swarm.dropped_votes.note(peer);
                    self.view.overload.gossip.count();
                }
            }
            Event::Request { id, peer, kind, body } => self.asked(id, peer, kind, &body),
            Event::Response { id, peer, body } => self.answered(id, peer, body),
            Event::RequestFailed { id, .. } => match request(id) {
                (id, kind) if SnapshotRequests::is_own(id, kind) => self.snapshots.failed(id),
                (id, _) => self.failed(id),
            },
            Event::PeerReady(peer) => {
                self.directory.peer_ready(peer);
                self.arrivals.send_replace(());
            }
            Event::PeerGone(peer) => {
                self.directory.peer_gone(&peer);
                self.peers.forget(&peer);
                self.listeners.forget(&peer);
            }
            Event::Listening(address) => {
                let mut listening = Vec::clone(&self.view.listening.load());
                if !listening.contains(&address) {
                    listening.push(address);
                    self.view.listening.store(Arc::new(listening));
                    self.arrivals.send_replace(());
                }
            }
        }
    }

    /// Queues a message for verification. Small ones are checked in one batch per turn, which
    /// costs less than waking verifiers. Large ones and any excess go to the verifiers, who work in parallel.
    fn verify(&self, job: Job) -> Result<(), Box<Job>> {
        let lane = job.lane();
        let bytes = job.bytes();
        let is_of_payments = matches!(job, Job::Votes { .. } | Job::Gossip { topic: Topic::Transactions, .. });
        // While all cores are busy, raise the number of bytes that the driver's thread verifies itself. The verifier
        // threads could not run in parallel then. They would only split the batch, which costs more per signature.
        let lacks_cores = self.view.is_pacing.load(Ordering::Relaxed);
        let budget = if lacks_cores { TURN_BULK_BYTES_MAX } else { DRIVER_VERIFY_BYTES_MAX };
        if bytes > if is_of_payments { budget } else { LONE_BYTES_MAX } {
            return self.jobs.try_push(lane, job, bytes).map_err(Box::new);
        }
        // If we relay votes to other peers, give an urgent job to the driver only if the driver is idle (`hand_over`),
        // and otherwise to the verifier threads. We can relay a vote only after verifying it, so a wait in the driver's
        // queue would delay the vote for all those peers (N-36).
        let is_relayed = lane == Lane::Urgent && self.view.relay_needs.has_takers();
        let input = DriverInput::Job(Box::new(job));
        let queued = if is_relayed {
            self.driver.hand_over(lane, input, bytes)
        } else {
            self.driver.push_within(lane, input, bytes.max(DRIVER_VERIFY_BYTES_MIN), budget)
        };
        match queued {
            Err(DriverInput::Job(job)) => self.jobs.try_push(lane, *job, bytes).map_err(Box::new),
            _ => Ok(()),
        }
    }

    fn asked(&self, id: InboundId, peer: PeerId, kind: RequestKind, body: &[u8]) {
        let request = match Request::decode(kind, body) {
            Ok(Request::Blocks(request)) => return self.blocks.serve(id, request),
            Ok(Request::Snapshot(request)) => return self.blocks.serve_snapshot(id, request),
            Ok(request) => request,
            Err(_) => {
                self.unreadable(peer);
                return self.command(Command::Refuse(id));
            }
        };
        let asks_of_voter = matches!(&request, Request::Status(status) if status.voter.is_some());
        if asks_of_voter && !self.listeners.allow(peer, Instant::now()) {
            self.view.overload.requests.count();
            // The peer has used up its quota of requests for a validator's recent signatures. That quota is low,
            // because one answer can take megabytes (N-16).
            return self.command(Command::Refuse(id));
        }
        let input = Input::Asked(self.peers.of(peer).tag, Waiting::Peer(id).tag(), request);
        if self.driver.try_push(Lane::Urgent, DriverInput::Input(input), body.len()).is_err() {
            self.view.overload.requests.count();
            self.command(Command::Refuse(id));
        }
    }

    fn answered(&self, id: OutboundId, peer: PeerId, body: Vec<u8>) {
        let from = self.peers.of(peer);
        match request(id) {
            // Answers to Avalanche polls are urgent and have no signature to check, so they skip the verifier threads.
            (id, Some(RequestKind::Query)) => self.opinions(id, from, &body),
            (id, kind) if SnapshotRequests::is_own(id, kind) => self.snapshots.answered(id, body),
            (request, Some(kind)) => {
                if self.verify(Job::Answer { request, from, kind, bytes: body }).is_err() {
                    self.view.overload.answers.count();
                    self.failed(request);
                }
            }
            (_, None) => tracing::error!(?id, "an answer to a request that was never made"),
        }
    }

    fn opinions(&self, id: RequestId, from: SourcePeer, body: &[u8]) {
        let answer = Response::decode(RequestKind::Query, body);
        // The answer to a poll has no signature to check. A lie can only sway which side of a double spend this node
        // votes for; finality still takes a quorum of signed votes (S-12).
        let input = answer.map(|answer| Input::Answered(id, from.tag, Verified::assume_verified(answer)));
        let input = input.unwrap_or_else(|_| {
            self.unreadable(from.peer);
            Input::Failed(id)
        });
        if self.driver.try_push(Lane::Urgent, DriverInput::Input(input), body.len()).is_err() {
            self.view.overload.answers.count();
        }
    }

    /// Tells the engine that a request failed. If the queue is full, the engine times the request
    /// out instead.
    fn failed(&self, id: RequestId) {
        if self.driver.try_push(Lane::Urgent, DriverInput::Input(Input::Failed(id)), 0).is_err() {
            self.view.overload.answers.count();
        }
    }

    fn call(&self, call: Call) {
        let (transaction, admission, test_only) = match call {
            Call::Submit(transaction, admission) => (transaction, admission, false),
            Call::Test(transaction, admission) => (transaction, admission, true),
            Call::Ask(question) => {
                // If the queue is full, the question is dropped with its reply channel, and the caller sees "busy".
                let _ = self.driver.try_push(Lane::Urgent, DriverInput::Question(question), 0);
                return;
            }
        };
        if let Err(job) = self.verify(Job::Local { transaction: Box::new(transaction), test_only, admission })
            && let Job::Local { admission, .. } = *job
        {
            let _ = admission.send(Err(SubmitError::Busy));
        }
    }

    /// Penalizes a peer for a message that does not decode, unless it may follow later
    /// rules (N-25).
    fn unreadable(&self, peer: PeerId) {
        if !self.view.peer_rules.excuses(&peer, Instant::now()) {
            self.command(Command::Penalize(peer, Offence::InvalidAnswer));
        }
    }

    fn command(&self, command: Command) {
        if self.commands.try_send(command).is_err() {
            self.view.overload.commands.count();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::cost::{load, node::Parts};
    use timecoin_testkit::key;
    use tokio::sync::oneshot;

    /// Submits a burst of payments, and returns how many bytes of them wait for the driver and for the verifiers.
    fn routed(payments: usize, is_pacing: bool) -> (usize, usize) {
        let (genesis, payments) = load(&[key(1, 0)], payments);
        let (parts, _owned) = Parts::open(&Arc::new(genesis), None);
        let intake = &parts.intake;
        intake.view.is_pacing.store(is_pacing, Ordering::Relaxed);
        for payment in payments {
            intake.call(Call::Submit(payment, oneshot::channel().0));
        }
        (intake.driver.bytes(Lane::Bulk), intake.jobs.bytes(Lane::Bulk))
    }

    #[test]
    fn a_burst_goes_to_the_verifiers_while_a_core_is_free_and_otherwise_stays_one_batch_up_to_a_turn() {
        let (to_driver, to_verifiers) = routed(300, false);
        assert!(to_driver <= DRIVER_VERIFY_BYTES_MAX && to_verifiers > to_driver);
        assert_eq!(routed(300, true), (to_driver + to_verifiers, 0));
        let (to_driver, to_verifiers) = routed(800, true);
        assert!(to_driver <= TURN_BULK_BYTES_MAX && to_verifiers > 0);
    }
}
