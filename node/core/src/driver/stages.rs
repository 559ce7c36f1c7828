//! The two stages of consensus: the decider runs turns, and the writer persists and releases them (`SPEC.md` D-1).
//!
//! Neither uses a clock or a channel. The driver gives each a thread, and `testnet sim` runs them in
//! virtual time. They are public only for that, and no part of the library's API.

use super::consensus::TurnError;
use crate::bounds::{COMPACT_BLOCKS, COMPACT_BYTES};
use crate::store::{Changes, FrozenLedger, JournalFile, LedgerPublisher, LedgerStore, StoreError};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use timecoin_protocol::engine::{BlockJob, Effect, Engine, Executed, Input, Record, Time, Turn};
use timecoin_protocol::ledger::Unavailable;

/// Maximum number of turns that wait for the writer, or share a sync. Then the decider waits, which is the
/// backpressure of a slow disk.
pub const PENDING_TURNS_MAX: usize = 32;

/// Consecutive turns that are not durable yet. `N` is a note of the caller that rests on them.
#[derive(Debug)]
#[must_use = "only the writer releases a turn's messages"]
pub struct PendingTurns<N = ()> {
    turn: Turn,
    blocks: Vec<Arc<Changes>>,
    /// The records that replace the log after these turns (D-4).
    live: Option<Vec<Record>>,
    notes: Vec<N>,
}

impl<N> PendingTurns<N> {
    /// Returns whether the writer would do nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.turn.is_empty() && self.live.is_none() && self.notes.is_empty()
    }

    pub(super) const fn has_blocks(&self) -> bool {
        !self.blocks.is_empty()
    }

    pub(super) fn admissions(&self) -> usize {
        self.turn.admissions()
    }

    /// Adds notes, which are released with the effects.
    pub(super) fn attach(&mut self, notes: impl IntoIterator<Item = N>) {
        self.notes.extend(notes);
    }

    /// Takes as many of the next turns as can share a sync with this one (D-2).
    pub fn grouped(mut self, waiting: impl Iterator<Item = Self>) -> Self {
        let mut waiting = waiting.take(PENDING_TURNS_MAX - 1);
        // Add no more turns after one that compacts the log (`live` is set). Compaction replaces the log with the
        // records as of that turn, so the records of later turns in the same write would be lost.
        while self.live.is_none()
            && let Some(next) = waiting.next()
        {
            self.turn.append(next.turn);
            self.blocks.extend(next.blocks);
            self.notes.extend(next.notes);
            self.live = next.live;
        }
        self
    }
}

/// The engine, which builds on its decisions before they are durable.
#[derive(Debug)]
pub struct Decider {
    /// The engine. Its steps must go through [`turn`](Self::turn).
    pub engine: Engine<LedgerStore>,
    /// Height at the last compaction.
    compacted_at: u64,
    /// Bytes that the writer has added to the log since then. After a start, the whole log counts.
    log_growth: Arc<AtomicU64>,
}

/// The journal, and the publisher of its blocks.
#[derive(Debug)]
pub struct Writer {
    ledger: Arc<LedgerPublisher>,
    pub(super) journal: JournalFile,
    log_growth: Arc<AtomicU64>,
}

/// Creates both stages for an engine that has replayed `journal`.
pub(super) fn new(engine: Engine<LedgerStore>, journal: JournalFile) -> (Decider, Writer) {
    let log_growth = Arc::new(AtomicU64::new(journal.bytes()));
    let writer = Writer { ledger: engine.ledger().publisher(), journal, log_growth: Arc::clone(&log_growth) };
    (Decider { compacted_at: engine.chain_state().height.0, engine, log_growth }, writer)
}

/// Returns why an engine could not read the ledger.
pub(super) fn reason(engine: &Engine<LedgerStore>, unavailable: Unavailable) -> TurnError {
    engine.ledger().failure().map_or(TurnError::Ledger(unavailable), TurnError::Store)
}

/// A block to build or validate, with its ledger.
#[derive(Debug)]
pub struct Execution(BlockJob, FrozenLedger);

impl Execution {
    /// Executes the block, for [`Decider::finish`].
    ///
    /// # Errors
    /// The ledger failed.
    pub fn run(self) -> Result<Executed, Unavailable> {
        self.0.run(&self.1)
    }
}

impl Decider {
    /// Runs the first turn.
    pub(super) fn start<N>(&mut self, now: Time) -> Result<PendingTurns<N>, TurnError> {
        let turn = self.engine.start(now).map_err(|error| reason(&self.engine, error))?;
        self.end_turn(now, turn)
    }

