//! A small network with money, and blocks on top of it, for the tests of the ledger.

use std::collections::BTreeMap;
use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::block::{Block, Commit, CommitSignature, Evidence};
use timecoin_protocol::finality::Seal;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{PublicKey, SecretKey, Signature};
use timecoin_protocol::ledger::{
    BlockDelta, BlockError, BlockParts, ChainState, TransactionError, Transfer, UtxoSetHash, apply_block, build_block,
    check_transfer, genesis_state, unspent,
};
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, Transaction, TransactionBody, Utxo};
use timecoin_protocol::validator::{Height, Round};
use timecoin_testkit::{devnet, genesis_output};

/// The unbonding time in these tests, in blocks.
pub const UNBONDING_BLOCKS: u64 = 12;
/// The full block reward in these tests. Like [`FEE`], it is a multiple of 6, so weights of 1, 2
/// and 3 bonds divide it evenly.
pub const REWARD: u64 = 120 * UNITS_PER_TIME;
/// Fee that is enough for any transaction of these tests.
pub const FEE: u64 = 24_000;
/// Units of each genesis payment output.
pub const COIN: u64 = 50 * UNITS_PER_TIME;
/// Units of each genesis bond.
pub const BOND: u64 = 1_000 * UNITS_PER_TIME;
/// Number of genesis validators.
pub const VALIDATORS: u8 = 3;
/// Number of genesis payment outputs; coin `n` belongs to `key(n)`.
pub const COINS: u8 = 12;

/// Returns the `n`th key.
pub fn key(n: u8) -> SecretKey {
    SecretKey::from_seed(&[n; 32])
}

/// Returns the owner of the `n`th key.
pub fn owner(n: u8) -> Owner {
    Owner::from(&key(n).public())
}

/// Returns the key with which the `n`th genesis validator votes.
pub fn validator_key(n: u8) -> SecretKey {
    SecretKey::from_seed(&[0x80 + n; 32])
}

/// Returns a payment output for `key(n)`.
pub fn pay(n: u8, units: u64) -> Output {
    Output { amount: Amount(units), lock: Lock::Address(owner(n)) }
}

/// Returns a bond of `key(n)` for a validator.
pub fn bond(n: u8, validator: PublicKey, units: u64) -> Output {
    Output { amount: Amount(units), lock: Lock::Bond { validator, owner: owner(n) } }
}

/// Returns an unbonding output of `key(n)` for a genesis validator.
pub fn unbonding(n: u8, validator: u8, units: u64) -> Output {
    Output {
        amount: Amount(units),
        lock: Lock::Unbonding { validator: validator_key(validator).public(), owner: owner(n) },
    }
}

/// `COINS` payment outputs, then `VALIDATORS` bonds: bond `n` is `n + 1` times `BOND`, owned by
/// `key(100 + n)`.
pub fn genesis() -> Genesis {
    let coins = (0..COINS).map(|n| pay(n, COIN));
    let bonds = (0..VALIDATORS).map(|n| bond(100 + n, validator_key(n).public(), BOND * (u64::from(n) + 1)));
    let mut genesis = devnet("ledger tests", UNBONDING_BLOCKS / 3, coins.chain(bonds));
    genesis.params.block_reward_units = REWARD;
    genesis
}

/// A chain in memory: its state and its UTXO set.
#[derive(Clone, Debug)]
pub struct Chain {
    pub genesis: Genesis,
    pub state: ChainState,
    pub utxos: BTreeMap<OutPoint, Utxo>,
    /// Seals available to the next block.
    pub seals: Vec<Arc<Seal>>,
    /// Evidence available to the next block.
    pub evidence: Vec<Arc<Evidence>>,
}

impl Chain {
    pub fn new() -> Self {
        Self::of(genesis())
    }

    pub fn of(genesis: Genesis) -> Self {
        let state = genesis_state(&genesis).unwrap();
        let utxos = genesis.utxos().collect();
        Self { genesis, state, utxos, seals: Vec::new(), evidence: Vec::new() }
    }

    /// Returns the outpoint of genesis coin `n`.
    pub fn coin(&self, n: u8) -> OutPoint {
        genesis_output(&self.genesis.hash(), n.into())
    }

