//! Fuzzes blocks on a small chain (`SPEC.md` L-*, B-4…B-7, B-9, H-4). Built blocks must be valid
//! and have the expected effect, only rewards may create money, and modified blocks must be
//! refused. One validator is an offender, to cover burning. Id coins can be spent from one of the first blocks on.

use crate::network::{coins_of, genesis_coins, id_coins, network};
use crate::payments::{Coin, transaction};
use crate::script::Script;
use std::collections::BTreeMap;
use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::{Block, Commit, CommitSignature, EvidenceKind};
use timecoin_protocol::hash::{Hash, Txid};
use timecoin_protocol::keys::Signature;
use timecoin_protocol::ledger::{
    BlockDelta, BlockParts, ChainState, Offender, UtxoSetHash, apply_block, build_block, check_transfer, unspent,
};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Transaction, Utxo};
use timecoin_protocol::validator::{Height, Round};

/// Maximum number of blocks per run.
const BLOCKS_MAX: usize = 12;
/// Maximum number of candidate transactions per block.
const CANDIDATES_MAX: usize = 10;

type Utxos = BTreeMap<OutPoint, Utxo>;

struct Chain {
    state: ChainState,
    utxos: Utxos,
    /// All outputs that ever existed.
    coins: Vec<Coin>,
}

/// Builds a chain from a script.
pub fn run(bytes: &[u8]) {
    let script = &mut Script::new(bytes);
    let offender = Offender { kind: EvidenceKind::DoublePrevote, height: Height(0) };
    let offenders = Arc::new([(network().validators[0].public(), offender)].into());
    let state = ChainState { offenders, ..network().state.clone() };
    let mut chain = Chain { state, utxos: network().utxos.clone(), coins: genesis_coins() };
    chain.coins.extend(id_coins());
    for height in 0..BLOCKS_MAX {
        if height == bytes.len() % 3 {
            chain.state.rules = RuleSet::IDS;
        }
        if script.is_over() {
            return;
        }
        chain.grow(script);
    }
}

impl Chain {
    fn grow(&mut self, script: &mut Script<'_>) {
        let candidates: Vec<Arc<Transaction>> =
            (0..script.below(CANDIDATES_MAX)).map(|_| self.candidate(script)).collect();
        let network = network();
        let commit = self.parent_commit(script);
        let time_ms = self.state.time_ms.saturating_add(1 + script.number() % 10_000);
        let proposer = network.validators[script.below(network.validators.len())].public();
        let params = &network.genesis.params;
        let parts = BlockParts { parent_commit: commit, transactions: &candidates, seals: &[], evidence: &[] };
        let (block, built) = build_block(&self.state, params, &self.utxos, time_ms, proposer, parts, self.state.rules)
            .expect("memory does not fail");
        let (after, burned) = self.expected(&candidates, &block);
        assert_eq!(self.judge(&block).as_ref(), Some(&built), "what is built is valid, with the same effect (B-9)");
        self.refuses_changed(block, script);
        self.advance(&built, &after, burned);
    }

    fn candidate(&mut self, script: &mut Script<'_>) -> Arc<Transaction> {
        let transaction = transaction(script, &self.coins);
        self.coins.extend(coins_of(transaction.txid(), &transaction.body.outputs).take(4));
        Arc::new(transaction)
    }

    /// Returns a commit of the last block with arbitrary signers. The ledger does not check
    /// signatures.
    fn parent_commit(&self, script: &mut Script<'_>) -> Option<Commit> {
        let indices = (0..script.below(6)).map(|_| u16::from(script.byte() % 6));
        let signature = |validator| CommitSignature { validator, signature: Signature([0; 64]) };
        let signatures = indices.map(signature).collect();
        (self.state.height.0 > 0).then_some(Commit {
            height: self.state.height,
            round: Round(0),
            block: self.state.hash,
            signatures,
        })
    }

    fn judge(&self, block: &Block) -> Option<BlockDelta> {
        apply_block(&self.state, &network().genesis.params, &self.utxos, block).expect("memory does not fail").ok()
    }

