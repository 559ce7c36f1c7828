//! Splits titles and cells into words, and looks them up in word lists.
//!
//! A word list is a string of words in the form that [`fold`] returns, separated by white space.

use crate::text::{is_blank, printable};

/// Maximum number of characters of a title or cell that a message repeats.
const QUOTED_CHARS_MAX: usize = 40;

/// Splits a text into words, numbers and single signs. `netEUR(5)` has five tokens.
///
/// A code in which letters and digits alternate, such as a hash, stays one token.
pub(super) fn tokens(text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    for chunk in split_between(text, |left, right| !left.is_alphanumeric() || !right.is_alphanumeric()) {
        let runs = split_between(chunk, |left, right| left.is_ascii_digit() != right.is_ascii_digit());
        if runs.len() > 2 {
            tokens.push(chunk);
        } else if !chunk.starts_with(is_blank) {
            let is_hump = |left: char, right: char| left.is_lowercase() && right.is_uppercase();
            tokens.extend(runs.into_iter().flat_map(|run| split_between(run, is_hump)));
        }
    }
    tokens
}

fn split_between(text: &str, is_boundary: impl Fn(char, char) -> bool) -> Vec<&str> {
    let pairs = text.chars().zip(text.char_indices().skip(1));
    let ends = pairs.filter(|(left, (_, right))| is_boundary(*left, *right)).map(|(_, (at, _))| at);
    let mut start = 0;
    let parts = ends.chain([text.len()]).filter_map(|end| text.get(std::mem::replace(&mut start, end)..end));
    parts.filter(|part| !part.is_empty()).collect()
}

/// Returns a word in lower case, without the common Latin accents.
pub(super) fn fold(word: &str) -> String {
    const ACCENTED: &str = "àáâãäåăąçćčèéêëęěìíîïıłñńòóôõöøřśşšùúûüůýźżž";
    const PLAIN: &str = "aaaaaaaaccceeeeeeiiiiilnnoooooorsssuuuuuyzzz";
    let plain = |c: char| ACCENTED.chars().zip(PLAIN.chars()).find(|(accented, _)| *accented == c);
    word.to_lowercase().chars().map(|c| plain(c).map_or(c, |(_, plain)| plain)).collect()
}

/// Returns whether a word list has a word.
pub(super) fn is_listed(word: &str, list: &str) -> bool {
    let word = fold(word);
    list.split_ascii_whitespace().any(|listed| listed == word)
}

/// Returns whether a word list has any token of a text.
pub(super) fn has_word(text: &str, list: &str) -> bool {
    tokens(text).into_iter().any(|token| is_listed(token, list))
}

pub(super) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether a word has the shape of a currency code, such as `EUR` or `USDT`.
pub(super) fn is_code(word: &str) -> bool {
    (3..=4).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_uppercase()) && word != "TIME"
}

/// Returns text from the file in quotation marks, shortened and safe for a terminal.
pub(super) fn quoted(text: &str) -> String {
    // Windows-1252 has the euro sign where Latin-1 has a control character.
    let start: String = text.chars().take(QUOTED_CHARS_MAX).collect();
    let ellipsis = if start.len() < text.len() { "…" } else { "" };
    format!("\"{}{ellipsis}\"", printable(&start.replace('\u{80}', "€")))
}
