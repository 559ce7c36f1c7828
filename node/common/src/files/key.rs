//! Key files for validator and node keys. Each holds an RFC 8032 seed as 64 hexadecimal digits, and
//! is readable only by its owner.

use super::{PrivateFileError, create_private, read_private_text};
use std::path::Path;
use timecoin_protocol::keys::SecretKey;
use zeroize::Zeroizing;

/// Writes a key into a new file.
///
/// # Errors
/// The file exists, or cannot be written.
pub fn create_key(path: &Path, key: &SecretKey) -> Result<(), PrivateFileError> {
    let seed = Zeroizing::new(key.seed());
    let mut text = Zeroizing::new(hex::encode(seed.as_slice()));
    text.push('\n');
    create_private(path, text.as_bytes())
}

/// Reads a key.
///
/// # Errors
/// The file is missing, readable by others, or does not hold a key.
pub fn read_key(path: &Path) -> Result<SecretKey, PrivateFileError> {
    let malformed = || PrivateFileError::Malformed { path: path.to_owned(), expected: "a key (64 hexadecimal digits)" };
    let is_history = path.extension().is_some_and(|suffix| suffix == "history");
    let content = match read_private_text(path) {
        // The advice to save it as text would destroy a vote history.
        Err(PrivateFileError::Io { .. }) if is_history => return Err(malformed()),
        content => content?,
    };
    let mut seed = Zeroizing::new([0; 32]);
    hex::decode_to_slice(content.trim(), seed.as_mut_slice()).map_err(|_| malformed())?;
    Ok(SecretKey::from_seed(&seed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_read_back() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("validator.key");
        let key = SecretKey::from_seed(&[9; 32]);
        create_key(&path, &key).unwrap();
        assert_eq!(read_key(&path).unwrap().public(), key.public());
    }

    #[test]
    fn a_file_without_a_key_is_named_in_the_error() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("validator.key");
        create_private(&path, b"hello").unwrap();
        assert!(read_key(&path).unwrap_err().to_string().contains("validator.key does not hold a key"));
    }
}
