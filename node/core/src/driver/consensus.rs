//! Restores the engine and its storage, and runs them turn by turn on one thread (`SPEC.md` D-1).

use super::stages::{self, Decider, PendingTurns, Writer, reason};
#[cfg(doc)]
use crate::bounds::{COMPACT_BLOCKS, COMPACT_BYTES};
use crate::store::{JournalFile, LedgerStore, StoreError, SyncTimes};
use std::collections::BTreeMap;
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::{Effect, Engine, Input, Record, Time};
use timecoin_protocol::keys::{PublicKey, Verified};
use timecoin_protocol::ledger::Unavailable;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::Transaction;

/// A fatal consensus error.
#[derive(Debug, thiserror::Error)]
pub enum TurnError {
    /// The journal or the ledger failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The ledger contradicts the journal or a decided block (D-11).
    #[error("ledger.redb is damaged (it does not fit the blocks); check the disk, then run `timed db repair`")]
    Ledger(#[from] Unavailable),
}

/// One node's consensus, with its storage.
#[derive(Debug)]
pub struct Consensus {
    decider: Decider,
    writer: Writer,
}

impl Consensus {
    /// Restores `engine` by replaying the journal's `records`.
    ///
    /// # Errors
    /// Storage failed.
    pub fn restore(
        mut engine: Engine<LedgerStore>,
        mut journal: JournalFile,
        records: Vec<Record>,
    ) -> Result<Self, TurnError> {
        for record in records {
            engine.restore(record).map_err(|error| reason(&engine, error))?;
        }
        if let Some((tip, records)) = journal.take_ahead() {
            engine.await_history(tip, records);
        }
        engine.ledger_mut().publish()?;
        let (decider, writer) = stages::new(engine, journal);
        Ok(Self { decider, writer })
    }

    /// Returns the two stages, which can then run at the same time.
    #[doc(hidden)]
    #[must_use]
    pub fn into_stages(self) -> (Decider, Writer) {
        (self.decider, self.writer)
    }

    /// Validates the block at which the last run held (N-24). Call it before [`start`](Self::start).
    ///
    /// # Errors
    /// Storage failed.
    pub(crate) fn restore_hold(&mut self, block: Arc<CommittedBlock>) -> Result<(), TurnError> {
        self.decider.engine.restore_hold(block).map_err(|error| reason(&self.decider.engine, error))
    }

    /// Admits a payment that the last run saved (P-7). Call it before [`start`](Self::start).
    pub(super) fn restore_local_payment(&mut self, payment: Verified<Transaction>) -> Result<(), TurnError> {
        self.decider.engine.restore_local_payment(payment).map_err(|error| reason(&self.decider.engine, error))
    }

    /// Sets the latest rule set that each validator claims to know (U-4).
    pub fn set_ready(&mut self, ready: BTreeMap<PublicKey, RuleSet>) {
        self.decider.engine.set_ready(ready);
    }

    /// Corrects the date; see [`Engine::set_date_offset`].
    pub fn set_date_offset(&mut self, now: Time, offset_ms: i64) {
        self.decider.engine.set_date_offset(now, offset_ms);
    }

    /// Runs the first turn.
    ///
    /// # Errors
    /// Storage failed. No effects are released, and the node must stop.
    pub fn start(&mut self, now: Time) -> Result<Vec<Effect>, TurnError> {
        let pending = self.decider.start(now)?;
        self.end(pending)
    }

    /// Runs one turn: processes all inputs, commits once, and returns the effects.
    ///
    /// # Errors
    /// Storage failed. No effects are released, and the node must stop.
    pub fn turn(&mut self, now: Time, inputs: impl IntoIterator<Item = Input>) -> Result<Vec<Effect>, TurnError> {
        let pending = self.decider.turn(now, inputs)?;
        self.end(pending)
    }

    fn end(&mut self, pending: PendingTurns) -> Result<Vec<Effect>, TurnError> {
        let (effects, _) = self.writer.commit(pending)?;
        if self.decider.is_compaction_due() {
            self.compact()?;
        }
        Ok(effects)
    }

    /// Drops the records that a restart does not need (D-4). Turns do this automatically; calling
    /// it directly only changes the timing.
    ///
    /// # Errors
    /// Storage failed; the log is as it was, and the node must stop.
    pub fn compact(&mut self) -> Result<(), StoreError> {
        self.writer.commit(self.decider.compaction::<()>()).map(drop)
    }

    /// Returns the bytes and blocks added to the log since compaction; after startup, the whole log
    /// counts. They are below [`COMPACT_BYTES`] and [`COMPACT_BLOCKS`] after every turn (D-4).
    #[must_use]
    pub fn since_compaction(&self) -> (u64, u64) {
        self.decider.since_compaction()
    }

    /// Moves all blocks in memory into the ledger's file (D-9). A node does it in the background;
    /// a simulation decides when.
    ///
    /// # Errors
    /// Storage failed; nothing is lost, and the node must stop (D-11).
    pub fn checkpoint(&mut self) -> Result<(), StoreError> {
        self.decider.engine.ledger_mut().checkpoint()
    }

    /// Closes the storage, minimizing the work of the next start. Nothing is lost if this fails.
    ///
    /// # Errors
    /// Storage failed.
    pub fn close(self) -> Result<(), StoreError> {
        self.decider.close(self.writer)
    }

    /// Returns the statistics of journal sync times.
    #[must_use]
    pub fn syncs(&self) -> Arc<SyncTimes> {
        self.writer.journal.syncs()
    }

    /// Returns the engine.
    #[must_use]
    pub const fn engine(&self) -> &Engine<LedgerStore> {
        &self.decider.engine
    }
}
