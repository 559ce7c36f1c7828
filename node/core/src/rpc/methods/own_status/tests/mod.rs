mod bonding;

use super::*;
use crate::status::validators::tests::{self, Chain};
use std::collections::BTreeMap;
use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::block::evidence::EvidenceKind;
use timecoin_protocol::engine::{Cause, Signing, Suspension};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::{Offender, genesis_state};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Utxo};
use timecoin_protocol::validator::{Epoch, Height, Validator, ValidatorSet};
use timecoin_testkit::devnet;

const PARAMS: Params =
    Params { block_interval_ms: 1_000, block_reward_units: 0, unbonding_blocks: 1_800, epoch_blocks: 600 };

fn key(byte: u8) -> PublicKey {
    PublicKey([byte; 32])
}

fn bond(byte: u8) -> Output {
    Output { amount: Amount(BOND_UNITS_MIN), lock: Lock::Bond { validator: key(byte), owner: Owner([byte; 20]) } }
}

/// Returns a network of four equal validators, in which key 9 has no bond.
fn state() -> ChainState {
    genesis_state(&Genesis { time_ms: 0, params: PARAMS, ..devnet("test", 600, (1..=4).map(bond)) }).unwrap()
}

fn with_bond(state: &ChainState, byte: u8) -> ChainState {
    let mut bonds = (*state.bonds).clone();
    let utxo = Utxo { output: bond(byte), height: 1, coinbase: false };
    bonds.insert(OutPoint { txid: Txid([byte; 32]), index: 0 }, utxo);
    ChainState { bonds: Arc::new(bonds), ..state.clone() }
}

fn said(byte: u8, state: &ChainState) -> String {
    facts(byte, state).sentence()
}

fn outlook(signing: Signing) -> Outlook {
    Outlook { signing, awaited_tip: None, peers_height: Height(0), liveness: Liveness::Deciding, date_ms: 0 }
}

fn facts(byte: u8, state: &ChainState) -> Facts<'_> {
    Facts {
        key: Some(key(byte)),
        state,
        params: &PARAMS,
        synced: true,
        has_peers: true,
        has_quorum: true,
        outlook: outlook(Signing::Enabled),
        bond_changes: false,
    }
}

/// Regression test: a halted chain promised the rewards "in about 1 s".
#[test]
fn no_time_is_promised_during_a_halt() {
    let payout = state().validators.members().iter().find(|member| member.key == key(1)).unwrap().payout;
    let earned = ChainState { rewards: Arc::new([(payout, Amount(150_000_000))].into()), ..state() };
    let halted = Outlook { liveness: Liveness::Stalled, ..outlook(Signing::Enabled) };
    let sentence = Facts { outlook: halted, ..facts(1, &earned) }.sentence();
    assert!(sentence.ends_with("when the epoch ends, in about 600 blocks."), "{sentence}");
}

#[test]
fn a_validator_hears_that_it_votes() {
    assert_eq!(
        said(1, &state()),
        "This node votes, with 25.0 % of the voting weight. It has its full vote, for a bond of 1000 TIME."
    );
    let payout = state().validators.members().iter().find(|member| member.key == PublicKey([1; 32])).unwrap().payout;
    let earned = ChainState { rewards: Arc::new([(payout, Amount(150_000_000))].into()), ..state() };
    assert!(said(1, &earned).contains("TIME. It has earned 1.5 TIME, which are paid when the epoch ends, in about"));
    assert!(!said(1, &earned).contains("other validators"));
    let members = earned.validators.members().iter().map(|member| Validator { payout, ..*member });
    let shared = ChainState { validators: Arc::new(ValidatorSet::new(members.collect())), ..earned };
    assert!(said(1, &shared).ends_with("That includes other validators with the same payout address."));
}

#[test]
fn a_node_that_does_not_vote_hears_why_and_what_to_do() {
    let state = state();
    let no_key = Facts { key: None, ..facts(1, &state) };
    assert!(no_key.sentence().contains("no validator key. To make one, run `timed keys --generate"));
    assert!(said(9, &state).contains("no money is bonded for its key. Bond at least 1000 TIME with `time-cli bond"));
    let joining = with_bond(&state, 9);
    assert_eq!(said(9, &joining), "This node does not vote yet: it votes from epoch 2 on, in about 20 min.");
    let late = ChainState { height: Height(590), ..joining };
    assert_eq!(said(9, &late), "This node does not vote yet: it votes from epoch 2 on, in about 11 min.");
    let behind = Facts { synced: false, ..facts(1, &state) };
    assert!(behind.sentence().contains("it is behind the network, at block 0, and is catching up"));
}

