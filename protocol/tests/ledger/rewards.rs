//! Tests of rewards (`SPEC.md` B-6) and of deriving validators from bonds (V-5).

use crate::ledger::support::{
    BOND, Chain, FEE, REWARD, bond, key, next_epoch, owner, pay, rewards, sealing, seals, short_epochs, validator_key,
};
use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::VALIDATORS_MAX;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::{BlockReward, COINBASE_INPUT, Rewards, coinbase, validators_from_bonds};
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Utxo};
use timecoin_protocol::validator::Weight;

/// Returns the weight and payout of the validator at `index`.
fn member(chain: &Chain, index: u16) -> (u64, Owner) {
    let validator = chain.state.validators.at(index).unwrap();
    (validator.weight.0, validator.payout)
}

/// Returns the unpaid rewards after an empty ordinary block with `present` in its parent commit.
fn due(chain: &Chain, present: &[u16]) -> Rewards {
    let commit = chain.parent_commit(present);
    let reward = coinbase(&chain.state, &chain.genesis.params, commit.as_ref(), Amount(0), false);
    assert_eq!(reward.coinbase.outputs, []);
    Arc::unwrap_or_clone(reward.due)
}

/// Covers block rewards (B-6).
#[test]
fn the_first_block_rewards_all_validators_by_weight() {
    let chain = Chain::new();
    let BlockReward { coinbase, due, supply } = coinbase(&chain.state, &chain.genesis.params, None, Amount(FEE), false);
    assert_eq!((coinbase.inputs, coinbase.outputs), (vec![COINBASE_INPUT], vec![]));
    assert_eq!(coinbase.memo, 1_u64.to_le_bytes());
    let part = |index| (REWARD + FEE) / 6 * (member(&chain, index).0 / BOND);
    let expected: Rewards = (0..3).map(|index| (member(&chain, index).1, Amount(part(index)))).collect();
    assert_eq!(*due, expected);
    assert_eq!(supply, Amount(chain.state.supply.units() + REWARD));
}

/// Regression test (B-6): the included precommits shared the whole pot, so a proposer earned more
/// by omitting others.
#[test]
fn nobody_earns_more_because_others_are_left_out() {
    let mut chain = Chain::new();
    chain.grow(&[]);
    let earned = |present: &[u16]| {
        let (block, delta) = chain.build_with(&[chain.payment(0, 1)], present);
        assert_eq!(chain.validate(&block).as_ref(), Ok(&delta));
        let parts = [0, 1, 2].map(|index| {
            let owner = member(&chain, index).1;
            delta.state.rewards[&owner].units() - chain.state.rewards[&owner].units()
        });
        let grown = delta.state.supply.units() + FEE - chain.state.supply.units();
        assert_eq!(grown, parts.iter().sum::<u64>(), "an unearned part is not minted, and fees in it are burned");
        parts
    };
    let [first, second, third] = earned(&[0, 1, 2]);
    assert_eq!(first + second + third, REWARD + FEE);
    assert_eq!(earned(&[0, 2]), [first, 0, third]);
    assert_eq!(earned(&[1]), [0, second, 0]);
}

/// Covers block rewards (B-6).
#[test]
fn a_commit_in_any_order_or_with_strangers_rewards_each_sharer_once() {
    let mut chain = Chain::new();
    chain.grow(&[]);
    assert_eq!(due(&chain, &[2, 0, 2, 9_999]), due(&chain, &[0, 2]));
    assert_eq!(due(&chain, &[]), due(&chain, &[0, 1, 2]), "there is always a validator to reward");
}

/// Covers block rewards (B-6).
#[test]
fn parts_are_rounded_down_and_the_rest_is_not_minted() {
    let mut genesis = crate::ledger::support::genesis();
    genesis.params.block_reward_units = 10_001;
    genesis.outputs.retain(|output| !matches!(output.lock, Lock::Bond { .. }));
    genesis.outputs.extend((0..3).map(|n| bond(100 + n, validator_key(n).public(), BOND)));
    let chain = Chain::of(genesis);
    let due = due(&chain, &[]);
    assert_eq!([0, 1, 2].map(|index| due[&member(&chain, index).1].units()), [3_333; 3]);
    let (_, delta) = chain.build(&[]);
    assert_eq!(delta.state.supply.units(), chain.state.supply.units() + 9_999);
}

/// Otherwise a thousand validators would create a thousand outputs per block (B-6).
#[test]
fn the_block_that_closes_an_epoch_pays_what_all_of_its_blocks_earned() {
    let mut chain = sealing();
    let due = chain.state.rewards_due();
    assert_eq!((due.units(), chain.state.height.0), (3 * REWARD, 3));
    chain.seals = seals(&chain, &[]);
    let payment = chain.payment(0, 1);
    let delta = chain.grow(&[payment]);
    assert_eq!(rewards(&delta).iter().sum::<u64>(), 4 * REWARD + FEE);
    let paid: Vec<Lock> = delta.created[1..].iter().map(|(_, utxo)| utxo.output.lock).collect();
    let mut owners: Vec<Owner> = [0, 1, 2].map(|index| member(&chain, index).1).to_vec();
    owners.sort_unstable();
    assert_eq!(paid, owners.into_iter().map(Lock::Address).collect::<Vec<_>>());
    assert!(chain.state.rewards.is_empty());
}

