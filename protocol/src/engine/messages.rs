//! Dispatches peer messages and answers requests (`SPEC.md` N-5, N-6, N-20…N-23).

use super::api::{Destination, Effect, Offence, ReplyTag, Time};
use super::context::StepContext;
use super::payments::{Origin, Payments};
use super::peers::Purpose;
use super::{Blocks, Engine, Ledger, PeerTag, RequestId, Turn, fitting, rotated};
use crate::bounds::{REQUEST_CERTIFICATES_MAX, REQUEST_TRANSACTIONS_MAX, RESPONSE_BYTES_MAX};
use crate::hash::Txid;
use crate::keys::Verified;
use crate::transaction::Transaction;
use crate::validator::Epoch;
use crate::wire::{Request, Response, SnapshotPiece, StatusRequest, StatusResponse, Vote};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Maximum size of a list in a response, in bytes, leaving room for framing.
const RESPONSE_LIST_BYTES_MAX: usize = RESPONSE_BYTES_MAX - 1024;
/// Interval between status requests, in milliseconds.
const STATUS_INTERVAL_MS: u64 = 500;
/// Shorter status interval, in milliseconds. Used after round 0, to spread proofs of lock,
/// and while fetching blocks, to find all peers that have them.
const STATUS_INTERVAL_BUSY_MS: u64 = 200;
/// Status interval of a validator that listens, in milliseconds. It must come round to all its peers (D-18).
const STATUS_INTERVAL_LISTENING_MS: u64 = 100;
/// Number of unanswered status requests from which fetching blocks no longer shortens the interval. The line is then
/// long, and each packet that it loses holds up the blocks behind it for a round trip.
const STATUSES_UNANSWERED_MAX: usize = 4;

impl<L: Ledger> Engine<L> {
    /// Handles gossiped votes.
    pub(super) fn on_votes(&mut self, peer: PeerTag, votes: Vec<Verified<Vote>>, now: Time, turn: &mut Turn) {
        let (payments, blocks, mut cx) = self.parts(now, turn);
        for vote in votes {
            match vote.into_inner() {
                Vote::Finality(batch) => payments.on_vote_batch(Some(peer), batch, &mut cx),
                Vote::Block(vote) => blocks.on_block_vote(Some(peer), vote, &mut cx),
                Vote::Seal(seal) => blocks.on_seal(peer, seal, &mut cx),
                Vote::Evidence(evidence) => cx.on_evidence(peer, &evidence),
            }
        }
    }

    /// Handles the response to one of our requests.
    pub(super) fn on_answered(
        &mut self,
        id: RequestId,
        peer: PeerTag,
        response: Verified<Response>,
        now: Time,
        turn: &mut Turn,
    ) {
        let Some((purpose, asked_at)) = self.peers.take(id) else { return };
        if let Response::Status(status) = &*response {
            self.parts(now, turn).2.request_last_block(peer, status.tip);
            let voter = if let Purpose::VotesOf(voter) = purpose { Some(voter) } else { None };
            let (gap, payments, mut cx) = self.gap_parts(now, turn);
            gap.on_status((id, peer), voter, status, payments, &mut cx);
        }
        let (payments, blocks, mut cx) = self.parts(now, turn);
        match (purpose, response.into_inner()) {
            (Purpose::Poll, Response::Query(answer)) => payments.on_poll_answer(id, Some((peer, answer)), &mut cx),
            (Purpose::Bodies(asked), Response::Transactions(bodies)) => {
                on_bodies(peer, &asked, bodies, payments, blocks, &mut cx);
            }
            (Purpose::Certificates, Response::Certificates(batches)) => {
                batches.into_iter().for_each(|batch| payments.on_vote_batch(Some(peer), batch, &mut cx));
            }
            (Purpose::Blocks(request), Response::Blocks(given)) => cx.on_given_blocks(id, peer, request, given),
            (Purpose::LastBlock(_), Response::Blocks(given)) => {
                given.iter().take(1).for_each(|it| cx.on_last_block(it))
            }
            (Purpose::Status | Purpose::VotesOf(_), Response::Status(status)) => {
                cx.compare_tip(peer, status.tip, status.hash);
                if status.tip == cx.chain.state.height && cx.signer.awaited().is_none() {
                    on_status(peer, status, payments, blocks, &mut cx);
                } else {
                    cx.behind(status.tip, peer);
                    cx.note_round_trip(peer, asked_at);
                }
            }
            (Purpose::OwnSignatures(validator), Response::Status(status)) => {
                // Process its messages as usual, which detects unknown signatures by our
                // key (D-17).
                let epoch = status.epoch;
                let tip = status.tip;
                cx.behind(tip, peer);
                cx.compare_tip(peer, tip, status.hash);
                on_status(peer, status, payments, blocks, &mut cx);
                cx.on_heard(validator, epoch, tip);
            }
            (purpose, _) => {
                cx.effect(Effect::Penalty(peer, Offence::InvalidAnswer));
                on_unanswered(id, &purpose, payments, &mut cx);
            }
        }
    }

