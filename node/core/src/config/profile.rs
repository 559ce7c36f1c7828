//! The name and the contact that the operator of a validator gives out (`SPEC.md` N-47).

use serde::{Deserialize, Serialize};
use std::fmt;
use timecoin_common::text::{clean_text, is_steering};

/// Maximum length of a name, in bytes.
const NAME_BYTES_MAX: usize = 64;
/// Maximum length of a contact, in bytes.
const CONTACT_BYTES_MAX: usize = 128;

/// The description of a valid name, for messages.
pub(super) const NAME_FORMAT: &str = "one line of at most 64 bytes, without control or direction marks";
/// The description of a valid contact, for messages.
pub(super) const CONTACT_FORMAT: &str = "one line of at most 128 bytes, without control or direction marks";

/// A name and a contact, either of which may be empty. Anyone can claim any, so show it only beside the key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    /// The validator's name, as its operator has chosen it.
    pub name: String,
    /// A way to reach that operator.
    pub contact: String,
}

impl Profile {
    /// Returns the profile unless it is empty or invalid. Every profile from a peer or a file passes here.
    pub fn checked(self) -> Option<Self> {
        (self != Self::default() && is_name(&self.name) && is_contact(&self.contact)).then_some(self)
    }

    /// Parses a name that an operator has typed.
    pub fn name_of(text: &str) -> Result<String, String> {
        Some(clean_text(text).to_owned()).filter(|it| is_name(it)).ok_or_else(|| format!("it must be {NAME_FORMAT}"))
    }

    /// Parses a contact that an operator has typed.
    pub fn contact_of(text: &str) -> Result<String, String> {
        let contact = Some(clean_text(text).to_owned()).filter(|it| is_contact(it));
        contact.ok_or_else(|| format!("it must be {CONTACT_FORMAT}"))
    }
}

/// Writes the profile for a sentence, with each part in quotes that it cannot leave.
impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.name.as_str(), self.contact.as_str()) {
            (name, "") => f.write_str(&quoted(name)),
            ("", contact) => write!(f, "(contact {})", quoted(contact)),
            (name, contact) => write!(f, "{} (contact {})", quoted(name), quoted(contact)),
        }
    }
}

pub(super) fn is_name(text: &str) -> bool {
    text.len() <= NAME_BYTES_MAX && !text.contains(is_steering)
}

pub(super) fn is_contact(text: &str) -> bool {
    text.len() <= CONTACT_BYTES_MAX && !text.contains(is_steering)
}

fn quoted(text: &str) -> String {
    // In messages, backticks enclose the commands that an operator is advised to run.
    let text = text.replace(['"', '`'], "'");
    // Digits after right-to-left letters would be drawn before them, and the next word may be another validator's key.
    let is_right_to_left = |letter| matches!(letter, '\u{590}'..='\u{8ff}' | '\u{fb1d}'..='\u{fefc}' | '\u{10800}'..='\u{10fff}' | '\u{1e800}'..='\u{1efff}');
    let left_to_right_mark = if text.chars().any(is_right_to_left) { "\u{200e}" } else { "" };
    format!("\"{text}\"{left_to_right_mark}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn profile(name: &str, contact: &str) -> Profile {
        Profile { name: name.to_owned(), contact: contact.to_owned() }
    }

    #[test]
    fn a_profile_is_bounded_and_cannot_steer_a_terminal_n_47() {
        for good in ["<b>Café</b> & \"sons\"", "نور\u{200c}ها", &"n".repeat(NAME_BYTES_MAX)] {
            assert!(profile(good, "").checked().is_some() && profile("", good).checked().is_some(), "{good}");
        }
        for bad in ["a\nb", "a\tb", "\u{1b}[2J", "\u{9b}2J", "\u{202e}gpj", "a\u{2028}b", &"é".repeat(65)] {
            assert_eq!((profile(bad, "a").checked(), profile("a", bad).checked()), (None, None), "{bad:?}");
        }
        assert_eq!((profile(&"n".repeat(NAME_BYTES_MAX + 1), "").checked(), profile("", "").checked()), (None, None));
        assert!(NAME_FORMAT.contains(&NAME_BYTES_MAX.to_string()));
        assert!(CONTACT_FORMAT.contains(&CONTACT_BYTES_MAX.to_string()));
    }

    #[test]
    fn a_name_cannot_pass_for_advice() {
        assert_eq!(profile("a\"; run `timed db repair`", "").to_string(), "\"a'; run 'timed db repair'\"");
        assert_eq!(profile("שלום", "ops@example.org").to_string(), "\"שלום\"\u{200e} (contact \"ops@example.org\")");
    }
}
