//! Log lines about the state of a running node: a summary each minute, and changes as they happen.

use crate::cli::remedy::completed;
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::time::Duration;
use timecoin_core::bounds::EVENT_COUNT_INTERVAL_MS;
use timecoin_core::metrics::replay::Replay;
use timecoin_core::metrics::{LOG_LINES_DROPPED, watched};
use timecoin_core::query::{duration, percent};
use timecoin_core::status::health::{Place, margin_warning, problems};
use timecoin_core::status::quorum::{Heard, Names, launch};
use timecoin_core::status::signing;
use timecoin_core::status::validators::{ValidatorStatuses, Vote};
use timecoin_core::view::{View, ViewEvent};
use timecoin_protocol::engine::Status;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;
use tokio::time::MissedTickBehavior;

/// Interval between checks, in milliseconds.
const TICK_MS: u64 = 1_000;
/// Number of checks between two summaries.
const SUMMARY_TICKS: u64 = 60;
/// Number of checks after the start during which missing validators are expected.
const STARTUP_TICKS: u64 = 15;
/// Number of checks in a row with a thin margin before it is logged. A restart takes fewer.
const THIN_TICKS: u64 = 15;
/// Maximum number of finality times from which a summary takes the median.
const SAMPLES_MAX: usize = 100_000;

/// The last reported state, and the payments since the last summary.
#[derive(Default)]
struct Monitor {
    ticks: u64,
    had_quorum: Option<bool>,
    /// Number of checks with a quorum since the margin became thin.
    thin_ticks: u64,
    /// The health conditions that were logged and have lasted since.
    lasting: Vec<&'static str>,
    /// For each condition, the first check that may log it again. Some come and go, as `ledger` does with each checkpoint.
    quiet_until: HashMap<&'static str, u64>,
    /// The missing validators in the last line about the launch.
    missing_at_launch: Option<Vec<PublicKey>>,
    /// Number of checks in a row at which the validator did not sign.
    unsigned_ticks: u64,
    /// The vote of this node's validator, if it has one.
    vote: Option<Vote>,
    /// Height at which `vote` was computed.
    vote_height: Option<Height>,
    conditions: HashMap<PublicKey, watched::Condition>,
    replay: Replay,
    payments: usize,
    finality_us: Vec<u64>,
}

/// Logs for as long as it is polled.
pub async fn run(view: &View) -> Infallible {
    let mut monitor = Monitor::default();
    let subscription = view.follow();
    let mut reads = tokio::time::interval(Duration::from_millis(EVENT_COUNT_INTERVAL_MS));
    reads.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        monitor.tick(view);
        for _ in 0..TICK_MS / EVENT_COUNT_INTERVAL_MS {
            reads.tick().await;
            subscription.drain(|event| monitor.count(view, event));
        }
    }
}

impl Monitor {
    fn count(&mut self, view: &View, event: &ViewEvent) {
        if self.replay.includes(view, event) {
            return;
        }
        match event {
            ViewEvent::Block(_, delta) => self.payments += delta.txids.len(),
            ViewEvent::Status { outcome, .. } if matches!(outcome.status, Status::Final(_)) => {
                if self.finality_us.len() < SAMPLES_MAX
                    && let Some((from, to)) = outcome.admitted_at.zip(outcome.final_at)
                {
                    self.finality_us.push(to.micros_since(from));
                }
            }
            _ => {}
        }
    }

    fn tick(&mut self, view: &View) {
        self.ticks += 1;
        let heard = Heard::of(view);
        self.log_problems(view);
        match launch(view, &heard) {
            Some(text) => self.log_launch(&text, &heard),
            None => {
                self.log_quorum(view, &heard);
                self.log_margin(view, &heard);
                self.log_signing(view);
                self.log_vote(view);
            }
        }
        self.log_watched(view);
        if self.ticks.is_multiple_of(SUMMARY_TICKS) {
            self.log_summary(view, &heard);
        }
    }

    /// Logs a health condition when it begins, but at most once a minute.
    fn log_problems(&mut self, view: &View) {
        let problems = problems(view, Place::Log);
        self.lasting.retain(|name| problems.iter().any(|problem| problem.name() == *name));
        for problem in problems {
            let quiet_until = self.quiet_until.entry(problem.name()).or_default();
            if !self.lasting.contains(&problem.name()) && self.ticks >= *quiet_until {
                *quiet_until = self.ticks + SUMMARY_TICKS;
                self.lasting.push(problem.name());
                tracing::warn!("{}", problem.text);
            }
        }
    }

    fn log_launch(&mut self, text: &str, heard: &Heard) {
        let before = self.missing_at_launch.replace(heard.missing.clone());
        if before != self.missing_at_launch || self.ticks.is_multiple_of(SUMMARY_TICKS) {
            tracing::info!("{text}");
        }
    }

