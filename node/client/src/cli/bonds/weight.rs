//! Predicts what a bond or a withdrawal does to the voting weights (`SPEC.md` V-5 to V-8, E-6).

use super::listed::Listed;
use crate::{Chain, Error};
use std::collections::BTreeMap;
use timecoin_api::ConsensusInfo;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{SEATS, VALIDATOR_SHARE_DIVISOR};
use timecoin_protocol::genesis::Params;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::validator::Weight;

/// The rules under which a bond is made now.
#[derive(Clone, Copy, Debug)]
pub(super) struct Terms {
    epoch: u64,
    epoch_ms: u64,
    /// Number of epochs from no weight to a full vote; `None` before rule set 3.
    steps: Option<u64>,
}

impl Terms {
    /// Asks the node.
    pub(super) async fn of(chain: &Chain) -> Result<Self, Error> {
        let rules = chain.client().chain_info().await?.rules;
        let ConsensusInfo { epoch, block_interval_ms, unbonding_blocks, epoch_blocks, .. } =
            chain.client().consensus_info().await?;
        let params = Params { block_interval_ms, block_reward_units: 0, unbonding_blocks, epoch_blocks };
        let steps = rule_set(rules.map(|rules| rules.set)).with(&params).weight_steps();
        Ok(Self { epoch: epoch.0, epoch_ms: epoch_blocks.saturating_mul(block_interval_ms), steps })
    }

    /// Returns the warnings before `amount` is bonded for `key`.
    pub(super) fn warnings(&self, list: &[Listed], key: PublicKey, amount: Amount) -> Vec<String> {
        let own = bond_after(list, key, amount);
        let others = others(list, key);
        let largest = others.iter().map(|(key, weight)| (*weight, *key)).max().filter(|(weight, _)| *weight > own);
        let total = own + others.values().sum::<u128>();
        let mut warnings = Vec::new();
        if self.steps.is_none() {
            warnings.push(
                "before rule set 3, a bond gets its whole weight even if no node runs its key, and a third of the \
                 weight without a node halts the chain for good: keep the node running from now on"
                    .to_owned(),
            );
        }
        let (weight, name) =
            largest.map_or((own, "this key".to_owned()), |(weight, key)| (weight, format!("key {key}")));
        if weight * 3 >= total {
            let percent = weight * 100 / total.max(1);
            warnings.push(format!(
                "one absence stops this network: once this bond counts, {name} has {percent} % of the voting weight, and \
                 payments wait whenever its node is off"
            ));
        }
        warnings
    }

    /// Says when `key` has its full vote. `list` precedes the new bond of `amount`.
    pub(super) fn prospect(&self, list: &[Listed], key: PublicKey, amount: Amount) -> String {
        let listed = list.iter().find(|listed| listed.key == key);
        let bond = bond_after(list, key, amount);
        let is_small = bond * u128::from(VALIDATOR_SHARE_DIVISOR - 1) < others(list, key).values().sum();
        if is_small || listed.is_some_and(Listed::is_removed) {
            return "this bond may give the key no vote; `timed validator status` says why".to_owned();
        }
        let weight = listed.map(|listed| listed.next_weight).filter(|weight| weight.0 > 0 && !weight.is_seat());
        let (epochs, way) = match (self.steps, weight) {
            (None, _) => (2, "the key"),
            (Some(steps), None) => (steps + 3, "if its node keeps signing, the key gets a seat, gains weight, and"),
            (Some(steps), Some(weight)) => {
                let missing = bond.saturating_sub(weight.0.into()).div_ceil(bond.div_ceil(steps.into()).max(1));
                (u64::try_from(missing).unwrap_or(steps) + 1, "if its node keeps signing, the key gains weight, and")
            }
        };
        let is_waiting =
            |other: &&Listed| other.key != key && matches!(other.vote.as_deref(), Some("waiting" | "seat"));
        let may_wait = self.steps.is_some() && weight.is_none() && list.iter().filter(is_waiting).count() >= SEATS;
        let proviso = if may_wait { ", or later if newer bonds take its seat" } else { "" };
        format!(
            "{way} has its full vote from epoch {} on, within about {} min{proviso}; `timed validator status` shows its progress",
            self.epoch.saturating_add(epochs),
            self.epoch_ms.saturating_mul(epochs).div_ceil(60_000)
        )
    }
}

