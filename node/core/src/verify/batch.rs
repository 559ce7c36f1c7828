//! Processes a batch of jobs: verifies signatures together, then emits verdicts, penalties
//! and driver inputs.

use super::cache::CheckedSignatures;
use super::decode::{Gossiped, gossip, votes};
use super::lanes::Lane;
use super::passing_on::VoterQuotas;
use super::proposals::is_due;
use super::seen::{SeenVotes, VoteName};
use super::{Admission, DriverInput, Job, SourcePeer};
use crate::network::{Command, GossipId, Permit};
use crate::view::{SubmitError, View};
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Instant;
use timecoin_protocol::block::Proposal;
use timecoin_protocol::codec::{encode, encoded_len};
use timecoin_protocol::engine::{GossipTag, Input, Offence, RequestId, Source, Status, Verdict};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::{KeyCache, PublicKey, SignatureCache, SignatureCheck, Signed, Verified, verify_batch};
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::{Epoch, Round};
use timecoin_protocol::wire::{Announcement, Response, Vote};
use tokio::sync::mpsc;

thread_local! {
    /// The keys that this thread has seen. A shared cache would need a lock for each signature.
    static KEYS: RefCell<KeyCache> = RefCell::default();
}

/// Shared state and output channels of the verifiers.
#[derive(Debug)]
pub struct VerifierOutputs {
    /// The view, for the current validators and the drop counters.
    pub view: Arc<View>,
    /// Signatures checked before.
    pub signatures: CheckedSignatures,
    /// Votes and proposals already seen.
    pub votes: Arc<SeenVotes>,
    /// Relay quota of each validator.
    pub passed_on: VoterQuotas,
    /// Announcements for the directory. Dropped if the queue is full, since they are repeated.
    pub announcements: mpsc::Sender<(GossipId, Verified<Announcement>)>,
    /// Commands for the swarm. If the queue is full, they are dropped and counted.
    pub commands: mpsc::Sender<Command>,
}

/// The source of a message, which must be told the result.
#[derive(Debug)]
enum ReplyTo {
    Gossip(GossipId, SourcePeer),
    Votes(SourcePeer, Permit),
    Answer(RequestId, SourcePeer),
    Local { test_only: bool, admission: Admission },
}

/// The decoded content of a job.
enum Message {
    Gossip(Gossiped),
    /// The payment of a local caller.
    Payment(Box<Transaction>),
    Votes(Vec<Vote>),
    Response(Response),
}

impl Signed for Message {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        match self {
            Self::Gossip(Gossiped::Transactions(all)) => {
                all.iter().for_each(|one| one.signature_checks(genesis, checks))
            }
            Self::Gossip(Gossiped::Proposal(proposal)) => proposal.signature_checks(genesis, checks),
            Self::Gossip(Gossiped::Announcement(announcement)) => announcement.signature_checks(genesis, checks),
            Self::Payment(payment) => payment.signature_checks(genesis, checks),
            Self::Votes(votes) => votes.iter().for_each(|vote| vote.signature_checks(genesis, checks)),
            Self::Response(response) => response.signature_checks(genesis, checks),
        }
    }
}

/// Passes a verified item to the driver, with its lane and its size in bytes.
type HandOver<'a> = &'a dyn Fn(Lane, DriverInput, usize);

impl VerifierOutputs {
    /// Decodes and verifies jobs, passing valid ones to `hand_over`.
    pub fn check(&self, jobs: Vec<Job>, hand_over: HandOver<'_>) {
        let verifier = BatchVerifier { outputs: self, hand_over };
        let messages = jobs.into_iter().filter_map(|job| verifier.decode(job));
        // A response may hold megabytes of blocks, which votes must not wait for.
        let (responses, others) = messages.partition(|(_, message)| matches!(message, Message::Response(_)));
        verifier.verify(others);
        verifier.verify(responses);
    }
}

/// The context for verifying one batch.
struct BatchVerifier<'a> {
    outputs: &'a VerifierOutputs,
    hand_over: HandOver<'a>,
}

/// The cache of the verifiers, whose misses are counted as checks.
impl SignatureCache for BatchVerifier<'_> {
    fn contains(&self, check: &SignatureCheck) -> bool {
        let is_cached = self.outputs.signatures.contains(check);
        self.outputs.view.work.signature_checks.inc_by(u64::from(!is_cached));
        is_cached
    }

    fn insert(&self, check: &SignatureCheck) {
        self.outputs.signatures.insert(check);
    }
}

