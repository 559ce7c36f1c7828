//! The payments that this node works on, and its decision to refuse more (`SPEC.md` P-8).
//!
//! Recent finality measures the capacity of the whole network. So a fast node also refuses for slow
//! validators, and no setting depends on the machine.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use timecoin_protocol::engine::Time;
use timecoin_protocol::hash::Txid;

/// Work that may wait in an overloaded node, beyond the usual time to finality, in milliseconds.
const QUEUED_MS_MAX: f64 = 100.0;
/// Backlog that is never too large, in payments.
const LIMIT_MIN: f64 = 256.0;
/// Factor on [`QUEUED_MS_MAX`] and [`LIMIT_MIN`] until the first refusal, so that a checkpoint causes none.
const SLACK: f64 = 3.0;
/// Number of payments by which a burst may exceed the limit.
const BURST_MAX: usize = 4_096;
/// Time over which finality is counted, and for which a burst or a refusal lasts, in milliseconds.
const WINDOW_MS: u64 = 1_000;
/// Age at which a payment waits for something other than work, such as a higher fee, in milliseconds.
const AGE_MS_MAX: u64 = 3_000;
/// Backlog up to which a payment shows the usual time to finality.
const CALM_MAX: usize = 32;
/// Factor by which a fee rate must exceed the recent ones to pass a full backlog.
const HIGHER_FEE: f64 = 1.5;
/// Number of recent payments over which fee rates and times are averaged.
const AVERAGED: f64 = 64.0;

/// The backlog, shared between the driver and the callers.
#[derive(Debug, Default)]
pub(crate) struct Backlog(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// Number of callers' payments on their way to the pool.
    queued: usize,
    /// Uncontested payments that are not final, each with its admission if the node was calm then.
    open: HashMap<Txid, Option<Time>>,
    /// The admissions within [`AGE_MS_MAX`], oldest first.
    admissions: VecDeque<(Time, Txid)>,
    /// The times of finality within [`WINDOW_MS`], oldest first.
    finals: VecDeque<Time>,
    final_at: Option<Time>,
    /// Mean time to finality of a calm node.
    usual_ms: Option<f64>,
    /// Mean logarithm of the fee rates, on which one huge fee has little effect.
    log_fee_rate: Option<f64>,
    /// Time since which all callers have found the backlog above its limit.
    excess_since: Time,
    asked_at: Time,
    refused_at: Option<Time>,
}

/// The place of a caller's payment, until the pool has judged it.
#[derive(Debug)]
pub(crate) struct Place<'a>(&'a Backlog);

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.state().queued -= 1;
    }
}

impl Backlog {
    /// Returns a place for a caller's payment, or `None` if the node is too busy for its fee rate.
    /// `unreported` is the number of events that the caller's server has yet to pass on.
    pub(crate) fn enter(&self, fee_rate: u64, unreported: usize, now: Time) -> Option<Place<'_>> {
        let mut state = self.state();
        state.expire(now);
        let pays_more = state.log_fee_rate.is_some_and(|mean| log(fee_rate) >= mean + HIGHER_FEE.ln());
        if !state.has_room(unreported, now) && !pays_more {
            state.refused_at = Some(now);
            return None;
        }
        state.queued += 1;
        Some(Place(self))
    }

    /// Notes that a payment of a caller or a peer has entered the pool.
    pub(crate) fn admitted(&self, txid: Txid, fee_rate: u64, now: Time) {
        let mut state = self.state();
        state.expire(now);
        let is_calm = state.open.len() + state.queued <= CALM_MAX;
        state.open.insert(txid, is_calm.then_some(now));
        state.admissions.push_back((now, txid));
        average(&mut state.log_fee_rate, log(fee_rate));
    }

    /// Notes that a payment has become final.
    pub(crate) fn finished(&self, txid: &Txid, now: Time) {
        let mut state = self.state();
        state.expire(now);
        state.finals.push_back(now);
        state.final_at = Some(now);
        if let Some(Some(admitted_at)) = state.open.remove(txid) {
            average(&mut state.usual_ms, (now.micros_since(admitted_at) / 1_000).min(WINDOW_MS) as f64);
        }
    }

    /// Stops counting a contested or rejected payment.
    pub(crate) fn forget(&self, txid: &Txid) {
        self.state().open.remove(txid);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Nothing in this file panics while it holds the lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn expire(&mut self, now: Time) {
        while let Some((_, txid)) = self.admissions.front().filter(|(at, _)| at.plus_ms(AGE_MS_MAX) <= now) {
            self.open.remove(txid);
            self.admissions.pop_front();
        }
        while self.finals.front().is_some_and(|at| at.plus_ms(WINDOW_MS) <= now) {
            self.finals.pop_front();
        }
    }

    fn has_room(&mut self, unreported: usize, now: Time) -> bool {
        let is_recent = |at: Time| now < at.plus_ms(WINDOW_MS);
        let is_overloaded = self.refused_at.is_some_and(is_recent);
        // An overloaded network may stall for longer without being halted.
        let (slack, halt_ms) = if is_overloaded { (1.0, AGE_MS_MAX) } else { (SLACK, WINDOW_MS) };
        let allowed_ms = self.usual_ms.unwrap_or_default() + slack * QUEUED_MS_MAX;
        let limit = (self.finals.len() as f64 * allowed_ms / WINDOW_MS as f64).max(slack * LIMIT_MIN) as usize;
        let backlog = self.queued + self.open.len();
        // Without finality the node is idle, or the network is halted. Then only the pool's limits apply.
        let is_within = backlog + unreported < limit || self.final_at.is_none_or(|at| now >= at.plus_ms(halt_ms));
        if !is_recent(std::mem::replace(&mut self.asked_at, now)) || is_within {
            self.excess_since = now;
        }
        is_within || (!is_overloaded && is_recent(self.excess_since) && backlog < limit + BURST_MAX)
    }
}

fn log(fee_rate: u64) -> f64 {
    (fee_rate.max(1) as f64).ln()
}

fn average(mean: &mut Option<f64>, sample: f64) {
    *mean = Some(mean.map_or(sample, |mean| mean + (sample - mean) / AVERAGED));
}

#[cfg(test)]
mod tests;
