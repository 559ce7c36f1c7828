//! A node and its peers.

use crate::pool::MinimumFees;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::hash::GenesisHash;

results! {
    /// A node's version, identity and connections.
    #[schemars(inline)]
    pub struct NetworkInfo {
        /// The program's version.
        pub version: String,
        /// The program's name and version, as in Bitcoin.
        pub subversion: String,
        /// The commit that the program was built from.
        #[serde(default)]
        pub commit: String,
        /// `mainnet`, `testnet` or `devnet`.
        pub network: NetworkKind,
        /// The hash that identifies the network.
        pub genesis_hash: GenesisHash,
        /// This node's peer id.
        pub peer_id: String,
        /// Its listening addresses. Empty on the public endpoint.
        pub localaddresses: Vec<String>,
        /// Whether peer connections are enabled.
        pub networkactive: bool,
        /// Number of connected peers.
        pub connections: usize,
        /// Number of peers that connected to this node.
        pub connections_in: usize,
        /// Number of peers that this node connected to.
        pub connections_out: usize,
        /// The state of each bootstrap address. Empty on the public endpoint.
        #[serde(default)]
        pub bootstrap: Vec<BootstrapPeer>,
        /// The lowest fees.
        #[serde(flatten)]
        pub fees: MinimumFees,
    }

    /// The state of a bootstrap address.
    pub struct BootstrapPeer {
        /// The address.
        pub address: String,
        /// Whether its peer is connected.
        pub connected: bool,
        /// The reason why the last attempt failed.
        pub error: Option<String>,
    }

    /// A connected peer.
    pub struct Peer {
        /// Its peer id.
        pub peer_id: String,
        /// The remote address of its connection.
        pub address: String,
        /// Whether it connected to this node.
        pub inbound: bool,
        /// The program that it claims to run.
        pub agent: String,
        /// Round-trip time in microseconds, once it is measured.
        pub ping_us: Option<u64>,
        /// Time of connection, in seconds.
        pub connected_at: u64,
        /// Its points for breaking rules, which lead to a ban.
        pub penalty: u32,
        /// Whether this node has asked it to relay the validators' votes.
        pub relay: bool,
        /// Number of hops in which votes reach it: 0 for a validator. Null if it would not deliver them.
        pub hops: Option<u8>,
    }
}
