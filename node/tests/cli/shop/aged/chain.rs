//! Writes the data directory of a testnet whose validators have come and gone for a year.
//!
//! The blocks are valid and really signed, with commits as live nodes store them: a bare quorum with the block, and
//! 80 % of the validators in its child. Epochs in which no weight changes are left out; the clock jumps instead.

use crate::shop::net::{ANN, BOB, RICH, SHOP, TIME, key};
use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::UNIX_EPOCH;
use timecoin_core::store::{Opened, Store};
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::{BlockPhase, BlockVote, Commit, CommitSignature, CommittedBlock, Header};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::{Journal, Ledger, Record};
use timecoin_protocol::finality::Seal;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::ledger::{BlockParts, build_block};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Transaction};
use timecoin_protocol::trust::Checkpoint;
use timecoin_protocol::validator::{Round, ValidatorIndex, Weight};
use timecoin_testkit::{bond, coin, devnet, genesis_output, mix, spend};

const DAY_MS: u64 = 86_400_000;
/// The bond of a validator with a node. Beside one of them, a hundred minimum bonds just keep their votes (V-5).
const BOND: u64 = 1_900 * BOND_UNITS_MIN;
const FEE: u64 = 100_000;
/// Number of payments that the shop gets during the year, as on a phone's home screen.
pub const INCOMES: usize = 20;

#[derive(Clone, Copy)]
pub struct Plan {
    pub name: &'static str,
    /// Number of equal validators with a node.
    pub validators: usize,
    /// Number of minimum bonds without a node. Under the first rules they stay, and lengthen every link.
    pub idle: usize,
    /// Number of times that the oldest validator is replaced. The last time is half a day ago.
    pub changes: usize,
    pub rules: RuleSet,
    pub epoch_blocks: u64,
    pub block_ms: u64,
}

/// The facts about a written chain.
pub struct Past {
    pub genesis: Genesis,
    /// The keys of the last validators.
    pub validators: Vec<SecretKey>,
    /// The last block before the last change.
    pub yesterday: Checkpoint,
    pub blocks: u64,
    /// The payments to the shop, oldest first.
    pub incomes: Vec<Txid>,
}

pub fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap().as_millis().try_into().unwrap()
}

/// Returns another time for each call. Two tests with one plan would otherwise share a network and its keys' locks.
fn unique_ms() -> u64 {
    static LAST: Mutex<u64> = Mutex::new(0);
    let mut last = LAST.lock().unwrap();
    *last = now_ms().max(*last + 1);
    *last
}

fn validator(number: usize) -> SecretKey {
    timecoin_testkit::key(22, number)
}

impl Plan {
    /// Returns a genesis that begins with the validators' bonds, and then the coin that pays for later ones.
    fn genesis(&self) -> Genesis {
        let mut outputs = Vec::from_iter((0..self.validators).map(|number| bond(validator(number).public(), BOND)));
        outputs.push(coin(&key(RICH).public(), 1_000 * BOND));
        outputs.extend([ANN, BOB].map(|number| coin(&key(number).public(), 10_000 * TIME)));
        outputs.extend((0..self.idle).map(|number| bond(timecoin_testkit::key(23, number).public(), BOND_UNITS_MIN)));
        let mut genesis = devnet(self.name, self.epoch_blocks, outputs);
        genesis.network = NetworkKind::Testnet;
        genesis.time_ms = unique_ms() - 365 * DAY_MS - DAY_MS / 2;
        genesis.params.block_interval_ms = self.block_ms;
        genesis
    }

