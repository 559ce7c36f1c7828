//! Keeps enough requests to one peer in flight to fill the link (`SPEC.md` N-45).

use super::SnapshotRequests;
use crate::bounds::{PIECE_INTERVAL_MS, REQUESTS_PER_PEER_MAX};
use crate::view::View;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use futures::{FutureExt, StreamExt};
use libp2p::PeerId;
use std::time::Duration;
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Ticket, Window};
use timecoin_protocol::wire::Request;
use tokio::time::{Instant, sleep_until};

/// Maximum number of requests in flight. The rest of a peer's limit is left to the engine.
const REQUESTS_MAX: u64 = REQUESTS_PER_PEER_MAX as u64 * 3 / 4;

/// The end of a request.
#[derive(Debug)]
pub(super) enum Reply {
    Body(Vec<u8>),
    /// The request has failed beside others, so the peer may only be busy with those.
    Busy,
    /// The peer has refused its only request, or is silent.
    Failed,
}

/// A download from one peer, whose replies come out in the order of the requests.
pub(super) struct Pipeline<'a> {
    requests: &'a SnapshotRequests,
    view: &'a View,
    peer: PeerId,
    window: Window,
    in_flight: FuturesOrdered<BoxFuture<'a, Ended>>,
    /// Earliest time of a request that overlaps the last one.
    ask_at: Instant,
    /// Whether the last request has failed. No new one overlaps then, or a silent peer would seem busy for ever.
    is_draining: bool,
}

struct Ended {
    request: Request,
    ticket: Ticket,
    body: Option<Vec<u8>>,
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(requests: &'a SnapshotRequests, view: &'a View, peer: PeerId) -> Self {
        let window = Window::new(REQUESTS_MAX);
        Self {
            requests,
            view,
            peer,
            window,
            in_flight: FuturesOrdered::new(),
            ask_at: Instant::now(),
            is_draining: false,
        }
    }

    /// Sends the requests of `wanted` while there is room, until the oldest one ends. Returns `None` once nothing is
    /// wanted or in flight. `wanted` gets the number of items that a request should have.
    pub(super) async fn next(&mut self, mut wanted: impl FnMut(u64) -> Option<Request>) -> Option<(Request, Reply)> {
        loop {
            let now = Instant::now();
            if (self.in_flight.is_empty() || (!self.is_draining && now >= self.ask_at))
                && self.window.has_room()
                && let Some(request) = wanted(self.window.request_items().unwrap_or(Window::FIRST_ITEMS))
            {
                self.send(request);
            }
            tokio::select! {
                ended = self.in_flight.next() => return ended.map(|ended| self.end(ended)),
                () = sleep_until(self.ask_at), if now < self.ask_at => {}
            }
        }
    }

    fn send(&mut self, request: Request) {
        let ticket = self.window.begin(items(&request), self.view.now());
        let body = self.requests.send(self.peer, request.kind(), encode(&request));
        self.in_flight.push_back(body.map(move |body| Ended { request, ticket, body }).boxed());
        self.ask_at = Instant::now() + Duration::from_millis(PIECE_INTERVAL_MS);
    }

    fn end(&mut self, Ended { request, ticket, body }: Ended) -> (Request, Reply) {
        let Some(body) = body else {
            self.is_draining = true;
            return (request, if self.window.note_failure(ticket) { Reply::Busy } else { Reply::Failed });
        };
        self.is_draining = false;
        let id = self.peer.to_base58();
        if let Some(ping_us) =
            self.view.peers.load().iter().find(|peer| peer.peer_id == id).and_then(|peer| peer.ping_us)
        {
            self.window.note_round_trip(ping_us);
        }
        self.window.note_answer(ticket, items(&request), body.len() as u64, self.view.now());
        (request, Reply::Body(body))
    }
}

fn items(request: &Request) -> u64 {
    if let Request::Blocks(range) = request { range.count.into() } else { 1 }
}