    /// Logs the remedy each minute while a validator with a vote does not sign.
    fn log_signing(&mut self, view: &View) {
        let outlook = signing::Outlook::of(view);
        let has_vote = view.validator.is_some_and(|key| view.state.load().validators.index_of(&key).is_some());
        let reason = if has_vote { outlook.reason() } else { None };
        self.unsigned_ticks = if reason.is_some() { self.unsigned_ticks + 1 } else { 0 };
        if self.unsigned_ticks % SUMMARY_TICKS == STARTUP_TICKS {
            tracing::warn!(reason, remedy = completed(&outlook.advice()), "this validator does not sign");
        }
    }

    /// Logs each change of the validator's vote, but not those in the history that it replays.
    fn log_vote(&mut self, view: &View) {
        let Some(key) = view.validator else { return };
        if !view.is_synced() {
            return;
        }
        let state = view.state.load_full();
        if self.vote_height.replace(state.height) == Some(state.height) {
            return;
        }
        let now = ValidatorStatuses::of(&state, &view.genesis.params).status(&key).and_then(|status| status.vote);
        if std::mem::replace(&mut self.vote, now) == now {
            return;
        }
        let vote = now.map_or("none", Vote::word);
        let height = state.height.0;
        match now {
            Some(Vote::Waiting) => tracing::info!(vote, height, "this validator waits for a seat"),
            Some(Vote::Seat) => tracing::info!(vote, height, "this validator has a seat"),
            Some(Vote::Gaining) => tracing::info!(vote, height, "this validator gains weight"),
            Some(Vote::Full) => tracing::info!(vote, height, "this validator has its full vote"),
            Some(Vote::Fading) => tracing::warn!(vote, height, "this validator loses weight"),
            None => tracing::warn!(vote, height, "this validator loses its vote"),
        }
    }

    fn log_quorum(&mut self, view: &View, heard: &Heard) {
        let share = percent(heard.weight.0, heard.total.0);
        let heard_percent = heard_percent(heard);
        match (self.had_quorum, heard.is_quorum()) {
            (Some(true), true) | (Some(false), false) => return,
            (None, false) if self.ticks < STARTUP_TICKS => return,
            (None, true) => tracing::info!(heard = share, heard_percent, "quorum reached"),
            (Some(false), true) => tracing::info!(heard = share, heard_percent, "quorum restored"),
            (before, false) => tracing::warn!(
                heard = share,
                missing = Names::of(view).list(&heard.missing),
                heard_percent,
                "{}: payments wait until more than two thirds of the voting weight is online",
                if before.is_some() { "quorum lost" } else { "no quorum" }
            ),
        }
        self.had_quorum = Some(heard.is_quorum());
    }

    /// Logs a margin that stays thin, and its recovery. It is unknown without a quorum or the last block.
    fn log_margin(&mut self, view: &View, heard: &Heard) {
        if !heard.is_quorum() || !view.is_synced() {
            return;
        }
        if let Some(warning) = margin_warning(view) {
            self.thin_ticks += 1;
            if self.thin_ticks == THIN_TICKS {
                tracing::warn!("{warning}");
            }
        } else if std::mem::take(&mut self.thin_ticks) >= THIN_TICKS {
            tracing::info!("margin restored");
        }
    }

    fn log_watched(&mut self, view: &View) {
        for (validator, condition) in watched::conditions(view) {
            let name = validator.name.as_str();
            let key = validator.key;
            match (self.conditions.get(&key), condition) {
                (Some(known), _) if *known == condition => continue,
                (None, Err(_)) if self.ticks < STARTUP_TICKS => continue,
                (_, Err(problem)) => tracing::warn!(name, %key, "watched validator {problem}"),
                (_, Ok(state)) => tracing::info!(name, %key, "watched validator {state}"),
            }
            self.conditions.insert(key, condition);
        }
    }

    fn log_summary(&mut self, view: &View, heard: &Heard) {
        let mut times = std::mem::take(&mut self.finality_us);
        times.sort_unstable();
        let median_us = times.get(times.len() / 2).copied();
        let payments = std::mem::take(&mut self.payments);
        tracing::info!(
            height = view.state.load().height.0,
            peers = view.peers.load().len(),
            heard = percent(heard.weight.0, heard.total.0),
            payments,
            finality_p50 = median_us.map(duration),
            heard_percent = heard_percent(heard),
            finality_p50_ms = median_us.map(|micros| micros as f64 / 1e3),
            log_lines_dropped = Some(LOG_LINES_DROPPED.load(Ordering::Relaxed)).filter(|lines| *lines > 0),
            "status"
        );
    }
}

/// Returns the online share of the weight in percent, rounded down to a tenth.
fn heard_percent(heard: &Heard) -> f64 {
    let permille = u128::from(heard.weight.0) * 1_000 / u128::from(heard.total.0.max(1));
    permille as f64 / 10.0
}
