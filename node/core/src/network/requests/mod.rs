//! Requests and responses, with their quotas (`SPEC.md` N-14, N-16).

mod backlog;
mod codec;
mod pending;
mod transfers;

pub(crate) use transfers::Transfers;

use super::config::NetworkConfig;
use super::names::{LINK_STATE, network_name, request_protocol};
use super::peers::{PeerManager, is_download};
use super::{Counters, Event, InboundId, OutboundId, RequestFailure, RequestKind};
use crate::bounds::REQUEST_STREAMS_MAX;
use backlog::Backlog;
use codec::BytesCodec;
use libp2p::PeerId;
use libp2p::request_response::{self, Message, ProtocolSupport, ResponseChannel};
use pending::{Answer, Asked, Inbound, Outbound, Question, Sent, failure};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use timecoin_protocol::bounds::{REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX};
use transfers::{STEP_TIME, Transfer};

/// Maximum duration of a request, in milliseconds: enough for 4 MiB of blocks at the least rate.
const REQUEST_DURATION_MS_MAX: u64 = 1_800_000;
/// Size of an answer that is too short to fill any link, in bytes.
const PACKET_BYTES: usize = 1_500;

/// libp2p's behaviour for requests of all kinds.
pub(super) type RequestResponse = request_response::Behaviour<BytesCodec>;
/// An event of [`RequestResponse`].
type Exchange = request_response::Event<Question, Answer>;

/// Sets up one protocol for all requests, since libp2p polls every protocol on any activity of a
/// connection.
pub(super) fn request_response(config: &NetworkConfig, profile: Option<libp2p::StreamProtocol>) -> RequestResponse {
    let genesis = &config.genesis_hash;
    // Peers learn our optional features from identify, which lists every inbound protocol. So register the name of each
    // feature as a further inbound name of the request protocol (U-4, N-46, N-47).
    let names = config.peer_rules.protocols(&network_name(genesis)).into_iter().chain([LINK_STATE]);
    let aliases = names.chain(profile).map(|name| (name, ProtocolSupport::Inbound));
    let config = request_response::Config::default()
        // This is only an upper bound for large answers. The codec ends a request much earlier if it stalls.
        .with_request_timeout(Duration::from_millis(REQUEST_DURATION_MS_MAX))
        .with_max_concurrent_streams(REQUEST_STREAMS_MAX);
    RequestResponse::new([(request_protocol(genesis), ProtocolSupport::Full)].into_iter().chain(aliases), config)
}

/// The requests in flight, in both directions.
#[derive(Debug)]
pub(super) struct Requests {
    outbound: Outbound,
    inbound: Inbound,
    backlog: Backlog,
    transfers: Arc<Transfers>,
    counters: Counters,
}

impl Requests {
    pub(super) fn new(transfers: Arc<Transfers>, counters: Counters) -> Self {
        Self {
            outbound: Outbound::default(),
            inbound: Inbound::default(),
            backlog: Backlog::default(),
            transfers,
            counters,
        }
    }

