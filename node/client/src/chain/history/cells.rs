//! Keeps a stranger's text from being run or altered by a spreadsheet.
//!
//! A leading apostrophe does that, but then a memo no longer matches its order in a database. So only the text that a
//! spreadsheet would run, or of which it would lose a part, gets one.

use crate::text::printable;

/// Number of digits that a spreadsheet's number holds.
const DIGITS_MAX: usize = 15;
/// The error `#N/A` in several languages. All other errors end in `!` or `?`.
const NOT_AVAILABLE: [&str; 7] = ["N/A", "NV", "N/D", "N/B", "Н/Д", "SAKNAS", "I/T"];
const MONTHS: &str = "january february march april may june july august september october november december";

/// Quotes text so that a spreadsheet keeps it.
///
/// A spreadsheet that splits rows at the other separator ignores the quotes, so a formula after
/// that separator is defused too. There, a sign that calls nothing, as in `-5%`, stays.
pub(crate) fn text_cell(text: &str, decimal_comma: bool) -> String {
    let text = printable(text);
    let may_call = text.contains(['(', '|', '!']);
    let mut cell = String::new();
    for (at, part) in text.split_inclusive(if decimal_comma { ',' } else { ';' }).enumerate() {
        let start = part.trim_start();
        let is_formula = start.starts_with(['=', '@', '"']) || start.starts_with(['+', '-']) && may_call;
        if at == 0 && is_altered(&text) || is_formula {
            cell.push('\'');
        }
        cell += part;
    }
    format!("\"{}\"", cell.replace('"', "\"\""))
}

/// Returns whether a spreadsheet would show something else for a cell with this text.
fn is_altered(text: &str) -> bool {
    // East Asian versions read the wide signs as their plain forms. An apostrophe or a space would be dropped.
    let is_sign = |first: char| "+-−＝＋－＠'".contains(first) || first.is_whitespace();
    let is_error = text.starts_with('#') && text.ends_with(['!', '?']) || is_spoiled(text);
    text.starts_with(is_sign) || is_error || (is_number(text) || is_date(text)) && !is_kept(text)
}

/// Returns whether text is what a spreadsheet writes in place of a value: an error such as `#REF!`, or a long number
/// that it has cut to `1.23457E+15`. None of these has a control character.
pub(crate) fn is_spoiled(text: &str) -> bool {
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_name = |name: &str| name.chars().all(|sign| sign.is_uppercase() || "¡¿/_0".contains(sign));
    if let Some(name) = text.strip_prefix('#') {
        let is_filled = name.len() > 1 && name.chars().all(|sign| sign == '#');
        return is_filled || NOT_AVAILABLE.contains(&name) || name.strip_suffix(['!', '?']).is_some_and(is_name);
    }
    let is_cut = |(mantissa, exponent): (&str, &str)| {
        is_digits(&mantissa.replacen(['.', ','], "", 1)) && exponent.len() == 2 && is_digits(exponent)
    };
    text.strip_prefix("Err:").is_some_and(is_digits) || text.to_uppercase().split_once("E+").is_some_and(is_cut)
}

/// Returns whether a number or a date loses nothing: a short integer, or a date in ISO 8601.
fn is_kept(text: &str) -> bool {
    let shape: String = text.chars().map(|sign| if sign.is_ascii_digit() { '0' } else { sign }).collect();
    let is_integer = shape.len() <= DIGITS_MAX && shape.chars().all(|sign| sign == '0');
    text == "0" || !text.starts_with('0') && (is_integer || shape == "0000-00-00")
}

/// Returns whether text is a number in some locale, as `1.50`, `(5)`, `$1,000` and `12e3` are.
fn is_number(text: &str) -> bool {
    let bare = text.to_ascii_lowercase().replace(|sign: char| "$€£¥%(),.'".contains(sign) || sign.is_whitespace(), "");
    let is_digits = |part: &str| !part.is_empty() && part.chars().all(char::is_numeric);
    let (mantissa, exponent) = bare.split_once('e').unwrap_or((&bare, "0"));
    is_digits(mantissa.trim_matches(['+', '-'])) && is_digits(exponent.trim_start_matches(['+', '-']))
}

