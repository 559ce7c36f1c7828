//! The payments that this node works on, and its decision to refuse more (`SPEC.md` P-8).
//!
//! This is congestion control with a window, as in TCP BBR. The window, here the *limit*, is the rate
//! at which payments become final, times their usual time to finality plus a short queue. Recent
//! finality measures the capacity of the whole network. So a fast node also refuses for slow
//! validators, which the lengths of its own queues would not show, and no setting depends on the machine.
//! `usual.rs` estimates the usual time; a short probe tells a longer path from a longer queue.
//!
//! Payments in the pool are work for everybody, and count against all callers. A payment that is not
//! verified yet may be forged, so it counts only against the [`CallerGroup`] through which it came.
//!
//! # Thresholds
//!
//! The groups are the operator, the web pages and the public endpoint. A group's *backlog* is its payments that await
//! admission, plus all uncontested payments of the last 3 s that are not final. Its limit is the number that become
//! final, at the rate of the last second, in 300 ms plus the expected latency, and at least 768. For a second after a
//! refusal the group is *overloaded*, and these figures are 100 ms and 256.
//!
//! Once the backlog and the events that the caller's server has yet to report reach the limit, an unknown payment is
//! refused as *busy* before its signatures are checked, unless
//!
//! - nothing became final in the last second (3 s if overloaded), as on an idle node or during a halt;
//! - the group is not overloaded, and has exceeded the limit for less than a second and by less than 4,096; or
//! - the payment's fee rate is at least 1.5 times the geometric mean of the recent ones.
//!
//! A node whose ledger is behind (`FORMATS.md` D-10) refuses all unknown payments of its callers, whatever their fee.

mod usual;

use crate::mutex::lock;
use std::collections::VecDeque;
use std::sync::Mutex;
use timecoin_protocol::engine::Time;
use usual::UsualTime;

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

/// The admitted payments that are not final, shared between the driver and the callers.
#[derive(Debug, Default)]
pub(crate) struct Backlog(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The admissions within [`AGE_MS_MAX`], oldest first.
    admissions: VecDeque<Admission>,
    /// The ticket of the first of them.
    first: u64,
    /// Number of those that are open.
    open: usize,
    /// The times of finality within [`WINDOW_MS`], oldest first.
    finals: VecDeque<Time>,
    final_at: Option<Time>,
    usual: UsualTime,
    /// Mean logarithm of the fee rates, on which one huge fee has little effect.
    log_fee_rate: Option<f64>,
    /// Time of the last refusal in any group.
    refused_at: Option<Time>,
}

#[derive(Clone, Copy, Debug)]
struct Admission {
    at: Time,
    /// Whether the backlog was at most [`CALM_MAX`].
    is_calm: bool,
    /// Whether the payment is uncontested, and not final.
    is_open: bool,
}

/// The number of an admission.
#[derive(Clone, Copy, Debug)]
pub struct Ticket(u64);

/// The submissions of one group of callers, such as those of the public endpoint.
#[derive(Debug, Default)]
pub(crate) struct CallerGroup(Mutex<Callers>);

#[derive(Debug, Default)]
struct Callers {
    /// Number of the group's payments on the way to the pool.
    queued: usize,
    /// Time since which all callers of the group have found the backlog above its limit.
    excess_since: Time,
    asked_at: Time,
    refused_at: Option<Time>,
}

/// A caller's payment that counts as backlog, until the pool has validated it.
#[derive(Debug)]
pub(crate) struct Reservation<'a>(&'a CallerGroup);

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        lock(&self.0.0).queued -= 1;
    }
}

