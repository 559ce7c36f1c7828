//! Makes databases from a snapshot (`SPEC.md` D-20, D-21).

use super::database::DatabaseFile;
use super::directory::DirectoryLock;
use super::kept_snapshots::{FOLDER, SUFFIX_UNFINISHED};
use super::schema::write_network;
use super::snapshot_file::{SnapshotError, SnapshotFile, Summary};
use super::tables::{BLOCKS, META, META_BEGIN, META_PATH};
use super::{StoreError, StoreFile, block_file, checkpoint, durable_write};
use redb::Database;
use std::io;
use std::path::Path;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::block::{CommittedBlock, Header};
use timecoin_protocol::codec::encode;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::keys::{Signed, verify_batch};
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::snapshot::{CheckedPart, Handover, PartialUtxoSet};
use timecoin_protocol::trust::{Checkpoint, TrustedSet};

/// Where databases are made while those of the data directory are in use.
const UNFINISHED: &str = "next.part";
/// Where complete databases wait for the next start, which puts them in the place of the old ones.
const FINISHED: &str = "next";

/// Reasons to believe that a block is on the chain.
#[derive(Clone, Copy, Debug)]
pub struct Trust<'a> {
    /// Its hash, as a node says that is trusted.
    pub block: Option<BlockHash>,
    /// Blocks that are known to be on the chain (T-2).
    pub checkpoints: &'a [Checkpoint],
    /// Validators after the last block of a chain that is known, if any.
    pub known: Option<&'a TrustedSet>,
    /// The time now, in milliseconds since 1970 UTC: as long as validators are trusted, they vouch for it (T-5).
    pub now_ms: u64,
}

impl Trust<'_> {
    /// Checks all of a snapshot but its outputs, and that its block is on the chain.
    ///
    /// # Errors
    /// [`SnapshotError`]
    pub fn check(&self, handover: &Handover, genesis: &Genesis) -> Result<Checkpoint, SnapshotError> {
        let header = &handover.block.block.header;
        let block = Checkpoint::of_header(header);
        let headers = handover.path.iter().map(|signed| &signed.header).chain([header]);
        let known = |header: &Header| self.checkpoints.iter().find(|checkpoint| checkpoint.height == header.height);
        for (header, checkpoint) in headers.filter_map(|header| Some((header, known(header)?))) {
            if header.hash() != checkpoint.hash {
                return Err(SnapshotError::OtherHistory(*checkpoint));
            }
        }
        if !self.is_vouched_for(handover, genesis) && self.block != Some(block.hash) && known(header).is_none() {
            return Err(SnapshotError::Unknown(block));
        }
        // Nodes that join through this one, and readers of its receipts, follow the path.
        handover.follow_path(&TrustedSet::of_genesis(genesis), genesis, None).map_err(SnapshotError::Path)?;
        if handover.has_later_rules() && handover.block.block.matches_header() {
            return Err(SnapshotError::LaterRules(block.height));
        }
        handover.check(&genesis.hash())?;
        let mut signatures = Vec::new();
        handover.signature_checks(&genesis.hash(), &mut signatures);
        if verify_batch(&signatures, &mut rand::rng()) { Ok(block) } else { Err(SnapshotError::Signature) }
    }

    /// Returns whether the first validators or those that are known lead to the block. Age counts as when a node starts (T-3): where the money is real, and no
    /// later checkpoint will show whether this was the chain.
    fn is_vouched_for(&self, handover: &Handover, genesis: &Genesis) -> bool {
        let height = handover.block.block.header.height;
        let age_counts = genesis.network == NetworkKind::Mainnet
            && !self.checkpoints.iter().any(|checkpoint| checkpoint.height > height);
        let now_ms = age_counts.then_some(self.now_ms);
        let first = TrustedSet::of_genesis(genesis);
        self.known.into_iter().chain([&first]).any(|set| handover.follow_path(set, genesis, now_ms).is_ok())
    }
}

/// Makes the data directory `dir` from a snapshot, so that a node goes on after its block.
///
/// # Errors
/// [`SnapshotError`]; the directory holds no chain then.
pub fn import_snapshot(dir: &Path, genesis: &Genesis, file: &Path, trust: Trust<'_>) -> Result<Summary, SnapshotError> {
    let snapshot = SnapshotFile::open(file)?;
    let handover = snapshot.handover()?;
    trust.check(&handover, genesis)?;
    let _lock = DirectoryLock::acquire(dir)?;
    if [StoreFile::Ledger, StoreFile::Blocks].iter().any(|file| dir.join(file.name()).exists()) {
        return Err(SnapshotError::NotNew(dir.to_owned()));
    }
    let mut parts = (0..=u8::MAX).map(|first| Ok(handover.check_part(first, snapshot.part(first)?)?));
    let summary = prepare(dir, genesis, &handover, &mut parts)?;
    finish(dir)?;
    Ok(summary)
}

