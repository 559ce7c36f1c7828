//! Predicts what a bond or a withdrawal does to the voting weights (`SPEC.md` V-5 to V-8, E-6).

use crate::chain::halt_forecast::{Listed, blocking_percent, rule_set};
use crate::{Chain, Error};
use std::collections::BTreeMap;
use timecoin_api::ConsensusInfo;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{SEATS, VALIDATOR_SHARE_DIVISOR};
use timecoin_protocol::genesis::Params;
use timecoin_protocol::keys::PublicKey;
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
        let steps = rule_set(rules.set).with(&params).weight_steps();
        Ok(Self { epoch: epoch.0, epoch_ms: epoch_blocks.saturating_mul(block_interval_ms), steps })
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

/// Returns a warning if one key holds a third of the weight once `amount` is bonded for `key`.
pub(super) fn concentration(list: &[Listed], key: PublicKey, amount: Amount) -> Option<String> {
    let own = bond_after(list, key, amount);
    let others = others(list, key);
    let largest = others.iter().map(|(key, weight)| (*weight, *key)).max().filter(|(weight, _)| *weight > own);
    let total = own + others.values().sum::<u128>();
    let (weight, name) = largest.map_or((own, "this key".to_owned()), |(weight, key)| (weight, format!("key {key}")));
    let percent = blocking_percent(weight, total)?;
    Some(format!(
        "one absence stops this network: once this bond counts, {name} has {percent} % of the voting weight, and payments \
         wait whenever its node is off"
    ))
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
    use crate::chain::halt_forecast::tests::{founders, key, seat};

    const BEFORE: Terms = Terms { epoch: 10, epoch_ms: 600_000, steps: None };
    const PRESENCE: Terms = Terms { steps: Some(6), ..BEFORE };

    #[test]
    fn a_third_of_the_weight_on_one_key_is_warned_of_v_8() {
        let mut list = founders();
        list.push(seat(5, 1_000_000));
        assert_eq!(concentration(&list, key(9), Amount(11_999)), None, "an idle seat does not count");
        assert!(concentration(&list, key(9), Amount(12_000)).unwrap().contains("this key has 33 %"));
        assert!(concentration(&list, key(1), Amount(3_000)).unwrap().contains("this key has 33 %"));
        assert!(
            concentration(&list[..2], key(9), Amount(3_000)).unwrap().contains(&format!("key {} has 40 %", key(2)))
        );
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
