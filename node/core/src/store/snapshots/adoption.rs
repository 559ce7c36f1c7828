//! Makes a snapshot this node's ledger (`SPEC.md` D-20, D-21, D-28).
//!
//! A finished download waits in `next/` for the next start, and its outputs are written once:
//!
//! - A node without blocks builds new databases beside its own, while it keeps answering. The start only renames them.
//! - A node with blocks keeps their indexes, so the start replaces the outputs in its own ledger.

use super::file::{Output, SnapshotError, SnapshotFile, Summary};
use super::load::{StagedOutputs, stage};
use super::retained::{SUFFIX_UNFINISHED, files_in};
use super::trust::{Trust, check_own};
use crate::platform::link_target;
use crate::store::blocks::BlockFiles;
use crate::store::database::schema::{LEDGER_VERSION, Layout, META, layout_of, write_network};
use crate::store::database::{DatabaseFile, durable_write};
use crate::store::directory::{DirectoryLock, failed, remove};
use crate::store::ledger::base::{Base, EarlierRun};
use crate::store::ledger::checkpoint;
use crate::store::ledger::rebuild::bring_up;
use crate::store::ledger::tables::{META_BEGIN, META_EARLIER, META_PATH};
use crate::store::rename::rename_durably;
use crate::store::{LongWork, StoreError, StoreFile};
use redb::{Database, WriteTransaction};
use std::path::Path;
use std::sync::atomic::AtomicBool;
use timecoin_common::files::directory_of;
use timecoin_common::platform::sync_directory;
use timecoin_protocol::block::{Commit, CommittedBlock};
use timecoin_protocol::bounds::SNAPSHOT_PIECE_OUTPUTS;
use timecoin_protocol::codec::encode;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::snapshot::Handover;
use timecoin_protocol::trust::{Checkpoint, SignedHeader};
use timecoin_protocol::validator::Height;

/// Directory of a download or of new databases, while they are written.
pub(super) const UNFINISHED: &str = "next.part";
/// Directory of a finished download or of finished databases, which the next start adopts.
pub(in crate::store) const FINISHED: &str = "next";
/// Name of the downloaded snapshot in both directories.
pub(super) const DOWNLOAD: &str = "download";

/// Initializes the data directory `dir` from a snapshot.
///
/// # Errors
/// [`SnapshotError`]; no chain is created.
pub fn import_snapshot(dir: &Path, genesis: &Genesis, file: &Path, trust: Trust<'_>) -> Result<Summary, SnapshotError> {
    let snapshot = SnapshotFile::open(file)?;
    let handover = snapshot.handover()?;
    trust.check(&handover, genesis)?;
    let _lock = DirectoryLock::acquire(dir)?;
    crate::store::rescued::check_adopted(dir)?;
    let has = |file: StoreFile| dir.join(file.name()).exists();
    // An earlier import may have been interrupted. Complete it, and succeed if it was of this very snapshot.
    if !has(StoreFile::Ledger) {
        finish(dir, genesis)?;
        if let Some(ledger) = DatabaseFile::look_at(StoreFile::Ledger, dir)? {
            let state = Base::of(&ledger)?.state().clone();
            if state.hash == handover.block.commit.block {
                return Ok(Summary { block: Checkpoint::of(&state), outputs: state.utxo_count });
            }
        }
    }
    if has(StoreFile::Ledger) || has(StoreFile::Blocks) {
        return Err(SnapshotError::NotNew(dir.to_owned()));
    }
    let summary = prepare_file(dir, genesis, snapshot, &AtomicBool::new(false))?;
    finish(dir, genesis)?;
    Ok(summary)
}

/// Turns the download in `dir` into databases. A failure deletes it, but after a stop the next start tries again.
pub(crate) fn prepare_download(dir: &Path, genesis: &Genesis, stopped: &AtomicBool) -> Result<Summary, SnapshotError> {
    let prepared = open_download(dir, genesis).and_then(|snapshot| prepare_file(dir, genesis, snapshot, stopped));
    if !matches!(prepared, Ok(_) | Err(SnapshotError::Stopped)) {
        remove(&dir.join(FINISHED))?;
    }
    prepared
}

