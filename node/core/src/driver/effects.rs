//! Performs the effects of a committed turn: swarm commands, replies to callers and events for
//! readers. Never blocks.

use super::outbox::{Outbox, pack};
use super::rebroadcast::Rebroadcast;
use super::stranded::is_unnoticed;
use super::tags::{PeerTags, Waiting, outbound};
use super::view_writer::ViewWriter;
use crate::masternodes::Directory;
use crate::mutex::lock;
use crate::network::{Bundle, Command, GossipId};
use crate::verify::Admission;
use crate::verify::seen::{SeenVotes, VoteName};
use crate::view::{SubmitError, View};
use libp2p::PeerId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Admitted, Destination, Effect, Refusal, ReplyTag, RequestId, Time};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::wire::{Request, Topic, Vote};
use tokio::sync::mpsc;

/// Time that a due rebroadcast waits for a turn before it causes one, in milliseconds.
const REBROADCAST_SLACK_MS: u64 = 100;
/// Maximum number of local callers awaiting admission. Beyond this, the oldest gets "busy".
const CALLS_WAITING_MAX: usize = 8_192;

/// Local callers that wait for the admission of their transaction.
#[derive(Debug, Default)]
pub struct Callers {
    waiting: BTreeMap<u64, Admission>,
    next: u64,
}

impl Callers {
    /// Registers a caller and returns its reply tag.
    pub fn add(&mut self, admission: Admission) -> ReplyTag {
        let number = self.next;
        self.next = self.next.wrapping_add(1);
        self.insert(number, admission);
        Waiting::Local(number).tag()
    }

    /// Registers a caller that the driver has numbered.
    pub(super) fn insert(&mut self, number: u64, admission: Admission) {
        self.waiting.insert(number, admission);
        if self.waiting.len() > CALLS_WAITING_MAX {
            // Too many callers wait. Dropping the oldest one's reply channel tells it that the node is busy.
            self.waiting.pop_first();
        }
    }

    fn answer(&mut self, tag: ReplyTag, result: Result<Admitted, Refusal>) {
        if let Waiting::Local(number) = Waiting::of(tag)
            && let Some(admission) = self.waiting.remove(&number)
        {
            let _ = admission.send(result.map_err(SubmitError::Refused));
        }
    }
}

/// Routes effects to their destinations.
#[derive(Debug)]
pub struct EffectHandler {
    /// Commands for the swarm. If the queue is full, they are dropped and counted.
    pub commands: mpsc::Sender<Command>,
    /// The engine's tags for peers.
    pub peers: Arc<PeerTags>,
    /// Directory of validator nodes.
    pub directory: Arc<Directory>,
    /// Updates the view for readers.
    pub readers: ViewWriter,
    /// The view, used for its counters and for the state that other components write.
    pub view: Arc<View>,
    /// Votes and proposals already seen.
    pub votes: Arc<SeenVotes>,
    /// Local callers.
    pub callers: Callers,
    /// Transactions waiting to be gossiped.
    pub outbox: Outbox,
    /// Local transactions to rebroadcast.
    pub rebroadcast: Rebroadcast,
}

impl EffectHandler {
    /// Performs the effects of one turn and sends any gossip that is due. Returns the requests that
    /// failed at once because no suitable peer is connected.
    pub fn perform(&mut self, now: Time, mut effects: Vec<Effect>) -> Vec<RequestId> {
        let mut votes = Bundle::default();
        let mut bundles = Vec::new();
        let mut for_peers = Vec::new();
        let mut answers = Vec::new();
        // Remove all effects except events from `effects`, and group them by kind. Events are the majority and are
        // handled last, so leaving them in place saves moving them to another vector.
        for effect in effects.extract_if(.., |effect| !matches!(effect, Effect::Event(_))) {
            match effect {
                Effect::PublishTransactions(transactions) => self.publish(now, transactions),
                Effect::PublishVote(vote) => bundles.extend(self.encoded(&vote).and_then(|vote| votes.add(vote))),
                Effect::Admission(tag, result) => answers.push((tag, result)),
                effect => for_peers.push(effect),
            }
        }
        bundles.extend(votes.take());
        // Send all commands back to back, so that the swarm can put them into the same packets. Transactions go first,
        // or peers would have to request the ones that our votes and queries name.
        self.gossip(now);
        let failed = for_peers.into_iter().filter_map(|effect| self.carry_out(now, effect)).collect();
        bundles.into_iter().for_each(|bundle| self.send(Command::Publish(Topic::Votes, bundle)));
        effects.into_iter().for_each(|event| _ = self.carry_out(now, event));
        self.readers.catch_up(now);
        // Answer all clients together. Otherwise their thread would wake up and write once for each payment.
        answers.into_iter().for_each(|(tag, result)| self.callers.answer(tag, result));
        self.readers.announce();
        failed
    }

