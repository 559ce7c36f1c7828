//! A simulated node: real consensus and storage, with a simulated disk, a clock and an inbox.

mod keyless;

use super::disk::{Backup, Disk};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use timecoin_core::driver::consensus::{Consensus, TurnError};
use timecoin_core::driver::stages::{Decider, Execution, PENDING_TURNS_MAX, PendingTurns, Writer};
use timecoin_core::store::{ChainReader, LedgerStore, Opened, Store, StoreError, create_history_on};
use timecoin_protocol::block::{BlockPhase, CommittedBlock};
use timecoin_protocol::bounds::REQUEST_BLOCKS_MAX;
use timecoin_protocol::engine::{Config, Effect, Engine, Input, Past, Record, Signing, Time, Tuning};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::receipt::{Receipt, ReceiptNetwork, ReceiptProof};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::OutPoint;
use timecoin_protocol::trust::TrustedSet;
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::BlocksRequest;

/// A clock that is ahead and runs too fast.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LocalClock {
    pub started: Time,
    pub ahead_us: u64,
    pub drift_ppm: u64,
}

impl LocalClock {
    /// Converts world time to local time.
    pub fn shows(&self, world: Time) -> Time {
        let since = world.micros_since(self.started);
        Time(world.0 + self.ahead_us + since * self.drift_ppm / 1_000_000)
    }

    /// Returns the earliest world time at which the clock shows at least `local`.
    pub fn reaches(&self, local: Time) -> Time {
        let since = local.0.saturating_sub(self.started.0 + self.ahead_us);
        let mut world = Time(self.started.0 + since * 1_000_000 / (1_000_000 + self.drift_ppm));
        while self.shows(world) < local {
            world.0 += 1;
        }
        world
    }
}

/// The state that a node read from its journal at startup.
#[derive(Debug, Default)]
pub(super) struct History {
    pub epoch: Epoch,
    pub height: Height,
    pub locks: BTreeMap<(Epoch, OutPoint), Txid>,
    pub block_votes: BTreeSet<(Height, Round, BlockPhase, Option<BlockHash>)>,
    /// Whether the log or ledger differs from what the previous clean stop left.
    pub lacks_what_was_left: bool,
}

impl History {
    /// Returns the state of an engine that has replayed its history.
    pub fn of(engine: &Engine<LedgerStore>) -> Self {
        let state = engine.chain_state();
        let mut history = Self { epoch: state.epoch, height: state.height, ..Self::default() };
        engine.live_records().iter().for_each(|record| history.note(record));
        history
    }

    fn note(&mut self, record: &Record) {
        match record {
            Record::Locked { epoch, locks } => {
                let locks = locks.iter().map(|(outpoint, txid)| ((*epoch, *outpoint), *txid));
                self.locks.extend(locks);
            }
            Record::BlockVote(vote, _) => {
                self.block_votes.insert((vote.height, vote.round, vote.phase, vote.block));
            }
            _ => {}
        }
    }
}

/// A running process.
#[derive(Debug)]
struct Life {
    decider: Decider,
    /// The turns that wait for the writer.
    pending: VecDeque<PendingTurns>,
    writer: Writer,
    /// The blocks that wait for the executor.
    executions: VecDeque<Execution>,
    reader: Arc<ChainReader>,
}

