//! Facts about the network that pages and RPC show: its validators' nodes, its next rules, and the way to join it.

use super::View;
use crate::network::Listing;
use libp2p::{Multiaddr, PeerId};
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::validator::Weight;

/// A validator's node, as it announced itself.
#[derive(Clone, Debug)]
pub struct MasternodeEntry {
    /// Its peer id.
    pub peer: PeerId,
    /// Its addresses.
    pub addresses: Vec<Multiaddr>,
    /// Time of the announcement, in milliseconds since 1970 UTC.
    pub announced_ms: u64,
}

/// A coming change of the rules (U-4).
#[derive(Clone, Debug, serde::Serialize)]
pub(crate) struct Upgrade {
    /// Number of the rule set.
    pub(crate) set: u32,
    /// Whether this node is ready for it.
    pub(crate) known: bool,
    /// Date at which this node noticed it, in milliseconds since 1970 UTC.
    pub(crate) since_ms: u64,
    /// Earliest date of the change, in milliseconds since 1970 UTC.
    pub(crate) first_date_ms: u64,
    /// Connected validators that list the set.
    pub(crate) ready: BTreeSet<PublicKey>,
    pub(crate) ready_weight: Weight,
    pub(crate) total_weight: Weight,
}

/// The instructions for newcomers on the network page.
#[derive(Clone, Debug, Default)]
pub(crate) struct Invitation {
    /// The command that creates a node of this network.
    pub(crate) command: String,
    /// URL of the network's faucet.
    pub(crate) faucet: Option<String>,
    /// URL of the network's wallet page. `timed dev` knows it only once its port is open.
    pub(crate) wallet: std::sync::OnceLock<String>,
}

/// Returns the sets that a validator's node lists, newest first; none unless it is connected.
pub(crate) fn listed_by(view: &View, validator: &PublicKey) -> Vec<Listing> {
    if view.validator == Some(*validator) {
        return view.peer_rules.own().to_vec();
    }
    view.masternodes.get(validator).map(|node| view.peer_rules.of(&node.peer)).unwrap_or_default()
}

/// Returns the latest set that each validator of this epoch and the next lists exactly as this node. It is the
/// engine's input for its vote on a change of the rules (U-4).
pub(crate) fn ready_rules(view: &View, state: &ChainState) -> BTreeMap<PublicKey, RuleSet> {
    let latest = |key: PublicKey| {
        let shared = listed_by(view, &key).into_iter().find(|listing| view.peer_rules.own().contains(listing))?;
        Some((key, RuleSet::new(shared.number)?))
    };
    state
        .validators
        .members()
        .iter()
        .chain(state.next_validators.members())
        .filter_map(|member| latest(member.key))
        .collect()
}
