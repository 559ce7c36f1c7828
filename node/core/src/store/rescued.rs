//! Saves the data of a node that has lost files, and puts it back at the next start (`FORMATS.md` D-32).
//!
//! The copies get names of their own, since the `cp` or `mv` that took the files may still be running.

use super::blocks::folder::InDirectory;
use super::blocks::segment::{self, Stored};
use super::blocks::segments::{Segments, heights_of};
use super::database::LiveFile;
use super::directory::{DirectoryLock, create_durably, failed, remove};
use super::journal::open_history::OpenHistory;
use super::open_file::Place;
use super::rename::rename_durably;
use super::watched_files::{Content, Held};
use super::{ChainReader, Heights, JournalFile, SEGMENT_FOLDER, StoreError, StoreFile, maintenance, suspect_ledger};
use crate::platform::link_target;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use timecoin_protocol::hash::GenesisHash;

/// Directory with the saved blocks. It stays until a clean stop, in case a restore overwrites them once more.
pub const RESCUED_BLOCKS: &str = "recent.rescued";
/// Marker in that directory until the data is put back.
const PENDING: &str = "pending";
/// Pause between two saves.
const PAUSE: Duration = Duration::from_millis(500);
/// Number of pauses without a change after which an accident counts as over.
const QUIET_PAUSES: usize = 4;
/// Maximum number of pauses, ten minutes in all, since another program may write to the directory for ever.
const PAUSES_MAX: usize = 1_200;
/// Number of blocks that share a write, which bounds the memory.
const COPIED_BLOCKS_MAX: usize = 64;
const SAVING: &str = "The node saves what it can, and stops once its files no longer change. If it is killed first, \
                      blocks may be lost";
const UNSAVED: &str = "Do not stop the node, which has the only copy: let it write there. It then saves, and stops";
const HISTORY_LOST: &str = "It is lost: before any start, remove the file in its place, which is stale, and follow \
                            \"Signing is disabled\" in RECOVERY.md";

/// Returns the name of the saved copy of a database, which is on the same disk.
pub(super) fn copy_of(database: &Path) -> PathBuf {
    link_target(database).with_extension("rescued")
}

/// Saves the vote history and then the data, and returns the outcome for the operator. Unless it `is_hurried`, it waits
/// for the end of the accident, and for as long as it may not write: an exit would destroy the only copies, and a
/// restored history could then pass for the real one.
pub(super) fn save_all(
    chain: &ChainReader,
    dir: &Path,
    journal: &mut JournalFile,
    files: &mut BTreeMap<PathBuf, Held>,
    mishap: &str,
    tell: impl Fn(&str),
    is_hurried: impl Fn() -> bool,
) -> String {
    journal.history.iter_mut().for_each(OpenHistory::set_aside);
    tell(&format!("{mishap}. {SAVING}"));
    loop {
        let attempt = || (journal.secure(), mark_pending(dir), save(chain, dir, files));
        let (of_history, marked, of_data) = until_quiet(dir, &is_hurried, attempt);
        journal.renew_notes();
        journal.history.iter().for_each(OpenHistory::leave_copy);
        // Retry while the directory refuses writes, but not on a full disk: each attempt would only fill it again.
        let refusal = marked.err().filter(|error| error.kind() != io::ErrorKind::StorageFull && !is_hurried());
        match (of_history, refusal.map(failed("save data in", dir))) {
            (Err(error), _) if is_hurried() => return format!("the node {error}. {HISTORY_LOST}. Also, {of_data}"),
            (Err(error), _) | (_, Some(error)) => tell(&format!("files are lost, and the node {error}. {UNSAVED}")),
            (Ok(Some(warning)), None) => return format!("{of_data}. Note that {warning}"),
            (Ok(None), None) => return of_data,
        }
    }
}

/// Repeats `save` while `dir` changes. `rm -r` or `rsync --delete` may take further files, or those that were saved.
fn until_quiet<T>(dir: &Path, is_hurried: impl Fn() -> bool, mut save: impl FnMut() -> T) -> T {
    let dates = || {
        let files = ["", SEGMENT_FOLDER, "snapshots"].into_iter().flat_map(|name| dir.join(name).read_dir()).flatten();
        Vec::from_iter(files.map(|file| file.ok()?.metadata().ok()?.modified().ok()))
    };
    let mut quiet = 0;
    for _ in 0..PAUSES_MAX {
        save();
        let before = dates();
        std::thread::sleep(PAUSE);
        quiet = if dates() == before { quiet + 1 } else { 0 };
        if quiet == QUIET_PAUSES || is_hurried() {
            break;
        }
    }
    save()
}