    /// Performs the effects that precede their turn's sync (D-1). The pool does not show the turn
    /// yet, so nothing is rebroadcast.
    pub(super) fn perform_early(&mut self, now: Time, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::PublishTransactions(transactions) => self.publish(now, transactions),
                effect => _ = self.carry_out(now, effect),
            }
        }
        self.send_payments(now, Vec::new());
        self.readers.announce();
    }

    /// Returns the time at which gossip or statuses are next due.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        let rebroadcast = self.rebroadcast.deadline().map(|at| at.plus_ms(REBROADCAST_SLACK_MS));
        [self.outbox.deadline(), rebroadcast, self.readers.deadline()].into_iter().flatten().min()
    }

    fn publish(&mut self, now: Time, mut transactions: Vec<Arc<Transaction>>) {
        transactions.retain(|transaction| !self.rebroadcast.hasten(transaction.txid()));
        for transaction in &transactions {
            self.rebroadcast.watch(transaction.txid(), now);
        }
        self.outbox.add(transactions);
    }

    fn gossip(&mut self, now: Time) {
        if self.directory.take_rejoined() {
            self.rebroadcast.restart(now);
        }
        let pooled = |txid: &Txid| self.readers.pooled(txid);
        let unnoticed = self.rebroadcast.due(now, |txid| pooled(txid).is_some_and(|(_, status)| is_unnoticed(&status)));
        let again: Vec<_> = unnoticed.iter().filter_map(|txid| Some(pooled(txid)?.0)).collect();
        let repeated = if again.is_empty() { Vec::new() } else { pack(&again, now.0) };
        self.send_payments(now, repeated);
        self.resend_stranded(now);
    }

    fn resend_stranded(&mut self, now: Time) {
        let swarm = &self.view.swarm;
        let Some(uplink_since) = swarm.position.load().uplinks.iter().map(|(_, since)| *since).max() else { return };
        let due = self.rebroadcast.stranded.due(now, uplink_since, &self.view.payments());
        if !due.is_empty() {
            // Encode the payments as gossip messages, with `now + 1` as a nonce. The periodic rebroadcast uses `now`,
            // and may have just sent the same payments. With the same nonce our message could be identical, and
            // gossipsub would drop it as a duplicate (N-12).
            lock(&swarm.resent).extend(pack(&due, now.0.wrapping_add(1)));
            swarm.peer_control.wake();
        }
    }

    /// Gossips the outbox's due messages, and then the `repeated` ones.
    fn send_payments(&mut self, now: Time, repeated: Vec<Vec<u8>>) {
        for message in self.outbox.due(now).into_iter().chain(repeated) {
            self.send(Command::Publish(Topic::Transactions, message));
        }
    }

    /// Encodes a vote of this node and marks it as seen, to ignore echoes. Returns `None` if it was
    /// already relayed, as evidence may have been.
    fn encoded(&self, vote: &Vote) -> Option<Vec<u8>> {
        if let Vote::Finality(batch) = vote {
            self.view.payment_votes.add(u64::try_from(batch.votes.len()).unwrap_or(u64::MAX));
        }
        Some(encode(vote)).filter(|vote| self.votes.insert(VoteName::of(vote), Instant::now()))
    }

    fn carry_out(&mut self, now: Time, effect: Effect) -> Option<RequestId> {
        match effect {
            // `perform` takes these two out beforehand and sends them in batches.
            Effect::PublishTransactions(_) | Effect::PublishVote(_) => {}
            Effect::PublishProposal(proposal) => self.send(Command::Publish(Topic::Blocks, encode(&*proposal))),
            Effect::Request(id, destination, request) => return self.request(id, destination, &request),
            Effect::Respond(tag, response) => {
                if let Waiting::Peer(id) = Waiting::of(tag) {
                    self.send(Command::Respond(id, encode(&response)));
                }
            }
            Effect::Admission(tag, result) => self.callers.answer(tag, result),
            Effect::Verdict(tag, verdict) => self.send(Command::Verdict(GossipId(tag.0), verdict)),
            Effect::Penalty(tag, offence) => {
                if let Some(peer) = self.peers.peer(tag) {
                    self.send(Command::Penalize(peer, offence));
                }
            }
            Effect::Event(event) => self.readers.tell_soon(now, event),
        }
        None
    }

    fn resolve(&self, destination: Destination) -> Option<PeerId> {
        match destination {
            Destination::Validator(key) => self.directory.node_of(&key),
            Destination::Peer(tag) => self.peers.peer(tag),
            Destination::Any => self.directory.any(),
        }
    }

    fn request(&self, id: RequestId, destination: Destination, request: &Request) -> Option<RequestId> {
        let kind = request.kind();
        if crate::sync::supersedes(&self.view, request) {
            return Some(id);
        }
        let Some(peer) = self.resolve(destination) else { return Some(id) };
        let command = Command::Request { id: outbound(id, kind), peer, kind, body: encode(request) };
        if self.commands.try_send(command).is_ok() {
            return None;
        }
        self.view.overload.commands.count();
        Some(id)
    }

    fn send(&self, command: Command) {
        if self.commands.try_send(command).is_err() {
            self.view.overload.commands.count();
        }
    }
}