/// Regression test: showing "No money is bonded" right after a bond became final led people to
/// bond twice.
#[test]
fn a_node_that_has_just_bonded_is_not_told_to_bond_again() {
    let state = state();
    let said = Facts { bond_changes: true, ..facts(9, &state) }.sentence();
    assert!(said.contains("changes with the next block") && !said.contains("Bond at least"), "{said}");
    let behind = Facts { synced: false, ..facts(9, &state) }.sentence();
    assert!(behind.contains("catching up") && !behind.contains("Bond at least"), "{behind}");
}

#[test]
fn the_flag_for_a_first_bond_is_set_exactly_when_the_text_advises_one() {
    let (state, bonded) = (state(), with_bond(&state(), 9));
    let newcomer = facts(9, &state);
    for (facts, expected) in [
        (newcomer, true),
        (facts(1, &state), false),
        (facts(9, &bonded), false),
        (Facts { key: None, ..newcomer }, false),
        (Facts { synced: false, ..newcomer }, false),
        (Facts { bond_changes: true, ..newcomer }, false),
    ] {
        let needs_bond = facts.needs_bond(&ValidatorStatuses::of(facts.state, facts.params));
        assert_eq!((needs_bond, facts.sentence().contains(&bond_advice())), (expected, expected));
    }
}

#[test]
fn a_key_that_is_in_use_elsewhere_needs_its_operator() {
    let suspension = Suspension { cause: Cause::OwnSignature, after_epoch: Epoch(3), after_ms: 0 };
    let said = Facts { outlook: outlook(Signing::Disabled(suspension)), ..facts(1, &state()) }.sentence();
    assert!(said.contains("Stop every other node that has this key"), "{said}");
}

#[test]
fn a_key_that_does_not_sign_hears_when_it_will() {
    let state = state();
    let recovering = Signing::Recovering { heard: Weight(1), total: Weight(4) };
    let disabled = Signing::Disabled(Suspension { cause: Cause::Missing, after_epoch: Epoch(3), after_ms: 0 });
    for (signing, reason, remedy) in [
        (recovering, "25 % of the voting weight", "This takes seconds"),
        (disabled, "resumes when epoch 4 begins", "Nothing needs to be done"),
    ] {
        let said = Facts { outlook: outlook(signing), ..facts(1, &state) }.sentence();
        assert!(said.contains(reason) && said.contains(remedy), "{said}");
    }
}

/// Regression test: an isolated node said that it voted, or that it was catching up.
#[test]
fn a_node_that_hears_too_few_does_not_claim_to_vote() {
    let state = state();
    for synced in [true, false] {
        let said = Facts { synced, has_peers: false, has_quorum: false, ..facts(1, &state) }.sentence();
        assert!(said.contains("it has no peers"), "{said}");
    }
    assert!(Facts { has_quorum: false, ..facts(1, &state) }.sentence().contains("nothing becomes final"));
    let only_validator = Facts { has_peers: false, ..facts(1, &state) };
    assert!(only_validator.sentence().starts_with("This node votes"));
}

#[test]
fn a_leaving_node_hears_how_long_it_is_needed_and_when_the_money_is_free() {
    let mut state = state();
    Arc::make_mut(&mut state.bonds).retain(|_, utxo| utxo.output != bond(1));
    let output = Output { lock: Lock::Unbonding { validator: key(1), owner: Owner([7; 20]) }, ..bond(1) };
    Arc::make_mut(&mut state.bonds)
        .insert(OutPoint { txid: Txid([7; 32]), index: 0 }, Utxo { output, height: 1, coinbase: false });
    assert!(!said(2, &state).contains("unbonding"));
    assert!(!said(1, &ChainState { height: Height(1_800), ..state.clone() }).contains("unbonding"));
    let leaving = said(1, &state);
    assert_eq!(
        leaving,
        "This node votes to the end of epoch 1, for about 20 min; keep it running until then. 1000 TIME are \
         unbonding, and can be spent from block 1801 on, in about 30 min."
    );
    let offender = Offender { kind: EvidenceKind::DoubleSeal, height: Height(1) };
    let offenders = Arc::new(BTreeMap::from([(key(1), offender)]));
    let slashed = ChainState { offenders, ..state };
    assert!(!said(1, &slashed).contains("time-cli unbond"), "no bond is left to withdraw");
    let removed = said(1, &with_bond(&slashed, 1));
    assert!(removed.contains("lost its vote for good") && removed.contains("time-cli unbond"), "{removed}");
}

