//! The disks of a data directory, and the space that is held back on them (`STORE.md` D-23).

use super::directory::STORE_FILES;
use super::{SEGMENT_FOLDER, StoreFile};
use crate::bounds::DISK_FREE_BYTES_MIN;
use crate::platform::{free_bytes, is_same_disk, link_target};
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Smallest and largest size of the file whose space lets a full disk be pruned, in bytes.
const RESERVE_BYTES: (u64, u64) = (1024 * 1024, 64 * 1024 * 1024);

/// Returns `dir`, and one path on each other disk to which its links and mounts lead.
pub(crate) fn disks_of(dir: &Path) -> Vec<PathBuf> {
    let mut disks = vec![dir.to_owned()];
    for path in std::iter::once(SEGMENT_FOLDER).chain(STORE_FILES.map(StoreFile::name)).map(|name| dir.join(name)) {
        if path.exists() && !disks.iter().any(|disk| is_same_disk(disk, &path)) {
            disks.push(path);
        }
    }
    disks
}

/// Returns the free bytes on the fullest disk of `dir`, and a path on it.
pub fn fullest_disk(dir: &Path) -> Option<(u64, PathBuf)> {
    disks_of(dir).into_iter().filter_map(|path| Some((free_bytes(&path)?, path))).min()
}

/// Returns the free bytes on the disk of the blocks, which is the only one that their removal relieves.
pub(super) fn free_beside_blocks(dir: &Path) -> Option<u64> {
    free_bytes(&dir.join(SEGMENT_FOLDER)).or_else(|| free_bytes(&dir.join(StoreFile::Blocks.name())))
}

/// Returns the path of the reserve. Pruning must write to the ledger before it frees any space.
pub(super) fn reserve_of(dir: &Path) -> PathBuf {
    link_target(&dir.join(StoreFile::Ledger.name())).with_extension("reserve")
}

/// Extends the reserve to the size of the ledger, within its bounds, unless the node needs the space.
pub(super) fn fill_reserve(dir: &Path) -> io::Result<()> {
    let path = reserve_of(dir);
    let wanted = dir.join(StoreFile::Ledger.name()).metadata()?.len().clamp(RESERVE_BYTES.0, RESERVE_BYTES.1);
    let mut file = File::options().append(true).create(true).open(&path)?;
    let spare = free_bytes(&path).unwrap_or(u64::MAX).saturating_sub(DISK_FREE_BYTES_MIN) / 2;
    let missing = wanted.saturating_sub(file.metadata()?.len()).min(spare);
    let mut zeros = io::BufReader::with_capacity(RESERVE_BYTES.0 as usize, io::repeat(0).take(missing));
    io::copy(&mut zeros, &mut file).map(drop)
}
