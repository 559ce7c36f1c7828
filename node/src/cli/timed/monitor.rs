//! Log lines about the state of a running node: a summary each minute, and changes as they happen.

use crate::bounds::NEWS_COUNT_INTERVAL_MS;
use crate::metrics::{LOG_LINES_DROPPED, watched};
use crate::quorum::{Heard, duplicate_peer_id};
use crate::rpc::{duration, percent};
use crate::view::{News, View};
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::time::Duration;
use timecoin_protocol::engine::Status;
use timecoin_protocol::keys::PublicKey;
use tokio::time::MissedTickBehavior;

/// Interval between checks, in milliseconds.
const TICK_MS: u64 = 1_000;
/// Number of checks between two summaries.
const SUMMARY_TICKS: u64 = 60;
/// Number of checks after the start during which missing validators are expected.
const STARTUP_TICKS: u64 = 15;
/// Maximum number of finality times from which a summary takes the median.
const SAMPLES_MAX: usize = 100_000;
/// Maximum number of missing validators that a line names.
const NAMES_MAX: usize = 5;

/// The last reported state, and the payments since the last summary.
#[derive(Default)]
struct Monitor {
    ticks: u64,
    had_quorum: Option<bool>,
    was_duplicate: bool,
    problems: HashMap<PublicKey, Option<&'static str>>,
    payments: usize,
    finality_us: Vec<u64>,
}

/// Logs for as long as it is polled.
pub async fn run(view: &View) -> Infallible {
    let (mut monitor, mut news) = (Monitor::default(), view.subscribe());
    let mut reads = tokio::time::interval(Duration::from_millis(NEWS_COUNT_INTERVAL_MS));
    reads.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        monitor.tick(view);
        for _ in 0..TICK_MS / NEWS_COUNT_INTERVAL_MS {
            reads.tick().await;
            News::drain(&mut news, |news| monitor.count(news));
        }
    }
}

impl Monitor {
    fn count(&mut self, news: &News) {
        match news {
            News::Block(_, delta) => self.payments += delta.txids.len(),
            News::Status { outcome, .. } if matches!(outcome.status, Status::Final(_)) => {
                let times = outcome.admitted_at.zip(outcome.final_at);
                if let Some((from, to)) = times.filter(|_| self.finality_us.len() < SAMPLES_MAX) {
                    self.finality_us.push(to.micros_since(from));
                }
            }
            _ => {}
        }
    }

    fn tick(&mut self, view: &View) {
        self.ticks += 1;
        let heard = Heard::of(view);
        let duplicate = duplicate_peer_id(view);
        let was_duplicate = std::mem::replace(&mut self.was_duplicate, duplicate.is_some());
        if let Some(advice) = duplicate.filter(|_| !was_duplicate) {
            tracing::warn!("{advice}");
        }
        self.log_quorum(view, &heard);
        self.log_watched(view, &heard);
        if self.ticks.is_multiple_of(SUMMARY_TICKS) {
            self.log_summary(view, &heard);
        }
    }

    fn log_quorum(&mut self, view: &View, heard: &Heard) {
        let share = percent(heard.weight.0, heard.total.0);
        match (self.had_quorum, heard.is_quorum()) {
            (Some(true), true) | (Some(false), false) => return,
            (None, false) if self.ticks < STARTUP_TICKS => return,
            (None, true) => tracing::info!(heard = share, "quorum reached"),
            (Some(false), true) => tracing::info!(heard = share, "quorum restored"),
            (before, false) => tracing::warn!(
                heard = share,
                missing = names(view, &heard.missing),
                "{}: payments wait until more than two thirds of the voting weight is online",
                if before.is_some() { "quorum lost" } else { "no quorum" }
            ),
        }
        self.had_quorum = Some(heard.is_quorum());
    }

    fn log_watched(&mut self, view: &View, heard: &Heard) {
        for validator in view.watched.load().iter() {
            let (name, key) = (validator.name.as_str(), validator.key);
            let problem = watched::problem(view, heard, &key);
            match (self.problems.get(&key), problem) {
                (Some(known), _) if *known == problem => continue,
                (None, Some(_)) if self.ticks < STARTUP_TICKS => continue,
                (_, Some(problem)) => tracing::warn!(name, %key, "watched validator {problem}"),
                (_, None) => tracing::info!(name, %key, "watched validator is voting"),
            }
            self.problems.insert(key, problem);
        }
    }

    fn log_summary(&mut self, view: &View, heard: &Heard) {
        let mut times = std::mem::take(&mut self.finality_us);
        times.sort_unstable();
        let payments = std::mem::take(&mut self.payments);
        tracing::info!(
            height = view.state.load().height.0,
            peers = view.peers.load().len(),
            heard = percent(heard.weight.0, heard.total.0),
            payments,
            finality_p50 = times.get(times.len() / 2).copied().map(duration),
            log_lines_dropped = Some(LOG_LINES_DROPPED.load(Ordering::Relaxed)).filter(|lines| *lines > 0),
            "status"
        );
    }
}

/// Returns the operator's names for validators, or the start of their keys.
fn names(view: &View, keys: &[PublicKey]) -> String {
    let watched = view.watched.load();
    let name = |key: &PublicKey| match watched.iter().find(|validator| validator.key == *key) {
        Some(validator) => validator.name.clone(),
        None => key.to_string().chars().take(12).collect(),
    };
    let mut names: Vec<String> = keys.iter().take(NAMES_MAX).map(name).collect();
    if keys.len() > NAMES_MAX {
        names.push(format!("and {} more", keys.len() - NAMES_MAX));
    }
    names.join(", ")
}
