//! Human-readable formatting of amounts, times and hashes.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};
use timecoin_common::amount::format_time;
use timecoin_protocol::amount::Amount;

/// Latest time that can be formatted, in milliseconds since 1970 UTC: the end of the year 9999.
const MOMENT_MS_MAX: u64 = 253_402_300_799_000;

/// An amount in TIME, with commas between thousands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Money(pub Amount);

impl fmt::Display for Money {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format_time(self.0);
        let (whole, fraction) = text.split_once('.').map_or((text.as_str(), None), |(a, b)| (a, Some(b)));
        f.write_str(&grouped(whole))?;
        fraction.map_or(Ok(()), |fraction| write!(f, ".{fraction}"))
    }
}

/// Inserts thousands separators.
fn grouped(digits: &str) -> String {
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a number with thousands separators.
pub fn count(number: impl TryInto<u64>) -> String {
    grouped(&number.try_into().unwrap_or(u64::MAX).to_string())
}

/// Milliseconds since 1970 UTC, displayed as `20 Dec 2026 01:31:05`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment(pub u64);

impl Moment {
    /// Returns only the time of day.
    pub fn clock(self) -> String {
        self.part(17, 25)
    }

    /// Returns a slice of the HTTP date format: `Sun, 20 Dec 2026 01:31:05 GMT`.
    fn part(self, from: usize, to: usize) -> String {
        let text = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(self.0.min(MOMENT_MS_MAX)));
        text.get(from..to).unwrap_or_default().to_owned()
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.part(5, 25))
    }
}

/// A hash, key or address. Lists show its beginning and end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Id(String);

impl Id {
    /// Returns the text of a hash, key or address.
    pub fn new(id: impl fmt::Display) -> Self {
        Self(id.to_string())
    }

    /// Abbreviates the id to its start and end.
    pub fn short(&self) -> String {
        // Show more of addresses and peer ids, which share a prefix.
        let (head, tail) = if self.0.len() == 64 { (8, 6) } else { (12, 5) };
        match (self.0.get(..head), self.0.len().checked_sub(tail).and_then(|from| self.0.get(from..))) {
            (Some(start), Some(end)) if self.0.len() > head + tail => format!("{start}…{end}"),
            _ => self.0.clone(),
        }
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Capitalizes a text and adds a full stop.
pub fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    let first: String = letters.next().into_iter().flat_map(char::to_uppercase).collect();
    format!("{first}{}.", letters.as_str().trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_exact_and_have_commas() {
        for (units, text) in [
            (0, "0"),
            (11_000, "0.00011"),
            (150_000_000, "1.5"),
            (99_900_000_000, "999"),
            (123_456_700_000_001, "1,234,567.00000001"),
            (u64::MAX, "184,467,440,737.09551615"),
        ] {
            assert_eq!(Money(Amount(units)).to_string(), text);
        }
    }

    #[test]
    fn a_moment_is_written_for_people_whatever_it_is() {
        assert_eq!(Moment(1_797_730_265_123).to_string(), "20 Dec 2026 01:31:05");
        assert_eq!(Moment(1_797_730_265_123).clock(), "01:31:05");
        assert_eq!(Moment(u64::MAX).to_string(), "31 Dec 9999 23:59:59");
    }

    #[test]
    fn ids_keep_their_beginning_and_end() {
        assert_eq!(Id::new("ab".repeat(32)).short(), "abababab…ababab");
        assert_eq!(Id::new("dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3").short(), "dtime1qz9gje…9zpx3");
        assert_eq!(Id::new("5").short(), "5");
    }

    #[test]
    fn a_hint_becomes_a_sentence() {
        assert_eq!(sentence("wait a moment"), "Wait a moment.");
        assert_eq!(sentence(""), ".");
    }
}