/// Returns the rule set that a node names. Nodes of version 0.1.0 name none.
fn rule_set(number: Option<u32>) -> RuleSet {
    number.map_or(RuleSet::FIRST, |number| RuleSet::new(number).unwrap_or(RuleSet::NEWEST))
}

fn bond_after(list: &[Listed], key: PublicKey, amount: Amount) -> u128 {
    let before = list.iter().find(|listed| listed.key == key).map(Listed::bond).unwrap_or_default();
    u128::from(before.units()) + u128::from(amount.units())
}

/// Returns the weight that each key other than `own` is heading for: its bond if it is signing.
fn others(list: &[Listed], own: PublicKey) -> BTreeMap<PublicKey, u128> {
    let signing = list.iter().filter(|listed| listed.key != own && listed.will_vote());
    let weight = |listed: &Listed| if listed.vote.as_deref() == Some("fading") { listed.bonded } else { listed.bond() };
    signing.map(|listed| (listed.key, weight(listed).units().into())).collect()
}

/// The weights in the first epoch in which a withdrawal counts. Empty if it removes no weight.
pub(super) struct Remaining<'a>(Vec<(&'a Listed, u128)>);

impl<'a> Remaining<'a> {
    pub(super) fn after(list: &'a [Listed], withdrawn: &BTreeMap<PublicKey, Amount>) -> Self {
        let weight = |listed: &Listed| {
            let bond = listed.bond().0.saturating_sub(withdrawn.get(&listed.key).map_or(0, |amount| amount.0));
            listed.bonded.0.min(bond.saturating_sub(listed.withdrawing.0))
        };
        let voting = list.iter().filter(|listed| listed.will_vote());
        let has_effect = voting.clone().any(|listed| weight(listed) < listed.bonded.0);
        Self(if has_effect { voting.map(|listed| (listed, weight(listed).into())).collect() } else { Vec::new() })
    }

    /// Returns a warning if absent keys hold a third.
    pub(super) fn halt(&self) -> Option<String> {
        let absent = self.0.iter().filter(|(listed, _)| listed.is_absent);
        let percent = self.blocking_percent(absent.clone().map(|(_, weight)| weight).sum())?;
        let key = absent.max_by_key(|(_, weight)| weight)?.0.key;
        Some(format!(
            "after this withdrawal, absent validators such as {key} have {percent} % of the voting weight, and the chain \
             halts until they return"
        ))
    }

    /// Returns a warning if one key holds a third.
    pub(super) fn concentration(&self) -> Option<String> {
        let (Listed { key, .. }, weight) = self.0.iter().max_by_key(|(_, weight)| weight)?;
        let percent = self.blocking_percent(*weight)?;
        Some(format!(
            "after this withdrawal, key {key} has {percent} % of the voting weight: a third can stop the network, and more \
             than two thirds decide alone"
        ))
    }

    /// Returns the share of `weight`, if it can block a quorum.
    fn blocking_percent(&self, weight: u128) -> Option<u128> {
        let total: u128 = self.0.iter().map(|(_, weight)| weight).sum();
        if weight * 3 >= total { (weight * 100).checked_div(total) } else { None }
    }
}

