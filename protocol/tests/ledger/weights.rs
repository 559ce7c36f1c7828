//! Voting weight that follows presence, and seats (`SPEC.md` V-6 to V-8, E-6).

use crate::ledger::support::{BOND, Chain, FEE, bond, key, pay};
use std::collections::BTreeSet;
use std::sync::Arc;
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::bounds::{SEATS, VALIDATORS_MAX};
use timecoin_protocol::codec::{DecodeError, decode, encode};
use timecoin_protocol::finality::Seal;
use timecoin_protocol::genesis::Params;
use timecoin_protocol::keys::{PublicKey, SecretKey, Signature};
use timecoin_protocol::ledger::{BlockParts, ChainState, Signers, build_block};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Transaction, Utxo};
use timecoin_protocol::validator::Weight;
use timecoin_testkit::devnet;

const FOUNDERS: [u16; 4] = [0, 1, 2, 3];

fn secret(n: u16) -> SecretKey {
    let mut seed = [0x55; 32];
    seed[..2].copy_from_slice(&n.to_le_bytes());
    SecretKey::from_seed(&seed)
}

fn public(n: u16) -> PublicKey {
    secret(n).public()
}

/// A chain with three-block epochs, on which the test says who signs.
struct Network {
    chain: Chain,
    waiting: Vec<Transaction>,
    /// The output that pays for new bonds.
    purse: OutPoint,
}

impl Network {
    /// Returns a network under rule set 1, with founders of these bonds in TIME.
    fn new(bonds: &[u64]) -> Self {
        let bonds = (0..).zip(bonds).map(|(n, time)| bond(1, public(n), time * UNITS_PER_TIME));
        let chain = Chain::of(devnet("weights", 3, [pay(1, 10_000 * BOND)].into_iter().chain(bonds)));
        Self { purse: chain.coin(0), chain, waiting: Vec::new() }
    }

    /// Returns a network at the start of its first epoch under rule set 3.
    fn of(bonds: &[u64]) -> Self {
        let mut network = Self::new(bonds);
        network.epochs(2, &[]);
        assert_eq!(network.chain.state.rules, RuleSet::PRESENCE);
        network
    }

    fn bond(&mut self, n: u16, time: u64) {
        let units = time * UNITS_PER_TIME;
        let mut input = self.chain.input(self.purse);
        input.amount = self.waiting.last().map_or(input.amount, |last| last.body.outputs[0].amount);
        let outputs = [pay(1, input.amount.units() - units - FEE), bond(1, public(n), units)];
        let transaction = self.chain.sign_inputs(vec![input], &outputs, &[&key(1), &secret(n)]);
        self.purse = OutPoint { txid: transaction.txid(), index: 0 };
        self.waiting.push(transaction);
    }

    /// Withdraws the largest bond of a key.
    fn unbond(&mut self, n: u16) {
        let is_own = |utxo: &Utxo| matches!(utxo.output.lock, Lock::Bond { validator, .. } if validator == public(n));
        let own = self.chain.state.bonds.iter().filter(|(_, utxo)| is_own(utxo));
        let (outpoint, utxo) = own.max_by_key(|(_, utxo)| utxo.output.amount).unwrap();
        let lock = Lock::Unbonding { validator: public(n), owner: (&key(1).public()).into() };
        let output = Output { amount: Amount(utxo.output.amount.units() - FEE), lock };
        self.waiting.insert(0, self.chain.sign(&[*outpoint], &[output], &[&key(1)]));
    }

