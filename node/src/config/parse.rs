//! Validates settings: parses addresses, resolves paths and checks relations between values.
//! Reports all problems at once.

use super::addresses::{bootstrap_address, external_address, listen_address, peer_address, split_list};
use super::error::{ConfigError, Fault, Origin, Problem};
use super::layers::Value;
use super::load::Effective;
use super::profile::{CONTACT_FORMAT, NAME_FORMAT, Profile, is_contact, is_name};
use super::retention::{Retention, SIZE_FORMAT, size_bytes};
use super::settings::RpcSection;
use super::values::{WatchedValidator, host_name, watched_validator, web_origin};
use crate::bounds::{EPOCHS_KEPT_MIN, PEERS_MAX};
use crate::platform::with_suffix;
use ipnet::IpNet;
use libp2p::Multiaddr;
use std::collections::HashSet;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use timecoin_client::text::clean_text;
use timecoin_protocol::engine::Tuning;
use timecoin_protocol::rules::RuleSet;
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
    /// Number of epochs of blocks to keep, or `None` for all.
    pub keep_epochs: Option<u64>,
    /// Addresses to listen on.
    pub listen: Vec<Multiaddr>,
    /// Peers to join through.
    pub bootstrap: Vec<Multiaddr>,
    /// Addresses to announce.
    pub external: Vec<Multiaddr>,
    /// Blocks that are known to be on the chain.
    pub checkpoints: Vec<Checkpoint>,
    /// JSON-RPC settings, if enabled.
    pub rpc: Option<RpcConfig>,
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
    /// Whether methods that change the node are allowed.
    pub unsafe_methods: bool,
    /// Additional allowed host names.
    pub allowed_hosts: Vec<String>,
    /// Origins of web pages that may read, without a password.
    pub allowed_origins: Vec<String>,
    /// Whether the allowed origins may also send signed payments.
    pub origins_may_send: bool,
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

/// Collects problems while values are parsed.
struct Checker<'a> {
    effective: &'a Effective,
    problems: Vec<Problem>,
}

/// Validates the settings.
///
/// # Errors
/// [`ConfigError::Problems`] with everything that is wrong.
pub fn parse(effective: &Effective) -> Result<NodeConfig, ConfigError> {
    let mut checker = Checker { effective, problems: Vec::new() };
    let config = checker.node_config();
    checker.peer_policy();
    checker.retention();
    checker.profile();
    let public = checker.rpc_access().public.map(|public| public.listen);
    for (key, fault) in super::ports::overlaps(&config, public) {
        checker.fault(key, fault);
    }
    if checker.problems.is_empty() { Ok(config) } else { Err(ConfigError::Problems(checker.problems)) }
}

/// The settings of peers that [`NodeConfig`] cannot gain.
#[derive(Clone, Debug)]
pub(crate) struct PeerPolicy {
    /// Addresses of the reserved peers, each with its peer id (N-41).
    pub(crate) reserved: Vec<Multiaddr>,
    /// Whether the node connects to no other peers.
    pub(crate) is_reserved_only: bool,
    /// Maximum number of peers besides validators and reserved peers (N-19).
    pub(crate) peers_max: usize,
}

impl Default for PeerPolicy {
    fn default() -> Self {
        Self { reserved: Vec::new(), is_reserved_only: false, peers_max: PEERS_MAX }
    }
}

/// Returns the settings of peers in a configuration that [`parse`] accepts.
pub(crate) fn peer_policy(effective: &Effective) -> PeerPolicy {
    Checker { effective, problems: Vec::new() }.peer_policy()
}

/// The settings of RPC that [`RpcConfig`] cannot gain.
#[derive(Clone, Debug, Default)]
pub(crate) struct RpcAccess {
    /// The file with fixed credentials.
    pub(crate) credentials_file: Option<PathBuf>,
    /// The public endpoint.
    pub(crate) public: Option<PublicRpcConfig>,
}

/// The settings of the public endpoint.
#[derive(Clone, Debug)]
pub(crate) struct PublicRpcConfig {
    pub(crate) listen: SocketAddr,
    /// Proxies whose `X-Forwarded-For` is believed.
    pub(crate) proxies: Vec<IpNet>,
    pub(crate) points_per_second: u32,
}

