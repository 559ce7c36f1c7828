//! The voting weight that is online, as seen by this node. Finality needs more than two thirds.

use crate::bounds::ANNOUNCEMENT_FRESH_MS;
use crate::clock::{date, date_text, span_text};
use crate::config::{Profile, WatchedValidator};
use crate::view::{View, real_weight};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{Validator, ValidatorSet, Weight};

/// Time after a block is due at which a silent validator counts as missing.
const SILENCE: Duration = Duration::from_secs(10);
/// Maximum number of validators that a message names.
const NAMES_MAX: usize = 5;

/// The validators of this epoch that this node sees online.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heard {
    /// Weight of the online validators, including this node.
    pub weight: Weight,
    /// Weight of the online and the missing validators.
    pub total: Weight,
    /// Minimum weight of a quorum.
    pub quorum: Weight,
    /// The validators with more than a seat that appear to be offline.
    pub missing: Vec<PublicKey>,
}

impl Heard {
    /// Counts the validators that are connected or have voted recently. An absent seat is not
    /// missed, and is left out of the total (V-7).
    pub fn of(view: &View) -> Self {
        Self::among(&view.state.load().validators, online(view))
    }

    /// Counts like [`Self::of`], but takes no announcement as a sign of life, since it does not show that votes arrive.
    pub(crate) fn directly(view: &View) -> Self {
        Self::among(&view.state.load().validators, audible(view))
    }

    fn among(validators: &ValidatorSet, is_online: impl Fn(&PublicKey) -> bool) -> Self {
        let (heard, mut missing): (Vec<&Validator>, Vec<&Validator>) =
            validators.members().iter().partition(|member| is_online(&member.key));
        missing.retain(|member| !member.weight.is_seat());
        Self {
            weight: Weight(heard.iter().map(|member| member.weight.0).sum()),
            total: Weight(heard.iter().chain(&missing).map(|member| member.weight.0).sum()),
            quorum: validators.quorum(),
            missing: missing.iter().map(|member| member.key).collect(),
        }
    }

    /// Returns whether enough weight is online to finalize payments.
    pub fn is_quorum(&self) -> bool {
        self.weight >= self.quorum
    }

    /// Returns the online share of the weight, in whole percent.
    pub(crate) fn percent(&self) -> u128 {
        u128::from(self.weight.0) * 100 / u128::from(self.total.0.max(1))
    }
}

/// Returns a test of whether the node of a key runs.
///
/// A follower of many validators is connected to few. It sees the others by their votes or, while they have nothing to
/// vote on, by the announcements that they have made since.
pub(crate) fn online(view: &View) -> impl Fn(&PublicKey) -> bool {
    let state = view.state.load_full();
    let now_ms = date().millis();
    let is_distant = view.swarm.position.load().is_distant;
    let is_idle = !view.is_block_new(&state, now_ms);
    let fresh_ms = now_ms.saturating_sub(ANNOUNCEMENT_FRESH_MS);
    let idle_ms = if state.height.0 == 0 { 0 } else { state.time_ms.saturating_add(view.new_block_age_ms_max()) };
    // A validator that has restarted since the last block could not vote yet. Once a block is overdue, only a later
    // announcement counts, since the halt may be this validator's doing.
    let excused_ms = if is_idle { idle_ms } else { state.time_ms };
    let is_audible = audible(view);
    move |key| {
        let is_announced = |since_ms: u64| view.masternodes.get(key).is_some_and(|node| node.announced_ms > since_ms);
        let has_no_duty = || state.validators.index_of(key).is_none() || is_announced(excused_ms);
        is_audible(key) || (is_distant && is_announced(fresh_ms) && has_no_duty())
    }
}

/// Returns a test of whether the node of a key is this one, is connected, or has voted recently.
///
/// Both signals are needed. No new votes are signed while the chain is halted, and a follower
/// connects to only a few validators and gets the other votes through relays.
fn audible(view: &View) -> impl Fn(&PublicKey) -> bool {
    let time_limit = SILENCE + Duration::from_millis(pause_ms(view));
    let is_connected = connected(view);
    move |key| view.heard.get(key).is_some_and(|at| at.elapsed() <= time_limit) || is_connected(key)
}

/// Returns the time for which a working validator of an idle network may now have had nothing to sign.
///
/// That is one block interval, except before the first block of an epoch, which also waits for the time that an early
/// closing block has gained (B-5).
fn pause_ms(view: &View) -> u64 {
    let state = view.state.load();
    let params = &view.genesis.params;
    // That first block can arrive before the votes for it.
    if state.height == state.epoch_start && view.arrival.load().at.elapsed() <= SILENCE {
        return params.block_interval_ms.saturating_mul(2);
    }
    state.next_due_ms(params).saturating_sub(state.time_ms)
}

/// Returns a test of whether a key is this node's, or that of a connected node.
fn connected(view: &View) -> impl Fn(&PublicKey) -> bool {
    let peers: HashSet<String> = view.peers.load().iter().map(|peer| peer.peer_id.clone()).collect();
    move |key| {
        view.validator == Some(*key)
            || view.masternodes.get(key).is_some_and(|node| peers.contains(&node.peer.to_string()))
    }
}

/// Returns the validators with more than a seat whose nodes are not connected. Their votes may still
/// arrive through other peers.
pub(crate) fn unconnected(view: &View) -> Vec<PublicKey> {
    let state = view.state.load();
    let is_connected = connected(view);
    let weighted = state.validators.members().iter().filter(|member| !member.weight.is_seat());
    weighted.map(|member| member.key).filter(|key| !is_connected(key)).collect()
}

