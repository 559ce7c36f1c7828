//! Catch-up progress: a redrawn line on a terminal, or a log line every 10 s otherwise.

use crate::cli::console::{end_line, redraw};
use crate::cli::output::Output;
use std::convert::Infallible;
use std::time::{Duration, Instant};
use timecoin_core::query::{duration, percent};
use timecoin_core::status::sync_state::{losing_ground, trend};
use timecoin_core::sync::SyncState;
use timecoin_core::view::{Trend, View};

/// Interval between warnings that the node comes no closer. They are too long for the redrawn line.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Shows progress whenever the node is behind the network.
pub async fn show(view: &View, output: Output) -> Infallible {
    let period = output.update_period();
    let mut ticks = tokio::time::interval_at(tokio::time::Instant::now() + period, period);
    let mut was_behind = false;
    let mut warn_at = Instant::now();
    loop {
        ticks.tick().await;
        let height = view.state.load().height.0;
        let peers = view.standing.load().peers_height.0;
        let state = SyncState::of(view);
        let text = if matches!(state, SyncState::Holding(_)) {
            state.to_string()
        } else if matches!(state, SyncState::Stuck(_)) {
            // The node has logged the reason.
            was_behind = false;
            end_line();
            continue;
        } else if state == SyncState::Following || peers <= height {
            if !std::mem::take(&mut was_behind) {
                continue;
            }
            format!("level with the network at block {height}")
        } else {
            was_behind = true;
            if let Some(reason) = trend(view).and_then(losing_ground)
                && Instant::now() >= warn_at
            {
                tracing::warn!("{reason}");
                warn_at = Instant::now() + WARNING_INTERVAL;
            }
            match state {
                SyncState::FetchingSnapshot(_) => state.to_string(),
                _ => Progress { height, peers, trend: trend(view) }.text(),
            }
        };
        if output.is_live() {
            redraw(&text);
        } else {
            tracing::info!("{text}");
        }
        if !was_behind {
            end_line();
        }
    }
}

/// The progress of a node that is catching up.
#[derive(Clone, Copy, Debug)]
struct Progress {
    /// Height of its last block.
    height: u64,
    /// Median height claimed by peers, which is above ours.
    peers: u64,
    trend: Option<Trend>,
}

impl Progress {
    fn text(self) -> String {
        let Self { height, peers, trend } = self;
        let share = percent(height, peers); // rounded down
        let text = format!("catching up: block {height} of {peers} ({share})");
        let Some(trend) = trend else { return text };
        if losing_ground(trend).is_some() {
            return format!("{text}, but the gap does not shrink");
        }
        let text = format!("{text}, {:.0} blocks/s", trend.fetched);
        let seconds = (peers - height) as f64 / (trend.fetched - trend.grown);
        match Duration::try_from_secs_f64(seconds.ceil()) {
            Ok(left) if seconds > 0.0 => {
                format!("{text}, {} left", duration(left.as_micros().try_into().unwrap_or(u64::MAX)))
            }
            _ => text,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(height: u64, trend: Option<Trend>) -> String {
        Progress { height, peers: 100_000, trend }.text()
    }

    fn trend(fetched: f64, grown: f64) -> Trend {
        Trend { at: Instant::now(), period: Duration::from_secs(10), fetched, grown, waits_for_peers: true }
    }

    #[test]
    fn the_last_block_is_missing_until_it_is_here() {
        let text = |height, rate: Option<f64>| text(height, rate.map(|rate| trend(rate, 0.0)));
        assert_eq!(text(99_999, Some(500.0)), "catching up: block 99999 of 100000 (99.9 %), 500 blocks/s, 1.0 s left");
        assert_eq!(text(40_000, Some(500.0)), "catching up: block 40000 of 100000 (40 %), 500 blocks/s, 2 min left");
        assert_eq!(text(5, Some(0.0)), "catching up: block 5 of 100000 (0 %), 0 blocks/s");
        assert_eq!(text(5, None), "catching up: block 5 of 100000 (0 %)");
    }

    /// Regression test: a node that fell further behind said "1 min left".
    #[test]
    fn the_time_left_allows_for_the_growth_of_the_chain() {
        let text = |trend| text(99_880, Some(trend));
        assert!(text(trend(2.0, 1.0)).ends_with("2 blocks/s, 2 min left"));
        assert!(text(trend(0.9, 1.0)).ends_with("1 blocks/s"));
        let losing = Trend { period: Duration::from_secs(30), ..trend(0.9, 1.0) };
        assert!(text(losing).ends_with("but the gap does not shrink"));
        assert!(losing_ground(losing).unwrap().contains("its line"));
        assert!(losing_ground(Trend { waits_for_peers: false, ..losing }).unwrap().contains("its processor"));
    }
}