    /// Handles the failure of one of our requests.
    pub(super) fn on_failed(&mut self, id: RequestId, now: Time, turn: &mut Turn) {
        let (payments, _, mut cx) = self.parts(now, turn);
        if let Some((purpose, _)) = cx.peers.take(id) {
            on_unanswered(id, &purpose, payments, &mut cx);
        }
    }

    /// Answers a peer's request.
    pub(super) fn on_asked(&mut self, peer: PeerTag, tag: ReplyTag, request: Request, now: Time, turn: &mut Turn) {
        let (payments, blocks, mut cx) = self.parts(now, turn);
        let response = match request {
            Request::Query(query) => Response::Query(payments.answer_query(peer, &query, &mut cx)),
            Request::Transactions(txids) => {
                let asked = txids.iter().take(REQUEST_TRANSACTIONS_MAX);
                let found = asked.filter_map(|txid| blocks.body_of(txid, payments));
                Response::Transactions(fitting(found, RESPONSE_LIST_BYTES_MAX).collect())
            }
            Request::Certificates(txids) => {
                let asked = txids.get(..REQUEST_CERTIFICATES_MAX).unwrap_or(&txids);
                let found = rotated(payments.batches_for_peer(&rotated(asked.to_vec(), now)), now);
                Response::Certificates(fitting(found.into_iter(), RESPONSE_LIST_BYTES_MAX).collect())
            }
            Request::Status(request) => Response::Status(status_for(&request, payments, blocks, &cx)),
            // The node answers these from storage.
            Request::Blocks(_) => Response::Blocks(Vec::new()),
            Request::Snapshot(_) => Response::Snapshot(SnapshotPiece::Outputs(Vec::new())),
        };
        cx.effect(Effect::Respond(tag, response));
    }

    /// Periodically asks a peer for its status (N-22).
    pub(super) fn request_status(&mut self, now: Time, turn: &mut Turn) {
        if now < self.next_status {
            return;
        }
        let seeks_sources =
            self.peers.is_catching_up() && self.peers.unanswered(&Purpose::Status) < STATUSES_UNANSWERED_MAX;
        let is_calm = self.blocks.round().0 == 0 && !seeks_sources;
        let interval_ms = match is_calm {
            _ if self.parts(now, turn).2.is_listening() => STATUS_INTERVAL_LISTENING_MS,
            true => STATUS_INTERVAL_MS,
            false => STATUS_INTERVAL_BUSY_MS,
        };
        self.next_status = now.plus_ms(interval_ms);
        let (_, blocks, mut cx) = self.parts(now, turn);
        let request = Request::Status(blocks.status_request(&cx));
        cx.request(Purpose::Status, Destination::Any, request);
    }
}

