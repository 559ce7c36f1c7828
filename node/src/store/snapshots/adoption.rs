//! Makes a snapshot this node's ledger (`SPEC.md` D-20, D-21, D-28).
//!
//! The running node builds databases from the snapshot beside its own. The next start adopts them.

use super::file::{SnapshotError, SnapshotFile, Summary};
use super::retained::{SUFFIX_UNFINISHED, files_in};
use super::trust::Trust;
use crate::platform::link_target;
use crate::store::blocks::BlockFiles;
use crate::store::database::schema::{Layout, META, layout_of, write_network};
use crate::store::database::{DatabaseFile, durable_write};
use crate::store::directory::{DirectoryLock, failed, remove};
use crate::store::ledger::base::{Base, EarlierRun};
use crate::store::ledger::checkpoint;
use crate::store::ledger::rebuild::bring_up;
use crate::store::ledger::tables::{META_BEGIN, META_EARLIER, META_PATH, OWNER_UTXOS, UTXOS};
use crate::store::rename::rename_durably;
use crate::store::{StoreError, StoreFile};
use crate::wallet::{directory_of, sync_directory};
use redb::{Key, ReadTransaction, ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction};
use std::path::Path;
use timecoin_protocol::block::Commit;
use timecoin_protocol::codec::encode;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::snapshot::{CheckedPart, Handover, PartialUtxoSet};
use timecoin_protocol::trust::{Checkpoint, SignedHeader};

/// Directory in which new databases are built while the current ones are in use.
const UNFINISHED: &str = "next.part";
/// Directory of finished databases, which replace the current ones at the next start.
pub(in crate::store) const FINISHED: &str = "next";

/// Initializes the data directory `dir` from a snapshot.
///
/// # Errors
/// [`SnapshotError`]; no chain is created.
pub fn import_snapshot(dir: &Path, genesis: &Genesis, file: &Path, trust: Trust<'_>) -> Result<Summary, SnapshotError> {
    let snapshot = SnapshotFile::open(file)?;
    let handover = snapshot.handover()?;
    trust.check(&handover, genesis)?;
    let _lock = DirectoryLock::acquire(dir)?;
    let has = |file: StoreFile| dir.join(file.name()).exists();
    // Complete an interrupted import.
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
    let mut parts = (0..=u8::MAX).map(|first| Ok(handover.check_part(first, snapshot.part(first)?)?));
    let summary = prepare(dir, genesis, &handover, &mut parts)?;
    finish(dir, genesis)?;
    Ok(summary)
}