/// A reward below the dust limit accumulates until it can be paid (B-6, L-4).
#[test]
fn dust_stays_due_until_a_later_epoch() {
    let mut chain = short_epochs();
    // Weights of 1, 2 and 3 bonds: 80, 160 and 240 units a block, 320, 640 and 960 an epoch.
    chain.genesis.params.block_reward_units = 480;
    next_epoch(&mut chain, &[]);
    let left: Vec<u64> = chain.state.rewards.values().map(|amount| amount.units()).collect();
    assert_eq!(left, [320]);
    next_epoch(&mut chain, &[]);
    assert!(chain.state.rewards.is_empty(), "two epochs are 640 units: {:?}", chain.state.rewards);
}

/// Covers block rewards (B-6).
#[test]
fn a_block_with_nothing_to_share_rewards_nobody() {
    let mut genesis = crate::ledger::support::genesis();
    genesis.params.block_reward_units = 0;
    let mut chain = Chain::of(genesis);
    let before = chain.state.supply;
    assert!(chain.grow(&[]).state.rewards.is_empty());
    chain.grow(&[chain.payment(0, 1)]);
    assert_eq!(chain.state.rewards_due().units(), FEE, "fees are shared without a reward");
    assert_eq!(chain.state.supply, before);
}

/// Covers block rewards (B-6).
#[test]
fn the_supply_never_overflows() {
    let mut genesis = crate::ledger::support::genesis();
    let room = 600;
    let rest = u64::MAX - room - genesis.supply().unwrap().units();
    genesis.outputs.push(pay(0, rest));
    let mut chain = Chain::of(genesis);
    for _ in 0..2 {
        chain.grow(&[]);
        assert_eq!((chain.state.rewards_due().units(), chain.state.supply), (room, Amount(u64::MAX)));
    }
    chain.grow(&[chain.payment(0, 1)]);
    assert_eq!(chain.state.rewards_due().units(), room + FEE);
    assert_eq!(chain.total(), Amount(u64::MAX));
}

fn entry(index: u32, output: Output) -> (OutPoint, Utxo) {
    (OutPoint { txid: Txid([1; 32]), index }, Utxo { output, height: 0, coinbase: false })
}

/// Covers deriving validators from bonds (V-5).
#[test]
fn bonds_of_one_validator_add_up_and_the_largest_is_paid() {
    let validator = validator_key(0).public();
    let bonds = [
        entry(0, bond(1, validator, BOND)),
        entry(1, bond(2, validator, 3 * BOND)),
        entry(2, pay(3, 100 * BOND)),
        entry(3, bond(4, validator, 3 * BOND)),
    ];
    let forwards = validators_from_bonds(bonds);
    assert_eq!(forwards.len(), 1);
    let member = forwards.at(0).unwrap();
    assert_eq!((member.key, member.weight), (validator, Weight(7 * BOND)));
    assert_eq!(member.payout, owner(2), "of equal bonds that of the lowest outpoint");
    assert_eq!(validators_from_bonds(bonds.into_iter().rev()), forwards);
}

/// Covers deriving validators from bonds (V-5).
#[test]
fn the_heaviest_validators_have_a_vote_and_ties_go_to_the_lower_key() {
    let validator = |n: u32| {
        let mut bytes = [0; 32];
        bytes[..4].copy_from_slice(&n.to_be_bytes());
        PublicKey(bytes)
    };
    let count = u32::try_from(VALIDATORS_MAX).unwrap() + 2;
    let bonds: Vec<_> =
        (0..count).map(|n| entry(n, bond(1, validator(n), if n == count - 1 { 2 * BOND } else { BOND }))).collect();
    let set = validators_from_bonds(bonds);
    assert_eq!(set.len(), VALIDATORS_MAX);
    assert_eq!(set.weight_of(&validator(count - 1)), Weight(2 * BOND));
    assert_eq!(set.weight_of(&validator(count - 4)), Weight(BOND));
    assert_eq!(set.weight_of(&validator(count - 3)), Weight(0));
    assert_eq!(set.weight_of(&validator(count - 2)), Weight(0));
}

/// Regression test (V-5): a thousand minimum bonds beside a few large ones made every node verify a
/// thousand extra voters.
#[test]
fn a_validator_with_less_than_a_2048th_of_the_weight_has_no_vote() {
    let with = |rest: u64| {
        let bonds = [BOND, BOND + 1, rest];
        validators_from_bonds(
            (0..).zip(bonds).map(|(n, units)| entry(n.into(), bond(n, validator_key(n).public(), units))),
        )
    };
    // The minimum bond is just one part in 2,048 of the total.
    let most = 2_048 * BOND - 2 * BOND - 1;
    assert_eq!(with(most).len(), 3);
    let set = with(most + 1);
    assert_eq!(set.len(), 2);
    assert_eq!(set.weight_of(&validator_key(0).public()), Weight(0));
    assert_eq!(with(most * 2).len(), 1);
}

/// Covers deriving validators from bonds (V-5).
#[test]
fn unbonding_collateral_has_no_vote() {
    let validator = key(0).public();
    let set = validators_from_bonds([
        entry(0, bond(0, validator, BOND)),
        entry(1, crate::ledger::support::unbonding(0, 0, 5 * BOND)),
    ]);
    assert_eq!(set.total(), Weight(BOND));
}