/// Returns a warning if no key has both weight and a bond after these withdrawals (E-6).
pub(super) fn last_validator(list: &[Listed], withdrawn: &BTreeMap<PublicKey, Amount>) -> Option<&'static str> {
    let stays = |listed: &Listed| {
        Amount(listed.bond().0.saturating_sub(listed.withdrawing.0))
            > withdrawn.get(&listed.key).copied().unwrap_or_default()
    };
    let is_needed = |listed: &Listed| withdrawn.contains_key(&listed.key) && listed.next_weight > Weight::SEAT;
    let is_last = list.iter().any(is_needed) && !list.iter().any(|listed| listed.will_vote() && stays(listed));
    is_last.then_some(
        "no other key has voting weight, so the withdrawn key keeps its vote until another has: keep its node running \
         until `timed validator status` there says that it does not vote, or the chain halts",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEFORE: Terms = Terms { epoch: 10, epoch_ms: 600_000, steps: None };
    const PRESENCE: Terms = Terms { steps: Some(6), ..BEFORE };

    fn key(byte: u8) -> PublicKey {
        PublicKey([byte; 32])
    }

    /// Returns four validators of 6,000 units, with the fields that all releases list.
    fn founders() -> Vec<Listed> {
        let founder = |byte| Listed {
            key: key(byte),
            payout: String::new(),
            status: Some("active".to_owned()),
            next_weight: Weight(6_000),
            bonded: Amount(6_000),
            bond: None,
            vote: None,
            withdrawing: Amount::ZERO,
            is_member: true,
            is_absent: false,
        };
        (1..=4).map(founder).collect()
    }

    fn seat(byte: u8, bond: u64) -> Listed {
        let (bond, vote) = (Some(Amount(bond)), Some("seat".to_owned()));
        Listed { key: key(byte), bonded: Amount(0), next_weight: Weight::SEAT, bond, vote, ..founders().remove(0) }
    }

    #[test]
    fn a_node_without_rule_sets_has_the_first_and_an_unknown_set_counts_as_the_newest() {
        assert_eq!([None, Some(2), Some(99)].map(|set| rule_set(set).number()), [1, 2, RuleSet::NEWEST.number()]);
    }

    #[test]
    fn a_bond_under_earlier_rules_is_warned_of() {
        assert!(BEFORE.warnings(&founders(), key(9), Amount(1_000))[0].contains("even if no node runs its key"));
        assert_eq!(PRESENCE.warnings(&founders(), key(9), Amount(1_000)), [""; 0]);
    }

    #[test]
    fn a_third_of_the_weight_on_one_key_is_warned_of_v_8() {
        let mut list = founders();
        list.push(seat(5, 1_000_000));
        assert_eq!(PRESENCE.warnings(&list, key(9), Amount(11_999)), [""; 0], "an idle seat does not count");
        assert!(PRESENCE.warnings(&list, key(9), Amount(12_000))[0].contains("this key has 33 %"));
        assert!(PRESENCE.warnings(&list, key(1), Amount(3_000))[0].contains("this key has 33 %"));
        assert!(PRESENCE.warnings(&list[..2], key(9), Amount(3_000))[0].contains(&format!("key {} has 40 %", key(2))));
    }

    #[test]
    fn a_withdrawal_that_leaves_a_third_to_absent_keys_is_foreseen_v_8() {
        let mut list = founders();
        list[3].is_absent = true;
        list.push(seat(5, 60_000));
        let halt = |byte, units| Remaining::after(&list, &[(key(byte), Amount(units))].into()).halt();
        assert!(halt(1, 6_000).unwrap().contains(&format!("{} have 33 %", key(4))));
        assert_eq!([halt(1, 5_999), halt(4, 6_000), halt(5, 60_000)], [None, None, None]);
    }

    #[test]
    fn the_full_vote_is_dated_e_6() {
        for (terms, byte, amount, words) in [
            (BEFORE, 9, 1_000, "the key has its full vote from epoch 12 on, within about 20 min"),
            (PRESENCE, 9, 1_000, "a seat, gains weight, and has its full vote from epoch 19 on, within about 90 min"),
            (PRESENCE, 1, 3_000, "the key gains weight, and has its full vote from epoch 13 on"),
            (PRESENCE, 9, 11, "may give the key no vote"),
        ] {
            let said = terms.prospect(&founders(), key(byte), Amount(amount));
            assert!(said.contains(words), "{said}");
        }
    }

    #[test]
    fn no_epoch_is_promised_while_seats_are_scarce_v_7() {
        let may_wait = |seats: u8| {
            let list: Vec<_> = founders().into_iter().chain((10..10 + seats).map(|byte| seat(byte, 1_000))).collect();
            PRESENCE.prospect(&list, key(9), Amount(1_000)).contains("or later if newer bonds take its seat")
        };
        assert_eq!([7, 8].map(may_wait), [false, true]);
    }

    #[test]
    fn only_the_withdrawal_of_the_last_bond_with_weight_is_warned_of_e_6() {
        let warns = |list: &[Listed], byte, units| last_validator(list, &[(key(byte), Amount(units))].into()).is_some();
        let early_change = [founders().remove(0), seat(5, 6_000)];
        assert!(warns(&early_change, 1, 6_000));
        assert!(!warns(&early_change, 1, 3_000) && !warns(&early_change, 5, 6_000) && !warns(&founders(), 1, 6_000));
    }
}
