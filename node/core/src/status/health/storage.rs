//! The checks `database`, `files`, `blocks`, `ledger` and `disk`. They answer even while a disk hangs.

use super::check::{Check, CheckStatus};
use crate::bounds::{DISK_FREE_BYTES_MIN, HISTORY_FREE_BYTES_MIN, HISTORY_FREE_BYTES_WARNED};
use crate::platform::DiskSpace;
use crate::store::{ChainReader, Pressure, fullest_disk};
use crate::view::{DataRead, View};
use std::path::Path;
use std::sync::Arc;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::validator::Height;

/// Reads the data directory, or returns the previous result if that is slow.
pub(crate) fn read_data(view: &View) -> Option<DataRead> {
    let chain = Arc::clone(&view.chain);
    let genesis = Arc::clone(&view.genesis);
    let height = view.state.load().height;
    let prunes = view.disks.prune_bytes.get().is_some();
    view.disks.data.get(move || DataRead {
        error: read_error(&chain, &genesis, height),
        fullest: chain.dir().and_then(fullest_disk),
        first_block: chain.dated_first_block(&genesis).ok(),
        prunable_bytes: prunes.then(|| chain.prunable_bytes()),
    })
}

/// Checks that the database is readable, and that no disk hangs.
pub(super) fn database(view: &View, read: Option<&DataRead>) -> Check {
    let damage = view.chain.ledger_damage().map(|error| format!("{error}; stop the node first"));
    match (hang(view).or(damage).as_ref(), read) {
        (Some(text), _) | (None, Some(DataRead { error: Some(text), .. })) => Check::new(false, text),
        (None, Some(_)) => Check::new(true, "readable"),
        (None, None) => Check::new(true, "the first read is slow"),
    }
}

/// Checks the free space, if it is known.
pub(super) fn space(view: &View, read: Option<&DataRead>) -> Option<Check> {
    unwritable(view).or_else(|| history_disk(view)).or_else(|| {
        let (free_bytes, path) = read?.fullest.as_ref()?;
        Some(disk(*free_bytes, Some(path.as_path()).filter(|path| Some(*path) != view.chain.dir())))
    })
}

/// Warns if checkpoints do not keep pace with the network (D-10).
pub(super) fn ledger(view: &View) -> Option<Check> {
    let text = "the ledger is written more slowly than blocks arrive, so this node refuses payments as busy, and may \
                fall behind; give it a faster disk or processor, or more memory for the system's file cache";
    (view.is_synced() && view.chain.pressure() != Pressure::Low).then(|| Check::degraded(text))
}

/// Reports files that were moved, replaced or deleted (D-32). Fails if the node is stopping for that.
pub(super) fn files(view: &View) -> Option<Check> {
    let files = view.chain.files()?;
    let warnings = [files.warnings.load().as_slice(), view.disks.missing_files.load().as_slice()].concat();
    let outcome = if files.is_lost() { CheckStatus::Failed } else { CheckStatus::Degraded };
    (!warnings.is_empty()).then(|| Check { outcome, text: warnings.join(". Also, ") })
}

/// Returns the reason why the node might not start again if it were stopped now.
pub(crate) fn start_obstacle(view: &View) -> Option<String> {
    files(view).or_else(|| unwritable(view)).map(|check| check.text).or_else(|| hang(view))
}

/// Reports a disk that takes no new file, whatever its free space.
fn unwritable(view: &View) -> Option<Check> {
    let text = view.disks.unwritable.iter().map(|entry| entry.value().clone()).min()?;
    Some(Check::degraded(text))
}

/// Reports damaged blocks (D-27). The node still serves everything else.
pub(super) fn blocks(chain: &ChainReader) -> Option<Check> {
    let damaged = Some(chain.damaged_blocks()).filter(|damaged| !damaged.is_empty())?;
    let text = format!(
        "damaged on the disk: {damaged}; the node asks its peers for a copy. Check the disk, and put back any file that \
         was moved out of blocks/. If this stays, name an archive peer in network.bootstrap; blocks that no peer and no \
         backup has are lost"
    );
    Some(Check::degraded(text))
}

/// Reads the last block, or a genesis output at height 0. Returns the reason if that fails.
fn read_error(chain: &ChainReader, genesis: &Genesis, height: Height) -> Option<String> {
    let read = if height.0 == 0 {
        let first = genesis.utxos().next();
        first.map_or(Ok(true), |(outpoint, _)| chain.utxo(&outpoint).map(|found| found.is_some()))
    } else {
        chain.block(height).map(|found| found.is_some())
    };
    match read {
        Ok(true) => None,
        Ok(false) => Some(format!("block {height} is missing")),
        Err(_) if chain.damaged_blocks().range_with(height).is_some() => None, // the check `blocks` has it
        Err(error) => Some(error.to_string()),
    }
}

/// Returns the paths and the remedy if a disk hangs.
fn hang(view: &View) -> Option<String> {
    let places: Vec<String> = view.disks.hung().iter().map(|place| place.display().to_string()).collect();
    (!places.is_empty()).then(|| {
        format!("the disk with {} hangs; check it and its mount, the node resumes by itself", places.join(" and "))
    })
}

/// Checks the free space for the data directory, or for its `part` on another disk.
pub(super) fn disk(free_bytes: u64, part: Option<&Path>) -> Check {
    let part = part.map(|part| format!(" for {}", part.display())).unwrap_or_default();
    let left = format!("{} MB are left{part}", free_bytes / 1_000_000);
    match DiskSpace::of(free_bytes) {
        DiskSpace::Enough => Check::new(true, left),
        DiskSpace::Low | DiskSpace::Exhausted => low(&left, DISK_FREE_BYTES_MIN),
    }
}

/// Returns a warning if the disk of the vote history is nearly full.
fn history_disk(view: &View) -> Option<Check> {
    let free_bytes = *view.disks.history_free_bytes.load_full().filter(|free| **free < HISTORY_FREE_BYTES_WARNED)?;
    Some(low(&format!("{} MB are left for the vote history", free_bytes / 1_000_000), HISTORY_FREE_BYTES_MIN))
}

fn low(left: &str, needed_bytes: u64) -> Check {
    let text = format!("{left}; free some space, since the node stops below {} MB", needed_bytes / 1_000_000);
    Check::degraded(text)
}