fn open_download(dir: &Path, genesis: &Genesis) -> Result<SnapshotFile, SnapshotError> {
    let snapshot = SnapshotFile::open(&dir.join(FINISHED).join(DOWNLOAD))?;
    check_own(&snapshot.handover()?, genesis).map(|_| snapshot)
}

/// Builds the databases in `next/`, which `dir` adopts when it is next opened.
fn prepare_file(
    dir: &Path,
    genesis: &Genesis,
    snapshot: SnapshotFile,
    stopped: &AtomicBool,
) -> Result<Summary, SnapshotError> {
    let state = snapshot.state(genesis.hash(), stopped)?;
    let handover = snapshot.handover()?;
    let fill = move |ledger: &Database| {
        let outputs = stage(ledger, &mut snapshot.pieces(), state.utxo_count, dir, stopped)?;
        Ok((state, outputs))
    };
    let (unfinished, finished) = (dir.join(UNFINISHED), dir.join(FINISHED));
    let making = SnapshotError::of_file("make", &unfinished);
    remove(&unfinished)?;
    std::fs::create_dir(&unfinished).map_err(&making)?;
    let result = make(&unfinished, genesis, &handover, fill);
    match result {
        Ok(_) => {
            remove(&finished)?;
            rename_durably(&unfinished, &finished).map_err(making)?;
        }
        Err(_) => _ = remove(&unfinished),
    }
    result
}

/// Removes partial snapshots left in `dir` by a killed node, since they may be filling the disk.
///
/// # Errors
/// The directory is in use, or the disk failed.
pub fn remove_unfinished(dir: &Path) -> Result<(), StoreError> {
    let _lock = DirectoryLock::acquire(dir)?;
    remove_parts(dir)
}

/// Removes partial snapshots from a locked directory.
pub(in crate::store) fn remove_parts(dir: &Path) -> Result<(), StoreError> {
    remove(&dir.join(UNFINISHED))?;
    files_in(dir)
        .filter(|path| path.extension().is_some_and(|suffix| suffix == SUFFIX_UNFINISHED))
        .try_for_each(|path| remove(&path))
}

/// Adopts the download or the databases in `next/`. Safe to interrupt and repeat: the block is in place
/// before the ledger changes, and the ledger changes at once.
pub(in crate::store) fn finish(dir: &Path, genesis: &Genesis) -> Result<(), StoreError> {
    remove(&dir.join(UNFINISHED))?;
    let next = dir.join(FINISHED);
    let new_ledger = next.join(StoreFile::Ledger.name());
    let new_blocks = next.join(StoreFile::Blocks.name());
    if next.join(DOWNLOAD).exists() {
        load_download(dir, genesis).or_else(give_up)?;
    }
    if !new_ledger.exists() {
        return remove(&next);
    }
    match own_ledger(dir, genesis)? {
        // The node already has a chain, so merge the snapshot into it. If the new blocks file is gone while our ledger
        // is still the older one, a crash came between moving the two files into place. The next arm finishes that
        // move.
        Some(own) if new_blocks.exists() || is_as_new(&own, &new_ledger)? => {
            join_databases(dir, own, &next, genesis).or_else(give_up)?;
            remove(&new_ledger)?;
            sync_directory(&next).map_err(failed("sync the directory", &next))?;
        }
        own => {
            drop(own);
            for file in [StoreFile::Blocks, StoreFile::Ledger] {
                put_in_place(file, &next, dir).map_err(failed("adopt the snapshot in", &next))?;
            }
        }
    }
    remove(&next)
}

/// Lets a start go on without its snapshot, unless storage has failed. The snapshot must then stay, since its block
/// may be in place already.
fn give_up(error: SnapshotError) -> Result<(), StoreError> {
    match error {
        SnapshotError::Store(error) => return Err(error),
        error => tracing::warn!(%error, "the downloaded snapshot is unusable, and is fetched again; check the disk"),
    }
    Ok(())
}

