//! A validator that decides alone: the driver's consensus on any storage, in virtual time.

use super::disk::Disk;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::TempDir;
use timecoin_core::driver::consensus::{Consensus, TurnError};
use timecoin_core::store::{
    ChainReader, Disks, HistoryAt, Opened, Store, StoreError, create_history, create_history_on,
};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::{Config, Effect, Engine, Event, Input, ReplyTag, Source, Status, Time, Tuning};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{SecretKey, Verified};
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::Vote;
use timecoin_testkit::{bond, coin, devnet, genesis_output, key, spend};

/// Payments that genesis has money for.
pub const PAYMENTS_MAX: usize = 200;
/// The memo of every payment.
pub const MEMO: &str = "rent";
const COIN: u64 = 1_000_000;

/// The validator and its network.
#[derive(Clone, Debug)]
pub struct Solo {
    pub genesis: Arc<Genesis>,
    pub key: SecretKey,
}

/// Everything that the node has sent or reported, which must survive any restart.
#[derive(Clone, Debug, Default)]
pub struct Told {
    pub blocks: BTreeMap<Height, Arc<CommittedBlock>>,
    pub votes: Vec<Vote>,
    pub finals: Vec<Txid>,
}

/// The running node.
#[derive(Debug)]
pub struct Running {
    pub reader: Arc<ChainReader>,
    pub consensus: Consensus,
    pub told: Told,
    solo: Solo,
    now: Time,
}

impl Solo {
    /// Creates a network with the given epoch length.
    pub fn new(epoch_blocks: u64) -> Self {
        let key = key(1, 0);
        let coins = (0..PAYMENTS_MAX).map(|_| coin(&key.public(), COIN));
        let outputs = std::iter::once(bond(key.public(), BOND_UNITS_MIN)).chain(coins);
        Self { genesis: Arc::new(devnet("solo", epoch_blocks, outputs)), key }
    }

    /// Creates a vote history beside a data directory, as `timed init` does.
    pub fn history(&self, parent: &Path) -> HistoryAt {
        let at = HistoryAt { path: PathBuf::from(parent).join("validator.key.history"), key: self.key.public() };
        if !at.path.exists() {
            create_history(&at).unwrap();
        }
        at
    }

    /// Returns the disks of a node that has not started yet, with its vote history.
    pub fn disks(&self) -> Disks<Disk> {
        let disks = Disks { journal: Disk::default(), blocks: Disk::default(), ledger: Disk::default() };
        create_history_on(disks.journal.clone(), self.key.public()).unwrap();
        disks
    }

    /// Starts the validator on simulated disks.
    pub fn start_on(&self, disks: &Disks<Disk>) -> Result<Running, TurnError> {
        self.start(Store::open_on(disks.clone(), None, &self.genesis, Some(self.key.public()))?)
    }

    /// Starts the validator on opened storage.
    pub fn start(&self, opened: Opened) -> Result<Running, TurnError> {
        let Opened { journal, ledger, reader, state, last_commit, records, past } = opened;
        let config = Config {
            genesis: Arc::clone(&self.genesis),
            key: Some(self.key.clone()),
            tuning: Tuning::default(),
            past,
            seed: [3; 32],
        };
        let now = Time(state.time_ms.max(self.genesis.time_ms) * 1_000).plus_ms(600_000);
        let engine = Engine::new(config, state, last_commit, ledger);
        let mut consensus = Consensus::restore(engine, journal, records)?;
        let effects = consensus.start(now)?;
        let mut running = Running { reader, consensus, told: Told::default(), solo: self.clone(), now };
        running.told.note(effects);
        Ok(running)
    }

    fn payment(&self, number: usize) -> Transaction {
        let network = self.genesis.hash();
        let output = coin(&self.key.public(), COIN - 10_000);
        spend([(genesis_output(&network, 1 + number), COIN)], [output], MEMO, &[&self.key], &network)
    }
}

impl Running {
    /// Sends one of the payments, and returns its id.
    pub fn pay(&mut self, number: usize) -> Result<Txid, TurnError> {
        let payment = self.solo.payment(number);
        let txid = payment.txid();
        let source = Source::Local(ReplyTag(number as u64));
        let input = Input::Transactions(source, vec![Verified::assume_verified(payment)]);
        self.turn([input])?;
        Ok(txid)
    }

    /// Sends `count` payments, from number `first` on.
    pub fn pay_some(&mut self, first: usize, count: usize) -> Result<(), TurnError> {
        (first..first + count).try_for_each(|number| self.pay(number).map(drop))
    }

    /// Runs until the tip is at `height`.
    pub fn run_to(&mut self, height: u64) -> Result<(), TurnError> {
        while self.consensus.engine().chain_state().height.0 < height {
            let deadline = self.consensus.engine().deadline().expect("a validator always has something to wait for");
            self.now = self.now.max(deadline);
            self.turn([Input::Wake])?;
        }
        Ok(())
    }

    fn turn(&mut self, inputs: impl IntoIterator<Item = Input>) -> Result<(), TurnError> {
        let effects = self.consensus.turn(self.now, inputs)?;
        self.told.note(effects);
        Ok(())
    }
}

impl Told {
    fn note(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::PublishVote(vote) => self.votes.push(vote),
                Effect::Event(Event::Block { block, .. }) => {
                    self.blocks.insert(block.block.header.height, block);
                }
                Effect::Event(Event::Status { txid, status: Status::Final(_), .. }) => self.finals.push(txid),
                _ => {}
            }
        }
    }
}

/// A validator that stopped cleanly after some blocks with payments, in a directory.
pub struct Stopped {
    pub solo: Solo,
    pub history: HistoryAt,
    pub data: PathBuf,
    pub state: ChainState,
    pub paid: Vec<Txid>,
    _dir: TempDir,
}

impl Stopped {
    pub fn new() -> Self {
        Self::at(12)
    }

    /// Returns a validator that stopped at `height`.
    pub fn at(height: u64) -> Self {
        let (dir, solo) = (tempfile::tempdir().unwrap(), Solo::new(5));
        let (data, history) = (dir.path().join("data"), solo.history(dir.path()));
        let mut running = solo.start(Store::open_with(&data, &solo.genesis, Some(&history)).unwrap()).unwrap();
        let paid = (0..4).map(|number| running.pay(number).unwrap()).collect();
        running.run_to(height).unwrap();
        let state = running.consensus.engine().chain_state().clone();
        running.consensus.close().unwrap();
        Self { solo, history, data, state, paid, _dir: dir }
    }

    pub fn open(&self) -> Result<Opened, StoreError> {
        Store::open_with(&self.data, &self.solo.genesis, Some(&self.history))
    }

    /// Changes the table of blocks, after moving all blocks there.
    pub fn edit_blocks(&self, change: impl FnOnce(&redb::WriteTransaction)) {
        super::table::move_to_table(&self.data, 11);
        super::edit_database(&self.data.join("blocks.redb"), change);
    }

    pub fn ledger(&self) -> PathBuf {
        self.data.join("ledger.redb")
    }
}