/// Makes databases from a snapshot that takes the place of the chain in `dir` when that is opened the next time.
pub(super) fn prepare(
    dir: &Path,
    genesis: &Genesis,
    handover: &Handover,
    parts: &mut dyn Iterator<Item = Result<CheckedPart, SnapshotError>>,
) -> Result<Summary, SnapshotError> {
    let (unfinished, finished) = (dir.join(UNFINISHED), dir.join(FINISHED));
    let making = SnapshotError::of_file("make", &unfinished);
    remove(&unfinished).and_then(|()| std::fs::create_dir(&unfinished)).map_err(&making)?;
    let result = make(&unfinished, genesis, handover, parts);
    match result {
        Ok(_) => std::fs::rename(&unfinished, &finished).map_err(making)?,
        Err(_) => _ = remove(&unfinished),
    }
    result
}

/// Removes snapshots that were being fetched or written when the node in `dir` was killed. They can be what fills the disk.
///
/// # Errors
/// The directory is in use, or the disk failed.
pub fn remove_unfinished(dir: &Path) -> Result<(), StoreError> {
    let _lock = DirectoryLock::acquire(dir)?;
    let removed = || -> io::Result<()> {
        remove(&dir.join(UNFINISHED))?;
        let folder = dir.join(FOLDER);
        if !folder.exists() {
            return Ok(());
        }
        for entry in std::fs::read_dir(folder)? {
            let path = entry?.path();
            if path.extension().is_some_and(|suffix| suffix == SUFFIX_UNFINISHED) {
                std::fs::remove_file(path)?;
            }
        }
        Ok(())
    };
    removed().map_err(|source| StoreError::Io { what: "remove unfinished snapshots in", path: dir.to_owned(), source })
}

/// Puts databases that were [prepared](prepare) in the place of those in `dir`. It may be interrupted at any moment and is repeated then.
pub(super) fn finish(dir: &Path) -> Result<(), StoreError> {
    let next = dir.join(FINISHED);
    let last_block = |dir: &Path| match dir.join(StoreFile::Blocks.name()) {
        path if path.exists() => {
            let blocks = DatabaseFile::open(StoreFile::Blocks, &path)?;
            StoreFile::Blocks.tried(|| Ok::<_, redb::Error>(Some(block_file::written(&blocks)?.last)))
        }
        _ => Ok(None),
    };
    // Without blocks they are in place already, and only the ledger is left.
    let is_behind = last_block(&next)?.is_some_and(|height| last_block(dir).is_ok_and(|own| own >= Some(height)));
    let finished = || -> io::Result<()> {
        remove(&dir.join(UNFINISHED))?;
        if !next.exists() || is_behind {
            return remove(&next);
        }
        for name in [StoreFile::Blocks, StoreFile::Ledger].map(StoreFile::name) {
            if next.join(name).exists() {
                std::fs::rename(next.join(name), dir.join(name))?;
            }
        }
        remove(&next)
    };
    finished().map_err(|source| StoreError::Io { what: "put in place the databases in", path: next.clone(), source })
}

fn remove(dir: &Path) -> io::Result<()> {
    if dir.exists() { std::fs::remove_dir_all(dir) } else { Ok(()) }
}

/// Makes both databases. That of the ledger is committed last, and only if all of it is right.
fn make(
    dir: &Path,
    genesis: &Genesis,
    handover: &Handover,
    parts: &mut dyn Iterator<Item = Result<CheckedPart, SnapshotError>>,
) -> Result<Summary, SnapshotError> {
    let create = |file: StoreFile| DatabaseFile::create(file, &dir.join(file.name()));
    let blocks = create(StoreFile::Blocks)?;
    StoreFile::Blocks.tried(|| write_block(&blocks, genesis, &handover.block))?;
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
        checkpoint::write_first(&transaction, &state)?;
        let mut meta = transaction.open_table(META)?;
        meta.insert(META_PATH, encode(&handover.path_onwards()).as_slice())?;
        meta.insert(META_BEGIN, state.height.0.to_le_bytes().as_slice())?;
        drop(meta);
        Ok::<_, redb::Error>(transaction.commit()?)
    })?;
    Ok(Summary { block: Checkpoint::of(&state), outputs: state.utxo_count })
}

fn write_block(database: &Database, genesis: &Genesis, block: &CommittedBlock) -> Result<(), redb::Error> {
    let transaction = durable_write(database)?;
    write_network(&transaction, StoreFile::Blocks, genesis.hash())?;
    transaction.open_table(BLOCKS)?.insert(block.block.header.height.0, encode(block).as_slice())?;
    transaction.commit()?;
    Ok(())
}
