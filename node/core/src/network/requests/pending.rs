//! Outgoing and incoming requests in flight.

use super::transfers::{STEP_TIME, Transfer};
use crate::bounds::{REQUESTS_PER_PEER_MAX, STRANGERS_REQUESTS_MAX};
use crate::network::{InboundId, Load, OutboundId, Permit, RequestFailure, RequestKind};
use libp2p::PeerId;
use libp2p::request_response::{OutboundFailure, OutboundRequestId, ResponseChannel};
use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::time::Instant;
use timecoin_protocol::codec::decode;
use timecoin_protocol::wire::BlocksRequest;

/// Maximum number of unanswered requests from validators. Further ones are refused.
const INBOUND_REQUESTS_MAX: usize = 4_096;
/// Maximum total size of unread responses, in bytes, half of it for non-validators. One response
/// always fits. Beyond this, requests are refused.
const ANSWERS_BYTES_MAX: usize = 256 * 1024 * 1024;

/// A request of this node.
#[derive(Debug)]
pub(super) struct Sent {
    pub(super) id: OutboundId,
    pub(super) peer: PeerId,
    pub(super) kind: RequestKind,
    /// Heights of the requested blocks; empty for other kinds.
    heights: Range<u64>,
}

impl Sent {
    pub(super) fn new(id: OutboundId, peer: PeerId, kind: RequestKind, body: &[u8]) -> Self {
        let heights = match (kind == RequestKind::Blocks).then(|| decode(body, body.len())) {
            Some(Ok(BlocksRequest { from, count })) => from.0..from.0.saturating_add(count.into()),
            _ => 0..0,
        };
        Self { id, peer, kind, heights }
    }
}

/// Outgoing requests awaiting a response.
#[derive(Debug, Default)]
pub(super) struct Outbound {
    waiting: HashMap<OutboundRequestId, Sent>,
    per_peer: HashMap<PeerId, usize>,
}

impl Outbound {
    /// Returns whether another request may be sent to this peer, which silently drops any beyond
    /// the limit.
    pub(super) fn has_capacity(&self, peer: &PeerId) -> bool {
        self.per_peer.get(peer).copied().unwrap_or(0) < REQUESTS_PER_PEER_MAX
    }

    /// Returns whether a request of this kind is in flight.
    pub(super) fn awaits(&self, kind: RequestKind) -> bool {
        self.waiting.values().any(|sent| sent.kind == kind)
    }

    /// Returns whether the peer is already asked for the first block of a request. A copy would only slow that down.
    pub(super) fn repeats(&self, new: &Sent) -> bool {
        let covers = |old: &Sent| old.peer == new.peer && old.heights.contains(&new.heights.start);
        !new.heights.is_empty() && self.waiting.values().any(covers)
    }

    /// Notes a request that was sent.
    pub(super) fn sent(&mut self, request: OutboundRequestId, sent: Sent) {
        let count = self.per_peer.entry(sent.peer).or_insert(0);
        *count = count.saturating_add(1);
        self.waiting.insert(request, sent);
    }

    /// Removes a finished request and returns it.
    pub(super) fn done(&mut self, request: OutboundRequestId) -> Option<Sent> {
        let sent = self.waiting.remove(&request)?;
        if let Some(count) = self.per_peer.get_mut(&sent.peer) {
            *count = count.saturating_sub(1);
            if *count == 0 {
                self.per_peer.remove(&sent.peer);
            }
        }
        Some(sent)
    }
}

/// Converts a libp2p failure.
pub(super) fn failure(error: &OutboundFailure) -> RequestFailure {
    match error {
        OutboundFailure::DialFailure => RequestFailure::Unreachable,
        OutboundFailure::Timeout => RequestFailure::Timeout,
        OutboundFailure::Io(error) if error.kind() == io::ErrorKind::TimedOut => RequestFailure::Timeout,
        OutboundFailure::ConnectionClosed | OutboundFailure::UnsupportedProtocols | OutboundFailure::Io(_) => {
            RequestFailure::Refused
        }
    }
}

/// A request on its way.
#[derive(Debug)]
pub struct Question {
    pub(super) kind: RequestKind,
    pub(super) body: Vec<u8>,
    /// The id and the progress of a request of this node.
    pub(super) own: Option<(OutboundId, Transfer)>,
}

/// The answer to a request.
#[derive(Debug)]
pub struct Answer {
    /// The body of the response.
    pub(super) body: Vec<u8>,
    /// Reservations held until the response is sent or dropped.
    pub(super) permits: Vec<Permit>,
    /// The progress of an answer of this node.
    pub(super) transfer: Option<Transfer>,
}

/// A peer's request that waits for an answer.
#[derive(Debug)]
pub(super) struct Asked {
    /// The peer.
    pub(super) peer: PeerId,
    /// The kind of the request.
    pub(super) kind: RequestKind,
    /// Channel for the response. Dropping it refuses the request.
    pub(super) channel: ResponseChannel<Answer>,
    /// Reservation for a kind of request limited to one at a time (N-16).
    pub(super) only: Option<Permit>,
    /// Time of arrival.
    pub(super) since: Instant,
}

/// Pending incoming requests and unread responses.
#[derive(Debug, Default)]
pub(super) struct Inbound {
    next: u64,
    /// Requests from validators.
    validators: HashMap<InboundId, Asked>,
    /// Requests from all other peers.
    strangers: HashMap<InboundId, Asked>,
    /// Bytes of all answers that are not sent yet.
    unread: Load,
}

impl Inbound {
    /// Registers a request and returns its id, or `None` if too many are pending.
    pub(super) fn wait_for(&mut self, asked: Asked, is_validator: bool) -> Option<InboundId> {
        if !self.has_capacity(&asked.peer, is_validator) {
            self.forget_closed(asked.since);
        }
        if !self.has_capacity(&asked.peer, is_validator) {
            return None;
        }
        let id = InboundId(self.next);
        self.next = self.next.wrapping_add(1);
        let waiting = if is_validator { &mut self.validators } else { &mut self.strangers };
        waiting.insert(id, asked);
        Some(id)
    }

    fn has_capacity(&self, peer: &PeerId, is_validator: bool) -> bool {
        if is_validator {
            return self.validators.len() < INBOUND_REQUESTS_MAX;
        }
        // All non-validators share a fixed number of slots. A peer gets another only while it holds fewer than remain
        // free, so one peer can never take more than half.
        let of_peer = self.strangers.values().filter(|asked| asked.peer == *peer).count();
        of_peer < STRANGERS_REQUESTS_MAX.saturating_sub(self.strangers.len())
    }

    /// Removes a request to answer it. Returns `None` if it was already answered or has expired.
    pub(super) fn take(&mut self, id: InboundId) -> Option<Asked> {
        self.strangers.remove(&id).or_else(|| self.validators.remove(&id))
    }

    /// Reserves space in the global response budget. Non-validators may use half of it.
    pub(super) fn permit_for_answer(&self, bytes: usize, is_validator: bool) -> Option<Permit> {
        self.unread.try_acquire(bytes, if is_validator { ANSWERS_BYTES_MAX } else { ANSWERS_BYTES_MAX / 2 })
    }

    /// Forgets requests that timed out or whose connection is gone.
    pub(super) fn forget_closed(&mut self, now: Instant) {
        let waits = |asked: &Asked| asked.channel.is_open() && now < asked.since + STEP_TIME;
        self.strangers.retain(|_, asked| waits(asked));
        self.validators.retain(|_, asked| waits(asked));
    }
}
