//! A hand-made chain of four validators, with the exports of its survivors.

use crate::relaunch::export::LockedBlock;
use crate::relaunch::{Export, Outcome, RelaunchError, Survivors};
use std::collections::BTreeMap;
use std::sync::Arc;
use timecoin_protocol::block::{Block, BlockPhase, BlockVote, Commit, CommitSignature, Header};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::{Ledger, MemoryLedger};
use timecoin_protocol::finality::{Phase, Seal, VoteBatch};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::ledger::{BlockDelta, BlockParts, ChainState, build_block, genesis_state};
use timecoin_protocol::receipt::{Receipt, ReceiptNetwork, ReceiptProof};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{OutPoint, Output, Transaction, Utxo};
use timecoin_protocol::trust::{SignedHeader, TrustedSet};
use timecoin_protocol::validator::Round;
use timecoin_testkit::{bond, coin, compact, devnet, genesis_output, key, spend};

/// Amount of each of the payer's coins.
pub const COIN: u64 = 100 * BOND_UNITS_MIN;
/// Fee of each payment.
pub const FEE: u64 = 100_000;

/// Returns the key of a validator; the first four are those of genesis.
pub fn validator(number: usize) -> SecretKey {
    key(1, number)
}

/// Returns the key of a user; the first one has all coins.
pub fn user(number: usize) -> SecretKey {
    key(2, number)
}

#[derive(Clone)]
pub struct OldChain {
    pub genesis: Genesis,
    pub state: ChainState,
    ledger: MemoryLedger,
    headers: Vec<SignedHeader>,
}

impl OldChain {
    /// Returns a chain without blocks, whose epochs close at every fourth block.
    pub fn new() -> Self {
        Self::under(RuleSet::FIRST)
    }

    /// Returns such a chain that begins with `rules`.
    pub fn under(rules: RuleSet) -> Self {
        let coins = (0..6).map(|_| coin(&user(0).public(), COIN));
        let mut genesis = devnet("old", 4, coins.chain((0..4).map(|it| bond(validator(it).public(), BOND_UNITS_MIN))));
        genesis.begin_with(rules);
        let state = genesis_state(&genesis).unwrap();
        Self { ledger: MemoryLedger::new(genesis.utxos()), genesis, state, headers: Vec::new() }
    }

    /// Returns a payment of a whole genesis coin to a user.
    pub fn pay(&self, number: usize, payee: usize) -> Transaction {
        self.spend(number, coin(&user(payee).public(), COIN - FEE), &[&user(0)])
    }

    /// Returns the bond of a whole genesis coin for a fifth validator, which outweighs all others.
    pub fn newcomer(&self) -> Transaction {
        self.spend(5, bond(validator(4).public(), COIN - FEE), &[&user(0), &validator(4)])
    }

    fn spend(&self, number: usize, output: Output, keys: &[&SecretKey]) -> Transaction {
        let network = self.genesis.hash();
        spend([(genesis_output(&network, number), COIN)], [output], "", keys, &network)
    }

    /// Returns a payment by which the `payer` of `parent` passes its money on.
    pub fn pass_on(&self, parent: &Transaction, payer: usize, payee: usize) -> Transaction {
        let units = parent.body.outputs[0].amount.0;
        let input = (OutPoint { txid: parent.txid(), index: 0 }, units);
        spend([input], [coin(&user(payee).public(), units - FEE)], "", &[&user(payer)], &self.genesis.hash())
    }

    fn members(&self) -> Vec<SecretKey> {
        let keys = (0..5).map(validator);
        keys.filter(|key| self.state.validators.index_of(&key.public()).is_some()).collect()
    }

    fn next_block(&self, payments: &[&Transaction], closes: bool) -> (Block, BlockDelta) {
        let transactions: Vec<_> = payments.iter().map(|payment| Arc::new((*payment).clone())).collect();
        let seal = |key: &SecretKey| Arc::new(Seal::sign(self.state.epoch, Vec::new(), key, &self.genesis.hash()));
        let seals: Vec<_> = self.members().iter().filter(|_| closes).map(seal).collect();
        let parent_commit = self.headers.last().map(|last| last.commit.clone());
        let parts = BlockParts { parent_commit, transactions: &transactions, seals: &seals, evidence: &[] };
        let built = build_block(
            &self.state,
            &self.genesis.params,
            &self.ledger,
            0,
            validator(0).public(),
            parts,
            self.state.rules,
        )
        .unwrap();
        assert_eq!(built.0.transactions.len(), payments.len());
        built
    }

    fn signatures(&self, header: &Header, round: Round, phase: BlockPhase) -> Vec<CommitSignature> {
        let (block, network) = (Some(header.hash()), self.genesis.hash());
        let sign = |key: &SecretKey| CommitSignature {
            validator: self.state.validators.index_of(&key.public()).unwrap(),
            signature: BlockVote::sign(header.epoch, header.height, round, phase, block, key, &network).signature,
        };
        let mut signatures: Vec<_> = self.members().iter().map(sign).collect();
        signatures.sort_by_key(|entry| entry.validator);
        signatures
    }

