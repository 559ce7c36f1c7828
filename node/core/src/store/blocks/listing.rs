//! Notices older segments that are moved, replaced or deleted while the node runs (`FORMATS.md` D-32).

use super::folder::{FOLDER, InDirectory, SegmentFolder, name_of};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::SystemTime;
use timecoin_protocol::validator::Height;

/// The segments of a data directory at the last look.
#[derive(Debug, Default)]
pub(crate) struct SegmentListing {
    /// The date of the folder, which changes with any of its names. A year has 30,000 segments, too many to look at
    /// every few seconds.
    modified: Option<SystemTime>,
    /// The number and date of each segment.
    segments: BTreeSet<(u64, Option<SystemTime>)>,
    /// The last block. An older copy that overwrites its segment changes no name, but lacks this block.
    pub(in crate::store) tip: Height,
}

impl SegmentListing {
    /// Returns the numbers of the segments that have changed or vanished since the last call.
    pub(in crate::store) fn changes(&mut self, dir: &Path) -> Vec<u64> {
        let date_of = |name: &Path| dir.join(name).metadata().and_then(|file| file.modified()).ok();
        let modified = date_of(Path::new(FOLDER));
        if modified == self.modified {
            return Vec::new();
        }
        let Ok(numbers) = InDirectory::new(dir).numbers() else { return Vec::new() };
        let segments = numbers.into_iter().map(|number| (number, date_of(&name_of(number)))).collect();
        let before = std::mem::replace(self, Self { modified, segments, tip: self.tip });
        before.segments.difference(&self.segments).map(|(number, _)| *number).collect()
    }
}