/// Builds databases from a snapshot, which `dir` adopts when it is next opened.
pub(in crate::store) fn prepare(
    dir: &Path,
    genesis: &Genesis,
    handover: &Handover,
    parts: &mut dyn Iterator<Item = Result<CheckedPart, SnapshotError>>,
) -> Result<Summary, SnapshotError> {
    let (unfinished, finished) = (dir.join(UNFINISHED), dir.join(FINISHED));
    let making = SnapshotError::of_file("make", &unfinished);
    remove(&unfinished)?;
    std::fs::create_dir(&unfinished).map_err(&making)?;
    let result = make(&unfinished, genesis, handover, parts);
    match result {
        Ok(_) => rename_durably(&unfinished, &finished).map_err(making)?,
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

/// Adopts [prepared](prepare) databases in `dir`. Safe to interrupt and repeat: the block is in place
/// before the ledger changes, and the ledger changes at once.
pub(in crate::store) fn finish(dir: &Path, genesis: &Genesis) -> Result<(), StoreError> {
    remove(&dir.join(UNFINISHED))?;
    let next = dir.join(FINISHED);
    let (new_ledger, new_blocks) = (next.join(StoreFile::Ledger.name()), next.join(StoreFile::Blocks.name()));
    if !new_ledger.exists() {
        return remove(&next);
    }
    match own_ledger(dir, genesis)? {
        // An earlier release, too, moves the blocks first. It may also have deleted them after joining.
        Some(own) if new_blocks.exists() || is_as_new(&own, &new_ledger)? => {
            join(dir, own, &next, genesis)?;
            remove(&new_ledger)?;
            sync_directory(&next).map_err(failed("sync the directory", &next))?;
        }
        own => {
            drop(own);
            // A migration on request stays in effect (D-26).
            if new_blocks.exists()
                && BlockFiles::look_at(dir, genesis.hash()).is_ok_and(|own| own.is_some_and(|own| own.is_migrated()))
            {
                BlockFiles::open(&next, genesis.hash())?.migrate()?;
            }
            for file in [StoreFile::Blocks, StoreFile::Ledger] {
                put_in_place(file, &next, dir).map_err(failed("adopt the snapshot in", &next))?;
            }
        }
    }
    remove(&next)
}

/// Moves a database from `next` to `dir`, unless that is done. A link stays, and may lead to another disk (D-8).
fn put_in_place(file: StoreFile, next: &Path, dir: &Path) -> std::io::Result<()> {
    let (source, name) = (next.join(file.name()), dir.join(file.name()));
    let target = link_target(&name);
    let staged = if name.is_symlink() { target.with_extension(FINISHED) } else { source.clone() };
    if staged != source && source.exists() {
        std::fs::copy(&source, &staged)?;
        std::fs::File::options().write(true).open(&staged)?.sync_all()?;
        sync_directory(directory_of(&staged))?;
        // With both copies, the new block would pass for the node's own. The ledger marks unfinished work.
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

/// Moves the snapshot in `next` into the node's own files, unless they are as new. Their blocks and
/// indexes stay (D-28).
fn join(dir: &Path, own: DatabaseFile, next: &Path, genesis: &Genesis) -> Result<(), StoreError> {
    let (file, network) = (StoreFile::Ledger, genesis.hash());
    let new = DatabaseFile::open(file, &next.join(file.name()))?;
    let (own_base, new_base) = (Base::of(&own)?, Base::of(&new)?);
    let files = BlockFiles::open(dir, network)?;
    let last = files.written(own_base.height())?.last;
    // A snapshot that saves no more than its own block is not worth a gap in the indexes.
    if last.next() >= new_base.height() {
        return Ok(());
    }
    let new_blocks = new_base.blocks(BlockFiles::open(next, network)?, new_base.height())?;
    let (state, _) = new_base.resume(&new_blocks)?;
    let block = new_blocks.block(state.height)?.ok_or_else(|| new_base.block_gone())?;
    let mut earlier = file.read(|| own_base.earlier())?;
    earlier.push(EarlierRun { path: file.read(|| own_base.path())?, last });
    let blocks = own_base.blocks(files, last)?;
    let (ledger, _) = bring_up(own, own_base, &blocks, &genesis.params)?;
    blocks.files().write(&[&block])?;
    ledger.change(|transaction| {
        let snapshot = new.begin_read()?;
        replace_table(transaction, &snapshot, UTXOS)?;
        replace_table(transaction, &snapshot, OWNER_UTXOS)?;
        transaction.open_table(META)?.insert(META_EARLIER, encode(&earlier).as_slice())?;
        write_begin(transaction, &state, &block.commit, &new_base.path()?)
    })
}

fn replace_table<K: Key + 'static>(
    transaction: &WriteTransaction,
    source: &ReadTransaction,
    table: TableDefinition<'static, K, &'static [u8]>,
) -> Result<(), redb::Error> {
    transaction.delete_table(table)?;
    let mut target = transaction.open_table(table)?;
    for row in source.open_table(table)?.iter()? {
        let (key, value) = row?;
        target.insert(key.value(), value.value())?;
    }
    Ok(())
}

/// Makes the block of a snapshot the checkpoint. `path` leads to it.
fn write_begin(
    transaction: &WriteTransaction,
    state: &ChainState,
    commit: &Commit,
    path: &[SignedHeader],
) -> Result<(), redb::Error> {
    checkpoint::write_first(transaction, state)?;
    checkpoint::write_commit(transaction, commit, state)?;
    let mut meta = transaction.open_table(META)?;
    meta.insert(META_PATH, encode(&path).as_slice())?;
    meta.insert(META_BEGIN, state.height.0.to_le_bytes().as_slice())?;
    Ok(())
}

/// Builds both databases. The ledger is committed last, and only after full verification.
fn make(
    dir: &Path,
    genesis: &Genesis,
    handover: &Handover,
    parts: &mut dyn Iterator<Item = Result<CheckedPart, SnapshotError>>,
) -> Result<Summary, SnapshotError> {
    let create = |file: StoreFile| DatabaseFile::create(file, &dir.join(file.name()));
    // Without a folder, so that adopting the block is one rename.
    BlockFiles::new(create(StoreFile::Blocks)?, None, genesis.hash())?.write(&[&handover.block])?;
    let ledger = create(StoreFile::Ledger)?;
    let transaction = StoreFile::Ledger.tried(|| durable_write(&ledger))?;
    let mut set = PartialUtxoSet::default();
    for part in parts {
        let part = part?;
        set.add(&part);
        StoreFile::Ledger.tried(|| checkpoint::write_new(&transaction, part.outputs()))?;
    }
    let state: ChainState = handover.state_with(set, &genesis.hash())?;
    StoreFile::Ledger.tried(|| {
        write_network(&transaction, StoreFile::Ledger, genesis.hash())?;
        write_begin(&transaction, &state, &handover.block.commit, &handover.path_onwards())?;
        Ok::<_, redb::Error>(transaction.commit()?)
    })?;
    Ok(Summary { block: Checkpoint::of(&state), outputs: state.utxo_count })
}
