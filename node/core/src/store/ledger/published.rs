//! The published ledger, and the transactions that change its file (`SPEC.md` D-9, D-11).

use super::backlog::Backlog;
use super::base::Base;
use super::checkpoint;
use super::layer::Layer;
use super::overlay::Overlay;
use super::undo::Undo;
use crate::bounds::{CHECKPOINT_LAYERS, CHECKPOINT_ROWS};
use crate::mutex::lock;
use crate::store::database::{DatabaseFile, SteppedWrite};
use crate::store::{StoreError, StoreFile};
use arc_swap::ArcSwap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

/// The published overlay, shared by the driver, the readers and the checkpoint thread.
#[derive(Debug)]
pub struct Published {
    pub(in crate::store) database: DatabaseFile,
    overlay: ArcSwap<Overlay>,
    pub(in crate::store) backlog: Backlog,
    failure: OnceLock<Arc<StoreError>>,
    /// Serializes checkpoints.
    checkpoint: Mutex<()>,
}

impl Published {
    pub fn new(database: DatabaseFile, base: Base) -> Self {
        Self {
            database,
            overlay: ArcSwap::from_pointee(Overlay::new(base)),
            backlog: Backlog::default(),
            failure: OnceLock::new(),
            checkpoint: Mutex::default(),
        }
    }

    /// Returns a consistent snapshot of the current ledger.
    pub fn overlay(&self) -> arc_swap::Guard<Arc<Overlay>> {
        self.overlay.load()
    }

    /// Publishes one more block.
    pub fn add(&self, layer: &Arc<Layer>) {
        self.overlay.rcu(|overlay| overlay.with(layer));
    }

    /// Returns the ledger's failure, if any (D-11).
    pub fn failure(&self) -> Option<StoreError> {
        self.failure.get().map(|failure| StoreError::Ledger(Arc::clone(failure)))
    }

    /// Returns the first damage that any read of the file has found (D-25).
    pub fn damage(&self) -> Option<StoreError> {
        self.database.damage()
    }

    /// Records a ledger failure. Only the first is kept.
    pub fn fail(&self, error: StoreError) {
        tracing::error!(%error, "the ledger failed");
        let _ = self.failure.set(Arc::new(error));
    }

    /// Returns whether a checkpoint is due.
    pub fn is_due(&self) -> bool {
        let overlay = self.overlay();
        overlay.layers().len() >= CHECKPOINT_LAYERS || overlay.rows() >= CHECKPOINT_ROWS
    }

    /// Writes all published layers to the database, and switches readers to the result.
    pub fn checkpoint(&self) -> Result<(), StoreError> {
        self.checkpoint_rows(usize::MAX)
    }

    /// Like [`checkpoint`](Self::checkpoint), but ends with the layer that brings it to `rows`.
    pub(crate) fn checkpoint_rows(&self, rows: usize) -> Result<(), StoreError> {
        let alone = lock(&self.checkpoint);
        let overlay = self.overlay().oldest(rows);
        if overlay.layers().is_empty() {
            return Ok(());
        }
        self.write(alone, |transaction| {
            checkpoint::write(transaction, overlay.layers())?;
            Undo::write(transaction, &overlay)
        })
    }

    /// Modifies the tables atomically, and switches readers to the result.
    pub fn change(
        &self,
        change: impl FnOnce(&mut SteppedWrite<'_>) -> Result<(), redb::Error>,
    ) -> Result<(), StoreError> {
        self.write(lock(&self.checkpoint), change)
    }

    fn write(
        &self,
        _alone: MutexGuard<'_, ()>,
        change: impl FnOnce(&mut SteppedWrite<'_>) -> Result<(), redb::Error>,
    ) -> Result<(), StoreError> {
        let base = StoreFile::Ledger.tried(|| {
            let mut transaction = SteppedWrite::begin(&self.database)?;
            change(&mut transaction)?;
            transaction.commit()?;
            Base::open(&self.database, Some(&Arc::clone(self.overlay().base())))
        });
        let base = Arc::new(base.map_err(|error| self.database.cause(error))?);
        self.overlay.rcu(|overlay| overlay.rebased(&base));
        Ok(())
    }
}
