//! Reads TOML and JSON files that may be the wrong ones.
//!
//! A wrong file may hold a key or a password, and errors end up in logs and in requests for help. So an error gives
//! the line and what was expected there, and never what was found.

use serde::de::DeserializeOwned;

/// Maximum number of characters other than ASCII letters and digits in a TOML file. The parser keeps about 50 bytes
/// for each. A genesis file has about 21 per output, and so four million at [`TEXT_BYTES_MAX`](super::TEXT_BYTES_MAX).
const MARKS_MAX: usize = 5_000_000;
/// Maximum number of the characters that can begin a table, which takes a kilobyte. A genesis file has four per output.
const OPENINGS_MAX: usize = 750_000;

/// The beginnings of serde's messages that go on with a part of the file.
const QUOTING: [&str; 4] = ["invalid type", "invalid value", "unknown field", "unknown variant"];

/// Parses TOML within bounds on memory.
///
/// # Errors
/// The text exceeds a bound, or is no `T`. The message does not quote it.
pub fn parse_toml<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    if text.bytes().filter(|byte| matches!(byte, b'[' | b'{' | b'.')).count() > OPENINGS_MAX {
        return Err(format!("it has more than {OPENINGS_MAX} opening brackets and dots, the limit for TOML"));
    }
    if text.bytes().filter(|byte| !byte.is_ascii_alphanumeric()).count() > MARKS_MAX {
        return Err(format!("it has more than {MARKS_MAX} blanks and punctuation marks, the limit for TOML"));
    }
    toml::from_str(text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start));
        let line = before.map(|before| format!("line {}: ", before.matches('\n').count() + 1));
        format!("{}{}{}", line.unwrap_or_default(), unquoted(error.message()), toml_advice(text, &error))
    })
}

/// Describes an error in JSON without quoting the text.
#[must_use]
pub fn json_fault(error: &serde_json::Error) -> String {
    unquoted(&error.to_string())
}

/// Removes what was found from a message of serde.
fn unquoted(message: &str) -> String {
    let Some(kind) = QUOTING.iter().find(|kind| message.starts_with(**kind)) else { return message.to_owned() };
    match message.rsplit_once(", expected ") {
        Some((_, expected)) => format!("{kind}, expected {expected}"),
        None => (*kind).to_owned(),
    }
}

/// The quotation marks that word processors and web pages put in place of straight ones.
const CURLY_QUOTES: [char; 8] = ['“', '”', '„', '‘', '’', '‚', '«', '»'];

/// Returns the end of a message about `error` in `text`, with a cause that comes from editors or from Windows, which
/// the parser does not name. It is empty if the cause is unknown.
#[must_use]
pub fn toml_advice(text: &str, error: &toml::de::Error) -> &'static str {
    let Some(before) = error.span().and_then(|span| text.get(..span.start)) else { return "" };
    let line = text.lines().nth(before.matches('\n').count()).unwrap_or_default();
    let code = line.split_once('#').map_or(line, |(code, _)| code);
    if code.contains(CURLY_QUOTES) {
        "; this line has curly quotes, but TOML needs straight ones (\")"
    } else if code.contains('\\') {
        "; between double quotes, a backslash begins an escape, so write a Windows path in single quotes: 'C:\\node\\data'"
    } else if code.contains(|character: char| character.is_whitespace() && !character.is_ascii()) {
        "; this line has a no-break space, as text from web pages does, so type its blanks again"
    } else {
        ""
    }
}

/// Returns the minutes by which a zone is ahead of UTC: `Z`, `UTC`, `+01:00`, `-0530` or `GMT+1`.
#[must_use]
pub fn offset_minutes(zone: &str) -> Option<i64> {
    if matches!(zone, "Z" | "UTC" | "GMT") {
        return Some(0);
    }
    let offset = zone.strip_prefix("UTC").or_else(|| zone.strip_prefix("GMT")).unwrap_or(zone);
    let (sign, digits) = match offset.split_at_checked(1)? {
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() == 4 => digits.split_at_checked(2)?,
        None => (digits, "00"),
    };
    // `+013` is a slip, and not 13 hours.
    if hours.len() > 2 || minutes.len() != 2 {
        return None;
    }
    let hours = hours.parse::<u8>().ok().filter(|hours| *hours < 24)?;
    let minutes = minutes.parse::<u8>().ok().filter(|minutes| *minutes < 60)?;
    Some(sign * (i64::from(hours) * 60 + i64::from(minutes)))
}
