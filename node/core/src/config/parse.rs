//! Validates settings: parses addresses, resolves paths and checks relations between values.
//! Reports all problems at once.

use super::addresses::{bootstrap_address, external_address, listen_address, peer_address, split_list};
use super::checked::{LogConfig, NodeConfig, PublicRpcConfig, RpcConfig, WebConfig, history_beside};
use super::error::{ConfigError, Fault, Origin, Problem};
use super::load::Effective;
use super::profile::{CONTACT_FORMAT, NAME_FORMAT, Profile, is_contact, is_name};
use super::retention::{Retention, SIZE_FORMAT, size_bytes};
use super::values::{WatchedValidator, host_name, watched_validator, web_origin};
use crate::bounds::EPOCHS_KEPT_MIN;
use ipnet::IpNet;
use libp2p::Multiaddr;
use std::collections::HashSet;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use timecoin_common::text::clean_text;
use timecoin_protocol::engine::Tuning;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::trust::Checkpoint;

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
    for (key, fault) in super::ports::overlaps(&config) {
        checker.fault(key, fault);
    }
    if checker.problems.is_empty() { Ok(config) } else { Err(ConfigError::Problems(checker.problems)) }
}

impl Default for NodeConfig {
    fn default() -> Self {
        Checker { effective: &Effective::merge(None, []), problems: Vec::new() }.node_config()
    }
}

impl Checker<'_> {
    fn wrong_kind(&mut self, key: &'static str, expected: &'static str, text: &str) {
        let origin = self.effective.origin(key);
        self.problems.push(Problem::WrongKind { origin, key, expected, found: format!("{text:?}") });
    }

    fn retention(&mut self) -> Option<Retention> {
        let node = &self.effective.settings.node;
        if (1..EPOCHS_KEPT_MIN).contains(&node.keep_epochs) {
            self.fault("node.keep_epochs", Fault::TooFewEpochs(node.keep_epochs));
        } else if node.keep_epochs > 0 && node.archive {
            self.fault("node.keep_epochs", Fault::RemovesArchive);
        }
        let budget = size_bytes(&node.prune).map(Retention::Bytes);
        if budget.is_none() && !node.prune.is_empty() {
            self.wrong_kind("node.prune", SIZE_FORMAT, &node.prune);
        }
        // `timed init` writes a budget by itself, so either of the other settings is the operator's choice.
        match node.keep_epochs {
            _ if node.archive => None,
            0 => budget,
            epochs => Some(Retention::Epochs(epochs)),
        }
    }

    fn profile(&mut self) -> Option<Profile> {
        let section = &self.effective.settings.validator;
        let mut part = |key, text: &str, is_valid: fn(&str) -> bool, expected| {
            let text = clean_text(text);
            if !is_valid(text) {
                self.wrong_kind(key, expected, text);
            }
            text.to_owned()
        };
        let name = part("validator.name", &section.name, is_name, NAME_FORMAT);
        let contact = part("validator.contact", &section.contact, is_contact, CONTACT_FORMAT);
        Profile { name, contact }.checked()
    }

    fn public_rpc(&mut self) -> Option<PublicRpcConfig> {
        let section = &self.effective.settings.rpc;
        let listen = match section.public_listen.as_str() {
            "" => None,
            text => self.socket("rpc.public_listen", text),
        };
        let proxies = self.proxies("rpc.public_proxies", &section.public_proxies);
        let points_per_second = u32::try_from(section.public_points_per_second).unwrap_or(u32::MAX);
        section.enabled.then_some(PublicRpcConfig { listen: listen?, proxies, points_per_second })
    }

    fn proxies(&mut self, key: &'static str, texts: &[String]) -> Vec<IpNet> {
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

    fn reserved(&mut self) -> Vec<Multiaddr> {
        let section = &self.effective.settings.network;
        if section.reserved_only && section.reserved.iter().all(|text| split_list(text).is_empty()) {
            // The origin is that of the switch, which is the key that the operator has set.
            let origin = self.effective.origin("network.reserved_only");
            let key = "network.reserved (needed for network.reserved_only)";
            self.problems.push(Problem::Unusable { origin, key, why: Fault::Empty });
        }
        self.addresses("network.reserved", &section.reserved, peer_address)
    }

    fn fault(&mut self, key: &'static str, why: Fault) {
        self.problems.push(Problem::Unusable { origin: self.effective.origin(key), key, why });
    }

    fn node_config(&mut self) -> NodeConfig {
        let settings = &self.effective.settings;
        let data_dir = self.path("node.data_dir", &settings.node.data_dir);
        let validator_key_file = self.optional_path("validator.key_file", &settings.validator.key_file);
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
            retention: self.retention(),
            profile: self.profile(),
            listen: self.listen(&settings.network.listen),
            bootstrap: self.addresses("network.bootstrap", &settings.network.bootstrap, bootstrap_address),
            external: self.addresses("network.external", &settings.network.external, external_address),
            reserved: self.reserved(),
            is_reserved_only: settings.network.reserved_only,
            peers_max: usize::try_from(settings.network.peers_max).unwrap_or(usize::MAX),
            checkpoints: self.list("network.checkpoints", &settings.network.checkpoints, checkpoint),
            rpc: self.rpc(&data_dir),
            public_rpc: self.public_rpc(),
            metrics: self.metrics(),
            watch: self.watch(&settings.metrics.watch),
            web: self.web(),
            tuning: self.tuning(),
            log: self.log(),
            data_dir,
        }
    }

    fn optional_path(&mut self, key: &'static str, text: &str) -> Option<PathBuf> {
        (!text.is_empty()).then(|| self.path(key, text))
    }

    /// Resolves a path: relative to the configuration file if set there, and to the working
    /// directory otherwise.
    fn path(&mut self, key: &'static str, text: &str) -> PathBuf {
        let base = match self.effective.origin(key) {
            Origin::Default | Origin::File { .. } => self.effective.file.as_deref().and_then(Path::parent),
            Origin::Environment { .. } | Origin::Flag { .. } => None,
        };
        self.path_in(base.unwrap_or(Path::new("")), key, text)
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
        let credentials_file = self.optional_path("rpc.credentials_file", &section.credentials_file);
        if section.enabled && cookie.is_none() && credentials_file.is_none() && !listen.ip().is_loopback() {
            self.fault("rpc.listen", Fault::OpenRpc(listen));
        }
        let config = RpcConfig {
            listen,
            cookie,
            credentials_file,
            may_be_open: false,
            unsafe_methods: section.unsafe_methods,
            allowed_hosts: self.list("rpc.allowed_hosts", &section.allowed_hosts, host_name),
            allowed_origins: self.list("rpc.allowed_origins", &section.allowed_origins, web_origin),
            origins_may_send: section.origins_may_send,
        };
        section.enabled.then_some(config)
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
            rules_max: u32::try_from(section.rules_max).ok().and_then(RuleSet::new).unwrap_or(RuleSet::NEWEST),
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
pub(super) fn is_filter(text: &str) -> bool {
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