/// Writes the download into the node's own files or, if it has no blocks, into databases in `next/`.
fn load_download(dir: &Path, genesis: &Genesis) -> Result<(), SnapshotError> {
    let never = AtomicBool::new(false);
    let Some(own) = own_ledger(dir, genesis)? else { return prepare_download(dir, genesis, &never).map(drop) };
    let snapshot = open_download(dir, genesis)?;
    if is_useful(snapshot.height(), dir, &own, genesis)? {
        let handover = snapshot.handover()?;
        let state = snapshot.state(genesis.hash(), &never)?;
        join(dir, own, genesis, (&state, &handover.block, &handover.path_onwards()), &mut snapshot.pieces())?;
    }
    Ok(())
}

/// Moves a database from `next` to `dir`, unless that is done. A link stays, and may lead to another disk (D-8).
fn put_in_place(file: StoreFile, next: &Path, dir: &Path) -> std::io::Result<()> {
    let source = next.join(file.name());
    let name = dir.join(file.name());
    let target = link_target(&name);
    let staged = if name.is_symlink() { target.with_extension(FINISHED) } else { source.clone() };
    if staged != source && source.exists() {
        std::fs::copy(&source, &staged)?;
        std::fs::File::options().write(true).open(&staged)?.sync_all()?;
        sync_directory(directory_of(&staged))?;
        // After a crash, `finish` learns how far the installation got from the files that are left in `next`. If it
        // found the snapshot's blocks both there and installed, it would take the installed ones for the node's own
        // chain. So delete that source before the rename. Keep the ledger's source, which marks the job as unfinished.
        if file == StoreFile::Blocks {
            std::fs::remove_file(&source)?;
            sync_directory(next)?;
        }
    }
    if staged.exists() { rename_durably(&staged, &target) } else { Ok(()) }
}

/// Returns whether a ledger has reached the snapshot in the file `new`.
fn is_as_new(own: &DatabaseFile, new: &Path) -> Result<bool, StoreError> {
    let new = DatabaseFile::open(StoreFile::Ledger, new)?;
    Ok(Base::of(own)?.height() >= Base::of(&new)?.height())
}

/// Returns the ledger in `dir`, if the node has blocks of its own.
fn own_ledger(dir: &Path, genesis: &Genesis) -> Result<Option<DatabaseFile>, StoreError> {
    if ![StoreFile::Ledger, StoreFile::Blocks].iter().all(|file| dir.join(file.name()).exists()) {
        return Ok(None);
    }
    let ledger = DatabaseFile::create(StoreFile::Ledger, &dir.join(StoreFile::Ledger.name()))?;
    let has_blocks = layout_of(StoreFile::Ledger, &ledger, genesis.hash())? == Layout::Current
        && BlockFiles::open(dir, genesis.hash())?.written(Base::of(&ledger)?.height())?.last.0 > 0;
    Ok(has_blocks.then_some(ledger))
}

/// Returns whether a snapshot saves more than its own block. Otherwise it is not worth a gap in the indexes.
fn is_useful(height: Height, dir: &Path, own: &DatabaseFile, genesis: &Genesis) -> Result<bool, StoreError> {
    Ok(BlockFiles::open(dir, genesis.hash())?.written(Base::of(own)?.height())?.last.next() < height)
}

