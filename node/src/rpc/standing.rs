//! A validator's membership status, for the validator list and for this node's operator.

use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::bounds::{BOND_UNITS_MIN, VALIDATOR_SHARE_DIVISOR, VALIDATORS_MAX};
use timecoin_protocol::engine::Signing;
use timecoin_protocol::genesis::Params;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::{ChainState, validators_from_bonds};
use timecoin_protocol::transaction::Lock;
use timecoin_protocol::validator::ValidatorSet;

/// A validator's membership in the voting set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Place {
    /// It votes.
    Active,
    /// Its bond will give it a vote.
    Joining,
    /// Its bond was withdrawn, so it will lose its vote.
    Leaving,
    /// It equivocated and loses its vote permanently.
    Removed,
}

/// A validator's membership, with the epoch in which it changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The membership status.
    pub place: Place,
    /// Epoch in which the vote begins or ends; the current epoch for an active validator.
    pub epoch: u64,
}

impl Standing {
    /// Returns the standing of `key`, or `None` if no bond gives it a vote. `bonded` is the set
    /// derived from the current bonds.
    pub fn of(key: &PublicKey, state: &ChainState, bonded: &ValidatorSet) -> Option<Self> {
        let next = state.set_of_next_epoch();
        let [now, soon, later] = [&*state.validators, &*next, bonded].map(|set| set.index_of(key).is_some());
        let epoch = state.epoch.0;
        let (place, epoch) = match (now, soon, later) {
            _ if state.offenders.contains_key(key) => (Place::Removed, epoch + u64::from(now)),
            (true, true, true) => (Place::Active, epoch),
            (true, false, _) => (Place::Leaving, epoch + 1),
            (_, true, false) => (Place::Leaving, epoch + 2),
            (false, true, true) => (Place::Joining, epoch + 1),
            (false, false, true) => (Place::Joining, epoch + 2),
            (false, false, false) => return None,
        };
        Some(Self { place, epoch })
    }
}

/// Returns the validator set derived from the current bonds.
pub fn bonded(state: &ChainState) -> ValidatorSet {
    validators_from_bonds(state.bonds.iter().map(|(outpoint, utxo)| (*outpoint, *utxo)))
}

/// Facts that decide whether this node votes.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// Its validator key.
    pub key: Option<PublicKey>,
    /// State after the last block.
    pub state: &'a ChainState,
    /// The network's fixed rules.
    pub params: &'a Params,
    /// Whether the node is in sync with the network.
    pub synced: bool,
    /// Signing state of the key.
    pub signing: Signing,
    /// Height from which a withdrawn bond can be spent, if it is known.
    pub bond_free: Option<u64>,
    /// Whether a transaction in the pool changes the key's bond.
    pub bond_changes: bool,
}

