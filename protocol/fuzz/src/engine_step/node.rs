//! The node under test: an engine, its disk, and what the others have seen of it.

use super::checks::Checks;
use crate::network::{coins_of, genesis_coins, id_coins, network};
use crate::payments::Coin;
use crate::script::Script;
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use timecoin_protocol::block::{Commit, CompactBlock};
use timecoin_protocol::engine::{Effect, Event, Input, MemoryLedger, Past, Record, RequestId, Tuning};
use timecoin_protocol::finality::Seal;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::ledger::Unavailable;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::snow::{Sampling, Termination, Thresholds};
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_protocol::wire::{Request, Vote};
use timecoin_testkit::{Host, Network, select};

/// Maximum number of unanswered requests. Beyond this, the oldest fails.
const PENDING_MAX: usize = 32;
/// Number of blocks and votes remembered for replay.
const REMEMBERED_MAX: usize = 64;
/// Maximum number of turns at one instant before the engine must go idle.
const TURNS_AT_ONCE_MAX: usize = 100;

/// The node.
pub struct Node {
    host: Host<MemoryLedger>,
    /// The network, with the rules of its first epoch.
    begun: Network,
    key: &'static SecretKey,
    tuning: Tuning,
    pub checks: Checks,
    /// Inputs collected for the next turn.
    inputs: Vec<Input>,
    pub tags: u64,
    /// All outputs that ever existed, and all transactions.
    pub coins: Vec<Coin>,
    pub transactions: Vec<Arc<Transaction>>,
    pub blocks: Vec<CompactBlock>,
    /// Seals known to the other validators, including this node's.
    pub seals: Vec<Arc<Seal>>,
    pub said: Vec<Vote>,
    pub pending: Vec<(RequestId, Request)>,
    /// The commit of the tip.
    pub commit: Option<Commit>,
}

fn tuning(bits: u8) -> Tuning {
    let mut tuning = Tuning::default();
    if bits & 1 != 0 {
        (tuning.pool_transactions_max, tuning.pool_bytes_max) = (6, 2_000);
    }
    if bits & 2 != 0 {
        tuning.pool_transactions_max = 2;
    }
    if bits & 4 != 0 {
        // With a sample size of one, four validators are enough to use sampling (S-14).
        let terminations = vec![Termination { alpha_confidence: 1, beta: 2 }];
        tuning.sampling = Sampling { size: 1, thresholds: Thresholds::new(1, terminations) };
    }
    if bits & 16 != 0 {
        tuning.vote_interval_ms = 0;
    }
    tuning
}

impl Deref for Node {
    type Target = Host<MemoryLedger>;

    fn deref(&self) -> &Self::Target {
        &self.host
    }
}

impl DerefMut for Node {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.host
    }
}

impl Node {
    /// Starts the validator that the script selects, 100 ms after genesis.
    pub fn new(script: &mut Script<'_>) -> Self {
        let network = network();
        let key = &network.validators[script.below(4)];
        let bits = script.byte();
        let tuning = tuning(bits);
        let (mut begun, mut coins) = (Network::clone(network), genesis_coins());
        if bits & 8 != 0 {
            begun.state.rules = RuleSet::IDS;
            coins.extend(id_coins());
        }
        let engine = begun.engine(key, tuning.clone(), Past::default());
        let mut node = Self {
            host: Host::new(engine, network.start()),
            begun,
            key,
            checks: Checks::new(key.public(), tuning.clone()),
            tuning,
            inputs: Vec::new(),
            tags: 0,
            coins,
            transactions: Vec::new(),
            blocks: Vec::new(),
            seals: Vec::new(),
            said: Vec::new(),
            pending: Vec::new(),
            commit: None,
        };
        node.take(Host::start);
        node
    }