    pub fn write(&self, data: &Path) -> Past {
        let genesis = self.genesis();
        let network = genesis.hash();
        let keys = (0..self.validators + self.changes).map(validator).map(|key| (key.public(), key)).collect();
        let store = Store::open(data, &genesis).unwrap();
        let mut writer = Writer { genesis: &genesis, network, rules: self.rules, keys, store };
        (0..3).for_each(|_| writer.add_epoch(0, &[]));

        let mut bonds: VecDeque<_> = (0..self.validators).map(|number| genesis_output(&network, number)).collect();
        let mut funds = (genesis_output(&network, self.validators), 1_000 * BOND);
        let mut yesterday = Checkpoint::of(&writer.store.state);
        let mut incomes = Vec::new();
        for change in 0..self.changes {
            let (old, new) = (validator(change), validator(change + self.validators));
            let is_income = (change + 1) * INCOMES / self.changes > incomes.len();
            let payee = key(if is_income { SHOP } else { RICH }).public();
            let rest = funds.1 - BOND - TIME - FEE;
            let outputs = [bond(new.public(), BOND), coin(&payee, TIME), coin(&key(RICH).public(), rest)];
            let joining = spend([funds], outputs, "", &[&key(RICH), &new], &network);
            let lock = Lock::Unbonding { validator: old.public(), owner: Owner::from(&old.public()) };
            let withdrawn = Output { amount: Amount(BOND - FEE), lock };
            let leaving = spend([(bonds.pop_front().unwrap(), BOND)], [withdrawn], "", &[&old], &network);
            let txid = joining.txid();
            bonds.push_back(OutPoint { txid, index: 0 });
            funds = (OutPoint { txid, index: 2 }, rest);
            incomes.extend(is_income.then_some(txid));

            yesterday = Checkpoint::of(&writer.store.state);
            let time_ms = genesis.time_ms + 365 * DAY_MS * (change as u64 + 1) / self.changes as u64;
            writer.add_epoch(time_ms, &[Arc::new(joining), Arc::new(leaving)]);
            while writer.store.state.validators.weight_of(&new.public()) < Weight(BOND) {
                writer.add_epoch(0, &[]);
            }
        }
        writer.add_epoch(now_ms() - self.epoch_blocks * self.block_ms, &[]);
        writer.store.ledger.checkpoint().unwrap();
        writer.store.journal.compact(&[]).unwrap();
        let blocks = writer.store.state.height.0;
        drop(writer);
        let validators = (self.changes..).take(self.validators).map(validator).collect();
        Past { genesis, validators, yesterday, blocks, incomes }
    }
}

struct Writer<'a> {
    genesis: &'a Genesis,
    network: GenesisHash,
    rules: RuleSet,
    keys: BTreeMap<PublicKey, SecretKey>,
    /// The files. Its `state` and `last_commit` follow the blocks.
    store: Opened,
}

impl Writer<'_> {
    /// Returns the present validators that have a node.
    fn members(&self) -> Vec<(ValidatorIndex, Weight, &SecretKey)> {
        let members = (0..).zip(self.store.state.validators.members());
        members.filter_map(|(index, member)| Some((index, member.weight, self.keys.get(&member.key)?))).collect()
    }

    /// Adds an epoch that begins no earlier than `time_ms`, with `transactions` in its first block.
    fn add_epoch(&mut self, time_ms: u64, mut transactions: &[Arc<Transaction>]) {
        let epoch = self.store.state.epoch;
        let seal = |(_, _, key)| Arc::new(Seal::sign(epoch, Vec::new(), key, &self.network));
        let seals: Vec<_> = self.members().into_iter().map(seal).collect();
        let proposer = self.members()[0].2.public();
        let mut records = Vec::new();
        while self.store.state.epoch == epoch {
            let Opened { state, ledger, last_commit, .. } = &self.store;
            let parts = BlockParts { parent_commit: last_commit.clone(), transactions, seals: &seals, evidence: &[] };
            let rules = state.rules.next().filter(|next| *next <= self.rules).unwrap_or(state.rules);
            let (block, delta) =
                build_block(state, &self.genesis.params, ledger, time_ms, proposer, parts, rules).unwrap();
            assert_eq!(block.transactions.len(), std::mem::take(&mut transactions).len());
            let (commit, fuller) = self.commits(&block.header);
            self.store.last_commit = Some(fuller);
            self.store.state = delta.state.clone();
            self.store.ledger.push(&Arc::new(delta));
            records.push(Record::Block(Arc::new(CommittedBlock { block, commit })));
        }
        self.store.journal.append(&records).unwrap();
        self.store.ledger.publish().unwrap();
        if epoch.0.is_multiple_of(50) {
            self.store.journal.compact(&[]).unwrap();
        }
    }

    /// Returns the commit at the decision, and the one in the child. The precommits arrive in a random order.
    fn commits(&self, header: &Header) -> (Commit, Commit) {
        let (height, block) = (header.height, header.hash());
        let mut members = self.members();
        members.sort_by_key(|(index, ..)| mix(height.0, u64::from(*index)));
        let weight_of = |count: usize| Weight(members[..count].iter().map(|(_, weight, _)| weight.0).sum());
        let bare = (1..=members.len()).find(|count| self.store.state.validators.is_quorum(weight_of(*count))).unwrap();
        let sign = |&(validator, _, key): &(ValidatorIndex, Weight, &SecretKey)| {
            let vote =
                BlockVote::sign(header.epoch, height, Round(0), BlockPhase::Precommit, Some(block), key, &self.network);
            CommitSignature { validator, signature: vote.signature }
        };
        let arrived: Vec<_> = members.iter().take(bare.max(members.len() * 4 / 5)).map(sign).collect();
        let commit = |mut signatures: Vec<CommitSignature>| {
            signatures.sort_by_key(|entry| entry.validator);
            Commit { height, round: Round(0), block, signatures }
        };
        (commit(arrived[..bare].to_vec()), commit(arrived))
    }
}
