//! The start time of a new network, and its capacity.

use super::declaration::Founder;
use crate::cli::failure::launch::Problem;
use crate::cli::output::Output;
use clap::Args;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;
use timecoin_common::text::{clean_text, offset_minutes};
use timecoin_core::clock::{date, date_text, span_text};
use timecoin_protocol::bounds::BLOCK_TRANSACTIONS_MAX;
use timecoin_protocol::genesis::Params;

/// The advice for a date that cannot be read.
const FORM: &str = "write date, time and zone in quotation marks, like \"2027-01-11 12:00 UTC\" or \
                    2027-01-11T13:00:00+01:00";
/// Longest wait for a start that draws no warning, in milliseconds: 25 days, so that a wrong month shows.
const USUAL_WAIT_MS_MAX: u64 = 25 * 86_400_000;

/// The flag that sets the start time.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct Start {
    /// Start time, with its zone, like "2027-01-11 12:00 UTC"; nodes that run earlier make no block before it
    /// [default: the time of the latest declaration].
    #[arg(long = "start", value_name = "DATE", value_parser = parse_date)]
    pub(super) start_ms: Option<u64>,
}

impl Start {
    /// Returns the genesis time. It does not depend on this machine's clock, so a late operator
    /// still builds the same file.
    pub fn time_ms(self, founders: &[(PathBuf, Founder)]) -> Result<u64, Problem> {
        let declared_ms = founders.iter().map(|(_, founder)| founder.time_ms).max().unwrap_or_default();
        match self.start_ms {
            Some(start_ms) if start_ms < declared_ms => {
                Err(Problem::Past { start: date_text(start_ms), declared: date_text(declared_ms) })
            }
            start_ms => Ok(start_ms.unwrap_or(declared_ms)),
        }
    }

    /// Warns if the requested time has passed since the declarations were made, or is far away.
    pub fn warn_if_odd(self, output: Output) {
        let Some(start_ms) = self.start_ms else { return };
        let start = date_text(start_ms);
        match start_ms.checked_sub(date().millis()) {
            None => output.note(&format!("--start {start} is in the past, so nodes will not wait")),
            Some(wait_ms) if wait_ms > USUAL_WAIT_MS_MAX => {
                output.note(&format!("--start {start} is {} from now; check the date", span_text(wait_ms)));
            }
            Some(_) => {}
        }
    }

    /// Returns a line that states the requested time, or nothing.
    pub fn line(self) -> String {
        self.start_ms.map_or_else(String::new, |start_ms| format!("The network starts at {}.\n", date_text(start_ms)))
    }
}

/// Parses a date with time and zone into milliseconds since 1970 UTC.
fn parse_date(text: &str) -> Result<u64, String> {
    let text = clean_text(text).to_uppercase().replace('\u{2212}', "-");
    let (day, rest) = text.split_once(|it: char| matches!(it, 'T' | ',') || it.is_whitespace()).ok_or(FORM)?;
    let rest = rest.trim_start();
    let in_time = |it: char| it.is_ascii_digit() || matches!(it, ':' | '.');
    let zone = rest.trim_start_matches(in_time);
    let time = rest.strip_suffix(zone).unwrap_or_default();
    let (hour, minutes) = time.split_once(':').ok_or(FORM)?;
    let seconds = if minutes.contains(':') { "" } else { ":00" };
    let local = humantime::parse_rfc3339(&format!("{}T{hour:0>2}:{minutes}{seconds}Z", day.replace('/', "-")));
    let local = local.map_err(|error| match error {
        humantime::TimestampError::OutOfRange => "there is no such day or time".to_owned(),
        _ => FORM.to_owned(),
    })?;
    let local_ms = local.duration_since(UNIX_EPOCH).ok().and_then(|since| u64::try_from(since.as_millis()).ok());
    let zone: String = zone.split_whitespace().collect();
    if zone.is_empty() {
        return Err(
            "the zone is missing, and operators may be in different ones; add UTC, or an offset like +01:00".into()
        );
    }
    let unknown = || format!("\"{zone}\" is not a known zone; use a 24-hour time with UTC, or an offset like +01:00");
    let offset_ms = offset_minutes(&zone).ok_or_else(unknown)?.saturating_mul(60_000);
    local_ms.and_then(|local_ms| local_ms.checked_add_signed(offset_ms.saturating_neg())).ok_or(FORM.into())
}

/// Returns the payments per second that blocks take before votes cost more: 90 % of a block (P-6).
pub fn payments_per_second(params: &Params) -> u64 {
    (BLOCK_TRANSACTIONS_MAX as u64 * 900).checked_div(params.block_interval_ms).unwrap_or(u64::MAX)
}

/// Describes the capacity of a network.
pub fn capacity_text(params: &Params) -> String {
    format!(
        "Its blocks take at most about {} payments a second, and half of that in the double interval after an epoch's \
         end.\nLarge blocks raise fees, and the validators' machines and links may allow fewer.",
        payments_per_second(params)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2027-01-11 12:00 UTC.
    const NOON_MS: u64 = 1_799_668_800_000;

    #[test]
    fn a_date_is_read_as_people_type_it() {
        for text in [
            "2027-01-11T12:00:00Z",
            "2027-01-11t12:00z",
            "2027-01-11 12:00 UTC",
            " \"2027/01/11,  12:00:00.000\u{a0}gmt\"\r",
            "2027-01-11T13:00:00+01:00",
            "2027-01-11 13:00 UTC+1",
            "2027-01-11 6:30 -0530",
            "2027-01-12 01:00 +13",
        ] {
            assert_eq!(parse_date(text), Ok(NOON_MS), "{text}");
        }
        assert_eq!(date_text(NOON_MS), "Mon, 11 Jan 2027 12:00:00 GMT");
    }

    #[test]
    fn a_date_that_could_mean_two_moments_is_refused_with_the_cause() {
        for (text, cause) in [
            ("2027-01-11 12:00", "the zone is missing"),
            ("2027-01-11T12:00:00", "the zone is missing"),
            ("2027-01-11 12:00 CST", "\"CST\" is not a known zone"),
            ("2027-01-11 3:00 pm UTC", "24-hour time"),
            ("2027-01-11 12:00 +25:00", "not a known zone"),
            ("2027-02-30 12:00 UTC", "no such day"),
            ("2027-01-11", "in quotation marks"),
            ("11/01/2027 12:00 UTC", "like \"2027-01-11"),
            ("1970-01-01 00:00 +01:00", "like \"2027-01-11"),
            ("", "like \"2027-01-11"),
        ] {
            let error = parse_date(text).unwrap_err();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }
}
