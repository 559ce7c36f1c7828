//! The requests for blocks and snapshots that wait until their peer has read earlier answers (`SPEC.md` N-16).
//!
//! A distant peer must send many requests at once to fill its link. A waiting request costs a few bytes, and its
//! answer may cost megabytes. So each peer's requests are read from the disk one by one, at the pace of its link.

use super::pending::Asked;
use crate::bounds::{REQUEST_TIMEOUT_MS, REQUESTS_PER_PEER_MAX};
use libp2p::PeerId;
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

/// Time after which a waiting request is refused, in milliseconds. Its answer must begin before the peer gives up.
const DOWNLOAD_WAIT_MS_MAX: u64 = REQUEST_TIMEOUT_MS / 2;
/// Size of the largest request that may wait behind another, in bytes. Valid ones are smaller.
const BODY_BYTES_MAX: usize = 64;

/// The waiting requests of each peer with their bodies, oldest first.
#[derive(Debug, Default)]
pub(super) struct Backlog(HashMap<PeerId, VecDeque<(Asked, Vec<u8>)>>);

impl Backlog {
    /// Adds a request, and returns whether there was room.
    pub(super) fn push(&mut self, asked: Asked, body: Vec<u8>) -> bool {
        let queue = self.0.entry(asked.peer).or_default();
        let fits = queue.is_empty() || (queue.len() < REQUESTS_PER_PEER_MAX && body.len() <= BODY_BYTES_MAX);
        if fits {
            queue.push_back((asked, body));
        }
        fits
    }

    pub(super) fn pop(&mut self, peer: &PeerId) -> Option<(Asked, Vec<u8>)> {
        self.0.get_mut(peer)?.pop_front()
    }

    /// Refuses the requests that have waited too long, and returns their number.
    pub(super) fn expire(&mut self, now: Instant) -> u64 {
        let mut expired = 0;
        self.0.retain(|_, queue| {
            let before = queue.len();
            queue.retain(|(asked, _)| now < asked.since + Duration::from_millis(DOWNLOAD_WAIT_MS_MAX));
            expired += before - queue.len();
            !queue.is_empty()
        });
        expired as u64
    }
}