/// The role of a message's signer, as far as this node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SignerRole {
    /// A validator of the message's epoch (the current one, the next, or the last block's). The
    /// message is forwarded.
    Member,
    /// Our own key, in an epoch whose validators are not yet known. The message may disable
    /// signing (D-17), and is not forwarded.
    Own,
    /// An irrelevant or outdated vote, or unneeded evidence. Dropped without a signature check.
    Stranger,
}

impl BatchVerifier<'_> {
    /// Decodes a job, and drops the parts that are signed by strangers.
    fn decode(&self, job: Job) -> Option<(ReplyTo, Message)> {
        let (from, reply_to, decoded) = match job {
            Job::Gossip { id, from, topic, bytes } => {
                (from, ReplyTo::Gossip(id, from), gossip(topic, &bytes).ok().map(Message::Gossip))
            }
            Job::Votes { from, bytes, room } => {
                (from, ReplyTo::Votes(from, room), votes(&bytes).ok().map(Message::Votes))
            }
            Job::Answer { request, from, kind, bytes } => {
                (from, ReplyTo::Answer(request, from), Response::decode(kind, &bytes).ok().map(Message::Response))
            }
            Job::Local { transaction, test_only, admission } => {
                return Some((ReplyTo::Local { test_only, admission }, Message::Payment(transaction)));
            }
        };
        let Some(mut message) = decoded else {
            self.unreadable(from, reply_to);
            return None;
        };
        // Anyone can make a key and sign with it, so only the signatures of validators are worth a check.
        let is_stranger = |key: &PublicKey, epoch| self.role(key, epoch) == SignerRole::Stranger;
        match &mut message {
            Message::Votes(votes) => votes.retain(|vote| self.role_of(vote) != SignerRole::Stranger),
            Message::Response(Response::Certificates(batches)) => {
                batches.retain(|batch| !is_stranger(&batch.voter, batch.epoch))
            }
            Message::Gossip(Gossiped::Proposal(proposal))
                if is_stranger(&proposal.proposer, proposal.block.header.epoch) =>
            {
                self.ignore(&reply_to);
                return None;
            }
            Message::Gossip(_) | Message::Payment(_) | Message::Response(_) => {}
        }
        Some((reply_to, message))
    }

    fn role_of(&self, vote: &Vote) -> SignerRole {
        match vote {
            Vote::Finality(batch) => self.role(&batch.voter, batch.epoch),
            Vote::Block(vote) if vote.height < self.outputs.view.state.load().height => SignerRole::Stranger,
            Vote::Block(vote) => self.role(&vote.voter, vote.epoch),
            Vote::Seal(seal) => self.role(&seal.voter, seal.epoch),
            // Accept the first evidence against each punishable key, whatever its epoch.
            Vote::Evidence(evidence) => {
                let offender = evidence.offender();
                let is_new = !self.outputs.view.accused.contains_key(&offender);
                let counts = is_new && self.outputs.view.state.load().is_accusable(&offender);
                if counts { SignerRole::Member } else { SignerRole::Stranger }
            }
        }
    }

    fn role(&self, key: &PublicKey, epoch: Epoch) -> SignerRole {
        let state = self.outputs.view.state.load();
        match state.set_of(epoch) {
            Some(set) if set.index_of(key).is_some() => SignerRole::Member,
            None if epoch > state.epoch && self.outputs.view.validator == Some(*key) => SignerRole::Own,
            _ => SignerRole::Stranger,
        }
    }

    /// Verifies all messages in one batch (K-3). Delivers the valid ones and refuses the others.
    fn verify(&self, messages: Vec<(ReplyTo, Message)>) {
        if messages.is_empty() {
            return;
        }
        self.outputs.view.work.signature_batches.inc();
        let (senders, groups): (Vec<_>, Vec<_>) =
            messages.into_iter().map(|(reply_to, message)| (reply_to, vec![message])).unzip();
        let genesis = &self.outputs.view.genesis_hash;
        let verified = KEYS.with_borrow_mut(|keys| keys.verify_all(groups, genesis, self, &mut rand::rng()));
        for (reply_to, group) in senders.into_iter().zip(verified) {
            match group.and_then(|mut group| group.pop()) {
                Some(message) => self.deliver(reply_to, message),
                None => self.refuse(reply_to),
            }
        }
    }

    fn deliver(&self, reply_to: ReplyTo, message: Verified<Message>) {
        fn each<T>(parts: Vec<T>) -> Vec<Verified<T>> {
            parts.into_iter().map(Verified::assume_verified).collect()
        }
        match message.into_inner() {
            Message::Gossip(Gossiped::Transactions(transactions)) => self.transactions(reply_to, each(transactions)),
            Message::Gossip(Gossiped::Proposal(proposal)) => {
                self.proposal(reply_to, Verified::assume_verified(*proposal))
            }
            Message::Gossip(Gossiped::Announcement(announcement)) => {
                self.announcement(reply_to, Verified::assume_verified(announcement))
            }
            Message::Payment(payment) => self.payment(reply_to, Verified::assume_verified(*payment)),
            Message::Votes(votes) => self.votes(reply_to, each(votes)),
            Message::Response(response) => self.response(reply_to, Verified::assume_verified(response)),
        }
    }

    fn transactions(&self, reply_to: ReplyTo, transactions: Vec<Verified<Transaction>>) {
        let ReplyTo::Gossip(id, from) = reply_to else { return };
        let bytes = transactions.iter().map(|transaction| transaction.encoded_len()).sum();
        let source = Source::Gossip(from.tag, GossipTag(id.0));
        // The engine decides the verdict, since only it can check the ledger rules.
        (self.hand_over)(Lane::Bulk, DriverInput::Input(Input::Transactions(source, transactions)), bytes);
    }

    fn payment(&self, reply_to: ReplyTo, transaction: Verified<Transaction>) {
        let ReplyTo::Local { test_only, admission } = reply_to else { return };
        let bytes = transaction.encoded_len();
        (self.hand_over)(Lane::Bulk, DriverInput::Local { transaction, test_only, admission }, bytes);
    }

    fn votes(&self, reply_to: ReplyTo, votes: Vec<Verified<Vote>>) {
        let ReplyTo::Votes(from, _permit) = reply_to else { return };
        let passes_on = self.outputs.view.relay_needs.has_takers(); // relay only on demand (N-36)
        let now = Instant::now();
        let mut passed_on = Vec::new();
        let mut bytes = 0;
        let mut fresh = votes;
        fresh.retain(|vote| {
            let encoded = encode(&**vote);
            // Relays deliver a vote more than once. Without this, relayed votes could also circle for ever.
            if !self.outputs.votes.insert(VoteName::of(&encoded), now) {
                return false;
            }
            bytes += encoded.len();
            if self.role_of(vote) == SignerRole::Member {
                let voter = voter(vote);
                if passes_on
                    && !self.is_settled(vote)
                    && voter.is_none_or(|voter| self.outputs.passed_on.allow(voter, encoded.len(), now))
                {
                    passed_on.push(encoded);
                }
                if let Some(voter) = voter {
                    self.note_heard(voter, now);
                }
            }
            if let Vote::Evidence(evidence) = &**vote {
                // Record it now, so that no second piece is relayed before the driver's next turn.
                self.outputs.view.accused.entry(evidence.offender()).or_insert(evidence.kind());
            }
            true
        });
        // Relay first, so that the next hop need not wait for this node's turn.
        if !passed_on.is_empty() {
            self.command(Command::Relay(passed_on));
        }
        if !fresh.is_empty() {
            (self.hand_over)(Lane::Urgent, DriverInput::Input(Input::Votes(from.tag, fresh)), bytes);
        }
    }

    /// Notes a validator's message. A new validator displaces the former ones, which bounds the map.
    fn note_heard(&self, validator: PublicKey, now: Instant) {
        let view = &self.outputs.view;
        if view.heard.insert(validator, now).is_none() {
            let state = view.state.load();
            view.heard.retain(|other, _| *other == validator || state.is_validator(other));
        }
    }

    /// Returns whether all payments in a vote are already in blocks. Such replayed votes are not
    /// relayed.
    fn is_settled(&self, vote: &Vote) -> bool {
        let Vote::Finality(batch) = vote else { return false };
        let payments = self.outputs.view.payments();
        let is_committed =
            |txid| payments.left_with(txid).is_some_and(|known| matches!(known.status, Status::Committed(_)));
        batch.votes.iter().all(|(_, txid)| is_committed(txid))
    }

    fn proposal(&self, reply_to: ReplyTo, proposal: Verified<Proposal>) {
        let ReplyTo::Gossip(id, from) = reply_to else { return };
        let role = self.role(&proposal.proposer, proposal.block.header.epoch);
        if role == SignerRole::Member {
            self.note_heard(proposal.proposer, Instant::now());
        }
        let goes_on = role == SignerRole::Member && self.passes_on(&proposal);
        self.verdict(id, if goes_on { Verdict::Accept } else { Verdict::Ignore });
        let bytes = encoded_len(&*proposal);
        (self.hand_over)(Lane::Urgent, DriverInput::Input(Input::Proposal(from.tag, Box::new(proposal))), bytes);
    }

    /// Returns whether to forward a proposal (N-13): it must be by the scheduled proposer, have a valid proof, and be
    /// the first of its proposer and round. Otherwise any peer could flood the network with
    /// megabyte messages.
    fn passes_on(&self, proposal: &Proposal) -> bool {
        let state = self.outputs.view.state.load();
        let round = Round(self.outputs.view.standing.load().gauges.round);
        let header = &proposal.block.header;
        let name = VoteName::of(&encode(&(proposal.proposer, header.epoch, header.height, proposal.round)));
        let proof = || proposal.proof_checks(state.set_of(header.epoch)?.as_ref(), &self.outputs.view.genesis_hash);
        is_due(&state, round, proposal)
            && !self.outputs.votes.contains(&name)
            && proof().is_some_and(|checks| verify_batch(&checks, &mut rand::rng()))
            && self.outputs.votes.insert(name, Instant::now())
    }

    fn announcement(&self, reply_to: ReplyTo, announcement: Verified<Announcement>) {
        let ReplyTo::Gossip(id, _) = reply_to else { return };
        if self.outputs.announcements.try_send((id, announcement)).is_err() {
            self.outputs.view.overload.announcements.count();
            self.verdict(id, Verdict::Ignore);
        }
    }

    fn response(&self, reply_to: ReplyTo, response: Verified<Response>) {
        let ReplyTo::Answer(request, from) = reply_to else { return };
        let bytes = encoded_len(&*response);
        (self.hand_over)(Lane::Urgent, DriverInput::Input(Input::Answered(request, from.tag, response)), bytes);
    }

    fn ignore(&self, reply_to: &ReplyTo) {
        match reply_to {
            ReplyTo::Gossip(id, _) => self.verdict(*id, Verdict::Ignore),
            ReplyTo::Answer(request, _) => {
                (self.hand_over)(Lane::Urgent, DriverInput::Input(Input::Failed(*request)), 0)
            }
            ReplyTo::Votes(..) | ReplyTo::Local { .. } => {}
        }
    }

    /// Refuses a message that does not decode, or ignores it if the peer may follow later
    /// rules (N-25).
    fn unreadable(&self, from: SourcePeer, reply_to: ReplyTo) {
        let is_excused = self.outputs.view.peer_rules.excuses(&from.peer, Instant::now());
        if is_excused { self.ignore(&reply_to) } else { self.refuse(reply_to) }
    }

    /// Refuses a message that is malformed or has a bad signature.
    fn refuse(&self, reply_to: ReplyTo) {
        match reply_to {
            // The verdict also lowers the sender's score, since honest peers verify before
            // forwarding.
            ReplyTo::Gossip(id, _) => self.verdict(id, Verdict::Reject),
            ReplyTo::Votes(from, _) => self.command(Command::Penalize(from.peer, Offence::InvalidVote)),
            ReplyTo::Answer(request, from) => {
                self.command(Command::Penalize(from.peer, Offence::InvalidAnswer));
                (self.hand_over)(Lane::Urgent, DriverInput::Input(Input::Failed(request)), 0);
            }
            ReplyTo::Local { admission, .. } => {
                let _ = admission.send(Err(SubmitError::Signature));
            }
        }
    }

    fn verdict(&self, id: GossipId, verdict: Verdict) {
        self.outputs.view.queued_gossip.remove(id);
        self.command(Command::Verdict(id, verdict));
    }

    fn command(&self, command: Command) {
        if self.outputs.commands.try_send(command).is_err() {
            self.outputs.view.overload.commands.count();
        }
    }
}

/// Returns the signer of a vote, or `None` for evidence, which shows no validator to be alive.
fn voter(vote: &Vote) -> Option<PublicKey> {
    match vote {
        Vote::Finality(batch) => Some(batch.voter),
        Vote::Block(vote) => Some(vote.voter),
        Vote::Seal(seal) => Some(seal.voter),
        Vote::Evidence(_) => None,
    }
}
