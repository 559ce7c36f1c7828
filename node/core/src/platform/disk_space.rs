//! Free disk space. A node stops cleanly while it still has enough space to do so (`SPEC.md` D-23).

use crate::bounds::{DISK_FREE_BYTES_MIN, DISK_FREE_BYTES_WARNED};
use std::path::Path;

/// Returns how many bytes can still be written to the disk that a file or directory is on.
#[must_use]
pub fn free_bytes(path: &Path) -> Option<u64> {
    fs4::available_space(path).ok()
}

/// The level of free disk space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskSpace {
    /// There is enough.
    Enough,
    /// The operator should free some space.
    Low,
    /// The node stops, or does not start.
    Exhausted,
}

impl DiskSpace {
    /// Classifies a number of free bytes.
    #[must_use]
    pub const fn of(free_bytes: u64) -> Self {
        match free_bytes {
            ..DISK_FREE_BYTES_MIN => Self::Exhausted,
            DISK_FREE_BYTES_MIN..DISK_FREE_BYTES_WARNED => Self::Low,
            DISK_FREE_BYTES_WARNED.. => Self::Enough,
        }
    }
}