/// A node's identity, disk, and process if it is running.
#[derive(Debug)]
pub(super) struct Node {
    config: Config,
    pub disk: Disk,
    life: Option<Life>,
    pub clock: LocalClock,
    /// Number of starts, which identifies the current process.
    pub starts: u64,
    /// Duration of a sync, in microseconds.
    pub sync_us: u64,
    /// Inputs for the next turn.
    pub inbox: VecDeque<Input>,
    /// Time of the next turn.
    pub turn_at: Option<Time>,
    /// End of its last turn.
    pub busy_until: Time,
    /// Whether its writer waits for the disk.
    pub is_writing: bool,
    /// Whether the power fails when several turns wait for the writer.
    pub fails_in_flight: bool,
    /// Number of transactions from which the executor takes a block.
    pub executor_transactions_min: usize,
    /// Number of effects that its next turn releases before it crashes.
    pub dies_after: Option<usize>,
    /// Whether its history was lost or rolled back, so that it may have forgotten votes.
    pub is_set_back: bool,
    /// Whether its blocks were ever lost or rolled back.
    pub has_lost_blocks: bool,
    /// The files from before its data directory was lost.
    pub unmounted_data: Option<Box<Backup>>,
    /// The files from before its vote history was left behind, until its key signs again.
    pub real_history: Option<Box<Backup>>,
    /// The result of its operator's last `timed db backup`.
    pub last_backup: Option<Box<Backup>>,
    /// The last block that it has ever stored without its key.
    pub followed_to: Height,
    /// Its date minus its clock, in milliseconds.
    date_offset_ms: i64,
    /// Whether it has lost files that are not yet recreated.
    pub is_bare: bool,
    /// Whether it treats every history as complete.
    pub believes_all: bool,
    /// Whether it reported that signing is disabled.
    pub is_silent: bool,
    /// Number of other nodes.
    pub peers: usize,
    /// The records left by a clean stop, kept until the next start.
    left: Option<Vec<Record>>,
    tidied_at: u64,
    tidied: u64,
}

/// Storage maintenance done after a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tidied {
    Nothing,
    Log,
    Ledger,
}

impl Node {
    pub fn new(genesis: Arc<Genesis>, key: SecretKey, seed: [u8; 32]) -> Self {
        let disk = Disk::default();
        // A new key comes with a complete history (D-16).
        let founded = create_history_on(disk.files().journal, key.public()).is_ok();
        assert!(founded, "the disk is new");
        let config = Config { genesis, key: Some(key), tuning: Tuning::default(), past: Past::default(), seed };
        Self {
            config,
            disk,
            life: None,
            clock: LocalClock::default(),
            starts: 0,
            sync_us: 0,
            inbox: VecDeque::new(),
            turn_at: None,
            busy_until: Time(0),
            is_writing: false,
            fails_in_flight: false,
            executor_transactions_min: usize::MAX,
            dies_after: None,
            is_set_back: false,
            has_lost_blocks: false,
            unmounted_data: None,
            real_history: None,
            last_backup: None,
            followed_to: Height(0),
            date_offset_ms: 0,
            is_bare: false,
            believes_all: false,
            is_silent: false,
            peers: 0,
            left: None,
            tidied_at: 0,
            tidied: 0,
        }
    }

    /// Returns the latest rule set of the installed program.
    pub const fn program(&self) -> RuleSet {
        self.config.tuning.rules_max
    }

    /// Installs a program for the next start.
    pub const fn install(&mut self, rules_max: RuleSet) {
        self.config.tuning.rules_max = rules_max;
    }

    /// Limits the pool from the next start on.
    pub const fn limit_pool(&mut self, transactions_max: usize) {
        self.config.tuning.pool_transactions_max = transactions_max;
    }

    /// Sets the date of the machine, also for later starts.
    pub fn set_date_offset(&mut self, now: Time, offset_ms: i64) {
        self.date_offset_ms = offset_ms;
        if let Some(life) = &mut self.life {
            life.decider.engine.set_date_offset(self.clock.shows(now), offset_ms);
        }
    }

    /// Returns the tip of its vote history, while that is ahead of its chain (D-16).
    pub fn awaited_tip(&self) -> Option<Height> {
        self.engine()?.awaited_tip()
    }

    /// Passes on the rule sets that the validators list.
    pub fn set_ready(&mut self, ready: BTreeMap<PublicKey, RuleSet>) {
        if let Some(life) = &mut self.life {
            life.decider.engine.set_ready(ready);
        }
    }

    pub const fn is_up(&self) -> bool {
        self.life.is_some()
    }

    pub fn key(&self) -> Option<&SecretKey> {
        self.config.key.as_ref()
    }

    /// Returns the bytes and blocks added to the log since compaction.
    pub fn since_compaction(&self) -> (u64, u64) {
        self.life.as_ref().map(|life| life.decider.since_compaction()).unwrap_or_default()
    }

