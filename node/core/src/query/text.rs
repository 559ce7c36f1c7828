//! Short texts for people: shares, durations and memos.

/// Formats a fraction as a percentage: `66.7 %`.
#[must_use]
pub fn percent(part: u64, whole: u64) -> String {
    let permille = u128::from(part) * 1_000 / u128::from(whole.max(1));
    match permille % 10 {
        0 => format!("{} %", permille / 10),
        tenths => format!("{}.{tenths} %", permille / 10),
    }
}

/// Formats a duration: `8.4 ms`, `14 ms`, `1.2 s`.
#[must_use]
pub fn duration(micros: u64) -> String {
    match micros {
        0..100 => "< 0.1 ms".to_owned(),
        100..10_000 => format!("{}.{} ms", micros / 1_000, micros % 1_000 / 100),
        10_000..1_000_000 => format!("{} ms", micros / 1_000),
        1_000_000..60_000_000 => format!("{}.{} s", micros / 1_000_000, micros % 1_000_000 / 100_000),
        _ => crate::clock::span_text(micros / 1_000),
    }
}

/// Returns a memo as text, if it is printable.
#[must_use]
pub fn memo_text(memo: &[u8]) -> Option<&str> {
    std::str::from_utf8(memo).ok().filter(|text| !text.is_empty() && !text.chars().any(char::is_control))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_and_times_are_short() {
        assert_eq!([percent(2, 3), percent(1, 1), percent(0, 0)], ["66.6 %", "100 %", "0 %"]);
        assert_eq!([99, 100].map(duration), ["< 0.1 ms", "0.1 ms"]);
        assert_eq!([8_490, 14_999, 1_250_000, 90_000_000].map(duration), ["8.4 ms", "14 ms", "1.2 s", "90 s"]);
    }
}