    /// Applies a block whose parent commit has the precommits of `present`. It closes the epoch, and
    /// takes the next rules up to set 3, if it can.
    fn block(&mut self, present: &[PublicKey]) {
        let Chain { state, genesis, utxos, .. } = &self.chain;
        let signers: Vec<_> = present.iter().filter_map(|key| state.signers.validators.index_of(key)).collect();
        let seal = |voter| Seal { epoch: state.epoch, txids: Vec::new(), voter, signature: Signature([0; 64]) };
        let seals: Vec<_> = state.validators.members().iter().map(|member| Arc::new(seal(member.key))).collect();
        let transactions: Vec<_> = self.waiting.drain(..).map(Arc::new).collect();
        let parent_commit = self.chain.parent_commit(&signers);
        let parts = BlockParts { parent_commit, transactions: &transactions, seals: &seals, evidence: &[] };
        let proposer = state.validators.members()[0].key;
        let wanted = state.rules.next().unwrap_or(state.rules).min(RuleSet::PRESENCE);
        let (block, built) = build_block(state, &genesis.params, utxos, 0, proposer, parts, wanted).unwrap();
        assert_eq!(block.transactions.len(), transactions.len());
        assert_eq!(self.chain.validate(&block).unwrap(), built);
        self.chain.advance(&built);
    }

    fn epochs(&mut self, count: u64, present: &[u16]) {
        let present: Vec<_> = present.iter().copied().map(public).collect();
        let end = self.chain.state.epoch.0 + count;
        while self.chain.state.epoch.0 < end {
            self.block(&present);
        }
    }

    fn weight(&self, n: u16) -> Weight {
        self.chain.state.validators.weight_of(&public(n))
    }

    /// Runs epochs, and returns a key's weight in the epoch after each: in TIME, or -1 for a seat.
    fn course(&mut self, n: u16, epochs: usize, present: &[u16]) -> Vec<i64> {
        let mut after_epoch = || {
            self.epochs(1, present);
            let weight = self.weight(n);
            if weight.is_seat() { -1 } else { (weight.0 / UNITS_PER_TIME) as i64 }
        };
        (0..epochs).map(|_| after_epoch()).collect()
    }

    /// Returns the founders' share of the present set, in percent.
    fn founders_percent(&self) -> u64 {
        FOUNDERS.iter().map(|n| self.weight(*n).0).sum::<u64>() * 100 / self.chain.state.validators.total().0
    }

    fn seats(&self) -> BTreeSet<PublicKey> {
        let members = self.chain.state.validators.members().iter();
        members.filter(|member| member.weight.is_seat()).map(|member| member.key).collect()
    }
}

#[test]
fn an_absent_validator_loses_its_weight_in_steps_and_regains_it_by_signing_v_6() {
    let mut network = Network::of(&[6_000; 4]);
    assert_eq!(network.course(3, 8, &[0, 1, 2]), [6_000, 5_000, 4_000, 3_000, 2_000, 1_000, -1, -1]);
    network.epochs(30, &[0, 1, 2]);
    assert_eq!(network.course(3, 8, &FOUNDERS), [-1, 1_000, 2_000, 3_000, 4_000, 5_000, 6_000, 6_000]);
    assert!(network.chain.state.bonded().iter().all(|key| key.weight == Weight(6 * BOND)));
}

#[test]
fn a_new_key_has_a_seat_after_two_epochs_and_its_whole_bond_after_nine_e_6() {
    let mut network = Network::of(&[10_000; 4]);
    network.bond(4, 6_000);
    assert_eq!(network.course(4, 9, &[0, 1, 2, 3, 4]), [0, -1, -1, 1_000, 2_000, 3_000, 4_000, 5_000, 6_000]);
}

#[test]
fn a_bond_without_a_node_gets_only_a_seat_v_7() {
    let mut network = Network::of(&[10_000; 4]);
    network.bond(4, 25_000);
    assert_eq!(network.course(4, 5, &FOUNDERS), [0, -1, -1, -1, -1]);
    assert_eq!((network.chain.state.validators.len(), network.chain.state.validators.weighted_len()), (5, 4));
}

#[test]
fn a_raised_bond_of_an_absent_key_adds_no_weight_v_6() {
    let mut network = Network::of(&[10_000, 10_000, 10_000, 10_000, 1_000]);
    network.epochs(1, &[0, 1, 2, 3, 4]);
    network.bond(4, 25_000);
    assert_eq!(network.course(4, 3, &FOUNDERS), [1_000, -1, -1]);
}

