//! Values of the protocol as text, in files and their names.

use sha2::{Digest, Sha256};
use timecoin_protocol::codec::{Decode, Encode, decode_file, encode};

/// Size of the largest record, in bytes. A genesis description is shorter than its file, which nodes limit to this.
const RECORD_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Decodes canonical bytes in hexadecimal.
pub(crate) fn from_hex<T: Encode + Decode<()>>(text: &str) -> Option<T> {
    decode_file(&hex::decode(text).ok()?, RECORD_BYTES_MAX).ok()
}

/// Returns a hash that can serve as a file name.
pub(crate) fn digest(value: &impl Encode) -> String {
    hex::encode(Sha256::digest(encode(value)))
}
