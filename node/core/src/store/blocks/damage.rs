//! The list of blocks that must be fetched again (`SPEC.md` D-27).

use super::Heights;
use crate::store::StoreError;
use crate::store::directory::{failed, remove};
use std::fs::File;
use std::io::Write;
use std::path::Path;
use timecoin_common::platform::sync_directory;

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
    let write = || {
        let mut file = File::create(&path)?;
        file.write_all(heights.lines().as_bytes())?;
        file.sync_all()?;
        sync_directory(dir)
    };
    write().map_err(failed("write", &path))
}
