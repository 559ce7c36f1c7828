//! Catch-up progress: a redrawn line on a terminal, or a log line every 10 s otherwise.

use super::console::{end_line, redraw};
use crate::cli::output::Output;
use crate::query::{duration, percent};
use crate::sync::SyncState;
use crate::view::View;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Window over which blocks per second are measured.
const RATE_WINDOW: Duration = Duration::from_secs(30);

/// Shows progress whenever the node is behind the network.
pub async fn show(view: &View, output: Output) -> Infallible {
    let period = output.update_period();
    let mut ticks = tokio::time::interval_at(tokio::time::Instant::now() + period, period);
    let mut seen = VecDeque::new();
    loop {
        let now = ticks.tick().await.into_std();
        let (height, peers) = (view.state.load().height.0, view.peers_height.load(Ordering::Relaxed));
        let state = SyncState::of(view);
        let text = if matches!(state, SyncState::Holding(_)) {
            state.to_string()
        } else if matches!(state, SyncState::Stuck(_)) {
            // The node has logged the reason.
            seen.clear();
            end_line();
            continue;
        } else if state == SyncState::Following || peers <= height {
            if std::mem::take(&mut seen).is_empty() {
                continue;
            }
            format!("level with the network at block {height}")
        } else {
            seen.push_back((now, height));
            while seen.front().is_some_and(|(at, _)| now.duration_since(*at) > RATE_WINDOW) {
                seen.pop_front();
            }
            match state {
                SyncState::FetchingSnapshot(_) => state.to_string(),
                _ => Progress { height, peers, rate: rate(&seen) }.text(),
            }
        };
        if output.is_live() {
            redraw(&text);
        } else {
            tracing::info!("{text}");
        }
        if seen.is_empty() {
            end_line();
        }
    }
}

/// Returns blocks per second between the first and last sample, or `None` with fewer than two.
fn rate(seen: &VecDeque<(Instant, u64)>) -> Option<f64> {
    let ((from, first), (to, last)) = (seen.front()?, seen.back()?);
    let blocks = f64::from(u32::try_from(last.saturating_sub(*first)).unwrap_or(u32::MAX));
    let seconds = to.duration_since(*from).as_secs_f64();
    (seconds > 0.0).then(|| blocks / seconds)
}

/// The progress of a node that is catching up.
#[derive(Clone, Copy, Debug)]
struct Progress {
    /// Height of its last block.
    height: u64,
    /// Median height claimed by peers, which is above ours.
    peers: u64,
    /// Blocks per second, once two heights were seen.
    rate: Option<f64>,
}

impl Progress {
    fn text(&self) -> String {
        let Self { height, peers, rate } = self;
        let share = percent(*height, *peers); // rounded down
        let mut text = format!("catching up: block {height} of {peers} ({share})");
        if let Some(rate) = rate {
            text.push_str(&format!(", {rate:.0} blocks/s"));
            let missing = f64::from(u32::try_from(peers - height).unwrap_or(u32::MAX));
            // At a rate of zero, the remaining time is unknown.
            if let Ok(remaining) = Duration::try_from_secs_f64((missing / rate).ceil()) {
                text.push_str(&format!(
                    ", {} left",
                    duration(u64::try_from(remaining.as_micros()).unwrap_or(u64::MAX))
                ));
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_block_is_missing_until_it_is_here() {
        let text = |height, rate| Progress { height, peers: 100_000, rate }.text();
        assert_eq!(text(99_999, Some(500.0)), "catching up: block 99999 of 100000 (99.9 %), 500 blocks/s, 1.0 s left");
        assert_eq!(text(40_000, Some(500.0)), "catching up: block 40000 of 100000 (40 %), 500 blocks/s, 2 min left");
        assert_eq!(text(5, Some(0.0)), "catching up: block 5 of 100000 (0 %), 0 blocks/s");
        assert_eq!(text(5, None), "catching up: block 5 of 100000 (0 %)");
    }

    #[test]
    fn the_rate_is_that_of_the_window() {
        let start = Instant::now();
        let at = |seconds, height| (start + Duration::from_secs(seconds), height);
        assert_eq!([rate(&VecDeque::new()), rate(&VecDeque::from([at(0, 5)]))], [None, None]);
        assert_eq!(rate(&VecDeque::from([at(0, 100), at(4, 900), at(10, 1_100)])), Some(100.0));
    }
}
