//! The sentences of `timed validator status`: whether this node votes, and what comes next.

use crate::status::liveness::Liveness;
use crate::status::signing::Outlook;
use crate::status::stake::{stakes_of, unbonding};
use crate::status::validators::{Membership, ValidatorStatus, ValidatorStatuses, Vote};
use crate::view::{real_total, real_weight};
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::bounds::{BOND_UNITS_MIN, SEATS, SEATS_FOR_NEW_BONDS, VALIDATOR_SHARE_DIVISOR};
use timecoin_protocol::genesis::Params;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::Weight;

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
    /// Whether the node has a connection.
    pub has_peers: bool,
    /// Whether the node hears from a quorum.
    pub has_quorum: bool,
    /// Signing state of the key, and its prospects.
    pub outlook: Outlook,
    /// Whether a transaction in the pool changes the key's bond.
    pub bond_changes: bool,
}

impl Facts<'_> {
    /// Returns whether this node votes, and if not, why not and what to do next.
    pub fn sentence(&self) -> String {
        self.sentence_with(&bond_advice())
    }

    /// Like [`sentence`](Self::sentence), with `advice` for a key that needs a first bond.
    pub(crate) fn sentence_with(&self, advice: &str) -> String {
        let Some(key) = &self.key else {
            return "This node does not vote: it has no validator key. To make one, run `timed keys --generate \
                    --validator-key FILE` and set validator.key_file. A validator that was started without its key \
                    only needs that setting back."
                .to_owned();
        };
        if let Some(sentence) = self.uncertainty() {
            return sentence;
        }
        format!("{}{}", self.standing(key, advice), self.unbonding(key))
    }

    /// Returns a sentence about the withdrawn bonds of `key` that are still locked, or an empty string.
    fn unbonding(&self, key: &PublicKey) -> String {
        let Some((amount, height)) = unbonding(self.state, &stakes_of(self.state, self.params, key)) else {
            return String::new();
        };
        let wait = self.span_of(height.saturating_sub(self.state.height.next().0));
        let amount = timecoin_common::amount::format_time(amount);
        format!(" {amount} TIME are unbonding, and can be spent from block {height} on, in about {wait}.")
    }

    /// Describes the vote of a key whose bond is known.
    fn standing(&self, key: &PublicKey, advice: &str) -> String {
        let all = ValidatorStatuses::of(self.state, self.params);
        let Some(status) = self.status(key, &all) else { return without_bond(key, &all, advice) };
        match (status.membership, self.not_signing()) {
            (Membership::Removed, _) if all.bond(key).0 == 0 => {
                "This node lost its vote for good, because its key signed messages that contradict each other. A \
                 tenth of its withdrawn bond burns when it is spent. Only a new key can vote."
                    .to_owned()
            }
            (Membership::Removed, _) => {
                "This node lost its vote for good, because its key signed messages that contradict \
                                    each other. Withdraw the bond with `time-cli unbond`, and bond it for a new key; a \
                                    tenth of it burns."
                    .to_owned()
            }
            _ if status.vote == Some(Vote::Waiting) => self.joining(key, &status, &all),
            (_, Some(sentence)) => sentence,
            _ if !self.has_quorum => "This node signs, but hears too few other validators, so nothing becomes final. \
                                      `timed healthcheck` names the missing ones."
                .to_owned(),
            (Membership::Joining, _) => self.joining(key, &status, &all),
            (Membership::Leaving, _) => self.leaving(&status),
            (Membership::Active, _) => self.voting(key, &status, &all),
        }
    }

    /// Returns whether the next step towards a vote is a first bond.
    pub(crate) fn needs_bond(&self, all: &ValidatorStatuses<'_>) -> bool {
        let has_none = |key: PublicKey| all.bond(&key).0 == 0 && self.status(&key, all).is_none();
        self.key.is_some_and(has_none) && self.uncertainty().is_none()
    }

    /// Returns the reason why this node cannot tell the present state of its bond, if there is one.
    fn uncertainty(&self) -> Option<String> {
        if self.outlook.awaited_tip.is_some()
            && let Some(sentence) = self.not_signing()
        {
            return Some(sentence);
        }
        let needs_no_peers = self.synced && self.has_quorum;
        if !self.has_peers && !needs_no_peers {
            return Some(
                "This node does not vote at the moment: it has no peers. `timed healthcheck` says why.".to_owned(),
            );
        }
        if !self.synced {
            return Some(format!(
                "This node does not vote at the moment: it is behind the network, at block {}, and is catching up.",
                self.state.height
            ));
        }
        self.bond_changes
            .then(|| "The bond for this node's key changes with the next block: ask again then.".to_owned())
    }

    /// Returns the status of a key, unless it has none, or is leaving and has no weight any more.
    fn status(&self, key: &PublicKey, all: &ValidatorStatuses<'_>) -> Option<ValidatorStatus> {
        let has_weight = [&*self.state.validators, &*all.next].iter().any(|set| real_weight(set, key).0 > 0);
        all.status(key).filter(|status| has_weight || !matches!(status.membership, Membership::Leaving))
    }

    /// Describes a key whose bond has no weight yet.
    fn joining(&self, key: &PublicKey, status: &ValidatorStatus, all: &ValidatorStatuses<'_>) -> String {
        let bond = time(all.bond(key));
        let is_seated = status.vote == Some(Vote::Seat);
        let Some(epoch) = status.epoch else {
            return format!(
                "This node does not vote yet: its bond of {bond} TIME waits for a seat. Each epoch, {} of the {} \
                 waiting keys get one by lot. Keep the node running: it gains weight once it has signed in a seat.",
                SEATS - SEATS_FOR_NEW_BONDS,
                all.waiting().saturating_sub(SEATS_FOR_NEW_BONDS)
            );
        };
        let start = self.start_of(epoch);
        if status.full_epoch == Some(epoch) {
            return format!("This node does not vote yet: it votes {start}.");
        }
        let stage = match is_seated {
            true => "has a seat, in which the node shows that it signs",
            false if real_weight(&all.next, key).0 > 0 => "has earned its first weight",
            false => "waits for a seat, in which the node shows that it signs",
        };
        let full = status
            .full_epoch
            .map_or_else(String::new, |full| format!(", and has its full vote {}", self.start_of(full)));
        format!(
            "This node does not vote yet: its bond of {bond} TIME {stage}. If it keeps signing, it votes {start}{full}."
        )
    }

    /// Describes a key that has weight and a bond.
    fn voting(&self, key: &PublicKey, status: &ValidatorStatus, all: &ValidatorStatuses<'_>) -> String {
        let weight = self.state.validators.weight_of(key);
        let share = u128::from(weight.0) * 1_000 / u128::from(real_total(&self.state.validators).0.max(1));
        let weight = time(weight);
        let bond = time(all.bond(key));
        let stage = match status.vote {
            Some(Vote::Fading) => format!(
                "Its weight is fading, as after an epoch without its signature: {weight} of its bond of {bond} TIME \
                 count now, and {} in the next epoch.",
                time(real_weight(&all.next, key))
            ),
            Some(Vote::Gaining) => format!("It is gaining weight: {weight} of its bond of {bond} TIME count now."),
            _ => format!("It has its full vote, for a bond of {bond} TIME."),
        };
        let full = status.full_epoch.filter(|full| *full > self.state.epoch.0);
        let full = full.map_or_else(String::new, |full| {
            format!(" If it keeps signing, its full vote comes {}.", self.start_of(full))
        });
        let rewards = self.rewards(key);
        format!("This node votes, with {}.{} % of the voting weight. {stage}{full}{rewards}", share / 10, share % 10)
    }

    /// Describes a key that has weight, but no bond that is enough for it.
    fn leaving(&self, status: &ValidatorStatus) -> String {
        let Some(epoch) = status.epoch else {
            return "This node votes without a bond until another key has weight; keep it running, or the chain halts."
                .to_owned();
        };
        let last = epoch.saturating_sub(1);
        let rest = self.minutes_to(epoch);
        format!("This node votes to the end of epoch {last}, for about {rest}; keep it running until then.")
    }

    /// Returns the remedy and the reason if signing is not enabled.
    fn not_signing(&self) -> Option<String> {
        let reason = self.outlook.reason()?;
        let state = crate::status::signing::word(&self.outlook.signing);
        let remedy = self.outlook.advice();
        Some(format!("This node does not vote at the moment: signing is {state}. The reason: {reason}. {remedy}"))
    }

    /// Returns a sentence about the unpaid rewards of `key`, or an empty string if there are none.
    fn rewards(&self, key: &PublicKey) -> String {
        let set = &self.state.validators;
        let payout = set.index_of(key).and_then(|index| set.at(index)).map(|validator| validator.payout);
        let due = payout.and_then(|payout| self.state.rewards.get(&payout)).copied().unwrap_or_default();
        if due == Amount(0) {
            return String::new();
        }
        let due = timecoin_common::amount::format_time(due);
        let end = self.minutes_to(self.state.epoch.0 + 1);
        let is_shared = set.members().iter().any(|other| other.key != *key && Some(other.payout) == payout);
        let others = if is_shared { " That includes other validators with the same payout address." } else { "" };
        format!(" It has earned {due} TIME, which are paid when the epoch ends, in about {end}.{others}")
    }

    /// Returns the words for the start of a later epoch.
    fn start_of(&self, epoch: u64) -> String {
        format!("from epoch {epoch} on, in about {}", self.minutes_to(epoch))
    }

    /// Returns the minimum time until an epoch starts.
    fn minutes_to(&self, epoch: u64) -> String {
        let ChainState { height, epoch: present, epoch_start, .. } = self.state;
        let length = self.params.epoch_blocks;
        let rest = epoch_start.0.saturating_add(length).saturating_sub(height.0.saturating_add(1));
        let more = epoch.saturating_sub(present.0 + 1).saturating_mul(length);
        self.span_of(rest.saturating_add(more).max(1))
    }

    /// Returns the time that some blocks take. During a halt no time is known, only their number.
    fn span_of(&self, blocks: u64) -> String {
        match self.outlook.liveness {
            Liveness::Stalled if blocks == 1 => "1 block".to_owned(),
            Liveness::Stalled => format!("{blocks} blocks"),
            _ => crate::clock::span_text(blocks.saturating_mul(self.params.block_interval_ms)),
        }
    }
}

