//! Fetches damaged blocks again, while the node keeps running (`SPEC.md` D-27).

use super::SnapshotRequests;
use super::pipeline::{Pipeline, Reply};
use crate::masternodes::Directory;
use crate::store::Heights;
use crate::view::View;
use libp2p::PeerId;
use rand::seq::SliceRandom;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::bounds::REQUEST_BLOCKS_MAX;
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{BlocksRequest, Request, RequestKind, Response};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// Interval between looks at the list of damaged blocks.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// Longest delay before blocks that no peer had are requested again.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);
/// Maximum number of peers that are asked for a block in one attempt.
const PEERS_MAX: usize = 8;

/// Replaces damaged blocks with copies from peers.
#[derive(Debug)]
pub(crate) struct BlockRepairer {
    /// Connected peers and the view.
    pub directory: Arc<Directory>,
    pub requests: Arc<SnapshotRequests>,
}

impl BlockRepairer {
    /// Runs until stopped.
    pub(crate) async fn run(self, stop: CancellationToken) {
        stop.run_until_cancelled(self.watch()).await;
    }

    async fn watch(&self) {
        let mut saved = None;
        let mut peers = 0;
        let mut delay = LOOK_INTERVAL;
        let mut due = Instant::now();
        let mut suspects =
            BTreeSet::from_iter(self.blocking(|view| view.chain.lost_segments()).await.unwrap_or_default());
        loop {
            let listed = self.directory.view().chain.damaged_blocks();
            suspects.extend(saved.as_ref().map(|saved| listed.without(saved)).unwrap_or(listed).segments());
            while let Some(segment) = suspects.pop_first() {
                self.blocking(move |view| view.chain.survey(segment)).await;
            }
            let damaged = self.directory.view().chain.damaged_blocks();
            let has_new_peer = std::mem::replace(&mut peers, self.directory.peers().len()) < peers;
            let has_changed = saved.as_ref() != Some(&damaged);
            if has_changed {
                let list = damaged.clone();
                if let Some(Err(error)) = self.blocking(move |view| view.chain.save_damaged_blocks(&list)).await {
                    tracing::warn!(%error, "the list of damaged blocks was not saved");
                }
                delay = LOOK_INTERVAL;
            }
            if has_changed || has_new_peer || Instant::now() >= due {
                self.repair(&damaged).await;
                let repaired = damaged.without(&self.directory.view().chain.damaged_blocks());
                self.report(&repaired);
                delay = RETRY_DELAY_MAX.min(delay * 2);
                due = Instant::now() + delay;
            }
            saved = Some(damaged);
            sleep(LOOK_INTERVAL).await;
        }
    }

    fn report(&self, repaired: &Heights) {
        // A block also leaves the list of damaged ones when it is pruned. Count only those that are still stored.
        let repaired = repaired.within(&self.directory.view().chain.kept());
        if !repaired.is_empty() {
            self.directory.view().catch_up.repaired_blocks.add(repaired.len());
            tracing::info!("{repaired} can be read again");
        }
    }

    /// Repairs each range from its start, up to the first block that no peer has.
    async fn repair(&self, damaged: &Heights) {
        for range in damaged.ranges() {
            let (mut next, last) = range.into_inner();
            while next <= last && self.blocking(move |view| view.chain.recheck(&view.genesis, next)).await == Some(true)
            {
                next = next.next();
            }
        }
        let mut peers = self.directory.peers();
        peers.shuffle(&mut rand::rng());
        for peer in peers.into_iter().take(PEERS_MAX) {
            self.fetch_from(peer).await;
        }
    }

    async fn fetch_from(&self, peer: PeerId) {
        let view = self.directory.view();
        let mut wanted = view.chain.damaged_blocks();
        let mut pipeline = Pipeline::new(&self.requests, view, peer);
        while let Some((Request::Blocks(request), reply)) = pipeline.next(|count| take_first(&mut wanted, count)).await
        {
            let is_useless = match reply {
                Reply::Body(body) => !self.store(body).await,
                Reply::Busy => false,
                Reply::Failed => return,
            };
            let damaged = view.chain.damaged_blocks();
            let Some(rest) = heights(request).within(&damaged).ranges().next() else { continue };
            if is_useless {
                wanted = wanted.without(&damaged.range_with(*rest.start()).into_iter().collect());
            } else {
                wanted.insert(rest);
            }
        }
    }

    /// Stores the blocks of an answer. Returns whether one was repaired.
    async fn store(&self, body: Vec<u8>) -> bool {
        let repaired = self.blocking(move |view| match Response::decode(RequestKind::Blocks, &body) {
            Ok(Response::Blocks(copies)) => view.chain.mend(&view.genesis, &copies).unwrap_or_else(|error| {
                tracing::warn!(%error, "a copy of a damaged block was not stored");
                0
            }),
            _ => 0,
        });
        repaired.await > Some(0)
    }

    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce(&View) -> T + Send + 'static) -> Option<T> {
        let view = Arc::clone(self.directory.view());
        spawn_blocking(move || work(&view)).await.ok()
    }
}

/// Removes up to `count` consecutive heights from the start of `wanted`, and returns the request for them.
fn take_first(wanted: &mut Heights, count: u64) -> Option<Request> {
    let (from, last) = wanted.ranges().next()?.into_inner();
    let count = count.min(last.0 - from.0 + 1).min(REQUEST_BLOCKS_MAX as u64);
    let request = BlocksRequest { from, count: count.try_into().unwrap_or(1) };
    heights(request).iter().for_each(|height| wanted.remove(height));
    Some(Request::Blocks(request))
}

fn heights(request: BlocksRequest) -> Heights {
    Heights::from_iter([request.from..=Height(request.from.0 + u64::from(request.count) - 1)])
}
