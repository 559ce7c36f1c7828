//! Payment requests with a deadline, and their state.
//!
//! The link holds everything, so a shop stores nothing else. `time` is the date of the request in
//! seconds since 1970 and `exp` its lifetime in seconds. Older wallets ignore both, and the `checksum`.
//! `history/cutoff.rs` decides which payments are older than their request.

use crate::chain::history::{CLOCK_SLACK_MS, Entry, Extent, Query, Sighting, Sightings, income};
use crate::host::Stopwatch;
use crate::keys::{PaymentRequest, link_parameters};
use crate::{Chain, Error};
use serde::Serialize;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// Time after the deadline in which a payment still counts as punctual.
const GRACE_MS: u64 = 10_000;
/// Interval between looks at the address while waiting. A checkout then shows a payment within 300 ms.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(200);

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
    /// Payments with the reference in the hour before the request's date. They do not count: they are an earlier
    /// customer's, unless the clock that dated the request was fast.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<Txid>,
}

impl Chain {
    /// Returns the longest usual wait for a block: the first of an epoch takes two intervals.
    pub(crate) fn block_delay_ms(&self) -> u64 {
        self.genesis().params.block_interval_ms.saturating_mul(2)
    }
}

impl Invoice {
    /// Returns a request of the date `now_ms` that expires after `lifetime`, or never.
    #[must_use]
    pub fn issued_at(request: PaymentRequest, now_ms: u64, lifetime: Option<Duration>) -> Self {
        let now = now_ms / 1_000;
        Self { request, period: lifetime.map(|lifetime| now..now.saturating_add(lifetime.as_secs())) }
    }

    /// Returns a request that expires after `lifetime`. The chain dates it, so this machine's clock may be wrong.
    /// No payment that the node already has counts for it.
    ///
    /// # Errors
    /// The request has no reference or is for another network, or no node is up to date.
    pub async fn issued_on(chain: &Chain, request: PaymentRequest, lifetime: Duration) -> Result<Self, Error> {
        let payee = checked_payee(chain, &request)?;
        let memo = request.reference.as_bytes();
        let list = || async {
            let owners = [payee];
            let query = Query { memo, ..Query::new(&owners, Extent::ALL) };
            let listing = chain.list_hour_before(chain.now_ms(), query).await?;
            chain.ensure_recent(&listing.view).map(|()| listing)
        };
        let listing = chain.client().at_any_node(list).await?;
        // The present lies between the last block and the next, also if the node does not state its time.
        let tip_ms = listing.view.info.time_ms;
        let now_ms = chain.client().network_time_ms().clamp(tip_ms, tip_ms.saturating_add(chain.block_delay_ms()));
        // Other devices have only the date, so it lies beyond the block of each earlier payment. The further
        // second makes up for the rounding of the date.
        let block_ms = |entry: &Entry| entry.time_ms.unwrap_or_else(|| now_ms.saturating_add(chain.block_delay_ms()));
        let beyond_ms = listing.entries.iter().map(|entry| block_ms(entry).saturating_add(CLOCK_SLACK_MS + 1_000));
        let issued_ms = beyond_ms.fold(now_ms, u64::max);
        let invoice = Self::issued_at(request.clone(), issued_ms, Some(lifetime));
        chain.fix_cutoff(payee, memo, invoice.issued_ms(), &listing).await;
        Ok(invoice)
    }

    pub(crate) fn issued_ms(&self) -> u64 {
        self.period.as_ref().map_or(0, |period| period.start.saturating_mul(1_000))
    }

    pub(crate) fn deadline_ms(&self) -> u64 {
        self.period.as_ref().map_or(u64::MAX, |period| period.end.saturating_mul(1_000))
    }

