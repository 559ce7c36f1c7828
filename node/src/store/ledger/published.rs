//! The published ledger and its background checkpoints (`SPEC.md` D-9…D-11).

use super::base::Base;
use super::checkpoint;
use super::layer::Layer;
use super::overlay::Overlay;
use super::undo::Undo;
use crate::bounds::{CHECKPOINT_LAYERS, CHECKPOINT_ROWS, LAYERS_MAX, ROWS_MAX};
use crate::mutex::lock;
use crate::platform::{BEHIND_CONSENSUS, lower_priority};
use crate::store::database::DatabaseFile;
use crate::store::database::durable_write;
use crate::store::{StoreError, StoreFile};
use arc_swap::ArcSwap;
use redb::WriteTransaction;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::JoinHandle;

/// A command for the checkpoint thread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Order {
    #[default]
    Idle,
    Checkpoint,
    Stop,
}

/// The published overlay, shared by the driver, the readers and the checkpoint thread.
#[derive(Debug)]
pub struct Published {
    pub(in crate::store) database: DatabaseFile,
    overlay: ArcSwap<Overlay>,
    order: Mutex<Order>,
    changed: Condvar,
    failure: OnceLock<Arc<StoreError>>,
    /// Serializes checkpoints.
    checkpoint: Mutex<()>,
}

impl Published {
    pub fn new(database: DatabaseFile, base: Base) -> Self {
        Self {
            database,
            overlay: ArcSwap::from_pointee(Overlay::new(base)),
            order: Mutex::default(),
            changed: Condvar::new(),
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

    /// Returns whether the writer must wait for the checkpoint (D-10).
    fn is_full(&self) -> bool {
        let overlay = self.overlay();
        overlay.layers().len() >= LAYERS_MAX || overlay.rows() >= ROWS_MAX
    }

    /// Writes all published layers to the database, and switches readers to the result.
    pub fn checkpoint(&self) -> Result<(), StoreError> {
        let alone = lock(&self.checkpoint);
        let overlay = self.overlay.load_full();
        if overlay.layers().is_empty() {
            return Ok(());
        }
        self.write(alone, |transaction| {
            checkpoint::write(transaction, overlay.layers())?;
            Undo::write(transaction, &overlay)
        })
    }

    /// Modifies the tables in one transaction, and switches readers to the result.
    pub fn change(&self, change: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>) -> Result<(), StoreError> {
        self.write(lock(&self.checkpoint), change)
    }

    fn write(
        &self,
        _alone: MutexGuard<'_, ()>,
        change: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>,
    ) -> Result<(), StoreError> {
        let base = StoreFile::Ledger.tried(|| {
            let transaction = durable_write(&self.database)?;
            change(&transaction)?;
            transaction.commit()?;
            Base::open(&self.database)
        });
        let base = Arc::new(base.map_err(|error| self.database.cause(error))?);
        self.overlay.rcu(|overlay| overlay.rebased(&base));
        Ok(())
    }

    /// Requests a checkpoint, and blocks while the backlog exceeds its limit (D-10).
    fn request(&self) -> Result<(), StoreError> {
        let mut order = lock(&self.order);
        *order = Order::Checkpoint;
        self.changed.notify_all();
        while self.is_full() && self.failure.get().is_none() {
            order = self.changed.wait(order).unwrap_or_else(PoisonError::into_inner);
        }
        drop(order);
        self.failure().map_or(Ok(()), Err)
    }

    /// The body of the checkpoint thread: ends when told to, or when a checkpoint fails.
    fn serve(&self) {
        let _ended = Ended(self);
        lower_priority(BEHIND_CONSENSUS);
        loop {
            let mut order = lock(&self.order);
            while *order == Order::Idle {
                order = self.changed.wait(order).unwrap_or_else(PoisonError::into_inner);
            }
            if *order == Order::Stop {
                return;
            }
            *order = Order::Idle;
            drop(order);
            // Requests made during the last checkpoint were mostly served by it.
            let outcome = if self.is_due() { self.checkpoint() } else { Ok(()) };
            // Hold the lock to avoid a lost wakeup.
            let _order = lock(&self.order);
            if let Err(error) = outcome {
                self.fail(error);
            }
            self.changed.notify_all();
            if self.failure.get().is_some() {
                return;
            }
        }
    }
}

/// Notifies the driver if the thread panics, so that it does not wait forever.
struct Ended<'a>(&'a Published);

impl Drop for Ended<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let _order = lock(&self.0.order);
            let _ = self.0.failure.set(Arc::new(StoreFile::Ledger.corrupt("a checkpoint panicked")));
            self.0.changed.notify_all();
        }
    }
}

/// The thread on which checkpoints run.
#[derive(Debug)]
pub enum Checkpoints {
    /// A background thread.
    Background(CheckpointThread),
    /// The driver's thread, which keeps simulations deterministic.
    Inline,
}

impl Checkpoints {
    /// Runs or requests a checkpoint if one is due.
    pub fn run(&self, published: &Published) -> Result<(), StoreError> {
        if let Some(failure) = published.failure() {
            return Err(failure);
        }
        match self {
            _ if !published.is_due() => Ok(()),
            Self::Background(thread) => thread.published.request(),
            Self::Inline => published.checkpoint(),
        }
    }
}

/// The checkpoint thread. Dropping this stops it after the current checkpoint.
#[derive(Debug)]
pub struct CheckpointThread {
    published: Arc<Published>,
    thread: Option<JoinHandle<()>>,
}

impl CheckpointThread {
    pub fn start(published: &Arc<Published>) -> std::io::Result<Self> {
        let shared = Arc::clone(published);
        let thread = std::thread::Builder::new().name("checkpoint".to_owned()).spawn(move || shared.serve())?;
        Ok(Self { published: Arc::clone(published), thread: Some(thread) })
    }
}

impl Drop for CheckpointThread {
    fn drop(&mut self) {
        *lock(&self.published.order) = Order::Stop;
        self.published.changed.notify_all();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