    /// Returns the outpoint of genesis bond `n`.
    pub fn bond(&self, n: u8) -> OutPoint {
        self.coin(COINS + n)
    }

    /// Returns an input with its amount from the UTXO set, defaulting to that of a coin.
    pub fn input(&self, outpoint: OutPoint) -> Input {
        let amount = self.utxos.get(&outpoint).map_or(Amount(COIN), |utxo| utxo.output.amount);
        Input { outpoint, amount }
    }

    /// Signs a transaction with correct input amounts and no memo.
    pub fn sign(&self, inputs: &[OutPoint], outputs: &[Output], keys: &[&SecretKey]) -> Transaction {
        self.sign_inputs(inputs.iter().map(|outpoint| self.input(*outpoint)).collect(), outputs, keys)
    }

    /// Signs a body without a memo.
    pub fn sign_inputs(&self, inputs: Vec<Input>, outputs: &[Output], keys: &[&SecretKey]) -> Transaction {
        let body = TransactionBody { inputs, outputs: outputs.to_vec(), memo: Vec::new(), signers: Vec::new() };
        Transaction::sign(body, keys, &self.genesis.hash())
    }

    /// Returns a payment of coin `n`, minus the fee, to `key(to)`.
    pub fn payment(&self, n: u8, to: u8) -> Transaction {
        self.sign(&[self.coin(n)], &[pay(to, COIN - FEE)], &[&key(n)])
    }

    /// Validates one transaction at the next height.
    pub fn check(&self, transaction: &Transaction) -> Result<Transfer, TransactionError> {
        self.check_at(transaction, self.state.height.next())
    }

    /// Validates one transaction at a height.
    pub fn check_at(&self, transaction: &Transaction, next: Height) -> Result<Transfer, TransactionError> {
        let state = ChainState { height: Height(next.0 - 1), ..self.state.clone() };
        let find = |outpoint: &OutPoint| unspent(&self.utxos, outpoint);
        check_transfer(transaction, &state, &self.genesis.params, find).unwrap()
    }

    /// Returns a commit of the last block by the given validators; `None` before the first block.
    /// The ledger does not look at signatures.
    pub fn parent_commit(&self, present: &[u16]) -> Option<Commit> {
        let signatures =
            present.iter().map(|&validator| CommitSignature { validator, signature: Signature([0; 64]) }).collect();
        (self.state.height.0 > 0).then_some(Commit {
            height: self.state.height,
            round: Round(0),
            block: self.state.hash,
            signatures,
        })
    }

    /// Builds the next block, with all validators in its parent commit.
    pub fn build(&self, transactions: &[Transaction]) -> (Block, BlockDelta) {
        self.build_with(transactions, &[0, 1, 2])
    }

    /// Builds the next block, with `present` in its parent commit.
    pub fn build_with(&self, transactions: &[Transaction], present: &[u16]) -> (Block, BlockDelta) {
        self.build_at(self.state.time_ms + 1_000, transactions, present)
    }

    /// Builds the next block at `time_ms`, or at the earliest allowed time if that is later.
    pub fn build_at(&self, time_ms: u64, transactions: &[Transaction], present: &[u16]) -> (Block, BlockDelta) {
        let transactions: Vec<_> = transactions.iter().cloned().map(Arc::new).collect();
        let proposer = self.state.validators.members()[0].key;
        let parts = BlockParts {
            parent_commit: self.parent_commit(present),
            transactions: &transactions,
            seals: &self.seals,
            evidence: &self.evidence,
        };
        build_block(&self.state, &self.genesis.params, &self.utxos, time_ms, proposer, parts, self.state.rules).unwrap()
    }

    /// Validates a block.
    pub fn validate(&self, block: &Block) -> Result<BlockDelta, BlockError> {
        apply_block(&self.state, &self.genesis.params, &self.utxos, block).unwrap()
    }

    /// Applies a block's effect.
    pub fn advance(&mut self, delta: &BlockDelta) {
        for (outpoint, utxo) in &delta.spent {
            assert_eq!(self.utxos.remove(outpoint).as_ref(), Some(utxo));
        }
        for (outpoint, utxo) in &delta.created {
            assert_eq!(self.utxos.insert(*outpoint, *utxo), None);
        }
        self.state = delta.state.clone();
    }

