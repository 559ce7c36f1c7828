//! Fingerprints of states: 128 bits of a hash over a value.

use std::hash::{Hash, Hasher};

/// A hasher that feeds [`Hash`] output to BLAKE3.
#[derive(Debug, Default)]
pub struct Printer(Vec<u8>);

impl Printer {
    /// Returns the first bytes of the hash.
    #[must_use]
    pub fn digest<const LEN: usize>(&self) -> [u8; LEN] {
        let mut digest = [0; LEN];
        blake3::Hasher::new().update(&self.0).finalize_xof().fill(&mut digest);
        digest
    }

    /// Returns the fingerprint.
    #[must_use]
    pub fn print(&self) -> u128 {
        u128::from_le_bytes(self.digest())
    }
}

impl Hasher for Printer {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        self.print() as u64
    }
}

/// Returns the fingerprint of a value.
#[must_use]
pub fn print(value: impl Hash) -> u128 {
    let mut printer = Printer::default();
    value.hash(&mut printer);
    printer.print()
}

/// Implements equality and hashing of a local state by its field `print` alone.
macro_rules! compared_by_print {
    ($name:ty) => {
        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.print == other.print
            }
        }

        impl Eq for $name {}

        impl std::hash::Hash for $name {
            fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
                std::hash::Hash::hash(&self.print, state);
            }
        }
    };
}
pub(crate) use compared_by_print;
