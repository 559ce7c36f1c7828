//! The advice "Bond more" among a thousand validators, followed with real transactions. Nodes cannot
//! stage it: a quorum of such a set has hundreds of members.

use super::*;
use timecoin_protocol::bounds::VALIDATORS_MAX;
use timecoin_protocol::engine::MemoryLedger;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::ledger::{BlockParts, build_block};
use timecoin_testkit::{coin, spend};

/// Fee of a bond, in units.
const FEE: u64 = 1_000_000;

fn own_key() -> SecretKey {
    SecretKey::from_seed(&[9; 32])
}

fn own_bond(units: u64) -> Output {
    timecoin_testkit::bond(own_key().public(), units)
}

/// Returns a network with other validators of these weights in TIME, and one own bond of the minimum.
fn network(others: impl Iterator<Item = u64>) -> Genesis {
    let other = |(whole, number): (u64, u16)| {
        let mut seed = [0; 32];
        seed[..2].copy_from_slice(&number.to_be_bytes());
        timecoin_testkit::bond(SecretKey::from_seed(&seed).public(), whole * UNITS_PER_TIME)
    };
    let own = [coin(&own_key().public(), 100 * BOND_UNITS_MIN), own_bond(BOND_UNITS_MIN)];
    Genesis { time_ms: 0, params: PARAMS, ..devnet("test", 600, own.into_iter().chain(others.zip(0..).map(other))) }
}

/// Returns the own status after a block that is offered a further bond of `units`.
fn status_after_bond(genesis: &Genesis, units: u64) -> String {
    let (key, state) = (own_key(), genesis_state(genesis).unwrap());
    let (outpoint, utxo) = genesis.utxos().next().unwrap();
    let funds = utxo.output.amount.units();
    let outputs = [own_bond(units), coin(&key.public(), funds - units - FEE)];
    let bond = Arc::new(spend([(outpoint, funds)], outputs, "", &[&key], &genesis.hash()));
    let parts = BlockParts { transactions: &[bond], ..BlockParts::default() };
    let (ledger, proposer) = (MemoryLedger::new(genesis.utxos()), state.validators.members()[0].key);
    let (_, delta) = build_block(&state, &PARAMS, &ledger, 0, proposer, parts, state.rules).unwrap();
    Facts { key: Some(key.public()), ..facts(1, &delta.state) }.sentence()
}

fn units_after(said: &str, words: &str) -> u64 {
    let (_, rest) = said.split_once(words).unwrap_or_else(|| panic!("{said}"));
    rest.split(' ').next().unwrap().parse::<u64>().unwrap() * UNITS_PER_TIME
}

#[test]
fn more_than_the_stated_amount_wins_a_place_in_a_full_set_v_5() {
    let genesis = network((3_000..).take(VALIDATORS_MAX));
    let said = status_after_bond(&genesis, 0);
    assert!(said.contains("its bond of 1000 TIME is too small, because 1024 validators have larger ones"), "{said}");
    let missing = units_after(&said, "it takes over ") - BOND_UNITS_MIN;
    assert!(status_after_bond(&genesis, missing - 1).contains("Bond more"));
    assert!(status_after_bond(&genesis, missing + 1).contains("it votes from epoch 2 on"));
}

/// Regression test: the missing amount was too small for a bond, and the message did not say so.
#[test]
fn a_small_gap_takes_a_bond_of_the_stated_minimum_v_5() {
    let genesis = network((1_001..).take(VALIDATORS_MAX).map(|whole: u64| whole.min(1_100)));
    let said = status_after_bond(&genesis, 0);
    assert_eq!(status_after_bond(&genesis, units_after(&said, "it takes over ") - BOND_UNITS_MIN + 1), said);
    assert!(status_after_bond(&genesis, units_after(&said, "at least ")).contains("it votes from epoch 2 on"));
}

/// Regression test: the amount ignored other bonds without a vote, and so was too small.
#[test]
fn the_stated_amount_suffices_among_many_small_bonds_v_5() {
    let genesis = network(std::iter::repeat_n(1_000, 1_000).chain([5_000_000]));
    let missing = units_after(&status_after_bond(&genesis, 0), "it takes about ") - BOND_UNITS_MIN;
    assert!(status_after_bond(&genesis, missing - UNITS_PER_TIME).contains("Bond more"));
    assert!(status_after_bond(&genesis, missing).contains("it votes from epoch 2 on"));
}
