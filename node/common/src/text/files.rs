//! Small text files, and their paths.

use super::{clean_text, is_blank};
use encoding_rs::{UTF_8, UTF_16BE, UTF_16LE};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf, is_separator};
use zeroize::Zeroizing;

/// Largest text file, in bytes. A larger one is refused without being read to its end.
pub const TEXT_BYTES_MAX: usize = 16 << 20;
/// Initial size of the read buffer. Secrets fit, so growing leaves no copy of them in memory.
const BUFFER_BYTES: usize = 4_096;

/// Reads a small text file in UTF-8 or UTF-16, with or without a byte-order mark.
///
/// CRLF becomes LF. Non-breaking spaces become spaces, except between quotation marks.
///
/// # Errors
/// The file is unreadable, is not text, or is larger than [`TEXT_BYTES_MAX`].
pub fn read_text(path: &Path) -> io::Result<String> {
    read_from(File::open(path)?)
}

/// Reads an open file or a pipe as [`read_text`] does.
pub fn read_from(source: impl Read) -> io::Result<String> {
    let text = decode(&read_bytes(source)?)?;
    let mut plain = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        let quoted = line.find(['"', '\'']).unwrap_or(0)..line.rfind(['"', '\'']).unwrap_or(0);
        let is_odd = |at, character: char| is_blank(character) && !character.is_ascii() && !quoted.contains(&at);
        plain.extend(line.char_indices().map(|(at, character)| if is_odd(at, character) { ' ' } else { character }));
    }
    Ok(plain)
}

/// Reads at most [`TEXT_BYTES_MAX`] bytes.
pub fn read_bytes(source: impl Read) -> io::Result<Zeroizing<Vec<u8>>> {
    read_bytes_within(source, TEXT_BYTES_MAX)
}

/// Reads at most `bytes_max` bytes.
pub fn read_bytes_within(source: impl Read, bytes_max: usize) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(BUFFER_BYTES));
    match source.take(bytes_max as u64 + 1).read_to_end(&mut bytes) {
        Ok(count) if count > bytes_max => {
            let text = format!("it is larger than {} MiB; is it the right file?", bytes_max >> 20);
            Err(io::Error::new(ErrorKind::FileTooLarge, text))
        }
        Ok(_) => Ok(bytes),
        Err(error) if error.kind() == ErrorKind::IsADirectory => Err(directory_error()),
        Err(error) => Err(error),
    }
}

/// Returns the error for a directory in place of a file.
pub(crate) fn directory_error() -> io::Error {
    let text = "it is a directory, not a file (Docker creates one if a mounted file is missing on the host)";
    io::Error::new(ErrorKind::IsADirectory, text)
}

/// Decodes UTF-8 or UTF-16, drops the byte-order mark, and turns CRLF into LF.
pub fn decode(bytes: &[u8]) -> io::Result<Zeroizing<String>> {
    // The library knows UTF-16 by its byte-order mark. Without one, it would pass for UTF-8, and change a passphrase.
    let unmarked = match bytes {
        [1..0x80, 0, _, 0, ..] => UTF_16LE,
        [0, 1..0x80, 0, ..] => UTF_16BE,
        _ => UTF_8,
    };
    let (text, _, is_malformed) = unmarked.decode(bytes);
    let mut text = Zeroizing::new(text.into_owned());
    if is_malformed {
        return Err(io::Error::new(ErrorKind::InvalidData, "it is not Unicode text; save it as UTF-8"));
    }
    // Each payment reads parts of an index, and copying and wiping those would slow it.
    if text.starts_with('\u{feff}') || text.as_bytes().contains(&b'\r') {
        text = Zeroizing::new(text.trim_start_matches('\u{feff}').replace("\r\n", "\n"));
    }
    Ok(text)
}

/// Cleans a path as [`clean_text`] does, and expands a leading `~` or `$HOME`.
///
/// A path that exists as written is returned unchanged, so data stored there is still found.
///
/// # Errors
/// The path is empty, or begins with something that only a shell can expand.
pub fn clean_path(written: impl AsRef<OsStr>) -> io::Result<PathBuf> {
    let written = Path::new(&written);
    let text = match written.to_str() {
        Some(text) if !written.exists() => clean_text(text),
        _ => return Ok(written.to_owned()),
    };
    if text.is_empty() {
        return Err(io::Error::new(ErrorKind::InvalidInput, "the path is empty"));
    }
    let (first, rest) = text.split_once(is_separator).unwrap_or((text, ""));
    match (first, std::env::home_dir()) {
        ("~" | "$HOME" | "${HOME}", Some(home)) => Ok(home.join(rest.trim_start_matches(is_separator))),
        _ if first.starts_with(['~', '$']) => {
            Err(io::Error::new(ErrorKind::InvalidInput, format!("cannot expand {first}; write the full path")))
        }
        _ => Ok(text.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_reads_the_same() {
        for text in ["a = \"é\"\r\nb\r\n", "\u{feff}a = \"é\"\r\nb\n"] {
            let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
            for bytes in [text.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                assert_eq!(read_from(bytes.as_slice()).unwrap(), "a = \"é\"\nb\n");
            }
        }
    }

    #[test]
    fn damaged_utf16_is_refused() {
        for bytes in [&b"\xff\xfea\0b"[..], b"\xff\xfe\0\xd8a\0", b"\xfe\xff\xdc\0", b"\xef\xbb\xbfcaf\xe9"] {
            assert!(decode(bytes).is_err(), "{bytes:?}");
        }
    }

    #[test]
    fn non_breaking_spaces_stay_only_between_quotation_marks() {
        assert_eq!(read_from("\u{a0}a\u{a0}= 'b\u{a0}c'\u{a0}".as_bytes()).unwrap(), " a = 'b\u{a0}c' ");
    }

    #[test]
    fn directories_endless_files_and_other_encodings_are_refused_by_name() {
        assert!(read_text(Path::new(".")).unwrap_err().to_string().contains("a directory, not a file"));
        assert_eq!(read_from(io::repeat(b'a')).unwrap_err().kind(), ErrorKind::FileTooLarge);
        assert!(read_from(&b"caf\xe9"[..]).unwrap_err().to_string().contains("UTF-8"));
    }

    #[test]
    fn paths_are_expanded_stripped_or_refused() {
        let expected = std::env::home_dir().unwrap().join("my node");
        for written in ["~/my node", " \"~/my node\"\r", "'$HOME/my node'", "~//my node\u{a0}"] {
            assert_eq!(clean_path(written).unwrap(), expected, "{written:?}");
        }
        for written in ["", "\"\"\r", "~other/node", "$DATA/node"] {
            assert!(clean_path(written).is_err(), "{written:?}");
        }
    }

    #[test]
    fn a_path_that_exists_as_written_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let odd = directory.path().join("data\r");
        assert_eq!(clean_path(&odd).unwrap(), directory.path().join("data"));
        std::fs::create_dir(&odd).unwrap();
        assert_eq!(clean_path(&odd).unwrap(), odd);
    }
}