    /// Builds, validates and applies a block of these transactions.
    pub fn grow(&mut self, transactions: &[Transaction]) -> BlockDelta {
        let (block, built) = self.build(transactions);
        let validated = self.validate(&block).unwrap();
        assert_eq!(built, validated);
        self.advance(&validated);
        validated
    }

    /// Returns the hash of the whole set, from scratch.
    pub fn utxo_set_from_scratch(&self) -> UtxoSetHash {
        utxo_set_of(self.utxos.iter().map(|(outpoint, utxo)| (*outpoint, *utxo)))
    }

    /// Returns the sum of all unspent outputs and unpaid rewards.
    pub fn total(&self) -> Amount {
        let unspent = Amount::checked_sum(self.utxos.values().map(|utxo| utxo.output.amount)).unwrap();
        unspent.checked_add(self.state.rewards_due()).unwrap()
    }
}

/// Returns the hash of a UTXO set with these entries.
pub fn utxo_set_of(entries: impl IntoIterator<Item = (OutPoint, Utxo)>) -> UtxoSetHash {
    UtxoSetHash::default().after(&entries.into_iter().collect::<Vec<_>>(), &[])
}

/// Returns an input that spends the first output of a transaction.
pub fn first_output(parent: &Transaction) -> Input {
    Input { outpoint: OutPoint { txid: parent.txid(), index: 0 }, amount: parent.body.outputs[0].amount }
}

/// Returns a chain with four-block epochs and money for two more bonds. Sealing starts after the
/// third block, and the fourth may close the epoch.
pub fn short_epochs() -> Chain {
    let mut genesis = genesis();
    genesis.outputs.push(pay(0, 2 * BOND));
    Chain::of(genesis)
}

/// Returns a chain whose next block may close the first epoch.
pub fn sealing() -> Chain {
    let mut chain = short_epochs();
    (0..3).for_each(|_| _ = chain.grow(&[]));
    chain
}

pub fn validator_keys(chain: &Chain) -> Vec<SecretKey> {
    let all: Vec<_> = (0..VALIDATORS + 1).map(validator_key).collect();
    let of = |public: PublicKey| all.iter().position(|key| key.public() == public).unwrap();
    chain.state.validators.members().iter().map(|member| validator_key(of(member.key) as u8)).collect()
}

/// Returns the seals of all validators, each with these transactions.
pub fn seals(chain: &Chain, txids: &[Txid]) -> Vec<Arc<Seal>> {
    let seal = |key: SecretKey| Seal::sign(chain.state.epoch, txids.to_vec(), &key, &chain.genesis.hash());
    validator_keys(chain).into_iter().map(seal).map(Arc::new).collect()
}

/// Appends ordinary blocks until the epoch can close, then the closing block.
pub fn next_epoch(chain: &mut Chain, transactions: &[Transaction]) {
    let ended = chain.state.epoch;
    chain.grow(transactions);
    while !chain.state.is_sealing(&chain.genesis.params) {
        chain.grow(&[]);
    }
    chain.seals = seals(chain, &[]);
    chain.grow(&[]);
    chain.seals.clear();
    assert_eq!(chain.state.epoch, ended.next());
}

/// Returns the units of each output of the coinbase that a block made.
pub fn rewards(delta: &BlockDelta) -> Vec<u64> {
    let made = delta.created.iter().filter(|(outpoint, _)| outpoint.txid == delta.coinbase);
    made.map(|(_, utxo)| utxo.output.amount.units()).collect()
}

/// Returns two blocks on top of genesis, and the valid third one.
pub fn third() -> (Chain, Block) {
    let mut chain = Chain::new();
    chain.grow(&[chain.payment(0, 1)]);
    chain.grow(&[chain.payment(1, 2)]);
    let (block, _) = chain.build(&[chain.payment(2, 3), chain.payment(3, 4)]);
    (chain, block)
}

/// Returns the error for the third block after `change`.
pub fn refusal_of_third(change: impl FnOnce(&mut Block)) -> BlockError {
    let (chain, mut block) = third();
    assert!(chain.validate(&block).is_ok());
    change(&mut block);
    chain.validate(&block).unwrap_err()
}
