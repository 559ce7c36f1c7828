//! Benchmarks block validation and UTXO set hashing.

#![allow(missing_docs, clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

use divan::counter::ItemsCount;
use divan::{Bencher, black_box};
use std::collections::HashMap;
use std::sync::Arc;
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::block::Block;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{Domain, Txid, hash_bytes};
use timecoin_protocol::keys::{PublicKey, Signature};
use timecoin_protocol::ledger::{
    BlockParts, ChainState, Unavailable, UtxoSet, UtxoSetHash, apply_block, build_block, genesis_state,
};
use timecoin_protocol::transaction::{Input, OutPoint, Transaction, TransactionBody, Utxo};
use timecoin_testkit::{bond, coin, devnet};

/// Size of the UTXO set before the block.
const UTXOS: u32 = 100_000;

fn main() {
    divan::main();
}

struct Memory(HashMap<OutPoint, Utxo>);

impl UtxoSet for Memory {
    fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, Unavailable> {
        Ok(self.0.get(outpoint).copied())
    }
}

fn key(n: u32) -> PublicKey {
    let mut key = [0x11; 32];
    key[..4].copy_from_slice(&n.to_be_bytes());
    PublicKey(key)
}

/// Returns a genesis with [`UTXOS`] coins, and its chain.
fn chain() -> (Genesis, ChainState, Memory) {
    let coins = (0..UTXOS).map(|n| coin(&key(n), UNITS_PER_TIME));
    let genesis = Genesis { time_ms: 0, ..devnet("bench", 60, coins.chain([bond(key(0), BOND_UNITS_MIN)])) };
    let state = genesis_state(&genesis).unwrap();
    let utxos = Memory(genesis.utxos().collect());
    (genesis, state, utxos)
}

/// Returns a payment with change from each of the first `count` coins. Signatures are blank, since
/// block validation does not check them.
fn payments(genesis: &Genesis, count: u32) -> Vec<Arc<Transaction>> {
    let txid = Txid(genesis.hash().0);
    let payment = |n: u32| {
        let body = TransactionBody {
            inputs: vec![Input { outpoint: OutPoint { txid, index: n }, amount: Amount(UNITS_PER_TIME) }],
            outputs: vec![coin(&key(n + 1), UNITS_PER_TIME / 2), coin(&key(n), UNITS_PER_TIME / 2 - 11_000)],
            memo: Vec::new(),
            signers: vec![key(n)],
        };
        Transaction::new(body, vec![Signature([0; 64])])
    };
    (0..count).map(payment).map(Arc::new).collect()
}

#[divan::bench(args = [10, 1_000, 5_000], sample_count = 20)]
fn apply_block_of_payments(bencher: Bencher, count: u32) {
    let (genesis, state, utxos) = chain();
    let transactions = payments(&genesis, count);
    let (block, _): (Block, _) = build_block(
        &state,
        &genesis.params,
        &utxos,
        1,
        key(0),
        BlockParts { transactions: &transactions, ..BlockParts::default() },
    )
    .unwrap();
    assert_eq!(block.transactions.len(), transactions.len());
    bencher
        .counter(ItemsCount::new(count))
        .bench_local(|| apply_block(&state, &genesis.params, &utxos, black_box(&block)).unwrap().unwrap());
}

#[divan::bench(args = [1_000, 5_000], sample_count = 20)]
fn build_block_of_payments(bencher: Bencher, count: u32) {
    let (genesis, state, utxos) = chain();
    let transactions = payments(&genesis, count);
    bencher.counter(ItemsCount::new(count)).bench_local(|| {
        build_block(
            &state,
            &genesis.params,
            &utxos,
            1,
            key(0),
            BlockParts { transactions: black_box(&transactions), ..BlockParts::default() },
        )
        .unwrap()
    });
}

/// Hashes new outputs into a set with no empty parts.
#[divan::bench(args = [1, 10, 1_000])]
fn hash_new_outputs(bencher: Bencher, count: u32) {
    let entry = |n: u32| {
        let utxo = Utxo { output: coin(&key(n), UNITS_PER_TIME), height: 1, coinbase: false };
        (OutPoint { txid: Txid(hash_bytes(Domain::Txid, &n.to_le_bytes())), index: 0 }, utxo)
    };
    let before = UtxoSetHash::default().after(&(10_000..20_000).map(entry).collect::<Vec<_>>(), &[]);
    let created: Vec<_> = (0..count).map(entry).collect();
    bencher.counter(ItemsCount::new(count)).bench_local(|| before.after(black_box(&created), &[]).commitment());
}
