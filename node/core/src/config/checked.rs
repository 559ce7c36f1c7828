//! The checked configuration. Each component takes its section as it is.

use super::error::Fault;
use super::parse::is_filter;
use super::{Profile, Retention, WatchedValidator};
use crate::platform::with_suffix;
use ipnet::IpNet;
use libp2p::Multiaddr;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use timecoin_protocol::engine::Tuning;
use timecoin_protocol::trust::Checkpoint;

/// A configuration validated as far as possible without file or network access.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Directory of the database.
    pub data_dir: PathBuf,
    /// The genesis file.
    pub genesis: PathBuf,
    /// File of the key behind the peer id.
    pub node_key_file: PathBuf,
    /// File of the validator key; `None` for a node that only follows.
    pub validator_key_file: Option<PathBuf>,
    /// File of its vote history, if there is a validator key.
    pub history_file: Option<PathBuf>,
    /// Whether to fetch all blocks from genesis on.
    pub archive: bool,
    /// The limit on old blocks, or `None` if all stay.
    pub retention: Option<Retention>,
    /// The validator's name and contact, if it has any.
    pub profile: Option<Profile>,
    /// Addresses to listen on.
    pub listen: Vec<Multiaddr>,
    /// Peers to join through.
    pub bootstrap: Vec<Multiaddr>,
    /// Addresses to announce.
    pub external: Vec<Multiaddr>,
    /// Addresses of the reserved peers, each with its peer id (N-41).
    pub reserved: Vec<Multiaddr>,
    /// Whether the node connects to no other peers.
    pub is_reserved_only: bool,
    /// Maximum number of peers besides validators and reserved peers (N-19).
    pub peers_max: usize,
    /// Blocks that are known to be on the chain.
    pub checkpoints: Vec<Checkpoint>,
    /// JSON-RPC settings, if enabled.
    pub rpc: Option<RpcConfig>,
    /// The public endpoint, if enabled.
    pub public_rpc: Option<PublicRpcConfig>,
    /// Address of the metrics server, if enabled.
    pub metrics: Option<SocketAddr>,
    /// Validators that metrics and log report on.
    pub watch: Vec<WatchedValidator>,
    /// Block explorer settings, if enabled.
    pub web: Option<WebConfig>,
    /// The engine's local timeouts and limits.
    pub tuning: Tuning,
    /// Logging settings.
    pub log: LogConfig,
}

/// Returns the default path of a vote history: the key file's path plus `.history`.
#[must_use]
pub fn history_beside(key_file: &Path) -> PathBuf {
    with_suffix(key_file, ".history")
}

/// Settings of the JSON-RPC server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RpcConfig {
    /// Listening address.
    pub listen: SocketAddr,
    /// Cookie file, or `None` to disable authentication.
    pub cookie: Option<PathBuf>,
    /// File with credentials that are accepted besides the cookie.
    pub credentials_file: Option<PathBuf>,
    /// Whether a server without any password may listen on addresses other than loopback, as that of `timed dev` does.
    /// Other machines then get only what the public endpoint offers.
    pub may_be_open: bool,
    /// Whether methods that change the node are allowed.
    pub unsafe_methods: bool,
    /// Additional allowed host names.
    pub allowed_hosts: Vec<String>,
    /// Origins of web pages that may read, without a password.
    pub allowed_origins: Vec<String>,
    /// Whether the allowed origins may also send signed payments.
    pub origins_may_send: bool,
}

impl RpcConfig {
    /// Returns the settings of a server without passwords, unsafe methods or web pages.
    #[must_use]
    pub const fn new(listen: SocketAddr) -> Self {
        Self {
            listen,
            cookie: None,
            credentials_file: None,
            may_be_open: false,
            unsafe_methods: false,
            allowed_hosts: Vec::new(),
            allowed_origins: Vec::new(),
            origins_may_send: false,
        }
    }
}

/// Settings of the public endpoint, which serves wallets without a password.
#[derive(Clone, Debug)]
pub struct PublicRpcConfig {
    /// Listening address.
    pub listen: SocketAddr,
    /// Proxies whose `X-Forwarded-For` is believed.
    pub proxies: Vec<IpNet>,
    /// Points that each client may spend per second.
    pub points_per_second: u32,
}

/// Settings of the block explorer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebConfig {
    /// Listening address.
    pub listen: SocketAddr,
    /// Additional allowed host names.
    pub allowed_hosts: Vec<String>,
}

/// Log filter and format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// Directives of tracing's `EnvFilter`.
    pub filter: String,
    /// One JSON object for each line, instead of text.
    pub json: bool,
}

impl LogConfig {
    /// Creates log settings with the given filter.
    ///
    /// # Errors
    /// [`Fault::LogLevel`]: not a level or filter.
    pub fn new(filter: &str, json: bool) -> Result<Self, Fault> {
        if is_filter(filter) {
            Ok(Self { filter: filter.to_owned(), json })
        } else {
            Err(Fault::LogLevel(filter.to_owned()))
        }
    }
}
