//! The operator's notice of a later rule set (`SPEC.md` U-4). `node/docs/UPGRADES.md` is the manual.

use super::quorum::unconnected;
use crate::clock::date_text;
use crate::network::Listing;
use crate::view::{Upgrade, View, listed_by};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::validator::Weight;

/// Maximum number of validators that a warning names.
const NAMES_MAX: usize = 5;

/// Publishes the coming change of the rules, and logs a new warning.
pub(crate) fn refresh(view: &View, date_ms: u64) {
    let before = view.upgrade.load_full();
    let mut upgrade = coming(view, date_ms);
    if let Some(upgrade) = &mut upgrade {
        match before.filter(|before| (before.set, before.known) == (upgrade.set, upgrade.known)) {
            Some(before) => upgrade.since_ms = before.since_ms,
            None => warning(upgrade).into_iter().for_each(|text| tracing::warn!("{text}")),
        }
    }
    view.upgrade.store(upgrade.map(Arc::new));
}

/// Returns the first unknown set that a third of the weight lists, or else the next known one.
fn coming(view: &View, since_ms: u64) -> Option<Upgrade> {
    let state = view.state.load();
    let validators = &state.validators;
    let mut listers: BTreeMap<Listing, BTreeSet<PublicKey>> =
        view.peer_rules.own().iter().map(|listing| (*listing, BTreeSet::new())).collect();
    for member in validators.members() {
        for listing in listed_by(view, &member.key) {
            listers.entry(listing).or_default().insert(member.key);
        }
    }
    let later = listers.into_iter().filter(|(listing, _)| listing.number > state.rules.number());
    let upgrades = later.map(|(listing, ready)| Upgrade {
        set: listing.number,
        known: view.peer_rules.own().contains(&listing),
        since_ms,
        first_date_ms: listing.date_ms,
        ready_weight: Weight(ready.iter().map(|key| validators.weight_of(key).0).sum()),
        total_weight: validators.total(),
        ready,
    });
    // A follower of many validators knows the rules of only those that it is connected to, and takes them as a sample.
    let unseen = if view.swarm.position.load().is_distant { unconnected(view) } else { Vec::new() };
    let sample = validators.total().0.saturating_sub(unseen.iter().map(|key| validators.weight_of(key).0).sum());
    let is_serious = |upgrade: &Upgrade| u128::from(upgrade.ready_weight.0) * 3 >= u128::from(sample);
    upgrades.filter(|upgrade| upgrade.known || is_serious(upgrade)).min_by_key(|upgrade| (upgrade.known, upgrade.set))
}

/// Returns the warning for the operator, unless this node is ready for the change.
pub(crate) fn warning(upgrade: &Upgrade) -> Option<String> {
    let Upgrade { set, known: false, ready, .. } = upgrade else { return None };
    let percent = u128::from(upgrade.ready_weight.0) * 100 / u128::from(upgrade.total_weight.0.max(1));
    let mut names: Vec<String> = ready.iter().take(NAMES_MAX).map(|key| format!("{:.12}", key.to_string())).collect();
    if ready.len() > NAMES_MAX {
        names.push(format!("{} more", ready.len() - NAMES_MAX));
    }
    let remedy = match RuleSet::new(*set) {
        Some(_) => "Remove consensus.rules_max if it is set, or install the program that they run,".to_owned(),
        None => format!("Install a newer program, with rule set {set},"),
    };
    let is_due = upgrade.first_date_ms <= upgrade.since_ms;
    let deadline = if is_due { "now".to_owned() } else { format!("before {}", date_text(upgrade.first_date_ms)) };
    let bound = if percent < 33 { "at least " } else { "" }; // only a sample warns of so little
    Some(format!(
        "{bound}{percent} % of the voting weight is ready for rule set {set}, and this node is not (seen since {}; ready: {}). \
         {remedy} {deadline}; otherwise this node holds when the rules change",
        date_text(upgrade.since_ms),
        names.join(", "),
    ))
}
