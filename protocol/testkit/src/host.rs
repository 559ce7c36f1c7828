//! An engine with an in-memory journal and a clock.

use std::convert::Infallible;
use timecoin_protocol::engine::{Effect, Engine, Input, Journal, Ledger, Record, Time, Turn};
use timecoin_protocol::ledger::Unavailable;

/// One engine with an in-memory journal and a manually set clock.
#[derive(Clone, Debug)]
pub struct Host<L> {
    /// The engine.
    pub engine: Engine<L>,
    /// All records that are durable, in order.
    pub journal: Vec<Record>,
    /// The time of the next turn.
    pub now: Time,
}

impl<L: Ledger> Host<L> {
    /// Returns a host with an empty journal. Call [`start`](Self::start) next.
    pub const fn new(engine: Engine<L>, now: Time) -> Self {
        Self { engine, journal: Vec::new(), now }
    }

    /// Starts the engine.
    ///
    /// # Errors
    /// The ledger failed.
    pub fn start(&mut self) -> Result<Vec<Effect>, Unavailable> {
        let mut turn = self.engine.start(self.now)?;
        self.engine.finish(self.now, &mut turn)?;
        Ok(self.commit(turn))
    }

    /// Restarts after a crash by replaying the journal into `fresh`, an engine at genesis.
    ///
    /// # Errors
    /// The ledger failed.
    pub fn restart(&mut self, fresh: Engine<L>) -> Result<Vec<Effect>, Unavailable> {
        self.engine = fresh;
        self.journal.iter().cloned().try_for_each(|record| self.engine.restore(record))?;
        self.start()
    }

    /// Restarts after the blocks were lost: `fresh`, an engine at genesis, gets the other records
    /// as a history that is ahead (D-16). The journal then holds only what is recorded afterwards.
    ///
    /// # Errors
    /// The ledger failed.
    pub fn restart_without_blocks(&mut self, fresh: Engine<L>) -> Result<Vec<Effect>, Unavailable> {
        let records = std::mem::take(&mut self.journal);
        let heights = crate::select!(records, Record::Block(block) => block.commit.height);
        self.engine = fresh;
        self.engine.await_history(heights.into_iter().max().unwrap_or_default(), records);
        self.start()
    }

    /// Processes inputs in one turn and makes its records durable.
    ///
    /// # Errors
    /// The ledger failed.
    pub fn turn(&mut self, inputs: impl IntoIterator<Item = Input>) -> Result<Vec<Effect>, Unavailable> {
        let turn = self.step(inputs)?;
        Ok(self.commit(turn))
    }

    /// Processes inputs without committing. Dropping the turn simulates a crash before the commit.
    ///
    /// # Errors
    /// The ledger failed.
    pub fn step(&mut self, inputs: impl IntoIterator<Item = Input>) -> Result<Turn, Unavailable> {
        let mut turn = Turn::default();
        inputs.into_iter().try_for_each(|input| self.engine.step(self.now, input, &mut turn))?;
        self.engine.finish(self.now, &mut turn)?;
        Ok(turn)
    }

    /// Compacts the journal: only blocks and live records stay (D-4).
    pub fn compact(&mut self) {
        self.journal.retain(|record| matches!(record, Record::Block(_)));
        self.journal.extend(self.engine.live_records());
    }

    fn commit(&mut self, turn: Turn) -> Vec<Effect> {
        let Ok(effects) = turn.commit(&mut Memory(&mut self.journal));
        effects
    }
}

struct Memory<'a>(&'a mut Vec<Record>);

impl Journal for Memory<'_> {
    type Error = Infallible;

    fn append(&mut self, records: &[Record]) -> Result<(), Infallible> {
        self.0.extend_from_slice(records);
        Ok(())
    }
}
