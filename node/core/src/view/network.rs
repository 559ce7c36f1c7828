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
    /// Connected validators that are ready for the set.
    pub(crate) ready: BTreeSet<PublicKey>,
    pub(crate) ready_weight: Weight,
    /// Weight of the validators that are not connected.
    pub(crate) unknown_weight: Weight,
    pub(crate) total_weight: Weight,
}

/// The instructions for newcomers on the network page.
#[derive(Clone, Debug, Default)]
pub struct Invitation {
    /// The command that creates a node of this network.
    pub(crate) command: String,
    /// URL of the network's faucet.
    pub(crate) faucet: Option<String>,
    /// URL of the network's wallet page. `timed dev` knows it only once its port is open.
    pub wallet: std::sync::OnceLock<String>,
}

/// Returns the sets that a validator's node lists, newest first, if it is this node or connected to it.
pub(crate) fn listed_by(view: &View, validator: &PublicKey) -> Option<Vec<Listing>> {
    if view.validator == Some(*validator) {
        return Some(view.peer_rules.own().to_vec());
    }
    view.peer_rules.of(&view.masternodes.get(validator)?.peer)
}

/// Returns whether a node that has `listed` its sets is ready for `set` (U-4). The vote and every display ask here.
///
/// A node lists only its newest sets. One of those vouches for all earlier ones, if it is exactly one of our `own`.
pub(crate) fn is_ready(listed: &[Listing], own: &[Listing], set: &Listing) -> bool {
    let vouches = |later: &Listing| later.number > set.number && own.contains(later) && own.contains(set);
    listed.iter().any(|listing| listing == set || vouches(listing))
}

/// Returns the latest of this node's sets that each validator of this epoch and the next is ready for. It is the
/// engine's input for its vote on a change of the rules (U-5).
pub(crate) fn ready_rules(view: &View, state: &ChainState) -> BTreeMap<PublicKey, RuleSet> {
    let own = view.peer_rules.own();
    let latest = |key: PublicKey| {
        let listed = listed_by(view, &key)?;
        Some((key, RuleSet::new(own.iter().find(|set| is_ready(&listed, own, set))?.number)?))
    };
    let members = state.validators.members().iter().chain(state.next_validators.members());
    members.filter_map(|member| latest(member.key)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression test: nodes that listed only later sets were shown as not ready, although their votes counted.
    #[test]
    fn a_later_set_vouches_for_the_earlier_ones_only_in_the_form_that_this_node_has_u_4() {
        let set = |number| Listing { number, date_ms: 0, fingerprint: 0 };
        let other = |number| Listing { fingerprint: 1, ..set(number) };
        let own = [5, 4, 3, 2].map(set);
        let ready = |listed: &[Listing]| (2..=6).filter(|it| is_ready(listed, &own, &set(*it))).collect::<Vec<u32>>();
        assert_eq!(ready(&[set(5), set(4)]), [2, 3, 4, 5]);
        assert_eq!(ready(&[set(6), set(5)]), [2, 3, 4, 5, 6]);
        assert_eq!(ready(&[other(5), set(4)]), [2, 3, 4]);
        assert!(ready(&[other(5), other(4)]).is_empty() && !is_ready(&[set(5), set(4)], &own, &other(4)));
    }
}
