//! Parses and formats decimal TIME amounts exactly, without floating point.

use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};

/// Number of decimal places in a TIME amount.
pub const DECIMALS: usize = 8;

/// An error from parsing an amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AmountError {
    /// Something other than digits, one point, and the suffix `u`.
    #[error("not an amount: write TIME like 1.5, or whole units like 150000000u")]
    Malformed,
    /// A digit other than 0 after the eighth decimal: there is nothing smaller than a unit.
    #[error("an amount has at most {DECIMALS} decimals; the smallest is 0.00000001 TIME (1u)")]
    TooPrecise,
    /// Above the 64-bit range of units.
    #[error("the amount is too large: at most 184467440737.09551615 TIME can be written")]
    TooLarge,
}

/// Parses `12`, `1.5`, `.5`, `5.`, `0.00000001` (TIME) or `150000000u` (units).
///
/// Any number of zeros may follow the last decimal.
///
/// # Errors
/// [`AmountError`]; nothing is rounded.
pub fn parse_amount(text: &str) -> Result<Amount, AmountError> {
    if let Some(units) = text.strip_suffix('u') {
        return digits(units).map(Amount);
    }
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    if whole.is_empty() && fraction.is_empty() {
        return Err(AmountError::Malformed);
    }
    let fraction = fraction.trim_end_matches('0');
    if fraction.len() > DECIMALS && fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(AmountError::TooPrecise);
    }
    let whole = if whole.is_empty() { 0 } else { digits(whole)? };
    let whole = whole.checked_mul(UNITS_PER_TIME).ok_or(AmountError::TooLarge)?;
    let fraction = digits(&format!("{fraction:0<DECIMALS$}"))?;
    whole.checked_add(fraction).map(Amount).ok_or(AmountError::TooLarge)
}

/// Reads an amount as people type it into a form: as [`parse_amount`] does, or with a decimal comma.
///
/// # Errors
/// As `parse_amount`. An amount such as `1,250` is malformed, since its comma may separate thousands.
pub fn read_amount(text: &str) -> Result<Amount, AmountError> {
    let text = crate::text::clean_text(text);
    match text.split_once(',') {
        Some((whole, fraction)) if fraction.len() != 3 || whole == "0" => parse_amount(&format!("{whole}.{fraction}")),
        _ => parse_amount(text),
    }
}

fn digits(text: &str) -> Result<u64, AmountError> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(AmountError::Malformed);
    }
    text.parse().map_err(|_| AmountError::TooLarge)
}

/// Formats an amount in TIME, without trailing zeros or the unit's name.
#[must_use]
pub fn format_time(amount: Amount) -> String {
    let (whole, fraction) = (amount.units() / UNITS_PER_TIME, amount.units() % UNITS_PER_TIME);
    if fraction == 0 {
        return whole.to_string();
    }
    format!("{whole}.{fraction:08}").trim_end_matches('0').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn amounts_are_read_exactly() {
        for (text, units) in [
            ("0", 0),
            ("1", 100_000_000),
            ("1.5", 150_000_000),
            ("0.1", 10_000_000),
            ("0.00000001", 1),
            ("1u", 1),
            ("184467440737.09551615", u64::MAX),
            ("18446744073709551615u", u64::MAX),
            // As floating point this would lose its last digit.
            ("90071992.54740993", 9_007_199_254_740_993),
        ] {
            assert_eq!(parse_amount(text), Ok(Amount(units)), "{text}");
        }
    }

    #[test]
    fn zeros_around_the_point_may_be_missing_or_in_excess() {
        for (text, units) in [(".5", 50_000_000), ("5.", 500_000_000), (".0", 0), ("0.000000010000000000", 1)] {
            assert_eq!(parse_amount(text), Ok(Amount(units)), "{text}");
        }
        assert_eq!(parse_amount("1.000000000000000010"), Err(AmountError::TooPrecise));
    }

    #[test]
    fn what_is_not_an_amount_is_refused() {
        for text in
            ["", ".", "..", ".u", "1.0.0", "-1", "+1", "1e3", "1,5", " 1", "1 ", "0x10", "u", "1.5u", "1.2.3", "१"]
        {
            assert_eq!(parse_amount(text), Err(AmountError::Malformed), "{text:?}");
        }
    }

    #[test]
    fn a_typed_comma_is_decimal_unless_it_may_separate_thousands() {
        for (text, units) in [(" 2,50\n", 250_000_000), ("2.5", 250_000_000), ("0,125", 12_500_000)] {
            assert_eq!(read_amount(text), Ok(Amount(units)), "{text}");
        }
        for text in ["1,250", "1,250.5", "1.250,5", "1,2,3", ","] {
            assert_eq!(read_amount(text), Err(AmountError::Malformed), "{text}");
        }
    }

    #[test]
    fn nothing_is_rounded_or_wrapped() {
        assert_eq!(parse_amount("0.000000001"), Err(AmountError::TooPrecise));
        assert_eq!(parse_amount("184467440737.09551616"), Err(AmountError::TooLarge));
        assert_eq!(parse_amount("184467440738"), Err(AmountError::TooLarge));
        assert_eq!(parse_amount("18446744073709551616u"), Err(AmountError::TooLarge));
    }

    proptest! {
        #[test]
        fn every_amount_is_read_back_as_it_is_shown(units: u64) {
            prop_assert_eq!(parse_amount(&format_time(Amount(units))), Ok(Amount(units)));
        }
    }
}
