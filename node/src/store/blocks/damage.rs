//! The list of blocks that must be fetched again (`SPEC.md` D-27).

use super::Heights;
use crate::store::StoreError;
use crate::store::directory::{failed, remove};
use std::path::Path;

/// File in the data directory that keeps the list over restarts. Without it, damage is found again
/// at the next read.
pub const DAMAGE_FILE: &str = "blocks.damaged";

/// Returns the saved list.
pub fn load(dir: &Path) -> Heights {
    Heights::parse(&String::from_utf8_lossy(&std::fs::read(dir.join(DAMAGE_FILE)).unwrap_or_default()))
}

/// Saves the list.
pub fn save(dir: &Path, heights: &Heights) -> Result<(), StoreError> {
    let path = dir.join(DAMAGE_FILE);
    if heights.is_empty() {
        return remove(&path);
    }
    std::fs::write(&path, heights.lines()).map_err(failed("write", &path))
}