    /// Runs one turn.
    ///
    /// # Errors
    /// The ledger failed, and the node must stop.
    pub fn turn<N>(
        &mut self,
        now: Time,
        inputs: impl IntoIterator<Item = Input>,
    ) -> Result<PendingTurns<N>, TurnError> {
        let mut turn = Turn::default();
        for input in inputs {
            self.engine.step(now, input, &mut turn).map_err(|error| reason(&self.engine, error))?;
        }
        self.end_turn(now, turn)
    }

    fn end_turn<N>(&mut self, now: Time, mut turn: Turn) -> Result<PendingTurns<N>, TurnError> {
        self.engine.finish(now, &mut turn).map_err(|error| reason(&self.engine, error))?;
        let live = if self.is_compaction_due() { self.compaction::<N>().live } else { None };
        Ok(PendingTurns { turn, blocks: self.engine.ledger_mut().take_new(), live, notes: Vec::new() })
    }

    /// Takes the block that the last turn left to another thread.
    pub fn take_execution(&mut self) -> Option<Execution> {
        Some(Execution(self.engine.take_block_job()?, self.engine.ledger().frozen()))
    }

    /// Accepts the result of an [`Execution`], and returns the input that continues with it.
    ///
    /// # Errors
    /// The ledger failed, and the node must stop.
    pub fn finish(&mut self, result: Result<Executed, Unavailable>) -> Result<Input, TurnError> {
        self.engine.finish_block_job(result.map_err(|error| reason(&self.engine, error))?);
        Ok(Input::Wake)
    }

    pub(super) fn is_compaction_due(&self) -> bool {
        let (bytes, blocks) = self.since_compaction();
        blocks >= COMPACT_BLOCKS || bytes >= COMPACT_BYTES
    }

    /// Returns an empty turn that compacts the log (D-4).
    pub fn compaction<N>(&mut self) -> PendingTurns<N> {
        self.compacted_at = self.engine.chain_state().height.0;
        self.log_growth.store(0, Ordering::Relaxed);
        // Skip the compaction while the journal is ahead of the stored blocks (`awaited_tip` is set), as it is after
        // old blocks were restored. The engine has not replayed the journal yet, and so lacks this validator's votes.
        // Replacing the journal with the engine's records would erase them (D-16).
        let live = self.engine.awaited_tip().is_none().then(|| self.engine.live_records());
        PendingTurns { turn: Turn::default(), blocks: Vec::new(), live, notes: Vec::new() }
    }

    /// Returns the bytes and blocks added to the log since compaction.
    #[must_use]
    pub fn since_compaction(&self) -> (u64, u64) {
        (self.log_growth.load(Ordering::Relaxed), self.engine.chain_state().height.0.saturating_sub(self.compacted_at))
    }

    /// Closes the storage once `writer` has written all turns, minimizing the work of the next start.
    ///
    /// # Errors
    /// Storage failed; nothing is lost.
    pub fn close(mut self, mut writer: Writer) -> Result<(), StoreError> {
        writer.commit(self.compaction::<()>())?;
        self.engine.ledger().close()
    }
}

impl Writer {
    /// Makes the next turns durable with one entry, and returns their effects and notes. Effects
    /// that do not rest on the entry go to `early` before it is written.
    ///
    /// # Errors
    /// Storage failed. The other effects are gone, and the node must stop.
    pub fn write<N>(
        &mut self,
        mut pending: PendingTurns<N>,
        early: impl FnOnce(Vec<Effect>),
    ) -> Result<(Vec<Effect>, Vec<N>), StoreError> {
        early(pending.turn.take_independent());
        self.commit(pending)
    }

    /// Like [`write`](Self::write), but all effects wait.
    pub(super) fn commit<N>(&mut self, pending: PendingTurns<N>) -> Result<(Vec<Effect>, Vec<N>), StoreError> {
        let before = self.journal.bytes();
        let effects = pending.turn.commit(&mut self.journal)?;
        // Make the blocks readable before returning the effects, so that a reader who gets a block's event can find it.
        self.ledger.publish(pending.blocks)?;
        if let Some(live) = pending.live {
            self.journal.compact(&live)?;
            self.log_growth.store(0, Ordering::Relaxed);
        } else {
            self.log_growth.fetch_add(self.journal.bytes().saturating_sub(before), Ordering::Relaxed);
        }
        Ok((effects, pending.notes))
    }
}
