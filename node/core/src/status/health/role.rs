//! The checks of a node's part in the network: its identity, its votes, and its service to peers.

use super::check::{Check, CheckStatus};
use crate::bounds::RELAYS_WANTED;
use crate::network::{Reach, full_text};
use crate::status::quorum::{Heard, Names, unconnected};
use crate::status::signing;
use crate::view::View;

/// Time after a start in which a lack of relays is no fault of the peers, in milliseconds.
const RELAY_SEARCH_MS: u64 = 10_000;

/// Reports a duplicate peer id. Peers can fake the symptom, so it fails only a node without quorum.
pub(super) fn identity(view: &View) -> Option<Check> {
    let text = crate::status::quorum::duplicate_peer_id(view)?;
    let outcome = if Heard::of(view).is_quorum() { CheckStatus::Degraded } else { CheckStatus::Failed };
    Some(Check { outcome, text })
}

/// Warns if the validator key runs on another node too.
pub(super) fn key(view: &View) -> Option<Check> {
    Some(Check::degraded(crate::status::key_elsewhere::warning(view)?))
}

/// Checks whether the validator signs. Returns `None` without a validator key.
pub(super) fn signing(view: &View) -> Option<Check> {
    let key = view.validator?;
    let weight = view.state.load().validators.weight_of(&key);
    let (word, reason) = signing::state(view);
    let (outcome, text) = match reason {
        Some(reason) => match unconnected(view).as_slice() {
            missing @ [_, ..] if word == "recovering" => {
                let missing = Names::of(view).list(missing);
                (CheckStatus::Degraded, format!("{word}: {reason}; not connected: validators {missing}"))
            }
            _ => (CheckStatus::Degraded, format!("{word}: {reason}")),
        },
        None if weight.is_seat() => (
            CheckStatus::Passed,
            format!("{word}, but this key has only a seat; `timed validator status` says when it votes"),
        ),
        None if weight.0 > 0 => (CheckStatus::Passed, word.to_owned()),
        None => (
            CheckStatus::Passed,
            format!("{word}, but this key has no vote in this epoch; `timed validator status` says what to do"),
        ),
    };
    Some(Check { outcome, text })
}

/// Warns if this validator's votes come too late for many blocks.
pub(super) fn votes(view: &View) -> Option<Check> {
    Some(Check::degraded(view.own_votes.missed_blocks.load().as_deref()?.clone()))
}

/// Warns if the blocks of the last epoch left this validator out (V-8).
pub(super) fn weight(view: &View) -> Option<Check> {
    Some(Check::degraded(view.own_votes.omissions.warning()?))
}

/// Checks whether other validators can dial this one (N-40). Returns `None` while that is unknown.
pub(super) fn reachable(view: &View) -> Option<Check> {
    let own = view.swarm.local_addresses.load();
    let is_member = view.validator.is_some_and(|key| view.state.load().is_validator(&key));
    let relays = own.circuits.len();
    let sentries = own.sentries();
    let through = format!("through {relays} of its {sentries} reserved peers");
    let (outcome, text) = match (own.is_hidden(), own.reach) {
        _ if !is_member => return None,
        (true, _) if relays >= sentries.clamp(1, RELAYS_WANTED) => (CheckStatus::Passed, through),
        (true, _) => (
            CheckStatus::Degraded,
            format!(
                "{through}; a sentry must be connected, in sync and up to date, and must not itself set \
                 network.reserved_only (NETWORK.md)"
            ),
        ),
        (false, Reach::Reachable) => (CheckStatus::Passed, "other nodes can dial this validator".to_owned()),
        (false, _) => (CheckStatus::Degraded, own.warning()?),
    };
    Some(Check { outcome, text })
}

/// Warns if all places for inbound peers are taken (N-19).
pub(super) fn places(view: &View) -> Option<Check> {
    let position = view.swarm.position.load();
    let is_full = position.places > 0 && position.free_places == 0;
    is_full.then(|| Check::degraded(full_text(position.places)))
}

/// Names the cause if this node has peers, and misses votes because none of them relays any (N-36).
pub(super) fn relays(view: &View) -> Option<Check> {
    let is_unserved = view.swarm.position.load().is_unserved && view.gap().is_some() && !view.peers.load().is_empty();
    let text = "no peer relays votes to this node, since each is full or hears none itself; the node keeps looking for \
                others (NETWORK.md)";
    let has_searched = view.uptime_ms() >= RELAY_SEARCH_MS;
    (is_unserved && has_searched).then(|| Check::degraded(text.to_owned()))
}

/// Reports a network whose start time lies ahead.
pub(super) fn launch(view: &View) -> Option<Check> {
    let text = crate::status::quorum::launch(view, &Heard::of(view))?;
    Some(Check::degraded(text))
}

/// Warns of a coming change of the rules that this node is not ready for (U-4).
pub(super) fn rules(view: &View) -> Option<Check> {
    let text = crate::status::upgrade::warning(view.upgrade.load().as_deref()?)?;
    Some(Check::degraded(text))
}