/// Saves the blocks in memory, and the files that are only open. Returns the outcome for the operator.
fn save(chain: &ChainReader, dir: &Path, files: &mut BTreeMap<PathBuf, Held>) -> String {
    let mishaps: String = files.values_mut().filter_map(|file| Some(file.look(&chain.blocks).err()? + "; ")).collect();
    let network = chain.blocks.files().network;
    let target = segments(&dir.join(RESCUED_BLOCKS), network);
    let mut blocks = Heights::default();
    let mut results = vec![copy_blocks(chain.blocks.latest(), &target, &mut blocks)];
    let mut saved = Vec::new();
    for held in files.values() {
        match &held.content {
            Content::Database { file: StoreFile::Ledger, .. } if held.is_overwritten => {
                chain.published.database.abandon();
                suspect_ledger(dir);
            }
            Content::Database { .. } if held.is_overwritten => chain.blocks.files().abandon_table(),
            _ if held.is_overwritten || held.open.place() == Place::AtPath => {}
            Content::Database { file, disk, .. } => {
                results.push(copy_database(disk, &copy_of(&held.open.path)).map(|()| saved.push(file.to_string())));
            }
            Content::Segment { number, disk, .. } => {
                let stored = heights_of(*number).filter_map(|height| segment::read(disk, height, network).ok()?);
                results.push(copy_blocks(stored, &target, &mut blocks));
            }
        }
    }
    if !blocks.is_empty() {
        saved.push(blocks.to_string());
    }
    let saved = if saved.is_empty() { "nothing".to_owned() } else { saved.join(", ") };
    let failure = results.into_iter().find_map(Result::err);
    let failure = failure.map(|error| format!(" (saving more has failed: {})", crate::failure::root_cause(&error)));
    format!(
        "{mishaps}the node was at block {}, and has saved {saved} for its next start{}. Any other blocks of deleted or \
         overwritten files are lost, unless a peer or a backup has them. Let any copying end, run `timed db repair`, and \
         start the node",
        chain.tip(),
        failure.unwrap_or_default()
    )
}

/// Puts the saved data of a locked directory in place, and returns whether there is any. Safe to interrupt and repeat.
pub(super) fn adopt(dir: &Path, network: GenesisHash) -> Result<bool, StoreError> {
    let databases = [StoreFile::Blocks, StoreFile::Ledger].map(|file| dir.join(file.name()));
    let databases: Vec<_> = databases.iter().filter(|path| copy_of(path).exists()).collect();
    for path in &databases {
        maintenance::save(path)?;
        rename_durably(&copy_of(path), &link_target(path)).map_err(failed("put back", path))?;
    }
    let saved = segments(&dir.join(RESCUED_BLOCKS), network);
    let stored = saved.numbers()?.into_iter().flat_map(heights_of).filter_map(|height| saved.read(height).ok()?);
    let mut blocks = Heights::default();
    copy_blocks(stored, &segments(dir, network), &mut blocks)?;
    remove(&pending(dir))?;
    Ok(!databases.is_empty() || !blocks.is_empty())
}

/// Returns whether `dir` has saved data that is not put back yet. A full disk may have had no room for the marker.
pub(super) fn is_waiting(dir: &Path) -> bool {
    let databases = [StoreFile::Blocks, StoreFile::Ledger].map(|file| copy_of(&dir.join(file.name())));
    pending(dir).exists() || databases.iter().any(|copy| copy.exists())
}

/// Puts saved data in place, as a start would, and returns whether any was waiting.
pub fn adopt_waiting(dir: &Path, network: GenesisHash) -> Result<bool, StoreError> {
    if !is_waiting(dir) {
        return Ok(false);
    }
    let _lock = DirectoryLock::of_data(dir)?;
    adopt(dir, network)
}

/// Fails while saved data waits, since the other files then give an old or incomplete chain.
pub(super) fn check_adopted(dir: &Path) -> Result<(), StoreError> {
    let cause = "the node has saved data when it lost files; put that back with `timed db repair`";
    if is_waiting(dir) { Err(failed("use", dir)(io::Error::other(cause))) } else { Ok(()) }
}

fn mark_pending(dir: &Path) -> io::Result<()> {
    create_durably(&dir.join(RESCUED_BLOCKS)).and_then(|()| std::fs::write(pending(dir), ""))
}

fn pending(dir: &Path) -> PathBuf {
    dir.join(RESCUED_BLOCKS).join(PENDING)
}

/// Removes the saved blocks.
pub(crate) fn forget_rescued(dir: &Path) -> Result<(), StoreError> {
    remove(&dir.join(RESCUED_BLOCKS))
}

fn copy_database(database: &LiveFile, copy: &Path) -> Result<(), StoreError> {
    if copy.exists() {
        return Ok(());
    }
    let part = copy.with_extension("part");
    remove(&part)?;
    database.copy_to(&part).inspect_err(|_| _ = remove(&part))?;
    rename_durably(&part, copy).map_err(failed("write", copy))
}

fn segments(dir: &Path, network: GenesisHash) -> Segments {
    Segments::new(Box::new(InDirectory::new(dir)), network)
}

/// Stores those of the ascending `blocks` that `target` lacks, and notes in `done` all that it then has.
fn copy_blocks(blocks: impl Iterator<Item = Stored>, target: &Segments, done: &mut Heights) -> Result<(), StoreError> {
    let is_stored = |block: &Stored| matches!(target.read(block.height), Ok(Some(found)) if found.bytes == block.bytes);
    let mut blocks = blocks.peekable();
    while blocks.peek().is_some() {
        let (old, new): (Vec<_>, Vec<_>) = blocks.by_ref().take(COPIED_BLOCKS_MAX).partition(is_stored);
        target.replace(&new)?;
        old.iter().chain(&new).for_each(|block| done.insert(block.height..=block.height));
    }
    Ok(())
}
