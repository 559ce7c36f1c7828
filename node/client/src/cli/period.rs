//! The period of `time-cli history`, and its opening and closing balances.
//!
//! A period includes its start and excludes its end, and a payment has the date of its block. Block times rise (B-5),
//! so once a block has passed the end, the period can never change.

use crate::chain::history::{Entry, Extent, Query, Statement};
use crate::host::Stopwatch;
use crate::rpc::LAG_WAIT;
use crate::text::{clean_text, date, offset_minutes};
use crate::{Chain, Error};
use clap::Args;
use std::time::{Duration, UNIX_EPOCH};
use timecoin_protocol::address::Owner;

/// Interval between looks for the block that ends a period.
const BLOCK_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A full date. Shorter ones are completed from it.
const FULL_DATE: &str = "1970-01-01T00:00:00Z";

/// The bounds of a period, in milliseconds since 1970 UTC.
#[derive(Clone, Copy, Debug, Args)]
pub(super) struct Period {
    /// Show all payments from this moment on, with opening and closing balances: 2027-01, 2027-01-31 or
    /// 2027-01-31T18:00. It is in UTC, unless it ends with an offset, as in 2027-01-01T00:00+01:00.
    #[arg(long, value_name = "DATE", value_parser = parse_date, conflicts_with = "limit")]
    since: Option<u64>,
    /// Show all payments before this moment. January is `--since 2027-01 --until 2027-02`.
    #[arg(long, value_name = "DATE", value_parser = parse_date, conflicts_with = "limit")]
    until: Option<u64>,
}

/// The payments of a period.
pub(super) struct Books {
    /// The start, in RFC 3339.
    pub(super) since: String,
    /// The first moment that is not covered, in RFC 3339.
    pub(super) until: String,
    /// Whether the books end before the period does, since that is not over.
    pub(super) is_partial: bool,
    /// Whether the period begins before the network does.
    pub(super) is_early: bool,
    /// The statement that the books were taken from, without their entries.
    pub(super) source: Statement,
    /// The opening and the closing balance, if both are known.
    pub(super) balances: Option<(u64, u64)>,
    /// The payments, newest first.
    pub(super) entries: Vec<Entry>,
}

/// Reads a date that begins with its year. In other orders, day and month could be confused.
fn parse_date(text: &str) -> Result<u64, &'static str> {
    let text = clean_text(text).to_uppercase().replace(".000", "");
    let text = text.trim_end_matches("UTC").trim_end().trim_end_matches('Z');
    let read = || {
        let (day, clock) = text.split_once(['T', ' ']).unwrap_or((text, ""));
        let (clock, offset) = clock.split_at(clock.find(['+', '-']).unwrap_or(clock.len()));
        let day = &day.replace(['/', '.'], "-");
        let padded = |text: &str, mark| Vec::from_iter(text.split(mark).map(|part| format!("{part:0>2}"))).join(mark);
        let start = match clock.trim() {
            "" => padded(day, "-"),
            clock => format!("{}T{}", padded(day, "-"), padded(clock, ":")),
        };
        let rest = FULL_DATE.get(start.len()..).filter(|rest| rest.starts_with(['-', 'T', ':', 'Z']))?;
        let local = humantime::parse_rfc3339(&format!("{start}{rest}")).ok()?.duration_since(UNIX_EPOCH).ok()?;
        let minutes = if offset.is_empty() { 0 } else { offset_minutes(offset)? };
        Some(local.as_secs().saturating_add_signed(-60 * minutes) * 1_000)
    };
    read().ok_or("write a valid date with the year first, as 2027-01, 2027-01-31 or 2027-01-31T18:00+01:00")
}

impl Period {
    pub(super) const fn is_given(self) -> bool {
        self.since.is_some() || self.until.is_some()
    }

    /// Fails if the period is empty.
    pub(super) fn check(self) -> Result<(), Error> {
        if self.until.is_some() && self.since >= self.until {
            return Err(Error::input(
                "--until must be later than --since. It is the first moment after the period, so give the next day or month",
            ));
        }
        Ok(())
    }

