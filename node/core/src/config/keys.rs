//! The type of a configuration key, and suggestions for misspelled names.

use super::settings::KEYS;

/// The type of a key's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A string.
    Text,
    /// A list of strings, comma-separated in the environment and in flags.
    List,
    /// `true` or `false`.
    Switch,
    /// An integer in an inclusive range.
    Number {
        /// Minimum value.
        min: u64,
        /// Maximum value.
        max: u64,
    },
}

impl Kind {
    /// Returns the name of this type, for messages.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Text => "a string in quotes",
            Self::List => "a list of strings",
            Self::Switch => "true or false",
            Self::Number { .. } => "a whole number",
        }
    }
}

/// One configuration key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Key {
    /// `section.key`.
    pub name: &'static str,
    /// The type of its value.
    pub kind: Kind,
}

impl Key {
    /// Returns whether the value names a file or directory.
    pub(super) fn is_path(&self) -> bool {
        ["_file", "_dir", ".genesis"].iter().any(|end| self.name.ends_with(end))
    }

    /// Returns the environment variable that sets it: `TIMED_SECTION__KEY`.
    #[must_use]
    pub fn variable(&self) -> String {
        format!("{ENVIRONMENT_PREFIX}{}", self.name.replace('.', "__").to_uppercase())
    }
}

/// Prefix of configuration variables in the environment. Unknown variables with this prefix are
/// errors.
pub(crate) const ENVIRONMENT_PREFIX: &str = "TIMED_";

/// Returns the key of this name.
#[must_use]
pub fn find(name: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.name == name)
}

/// Maximum length of a name that gets spelling suggestions, in bytes.
const MISSPELLED_BYTES_MAX: usize = 128;

/// Minimum similarity (0 to 1) for a spelling suggestion.
const SIMILARITY_MIN: f64 = 0.75;

/// Returns the key that `name` was probably meant to be: a near spelling, or the same key in
/// another section.
#[must_use]
pub(crate) fn nearest(name: &str) -> Option<&'static str> {
    let last = name.rsplit('.').next().unwrap_or(name);
    let moved = KEYS.iter().filter(|key| key.name.rsplit('.').next() == Some(last)).map(|key| key.name);
    let mut moved = moved.collect::<Vec<_>>();
    if let ([only], false) = (moved.as_mut_slice(), last.is_empty()) {
        return Some(only);
    }
    nearest_of(name, KEYS.iter().map(|key| key.name))
}

/// Returns the candidate that `name` is most likely a misspelling of. All candidates are in lower
/// case.
///
/// The comparison takes time quadratic in the length of `name`, which may be untrusted, so nothing
/// is suggested for long names.
#[must_use]
pub(crate) fn nearest_of<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if name.len() > MISSPELLED_BYTES_MAX {
        return None;
    }
    let name = name.to_ascii_lowercase();
    let scored = candidates.into_iter().map(|candidate| (strsim::jaro_winkler(&name, candidate), candidate));
    let (score, best) = scored.max_by(|(left, _), (right, _)| left.total_cmp(right))?;
    (score >= SIMILARITY_MIN).then_some(best)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_key_is_recognized() {
        assert_eq!(nearest("network.listn"), Some("network.listen"));
        assert_eq!(nearest("consensus.note_timeout_ms"), Some("consensus.vote_timeout_ms"));
    }

    #[test]
    fn a_key_in_the_wrong_section_is_found_in_the_right_one() {
        assert_eq!(nearest("rpc.bootstrap"), Some("network.bootstrap"));
    }

    #[test]
    fn something_else_entirely_is_not_guessed_at() {
        assert_eq!(nearest("zzz.qqq"), None);
    }

    /// Regression test: four RPC requests with 4 MB method names stalled a node and its health
    /// checks for seconds.
    #[test]
    fn nothing_is_suggested_for_a_long_name() {
        let long = "network.listen".repeat(20);
        assert_eq!(nearest_of(&long, [long.as_str()]), None);
    }

    #[test]
    fn a_key_names_its_environment_variable() {
        assert_eq!(find("rpc.listen").unwrap().variable(), "TIMED_RPC__LISTEN");
    }
}
