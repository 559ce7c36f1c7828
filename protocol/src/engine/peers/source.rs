//! One peer as a source of blocks: its claim, its requests in flight, and its backoff (`SPEC.md` N-22).

use super::window::{Ticket, Window};
use crate::bounds::REQUEST_BLOCKS_MAX;
use crate::engine::{RequestId, Time};
use crate::validator::Height;
use crate::wire::BlocksRequest;
use alloc::vec::Vec;

/// Number of requests in flight from which no peer gets a second one. With 128 empty blocks of 1 kB each, they fill
/// 10 Mbit/s at a round trip of 1.5 s.
pub(super) const REQUESTS_MAX: usize = 16;
/// After a useless answer, skip the peer for this many times the duration of the request.
const REST_FACTOR: u64 = 8;

/// A block request in flight.
#[derive(Clone, Copy, Debug, Hash)]
pub(super) struct Asked {
    pub id: RequestId,
    pub request: BlocksRequest,
    pub ticket: Ticket,
    /// Time of the request, or of the last progress of its answer.
    pub heard_at: Time,
}

#[derive(Clone, Debug, Hash)]
pub(super) struct Source {
    /// The height the peer claims. Reset after a useless answer.
    pub claimed: Height,
    pub window: Window,
    pub asked: Vec<Asked>,
    /// End of the backoff, during which other peers are preferred.
    pub rests_until: Time,
    /// Number of blocks to request while the window has no measurement.
    first_blocks: u64,
    /// Whether a request has failed beside those in flight. The peer gets no more until they end. It could otherwise
    /// be given the next block again and again, and refuse it each time.
    is_draining: bool,
}

impl Source {
    pub const NEW: Self = Self {
        claimed: Height(0),
        window: Window::new(REQUESTS_MAX as u64),
        asked: Vec::new(),
        rests_until: Time(0),
        first_blocks: Window::FIRST_ITEMS,
        is_draining: false,
    };

    /// Returns whether it can be asked for the block at a height.
    pub fn is_free(&self, height: Height, now: Time) -> bool {
        let has_room = self.asked.is_empty() || (self.window.has_room() && !self.is_draining);
        has_room && self.claimed >= height && self.rests_until <= now
    }

    /// Returns the number of blocks for the next request.
    pub(crate) fn request_blocks(&self) -> u64 {
        self.window.request_items().unwrap_or(self.first_blocks).min(REQUEST_BLOCKS_MAX as u64)
    }

    pub fn begin(&mut self, id: RequestId, request: BlocksRequest, now: Time) {
        self.is_draining = false;
        let ticket = self.window.begin(request.count.into(), now);
        self.asked.push(Asked { id, request, ticket, heard_at: now });
    }

    /// Removes a request. The caller then notes its answer or failure.
    pub fn take(&mut self, is_it: impl Fn(&Asked) -> bool) -> Option<Asked> {
        Some(self.asked.remove(self.asked.iter().position(is_it)?))
    }

    pub fn note_answer(&mut self, asked: &Asked, blocks: usize, bytes: usize, now: Time) {
        self.rests_until = Time(0);
        self.window.note_answer(asked.ticket, blocks as u64, bytes as u64, now);
    }

    pub fn note_failure(&mut self, asked: &Asked, now: Time) {
        self.is_draining = true;
        if !self.window.note_failure(asked.ticket) {
            self.rest(asked.ticket.at, now);
        }
    }

    /// Abandons all requests and backs off, to bound the time that the peer can waste. Also shrinks its next
    /// request, in case the link is slow.
    pub fn rest(&mut self, asked_at: Time, now: Time) {
        let rest_us = now.micros_since(asked_at).saturating_mul(REST_FACTOR);
        self.rests_until = Time(now.0.saturating_add(rest_us));
        self.claimed = Height(0);
        self.first_blocks = (self.request_blocks() / 2).max(1);
        self.asked.clear();
        self.window.restart();
    }
}