    /// Decides a block, and returns it.
    pub fn add_block(&mut self, payments: &[&Transaction], closes: bool) -> Block {
        let (block, delta) = self.next_block(payments, closes);
        let header = block.header.clone();
        let signatures = self.signatures(&header, Round(0), BlockPhase::Precommit);
        let commit = Commit { height: header.height, round: Round(0), block: header.hash(), signatures };
        self.state = delta.state.clone();
        self.ledger.push(&Arc::new(delta));
        self.headers.push(SignedHeader { header, commit, next_validators: Arc::clone(&self.state.validators) });
        block
    }

    /// Adds empty blocks, which close their epochs as early as possible.
    pub fn grow_to(&mut self, height: u64) {
        while self.state.height.0 < height {
            self.add_block(&[], true);
        }
    }

    /// Returns the export of a validator that has heard of no payment.
    pub fn export(&self, number: usize) -> Survivor {
        let export = Export {
            genesis: self.genesis.clone(),
            headers: self.headers.clone(),
            state: self.state.carried(),
            bodies: BTreeMap::new(),
            votes: Vec::new(),
            locked: None,
            validator: None,
        };
        let outputs = self.ledger.utxos().map(|(outpoint, utxo)| (*outpoint, *utxo)).collect();
        Survivor { export, outputs, number, chain: self.clone() }
    }

    fn batch(&self, phase: Phase, payment: &Transaction, voter: usize) -> VoteBatch {
        VoteBatch::sign(self.state.epoch, vec![(phase, payment.txid())], &validator(voter), &self.genesis.hash())
    }

    /// Returns a receipt with the Commit votes of `voters`.
    pub fn receipt(&self, payment: &Transaction, voters: &[usize]) -> Receipt {
        let vote = |voter: &usize| self.batch(Phase::Commit, payment, *voter).cut_out(Phase::Commit, &payment.txid());
        let mut votes: Vec<_> = voters.iter().filter_map(vote).collect();
        votes.sort_by_key(|vote| vote.voter);
        self.receipt_by(payment, ReceiptProof::Votes(votes))
    }

    pub fn receipt_by(&self, payment: &Transaction, proof: ReceiptProof) -> Receipt {
        let (network, first) = (ReceiptNetwork::Hash(self.genesis.hash()), TrustedSet::of_genesis(&self.genesis));
        Receipt::new(network, payment.body.clone(), proof, &first, self.headers.clone())
    }
}

/// An export in the making.
#[derive(Clone)]
pub struct Survivor {
    pub export: Export,
    pub outputs: Vec<(OutPoint, Utxo)>,
    number: usize,
    chain: OldChain,
}

impl Survivor {
    /// Adds a payment, and the votes of `voters` for it.
    pub fn heard(mut self, phase: Phase, payment: &Transaction, voters: &[usize]) -> Self {
        self.export.bodies.insert(payment.txid(), payment.body.clone());
        self.export.votes.extend(voters.iter().map(|voter| self.chain.batch(phase, payment, *voter)));
        self
    }

    /// Adds a next block that all validators prevoted in `round`.
    pub fn locked(mut self, round: u32, payments: &[&Transaction]) -> Self {
        let (block, _) = self.chain.next_block(payments, true);
        let prevotes = self.chain.signatures(&block.header, Round(round), BlockPhase::Prevote);
        self.export.bodies.extend(payments.iter().map(|payment| (payment.txid(), payment.body.clone())));
        self.export.locked = Some(LockedBlock { round: Round(round), block: compact(block), prevotes });
        self
    }

    pub fn bytes(&self) -> Vec<u8> {
        file_of(&self.export, &self.outputs, &validator(self.number))
    }
}

pub fn file_of(export: &Export, outputs: &[(OutPoint, Utxo)], key: &SecretKey) -> Vec<u8> {
    let mut bytes = Vec::new();
    let signature = export.write(outputs.iter().copied().map(Ok), Some(key), &mut bytes, "export".as_ref()).unwrap();
    [&bytes[..], &signature.0].concat()
}

/// Combines exports and receipts, and checks that the reverse order gives the same.
pub fn settle(survivors: &[Survivor], receipts: &[Receipt]) -> Result<Outcome, RelaunchError> {
    let mut files: Vec<_> = survivors.iter().map(|it| (format!("{}.export", it.number), it.bytes())).collect();
    let mut receipts: Vec<_> = receipts.iter().map(|receipt| ("receipts.txt".into(), receipt.clone())).collect();
    let mut run = || {
        files.reverse();
        receipts.reverse();
        let mut all = Survivors::new(&std::env::temp_dir());
        files.iter().try_for_each(|(name, bytes)| all.add(name.into(), bytes.as_slice()))?;
        all.settle(&receipts)
    };
    let (reversed, outcome) = (run(), run());
    assert_eq!(format!("{:?}", reversed.as_ref().ok()), format!("{:?}", outcome.as_ref().ok()));
    outcome
}