    /// Returns the status, after waiting up to `wait` for the full amount or the deadline.
    ///
    /// # Errors
    /// The request has no reference, or no node answers and proves its payments.
    /// [`Error::MissingBlocks`] and [`Error::Behind`] if no node can rule out further payments.
    pub async fn status(&self, chain: &Chain, wait: Duration) -> Result<InvoiceStatus, Error> {
        let watch = Stopwatch::start(chain.host());
        let known = Sightings::default();
        loop {
            match self.poll(chain, &known).await {
                Ok((status, true)) => return Ok(status),
                Ok(_) | Err(Error::MissingBlocks { .. } | Error::Behind { .. }) if watch.elapsed() < wait => {}
                last => return last.map(|(status, _)| status),
            }
            chain.host().sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the status, and whether waiting for a change is pointless.
    pub(crate) async fn poll(&self, chain: &Chain, known: &Sightings) -> Result<(InvoiceStatus, bool), Error> {
        checked_payee(chain, &self.request)?;
        chain.client().at_any_node(|| self.look(chain, known)).await
    }

    /// Polls one node.
    async fn look(&self, chain: &Chain, known: &Sightings) -> Result<(InvoiceStatus, bool), Error> {
        let to = self.request.to;
        let memo = self.request.reference.as_bytes();
        let owners = [to];
        let query = Query { memo, ..Query::new(&owners, Extent::ALL) };
        let (listing, cutoff) = chain.list_for_request(to, self.issued_ms(), query).await?;
        let finals = listing.entries.iter().filter(|entry| entry.is_final());
        let sightings = known.check(chain, finals.collect(), memo).await?;

        let last_arrival_ms = self.deadline_ms().saturating_add(GRACE_MS);
        let last_block_ms = last_arrival_ms.saturating_add(chain.block_delay_ms());
        // Only the chain's time closes a request, so no later payment can be in time.
        let is_over = listing.view.info.time_ms > last_block_ms;
        let mut txids = Vec::new();
        let mut earlier = Vec::new();
        let mut received = 0_u64;
        let mut in_time = 0_u64;
        for sighting in sightings {
            let is_earlier = !cutoff.admits(&sighting);
            let Sighting { txid, body, proven, time_ms } = sighting;
            let units = income(&body, to).units();
            let is_in_block = proven.is_some_and(|proven| proven.height.is_some());
            let is_in_time = time_ms <= if is_in_block { last_block_ms } else { last_arrival_ms };
            if units == 0 || !is_in_time && !is_in_block && !is_over {
                // The date of its block will show whether it came in time.
                continue;
            }
            if is_earlier {
                earlier.push(txid);
                continue;
            }
            txids.push(txid);
            received = received.saturating_add(units);
            in_time = in_time.saturating_add(if is_in_time { units } else { 0 });
        }
        let due = self.request.amount.map_or(1, Amount::units).max(1);
        if in_time < due {
            chain.ensure_complete(&listing, 0, cutoff.from_ms).await?;
        }
        if received < due {
            chain.ensure_recent(&listing.view)?;
        }
        let state = match received {
            0 if is_over => InvoiceState::Expired,
            0 => InvoiceState::Open,
            _ if received < due => InvoiceState::Underpaid,
            _ if in_time < due => InvoiceState::Late,
            _ if received > due && self.request.amount.is_some() => InvoiceState::Overpaid,
            _ => InvoiceState::Paid,
        };
        Ok((InvoiceStatus { state, received: Amount(received), txids, earlier }, is_over || received >= due))
    }
}

/// Returns the payee of a request whose payments can be found on `chain`.
fn checked_payee(chain: &Chain, request: &PaymentRequest) -> Result<Owner, Error> {
    if request.reference.is_empty() {
        return Err(Error::input("the request has no reference, so its payments cannot be told from others"));
    }
    chain.owner((request.to, request.network))
}

impl fmt::Display for Invoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let link = self.request.link_with_checksum();
        let Some(Range { start, end }) = self.period else { return f.write_str(&link) };
        write!(f, "{link}{}time={start}&exp={}", if link.contains('?') { '&' } else { '?' }, end.saturating_sub(start))
    }
}

impl FromStr for Invoice {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let request = PaymentRequest::parse_unchecked(text)?;
        if !request.is_intact_in(text) {
            return Err(Error::input(
                "the payment request was cut off or changed; copy the whole link and nothing else, or ask for it again",
            ));
        }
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
