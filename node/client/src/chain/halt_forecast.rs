//! Refuses bonds and withdrawals that would halt the chain (`SPEC.md` V-8).
//!
//! The chain halts once absent validators hold a third of the weight, and a halted chain cannot undo the cause. The ledger
//! accepts such transactions, since it does not know who is absent. So the wallet asks a node just before it sends one,
//! which may be days after it was signed. Paying, submitting and [`Chain::send`] all call [`Chain::refuse_halt`].

use crate::host::Stopwatch;
use crate::rpc::Presence;
use crate::{Chain, Error, Remedy};
use std::collections::BTreeMap;
use std::time::Duration;
use timecoin_api::Masternode;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, Output, Transaction};
use timecoin_protocol::validator::Weight;

/// Longest wait for a node that is behind. One that has just started, or is busy, catches up by itself.
const CATCH_UP_WAIT: Duration = Duration::from_secs(30);
/// Interval between looks at such a node.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(250);

/// The facts about a validator that decide what a bond does.
pub(crate) struct Listed {
    pub key: PublicKey,
    /// The receiver of the rewards. It follows a change of the bonds within two epochs.
    pub payout: String,
    pub status: Option<String>,
    /// Whether it is in this epoch's set.
    pub is_member: bool,
    /// Weight in the next epoch.
    pub next_weight: Weight,
    /// Projected weight in the epoch after the next.
    pub bonded: Amount,
    /// Sum of all bonds. Nodes without rule set 3 lack this field and `vote`.
    pub bond: Option<Amount>,
    pub vote: Option<String>,
    /// The part of the bonds whose withdrawal waits for a block.
    pub withdrawing: Amount,
    /// Whether its node seems to be off.
    pub is_absent: bool,
}

impl Listed {
    pub async fn all(chain: &Chain) -> Result<Vec<Self>, Error> {
        let list = chain.client().validators().await?;
        // Only a validator connects to all others. The public endpoint names no peer ids.
        let own = chain.client().network_info().await.ok().map(|info| info.peer_id);
        let sees_all = own.is_some() && list.iter().any(|entry| entry.index.is_some() && entry.peer_id == own);
        let listed = |entry: Masternode| Self {
            withdrawing: Amount(entry.withdrawing.0),
            is_absent: entry.silent
                || match (&entry.participation, entry.connected) {
                    (Some(seen), true) => {
                        seen.blocks > 0 && seen.signed == 0 && entry.vote.as_deref() == Some("fading")
                    }
                    (None, true) => false,
                    (seen, false) => sees_all || seen.as_ref().is_none_or(|seen| seen.signed < seen.blocks / 2),
                },
            key: entry.validator.key,
            payout: entry.validator.payout,
            is_member: entry.index.is_some(),
            status: entry.status,
            next_weight: entry.next_weight,
            bonded: Amount(entry.bonded.0),
            bond: entry.bond.map(|bond| Amount(bond.0)),
            vote: entry.vote,
        };
        Ok(list.into_iter().map(listed).collect())
    }

    /// Returns the sum of all bonds, which is the projected weight before rule set 3.
    pub fn bond(&self) -> Amount {
        self.bond.unwrap_or(self.bonded)
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.status.as_deref() == Some("removed")
    }

    /// Returns whether the key is expected to have weight in the epoch after the next.
    pub(crate) fn will_vote(&self) -> bool {
        self.bonded > Amount::ZERO && !self.is_removed()
    }
}

/// Returns the rule set that a node names, or the newest that this program knows.
pub(crate) fn rule_set(number: u32) -> RuleSet {
    RuleSet::new(number).unwrap_or(RuleSet::NEWEST)
}

/// Returns the share of `weight`, if it can block a quorum.
pub(crate) fn blocking_percent(weight: u128, total: u128) -> Option<u128> {
    if weight * 3 >= total { (weight * 100).checked_div(total) } else { None }
}

/// The money that is about to be bonded and withdrawn, by validator.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    bonded: BTreeMap<PublicKey, Amount>,
    pub(crate) withdrawn: BTreeMap<PublicKey, Amount>,
}

