//! Facts about the network that pages and RPC show: its validators' nodes, its next rules, and the way to join it.

use libp2p::{Multiaddr, PeerId};
use std::collections::BTreeSet;
use timecoin_protocol::keys::PublicKey;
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
