//! The engine and its storage, run turn by turn (`SPEC.md` D-1). No clock and no channel here: a
//! simulation runs the same code in virtual time.

use crate::bounds::{COMPACT_BLOCKS, COMPACT_BYTES};
use crate::store::{JournalFile, LedgerStore, StoreError, SyncTimes};
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::{Effect, Engine, Input, Record, Time, Turn};
use timecoin_protocol::ledger::Unavailable;

/// Why consensus cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum TurnError {
    /// The journal or the ledger failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The ledger does not fit the journal, or a block that a quorum decided (D-11).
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
    /// Size of the log after the last compaction, in bytes; 0 since a start, so that the whole log counts as added.
    compacted_bytes: u64,
    /// Height at the last compaction.
    compacted_at: u64,
}

impl Consensus {
    /// Brings `engine` to where the journal's `records` left it.
    ///
    /// # Errors
    /// Storage failed.
    pub fn restore(
        mut engine: Engine<LedgerStore>,
        journal: JournalFile,
        records: Vec<Record>,
    ) -> Result<Self, TurnError> {
        for record in records {
            engine.restore(record).map_err(|error| reason(&engine, error))?;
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

    /// Corrects the date; see [`Engine::set_date_offset`].
    pub(crate) fn set_date_offset(&mut self, now: Time, offset_ms: i64) {
        self.engine.set_date_offset(now, offset_ms);
    }

    /// The first turn, after which the node takes part.
    ///
    /// # Errors
    /// Storage failed; nothing leaves, and the node must stop.
    pub fn start(&mut self, now: Time) -> Result<Vec<Effect>, TurnError> {
        let turn = self.engine.start(now).map_err(|error| reason(&self.engine, error))?;
        self.end(now, turn)
    }

    /// One turn: all inputs, one commit, and then the effects.
    ///
    /// # Errors
    /// Storage failed; nothing leaves, and the node must stop.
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
        // Readers see a block before anybody is told of it.
        self.engine.ledger_mut().publish()?;
        self.compact_if_due()?;
        Ok(effects)
    }

    /// D-4: the log keeps what a restart needs, and no more than a bounded rest.
    fn compact_if_due(&mut self) -> Result<(), StoreError> {
        let (bytes, blocks) = self.since_compaction();
        if blocks >= COMPACT_BLOCKS || bytes >= COMPACT_BYTES {
            self.compact()?;
        }
        Ok(())
    }

    /// Drops from the log what a restart would not need (D-4). Turns do it when it is due; whoever
    /// calls it by hand moves the moment, and changes nothing else.
    ///
    /// # Errors
    /// Storage failed; the log is as it was, and the node must stop.
    pub fn compact(&mut self) -> Result<(), StoreError> {
        let live = self.engine.live_records();
        self.journal.compact(&live)?;
        self.compacted_at = self.engine.chain_state().height.0;
        self.compacted_bytes = self.journal.bytes();
        Ok(())
    }

    /// Bytes and blocks that turns have added to the log since it was compacted, or the whole log since a start: below
    /// [`COMPACT_BYTES`] and [`COMPACT_BLOCKS`] after each turn (D-4).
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

    /// Leaves as little as possible to the next start. Nothing is lost if it fails.
    ///
    /// # Errors
    /// Storage failed.
    pub fn close(mut self) -> Result<(), StoreError> {
        self.compact()?;
        self.checkpoint()
    }

    /// Returns how long it takes until what a turn changed is on the disk.
    #[must_use]
    pub fn syncs(&self) -> Arc<SyncTimes> {
        self.journal.syncs()
    }

    /// The engine, to read.
    #[must_use]
    pub const fn engine(&self) -> &Engine<LedgerStore> {
        &self.engine
    }
}
