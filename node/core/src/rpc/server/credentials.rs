//! User names and passwords for HTTP Basic authentication.

use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, Engine as _, GeneralPurpose, GeneralPurposeConfig};
use std::fmt;
use std::io::{Error, ErrorKind};
use std::path::Path;
use timecoin_common::text::read_text;

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Accepted texts of the form `user:password`.
#[derive(Clone, Default)]
pub struct Credentials(pub(super) Vec<String>);

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} credentials", self.0.len())
    }
}

impl Credentials {
    /// Reads a file with one `user:password` per line. Empty lines and those that begin with `#`
    /// are skipped. Errors never quote the file.
    pub(crate) fn read(path: &Path) -> Result<Self, Error> {
        let invalid = |text: String| Err(Error::new(ErrorKind::InvalidData, text));
        let mut all = Vec::new();
        for (number, line) in (1..).zip(read_text(path)?.lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            if line.split_once(':').is_none_or(|(user, password)| user.is_empty() || password.is_empty()) {
                return invalid(format!("line {number} is not user:password"));
            }
            if line.contains(char::is_whitespace) {
                return invalid(format!(
                    "line {number} has a blank; write user:password, and comments on lines of their own"
                ));
            }
            all.push(line.to_owned());
        }
        if all.is_empty() { invalid("it has no line user:password".to_owned()) } else { Ok(Self(all)) }
    }

    /// Returns whether an `Authorization` header holds one of the credentials.
    pub(super) fn accept(&self, header: &[u8]) -> bool {
        let Some((scheme, token)) = header.split_at_checked("basic ".len()) else { return false };
        let Ok(given) = BASE64.decode(token.trim_ascii()) else { return false };
        scheme.eq_ignore_ascii_case(b"basic ") && self.0.iter().any(|known| same(&given, known.as_bytes()))
    }
}

/// Compares in constant time for given lengths, so that timing does not leak the password.
fn same(given: &[u8], expected: &[u8]) -> bool {
    let difference =
        given.iter().zip(expected).fold(0, |difference, (a, b)| std::hint::black_box(difference | (a ^ b)));
    given.len() == expected.len() && difference == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<Credentials, Error> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), bytes).unwrap();
        Credentials::read(file.path())
    }

    #[test]
    fn only_the_exact_password_passes_in_any_spelling_of_the_scheme() {
        let credentials = Credentials(vec!["a:bc".to_owned()]);
        for right in ["Basic YTpiYw==", "basic YTpiYw==", "BASIC   YTpiYw"] {
            assert!(credentials.accept(right.as_bytes()), "{right}");
        }
        for wrong in ["Basic YTpiZA==", "Basic YTpi", "Basic YTpiY2M=", "Other YTpiYw==", "YTpiYw==", "Basic ", ""] {
            assert!(!credentials.accept(wrong.as_bytes()), "{wrong}");
        }
    }

    #[test]
    fn a_file_may_come_from_any_editor() {
        let text = "\u{feff}# services\r\n\r\n shop:a:b#c \r\nbank:d";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &utf16] {
            assert_eq!(read(bytes).unwrap().0, ["shop:a:b#c", "bank:d"]);
        }
    }

    #[test]
    fn a_wrong_line_is_named_and_not_quoted() {
        for (text, cause) in
            [("a:b\nsecret", "line 2 is not"), ("secret:", "line 1 is not"), ("a: secret", "blank"), ("#", "no line")]
        {
            let message = read(text.as_bytes()).unwrap_err().to_string();
            assert!(message.contains(cause) && !message.contains("secret"), "{message}");
        }
    }
}
