//! The state of the validators that the operator listed in `metrics.watch`.

use super::families::{Families, Family};
use crate::quorum::Heard;
use crate::view::View;
use timecoin_protocol::engine::Participation;
use timecoin_protocol::keys::PublicKey;

/// Minimum number of blocks from which a validator's participation is judged.
const BLOCKS_MIN: u32 = 16;

/// Returns the most serious problem of a validator, as the predicate of a sentence.
pub(crate) fn problem(view: &View, heard: &Heard, key: &PublicKey) -> Option<&'static str> {
    let misses_most = |seen: Participation| seen.blocks >= BLOCKS_MIN && seen.signed < seen.blocks / 2;
    if view.accused.contains_key(key) {
        Some("signed conflicting messages")
    } else if view.state.load().validators.index_of(key).is_none() {
        Some("has no vote in this epoch")
    } else if heard.missing.contains(key) {
        Some("is offline")
    } else {
        participation(view, key).is_some_and(misses_most).then_some("missed most recent blocks")
    }
}

fn participation(view: &View, key: &PublicKey) -> Option<Participation> {
    view.participation.load().iter().find(|seen| seen.key == *key).copied()
}

/// Writes the metrics of all watched validators, labelled with their names.
pub(super) fn encode(view: &View, families: &mut Families<'_>) -> std::fmt::Result {
    let (watched, heard) = (view.watched.load(), Heard::of(view));
    let all = || watched.iter().map(|validator| (validator.name.clone(), &validator.key));

    let about = "1 if a watched validator has a vote, is online, and signs at least half of the blocks";
    let up = all().map(|(name, key)| (name, u64::from(problem(view, &heard, key).is_none())));
    families.gauges(&Family::new("watched_up", about), "name", up)?;

    let about = "Share of the last 128 blocks that a watched validator signed in time";
    let share = |key| super::gauges::signed_share(&participation(view, key)?);
    let shares = all().filter_map(|(name, key)| Some((name, share(key)?)));
    families.gauges(&Family::new("watched_participation_ratio", about), "name", shares)
}
