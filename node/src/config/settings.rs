//! The raw configuration, with one struct per section of the file.
//!
//! Unset keys take their `Default` value. [`NodeConfig`](super::NodeConfig) is the validated form.

use serde::{Deserialize, Serialize};
use timecoin_protocol::engine::Tuning;

/// All sections.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// `[node]`
    pub node: NodeSection,
    /// `[network]`
    pub network: NetworkSection,
    /// `[validator]`
    pub validator: ValidatorSection,
    /// `[rpc]`
    pub rpc: RpcSection,
    /// `[metrics]`
    pub metrics: MetricsSection,
    /// `[web]`
    pub web: WebSection,
    /// `[consensus]`
    pub consensus: ConsensusSection,
    /// `[mempool]`
    pub mempool: MempoolSection,
    /// `[log]`
    pub log: LogSection,
}

/// Files of the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeSection {
    /// Directory of the database.
    pub data_dir: String,
    /// The genesis file, TOML or JSON.
    pub genesis: String,
    /// File of the key behind the peer id.
    pub key_file: String,
    /// Whether to fetch all blocks from genesis on.
    pub archive: bool,
    /// Number of epochs of blocks to keep; 0 keeps all.
    pub keep_epochs: u64,
}

impl Default for NodeSection {
    fn default() -> Self {
        Self {
            data_dir: "data".into(),
            genesis: "genesis.toml".into(),
            key_file: "node.key".into(),
            archive: false,
            keep_epochs: 0,
        }
    }
}

/// Peer-to-peer settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NetworkSection {
    /// Multiaddrs to listen on.
    pub listen: Vec<String>,
    /// Multiaddrs of peers to join through.
    pub bootstrap: Vec<String>,
    /// Multiaddrs to announce in place of those listened on.
    pub external: Vec<String>,
    /// Blocks that are known to be on the chain: `height:hash:time_ms`.
    pub checkpoints: Vec<String>,
}

impl Default for NetworkSection {
    fn default() -> Self {
        Self {
            listen: vec!["/ip4/0.0.0.0/tcp/24100".into(), "/ip4/0.0.0.0/udp/24100/quic-v1".into()],
            bootstrap: Vec::new(),
            external: Vec::new(),
            checkpoints: Vec::new(),
        }
    }
}

/// The validator key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ValidatorSection {
    /// File of the key that votes; empty for a node that only follows.
    pub key_file: String,
    /// Vote history file; empty to keep it beside the key.
    pub history_file: String,
}

/// JSON-RPC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RpcSection {
    /// Whether the server is enabled.
    pub enabled: bool,
    /// Address and port.
    pub listen: String,
    /// Cookie file, in the data directory; empty for no authentication.
    pub cookie_file: String,
    /// Whether methods that change the node are allowed.
    pub unsafe_methods: bool,
    /// Additional host names that clients may use.
    pub allowed_hosts: Vec<String>,
    /// Origins of web pages that may read, without a password.
    pub allowed_origins: Vec<String>,
    /// Whether the allowed origins may also send signed payments.
    pub origins_may_send: bool,
}

impl Default for RpcSection {
    fn default() -> Self {
        Self {
            enabled: true,
            listen: "127.0.0.1:24101".into(),
            cookie_file: "rpc.cookie".into(),
            unsafe_methods: false,
            allowed_hosts: Vec::new(),
            allowed_origins: Vec::new(),
            origins_may_send: false,
        }
    }
}

/// Metrics and health.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MetricsSection {
    /// Whether the server is enabled.
    pub enabled: bool,
    /// Address and port.
    pub listen: String,
    /// Validators to report on, each `NAME=KEY`.
    pub watch: Vec<String>,
}

impl Default for MetricsSection {
    fn default() -> Self {
        Self { enabled: true, listen: "127.0.0.1:24102".into(), watch: Vec::new() }
    }
}

/// The block explorer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WebSection {
    /// Whether the server is enabled.
    pub enabled: bool,
    /// Address and port.
    pub listen: String,
    /// Additional host names that browsers may use.
    pub allowed_hosts: Vec<String>,
}

impl Default for WebSection {
    fn default() -> Self {
        Self { enabled: true, listen: "127.0.0.1:24103".into(), allowed_hosts: Vec::new() }
    }
}

/// Local voting settings. None of them affects safety.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ConsensusSection {
    /// Cap on the batching delay for votes, in milliseconds. Very large validator sets override it (F-6).
    pub vote_interval_ms: u64,
    /// First timeout of the propose step, in milliseconds.
    pub propose_timeout_ms: u64,
    /// First timeout of the prevote and precommit steps, in milliseconds.
    pub vote_timeout_ms: u64,
    /// Latest rule set that the node changes to; 0 for the newest one.
    pub rules_max: u32,
}

impl Default for ConsensusSection {
    fn default() -> Self {
        let tuning = Tuning::default();
        Self {
            vote_interval_ms: tuning.vote_interval_ms,
            propose_timeout_ms: tuning.propose_timeout_ms,
            vote_timeout_ms: tuning.vote_timeout_ms,
            rules_max: 0,
        }
    }
}

/// The pool of payments that are not in a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MempoolSection {
    /// Maximum number of payments.
    pub transactions_max: u64,
    /// Maximum total size, in bytes.
    pub bytes_max: u64,
}

impl Default for MempoolSection {
    fn default() -> Self {
        let tuning = Tuning::default();
        Self {
            transactions_max: tuning.pool_transactions_max.try_into().unwrap_or(u64::MAX),
            bytes_max: tuning.pool_bytes_max.try_into().unwrap_or(u64::MAX),
        }
    }
}

/// The log, on standard error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LogSection {
    /// A level, or directives of tracing's `EnvFilter`.
    pub level: String,
    /// `text` or `json`.
    pub format: String,
}

impl Default for LogSection {
    fn default() -> Self {
        Self { level: "info".into(), format: "text".into() }
    }
}
