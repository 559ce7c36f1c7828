//! Runs the engine and its storage turn by turn (`SPEC.md` D-1). Uses no clock or channel, so
//! simulations can run the same code in virtual time.

use crate::bounds::{COMPACT_BLOCKS, COMPACT_BYTES};
use crate::store::{JournalFile, LedgerStore, StoreError, SyncTimes};
use std::collections::BTreeMap;
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::{Effect, Engine, Input, Record, RequestId, Time, Turn};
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

/// Returns why an engine could not read the ledger.
fn reason(engine: &Engine<LedgerStore>, unavailable: Unavailable) -> TurnError {
    engine.ledger().failure().map_or(TurnError::Ledger(unavailable), TurnError::Store)
}

/// One node's consensus, with its storage.
#[derive(Debug)]
pub struct Consensus {
    engine: Engine<LedgerStore>,
    journal: JournalFile,
    /// Size of the log after the last compaction, in bytes. Zero after startup, so that the whole
    /// log counts as new.
    compacted_bytes: u64,
    /// Height at the last compaction.
    compacted_at: u64,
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
        let compacted_at = engine.chain_state().height.0;
        Ok(Self { engine, journal, compacted_bytes: 0, compacted_at })
    }

    /// Judges the block at which the last run held (N-24). Call it before [`start`](Self::start).
    ///
    /// # Errors
    /// Storage failed.
    pub fn restore_hold(&mut self, block: Arc<CommittedBlock>) -> Result<(), TurnError> {
        self.engine.restore_hold(block).map_err(|error| reason(&self.engine, error))
    }

    /// Admits a payment that the last run saved (P-7). Call it before [`start`](Self::start).
    pub(super) fn restore_local_payment(&mut self, payment: Verified<Transaction>) -> Result<(), TurnError> {
        self.engine.restore_local_payment(payment).map_err(|error| reason(&self.engine, error))
    }

    /// Sets the latest rule set that each validator claims to know (U-4).
    pub fn set_ready(&mut self, ready: BTreeMap<PublicKey, RuleSet>) {
        self.engine.set_ready(ready);
    }

    /// Corrects the date; see [`Engine::set_date_offset`].
    pub fn set_date_offset(&mut self, now: Time, offset_ms: i64) {
        self.engine.set_date_offset(now, offset_ms);
    }

    /// Notes that an answer is arriving; see [`Engine::note_progress`].
    pub(super) fn note_progress(&mut self, now: Time, id: RequestId) {
        self.engine.note_progress(now, id);
    }

    /// Runs the first turn.
    ///
    /// # Errors
    /// Storage failed. No effects are released, and the node must stop.
    pub fn start(&mut self, now: Time) -> Result<Vec<Effect>, TurnError> {
        let turn = self.engine.start(now).map_err(|error| reason(&self.engine, error))?;
        self.end(now, turn)
    }

    /// Runs one turn: processes all inputs, commits once, and returns the effects.
    ///
    /// # Errors
    /// Storage failed. No effects are released, and the node must stop.
    pub fn turn(&mut self, now: Time, inputs: impl IntoIterator<Item = Input>) -> Result<Vec<Effect>, TurnError> {
        let mut turn = Turn::default();
        for input in inputs {
            self.engine.step(now, input, &mut turn).map_err(|error| reason(&self.engine, error))?;
        }
        self.end(now, turn)
    }

    fn end(&mut self, now: Time, mut turn: Turn) -> Result<Vec<Effect>, TurnError> {
        self.engine.finish(now, &mut turn).map_err(|error| reason(&self.engine, error))?;
        let effects = turn.commit(&mut self.journal)?;
        // Publish blocks before the events that mention them.
        self.engine.ledger_mut().publish()?;
        self.compact_if_due()?;
        Ok(effects)
    }

    /// Compacts the log once it has grown enough (D-4).
    fn compact_if_due(&mut self) -> Result<(), StoreError> {
        let (bytes, blocks) = self.since_compaction();
        if blocks >= COMPACT_BLOCKS || bytes >= COMPACT_BYTES {
            self.compact()?;
        }
        Ok(())
    }

    /// Drops the records that a restart does not need (D-4). Turns do this automatically; calling
    /// it directly only changes the timing.
    ///
    /// # Errors
    /// Storage failed; the log is as it was, and the node must stop.
    pub fn compact(&mut self) -> Result<(), StoreError> {
        // A vote history that is ahead of the chain stays untouched (D-16).
        if self.engine.awaited_tip().is_none() {
            self.journal.compact(&self.engine.live_records())?;
        }
        self.compacted_at = self.engine.chain_state().height.0;
        self.compacted_bytes = self.journal.bytes();
        Ok(())
    }

    /// Returns the bytes and blocks added to the log since compaction; after startup, the whole log
    /// counts. They are below [`COMPACT_BYTES`] and [`COMPACT_BLOCKS`] after every turn (D-4).
    #[must_use]
    pub fn since_compaction(&self) -> (u64, u64) {
        let bytes = self.journal.bytes().saturating_sub(self.compacted_bytes);
        (bytes, self.engine.chain_state().height.0.saturating_sub(self.compacted_at))
    }

    /// Moves all blocks in memory into the ledger's file (D-9). A node does it in the background;
    /// a simulation decides when.
    ///
    /// # Errors
    /// Storage failed; nothing is lost, and the node must stop (D-11).
    pub fn checkpoint(&mut self) -> Result<(), StoreError> {
        self.engine.ledger_mut().checkpoint()
    }

    /// Closes the storage, minimizing the work of the next start. Nothing is lost if this fails.
    ///
    /// # Errors
    /// Storage failed.
    pub fn close(mut self) -> Result<(), StoreError> {
        self.compact()?;
        self.checkpoint()
    }

    /// Returns the statistics of journal sync times.
    #[must_use]
    pub fn syncs(&self) -> Arc<SyncTimes> {
        self.journal.syncs()
    }

    /// Returns the engine.
    #[must_use]
    pub const fn engine(&self) -> &Engine<LedgerStore> {
        &self.engine
    }
}