#[test]
fn keys_that_sign_in_one_epoch_of_36_never_gather_weight_v_6() {
    let mut network = Network::of(&[10_000; 4]);
    (4..10).for_each(|n| network.bond(n, 7_000));
    let everybody: Vec<_> = (0..10).collect();
    let mut least = 100;
    for epoch in 1..=80 {
        network.epochs(1, if epoch % 36 == 0 { &everybody } else { &FOUNDERS });
        least = least.min(network.founders_percent());
    }
    assert_eq!(least, 85);
}

#[test]
fn one_precommit_of_the_epoch_is_enough_and_one_of_the_epoch_before_is_not_v_6() {
    for (signed_in, kept) in [(0, false), (1, true), (2, true)] {
        let mut network = Network::of(&[6_000; 4]);
        for block in 0..3 {
            assert_eq!(network.chain.state.has_signed(&public(3)), signed_in == 1 && block == 2);
            network.block(&FOUNDERS.map(public)[..if block == signed_in { 4 } else { 3 }]);
        }
        assert!(!network.chain.state.has_signed(&public(0)), "the new epoch has no signers yet");
        let weight = network.chain.state.next_validators.weight_of(&public(3));
        assert_eq!(weight, Weight(if kept { 6 * BOND } else { 5 * BOND }), "block {signed_in}");
    }
}

#[test]
fn a_withdrawal_lowers_the_weight_without_steps_v_6() {
    let mut network = Network::of(&[6_000; 4]);
    network.bond(3, 1_000);
    network.epochs(3, &FOUNDERS);
    network.unbond(3);
    assert_eq!(network.course(3, 2, &FOUNDERS), [7_000, 1_000]);
    network.unbond(3);
    assert_eq!(network.course(3, 2, &FOUNDERS), [1_000, 0]);
}

#[test]
fn the_last_validator_stays_until_another_key_has_weight_e_6() {
    let mut network = Network::of(&[6_000]);
    network.bond(1, 6_000);
    network.unbond(0);
    assert_eq!(network.course(0, 5, &[0]), [6_000; 5]);
    assert!(network.weight(1).is_seat());
    assert_eq!(network.course(0, 2, &[0, 1]), [6_000, 0]);
    assert_eq!(network.weight(1), Weight(BOND));
}

#[test]
fn the_set_changes_only_with_a_closing_block_v_8() {
    let mut network = Network::of(&[6_000; 4]);
    let before = network.chain.state.clone();
    for _ in 0..20 {
        let (_, delta) = network.chain.build_with(&[], &[0, 1, 2]);
        network.chain.advance(&delta);
    }
    let after = &network.chain.state;
    assert_eq!((&after.validators, &after.next_validators), (&before.validators, &before.next_validators));
}

#[test]
fn bonds_from_before_the_change_of_rules_start_with_their_whole_weight_u_1() {
    let mut network = Network::new(&[10_000; 4]);
    network.epochs(1, &FOUNDERS);
    network.bond(4, 6_000);
    assert_eq!(network.course(4, 4, &FOUNDERS), [0, 6_000, 6_000, 5_000]);
}

#[test]
fn the_newest_bonds_have_seats_and_all_other_waiting_keys_get_one_by_lot_v_7() {
    let mut network = Network::of(&[10_000; 4]);
    (4..24).for_each(|n| network.bond(n, 1_000));
    network.epochs(1, &FOUNDERS);
    (24..28).for_each(|n| network.bond(n, 1_000));
    network.epochs(1, &FOUNDERS);
    let mut seated = BTreeSet::new();
    for _ in 0..40 {
        network.epochs(1, &FOUNDERS);
        let seats = network.seats();
        assert_eq!(seats.len(), SEATS);
        assert!((24..28).all(|n| seats.contains(&public(n))));
        seated.extend(seats);
    }
    assert_eq!(seated, (4..28).map(public).collect());
}