impl Backlog {
    /// Returns a reservation for a caller's payment, or `None` if the node is too busy for its fee rate.
    /// `unreported` is the number of events that the caller's server has yet to pass on.
    pub(crate) fn enter<'a>(
        &self,
        group: &'a CallerGroup,
        fee_rate: u64,
        unreported: usize,
        now: Time,
    ) -> Option<Reservation<'a>> {
        let mut callers = lock(&group.0);
        let mut state = lock(&self.0);
        state.expire(now);
        let pays_more = state.log_fee_rate.is_some_and(|mean| log(fee_rate) >= mean + HIGHER_FEE.ln());
        if !state.has_capacity(&mut callers, unreported, now) && !pays_more {
            callers.refused_at = Some(now);
            state.refused_at = Some(now);
            return None;
        }
        callers.queued += 1;
        Some(Reservation(group))
    }

    /// Notes that a payment of a caller or a peer has entered the pool.
    pub(crate) fn admitted(&self, fee_rate: u64, now: Time) -> Ticket {
        let mut state = lock(&self.0);
        state.expire(now);
        let ticket = Ticket(state.first + state.admissions.len() as u64);
        let is_calm = state.open <= CALM_MAX;
        state.admissions.push_back(Admission { at: now, is_calm, is_open: true });
        state.open += 1;
        average(&mut state.log_fee_rate, log(fee_rate));
        ticket
    }

    /// Notes that a payment has become final. One that came with its block has no ticket.
    pub(crate) fn finished(&self, ticket: Option<Ticket>, now: Time) {
        let mut state = lock(&self.0);
        state.expire(now);
        state.finals.push_back(now);
        state.final_at = Some(now);
        if let Some(Admission { at, is_calm, .. }) = ticket.and_then(|ticket| state.close(ticket)) {
            let time_ms = millis_between(at, now);
            if is_calm {
                state.usual.add_calm(time_ms);
            }
            let is_refusing = state.refused_at.is_some_and(|at| is_recent(at, now));
            state.usual.add(time_ms, is_refusing, now);
        }
    }

    /// Stops counting a contested or rejected payment.
    pub(crate) fn forget(&self, ticket: Ticket) {
        lock(&self.0).close(ticket);
    }
}

impl State {
    /// Stops counting an admission, and returns it if it was open.
    fn close(&mut self, Ticket(number): Ticket) -> Option<Admission> {
        let at = usize::try_from(number.checked_sub(self.first)?).ok()?;
        let admission = self.admissions.get_mut(at).filter(|admission| admission.is_open)?;
        admission.is_open = false;
        self.open -= 1;
        Some(*admission)
    }

    fn expire(&mut self, now: Time) {
        while self.admissions.front().is_some_and(|oldest| oldest.at.plus_ms(AGE_MS_MAX) <= now) {
            self.close(Ticket(self.first));
            self.admissions.pop_front();
            self.first += 1;
        }
        while self.finals.front().is_some_and(|at| !is_recent(*at, now)) {
            self.finals.pop_front();
        }
    }

    fn has_capacity(&self, callers: &mut Callers, unreported: usize, now: Time) -> bool {
        let is_overloaded = callers.refused_at.is_some_and(|at| is_recent(at, now));
        // An overloaded network may stall for longer without being halted.
        let (slack, halt_ms) = if is_overloaded { (1.0, AGE_MS_MAX) } else { (SLACK, WINDOW_MS) };
        let allowed_ms = self.usual.allowed_ms() + slack * QUEUED_MS_MAX;
        let limit = (self.finals.len() as f64 * allowed_ms / WINDOW_MS as f64).max(slack * LIMIT_MIN) as usize;
        let backlog = callers.queued + self.open;
        // Without finality the node is idle, or the network is halted. Then only the pool's limits apply.
        let is_within = backlog + unreported < limit || self.final_at.is_none_or(|at| now >= at.plus_ms(halt_ms));
        if !is_recent(std::mem::replace(&mut callers.asked_at, now), now) || is_within {
            callers.excess_since = now;
        }
        is_within || (!is_overloaded && is_recent(callers.excess_since, now) && backlog < limit + BURST_MAX)
    }
}

fn is_recent(at: Time, now: Time) -> bool {
    now < at.plus_ms(WINDOW_MS)
}

fn millis_between(earlier: Time, later: Time) -> f64 {
    later.micros_since(earlier) as f64 / 1_000.0
}

fn log(fee_rate: u64) -> f64 {
    (fee_rate.max(1) as f64).ln()
}

fn average(mean: &mut Option<f64>, sample: f64) {
    *mean = Some(mean.map_or(sample, |mean| mean + (sample - mean) / AVERAGED));
}

#[cfg(test)]
mod tests;
