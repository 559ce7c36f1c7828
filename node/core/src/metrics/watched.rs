//! The state of the validators that the operator listed in `metrics.watch`.

use super::families::{Families, Family};
use crate::config::WatchedValidator;
use crate::status::quorum::online;
use crate::status::validators::ValidatorStatuses;
use crate::view::View;
use timecoin_protocol::engine::Participation;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Weight;

/// Minimum number of blocks from which a validator's participation is assessed.
const BLOCKS_MIN: u32 = 16;

/// The state of a validator as the predicate of a sentence; an error if it is a problem.
pub type Condition = Result<&'static str, &'static str>;

/// Returns the condition of each watched validator. Of several problems, the most serious counts.
pub fn conditions(view: &View) -> Vec<(WatchedValidator, Condition)> {
    let watched = view.watched.load();
    let state = view.state.load_full();
    if watched.is_empty() {
        return Vec::new();
    }
    let all = ValidatorStatuses::of(&state, &view.genesis.params);
    let is_online = online(view);
    let misses_most = |seen: Participation| seen.blocks >= BLOCKS_MIN && seen.signed < seen.blocks / 2;
    let condition = |key: &PublicKey| {
        let is_waiting = all.steps.is_some() && all.status(key).is_some_and(|status| status.vote.is_some());
        match state.validators.weight_of(key) {
            _ if view.accused.contains_key(key) => Err("signed conflicting messages"),
            Weight(0) if is_waiting && is_online(key) => Ok("waits for a seat"),
            Weight(0) => Err("has no vote in this epoch"),
            _ if !is_online(key) => Err("is offline"),
            _ if participation(view, key).is_some_and(misses_most) => Err("missed most recent blocks"),
            Weight::SEAT => Ok("has a seat"),
            _ => Ok("is voting"),
        }
    };
    watched.iter().map(|validator| (validator.clone(), condition(&validator.key))).collect()
}

fn participation(view: &View, key: &PublicKey) -> Option<Participation> {
    view.standing.load().participation.iter().find(|seen| seen.key == *key).copied()
}

/// Writes the metrics of all watched validators, labelled with their names.
pub(super) fn encode(view: &View, families: &mut Families<'_>) -> std::fmt::Result {
    let watched = view.watched.load();
    let all = || watched.iter().map(|validator| (validator.name.clone(), &validator.key));

    let about = "1 if a watched validator is online, and either signs at least half of the blocks or waits for a seat";
    let up = conditions(view).into_iter().map(|(validator, condition)| (validator.name, u64::from(condition.is_ok())));
    families.gauges(&Family::new("watched_up", about), "name", up)?;

    let about = "Share of the last 128 blocks that a watched validator signed in time";
    let share = |key| super::gauges::signed_share(&participation(view, key)?);
    let shares = all().filter_map(|(name, key)| Some((name, share(key)?)));
    families.gauges(&Family::new("watched_participation_ratio", about), "name", shares)
}