/// Returns whether `own` is the only key with weight, whose node therefore needs no peers.
pub(crate) fn is_alone(validators: &ValidatorSet, own: Option<PublicKey>) -> bool {
    validators.weighted_len() == 1 && own.is_some_and(|key| real_weight(validators, &key).0 > 0)
}

/// Returns whether `own` is a quorum by itself.
pub fn is_own_quorum(validators: &ValidatorSet, own: Option<PublicKey>) -> bool {
    own.is_some_and(|key| validators.is_quorum(validators.weight_of(&key)))
}

/// Returns whether this node has no peers, while others can decide without it.
pub(crate) fn is_cut_off(view: &View) -> bool {
    view.peers.load().is_empty() && !is_own_quorum(&view.state.load().validators, view.validator)
}

/// Returns the operator's name for a key from `watched`, or else the start of the key.
pub(crate) fn name(watched: &[WatchedValidator], key: &PublicKey) -> String {
    match watched.iter().find(|validator| validator.key == *key) {
        Some(validator) => validator.name.clone(),
        None => key_and_profile(key, None),
    }
}

/// Returns the start of a key, and then the profile that its node claims.
pub fn key_and_profile(key: &PublicKey, profile: Option<&Profile>) -> String {
    let start: String = key.to_string().chars().take(12).collect();
    match profile {
        Some(profile) => format!("{start} {profile}"),
        None => start,
    }
}

/// Joins the names of validators. Long lists are cut.
pub fn list(mut names: Vec<String>) -> String {
    let more = names.split_off(names.len().min(NAMES_MAX)).len();
    if more == 0 { names.join(", ") } else { format!("{} and {more} more", names.join(", ")) }
}

/// The names of validators in messages.
#[derive(Clone, Debug, Default)]
pub struct Names {
    /// The operator's own names. They need no key beside them, and take the place of a claim.
    pub(crate) watched: Arc<Vec<WatchedValidator>>,
    pub(crate) claimed: Arc<BTreeMap<PublicKey, Profile>>,
}

impl Names {
    /// Returns the names that the operator has configured, and those that validators claim.
    pub fn of(view: &View) -> Self {
        Self { watched: view.watched.load_full(), claimed: view.profiles.load_full() }
    }

    /// Names each of the keys.
    pub fn list(&self, keys: &[PublicKey]) -> String {
        let one = |key: &PublicKey| match self.watched.iter().find(|validator| validator.key == *key) {
            Some(validator) => validator.name.clone(),
            None => key_and_profile(key, self.claimed.get(key)),
        };
        list(keys.iter().map(one).collect())
    }
}

/// Returns when the network starts and who is there already, if its start time lies ahead.
pub fn launch(view: &View, heard: &Heard) -> Option<String> {
    let state = view.state.load();
    if state.height.0 > 0 {
        return None;
    }
    let wait_ms = state.time_ms.checked_sub(date().millis())?;
    let keys = state.validators.members().iter().map(|member| member.key);
    let present: Vec<PublicKey> = keys.filter(|key| !heard.missing.contains(key)).collect();
    let names = Names::of(view);
    let list = |label: &str, keys: &[PublicKey]| match keys {
        [] => String::new(),
        _ => format!("; {label}: {}", names.list(keys)),
    };
    Some(format!(
        "the network starts in {}, on {}; {} of {} validators are there, with {} % of the voting weight{}{}",
        span_text(wait_ms),
        date_text(state.time_ms),
        present.len(),
        state.validators.len(),
        heard.percent(),
        list("there", &present),
        list("missing", &heard.missing)
    ))
}

/// Returns advice if this node misses votes because another one seems to use its peer id.
pub(crate) fn duplicate_peer_id(view: &View) -> Option<String> {
    view.peer_id_in_use.load(Ordering::Relaxed).then(|| {
        format!(
            "the peer id {} seems to be in use by another node, which receives this node's votes \
             and payments; if node.key was copied, delete the copy and restart; if not, round trips to its peers \
             may take over 2 s, which is too long (SYNC.md)",
            view.peer_id
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::validators::tests::key;
    use timecoin_protocol::address::Owner;

    fn set(weights: &[u64]) -> ValidatorSet {
        let member = |(number, weight): (u16, &u64)| Validator {
            key: key(number),
            weight: Weight(*weight),
            payout: Owner([0; 20]),
        };
        ValidatorSet::new((0..).zip(weights).map(member).collect())
    }

    #[test]
    fn an_absent_seat_is_not_missing_v_7() {
        let validators = set(&[100, 100, 1]);
        let heard = Heard::among(&validators, |online| *online != key(2));
        assert_eq!((heard.percent(), heard.missing), (100, vec![]));
        let heard = Heard::among(&validators, |online| *online == key(0));
        assert_eq!((heard.percent(), heard.is_quorum(), heard.missing), (50, false, vec![key(1)]));
    }

    #[test]
    fn a_sole_validator_is_alone_beside_seats_and_a_seat_is_not() {
        assert!(is_alone(&set(&[100, 1, 1]), Some(key(0))));
        assert!(!is_alone(&set(&[100, 1, 1]), Some(key(1))) && !is_alone(&set(&[100]), None));
        assert!(!is_alone(&set(&[100, 2]), Some(key(0))));
    }
}
