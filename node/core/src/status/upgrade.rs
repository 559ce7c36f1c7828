//! The operator's notice of a later rule set (`SPEC.md` U-4). `node/docs/UPGRADES.md` is the manual.

use super::quorum::unconnected;
use crate::clock::date_text;
use crate::network::Listing;
use crate::view::{Upgrade, View, is_ready, listed_by};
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
    // A set that this node lacks is the more urgent news.
    let mut upgrade = coming(view, date_ms).into_iter().min_by_key(|upgrade| (upgrade.known, upgrade.set));
    if let Some(upgrade) = &mut upgrade {
        match before.filter(|before| (before.set, before.known) == (upgrade.set, upgrade.known)) {
            Some(before) => upgrade.since_ms = before.since_ms,
            None => warning(upgrade).into_iter().for_each(|text| tracing::warn!("{text}")),
        }
    }
    view.upgrade.store(upgrade.map(Arc::new));
}

/// Returns the later sets that this node is ready for, and those that a third of the weight is, in order.
pub(crate) fn coming(view: &View, since_ms: u64) -> Vec<Upgrade> {
    let state = view.state.load();
    let validators = &state.validators;
    let own = view.peer_rules.own();
    let keys = validators.members().iter().map(|member| member.key);
    let lists: BTreeMap<PublicKey, Vec<Listing>> = keys.filter_map(|key| Some((key, listed_by(view, &key)?))).collect();
    let listers_weight: u64 = lists.keys().map(|key| validators.weight_of(key).0).sum();
    let later: BTreeSet<&Listing> =
        own.iter().chain(lists.values().flatten()).filter(|set| set.number > state.rules.number()).collect();
    let upgrades = later.into_iter().map(|set| {
        let ready = lists.iter().filter(|(_, listed)| is_ready(listed, own, set));
        let ready: BTreeSet<PublicKey> = ready.map(|(key, _)| *key).collect();
        Upgrade {
            set: set.number,
            known: own.contains(set),
            since_ms,
            first_date_ms: set.date_ms,
            ready_weight: Weight(ready.iter().map(|key| validators.weight_of(key).0).sum()),
            unknown_weight: Weight(validators.total().0.saturating_sub(listers_weight)),
            total_weight: validators.total(),
            ready,
        }
    });
    // A follower of many validators knows the rules of only those that it is connected to, and takes them as a sample.
    let unseen = if view.swarm.position.load().is_distant { unconnected(view) } else { Vec::new() };
    let sample = validators.total().0.saturating_sub(unseen.iter().map(|key| validators.weight_of(key).0).sum());
    let is_serious = |upgrade: &Upgrade| u128::from(upgrade.ready_weight.0) * 3 >= u128::from(sample);
    upgrades.filter(|upgrade| upgrade.known || is_serious(upgrade)).collect()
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
