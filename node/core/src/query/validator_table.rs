//! The table of validators. RPC, and so the terminal, the explorer and the metrics all show this one.
//!
//! A node learns a validator's version and rule sets from libp2p's identify, so only over a connection to it. What it
//! cannot know stays `None`, and is never counted against a validator.

use super::text::percent;
use crate::clock::{date, date_text};
use crate::config::Profile;
use crate::status::health::Margin;
use crate::status::quorum::online;
use crate::status::upgrade::coming;
use crate::status::validators::ValidatorStatuses;
use crate::view::{Upgrade, View, is_ready, listed_by};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use timecoin_api::{ComingRules, Presence, ValidatorRow, ValidatorTable};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::Weight;

/// Maximum length of a shown version, in characters. A stranger chooses it, and it must fit a column.
const VERSION_CHARS_MAX: usize = 12;

/// Returns the table as of the last block.
pub(crate) fn validator_table(view: &View) -> ValidatorTable {
    let state = view.state.load_full();
    let all = ValidatorStatuses::of(&state, &view.genesis.params);
    let mut validators: Vec<ValidatorRow> =
        all.validators().iter().map(|it| &it.key).map(row_of(view, &state)).collect();
    validators.sort_by_cached_key(|row| Reverse((row.weight, all.bond(&row.key))));
    let weight_of =
        |presence| Weight(validators.iter().filter(|row| row.presence == presence).map(|row| row.weight.0).sum());
    ValidatorTable {
        total_weight: state.validators.total(),
        quorum_weight: state.validators.quorum(),
        online_weight: weight_of(Presence::Online),
        unknown_weight: weight_of(Presence::Unknown),
        coming: coming_rules(view),
        validators,
    }
}

/// Returns the later rule sets, in order.
pub(crate) fn coming_rules(view: &View) -> Vec<ComingRules> {
    let rules = |Upgrade { set, known, first_date_ms, ready_weight, unknown_weight, .. }| ComingRules {
        set,
        known,
        first_date_ms,
        ready_weight,
        unknown_weight,
    };
    coming(view, date().millis()).into_iter().map(rules).collect()
}

/// Returns a function that makes the row of any key.
pub(crate) fn row_of(view: &View, state: &ChainState) -> impl Fn(&PublicKey) -> ValidatorRow {
    let is_online = online(view);
    let missing: BTreeSet<PublicKey> = Margin::of(view).missing().collect();
    move |key| {
        let [name, contact] = claims(view.profiles.load().get(key));
        let weight = state.validators.weight_of(key);
        let presence = match is_online(key) {
            true if missing.contains(key) => Presence::NotVoting,
            true => Presence::Online,
            false if view.is_synced() => Presence::Offline,
            false => Presence::Unknown,
        };
        ValidatorRow {
            key: *key,
            name,
            contact,
            weight,
            share_ppm: share_ppm(weight.0, state.validators.total().0),
            presence,
            version: version(view, key),
            rule_set: newest_rules(view, key),
        }
    }
}

/// Returns the name and the contact that a node claims.
pub(crate) fn claims(profile: Option<&Profile>) -> [Option<String>; 2] {
    let Profile { name, contact } = profile.cloned().unwrap_or_default();
    [name, contact].map(|text| (!text.is_empty()).then_some(text))
}

/// Returns the share of `weight` in `total`, in millionths.
pub(crate) fn share_ppm(weight: u64, total: u64) -> u64 {
    let share = u128::from(weight) * 1_000_000 / u128::from(total.max(1));
    u64::try_from(share).unwrap_or(u64::MAX)
}

fn version(view: &View, key: &PublicKey) -> Option<String> {
    if view.validator == Some(*key) {
        return Some(env!("CARGO_PKG_VERSION").to_owned());
    }
    let peer_id = view.masternodes.get(key)?.peer.to_string();
    let peers = view.peers.load();
    let agent = &peers.iter().find(|peer| peer.peer_id == peer_id)?.agent;
    let plain = agent.trim_start_matches("timed/").chars().filter(char::is_ascii_graphic);
    Some(plain.take(VERSION_CHARS_MAX).collect::<String>()).filter(|version| !version.is_empty())
}

fn newest_rules(view: &View, key: &PublicKey) -> Option<u32> {
    let listed = listed_by(view, key)?;
    let own = view.peer_rules.own();
    // A set that this node has counts only in the form that it has.
    let unknown = listed.iter().filter(|set| own.iter().all(|known| known.number != set.number));
    let ready = own.iter().chain(unknown).filter(|set| is_ready(&listed, own, set));
    Some(ready.map(|set| set.number).max().unwrap_or(1)) // nobody lists the first set
}

/// Returns a validator's readiness for a column of a table.
pub fn rules_text(row: &ValidatorRow) -> String {
    row.rule_set.map_or_else(|| "unknown".to_owned(), |set| format!("set {set}"))
}

/// Returns whether a weight is more than the `0 %` of a few seats.
const fn is_visible(weight: Weight, total: Weight) -> bool {
    weight.0 > total.0 / 1_000
}

/// Returns the online weight against the quorum, in sentences that each fit a terminal's line.
pub fn presence_sentences(table: &ValidatorTable) -> Vec<String> {
    let share = |weight: Weight| percent(weight.0, table.total_weight.0);
    let mut sentences =
        vec![format!("{} of the weight is online; payments need more than two thirds.", share(table.online_weight))];
    if is_visible(table.unknown_weight, table.total_weight) {
        sentences
            .push(format!("Presence is unknown for {}, since this node is not in sync.", share(table.unknown_weight)));
    }
    sentences
}

/// Announces a later rule set, in sentences that each fit a terminal's line.
pub fn coming_sentences(rules: &ComingRules, total: Weight) -> Vec<String> {
    let share = |weight: Weight| percent(weight.0, total.0);
    let is_ahead = rules.first_date_ms > date().millis();
    let when =
        if is_ahead { format!(", on {} at the earliest", date_text(rules.first_date_ms)) } else { String::new() };
    let mut sentences = vec![
        format!("Rule set {} is coming{when}.", rules.set),
        format!("{} of the weight is ready for it; it needs five sixths of those who vote.", share(rules.ready_weight)),
    ];
    if is_visible(rules.unknown_weight, total) {
        let unknown = share(rules.unknown_weight);
        sentences.push(format!("Readiness is unknown for {unknown}, to which this node is not connected."));
    }
    sentences
}

#[cfg(test)]
mod tests {
    use super::share_ppm;

    #[test]
    fn a_share_is_in_millionths_and_never_divides_by_zero() {
        assert_eq!(share_ppm(1, 3), 333_333);
        assert_eq!(share_ppm(u64::MAX, u64::MAX), 1_000_000);
        assert_eq!(share_ppm(0, 0), 0);
    }
}