impl Facts<'_> {
    /// Returns whether this node votes, and if not, why not and what to do next.
    pub fn sentence(&self) -> String {
        let Some(key) = &self.key else {
            return "This node does not vote: it has no validator key. To make one, run `timed keys --generate \
                    --validator-key FILE` and set validator.key_file."
                .to_owned();
        };
        if !self.synced {
            return format!(
                "This node does not vote at the moment: it is behind the network, at block {}, and is catching up.",
                self.state.height
            );
        }
        if self.bond_changes {
            return "The bond for this node's key changes with the next block: ask again then.".to_owned();
        }
        let Some(standing) = Standing::of(key, self.state, &bonded(self.state)) else { return self.without_bond(key) };
        let Standing { place, epoch } = standing;
        let start = self.minutes_to(epoch);
        match place {
            Place::Removed => "This node lost its vote for good, because its key signed messages that contradict each \
                               other. Withdraw the bond with `time-cli unbond`, and bond it for a new key; a tenth of \
                               it burns."
                .to_owned(),
            Place::Joining => format!("This node does not vote yet: it votes from epoch {epoch} on, in about {start}."),
            _ if self.signing != Signing::Enabled => {
                let reason = crate::signing::reason(&self.signing).unwrap_or_default();
                let state = crate::signing::word(&self.signing);
                let remedy = crate::signing::remedy(&self.signing);
                format!("This node does not vote at the moment: signing is {state}. {remedy} The reason: {reason}.")
            }
            Place::Leaving => {
                let free = self
                    .bond_free
                    .map_or_else(String::new, |height| format!(" The bond can be spent from block {height} on."));
                let last = epoch.saturating_sub(1);
                format!(
                    "This node votes to the end of epoch {last}, for about {start}; keep it running until then.{free}"
                )
            }
            Place::Active => {
                let weight = self.state.validators.weight_of(key).0;
                let share = u128::from(weight) * 1_000 / u128::from(self.state.validators.total().0.max(1));
                let rewards = self.rewards(key);
                format!("This node votes, with {}.{} % of the voting weight.{rewards}", share / 10, share % 10)
            }
        }
    }

    /// Returns a sentence about the unpaid rewards of `key`, or an empty string if there are none.
    fn rewards(&self, key: &PublicKey) -> String {
        let set = &self.state.validators;
        let payout = set.index_of(key).and_then(|index| set.at(index)).map(|validator| validator.payout);
        let due = payout.and_then(|payout| self.state.rewards.get(&payout)).copied().unwrap_or_default();
        if due == Amount(0) {
            return String::new();
        }
        let (due, end) = (crate::wallet::format_time(due), self.minutes_to(self.state.epoch.0 + 1));
        format!(" It has earned {due} TIME, which are paid when the epoch ends, in about {end}.")
    }

    /// Explains why a key has no vote.
    fn without_bond(&self, key: &PublicKey) -> String {
        let bonds = self.state.bonds.values().map(|utxo| utxo.output);
        let own = bonds.filter(|output| matches!(output.lock, Lock::Bond { validator, .. } if validator == *key));
        let bond = Amount::checked_sum(own.map(|output| output.amount)).unwrap_or_default();
        if bond == Amount(0) {
            return format!(
                "This node does not vote: no money is bonded for its key. Bond at least {} TIME with `time-cli bond \
                 AMOUNT --validator-key FILE`.",
                crate::wallet::format_time(Amount(BOND_UNITS_MIN))
            );
        }
        let set = bonded(self.state);
        if set.len() < VALIDATORS_MAX {
            let needed = set.total().0.div_ceil(VALIDATOR_SHARE_DIVISOR - 1).next_multiple_of(UNITS_PER_TIME);
            return format!(
                "This node does not vote: its bond of {} TIME is less than one part in {VALIDATOR_SHARE_DIVISOR} of all. \
                 Bond more: it takes about {} TIME in all.",
                crate::wallet::format_time(bond),
                crate::wallet::format_time(Amount(needed))
            );
        }
        let least = set.members().iter().map(|validator| validator.weight.0).min().unwrap_or_default();
        format!(
            "This node does not vote: its bond of {} TIME is too small, because {} validators have larger ones. Bond more: \
             it takes over {} TIME in all.",
            crate::wallet::format_time(bond),
            set.len(),
            crate::wallet::format_time(Amount(least))
        )
    }

    /// Returns the minimum time until an epoch starts.
    fn minutes_to(&self, epoch: u64) -> String {
        let ChainState { height, epoch: present, epoch_start, .. } = self.state;
        let length = self.params.epoch_blocks;
        let rest = epoch_start.0.saturating_add(length).saturating_sub(height.0.saturating_add(1));
        let more = epoch.saturating_sub(present.0 + 1).saturating_mul(length);
        let blocks = rest.saturating_add(more).max(1);
        let seconds = blocks.saturating_mul(self.params.block_interval_ms).div_ceil(1_000);
        match seconds {
            0..=90 => format!("{seconds} s"),
            91..=5_400 => format!("{} min", seconds.div_ceil(60)),
            _ => format!("{} h", seconds.div_ceil(3_600)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use std::sync::Arc;
    use timecoin_protocol::address::Owner;
    use timecoin_protocol::block::evidence::EvidenceKind;
    use timecoin_protocol::engine::{Cause, Suspension};
    use timecoin_protocol::genesis::Genesis;
    use timecoin_protocol::hash::Txid;
    use timecoin_protocol::ledger::{Offender, genesis_state};
    use timecoin_protocol::transaction::{OutPoint, Output, Utxo};
    use timecoin_protocol::validator::{Epoch, Height, Weight};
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

    fn facts(byte: u8, state: &ChainState) -> Facts<'_> {
        Facts {
            key: Some(key(byte)),
            state,
            params: &PARAMS,
            synced: true,
            signing: Signing::Enabled,
            bond_free: None,
            bond_changes: false,
        }
    }

    #[test]
    fn a_validator_hears_that_it_votes() {
        assert_eq!(said(1, &state()), "This node votes, with 25.0 % of the voting weight.");
        let payout =
            state().validators.members().iter().find(|member| member.key == PublicKey([1; 32])).unwrap().payout;
        let earned = ChainState { rewards: Arc::new([(payout, Amount(150_000_000))].into()), ..state() };
        assert!(
            said(1, &earned).contains("weight. It has earned 1.5 TIME, which are paid when the epoch ends, in about")
        );
    }

    #[test]
    fn a_node_that_does_not_vote_hears_why_and_what_to_do() {
        let state = state();
        let no_key = Facts { key: None, ..facts(1, &state) };
        assert!(no_key.sentence().contains("no validator key. To make one, run `timed keys --generate"));
        assert!(
            said(9, &state).contains("no money is bonded for its key. Bond at least 1000 TIME with `time-cli bond")
        );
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
    fn a_key_that_is_in_use_elsewhere_needs_its_operator() {
        let suspension = Suspension { cause: Cause::OwnSignature, after_epoch: Epoch(3), after_ms: 0 };
        let said = Facts { signing: Signing::Disabled(suspension), ..facts(1, &state()) }.sentence();
        assert!(said.contains("Stop every other node that has this key"), "{said}");
    }

    #[test]
    fn a_key_that_does_not_sign_hears_when_it_will() {
        let state = state();
        let recovering = Signing::Recovering { heard: Weight(1), total: Weight(4) };
        let disabled = Signing::Disabled(Suspension { cause: Cause::Missing, after_epoch: Epoch(3), after_ms: 0 });
        for (signing, expected) in
            [(recovering, "25 % of the voting weight"), (disabled, "resumes when epoch 4 begins")]
        {
            let said = Facts { signing, ..facts(1, &state) }.sentence();
            assert!(said.contains("Nothing needs to be done") && said.contains(expected), "{said}");
        }
    }

    #[test]
    fn a_leaving_node_hears_how_long_it_is_needed_and_when_the_money_is_free() {
        let state = ChainState { bonds: Arc::default(), ..state() };
        let leaving = Facts { bond_free: Some(77), ..facts(1, &state) }.sentence();
        assert_eq!(
            leaving,
            "This node votes to the end of epoch 1, for about 20 min; keep it running until then. The bond can be spent \
             from block 77 on."
        );
        let offender = Offender { kind: EvidenceKind::DoubleSeal, height: Height(1) };
        let offenders = Arc::new(BTreeMap::from([(key(1), offender)]));
        let removed = said(1, &ChainState { offenders, ..state });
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
            said.contains("1000 TIME is less than one part in 2048 of all. Bond more: it takes about 1955 TIME"),
            "{said}"
        );
    }

    #[test]
    fn a_bond_below_those_of_all_others_is_too_small() {
        let mut state = state();
        let most = u16::try_from(timecoin_protocol::bounds::VALIDATORS_MAX).unwrap();
        let bonds = (0..=most).map(|number| {
            let mut validator = [0; 32];
            validator[..2].copy_from_slice(&number.to_be_bytes());
            // Ties go to the lowest keys, so the last one is left out.
            let lock = Lock::Bond { validator: PublicKey(validator), owner: Owner([1; 20]) };
            let output = Output { amount: Amount(BOND_UNITS_MIN), lock };
            let outpoint = OutPoint { txid: Txid([7; 32]), index: number.into() };
            (outpoint, Utxo { output, height: 1, coinbase: false })
        });
        state.bonds = Arc::new(bonds.collect());
        let mut last = [0; 32];
        last[..2].copy_from_slice(&most.to_be_bytes());
        let said = Facts { key: Some(PublicKey(last)), ..facts(1, &state) }.sentence();
        assert!(
            said.contains("its bond of 1000 TIME is too small, because 1024 validators have larger ones"),
            "{said}"
        );
    }
}
