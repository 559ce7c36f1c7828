//! Reads the chain of a stopped node for a relaunch, without touching its journal.

use super::blocks::{BlockFiles, Written};
use super::database::DatabaseFile;
use super::database::schema::{Layout, layout_of};
use super::directory::DirectoryLock;
use super::ledger::base::Base;
use super::ledger::headers;
use super::ledger::overlay::Overlay;
use super::open::mismatch;
use super::{StoreError, StoreFile};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::{Cause, Ledger, MemoryLedger};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::{ChainState, apply_block};
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::trust::{Checkpoint, SignedHeader, TrustedSet};
use timecoin_protocol::validator::{Epoch, Height};

/// Number of past epochs from which the validators of any height can check the last block.
pub(crate) const LINKED_EPOCHS: u64 = 64;

/// The chain of a stopped node after its last stored block. The directory stays locked until this
/// is dropped.
#[derive(Debug)]
pub(crate) struct Remains {
    /// The state after the last block.
    pub state: ChainState,
    /// Headers that lead to the last block (T-5): from genesis, and from any recent epoch.
    pub headers: BTreeMap<Height, SignedHeader>,
    /// The unspent outputs, and the transactions above the checkpoint.
    ledger: MemoryLedger,
    checkpoint: Overlay,
    pub(super) written: Written,
    _database: DatabaseFile,
    _lock: DirectoryLock,
}

impl Remains {
    /// Reads the ledger in `dir`, and applies the blocks above its checkpoint in memory.
    pub(crate) fn read(dir: &Path, genesis: &Genesis) -> Result<Self, StoreError> {
        crate::store::rescued::check_adopted(dir)?;
        if ![StoreFile::Ledger, StoreFile::Blocks].iter().all(|file| dir.join(file.name()).exists()) {
            return Err(StoreError::NoData { dir: dir.to_owned() });
        }
        let lock = DirectoryLock::acquire(dir)?;
        let database = open(dir, StoreFile::Ledger, genesis)?;
        let files = BlockFiles::in_directory(open(dir, StoreFile::Blocks, genesis)?, dir, genesis.hash())?;
        let base = Base::of(&database)?;
        let written = files.written(base.height())?;
        // A relaunch from before a damaged block would lose the payments of the later ones.
        if files.last_beyond(written)?.is_some() {
            return Err(files.fault(written.last.next(), "later blocks depend on it"));
        }
        let blocks = base.blocks(files, written.last)?;
        let block = |height| blocks.block(height);
        let (state, _) = base.resume(&blocks)?;
        let checkpoint = Overlay::new(base);
        let headers = headers_to(&checkpoint, genesis, block)?;
        let outputs: Vec<_> = StoreFile::Ledger.read(|| checkpoint.outputs()?.collect::<Result<_, _>>())?;
        let ledger = MemoryLedger::new(outputs);
        let mut remains = Self { state, headers, ledger, checkpoint, written, _database: database, _lock: lock };
        while remains.state.height < written.last {
            let height = remains.state.height.next();
            let next = block(height)?.ok_or_else(|| StoreFile::Blocks.corrupt(format!("block {height} is missing")))?;
            remains.apply(&next, genesis)?;
        }
        Ok(remains)
    }

    fn apply(&mut self, next: &CommittedBlock, genesis: &Genesis) -> Result<(), StoreError> {
        let header = next.block.header.clone();
        let height = header.height;
        let delta = apply_block(&self.state, &genesis.params, &self.ledger, &next.block)
            .map_err(|error| StoreFile::Ledger.corrupt(error.to_string()))?
            .map_err(|error| StoreFile::Blocks.corrupt(format!("block {height}: {error}")))?;
        self.state = delta.state.clone();
        self.ledger.push(&Arc::new(delta));
        if header.closes_epoch() || height == self.written.last {
            let next_validators = Arc::clone(&self.state.validators);
            self.headers.insert(height, SignedHeader { header, commit: next.commit.clone(), next_validators });
        }
        Ok(())
    }

    /// Returns all unspent outputs, in order of outpoint.
    pub(crate) fn outputs(&self) -> Vec<(OutPoint, Utxo)> {
        self.ledger.utxos().map(|(outpoint, utxo)| (*outpoint, *utxo)).collect()
    }

    /// Returns whether a transaction is in a stored block.
    pub(crate) fn has_transaction(&self, txid: &Txid) -> Result<bool, StoreError> {
        let is_recent = self.ledger.committed_at(txid).is_ok_and(|height| height.is_some());
        Ok(is_recent || StoreFile::Ledger.read(|| self.checkpoint.place_of(txid))?.is_some())
    }

    /// Returns whether a journal that ends at `tip` has missed turns of this chain (D-16).
    pub(super) fn is_newer_than(&self, tip: Height) -> bool {
        mismatch(tip, self.written, self.checkpoint.tip()) == Some(Cause::OlderThanBlocks)
    }
}

/// Returns the last block in the locked directory, if it has any.
pub(crate) fn last_block(lock: &DirectoryLock, genesis: &Genesis) -> Result<Option<Checkpoint>, StoreError> {
    if !lock.dir().join(StoreFile::Blocks.name()).exists() {
        return Ok(None);
    }
    let files = BlockFiles::in_directory(open(lock.dir(), StoreFile::Blocks, genesis)?, lock.dir(), genesis.hash())?;
    let last = files.last()?.map_or(Ok(None), |last| files.read(last))?;
    Ok(last.map(|last| Checkpoint::of_header(&last.block.header)))
}

fn open(dir: &Path, file: StoreFile, genesis: &Genesis) -> Result<DatabaseFile, StoreError> {
    let database = DatabaseFile::open(file, &dir.join(file.name()))?;
    match layout_of(file, &database, genesis.hash())? {
        Layout::Current => Ok(database),
        Layout::None => Err(StoreError::NoData { dir: dir.to_owned() }),
        Layout::Earlier(version) => Err(file.other_version(version)),
    }
}

/// Returns the path from genesis to the ledger's tip, and the stored closing headers of recent
/// epochs, each of which leads from one validator set to the next (T-5).
fn headers_to(
    ledger: &Overlay,
    genesis: &Genesis,
    block: impl Fn(Height) -> Result<Option<Arc<CommittedBlock>>, StoreError>,
) -> Result<BTreeMap<Height, SignedHeader>, StoreError> {
    let mut found = headers::path_to(ledger.tip(), &TrustedSet::of_genesis(genesis), None, ledger, &block)?;
    let present = ledger.state().epoch.0;
    for epoch in present.saturating_sub(LINKED_EPOCHS)..=present {
        let Some(stored) = StoreFile::Ledger.read(|| ledger.epoch(Epoch(epoch)))? else { continue };
        if let Some(closing) = block(Height(stored.first.0.saturating_sub(1)))? {
            found.push(headers::signed_header(ledger, &closing)?);
        }
    }
    Ok(found.into_iter().map(|signed| (signed.header.height, signed)).collect())
}