/// Returns the general advice for a key without a bond, after a space.
fn bond_advice() -> String {
    format!(" Bond at least {} TIME with `time-cli bond AMOUNT --validator-key FILE`.", time(Weight(BOND_UNITS_MIN)))
}

/// Explains why a key has no vote.
fn without_bond(key: &PublicKey, all: &ValidatorStatuses<'_>, advice: &str) -> String {
    if all.bond(key).0 == 0 {
        return format!("This node does not vote: no money is bonded for its key.{advice}");
    }
    let bond = time(all.bond(key));
    let lasting = all.lasting_bond(key);
    let minimum = time(Weight(BOND_UNITS_MIN));
    match all.last_bond().filter(|last| *last >= lasting) {
        Some(last) => format!(
            "This node does not vote: its bond of {bond} TIME is too small, because {} validators have larger ones. \
             Bond more: it takes over {} TIME in all. Each bond must be at least {minimum} TIME.",
            all.places(),
            time(last)
        ),
        None => format!(
            "This node does not vote: its bond of {bond} TIME is less than one part in {VALIDATOR_SHARE_DIVISOR} of the \
             voting weight. Bond more: it takes about {} TIME in all. Each bond must be at least {minimum} TIME.",
            time(Weight(lasting.0.next_multiple_of(UNITS_PER_TIME)))
        ),
    }
}

fn time(weight: Weight) -> String {
    timecoin_common::amount::format_time(Amount(weight.0))
}

#[cfg(test)]
mod tests;