/// Returns the further settings of RPC in a configuration that [`parse`] accepts.
pub(crate) fn rpc_access(effective: &Effective) -> RpcAccess {
    Checker { effective, problems: Vec::new() }.rpc_access()
}

/// Returns the limit on old blocks in a configuration that [`parse`] accepts, or `None` if all stay.
pub(crate) fn retention(effective: &Effective) -> Option<Retention> {
    Checker { effective, problems: Vec::new() }.retention()
}

/// Returns the validator's name and contact in a configuration that [`parse`] accepts, if it has any.
pub(crate) fn profile(effective: &Effective) -> Option<Profile> {
    Checker { effective, problems: Vec::new() }.profile()
}

impl<'a> Checker<'a> {
    fn wrong_kind(&mut self, key: &'static str, expected: &'static str, text: &str) {
        let origin = self.effective.origin(key);
        self.problems.push(Problem::WrongKind { origin, key, expected, found: format!("{text:?}") });
    }

    fn retention(&mut self) -> Option<Retention> {
        let node = &self.effective.settings.node;
        let text = self.added_text("node.prune");
        let budget = text.and_then(size_bytes).map(Retention::Bytes);
        if let (Some(text), None) = (text, budget) {
            self.wrong_kind("node.prune", SIZE_FORMAT, text);
        }
        // `timed init` writes a budget by itself, so either of the other settings is the operator's choice.
        match node.keep_epochs {
            _ if node.archive => None,
            0 => budget,
            epochs => Some(Retention::Epochs(epochs)),
        }
    }

    fn profile(&mut self) -> Option<Profile> {
        let mut part = |key, is_valid: fn(&str) -> bool, expected| {
            let text = clean_text(self.added_text(key).unwrap_or_default());
            if !is_valid(text) {
                self.wrong_kind(key, expected, text);
            }
            text.to_owned()
        };
        let name = part("validator.name", is_name, NAME_FORMAT);
        let contact = part("validator.contact", is_contact, CONTACT_FORMAT);
        Profile { name, contact }.checked()
    }

