//! Reads the amount in a cell: with either decimal mark, grouped thousands, or an exponent.

use super::currency;
use super::words::{is_code, is_digits, quoted};
use crate::keys::{DECIMALS, parse_amount};
use crate::text::is_blank;
use timecoin_protocol::amount::Amount;

pub(super) const DECIMAL_MARKS: [char; 2] = ['.', ','];
/// Exponent from which spreadsheets round a number to fit its cell, even to `1E+11`.
const ROUNDED_EXPONENT_MIN: i64 = 11;
/// Exponent up to which programs write small numbers with an exponent, and with all their digits.
const SMALL_EXPONENT_MAX: i64 = -5;
/// Decimals to which the scientific format of spreadsheets rounds.
const SCIENTIFIC_DECIMALS: usize = 2;
/// Decimals to which the general format of spreadsheets and `printf` round.
const ROUNDED_DECIMALS: [usize; 2] = [5, 6];

/// Returns whether a cell looks like an amount in any currency, valid or not.
pub(super) fn is_number(cell: &str) -> bool {
    let cell = cell.trim_start_matches(|c: char| !c.is_alphanumeric());
    let (prefix, rest) = cell.split_at(cell.find(|c: char| !c.is_alphabetic()).unwrap_or(cell.len()));
    let number = rest.trim_start_matches(|c: char| !c.is_alphanumeric());
    if prefix.is_empty() || !number.starts_with(|c: char| c.is_ascii_digit()) {
        return cell.starts_with(|c: char| c.is_ascii_digit());
    }
    // "TIME 30", "EUR 30" and "XYZ 30.00" are amounts, but "INV 30" and "order 30" are notes.
    let has_unit = prefix.eq_ignore_ascii_case("time")
        || currency::in_cell(cell).is_some()
        || is_code(prefix) && number.contains(DECIMAL_MARKS);
    prefix == "TIME" || has_unit && may_be_amount(number)
}

/// Returns whether a cell is a valid amount with either decimal mark.
pub(super) fn may_be_amount(cell: &str) -> bool {
    DECIMAL_MARKS.into_iter().any(|mark| with_mark(cell, mark).is_some())
}

/// Returns whether a cell is an amount that names TIME as its unit.
pub(super) fn is_in_time(cell: &str) -> bool {
    cell.to_lowercase().contains("time") && may_be_amount(cell)
}

/// Reads an amount whose decimal mark is one of `marks`, or either one if there are none.
pub(super) fn read_amount(cell: &str, marks: &[char]) -> Result<Amount, String> {
    let marks = if marks.is_empty() { &DECIMAL_MARKS } else { marks };
    let shown = quoted(cell);
    match marks.iter().filter_map(|mark| with_mark(cell, *mark)).collect::<Vec<_>>()[..] {
        [one, other] if one != other => Err(format!(
            "{shown} is ambiguous: {one} or {other}; remove the thousands separator, or add a 0 to the decimals"
        )),
        [amount, ..] => Ok(amount),
        [] => Err(format!("{shown} {}", defect(cell))),
    }
}

/// Returns the reason why a cell is no amount.
fn defect(cell: &str) -> String {
    let number = without_unit(cell);
    let mut readings = DECIMAL_MARKS.into_iter().filter_map(|mark| Scientific::parse(&number, mark));
    if readings.any(|number| number.may_be_rounded()) {
        return "may be rounded; format the column as numbers, without exponents".to_owned();
    }
    match currency::in_cell(cell) {
        Some(sign) => format!(
            "is not an amount in TIME: {} points to another currency; convert it, or choose another column with \
             --amount-column",
            quoted(sign)
        ),
        None => "is not an amount: write a positive number of TIME with at most 8 decimals, like 12.50".to_owned(),
    }
}

/// Returns a cell in lower case, without "TIME" before or after the number.
fn without_unit(cell: &str) -> String {
    let cell = cell.to_lowercase();
    let number = cell.strip_suffix("time").or_else(|| cell.strip_prefix("time"));
    number.unwrap_or(&cell).trim_matches(is_blank).to_owned()
}

/// Reads an amount with the given decimal mark. Thousands may be grouped in threes.
pub(super) fn with_mark(cell: &str, mark: char) -> Option<Amount> {
    let number = without_unit(cell);
    if number.ends_with('u') {
        return parse_amount(&number).ok();
    }
    if let Some(number) = Scientific::parse(&number, mark) {
        let amount = number.amount()?;
        return if number.may_be_rounded() { None } else { Some(amount) };
    }
    let (whole, fraction) = number.split_once(mark).unwrap_or((&number, "0"));
    let groups: Vec<&str> = whole.split(|c| is_blank(c) || ".,'’".contains(c)).collect();
    let (first, rest) = groups.split_first()?;
    let is_grouped =
        (1..=3).contains(&first.len()) && !first.starts_with('0') && rest.iter().all(|group| group.len() == 3);
    // In a list, "5." is the number of a row, or the first half of an amount.
    let is_valid = !number.is_empty() && !fraction.is_empty() && (rest.is_empty() || is_grouped);
    if is_valid { parse_amount(&format!("0{}.{fraction}", groups.concat())).ok() } else { None }
}

/// A number with an exponent.
struct Scientific<'a> {
    whole: &'a str,
    fraction: &'a str,
    exponent: i64,
    /// Whether the exponent has two digits or more, as it has in spreadsheets.
    is_padded: bool,
}

impl<'a> Scientific<'a> {
    fn parse(number: &'a str, mark: char) -> Option<Self> {
        let (mantissa, exponent) = number.split_once('e')?;
        let (whole, fraction) = mantissa.split_once(mark).unwrap_or((mantissa, ""));
        let is_padded = exponent.trim_start_matches(['+', '-']).len() > 1;
        let exponent = exponent.parse::<i8>().ok()?.into();
        // With more digits before it, the mark could also group thousands.
        let is_valid = is_digits(whole) && (whole == mantissa || whole.len() == 1 && is_digits(fraction));
        is_valid.then_some(Self { whole, fraction, exponent, is_padded })
    }

    /// Returns the power of ten that turns the digits into units.
    fn shift(&self) -> i64 {
        self.exponent + DECIMALS as i64 - self.fraction.len() as i64
    }

    /// Returns whether the number has the shape of a spreadsheet's rounded display.
    ///
    /// These shapes are `1.23E+04` in the scientific format, and `1.23457E+11` in the general one.
    fn may_be_rounded(&self) -> bool {
        let decimals = self.fraction.len();
        let shows_every_unit = self.shift() <= 0;
        let is_scientific_format =
            self.is_padded && decimals == SCIENTIFIC_DECIMALS && self.exponent > SMALL_EXPONENT_MAX;
        let is_cut_to_fit = self.exponent >= ROUNDED_EXPONENT_MIN || ROUNDED_DECIMALS.contains(&decimals);
        !shows_every_unit && (is_scientific_format || is_cut_to_fit)
    }

    /// Returns the amount, if it is a whole number of units.
    fn amount(&self) -> Option<Amount> {
        let digits = [self.whole, self.fraction].concat();
        let zeros = "0".repeat(usize::try_from(self.shift().unsigned_abs()).ok()?);
        let units = if self.shift() < 0 { digits.strip_suffix(&zeros)?.to_owned() } else { digits + &zeros };
        units.parse().ok().map(Amount)
    }
}