#[test]
fn a_bond_of_less_than_a_2048th_of_all_is_too_small() {
    let mut state = with_bond(&state(), 9);
    let mut bonds = (*state.bonds).clone();
    for utxo in bonds.values_mut().filter(|utxo| utxo.height == 0) {
        utxo.output.amount = Amount(1_000 * BOND_UNITS_MIN);
    }
    state.bonds = Arc::new(bonds);
    let said = said(9, &state);
    assert!(
        said.contains(
            "1000 TIME is less than one part in 2048 of the voting weight. Bond more: it takes about 1955 TIME"
        ),
        "{said}"
    );
}

fn said_on(chain: &Chain, number: u16) -> String {
    Facts { key: Some(tests::key(number)), params: &chain.genesis.params, ..facts(1, &chain.state) }.sentence()
}

#[test]
fn a_new_validator_hears_each_stage_of_its_way_to_a_full_vote_v_7() {
    let mut chain = Chain::under(RuleSet::PRESENCE);
    chain.bond(9, 6_000);
    let expected = [
        "This node does not vote yet: its bond of 6000 TIME waits for a seat, in which the node shows that it signs. If \
         it keeps signing, it votes from epoch 6 on, in about 40 s, and has its full vote from epoch 11 on, in about 90 s.",
        "This node does not vote yet: its bond of 6000 TIME has a seat, in which the node shows that it signs. If it \
         keeps signing, it votes from epoch 6 on, in about 20 s, and has its full vote from epoch 11 on, in about 70 s.",
        "This node votes, with 4.0 % of the voting weight. It is gaining weight: 1000 of its bond of 6000 TIME count \
         now. If it keeps signing, its full vote comes from epoch 11 on, in about 50 s.",
    ];
    for sentence in expected {
        assert_eq!(said_on(&chain, 9), sentence);
        chain.epochs(2, &[]);
    }
    chain.epochs(3, &[]);
    assert!(
        said_on(&chain, 9).ends_with("20.0 % of the voting weight. It has its full vote, for a bond of 6000 TIME.")
    );
}

#[test]
fn a_validator_that_was_absent_hears_its_way_back_v_6() {
    let mut chain = Chain::under(RuleSet::PRESENCE);
    chain.epochs(2, &[1]);
    assert_eq!(
        said_on(&chain, 1),
        "This node votes, with 21.7 % of the voting weight. Its weight is fading, as after an epoch without its \
         signature: 5000 of its bond of 6000 TIME count now, and 4000 in the next epoch. If it keeps signing, its full \
         vote comes from epoch 7 on, in about 30 s."
    );
}

#[test]
fn keys_without_a_node_lower_no_share_and_make_others_wait_for_the_lot_v_7() {
    let mut chain = Chain::under(RuleSet::PRESENCE);
    let absent: Vec<u16> = (10..40).collect();
    absent.iter().for_each(|number| chain.bond(*number, 1_000));
    let said = said_on(&chain, 39);
    assert!(said.contains("waits for a seat. Each epoch, 4 of the 26 waiting keys get one by lot"), "{said}");
    chain.epochs(2, &absent);
    assert!(said_on(&chain, 1).starts_with("This node votes, with 25.0 %"));
    chain.unbond(10);
    assert!(said_on(&chain, 10).contains("no money is bonded"), "a seat need not keep running");
}

#[test]
fn the_last_validator_hears_that_it_must_stay_e_6() {
    let said = said(1, &ChainState { bonds: Arc::default(), ..state() });
    assert!(said.contains("until another key has weight; keep it running, or the chain halts"), "{said}");
}

#[test]
fn the_advice_for_a_small_bond_allows_for_weight_that_others_still_gain_v_5() {
    let mut chain = Chain::under(RuleSet::PRESENCE);
    chain.bond(2, 20_446_000);
    chain.bond(9, 1_000);
    assert!(said_on(&chain, 9).contains("Bond more: it takes about 10000 TIME in all."));
    chain.bond(9, 9_000);
    chain.epochs(12, &[]);
    assert!(said_on(&chain, 9).contains("It has its full vote"));
}

#[test]
fn seats_take_eight_of_the_places_v_5() {
    let mut chain = Chain::under(RuleSet::new(2).unwrap());
    (10..1_023).for_each(|number| chain.bond(number, 2_000));
    chain.epochs(1, &[]);
    chain.bond(9, 1_999);
    let said = said_on(&chain, 9);
    assert!(said.contains("1016 validators have larger ones. Bond more: it takes over 2000 TIME"), "{said}");
}
