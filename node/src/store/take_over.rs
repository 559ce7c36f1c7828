//! Builds databases from a snapshot (`SPEC.md` D-20, D-21).

use super::database::DatabaseFile;
use super::directory::DirectoryLock;
use super::kept_snapshots::{FOLDER, SUFFIX_UNFINISHED};
use super::rename::rename_durably;
use super::schema::write_network;
use super::snapshot_file::{SnapshotError, SnapshotFile, Summary};
use super::tables::{META, META_BEGIN, META_PATH};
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

/// Directory in which new databases are built while the current ones are in use.
const UNFINISHED: &str = "next.part";
/// Directory of finished databases, which replace the current ones at the next start.
const FINISHED: &str = "next";

/// Grounds for trusting that a block is on the chain.
#[derive(Clone, Copy, Debug)]
pub struct Trust<'a> {
    /// The block's hash, obtained from a trusted node.
    pub block: Option<BlockHash>,
    /// Blocks that are known to be on the chain (T-2).
    pub checkpoints: &'a [Checkpoint],
    /// Validators after the last block of a known chain, if any.
    pub known: Option<&'a TrustedSet>,
    /// The current time, in milliseconds since 1970 UTC, for checking trust periods (T-5).
    pub now_ms: u64,
}

impl Trust<'_> {
    /// Verifies a snapshot, except for its outputs, and checks that its block is on the chain.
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
        // The path must be valid too, since joining nodes and receipt readers will follow it.
        handover.follow_path(&TrustedSet::of_genesis(genesis), genesis, None).map_err(SnapshotError::Path)?;
        if handover.has_later_rules() && handover.block.block.matches_header() {
            return Err(SnapshotError::LaterRules(block.height));
        }
        handover.check(&genesis.hash())?;
        let mut signatures = Vec::new();
        handover.signature_checks(&genesis.hash(), &mut signatures);
        if verify_batch(&signatures, &mut rand::rng()) { Ok(block) } else { Err(SnapshotError::Signature) }
    }

    /// Returns whether the header path leads to the block from the genesis or known validators. As
    /// at startup (T-3), trust expires only on a mainnet without a later checkpoint.
    fn is_vouched_for(&self, handover: &Handover, genesis: &Genesis) -> bool {
        let height = handover.block.block.header.height;
        let age_counts = genesis.network == NetworkKind::Mainnet
            && !self.checkpoints.iter().any(|checkpoint| checkpoint.height > height);
        let now_ms = age_counts.then_some(self.now_ms);
        let first = TrustedSet::of_genesis(genesis);
        self.known.into_iter().chain([&first]).any(|set| handover.follow_path(set, genesis, now_ms).is_ok())
    }
}

/// Initializes the data directory `dir` from a snapshot.
///
/// # Errors
/// [`SnapshotError`]; no chain is created.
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

/// Builds databases from a snapshot, to replace those in `dir` when it is next opened.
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

/// Replaces the databases in `dir` with [prepared](prepare) ones. Safe to interrupt and repeat.
pub(super) fn finish(dir: &Path) -> Result<(), StoreError> {
    let next = dir.join(FINISHED);
    let last_block = |dir: &Path| match dir.join(StoreFile::Blocks.name()) {
        path if path.exists() => {
            let blocks = DatabaseFile::open(StoreFile::Blocks, &path)?;
            StoreFile::Blocks.tried(|| Ok::<_, redb::Error>(Some(block_file::written(&blocks)?.last)))
        }
        _ => Ok(None),
    };
    // If the block file is gone, it has already been moved and only the ledger remains.
    let is_behind = last_block(&next)?.is_some_and(|height| last_block(dir).is_ok_and(|own| own >= Some(height)));
    let finished = || -> io::Result<()> {
        remove(&dir.join(UNFINISHED))?;
        if !next.exists() || is_behind {
            return remove(&next);
        }
        // The blocks must be in place for good before the ledger moves.
        for name in [StoreFile::Blocks, StoreFile::Ledger].map(StoreFile::name) {
            if next.join(name).exists() {
                rename_durably(&next.join(name), &dir.join(name))?;
            }
        }
        remove(&next)
    };
    finished().map_err(|source| StoreError::Io { what: "put in place the databases in", path: next.clone(), source })
}

fn remove(dir: &Path) -> io::Result<()> {
    if dir.exists() { std::fs::remove_dir_all(dir) } else { Ok(()) }
}

/// Builds both databases. The ledger is committed last, and only after full verification.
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
    super::schema::write_block(&transaction, block)?;
    transaction.commit()?;
    Ok(())
}