impl Changes {
    pub(crate) fn of<'a>(transactions: impl IntoIterator<Item = &'a Transaction>) -> Self {
        let mut changes = Self::default();
        for transaction in transactions {
            let body = &transaction.body;
            changes.bond(&body.outputs);
            // All inputs of a withdrawal are bonds of one key (L-9), so its fee loses its weight too.
            if let Some(Output { lock: Lock::Unbonding { validator, .. }, .. }) = body.outputs.first() {
                add(&mut changes.withdrawn, *validator, body.input_sum().unwrap_or(Amount(u64::MAX)));
            }
        }
        changes
    }

    fn bond(&mut self, outputs: &[Output]) {
        for output in outputs {
            if let Lock::Bond { validator, .. } = output.lock {
                add(&mut self.bonded, validator, output.amount);
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.bonded.is_empty() && self.withdrawn.is_empty()
    }
}

fn add(sums: &mut BTreeMap<PublicKey, Amount>, key: PublicKey, amount: Amount) {
    let sum = sums.entry(key).or_default();
    sum.0 = sum.0.saturating_add(amount.0);
}

/// The weight of a key in the first epoch in which some changes count.
struct Share {
    key: PublicKey,
    weight: u128,
    is_absent: bool,
}

/// The weights after some changes. Empty unless these remove weight, or give some to an absent key.
pub(crate) struct Forecast(Vec<Share>);

impl Forecast {
    /// Gives each bond its whole weight, as the rule sets before the third do. `own` is the key of the asked node.
    pub(crate) fn after(list: &[Listed], changes: &Changes, own: Option<PublicKey>) -> Self {
        let mut shares = Vec::new();
        let mut has_effect = false;
        for listed in list.iter().filter(|listed| listed.will_vote()) {
            let withdrawn = changes.withdrawn.get(&listed.key).map_or(0, |amount| amount.0);
            let bond = listed.bond().0.saturating_sub(withdrawn).saturating_sub(listed.withdrawing.0);
            let weight = listed.bonded.0.min(bond);
            has_effect |= withdrawn > 0 && weight < listed.bonded.0;
            shares.push(Share { key: listed.key, weight: weight.into(), is_absent: listed.is_absent });
        }
        for (&key, amount) in &changes.bonded {
            match shares.iter_mut().find(|share| share.key == key) {
                Some(share) => share.weight += u128::from(amount.0),
                // Nodes announce only keys with a bond, so only its own node knows that a new key runs.
                None => shares.push(Share { key, weight: amount.0.into(), is_absent: own != Some(key) }),
            }
        }
        // A bond for a key that runs only helps, and may be the rescue.
        has_effect |= shares.iter().any(|share| share.is_absent && changes.bonded.contains_key(&share.key));
        Self(if has_effect { shares } else { Vec::new() })
    }

    /// Says so if absent keys hold a third.
    pub(crate) fn halt(&self) -> Option<String> {
        let absent = self.0.iter().filter(|share| share.is_absent);
        let percent = blocking_percent(absent.clone().map(|share| share.weight).sum(), self.total())?;
        let key = absent.max_by_key(|share| share.weight)?.key;
        Some(format!(
            "once this counts, absent validators such as {key} have {percent} % of the voting weight, and the chain halts \
             until their nodes run"
        ))
    }

    /// Says so if one key holds a third.
    pub(crate) fn concentration(&self) -> Option<String> {
        let Share { key, weight, .. } = self.0.iter().max_by_key(|share| share.weight)?;
        let percent = blocking_percent(*weight, self.total())?;
        Some(format!(
            "after this withdrawal, key {key} has {percent} % of the voting weight: a third can stop the network, and more \
             than two thirds decide alone"
        ))
    }

    fn total(&self) -> u128 {
        self.0.iter().map(|share| share.weight).sum()
    }
}

impl Chain {
    /// Fails if these transactions together would halt the chain, or if no node can tell. Those without bonds and
    /// withdrawals cost no call.
    pub(crate) async fn refuse_halt(&self, transactions: &[Transaction]) -> Result<(), Error> {
        let staking = Vec::from_iter(transactions.iter().filter(|one| !Changes::of([*one]).is_empty()));
        if staking.is_empty() {
            return Ok(());
        }
        // A refusal cannot stop what the node has already, and its list would count that twice.
        let txids = Vec::from_iter(staking.iter().map(|transaction| transaction.txid()));
        let known = self.bodies(&txids, Presence::Possible).await?;
        let new = staking.into_iter().zip(known).filter(|(_, known)| known.is_err()).map(|(one, _)| one);
        let changes = Changes::of(new);
        self.refuse_changes(changes).await
    }

    /// Fails as [`refuse_halt`](Self::refuse_halt) does, for the outputs of a payment that has no coins yet.
    pub(crate) async fn refuse_halt_by(&self, outputs: &[Output]) -> Result<(), Error> {
        let mut changes = Changes::default();
        changes.bond(outputs);
        self.refuse_changes(changes).await
    }

    async fn refuse_changes(&self, mut changes: Changes) -> Result<(), Error> {
        if changes.is_empty() {
            return Ok(());
        }
        let mut view = self.client().view().await?;
        let rules = rule_set(view.info.rules.set);
        // Under these rules only a key that signs gains weight (V-6).
        if rules.with(&self.genesis().params).weight_steps().is_some() {
            changes.bonded.clear();
        }
        if changes.is_empty() {
            return Ok(());
        }
        // A lagging node lacks the latest withdrawals.
        let watch = Stopwatch::start(self.host());
        while let Err(behind) = self.ensure_recent(&view) {
            if watch.elapsed() >= CATCH_UP_WAIT {
                return Err(behind);
            }
            self.host().sleep(CATCH_UP_INTERVAL).await;
            view = self.client().view().await?;
        }
        let list = Listed::all(self).await?;
        let own = if changes.bonded.is_empty() { None } else { self.client().own_validator().await };
        let Some(halt) = Forecast::after(&list, &changes, own).halt() else { return Ok(()) };
        let remedy = if changes.withdrawn.is_empty() { Remedy::BondLess } else { Remedy::WithdrawLater };
        Err(Error::usage(format!("{halt}. Nothing was sent"), remedy))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn key(byte: u8) -> PublicKey {
        PublicKey([byte; 32])
    }

    /// Returns four validators of 6,000 units, with the fields that all releases list.
    pub(crate) fn founders() -> Vec<Listed> {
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

    pub(crate) fn seat(byte: u8, bond: u64) -> Listed {
        let (bond, vote) = (Some(Amount(bond)), Some("seat".to_owned()));
        Listed { key: key(byte), bonded: Amount(0), next_weight: Weight::SEAT, bond, vote, ..founders().remove(0) }
    }

    #[test]
    fn a_node_without_rule_sets_has_the_first_and_an_unknown_set_counts_as_the_newest() {
        assert_eq!([1, 2, 99].map(|set| rule_set(set).number()), [1, 2, RuleSet::NEWEST.number()]);
    }

    #[test]
    fn a_withdrawal_that_leaves_a_third_to_absent_keys_is_foreseen_v_8() {
        let mut list = founders();
        list[3].is_absent = true;
        list.push(seat(5, 60_000));
        let halt = |byte, units| {
            let changes = Changes { withdrawn: [(key(byte), Amount(units))].into(), ..Changes::default() };
            Forecast::after(&list, &changes, None).halt()
        };
        assert!(halt(1, 6_000).unwrap().contains(&format!("{} have 33 %", key(4))));
        assert_eq!([halt(1, 5_999), halt(4, 6_000), halt(5, 60_000)], [None, None, None]);
    }

    #[test]
    fn a_bond_that_gives_absent_keys_a_third_is_foreseen_v_8() {
        let halts = |list: &[Listed], byte, units, own| {
            let changes = Changes { bonded: [(key(byte), Amount(units))].into(), ..Changes::default() };
            Forecast::after(list, &changes, own).halt().is_some()
        };
        let mut list = founders();
        assert!(halts(&list, 9, 12_000, None) && halts(&list, 9, 12_000, Some(key(1))));
        assert!(!halts(&list, 9, 11_999, None) && !halts(&list, 9, 12_000, Some(key(9))));
        assert!(!halts(&list, 1, 99_000, None));
        list[3].is_absent = true;
        assert!(halts(&list, 4, 3_000, None) && halts(&list, 9, 3_000, None) && !halts(&list, 9, 2_999, None));
        list[0].withdrawing = Amount(3_000);
        assert!(halts(&list, 9, 1_500, None));
        list[2].is_absent = true;
        assert!(!halts(&list, 2, 1_000, None), "a rescue may take several bonds");
    }
}
