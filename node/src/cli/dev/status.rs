//! The network's status line: redrawn on a terminal, printed every 10 s otherwise.

use super::network::RunningNetwork;
use crate::cli::console;
use crate::cli::output::{Output, WARN, styled};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::time::{Duration, Instant};
use timecoin_core::node::Node;
use timecoin_core::status::signing;
use timecoin_core::view::{Outcome, Subscription, ViewEvent};
use timecoin_protocol::engine::Status;

/// Window over which payments per second are measured.
const RATE_WINDOW: Duration = Duration::from_secs(10);
/// Number of payments used for the median finality time.
const SAMPLES_MAX: usize = 1_000;

/// Recent blocks and finality times.
#[derive(Debug, Default)]
struct Recent {
    /// Arrival time and payment count of each block.
    blocks: VecDeque<(Instant, usize)>,
    /// Times from admission to finality, in microseconds.
    finality_us: VecDeque<u64>,
}

impl Recent {
    fn note(&mut self, event: &ViewEvent) {
        match event {
            ViewEvent::Block(block, _) => self.blocks.push_back((Instant::now(), block.block.transactions.len())),
            ViewEvent::Status {
                outcome: Outcome { status: Status::Final(_), admitted_at: Some(admitted), final_at: Some(at), .. },
                ..
            } => {
                self.finality_us.push_back(at.micros_since(*admitted));
                if self.finality_us.len() > SAMPLES_MAX {
                    self.finality_us.pop_front();
                }
            }
            ViewEvent::Status { .. } | ViewEvent::Admitted(..) | ViewEvent::FinalityLost => {}
        }
    }

    /// Returns the payments per second in blocks, over the window that ends now.
    fn rate(&mut self, now: Instant) -> f64 {
        while self.blocks.front().is_some_and(|(at, _)| now.duration_since(*at) > RATE_WINDOW) {
            self.blocks.pop_front();
        }
        let payments: usize = self.blocks.iter().map(|(_, payments)| payments).sum();
        f64::from(u32::try_from(payments).unwrap_or(u32::MAX)) / RATE_WINDOW.as_secs_f64()
    }

    fn median_ms(&self) -> Option<f64> {
        let mut sorted: Vec<u64> = self.finality_us.iter().copied().collect();
        sorted.sort_unstable();
        let median = sorted.get(sorted.len() / 2)?;
        Some(f64::from(u32::try_from(*median).unwrap_or(u32::MAX)) / 1_000.0)
    }
}

/// The values of one status line.
#[derive(Debug)]
struct Snapshot {
    height: u64,
    peers: usize,
    pool: usize,
    rate: f64,
    median_ms: Option<f64>,
}

impl Snapshot {
    fn take(node: &Node, recent: &mut Recent) -> Self {
        let gauges = node.view.standing.load().gauges;
        Self {
            height: gauges.height,
            peers: node.view.peers.load().len(),
            pool: gauges.pool_transactions,
            rate: recent.rate(Instant::now()),
            median_ms: recent.median_ms(),
        }
    }

    fn text(&self) -> String {
        let Self { height, peers, pool, rate, .. } = self;
        let finality = self.median_ms.map_or_else(|| "-".to_owned(), |median| format!("{median:.1} ms"));
        format!("height {height}  peers {peers}  pool {pool}  {rate:.1} tx/s  finality p50 {finality}")
    }

    fn json(&self) -> Value {
        json!({
            "event": "status", "height": self.height, "peers": self.peers, "pool": self.pool,
            "tx_per_s": self.rate, "finality_p50_ms": self.median_ms,
        })
    }
}

/// Names the validators that may not sign, as after the loss of a vote history. With too many of them,
/// the network stands still, and the status line would not say why.
pub fn warn_of_disabled(network: &RunningNetwork, output: Output) {
    for (number, node) in (1..).zip(&network.nodes) {
        let (_, Some(reason)) = signing::state(&node.view) else { continue };
        console::event(output, &json!({"event": "not_signing", "node": number, "reason": reason}), || {
            let remedy = "If no blocks come, start a new network with an empty --data-dir.";
            styled(WARN, &format!("node {number} does not sign: {reason}. {remedy}"))
        });
    }
}

/// Watches the events of node 1.
#[derive(Debug)]
pub struct Watch<'a> {
    node: &'a Node,
    subscription: Subscription,
    recent: Recent,
}

impl<'a> Watch<'a> {
    /// Starts watching. Returns `None` if there are no nodes.
    pub fn new(network: &'a RunningNetwork) -> Option<Self> {
        let node = network.nodes.first()?;
        Some(Self { node, subscription: node.view.follow(), recent: Recent::default() })
    }

    /// Shows the status line for as long as the future is polled.
    pub async fn show(mut self, output: Output) -> Infallible {
        let mut ticks = tokio::time::interval(output.update_period());
        loop {
            tokio::select! {
                // Process pending events before drawing.
                biased;
                // Missed events skew the figures only briefly.
                () = self.subscription.ready() => {
                    self.subscription.drain(|event| self.recent.note(event));
                }
                _ = ticks.tick() => {
                    let snapshot = Snapshot::take(self.node, &mut self.recent);
                    if output.is_live() {
                        console::redraw(&snapshot.text());
                    } else {
                        console::event(output, &snapshot.json(), || snapshot.text());
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_that_of_the_last_payments() {
        let mut recent = Recent::default();
        assert_eq!(recent.median_ms(), None);
        recent.finality_us.extend([9_000, 1_000, 5_000]);
        assert_eq!(recent.median_ms(), Some(5.0));
    }

    #[test]
    fn only_blocks_of_the_window_count_for_the_rate() {
        let mut recent = Recent::default();
        let start = Instant::now();
        recent.blocks.extend([(start, 100), (start + RATE_WINDOW, 50)]);
        assert!((recent.rate(start + RATE_WINDOW) - 15.0).abs() < 1e-9);
        assert!((recent.rate(start + RATE_WINDOW + Duration::from_secs(1)) - 5.0).abs() < 1e-9);
    }
}
