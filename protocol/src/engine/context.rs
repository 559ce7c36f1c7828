//! State shared by the engine's components during a step.

use super::api::{Effect, Event, Status, Time};
use super::comparing::Unhashed;
use super::date::Dates;
use super::detector::Detector;
use super::forks::KnownBlocks;
use super::peers::Peers;
use super::recent::Recent;
use super::signer::Signer;
use super::{Hold, Ledger, Record, Tuning, Turn, Usage};
use crate::address::NetworkKind;
use crate::bounds::{RECENT_SPENDS_MAX, RECENT_TRANSACTIONS_MAX};
use crate::genesis::{Genesis, Params};
use crate::hash::{GenesisHash, Txid};
use crate::keys::PublicKey;
use crate::ledger::{BlockDelta, ChainState, Unavailable};
use crate::mutation::{Mutation, is_broken};
use crate::rules::RuleSet;
use crate::transaction::{OutPoint, Transaction, TransactionBody, Utxo};
use crate::validator::{Epoch, Height, ValidatorSet};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;

/// The network and the tip of its chain. Only the engine itself changes it, when a block is
/// decided.
#[derive(Clone, Debug, Hash)]
pub(super) struct Chain {
    pub genesis: GenesisHash,
    pub network: NetworkKind,
    pub params: Params,
    /// The latest rule set that each validator claims to know (U-4).
    pub ready: BTreeMap<PublicKey, RuleSet>,
    pub state: ChainState,
    pub known_blocks: KnownBlocks,
    /// The decided block after the tip, if it breaks the known rules (N-24).
    pub hold: Option<Hold>,
    /// Models set no date and end within a minute, so this never tells their states apart.
    pub dates: Unhashed<Dates>,
    /// Spenders of outputs in recent blocks.
    recent_spends: Recent<OutPoint, Txid>,
    /// Heights of transactions in recent blocks.
    recent_transactions: Recent<Txid, Height>,
}

impl Chain {
    pub fn new(genesis: &Genesis, state: ChainState) -> Self {
        Self {
            genesis: genesis.hash(),
            network: genesis.network,
            params: genesis.params.clone(),
            ready: BTreeMap::new(),
            known_blocks: KnownBlocks::new(&state),
            state,
            hold: None,
            dates: Unhashed(Dates::new(&genesis.params)),
            recent_spends: Recent::new(RECENT_SPENDS_MAX),
            recent_transactions: Recent::new(RECENT_TRANSACTIONS_MAX),
        }
    }

    /// Appends a block.
    pub fn push(&mut self, transactions: &[Transaction], delta: &BlockDelta) {
        self.state = delta.state.clone();
        self.known_blocks.note(&self.state);
        self.recent_transactions.reserve(transactions.len());
        self.recent_spends.reserve(transactions.len());
        for (txid, transaction) in delta.txids.iter().zip(transactions) {
            self.recent_transactions.insert(*txid, self.state.height);
            for input in transaction.body.outpoints() {
                self.recent_spends.insert(*input, *txid);
            }
        }
    }

    /// Returns the height of the block after the tip.
    pub(crate) const fn next_height(&self) -> Height {
        self.state.height.next()
    }

    /// Returns the validators of the next height.
    pub const fn validators(&self) -> &Arc<ValidatorSet> {
        &self.state.validators
    }

    /// Returns the validators of this epoch or the next one.
    pub fn set_of(&self, epoch: Epoch) -> Option<Arc<ValidatorSet>> {
        if epoch < self.state.epoch { None } else { self.state.set_of(epoch) }
    }

    /// Returns whether a recent block has a transaction.
    pub(crate) fn has_recent(&self, txid: &Txid) -> bool {
        self.recent_transactions.contains(txid)
    }

    /// Returns the height of the recent block that has a transaction.
    pub(crate) fn recent_height(&self, txid: &Txid) -> Option<Height> {
        self.recent_transactions.get(txid).copied()
    }

    /// Returns the transaction that spent an output in a recent block.
    pub(crate) fn recent_spender(&self, outpoint: &OutPoint) -> Option<Txid> {
        self.recent_spends.get(outpoint).copied()
    }

    /// Returns whether the engine has stopped at a block with unknown rules (N-24).
    pub fn is_holding(&self) -> bool {
        self.hold.is_some() && !is_broken(Mutation::SigningOnHold)
    }

    /// Returns whether the block with this coinbase changes to known rules after `rules_max`.
    pub fn exceeds(&self, rules_max: RuleSet, coinbase: &TransactionBody) -> bool {
        RuleSet::after(coinbase) > Some(rules_max.max(self.state.rules))
    }

    pub fn usage(&self) -> [Usage; 3] {
        [
            Usage::new("remembered spends of recent blocks", self.recent_spends.len(), RECENT_SPENDS_MAX),
            Usage::new(
                "remembered transactions of recent blocks",
                self.recent_transactions.len(),
                RECENT_TRANSACTIONS_MAX,
            ),
            self.known_blocks.usage(),
        ]
    }
}

/// The context of a step: the time, the chain, and the signer, detector and peer services. The
/// services never call back.
pub(super) struct StepContext<'a> {
    pub now: Time,
    pub chain: &'a Chain,
    pub ledger: &'a dyn Ledger,
    pub tuning: &'a Tuning,
    pub signer: &'a mut Signer,
    pub detector: &'a mut Detector,
    pub peers: &'a mut Peers,
    pub turn: &'a mut Turn,
}

impl StepContext<'_> {
    /// Returns the date for blocks, in milliseconds since 1970 UTC. Unlike `now`, it can go back.
    pub fn date_ms(&self) -> u64 {
        self.now.millis().saturating_add_signed(self.chain.dates.offset_ms(self.now))
    }

    /// Adds a record to persist before any effect of the turn is released (D-1).
    pub fn record(&mut self, record: Record) {
        self.turn.record(record);
    }

    /// Unwraps the result of a storage read. On error, returns `None` and makes the whole step
    /// fail.
    pub fn read<T>(&mut self, read: Result<T, Unavailable>) -> Option<T> {
        self.turn.note(read)
    }

    /// Returns an output or an id coin that no block has spent.
    pub fn unspent(&mut self, outpoint: &OutPoint) -> Option<Utxo> {
        self.read(crate::ledger::unspent(self.ledger, outpoint)).flatten()
    }

    /// Returns the height of the block in which `spender` has spent an id coin. The entry outlasts the block.
    pub fn used_by(&mut self, coin: &OutPoint, spender: &Txid) -> Option<Height> {
        self.read(crate::ledger::used_by(self.ledger, coin, spender)).flatten()
    }

    /// Returns the height of the block that has a transaction.
    pub fn committed_at(&mut self, txid: &Txid) -> Option<Height> {
        self.read(self.ledger.committed_at(txid)).flatten()
    }

    pub fn effect(&mut self, effect: Effect) {
        self.turn.effect(effect);
    }

    /// Reports the status of a transaction.
    pub fn status(&mut self, txid: Txid, status: Status) {
        let at = self.now;
        self.effect(Effect::Event(Event::Status { txid, status, at }));
    }
}