/// Joins the databases in `next`, which an earlier release has built, or this node before its first block arrived.
fn join_databases(dir: &Path, own: DatabaseFile, next: &Path, genesis: &Genesis) -> Result<(), SnapshotError> {
    let file = StoreFile::Ledger;
    let new = DatabaseFile::open(file, &next.join(file.name()))?;
    let base = Base::of(&new)?;
    if !is_useful(base.height(), dir, &own, genesis)? {
        return Ok(());
    }
    let blocks = base.blocks(BlockFiles::open(next, genesis.hash())?, base.height())?;
    let (state, _) = base.resume(&blocks)?;
    let block = blocks.block(state.height)?.ok_or_else(|| base.block_gone())?;
    let mut outputs = file.read(|| base.outputs())?;
    let next_piece = || Ok(file.read(|| outputs.by_ref().take(SNAPSHOT_PIECE_OUTPUTS).collect::<Result<Vec<_>, _>>())?);
    let mut pieces = std::iter::repeat_with(next_piece).take_while(|piece| !piece.as_ref().is_ok_and(Vec::is_empty));
    join(dir, own, genesis, (&state, &block, &file.read(|| base.path())?), &mut pieces)
}

/// Moves a checked snapshot into the node's own files. Their blocks and indexes stay (D-28).
fn join(
    dir: &Path,
    own: DatabaseFile,
    genesis: &Genesis,
    (state, block, path): (&ChainState, &CommittedBlock, &[SignedHeader]),
    pieces: &mut dyn Iterator<Item = Result<Vec<Output>, SnapshotError>>,
) -> Result<(), SnapshotError> {
    let file = StoreFile::Ledger;
    let base = Base::of(&own)?;
    let files = BlockFiles::open(dir, genesis.hash())?;
    let last = files.written(base.height())?.last;
    let mut earlier = file.read(|| base.earlier())?;
    earlier.push(EarlierRun { path: file.read(|| base.path())?, last });
    let blocks = base.blocks(files, last)?;
    // Close the old ledger at once: its read transaction would keep redb from reusing pages during the load.
    drop(bring_up(own, base, &blocks, &genesis.params)?);
    let ledger = DatabaseFile::open(file, &dir.join(file.name()))?;
    let outputs = stage(&ledger, pieces, state.utxo_count, dir, &AtomicBool::new(false))?;
    blocks.files().write(&[block])?;
    Ok(file.tried(|| {
        let transaction = durable_write(&ledger)?;
        transaction.open_table(META)?.insert(META_EARLIER, encode(&earlier).as_slice())?;
        commit_at(transaction, outputs, state, &block.commit, path)
    })?)
}

/// Commits a ledger with staged outputs, and their block as its checkpoint. `path` leads to that block.
fn commit_at(
    transaction: WriteTransaction,
    outputs: StagedOutputs,
    state: &ChainState,
    commit: &Commit,
    path: &[SignedHeader],
) -> Result<(), redb::Error> {
    let _work = LongWork::begin("replacing the old outputs");
    checkpoint::write_first(&transaction, state)?;
    outputs.adopt(&transaction)?;
    checkpoint::write_commit(&transaction, commit, state)?;
    transaction.open_table(META)?.insert(META_PATH, encode(&path).as_slice())?;
    transaction.open_table(META)?.insert(META_BEGIN, state.height.0.to_le_bytes().as_slice())?;
    Ok(transaction.commit()?)
}

/// Builds both databases. The ledger is committed last, and only after full verification.
fn make(
    dir: &Path,
    genesis: &Genesis,
    handover: &Handover,
    fill: impl FnOnce(&Database) -> Result<(ChainState, StagedOutputs), SnapshotError>,
) -> Result<Summary, SnapshotError> {
    let create = |file: StoreFile| DatabaseFile::create(file, &dir.join(file.name()));
    // Store the block in `blocks.redb` and not in a segment, so that adopting it takes a single rename.
    BlockFiles::new(create(StoreFile::Blocks)?, None, genesis.hash())?.write(&[&handover.block])?;
    let ledger = create(StoreFile::Ledger)?;
    let (state, outputs) = fill(&ledger)?;
    StoreFile::Ledger.tried(|| {
        let transaction = durable_write(&ledger)?;
        write_network(&transaction, LEDGER_VERSION, genesis.hash())?;
        commit_at(transaction, outputs, &state, &handover.block.commit, &handover.path_onwards())
    })?;
    Ok(Summary { block: Checkpoint::of(&state), outputs: state.utxo_count })
}
