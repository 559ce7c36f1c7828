//! Text as editors, shells and `.env` files leave it: small files, flags and environment variables.

#[cfg(not(target_family = "wasm"))]
mod files;
#[cfg(not(target_family = "wasm"))]
mod parsing;

#[cfg(not(target_family = "wasm"))]
pub(crate) use files::directory_error;
#[cfg(not(target_family = "wasm"))]
pub use files::{TEXT_BYTES_MAX, clean_path, decode, read_bytes, read_bytes_within, read_from, read_text};
#[cfg(not(target_family = "wasm"))]
pub use parsing::{json_fault, offset_minutes, parse_toml, toml_advice};

use std::time::{Duration, UNIX_EPOCH};

/// The last millisecond of the year 9999. Later dates have no text.
const DATE_MS_MAX: u64 = 253_402_300_799_999;

/// Returns whether a character is white space, or invisible and often copied by accident.
pub const fn is_blank(character: char) -> bool {
    character.is_whitespace() || matches!(character, '\u{feff}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2060}')
}

/// Returns whether a character can steer a terminal, end a line, or change the direction of the text around it.
#[must_use]
pub fn is_steering(character: char) -> bool {
    // Unicode's property Bidi_Control, and its separators of lines and paragraphs.
    let is_break_or_direction =
        matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    character.is_control() || is_break_or_direction
}

/// Replaces each character that [steers](is_steering), so that a stranger's text can be shown.
#[must_use]
pub fn printable(text: &str) -> String {
    text.replace(is_steering, " ")
}

/// Returns a user's text in quotation marks. `{:?}` also escapes invisible characters, but its tables of Unicode would add
/// 3 kB to the module that browsers load.
pub fn in_quotes(text: &str) -> String {
    if cfg!(target_family = "wasm") { format!("\"{}\"", printable(text)) } else { format!("{text:?}") }
}

/// Returns a word as it must be typed in a shell.
#[cfg(not(target_family = "wasm"))]
pub fn quoted(word: &str) -> String {
    let is_plain = |character: char| {
        character.is_alphanumeric() || std::path::is_separator(character) || "._-+:=,@%".contains(character)
    };
    if !word.is_empty() && word.chars().all(is_plain) { word.to_owned() } else { crate::platform::quote(word) }
}

/// Removes blanks, line ends and one pair of quotation marks around a value.
#[must_use]
pub fn clean_text(text: &str) -> &str {
    let text = text.trim_matches(is_blank);
    let pairs = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];
    let inner = pairs
        .into_iter()
        .find_map(|(open, close)| text.strip_prefix(open)?.strip_suffix(close).filter(|inner| !inner.contains(close)));
    inner.unwrap_or(text).trim_matches(is_blank)
}

/// Returns a duration in seconds, with one decimal. Floats would enlarge the WebAssembly module.
pub fn seconds(duration: Duration) -> String {
    let rounded = duration.saturating_add(Duration::from_millis(50));
    format!("{}.{}", rounded.as_secs(), rounded.subsec_millis() / 100)
}

/// Returns a time in RFC 3339.
pub fn date(time_ms: u64) -> String {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(time_ms.min(DATE_MS_MAX))).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_direction_control_is_printable_but_every_script_is() {
        let controls =
            "\u{61c}\u{200e}\u{200f}\u{202a}\u{202b}\u{202c}\u{202d}\u{202e}\u{2066}\u{2067}\u{2068}\u{2069}";
        assert_eq!(printable(controls), " ".repeat(12));
        assert_eq!(printable("שלום می\u{200c}خواهم"), "שלום می\u{200c}خواهم");
    }

    #[test]
    fn seconds_are_rounded_to_one_decimal() {
        let texts = [0, 249, 250, 1_960, 600_000].map(|ms| seconds(Duration::from_millis(ms)));
        assert_eq!(texts, ["0.0", "0.2", "0.3", "2.0", "600.0"]);
    }
}