    /// Reads the books from the present node. A period that is not over ends at the last whole second that has all its
    /// blocks, so that the next export can begin there. That needs a current node, unless the chain `has_ended`.
    pub(super) async fn books(self, chain: &Chain, owners: &[Owner], has_ended: bool) -> Result<Books, Error> {
        let since_ms = self.since.unwrap_or_default();
        let now_ms = chain.client().network_time_ms();
        if since_ms > now_ms {
            return Err(Error::input(format!("--since lies in the future; it is now {}", date(now_ms))));
        }
        let genesis_ms = chain.genesis().time_ms;
        if self.until.is_some_and(|until_ms| until_ms <= genesis_ms) {
            return Err(Error::input(format!("the period is too early: {}", beginning(chain))));
        }
        let past_end_ms = self.until.filter(|until_ms| *until_ms <= now_ms);
        let (tip_min, tip_ms) =
            await_block(chain, past_end_ms.unwrap_or(since_ms), past_end_ms.is_none() && !has_ended).await?;
        let until_ms = self.until.unwrap_or(u64::MAX).min(tip_ms / 1_000 * 1_000);
        let query = Query { tip_min, ..Query::new(owners, Extent { since_ms, ..Extent::ALL }) };
        let mut statement = Box::pin(chain.statement_until(query, until_ms)).await?;
        chain.ensure_complete(&statement.listing, 0, since_ms.saturating_sub(1)).await?;
        let mut entries = std::mem::take(&mut statement.entries);
        entries.retain(|entry| entry.booking.date.is_some());
        let earlier = entries.split_off(entries.partition_point(|entry| entry.time_ms >= Some(since_ms)));
        let opening = earlier.first().map_or(statement.opening, |entry| entry.booking.balance);
        let closing = entries.first().map_or(opening, |entry| entry.booking.balance);
        let since = date(self.since.unwrap_or(genesis_ms.min(until_ms)));
        let is_partial = self.until != Some(until_ms);
        // Dates are whole seconds, so the one that the warning names must not cause it again.
        let is_early = self.since.is_some_and(|since_ms| since_ms / 1_000 < genesis_ms / 1_000);
        let balances = opening.zip(closing);
        Ok(Books { since, until: date(until_ms), is_partial, is_early, source: statement, balances, entries })
    }
}

/// Returns the reason why a network knows nothing of earlier times.
pub(super) fn beginning(chain: &Chain) -> String {
    let start = date(chain.genesis().time_ms);
    format!(
        "this network began at {start}. If that was a relaunch, only the old chain has earlier payments and balances"
    )
}

/// Waits for a block that is dated `time_ms` or later, and for a current node if the block `must_be_recent`. Returns its height and its time.
pub(super) async fn await_block(chain: &Chain, time_ms: u64, must_be_recent: bool) -> Result<(u64, u64), Error> {
    let watch = Stopwatch::start(chain.host());
    let time_limit = Duration::from_millis(chain.block_delay_ms()).saturating_add(LAG_WAIT);
    let mut is_told = false;
    loop {
        let view = chain.client().view().await?;
        if view.info.time_ms >= time_ms && (!must_be_recent || chain.ensure_recent(&view).is_ok()) {
            return Ok((view.info.blocks.0, view.info.time_ms));
        }
        if watch.elapsed() >= time_limit {
            return Err(view.behind());
        }
        if view.info.time_ms < time_ms && !std::mem::replace(&mut is_told, true) {
            chain.host().notify(&format!("waiting for the first block after {}", date(time_ms)));
        }
        chain.host().sleep(BLOCK_POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_date_may_be_short_or_have_an_offset() {
        for text in [
            "2027",
            "2027-01",
            " 2027/1/1\r\n",
            "2027.01.01",
            "2027-01-01 0:00 utc",
            "2027-01-01t00:00:00z",
            "2027-01-01T00:00:00.000Z",
            "2027-01-01T01:00+01:00",
            "2027-01-01 01:00:00+01",
            "2026-12-31 18:30 -0530",
        ] {
            assert_eq!(parse_date(text).map(date).as_deref(), Ok("2027-01-01T00:00:00Z"), "{text}");
        }
    }

    #[test]
    fn a_doubtful_or_impossible_date_is_refused() {
        for text in [
            "",
            "20",
            "01/02/2027",
            "27-01-01",
            "2027-02-30",
            "2027-13",
            "2027-01-01T00:00:00.1000",
            "2027-01-01 1:00 CET",
            "2027-01-01 1:00+013",
            "2027-01-01 1:00+1:3",
            "é",
        ] {
            assert!(parse_date(text).is_err(), "{text}");
        }
    }
}