    /// Computes the expected UTXO set and burned units (L-12) by validating each candidate
    /// separately (B-7, B-9).
    fn expected(&self, candidates: &[Arc<Transaction>], block: &Block) -> (Utxos, u64) {
        let (mut utxos, mut burned) = (self.utxos.clone(), 0);
        let later = ChainState { height: Height(self.state.height.0 + 1_000), ..self.state.clone() };
        let mut included = block.transactions.iter().peekable();
        let next = self.state.height.next();
        for candidate in candidates {
            let valid_after = |state| {
                let lookup = |outpoint: &OutPoint| unspent(&utxos, outpoint);
                let judged = check_transfer(candidate, state, &network().genesis.params, lookup);
                judged.expect("memory does not fail")
            };
            let Ok(transfer) = valid_after(&self.state) else {
                // This may also be a duplicate, whose inputs are already spent.
                continue;
            };
            assert_eq!(included.next(), Some(candidate.as_ref()), "a valid candidate was left out");
            assert!(valid_after(&later).is_ok(), "what is valid once stays valid");
            let ins = Amount::checked_sum(transfer_inputs(candidate, &utxos));
            let outs = candidate.body.output_sum().expect("a valid transaction has a sum");
            assert_eq!(ins, outs.checked_add(transfer.fee).and_then(|sum| sum.checked_add(transfer.burned)), "L-5");
            burned += transfer.burned.units();
            for input in candidate.body.outpoints() {
                if input.is_id() {
                    let start = Owner(*candidate.txid().0.first_chunk().expect("a txid is longer"));
                    let output = Output { amount: Amount::ZERO, lock: Lock::Address(start) };
                    let earlier = utxos.insert(*input, Utxo { output, height: next.0, coinbase: false });
                    assert!(earlier.is_none() && self.state.rules >= RuleSet::IDS, "an id is used once (L-14)");
                    let signs = |key| input.txid.0.ends_with(&Owner::from(key).0);
                    assert!(candidate.body.signers.iter().any(signs), "only by its owner (L-14)");
                } else {
                    utxos.remove(input);
                }
            }
            put(&mut utxos, candidate.txid(), &candidate.body.outputs, next, false);
        }
        assert_eq!(included.next(), None, "an invalid candidate was taken");
        put(&mut utxos, block.coinbase.txid(), &block.coinbase.outputs, next, true);
        (utxos, burned)
    }

    /// Checks that a block that differs from its header is refused (B-5…B-7).
    fn refuses_changed(&self, mut block: Block, script: &mut Script<'_>) {
        let original = block.clone();
        change(&mut block, script);
        if block.header.time_ms >= self.state.next_due_ms(&network().genesis.params) {
            // Undo this change, since any later time is valid.
            block.header.time_ms = original.header.time_ms;
        }
        if block != original {
            assert!(self.judge(&block).is_none(), "a changed block is valid: {block:?}");
        }
    }

    fn advance(&mut self, delta: &BlockDelta, expected: &Utxos, burned: u64) {
        for (outpoint, utxo) in &delta.spent {
            assert_eq!(self.utxos.remove(outpoint).as_ref(), Some(utxo));
        }
        for (outpoint, utxo) in &delta.created {
            assert_eq!(self.utxos.insert(*outpoint, *utxo), None);
        }
        assert_eq!(&self.utxos, expected, "the effect is that of the transfers, one by one");
        let kept = self.state.supply.units() - burned;
        let most = kept + network().genesis.params.block_reward_units;
        let least = kept - delta.fees.units();
        assert!((least..=most).contains(&delta.state.supply.units()), "only the reward makes money (B-6)");
        let unspent = Amount::checked_sum(self.utxos.values().map(|utxo| utxo.output.amount)).expect("L-3");
        assert_eq!(unspent.checked_add(delta.state.rewards_due()), Some(delta.state.supply));
        assert_eq!(delta.state.utxo_count, self.utxos.len() as u64);
        let entries: Vec<_> = self.utxos.iter().map(|(outpoint, utxo)| (*outpoint, *utxo)).collect();
        assert_eq!(UtxoSetHash::default().after(&entries, &[]), delta.state.utxo_set, "H-4");
        self.coins.extend(delta.created.iter().map(|(outpoint, utxo)| (*outpoint, utxo.output)));
        self.state = delta.state.clone();
    }
}

fn transfer_inputs(transaction: &Transaction, utxos: &Utxos) -> Vec<Amount> {
    transaction.body.outpoints().filter(|input| !input.is_id()).map(|input| utxos[input].output.amount).collect()
}

fn put(utxos: &mut Utxos, txid: Txid, outputs: &[Output], height: Height, coinbase: bool) {
    utxos.extend(coins_of(txid, outputs).map(|(at, output)| (at, Utxo { output, height: height.0, coinbase })));
}

fn change(block: &mut Block, script: &mut Script<'_>) {
    let Block { header, parent_commit, coinbase, transactions, .. } = block;
    match script.below(16) {
        0 => transactions.reverse(),
        1 => drop(transactions.pop()),
        2 => transactions.extend_from_within(..1.min(transactions.len())),
        3 => {
            let by = 1.min(transactions.len());
            transactions.rotate_left(by);
        }
        4 => coinbase.memo.push(0),
        5 => coinbase.outputs.reverse(),
        6 => coinbase.outputs.iter_mut().for_each(|output| output.amount = Amount(script.number())),
        7 => drop(coinbase.outputs.pop()),
        8 => header.height = Height(script.number()),
        9 => header.time_ms = script.number(),
        10 => header.proposer = network().stranger.public(),
        11 => header.utxo_set = Hash([script.byte(); 32]),
        12 => header.next_validators = Hash([script.byte(); 32]),
        13 => header.parent.0[0] ^= 1,
        14 => drop(parent_commit.take()),
        _ => {
            if let Some(commit) = parent_commit {
                commit.round = Round(1);
            }
        }
    }
}
