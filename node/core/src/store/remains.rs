//! Reads the chain of a stopped node for a relaunch, without touching its journal.

use super::blocks::BlockFiles;
use super::database::DatabaseFile;
use super::database::schema::{Layout, layout_of};
use super::directory::DirectoryLock;
use super::ledger::base::Base;
use super::ledger::headers;
use super::ledger::overlay::Overlay;
use super::ledger::published::Published;
use super::ledger::rebuild::{bring_up, replay, replay_while};
use super::{StoreError, StoreFile};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::trust::{Checkpoint, SignedHeader, TrustedSet};
use timecoin_protocol::validator::{Epoch, Height};

/// Number of past epochs from which the validators of any height can check the last block.
pub(crate) const LINKED_EPOCHS: u64 = 64;

/// The chain of a stopped node after its last stored block. The directory stays locked until this
/// is dropped.
#[derive(Debug)]
pub struct Remains {
    /// The state after the last block.
    pub state: ChainState,
    /// Headers that lead to the last block (T-5): from genesis, and from any recent epoch.
    pub headers: BTreeMap<Height, SignedHeader>,
    ledger: Overlay,
    _file: Arc<Published>,
    _lock: DirectoryLock,
}

impl Remains {
    /// Reads the ledger in `dir`, and applies the blocks above its checkpoint: in memory, unless they are too many.
    pub fn read(dir: &Path, genesis: &Genesis) -> Result<Self, StoreError> {
        crate::store::rescued::check_adopted(dir)?;
        if ![StoreFile::Ledger, StoreFile::Blocks].iter().all(|file| dir.join(file.name()).exists()) {
            return Err(StoreError::NoData { dir: dir.to_owned() });
        }
        let lock = DirectoryLock::acquire(dir)?;
        let database = open(dir, StoreFile::Ledger, genesis)?;
        let open_files = || BlockFiles::in_directory(open(dir, StoreFile::Blocks, genesis)?, dir, genesis.hash());
        let files = open_files()?;
        let base = Base::of(&database)?;
        let written = files.written(base.height())?;
        // Refuse if intact blocks follow a damaged one: a new network founded on this state would lose their payments.
        if files.last_beyond(written)?.is_some() {
            return Err(files.fault(written.last.next(), "later blocks depend on it"));
        }
        if files.recorded_tip()? > written.last {
            let cause = "it is missing; bring back the node's blocks, or run the node until it has fetched them";
            return Err(files.fault(written.last.next(), cause));
        }
        // Replay only the blocks that are certainly in the write-ahead log, since the replay may write the ledger to
        // disk. If the ledger were ahead of the log, the next start would take the log for an old copy (D-16).
        let recorded = base.blocks(files, written.recorded(base.height()))?;
        let replayed = Some(replay(Base::of(&database)?, &recorded, &genesis.params)?);
        let (file, (ledger, state)) = match replayed.filter(|(ledger, _)| ledger.tip() == recorded.tip()) {
            Some(replayed) => (Arc::new(Published::new(database, base)), replayed),
            None => {
                let (file, state) = bring_up(database, base, &recorded, &genesis.params)?;
                let ledger = Overlay::new(Base::of(&file.database)?);
                (file, (ledger, state))
            }
        };
        drop(recorded);
        let blocks = ledger.base().blocks(open_files()?, written.last)?;
        let (ledger, state) = replay_while(ledger, state, &blocks, &genesis.params, |_| true)?;
        let headers = headers_to(&ledger, genesis, |height| blocks.block(height))?;
        Ok(Self { state, headers, ledger, _file: file, _lock: lock })
    }

    /// Returns all unspent outputs, in order of outpoint.
    pub fn outputs(&self) -> Result<impl Iterator<Item = Result<(OutPoint, Utxo), StoreError>>, StoreError> {
        let mut outputs = StoreFile::Ledger.read(|| self.ledger.outputs())?;
        Ok(std::iter::from_fn(move || StoreFile::Ledger.read(|| outputs.next().transpose()).transpose()))
    }

    /// Returns whether a transaction is in a stored block.
    pub(crate) fn has_transaction(&self, txid: &Txid) -> Result<bool, StoreError> {
        Ok(StoreFile::Ledger.read(|| self.ledger.place_of(txid))?.is_some())
    }
}

/// Returns the last block in the locked directory, if it has any.
pub fn last_block(lock: &DirectoryLock, genesis: &Genesis) -> Result<Option<Checkpoint>, StoreError> {
    crate::store::rescued::check_adopted(lock.dir())?;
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

/// Returns the path from genesis to the checkpoint, the tip, and the stored closing headers of recent
/// epochs, each of which leads from one validator set to the next (T-5).
fn headers_to(
    ledger: &Overlay,
    genesis: &Genesis,
    block: impl Fn(Height) -> Result<Option<Arc<CommittedBlock>>, StoreError>,
) -> Result<BTreeMap<Height, SignedHeader>, StoreError> {
    let checkpoint = ledger.base().state();
    let mut found = headers::path_to(checkpoint.height, &TrustedSet::of_genesis(genesis), None, ledger, &block)?;
    if ledger.tip() > checkpoint.height
        && let Some(tip) = block(ledger.tip())?
    {
        found.push(headers::signed_header(ledger, &tip)?);
    }
    for epoch in checkpoint.epoch.0.saturating_sub(LINKED_EPOCHS)..=ledger.state().epoch.0 {
        let Some(stored) = StoreFile::Ledger.read(|| ledger.epoch(Epoch(epoch)))? else { continue };
        if let Some(closing) = block(Height(stored.first.0.saturating_sub(1)))? {
            found.push(headers::signed_header(ledger, &closing)?);
        }
    }
    Ok(found.into_iter().map(|signed| (signed.header.height, signed)).collect())
}