/// Returns whether text is a date, a time or a fraction, as `3-4`, `2027/01`, `1-Mar`, `12:30` and `1 1/2` are.
///
/// Text that begins with a letter is left alone, since `MAR-17` is more likely the number of an order.
fn is_date(text: &str) -> bool {
    let text = text.to_lowercase();
    let numbers = Vec::from_iter(text.split(|sign: char| !sign.is_ascii_digit()).filter(|part| !part.is_empty()));
    let words = Vec::from_iter(text.split(|sign: char| !sign.is_alphabetic()).filter(|part| !part.is_empty()));
    let is_month = |word: &str| word.len() >= 3 && MONTHS.split(' ').any(|month| month.starts_with(word));
    let is_plain = text.starts_with(char::is_numeric)
        && text.chars().all(|sign| sign.is_alphanumeric() || "-/.,: ".contains(sign))
        && words
            .iter()
            .all(|word| is_month(word) || ["am", "pm"].contains(word) || text.contains(':') && word.len() == 1)
        && numbers.iter().all(|number| number.len() <= 4);
    let is_fraction = text.contains(' ') && text.contains('/');
    let has_month = numbers.iter().any(|number| number.len() <= 2 && matches!(number.parse(), Ok(1..=12_u8)));
    let years = numbers.iter().filter(|number| number.len() > 2).count();
    let is_day = has_month && (2..=3).contains(&numbers.len()) && years <= 1;
    is_plain && (!words.is_empty() || text.contains(':') || is_fraction || is_day)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_from_strangers_stays_text_in_a_spreadsheet() {
        for (memo, decimal_comma, cell) in [
            ("order 17, tea", false, r#""order 17, tea""#),
            ("\t@SUM(A1)", false, r#""' @SUM(A1)""#),
            ("a;=1\r\n=2", false, r#""a;'=1  =2""#),
            ("a;-SUM(A1)", false, r#""a;'-SUM(A1)""#),
            ("a\",+cmd|x", true, r#""a"",'+cmd|x""#),
        ] {
            assert_eq!(text_cell(memo, decimal_comma), cell);
        }
        let memos = "=1+1|+A1|-5%|@A1|＝1|'a| a|#N/A|#REF!|007|1234567890123456|1.50|1,000|12e3|1E-2|$5|(5)|50%|3-4|\
                     2027-01|1/2|1 1/2|12:30|5 pm|1.2.27|1-Mar|2027-01-05 12:00";
        for memo in memos.split('|') {
            assert_eq!(text_cell(memo, false), format!("\"'{memo}\""));
        }
    }

    /// Regression test: all that began with no letter got an apostrophe, and no longer matched its order.
    #[test]
    fn a_reference_stays_as_it_was_sent() {
        let memos = "#1001|1001|0|123456789012345|3f2a9c1e-7b4d-4e0a-9c55-0d1f6b8a2e77|12345678-1234-4123-8123-123456789012|\
                     2027-INV-0042|2027-0042|114-3941689-8772232|[shop] order 9|2027-01-05|2027/0042|2027-01-0042|MAR-17|0x00ff|T-1|may|rent may 2027|_a|№5|";
        for memo in memos.split('|') {
            assert_eq!([false, true].map(|comma| text_cell(memo, comma)), [(); 2].map(|()| format!("\"{memo}\"")));
        }
    }

    /// Regression test: the export turned this memo into `tea,' -5%`.
    #[test]
    fn a_harmless_sign_stays_as_it_is() {
        assert_eq!([false, true].map(|comma| text_cell("tea, -5%", comma)), ["\"tea, -5%\""; 2]);
    }
}