    /// Returns the text of a key that [`Settings`](super::Settings) lacks, unless it is empty.
    fn added_text(&self, key: &str) -> Option<&'a str> {
        let Value::Text(text) = self.effective.added(key)? else { return None };
        Some(text.as_str()).filter(|text| !text.is_empty())
    }

    fn rpc_access(&mut self) -> RpcAccess {
        let credentials_file =
            self.added_text("rpc.credentials_file").map(|text| self.path("rpc.credentials_file", text));
        let listen = self.added_text("rpc.public_listen").and_then(|text| self.socket("rpc.public_listen", text));
        let proxies = self.proxies("rpc.public_proxies");
        let points_per_second = match self.effective.added("rpc.public_points_per_second") {
            Some(Value::Number(points)) => u32::try_from(*points).unwrap_or(u32::MAX),
            _ => u32::MAX,
        };
        let public = listen.map(|listen| PublicRpcConfig { listen, proxies, points_per_second });
        if self.effective.settings.rpc.enabled { RpcAccess { credentials_file, public } } else { RpcAccess::default() }
    }

    fn proxies(&mut self, key: &'static str) -> Vec<IpNet> {
        let Some(Value::List(texts)) = self.effective.added(key) else { return Vec::new() };
        let mut ranges = Vec::new();
        for text in texts.iter().flat_map(|text| split_list(text)) {
            let single = text.trim_matches(['[', ']']).parse::<IpAddr>().map(|address| address.to_canonical().into());
            match single.ok().or_else(|| text.parse().ok()) {
                Some(range) => ranges.push(range),
                None => self.wrong_kind(key, "a list of IP addresses or ranges, like 127.0.0.1 or 10.0.0.0/8", text),
            }
        }
        ranges
    }

    fn peer_policy(&mut self) -> PeerPolicy {
        let mut policy = PeerPolicy::default();
        if let Some(Value::Number(peers)) = self.effective.added("network.peers_max") {
            policy.peers_max = usize::try_from(*peers).unwrap_or(PEERS_MAX);
        }
        policy.is_reserved_only = self.effective.added("network.reserved_only") == Some(&Value::Switch(true));
        if let Some(Value::List(texts)) = self.effective.added("network.reserved") {
            policy.reserved = self.addresses("network.reserved", texts, peer_address);
            if policy.is_reserved_only && texts.iter().all(|text| split_list(text).is_empty()) {
                // The origin is that of the switch, which is the key that the operator has set.
                let origin = self.effective.origin("network.reserved_only");
                let key = "network.reserved (needed for network.reserved_only)";
                self.problems.push(Problem::Unusable { origin, key, why: Fault::Empty });
            }
        }
        policy
    }

    fn fault(&mut self, key: &'static str, why: Fault) {
        self.problems.push(Problem::Unusable { origin: self.effective.origin(key), key, why });
    }

    fn node_config(&mut self) -> NodeConfig {
        let settings = &self.effective.settings;
        let data_dir = self.path("node.data_dir", &settings.node.data_dir);
        let validator = &settings.validator.key_file;
        let validator_key_file = (!validator.is_empty()).then(|| self.path("validator.key_file", validator));
        let history = &settings.validator.history_file;
        let history_file = validator_key_file.as_deref().map(|key_file| match history.as_str() {
            "" => history_beside(key_file),
            named => self.path("validator.history_file", named),
        });
        if history_file.is_some() && history_file == validator_key_file {
            self.fault("validator.history_file", Fault::KeyFile);
        }
        NodeConfig {
            genesis: self.path("node.genesis", &settings.node.genesis),
            node_key_file: self.path("node.key_file", &settings.node.key_file),
            validator_key_file,
            history_file,
            archive: settings.node.archive,
            keep_epochs: self.keep_epochs(settings.node.keep_epochs, settings.node.archive),
            listen: self.listen(&settings.network.listen),
            bootstrap: self.addresses("network.bootstrap", &settings.network.bootstrap, bootstrap_address),
            external: self.addresses("network.external", &settings.network.external, external_address),
            checkpoints: self.list("network.checkpoints", &settings.network.checkpoints, checkpoint),
            rpc: self.rpc(&data_dir),
            metrics: self.metrics(),
            watch: self.watch(&settings.metrics.watch),
            web: self.web(),
            tuning: self.tuning(),
            log: self.log(),
            data_dir,
        }
    }

    fn keep_epochs(&mut self, epochs: u64, archive: bool) -> Option<u64> {
        if (1..EPOCHS_KEPT_MIN).contains(&epochs) {
            self.fault("node.keep_epochs", Fault::TooFewEpochs(epochs));
        } else if epochs > 0 && archive {
            self.fault("node.keep_epochs", Fault::RemovesArchive);
        }
        (epochs > 0).then_some(epochs)
    }

    /// Resolves a path: relative to the configuration file if set there, and to the working
    /// directory otherwise.
    fn path(&mut self, key: &'static str, text: &str) -> PathBuf {
        let base = match self.effective.origin(key) {
            Origin::Default | Origin::File { .. } => &self.effective.directory,
            Origin::Environment { .. } | Origin::Flag { .. } => Path::new(""),
        };
        self.path_in(base, key, text)
    }

    fn path_in(&mut self, base: &Path, key: &'static str, text: &str) -> PathBuf {
        let from_environment = matches!(self.effective.origin(key), Origin::Environment { .. });
        super::values::path(base, text, from_environment).unwrap_or_else(|fault| {
            self.fault(key, fault);
            base.join(text)
        })
    }

    fn list<T>(&mut self, key: &'static str, texts: &[String], parse: impl Fn(&str) -> Result<T, Fault>) -> Vec<T> {
        let mut values = Vec::new();
        for text in texts {
            match parse(text) {
                Ok(value) => values.push(value),
                Err(fault) => self.fault(key, fault),
            }
        }
        values
    }

    /// Parses addresses of peers. Each text may hold several.
    fn addresses(
        &mut self,
        key: &'static str,
        texts: &[String],
        parse: fn(&str) -> Result<Multiaddr, Fault>,
    ) -> Vec<Multiaddr> {
        let items: Vec<String> = texts.iter().flat_map(|text| split_list(text)).map(str::to_owned).collect();
        self.list(key, &items, parse)
    }

    fn listen(&mut self, texts: &[String]) -> Vec<Multiaddr> {
        if texts.is_empty() {
            self.fault("network.listen", Fault::NothingToListenOn);
        }
        self.list("network.listen", texts, listen_address)
    }

    fn socket(&mut self, key: &'static str, text: &str) -> Option<SocketAddr> {
        let parsed = text.parse().ok();
        if parsed.is_none() {
            self.fault(key, Fault::SocketAddress(text.to_owned()));
        }
        parsed
    }

    fn rpc(&mut self, data_dir: &Path) -> Option<RpcConfig> {
        let section = &self.effective.settings.rpc;
        let listen = self.socket("rpc.listen", &section.listen)?;
        let cookie =
            (!section.cookie_file.is_empty()).then(|| self.path_in(data_dir, "rpc.cookie_file", &section.cookie_file));
        let has_password = cookie.is_some() || self.added_text("rpc.credentials_file").is_some();
        if section.enabled && !has_password && !listen.ip().is_loopback() {
            self.fault("rpc.listen", Fault::OpenRpc(listen));
        }
        let RpcSection { unsafe_methods, origins_may_send, .. } = *section;
        let allowed_hosts = self.list("rpc.allowed_hosts", &section.allowed_hosts, host_name);
        let allowed_origins = self.list("rpc.allowed_origins", &section.allowed_origins, web_origin);
        section.enabled.then_some(RpcConfig {
            listen,
            cookie,
            unsafe_methods,
            allowed_hosts,
            allowed_origins,
            origins_may_send,
        })
    }

    fn metrics(&mut self) -> Option<SocketAddr> {
        let section = &self.effective.settings.metrics;
        // A wrong address is reported even if the server is off.
        let listen = self.socket("metrics.listen", &section.listen);
        if section.enabled { listen } else { None }
    }

    fn watch(&mut self, texts: &[String]) -> Vec<WatchedValidator> {
        let validators = self.list("metrics.watch", texts, watched_validator);
        let mut names = HashSet::new();
        let mut keys = HashSet::new();
        for WatchedValidator { name, key } in &validators {
            if !names.insert(name) || !keys.insert(key) {
                self.fault("metrics.watch", Fault::Repeated(name.clone()));
            }
        }
        validators
    }

    fn web(&mut self) -> Option<WebConfig> {
        let section = &self.effective.settings.web;
        let listen = self.socket("web.listen", &section.listen)?;
        let allowed_hosts = self.list("web.allowed_hosts", &section.allowed_hosts, host_name);
        section.enabled.then_some(WebConfig { listen, allowed_hosts })
    }

    fn tuning(&self) -> Tuning {
        let section = &self.effective.settings.consensus;
        let mempool = &self.effective.settings.mempool;
        Tuning {
            pool_transactions_max: usize::try_from(mempool.transactions_max).unwrap_or(usize::MAX),
            pool_bytes_max: usize::try_from(mempool.bytes_max).unwrap_or(usize::MAX),
            vote_interval_ms: section.vote_interval_ms,
            propose_timeout_ms: section.propose_timeout_ms,
            vote_timeout_ms: section.vote_timeout_ms,
            rules_max: RuleSet::new(section.rules_max).unwrap_or(RuleSet::NEWEST),
            ..Tuning::default()
        }
    }

    fn log(&mut self) -> LogConfig {
        let section = &self.effective.settings.log;
        if !is_filter(&section.level) {
            self.fault("log.level", Fault::LogLevel(section.level.clone()));
        }
        if !matches!(section.format.as_str(), "text" | "json") {
            self.fault("log.format", Fault::LogFormat(section.format.clone()));
        }
        LogConfig { filter: section.level.clone(), json: section.format == "json" }
    }
}

/// Returns whether all directives are valid. `EnvFilter` alone would take a misspelled level for a
/// module name.
fn is_filter(text: &str) -> bool {
    let is_level = |level: &str| matches!(level, "off" | "error" | "warn" | "info" | "debug" | "trace");
    let is_directive = |directive: &str| match directive.rsplit_once('=') {
        Some((target, level)) => !target.is_empty() && is_level(level),
        None => is_level(directive),
    };
    text.split(',').map(str::trim).all(is_directive) && tracing_subscriber::EnvFilter::builder().parse(text).is_ok()
}

/// Parses a checkpoint (T-2).
pub(super) fn checkpoint(text: &str) -> Result<Checkpoint, Fault> {
    text.parse().map_err(|why| Fault::Checkpoint { text: text.to_owned(), why })
}