/// Handles the messages in a peer's status.
fn on_status(
    peer: PeerTag,
    status: StatusResponse,
    payments: &mut Payments,
    blocks: &mut Blocks,
    cx: &mut StepContext<'_>,
) {
    for batch in status.batches {
        payments.on_vote_batch(Some(peer), batch, cx);
    }
    for seal in status.seals {
        blocks.on_seal(peer, seal, cx);
    }
    for evidence in status.evidence {
        cx.on_evidence(peer, &Arc::new(evidence));
    }
    for proposal in status.proposals {
        blocks.on_proposal(Some(peer), proposal, cx);
    }
    blocks.take_proofs_among(&status.votes, cx);
    for vote in status.votes {
        blocks.on_block_vote(Some(peer), vote, cx);
    }
}

/// Handles requested transactions. A proposal may need them even if the pool refuses them.
fn on_bodies(
    peer: PeerTag,
    asked: &BTreeSet<Txid>,
    bodies: Vec<Arc<Transaction>>,
    payments: &mut Payments,
    blocks: &mut Blocks,
    cx: &mut StepContext<'_>,
) {
    // We would pass the body of a proposal on to older programs, which cannot decode it (U-6).
    if !bodies.iter().all(|body| cx.chain.state.rules.can_decode(body)) {
        return;
    }
    for body in bodies {
        let txid = body.txid();
        // Otherwise a response would be a way around the quotas of gossip.
        if !asked.contains(&txid) {
            return cx.effect(Effect::Penalty(peer, Offence::InvalidAnswer));
        }
        cx.peers.no_longer_wanted(&txid);
        blocks.on_body(&body, cx.now);
        let _ = payments.admit(Verified::assume_verified(Arc::unwrap_or_clone(body)), Origin::Peer, cx);
    }
}

/// Handles an unanswered request. Requests for transactions, status and blocks are retried when
/// due.
fn on_unanswered(id: RequestId, purpose: &Purpose, payments: &mut Payments, cx: &mut StepContext<'_>) {
    match purpose {
        Purpose::Poll => payments.on_poll_answer(id, None, cx),
        Purpose::Blocks(_) => cx.on_no_blocks(id),
        Purpose::OwnSignatures(validator) => cx.signer.ask_again(*validator, cx.now),
        Purpose::Certificates | Purpose::Bodies(_) | Purpose::Status | Purpose::VotesOf(_) | Purpose::LastBlock(_) => {}
    }
}

/// Returns this node's tip, and the messages of the current height that the peer may lack (N-6).
/// If the request names a voter (D-18, P-10), returns that one's signatures instead, as many as fit.
fn status_for(request: &StatusRequest, payments: &Payments, blocks: &Blocks, cx: &StepContext<'_>) -> StatusResponse {
    let state = &cx.chain.state;
    let mut status = StatusResponse {
        tip: state.height,
        hash: state.hash,
        epoch: state.epoch,
        proposals: Vec::new(),
        votes: Vec::new(),
        seals: Vec::new(),
        evidence: Vec::new(),
        batches: Vec::new(),
    };
    if let Some(history) = cx.signer.awaited() {
        if history.tip.0.checked_sub(1) == Some(request.tip.0) {
            status.votes = history.precommits(history.tip);
        }
        if request.voter.is_some() {
            // The records that are set aside may hold the voter's signatures, so this must not count.
            status.epoch = Epoch(u64::MAX);
        }
    } else if let Some(voter) = &request.voter {
        if cx.signer.is_own(voter) && cx.signer.is_suspended() {
            // Our vote history may lack votes, so our list must not close a peer's gap (P-10).
            status.epoch = Epoch(u64::MAX);
        }
        (status.proposals, status.votes) = blocks.signed_by(voter, cx);
        if let Some(index) = cx.chain.validators().index_of(voter) {
            status.seals = blocks.seals_of(index);
            status.batches = payments.newest_of(index);
        }
    } else if request.tip == state.height {
        (status.proposals, status.votes) = blocks.messages_from(request.round);
        status.votes.extend(blocks.latest_proof(cx));
        status.seals = blocks.seals_for_peer(&request.seals, cx.now);
        status.evidence = cx.detector.for_peer(&request.evidence);
    }
    status
}
