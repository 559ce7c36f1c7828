//! Payment requests with a deadline, and their state.
//!
//! The link holds everything, so a shop stores nothing else. `time` is the date of the request in
//! seconds since 1970 and `exp` its lifetime in seconds. Older wallets ignore both.

use crate::history::{Extent, income, listed};
use crate::wallet::{PaymentRequest, link_parameters};
use crate::{Chain, Error, now_ms};
use serde::Serialize;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::{Duration, Instant};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// Time after the deadline in which a block still counts as punctual. Blocks follow finality.
const GRACE_MS: u64 = 10_000;
/// Time before the date of a request from which payments count, for clocks that are ahead.
const CLOCK_SLACK_MS: u64 = 3_600_000;
/// Interval between looks at the address while waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A payment request that may expire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invoice {
    /// Address, amount and reference.
    pub request: PaymentRequest,
    /// Date and deadline, in seconds since 1970 UTC.
    pub period: Option<Range<u64>>,
}

/// The state of a payment request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum InvoiceState {
    /// Nothing has been paid yet.
    Open,
    /// Nothing has been paid, and the deadline has passed.
    Expired,
    /// Less than the amount has been paid.
    Underpaid,
    /// The amount was paid in time.
    Paid,
    /// The amount was paid in time, and more.
    Overpaid,
    /// The amount was reached only after the deadline.
    Late,
}

/// The proven payments of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct InvoiceStatus {
    /// The state that the payments add up to.
    pub state: InvoiceState,
    /// Sum of the payments.
    pub received: Amount,
    /// The payments, oldest first.
    pub txids: Vec<Txid>,
}

impl Invoice {
    /// Returns a request that expires after `lifetime`, or never.
    #[must_use]
    pub fn new(request: PaymentRequest, lifetime: Option<Duration>) -> Self {
        let now = now_ms() / 1_000;
        Self { request, period: lifetime.map(|lifetime| now..now.saturating_add(lifetime.as_secs())) }
    }

    /// Returns whether the deadline has passed.
    #[must_use]
    pub fn is_expired(&self) -> bool {
        now_ms() > self.deadline_ms()
    }

    fn deadline_ms(&self) -> u64 {
        self.period.as_ref().map_or(u64::MAX, |period| period.end.saturating_mul(1_000))
    }

    /// Returns the status, after waiting up to `wait` for the full amount or the deadline.
    ///
    /// # Errors
    /// The request has no reference, or the node does not answer or fails to prove a payment.
    pub async fn status(&self, chain: &Chain, wait: Duration) -> Result<InvoiceStatus, Error> {
        let PaymentRequest { to, network, reference, .. } = &self.request;
        if reference.is_empty() {
            return Err(Error::input("the request has no reference, so its payments cannot be told from others"));
        }
        chain.owner((*to, *network))?;
        let issued_ms = self.period.as_ref().map_or(0, |period| period.start.saturating_mul(1_000));
        let extent = Extent { since_ms: issued_ms.saturating_sub(CLOCK_SLACK_MS), ..Extent::ALL };
        let (started, mut seen, mut txids) = (Instant::now(), BTreeSet::new(), Vec::new());
        let (mut received, mut in_time) = (0_u64, 0_u64);
        loop {
            let mut awaits_block = false;
            for entry in listed(chain, &[*to], extent).await?.into_iter().rev() {
                if !entry.is_final()
                    || !seen.insert(entry.txid)
                    || chain.body(entry.txid).await?.memo != reference.as_bytes()
                {
                    continue;
                }
                let (body, proven) = chain.prove(entry.txid).await?;
                let units = income(&body, *to).units();
                if proven.height.is_none() && self.is_expired() {
                    // Only the date of its block shows whether it came in time.
                    seen.remove(&entry.txid);
                    awaits_block = true;
                } else if units > 0 && (proven.height.is_none() || proven.time_ms >= extent.since_ms) {
                    txids.push(entry.txid);
                    received = received.saturating_add(units);
                    if proven.time_ms <= self.deadline_ms().saturating_add(GRACE_MS) {
                        in_time = in_time.saturating_add(units);
                    }
                }
            }
            let is_over = self.is_expired() && !awaits_block;
            let due = self.request.amount.map_or(1, Amount::units).max(1);
            let state = match received {
                0 if is_over => InvoiceState::Expired,
                0 => InvoiceState::Open,
                _ if received < due => InvoiceState::Underpaid,
                _ if in_time < due => InvoiceState::Late,
                _ if received > due && self.request.amount.is_some() => InvoiceState::Overpaid,
                _ => InvoiceState::Paid,
            };
            if is_over || received >= due || started.elapsed() >= wait {
                return Ok(InvoiceStatus { state, received: Amount(received), txids });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

impl fmt::Display for Invoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let link = self.request.to_string();
        let Some(Range { start, end }) = self.period else { return f.write_str(&link) };
        write!(f, "{link}{}time={start}&exp={}", if link.contains('?') { '&' } else { '?' }, end.saturating_sub(start))
    }
}

impl FromStr for Invoice {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let request = text.parse()?;
        let seconds = |wanted: &str| {
            let found = link_parameters(text).find(|(name, _)| name.eq_ignore_ascii_case(wanted));
            found.map(|(_, value)| value.parse::<u64>())
        };
        let period = match (seconds("time"), seconds("exp")) {
            (_, None) => None,
            (Some(Ok(time)), Some(Ok(lifetime))) => Some(time..time.saturating_add(lifetime)),
            _ => return Err(Error::input("the payment request is damaged: time and exp must be whole seconds")),
        };
        Ok(Self { request, period })
    }
}