#[test]
fn a_large_bond_without_weight_takes_nobodys_vote_and_a_tiny_one_gets_no_seat_v_5() {
    let mut network = Network::of(&[1_000; 4]);
    network.bond(4, 9_000_000);
    network.epochs(3, &FOUNDERS);
    assert_eq!(FOUNDERS.map(|n| network.weight(n)), [Weight(BOND); 4]);
    let mut network = Network::of(&[2_048_000; 2]);
    network.bond(4, 1_999);
    network.bond(5, 2_000);
    network.epochs(2, &FOUNDERS);
    assert_eq!(network.seats(), [public(5)].into());
}

#[test]
fn a_full_set_keeps_room_for_seats_and_admits_a_larger_bond_v_7() {
    let mut network = Network::of(&[1_000; VALIDATORS_MAX]);
    let everybody: Vec<_> = (0..=VALIDATORS_MAX as u16).collect();
    network.bond(1_024, 1_200);
    assert_eq!(network.course(1_024, 5, &everybody), [0, -1, -1, 200, 400]);
    let set = &network.chain.state.validators;
    assert_eq!((set.len(), set.weighted_len()), (VALIDATORS_MAX, VALIDATORS_MAX - SEATS));
}

#[test]
fn long_unbonding_makes_the_steps_small_v_6() {
    let params = |unbonding_blocks| Params { unbonding_blocks, ..devnet("steps", 60, []).params };
    let steps = |set: RuleSet, unbonding_blocks| set.with(&params(unbonding_blocks)).weight_steps();
    assert_eq!(steps(RuleSet::new(2).unwrap(), 180), None);
    assert_eq!([180, 10_079, 10_080].map(|blocks| steps(RuleSet::PRESENCE, blocks)), [Some(6), Some(6), Some(7)]);
}

#[test]
fn the_signers_of_an_epoch_are_part_of_the_state_and_not_of_the_set_b_8() {
    let after = |present: &[u16]| {
        let mut network = Network::of(&[6_000; 4]);
        let present: Vec<_> = present.iter().copied().map(public).collect();
        (0..2).for_each(|_| network.block(&present));
        network.chain.state
    };
    let (all, three) = (after(&FOUNDERS), after(&[0, 1, 2]));
    assert_ne!(all.signers, three.signers);
    assert_ne!(encode(&all.signers), encode(&three.signers));
    assert_eq!((&all.signers.validators, encode(&all.signers.validators)), (&all.validators, encode(&all.validators)));
    let stored: ChainState = decode(&encode(&three), usize::MAX).unwrap();
    assert_eq!(ChainState { rules: three.rules, ..stored }, three);

    let with_record = |record: &[u8]| encode(&(all.epoch, 0xffff_u64, record, &all.validators));
    assert_eq!(decode(&with_record(&[0b1111]), 1_024), Ok(all.signers.clone()));
    assert_eq!(decode::<Signers>(&with_record(&[0b1_0000]), 1_024), Err(DecodeError::Malformed));
    assert_eq!(decode::<Signers>(&with_record(&[]), 1_024), Err(DecodeError::NotCanonical));
}

/// Compares one line for each fact with `tests/vectors/weights.txt`.
#[test]
fn the_golden_vectors_of_rule_set_3_hold() {
    let mut network = Network::of(&[10_000, 10_000, 10_000, 7_001]);
    (4..16).for_each(|n| network.bond(n, 1_000 + u64::from(n)));
    let present = [0, 1, 2, 4, 5, 6].map(public);
    let mut lines = Vec::new();
    for _ in 0..18 {
        network.block(&present);
        let state = &network.chain.state;
        lines.push(format!("block {} hash {}", state.height, state.hash));
        if state.height.0.is_multiple_of(3) || state.height.0 == 8 {
            lines.push(format!("block {} state {}", state.height, hex::encode(encode(&state.carried()))));
        }
    }
    crate::ledger::vectors::check_against("weights.txt", &lines);
}