    /// Returns the number of cached blocks.
    pub fn blocks_cached(&self) -> usize {
        self.life.as_ref().map_or(0, |life| life.reader.blocks_cached())
    }

    /// Kills the process. None of its further writes reach the disk.
    pub fn kill(&mut self) {
        self.disk.detach();
        self.life = None;
        self.inbox.clear();
        (self.turn_at, self.dies_after) = (None, None);
    }

    /// Stops the process cleanly, as `timed` does.
    pub fn stop(&mut self) -> Result<(), StoreError> {
        let Some(Life { decider, pending, mut writer, reader, .. }) = self.life.take() else { return Ok(()) };
        let live = decider.engine.awaited_tip().is_none().then(|| decider.engine.live_records());
        pending.into_iter().try_for_each(|turn| writer.write(turn, drop).map(drop))?;
        decider.close(writer)?;
        drop(reader);
        self.left = live;
        self.kill();
        Ok(())
    }

    /// Notes that its files change while it is down, so that the next start may find other records.
    pub fn forget_clean_stop(&mut self) {
        self.left = None;
    }

    /// Starts the process from the disk, as `timed` does.
    pub fn start(&mut self, now: Time) -> Result<(Vec<Effect>, History), TurnError> {
        self.starts += 1;
        let mut config = self.config.clone();
        for (byte, mixed) in config.seed.iter_mut().zip(self.starts.to_le_bytes()) {
            *byte ^= mixed;
        }
        let owner = config.key.as_ref().map(SecretKey::public);
        let files = self.disk.files();
        let Opened { journal, ledger, reader, state, last_commit, records, past } =
            Store::open_on(files.clone(), Some(Box::new(files.blocks)), &config.genesis, owner)?;
        config.past = if self.believes_all { Past::default() } else { past };
        let left = self.left.take();
        let lacks_what_was_left = left.is_some_and(|left| left != records);
        let mut history = History { lacks_what_was_left, ..History::default() };
        records.iter().for_each(|record| history.note(record));
        let engine = Engine::new(config, state, last_commit, ledger);
        let mut consensus = Consensus::restore(engine, journal, records)?;
        let state = consensus.engine().chain_state();
        (history.epoch, history.height) = (state.epoch, state.height);
        self.tidied_at = state.height.0;
        consensus.set_date_offset(self.clock.shows(now), self.date_offset_ms);
        let effects = consensus.start(self.clock.shows(now))?;
        let (mut decider, writer) = consensus.into_stages();
        // Each start is a gap, and messages arrive at once.
        decider.engine.set_hearing(self.clock.shows(now), false);
        decider.engine.set_hearing(self.clock.shows(now), true);
        decider.engine.delegate_blocks(self.executor_transactions_min);
        self.life = Some(Life { decider, pending: VecDeque::new(), writer, executions: VecDeque::new(), reader });
        Ok((effects, history))
    }

    /// Runs one turn and queues it for the writer. Returns whether it left a block to the executor.
    pub fn turn(&mut self, now: Time, inputs: Vec<Input>) -> Result<bool, TurnError> {
        let Some(life) = &mut self.life else { return Ok(false) };
        let pending = life.decider.turn(self.clock.shows(now), inputs)?;
        if !pending.is_empty() {
            life.pending.push_back(pending);
        }
        let Some(execution) = life.decider.take_execution() else { return Ok(false) };
        life.executions.push_back(execution);
        Ok(true)
    }

    /// Returns the number of turns that wait for the writer.
    pub fn pending_turns(&self) -> usize {
        self.life.as_ref().map_or(0, |life| life.pending.len())
    }

    /// Returns whether the next turn must wait for the writer.
    pub fn is_blocked(&self) -> bool {
        self.pending_turns() >= PENDING_TURNS_MAX
    }

    /// Writes the next group of turns, and returns the effects to release after the sync.
    pub fn write(&mut self, early: &mut Vec<Effect>) -> Result<Vec<Effect>, StoreError> {
        let Some(life) = &mut self.life else { return Ok(Vec::new()) };
        let Some(first) = life.pending.pop_front() else { return Ok(Vec::new()) };
        let group = first.grouped(std::iter::from_fn(|| life.pending.pop_front()));
        Ok(life.writer.write(group, |effects| *early = effects)?.0)
    }

