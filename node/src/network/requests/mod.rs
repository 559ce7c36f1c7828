//! Requests and responses, with their quotas (`SPEC.md` N-14, N-16).

mod codec;
mod pending;
mod transfers;

pub(crate) use transfers::Transfers;

use super::config::NetworkConfig;
use super::names::{DIRECT_PAYMENTS, DIRECT_PROPOSALS, SHORT_VOTES, network_name, request_protocol};
use super::peers::PeerManager;
use super::{Counters, Event, InboundId, OutboundId, RequestFailure, RequestKind};
use crate::bounds::{REQUEST_DURATION_MS_MAX, REQUEST_STREAMS_MAX};
use codec::BytesCodec;
use libp2p::PeerId;
use libp2p::request_response::{self, Message, ProtocolSupport, ResponseChannel};
use pending::{Answer, Asked, Inbound, Outbound, Question, failure};
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_protocol::bounds::{REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX};
use transfers::Transfer;

/// libp2p's behaviour for requests of all kinds.
pub(super) type RequestResponse = request_response::Behaviour<BytesCodec>;
/// An event of [`RequestResponse`].
type Exchange = request_response::Event<Question, Answer>;

/// Sets up one protocol for all requests, since libp2p polls every protocol on any activity of a
/// connection.
pub(super) fn request_response(config: &NetworkConfig) -> RequestResponse {
    let genesis = &config.genesis_hash;
    // identify lists every inbound protocol, so capabilities are aliases here (U-4, N-37, N-42).
    let names = config.peer_rules.protocols(&network_name(genesis)).into_iter().chain([
        SHORT_VOTES,
        DIRECT_PROPOSALS,
        DIRECT_PAYMENTS,
    ]);
    let aliases = names.map(|name| (name, ProtocolSupport::Inbound));
    let config = request_response::Config::default()
        .with_request_timeout(Duration::from_millis(REQUEST_DURATION_MS_MAX)) // the codec ends stalled ones
        .with_max_concurrent_streams(REQUEST_STREAMS_MAX);
    RequestResponse::new([(request_protocol(genesis), ProtocolSupport::Full)].into_iter().chain(aliases), config)
}

/// The requests in flight, in both directions.
#[derive(Debug)]
pub(super) struct Requests {
    outbound: Outbound,
    inbound: Inbound,
    transfers: Arc<Transfers>,
    counters: Counters,
}

impl Requests {
    pub(super) fn new(transfers: Arc<Transfers>, counters: Counters) -> Self {
        Self { outbound: Outbound::default(), inbound: Inbound::default(), transfers, counters }
    }

    /// Returns whether a long answer is on its way from or to a peer. Pings wait behind it, and its
    /// own timeouts watch the line meanwhile (N-18).
    pub(super) fn is_busy(&self, peer: &PeerId) -> bool {
        self.transfers.is_busy(peer, Instant::now())
    }

    fn transfer(&self, peer: PeerId) -> Transfer {
        Transfer { all: Arc::clone(&self.transfers), peer }
    }

    /// Sends a request, unless it cannot succeed.
    pub(super) fn send(
        &mut self,
        protocol: &mut RequestResponse,
        manager: &PeerManager,
        id: OutboundId,
        peer: PeerId,
        (kind, body): (RequestKind, Vec<u8>),
    ) -> Result<(), RequestFailure> {
        if manager.is_refused(&peer) || body.len() > REQUEST_BYTES_MAX {
            return Err(RequestFailure::Refused);
        }
        if !self.outbound.has_capacity(&peer) {
            return Err(RequestFailure::Busy);
        }
        let question = Question { kind, body, own: Some((id, self.transfer(peer))) };
        self.outbound.sent(protocol.send_request(&peer, question), id, peer);
        Ok(())
    }

    /// Answers a peer's request, unless too many answers are unread.
    pub(super) fn respond(
        &mut self,
        protocol: &mut RequestResponse,
        manager: &mut PeerManager,
        id: InboundId,
        body: Vec<u8>,
    ) {
        let Some(Asked { peer, channel, kind, only, .. }) = self.inbound.take(id) else { return };
        if body.len() > RESPONSE_BYTES_MAX {
            tracing::error!(bytes = body.len(), "a response is too large to be sent");
            return;
        }
        let is_validator = manager.is_validator(&peer);
        let Some(mut permits) = manager.peers.permits_for_answer(&peer, kind, body.len(), only, is_validator) else {
            self.counters.requests_dropped.inc();
            return;
        };
        let Some(shared) = self.inbound.permit_for_answer(body.len(), is_validator) else {
            self.counters.requests_dropped.inc();
            return manager.disconnect_slowest_reader();
        };
        permits.push(shared);
        // An error means that the requester is gone or has waited too long.
        let _ = protocol.send_response(channel, Answer { body, permits, transfer: Some(self.transfer(peer)) });
    }

    /// Closes the stream of a peer's request without an answer.
    pub(super) fn refuse(&mut self, id: InboundId) {
        self.inbound.take(id);
    }

    /// Handles an event, and returns the one to report.
    pub(super) fn on_event(&mut self, manager: &mut PeerManager, event: Exchange) -> Option<Event> {
        match event {
            Exchange::Message { peer, message: Message::Request { request, channel, .. }, .. } => {
                let Question { kind, body, .. } = request;
                let id = self.admit(manager, peer, kind, body.len(), channel)?;
                Some(Event::Request { id, peer, kind, body })
            }
            Exchange::Message { message: Message::Response { request_id, response }, .. } => {
                let (id, peer) = self.outbound.done(request_id)?;
                Some(Event::Response { id, peer, body: response.body })
            }
            Exchange::OutboundFailure { request_id, error, .. } => {
                let (id, _) = self.outbound.done(request_id)?;
                Some(Event::RequestFailed { id, failure: failure(&error) })
            }
            // The channel is now closed, so periodic maintenance will drop the request.
            Exchange::InboundFailure { .. } | Exchange::ResponseSent { .. } => None,
        }
    }

    /// Registers a peer's request. Returning `None` drops the channel, which refuses the request.
    fn admit(
        &mut self,
        manager: &mut PeerManager,
        peer: PeerId,
        kind: RequestKind,
        bytes: usize,
        channel: ResponseChannel<Answer>,
    ) -> Option<InboundId> {
        let (now, is_validator) = (Instant::now(), manager.is_validator(&peer));
        if kind == RequestKind::Query && !is_validator {
            return None; // only validators poll (S-12)
        }
        if !manager.peers.allow_request(&peer, kind, bytes, is_validator, now) {
            self.counters.requests_over_quota.inc();
            manager.penalize_over_quota(peer, now);
            return None;
        }
        let id = match manager.peers.single_requests(&peer, kind, is_validator).map(|load| load.try_acquire(1, 1)) {
            Some(None) => None, // the previous response is unread
            only => {
                self.inbound.wait_for(Asked { peer, kind, channel, only: only.flatten(), since: now }, is_validator)
            }
        };
        if id.is_none() {
            self.counters.requests_dropped.inc();
        }
        id
    }

    /// Forgets the requests of peers that have timed out or whose connection is gone.
    pub(super) fn forget_closed(&mut self) {
        let now = Instant::now();
        self.inbound.forget_closed(now);
        self.transfers.forget_old(now);
    }

    /// Forgets the requests of a node that has stopped. The next one reuses their ids.
    pub(super) fn forget_own(&mut self) {
        self.outbound = Outbound::default();
    }
}
