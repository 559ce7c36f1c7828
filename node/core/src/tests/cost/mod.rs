//! Counts the instructions and allocations that a payment costs a node, by stage: `.ci/long cost`.
//!
//! Times vary by a third on shared machines, which hides a gain of a few percent. So this runs the real stages of all
//! nodes on one thread, in virtual time and fixed batches, and lets Callgrind count. Each tick is one turn of each node:
//!
//! ```text
//! receive ─► verify ─► decide ─► execute ─► write ─► publish ─► notify        and at the end: checkpoint
//!    ▲                                                  │
//!    └──────────────── gossip, votes, requests ─────────┘
//! ```
//!
//! Payments arrive over a WebSocket, whose client has subscribed to their statuses. Each spends the coin of a key that
//! is used once, and pays a new address and its change. Messages between nodes are handed over as bytes.
//!
//! The counts lack libp2p, the kernel, cache misses, and the waking of threads. `testnet load` has those.

mod callgrind;
mod client;
pub(crate) mod meter;
pub(crate) mod node;

use crate::clock::VIRTUAL_TIME;
use meter::{Meter, Stage};
use node::{Node, Parts};
use std::sync::Arc;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::Time;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::{SecretKey, Signed, verify_batch};
use timecoin_protocol::transaction::Transaction;
use timecoin_testkit::{bond, coin, devnet, genesis_output, key, spend};

/// Length of a tick: the pause between turns on a busy machine, in milliseconds.
const TICK_MS: u64 = 16;
/// Number of payments that the network gets in each tick, which makes 4,000 a second.
const PAYMENTS_PER_TICK: usize = 64;
/// Number of ticks before the load, in which the validators learn that they may sign.
const WARM_UP_TICKS: usize = 150;
/// Number of ticks after the load within which all payments must be in blocks.
const SETTLING_TICKS_MAX: usize = 300;
const COIN_UNITS: u64 = 100_000_000;
const FEE_UNITS: u64 = 20_000;

/// Returns a network and its signed payments.
pub(crate) fn load(validators: &[SecretKey], payments: usize) -> (Genesis, Vec<Transaction>) {
    let payers: Vec<SecretKey> = (0..payments).map(|number| key(2, number)).collect();
    let coins = payers.iter().map(|payer| coin(&payer.public(), COIN_UNITS));
    let bonds = validators.iter().map(|validator| bond(validator.public(), BOND_UNITS_MIN));
    let genesis = devnet("cost", 600, coins.chain(bonds));
    let hash = genesis.hash();
    let pay = |(number, payer): (usize, &SecretKey)| {
        let price = COIN_UNITS / 4;
        let outputs = [coin(&key(3, number).public(), price), coin(&payer.public(), COIN_UNITS - price - FEE_UNITS)];
        spend([(genesis_output(&hash, number), COIN_UNITS)], outputs, "", &[payer], &hash)
    };
    (genesis, payers.iter().enumerate().map(pay).collect())
}

fn tick(nodes: &mut [Node<'_>], meter: &Meter) {
    VIRTUAL_TIME.set(VIRTUAL_TIME.get().map(|now| now.plus_ms(TICK_MS)));
    nodes.iter_mut().for_each(|node| node.turn(meter));
    node::exchange(nodes, meter);
}

/// Takes `payments` to their blocks and checkpoints. `begin` is called when the preparations are done.
fn run(validators: usize, payments: usize, begin: impl FnOnce()) -> Meter {
    crate::platform::allow_many_files(); // as `timed` does; a Mac begins with 256
    let keys: Vec<SecretKey> = (0..validators).map(|number| key(1, number)).collect();
    let (genesis, payments) = load(&keys, payments);
    VIRTUAL_TIME.set(Some(Time(0).plus_ms(genesis.time_ms)));
    let genesis = Arc::new(genesis);
    let (parts, stages): (Vec<_>, Vec<_>) = keys.iter().map(|key| Parts::open(&genesis, Some(key))).unzip();
    parts.iter().for_each(|own| own.connect(&parts));
    let mut nodes: Vec<Node<'_>> = parts.iter().zip(stages).map(|(parts, stages)| Node::start(parts, stages)).collect();
    for (number, node) in nodes.iter_mut().enumerate() {
        node.subscribe(payments.iter().skip(number).step_by(validators));
    }
    (0..WARM_UP_TICKS).for_each(|_| tick(&mut nodes, &Meter::new()));

    begin();
    let meter = Meter::new();
    for batch in payments.chunks(PAYMENTS_PER_TICK) {
        for (number, node) in nodes.iter_mut().enumerate() {
            node.client.send(batch.iter().skip(number).step_by(validators));
        }
        tick(&mut nodes, &meter);
    }
    let is_settled = (0..SETTLING_TICKS_MAX).any(|_| {
        tick(&mut nodes, &meter);
        nodes.iter().map(|node| node.client.committed).sum::<usize>() == payments.len()
    });
    assert!(is_settled, "the last answers: {:?}", nodes.iter().map(|node| node.client.last()).collect::<Vec<_>>());
    nodes.iter().for_each(|node| node.checkpoint(&meter));
    check_signatures(&payments, validators, &genesis, &meter);
    meter
}

/// Measures the floor: each node checks each signature once, in the batch of its tick.
fn check_signatures(payments: &[Transaction], validators: usize, genesis: &Genesis, meter: &Meter) {
    let hash = genesis.hash();
    for batch in payments.chunks(PAYMENTS_PER_TICK) {
        let mut checks = Vec::new();
        batch.iter().for_each(|payment| payment.signature_checks(&hash, &mut checks));
        for _ in 0..validators {
            assert!(meter.measure(Stage::Signature, || verify_batch(&checks, &mut rand::rng())));
        }
    }
}

#[test]
fn the_measured_load_passes_through_every_stage() {
    for validators in [1, 4] {
        let meter = run(validators, 2 * PAYMENTS_PER_TICK, || {});
        for stage in Stage::ALL {
            assert!(meter.allocated(stage).count > 0, "{stage:?} with {validators} validators");
        }
    }
}