    /// Executes the oldest waiting block. The next turn begins with its result.
    pub fn execute(&mut self) -> Result<(), TurnError> {
        if let Some(life) = &mut self.life
            && let Some(execution) = life.executions.pop_front()
        {
            self.inbox.push_front(life.decider.finish(execution.run())?);
        }
        Ok(())
    }

    /// Alternates between compaction and a checkpoint every `blocks` blocks.
    pub fn tidy(&mut self, blocks: u64) -> Result<Tidied, StoreError> {
        let height = self.height().0;
        let Some(life) = &mut self.life else { return Ok(Tidied::Nothing) };
        if height < self.tidied_at + blocks {
            return Ok(Tidied::Nothing);
        }
        (self.tidied_at, self.tidied) = (height, self.tidied + 1);
        if self.tidied % 2 == 1 {
            life.pending.push_back(life.decider.compaction());
            return Ok(Tidied::Log);
        }
        life.decider.engine.ledger().checkpoint()?;
        Ok(Tidied::Ledger)
    }

    /// Returns the engine's next deadline, in world time.
    pub fn deadline(&self) -> Option<Time> {
        Some(self.clock.reaches(self.engine()?.deadline()?))
    }

    /// Returns the engine, or `None` if the node is down.
    pub fn engine(&self) -> Option<&Engine<LedgerStore>> {
        Some(&self.life.as_ref()?.decider.engine)
    }

    /// Returns whether the node is running and may sign.
    pub fn speaks(&self) -> bool {
        self.engine().is_some_and(|engine| engine.signing() == Signing::Enabled)
    }

    /// Returns the height of its last durable block.
    pub fn height(&self) -> Height {
        self.life.as_ref().map_or(Height(0), |life| life.reader.tip())
    }

    /// Returns the height from which on it keeps all blocks.
    pub fn first_block(&self) -> Height {
        self.life.as_ref().map_or(Height(1), |life| life.reader.first_block())
    }

    /// Returns a stored block.
    pub fn block(&self, height: Height) -> Result<Option<Arc<CommittedBlock>>, StoreError> {
        self.life.as_ref().map_or(Ok(None), |life| life.reader.block(height))
    }

    /// Returns the receipt from genesis of a payment in a stored block, as `getreceipt` builds it.
    pub fn receipt(&self, txid: &Txid) -> Result<Option<Receipt>, StoreError> {
        let Some(Life { reader, .. }) = &self.life else { return Ok(None) };
        let Some(stored) = reader.transaction(txid)? else { return Ok(None) };
        let first = TrustedSet::of_genesis(&self.config.genesis);
        let headers = reader.path_to(stored.height, &first, None)?;
        let network = ReceiptNetwork::Description(Genesis::clone(&self.config.genesis));
        let payment = stored.transaction.body.clone();
        Ok(stored.path().map(|path| Receipt::new(network, payment, ReceiptProof::Block(path), &first, headers)))
    }

    /// Answers a block request from the disk.
    pub fn blocks(&self, request: BlocksRequest) -> Result<Vec<Arc<CommittedBlock>>, StoreError> {
        let count = usize::try_from(request.count).unwrap_or(usize::MAX).min(REQUEST_BLOCKS_MAX);
        let mut blocks = Vec::new();
        for height in (request.from.0..).map(Height).take(count) {
            let Some(block) = self.block(height)? else { break };
            blocks.push(block);
        }
        Ok(blocks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_reaches_a_moment_when_it_shows_it_and_not_before() {
        let clock = LocalClock { started: Time(1_000_000), ahead_us: 37, drift_ppm: 2_000 };
        for local in [1_000_037, 1_000_038, 1_000_536, 1_500_000, 9_999_999].map(Time) {
            let world = clock.reaches(local);
            assert!(clock.shows(world) >= local, "{local:?}");
            assert!(world.0 == 1_000_000 || clock.shows(Time(world.0 - 1)) < local, "{local:?} {world:?}");
        }
        assert_eq!(clock.shows(Time(2_000_000)), Time(2_002_037));
    }
}
