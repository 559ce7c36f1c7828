//! The voting weight that is online, as seen by this node. Finality needs more than two thirds.

use crate::view::View;
use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::time::Duration;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{Validator, Weight};

/// Time after a block is due at which a silent validator counts as missing.
const SILENCE: Duration = Duration::from_secs(10);

/// The validators of this epoch that this node sees online.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heard {
    /// Weight of the online validators, including this node.
    pub weight: Weight,
    /// Weight of all validators.
    pub total: Weight,
    /// Minimum weight of a quorum.
    pub quorum: Weight,
    /// The validators that appear to be offline.
    pub missing: Vec<PublicKey>,
}

impl Heard {
    /// Counts the validators that are connected or have voted recently.
    ///
    /// Both signals are needed. No new votes are signed while the chain is halted, and a follower
    /// connects to only a few validators and gets the other votes through relays.
    pub fn of(view: &View) -> Self {
        let patience = SILENCE + Duration::from_millis(view.genesis.params.block_interval_ms);
        let state = view.state.load_full();
        let validators = &state.validators;
        let peers = view.peers.load();
        let connected: HashSet<&str> = peers.iter().map(|peer| peer.peer_id.as_str()).collect();
        let is_connected = |key: &PublicKey| {
            let peer = view.masternodes.get(key).map(|entry| entry.peer.to_string());
            peer.is_some_and(|peer| connected.contains(peer.as_str()))
        };
        let has_voted = |key: &PublicKey| view.heard.get(key).is_some_and(|at| at.elapsed() <= patience);
        let is_heard = |key: &PublicKey| view.validator == Some(*key) || has_voted(key) || is_connected(key);
        let (heard, missing): (Vec<&Validator>, Vec<&Validator>) =
            validators.members().iter().partition(|member| is_heard(&member.key));
        Self {
            weight: Weight(heard.iter().map(|member| member.weight.0).sum()),
            total: validators.total(),
            quorum: validators.quorum(),
            missing: missing.iter().map(|member| member.key).collect(),
        }
    }

    /// Returns whether enough weight is online to finalize payments.
    pub fn is_quorum(&self) -> bool {
        self.weight >= self.quorum
    }
}

/// Returns advice if this node misses votes because another one seems to use its peer id.
pub(crate) fn duplicate_peer_id(view: &View) -> Option<String> {
    view.peer_id_in_use.load(Ordering::Relaxed).then(|| {
        format!(
            "the peer id {} seems to be in use by another node, which receives this node's votes \
             and payments; if node.key was copied, delete the copy and restart",
            view.peer_id
        )
    })
}