    /// Returns the other validators.
    pub fn others(&self) -> Vec<&'static SecretKey> {
        network().validators.iter().filter(|key| key.public() != self.key.public()).collect()
    }

    /// Makes a transaction known to the other validators.
    pub fn learn(&mut self, transaction: Transaction) -> Arc<Transaction> {
        let transaction = Arc::new(transaction);
        let txid = transaction.txid();
        self.coins.extend(coins_of(txid, &transaction.body.outputs).take(4));
        self.checks.bodies.insert(txid, Arc::clone(&transaction));
        self.transactions.push(Arc::clone(&transaction));
        transaction
    }

    /// Makes a block known to the other validators.
    pub fn learn_block(&mut self, block: CompactBlock) {
        if !self.blocks.contains(&block) {
            self.blocks.push(block);
        }
        if self.blocks.len() > REMEMBERED_MAX {
            self.blocks.remove(0);
        }
    }

    /// Makes a seal known to the other validators.
    pub fn learn_seal(&mut self, seal: Arc<Seal>) {
        if !self.seals.contains(&seal) {
            self.seals.push(seal);
        }
        if self.seals.len() > REMEMBERED_MAX {
            self.seals.remove(0);
        }
    }

    pub fn tag(&mut self) -> u64 {
        self.tags += 1;
        self.tags
    }

    pub fn input(&mut self, input: Input) {
        self.inputs.push(input);
    }

    /// Runs the pending turn, then further turns until the engine is idle.
    pub fn end_turn(&mut self) {
        let inputs = core::mem::take(&mut self.inputs);
        self.turn(inputs);
        self.checks.nobody_waits();
        for _ in 0..TURNS_AT_ONCE_MAX {
            match self.engine.deadline() {
                Some(at) if at <= self.now => self.turn(vec![Input::Wake]),
                _ => return,
            }
        }
        panic!("the engine never sleeps: its deadline is {:?}, now is {:?}", self.engine.deadline(), self.now);
    }

    fn turn(&mut self, inputs: Vec<Input>) {
        self.take(|host| host.turn(inputs));
        self.checks.gauges(&self.host.engine.gauges());
    }

    /// Runs an action on the host, and checks its records and effects.
    fn take(&mut self, act: impl FnOnce(&mut Host<MemoryLedger>) -> Result<Vec<Effect>, Unavailable>) {
        let recorded = self.journal.len();
        let effects = act(&mut self.host).expect("memory does not fail");
        self.checks.epochs.note(self.host.engine.chain_state());
        self.checks.durable(&self.host.journal[recorded..]);
        self.checks.effects(&effects);
        effects.into_iter().for_each(|effect| self.see(effect));
        if self.pending.len() > PENDING_MAX {
            let (id, _) = self.pending.remove(0);
            self.input(Input::Failed(id));
        }
    }

    /// Makes an effect known to the other validators.
    fn see(&mut self, effect: Effect) {
        match effect {
            Effect::PublishVote(vote) => {
                if let Vote::Seal(seal) = &vote {
                    self.learn_seal(Arc::new(seal.clone()));
                }
                self.said.push(vote);
            }
            Effect::PublishProposal(proposal) => self.learn_block(proposal.block.clone()),
            Effect::Request(id, _, request) => self.pending.push((id, request)),
            Effect::Event(Event::Block { block, delta }) => {
                let total = self.host.engine.ledger().utxos().map(|(_, utxo)| utxo.output.amount);
                self.checks.epochs.closes(&block.block);
                self.checks.block(&delta, timecoin_protocol::amount::Amount::checked_sum(total));
                let coinbase = coins_of(delta.coinbase, &block.block.coinbase.outputs);
                self.coins.extend(coinbase);
                self.commit = Some(block.commit.clone());
            }
            _ => {}
        }
        if self.said.len() > REMEMBERED_MAX {
            self.said.remove(0);
        }
    }

    /// Advances time to the engine's next deadline.
    pub fn sleep_until_due(&mut self) {
        if let Some(at) = self.engine.deadline() {
            self.now = self.now.max(at);
        }
        self.input(Input::Wake);
    }

    /// Advances time by a scripted amount.
    pub fn pass(&mut self, script: &mut Script<'_>) {
        let millis = [0, 1, 5, 20, 100, 400, 1_000, 2_100, 31_000, 700_000];
        self.now = self.now.plus_ms(millis[script.below(millis.len())]);
        self.input(Input::Wake);
    }

    /// Restarts the node between turns, with a full or compacted journal (D-4).
    pub fn restart(&mut self, compacted: bool) {
        let live = self.engine.live_records();
        let (height, locks) = (self.engine.chain_state().clone(), locks_of(&live));
        if compacted {
            // Compaction also persists deferred peer votes (D-12).
            self.checks.durable(&live);
            self.compact();
        }
        self.come_back();
        assert_eq!(self.engine.chain_state(), &height, "the chain is where it was");
        let restored = locks_of(&self.engine.live_records());
        let lost: Vec<_> = locks.iter().filter(|(outpoint, txid)| restored.get(outpoint) != Some(txid)).collect();
        assert!(lost.is_empty(), "locks are gone after a restart (D-13): {lost:?}");
    }

    /// Crashes the node before its turn is committed.
    pub fn lose_turn(&mut self) {
        let inputs = core::mem::take(&mut self.inputs);
        drop(self.step(inputs).expect("memory does not fail"));
        self.come_back();
    }

    fn come_back(&mut self) {
        self.inputs.clear();
        self.pending.clear();
        self.checks.died();
        let fresh = self.begun.engine(self.key, self.tuning.clone(), Past::default());
        self.take(|host| host.restart(fresh));
    }
}

fn locks_of(records: &[Record]) -> BTreeMap<OutPoint, Txid> {
    select!(records, Record::Locked { locks, .. } => locks.iter().copied()).into_iter().flatten().collect()
}
