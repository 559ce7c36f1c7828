//! Requests the data that gossip has not delivered (`SPEC.md` N-20 to N-23).
//!
//! Gossip is best effort: a full queue or a lost connection drops messages, and most are never sent again.
//! Instead of acknowledgements, the engine notices what it lacks, and pulls it from a peer (anti-entropy). So
//! the network layer may drop any message under load, at the price of time alone.
//!
//! ```text
//! a vote or proposal names an unknown txid ─► request the transaction            bodies.rs
//! a payment is not final in time           ─► request its votes                  payments/voting.rs
//! twice a second                           ─► request a peer's tip and votes     messages.rs
//! a peer claims a higher tip               ─► request blocks                     catch_up.rs
//! ```
//!
//! [`Peers`] remembers the [`Purpose`] of each request, so that `messages.rs` can route its answer.
//! It runs on the engine's thread, and only emits effects; the node chooses the connection.
//!
//! # Invariants
//!
//! - A peer's claim decides only whom we ask. Transactions are checked against their txids, and
//!   blocks against their commits.
//! - No peer can stall us by promising data and withholding it. Each request has a timeout, and
//!   retries go to other peers.
//! - Requests that a peer can provoke for free get only a part of the capacity, so that they cannot
//!   displace those that votes and blocks need.
//!
//! [`bodies`] fetches transactions. [`catch_up`] shares missing blocks out among peers, each a [`source`] with a
//! [`window`] of requests in flight, and [`early`] buffers those that arrive out of order.

mod bodies;
mod catch_up;
mod early;
mod source;
mod window;

pub(super) use bodies::GOSSIP_GRACE_MS;
pub use window::{Ticket, Window};

use super::api::{Destination, Effect, Time};
use super::context::StepContext;
use super::{PeerTag, RequestId, earlier};
use crate::bitmap::Bitmap;
use crate::hash::Txid;
use crate::keys::PublicKey;
use crate::validator::{Height, Round};
use crate::wire::{BlocksRequest, Request, StatusRequest};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use bodies::Bodies;
use catch_up::CatchUp;

/// Time without progress after which a request is assumed to have failed, in milliseconds. Longer
/// than the network's timeout (N-14).
const REQUEST_MS_MAX: u64 = 12_000;
/// Delay before votes are requested again from another peer, in milliseconds.
const VOTES_RETRY_MS: u64 = 1_000;

/// The purpose of a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    /// A poll.
    Poll,
    /// Missing transactions.
    Bodies(BTreeSet<Txid>),
    /// Votes for transactions that wait for a quorum.
    Certificates,
    /// Blocks that others have decided.
    Blocks(BlocksRequest),
    /// The height and round of a peer.
    Status,
    /// Signatures by our key that the given validator holds (D-18).
    OwnSignatures(PublicKey),
    /// The given validator's own votes for payments that are in no block (P-10).
    VotesOf(PublicKey),
    /// The last block of this peer, which may have a signature of our key (D-18).
    LastBlock(PeerTag),
}

/// Requests in flight, and data still to be requested.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Peers {
    next: u64,
    /// Unanswered requests, each with the time of its start or last progress.
    pending: BTreeMap<RequestId, (Purpose, Time)>,
    bodies: Bodies,
    catch_up: CatchUp,
    /// Start time of the outstanding request for votes, if any.
    votes_asked_at: Option<Time>,
}

impl Peers {
    /// Removes an answered or failed request. Returns its purpose, and the time of its start or last progress.
    pub fn take(&mut self, id: RequestId) -> Option<(Purpose, Time)> {
        let (purpose, at) = self.pending.remove(&id)?;
        if purpose == Purpose::Certificates {
            self.votes_asked_at = None;
        }
        Some((purpose, at))
    }

    /// Returns the number of requests in flight with this purpose.
    pub fn unanswered(&self, purpose: &Purpose) -> usize {
        self.pending.values().filter(|(pending, _)| pending == purpose).count()
    }

    /// Returns the id of the next request. Ids rise.
    pub(crate) const fn next_id(&self) -> RequestId {
        RequestId(self.next)
    }

    /// Notes that an answer is arriving.
    pub fn note_progress(&mut self, id: RequestId, now: Time) {
        let Some((purpose, heard_at)) = self.pending.get_mut(&id) else { return };
        *heard_at = now;
        if let Purpose::Blocks(request) = purpose {
            self.catch_up.note_progress(id, *request, now);
        }
    }

    /// Forgets a request whose response is no longer needed.
    pub fn forget(&mut self, id: RequestId) {
        self.pending.remove(&id);
    }

    /// Returns the time at which the outstanding request for votes may be retried, if there is one.
    pub(crate) fn votes_awaited_until(&self) -> Option<Time> {
        self.votes_asked_at.map(|at| at.plus_ms(VOTES_RETRY_MS))
    }

    /// Returns the number of requests in flight.
    pub fn on_the_way(&self) -> usize {
        self.pending.len()
    }

    /// Returns the time at which the next request is due. `next` is the height after our tip.
    pub fn deadline(&self, next: Height) -> Option<Time> {
        earlier(self.bodies.deadline(), self.blocks_deadline(next))
    }

    /// Returns the time at which the next request for blocks is due.
    pub(crate) fn blocks_deadline(&self, next: Height) -> Option<Time> {
        self.catch_up.deadline(next)
    }
}

impl StepContext<'_> {
    /// Sends a request.
    pub fn request(&mut self, purpose: Purpose, to: Destination, request: Request) -> RequestId {
        let id = self.peers.next_id();
        self.peers.next += 1;
        self.peers.pending.insert(id, (purpose, self.now));
        // Expire old requests: a full queue may have dropped their failure notice.
        while let Some(oldest) = self.peers.pending.first_entry()
            && oldest.get().1.plus_ms(REQUEST_MS_MAX) <= self.now
        {
            oldest.remove();
        }
        self.effect(Effect::Request(id, to, request));
        id
    }

    /// Asks the node of the validator `holder` for the signatures of `voter` that it has (N-6).
    pub(crate) fn request_signatures(&mut self, purpose: Purpose, holder: PublicKey, voter: PublicKey) {
        let request = StatusRequest {
            tip: self.chain.state.height,
            round: Round(0),
            seals: Bitmap::default(),
            evidence: Bitmap::default(),
            voter: Some(voter),
        };
        self.request(purpose, Destination::Validator(holder), Request::Status(request));
    }

    /// Asks for votes about transactions (F-6).
    pub(crate) fn request_certificates(&mut self, txids: Vec<Txid>, to: Destination) {
        self.peers.votes_asked_at = Some(self.now);
        self.request(Purpose::Certificates, to, Request::Certificates(txids));
    }
}