    /// Returns whether a long answer is on its way from or to a peer. Pings wait behind it, and its
    /// own timeouts watch the link meanwhile (N-18).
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
        let sent = Sent::new(id, peer, kind, &body);
        if !self.outbound.has_capacity(&peer) || self.outbound.repeats(&sent) {
            return Err(RequestFailure::Busy);
        }
        let question = Question { kind, body, own: Some((id, self.transfer(peer))) };
        self.outbound.sent(protocol.send_request(&peer, question), sent);
        Ok(())
    }

    /// Answers a peer's request, unless too many answers are unread. Returns the request that waited for this one.
    pub(super) fn respond(
        &mut self,
        protocol: &mut RequestResponse,
        manager: &mut PeerManager,
        id: InboundId,
        body: Vec<u8>,
    ) -> Option<Event> {
        let asked = self.inbound.take(id)?;
        let peer = asked.peer;
        self.send_answer(protocol, manager, asked, body);
        self.next_in_backlog(manager, peer)
    }

    fn send_answer(&mut self, protocol: &mut RequestResponse, manager: &mut PeerManager, asked: Asked, body: Vec<u8>) {
        let Asked { peer, channel, kind, only, .. } = asked;
        if body.len() > RESPONSE_BYTES_MAX {
            tracing::error!(bytes = body.len(), "a response is too large to be sent");
            return;
        }
        let is_validator = manager.is_validator(&peer);
        let budgets = manager.peers.get_mut(&peer).map(|peer| &mut peer.budgets);
        let Some(mut permits) = budgets.and_then(|it| it.permits_for_answer(kind, body.len(), only, is_validator))
        else {
            self.counters.requests_dropped.inc();
            return;
        };
        let Some(shared) = self.inbound.permit_for_answer(body.len(), is_validator) else {
            self.counters.requests_dropped.inc();
            return manager.disconnect_slowest_reader();
        };
        permits.push(shared);
        self.note_answer(peer, kind, &body);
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
                self.admit(manager, peer, request, channel)
            }
            Exchange::Message { message: Message::Response { request_id, response }, .. } => {
                let Sent { id, peer, kind, .. } = self.outbound.done(request_id)?;
                self.note_answer(peer, kind, &response.body);
                Some(Event::Response { id, peer, body: response.body })
            }
            Exchange::OutboundFailure { request_id, error, .. } => {
                let Sent { id, .. } = self.outbound.done(request_id)?;
                Some(Event::RequestFailed { id, failure: failure(&error) })
            }
            // One of the peer's requests has ended: our response was sent, or the stream failed. So serve its next
            // queued request, if its limit of concurrent downloads allows that.
            Exchange::InboundFailure { peer, .. } | Exchange::ResponseSent { peer, .. } => {
                self.next_in_backlog(manager, peer)
            }
        }
    }

    /// Notes an answer from or to a peer. The many short answers of a download delay pings as a long one does.
    fn note_answer(&self, peer: PeerId, kind: RequestKind, body: &[u8]) {
        if is_download(kind) && body.len() > PACKET_BYTES {
            self.transfer(peer).set_busy(Instant::now() + STEP_TIME);
        }
    }

    /// Registers a peer's request, and returns the request to serve now. Dropping the channel refuses it.
    fn admit(
        &mut self,
        manager: &mut PeerManager,
        peer: PeerId,
        Question { kind, body, .. }: Question,
        channel: ResponseChannel<Answer>,
    ) -> Option<Event> {
        let now = Instant::now();
        let is_validator = manager.is_validator(&peer);
        if kind == RequestKind::Query && !is_validator {
            // Only validators run Avalanche polls (S-12), so refuse a query from any other peer.
            return None;
        }
        if !manager.peers.get_mut(&peer).is_some_and(|it| it.budgets.allow(kind, body.len(), is_validator, now)) {
            self.counters.requests_over_quota.inc();
            manager.penalize_over_quota(peer, now);
            return None;
        }
        let mut asked = Asked { peer, kind, channel, only: None, since: now };
        if is_download(kind) {
            if !self.backlog.push(asked, body) {
                self.counters.requests_dropped.inc();
            }
            return self.next_in_backlog(manager, peer);
        }
        if kind == RequestKind::Certificates && !is_validator {
            asked.only = manager.peers.get(&peer)?.budgets.permit_for_certificates();
            if asked.only.is_none() {
                self.counters.requests_dropped.inc();
                return None;
            }
        }
        self.serve(asked, body, is_validator)
    }

    /// Returns a peer's oldest waiting request, if it may be served now.
    fn next_in_backlog(&mut self, manager: &PeerManager, peer: PeerId) -> Option<Event> {
        let only = Some(manager.peers.get(&peer)?.budgets.permit_for_download()?);
        let (asked, body) = self.backlog.pop(&peer)?;
        self.serve(Asked { only, ..asked }, body, manager.is_validator(&peer))
    }

    fn serve(&mut self, asked: Asked, body: Vec<u8>, is_validator: bool) -> Option<Event> {
        let Asked { peer, kind, .. } = asked;
        let id = self.inbound.wait_for(asked, is_validator);
        if id.is_none() {
            self.counters.requests_dropped.inc();
        }
        Some(Event::Request { id: id?, peer, kind, body })
    }

    /// Forgets the requests of peers that have timed out or whose connection is gone. Call it once a second.
    pub(super) fn on_tick(&mut self, now: Instant) {
        self.inbound.forget_closed(now);
        self.counters.requests_dropped.inc_by(self.backlog.expire(now));
        self.transfers.forget_old(now);
        if self.outbound.awaits(RequestKind::Blocks) {
            self.transfers.block_wait_seconds.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Forgets the requests of a node that has stopped. The next one reuses their ids.
    pub(super) fn forget_own(&mut self) {
        self.outbound = Outbound::default();
    }
}
