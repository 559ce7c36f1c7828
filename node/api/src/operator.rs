//! The operator's changes to a running node.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

results! {
    /// A peer that the node now dials.
    #[schemars(inline)]
    pub struct PeerAdded {
        /// The peer's id.
        pub peer_id: String,
        /// The address as the node understood it, and as `bootstrap` in `getnetworkinfo` lists it.
        pub address: String,
        /// Whether the peer was connected already.
        pub was_connected: bool,
    }

    /// The effect of dropping a peer.
    #[schemars(inline)]
    pub struct PeerDropped {
        /// Whether the peer was connected. Its connections close a moment later.
        pub was_connected: bool,
        /// Whether it had addresses from `addpeer`, which are now forgotten.
        pub was_added: bool,
        /// Whether it is a configured bootstrap or reserved peer, which the node dials again.
        pub configured: bool,
    }

    /// The effect of banning a peer.
    #[schemars(inline)]
    pub struct PeerBanned {
        /// Duration of the ban, in seconds from now.
        pub seconds: u64,
        /// Whether the peer was connected. Its connections close a moment later.
        pub was_connected: bool,
        /// Whether this ban replaces an earlier one.
        pub was_banned: bool,
    }

    /// The effect of lifting a ban.
    #[schemars(inline)]
    pub struct PeerUnbanned {
        /// Whether the peer was banned. If not, nothing has changed.
        pub was_banned: bool,
    }

    /// A ban that is in force.
    #[schemars(inline)]
    pub struct Ban {
        /// The banned peer's id.
        pub peer_id: String,
        /// True if the node banned the peer for misbehaviour, false if the operator did.
        pub automatic: bool,
        /// Seconds until the ban ends; null if a program that embeds the node set it without end.
        pub seconds_left: Option<u64>,
    }

    /// A change of the log filter.
    #[schemars(inline)]
    pub struct LogFilterChange {
        /// The filter that is now in force.
        pub filter: String,
        /// The filter that it replaces.
        pub previous: String,
    }
}
