//! The flags that override configuration keys.

use crate::cli::failure::{Failure, Misuse};
use crate::cli::remedy::NamedNode;
use clap::Args;
use std::path::PathBuf;
use timecoin_core::config::{
    CONFIG_VARIABLE, Effective, NodeConfig, Override, Sources, load, parse, process_environment,
};

/// The flags that locate a node's files. Flags override the environment (`TIMED_SECTION__KEY`),
/// which overrides the configuration file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
#[group(skip)]
pub struct FileFlags {
    /// Configuration file (see `timed config default`) [default: the variable TIMED_CONFIG, unless a flag names files].
    #[arg(long, value_name = "FILE", help_heading = "Configuration")]
    config: Option<PathBuf>,
    /// Set any configuration key; may be repeated.
    #[arg(long, value_name = "SECTION.KEY=VALUE", help_heading = "Configuration")]
    set: Vec<String>,
    /// Directory of the database [node.data_dir].
    #[arg(long, value_name = "DIR", help_heading = "Node")]
    data_dir: Option<String>,
    /// Genesis file of the network [node.genesis].
    #[arg(long, value_name = "FILE", help_heading = "Node")]
    genesis: Option<String>,
    /// Validator key file; without one the node only follows [validator.key_file].
    #[arg(long, value_name = "FILE", help_heading = "Node")]
    validator_key: Option<String>,
    /// Vote history file; beside the key by default [validator.history_file].
    #[arg(long, value_name = "FILE", help_heading = "Node")]
    history_file: Option<String>,
}

/// The flags of a node that runs: those for its files, and those for its network and servers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct NodeFlags {
    #[command(flatten)]
    files: FileFlags,
    /// Multiaddr to listen on; may be repeated [network.listen].
    #[arg(long, value_name = "MULTIADDR", help_heading = "Network")]
    listen: Vec<String>,
    /// Peer to join through, ending in /p2p/PEER_ID; may be repeated [network.bootstrap].
    #[arg(long, value_name = "MULTIADDR", help_heading = "Network")]
    bootstrap: Vec<String>,
    /// Multiaddr to announce; may be repeated [network.external].
    #[arg(long, value_name = "MULTIADDR", help_heading = "Network")]
    external: Vec<String>,
    /// Listening address for JSON-RPC [rpc.listen].
    #[arg(long, value_name = "IP:PORT", help_heading = "Services")]
    rpc_listen: Option<String>,
    /// Disable JSON-RPC [rpc.enabled].
    #[arg(long, help_heading = "Services", conflicts_with = "rpc_listen")]
    no_rpc: bool,
    /// Listening address for metrics and health [metrics.listen].
    #[arg(long, value_name = "IP:PORT", help_heading = "Services")]
    metrics_listen: Option<String>,
    /// Disable metrics [metrics.enabled].
    #[arg(long, help_heading = "Services", conflicts_with = "metrics_listen")]
    no_metrics: bool,
    /// Listening address for the block explorer [web.listen].
    #[arg(long, value_name = "IP:PORT", help_heading = "Services")]
    web_listen: Option<String>,
    /// Disable the block explorer [web.enabled].
    #[arg(long, help_heading = "Services", conflicts_with = "web_listen")]
    no_web: bool,
    /// Log in detail; same as --log-level info,timecoin_node=debug.
    #[arg(long, short, help_heading = "Output", conflicts_with = "log_level")]
    verbose: bool,
    /// Log level (error, warn, info, debug, trace) or filter [log.level].
    #[arg(long, value_name = "LEVEL", help_heading = "Output")]
    log_level: Option<String>,
    /// Log format: text or json [log.format].
    #[arg(long, value_name = "FORMAT", help_heading = "Output")]
    log_format: Option<String>,
}

/// A configuration key, its flag, and the flag's value if it was given.
type Named = (&'static str, &'static str, Option<String>);

impl FileFlags {
    /// Returns flags that set only the configuration file.
    pub fn of_file(config: Option<PathBuf>) -> Self {
        Self { config, ..Self::default() }
    }

    /// Returns the configuration file that the flag names, or else the variable. Flags for a node's files put the
    /// variable aside, or a second node would start with the keys of the first.
    ///
    /// Clap could read the variable, but would count it as an argument: a bare `timed` would start a node.
    pub(super) fn file(&self) -> Option<PathBuf> {
        let exported = || std::env::var_os(CONFIG_VARIABLE).filter(|file| !file.is_empty()).map(PathBuf::from);
        let names_files = self.named().iter().any(|(_, _, value)| value.is_some());
        self.config.clone().or_else(|| if names_files { None } else { exported() })
    }

    /// Returns the configuration of a node from its file, the environment and the flags.
    pub fn read(&self) -> Result<NodeConfig, Failure> {
        Ok(parse(&self.load_with(Vec::new())?)?)
    }

    fn load_with(&self, further: Vec<Named>) -> Result<Effective, Failure> {
        let file = self.file().into_iter().map(|file| ("--config", file.display().to_string()));
        let settings = self.set.iter().map(|text| ("--set", text.clone()));
        let given = self.named().into_iter().filter_map(|(_, flag, text)| Some((flag, text?)));
        let given = file.chain(settings).chain(given).collect();
        let effective = load(&self.sources(further)?)?;
        let validator_key = parse(&effective).ok().and_then(|config| config.validator_key_file);
        NamedNode { flags: given, validator_key }.remember();
        Ok(effective)
    }

    fn sources(&self, further: Vec<Named>) -> Result<Sources, Misuse> {
        let mut flags: Vec<Override> = self.set.iter().map(|text| setting(text)).collect::<Result<_, _>>()?;
        flags.extend(self.named().into_iter().chain(further).filter_map(|(key, flag, text)| {
            Some(Override { key: key.to_owned(), text: text?, flag: flag.to_owned() })
        }));
        Ok(Sources { file: self.file(), environment: process_environment(), flags })
    }

    fn named(&self) -> [Named; 4] {
        [
            ("node.data_dir", "--data-dir", self.data_dir.clone()),
            ("node.genesis", "--genesis", self.genesis.clone()),
            ("validator.key_file", "--validator-key", self.validator_key.clone()),
            ("validator.history_file", "--history-file", self.history_file.clone()),
        ]
    }
}

impl NodeFlags {
    /// Reads the configuration file and the environment, then applies the flags.
    pub fn load(&self) -> Result<Effective, Failure> {
        self.files.load_with(self.named())
    }

    /// Returns whether `log.format` is `json`, even if other settings are wrong.
    pub fn wants_json_log(&self) -> bool {
        self.files.sources(self.named()).is_ok_and(|sources| sources.sets("log.format", "json"))
    }

    fn named(&self) -> Vec<Named> {
        let list = |texts: &[String]| (!texts.is_empty()).then(|| texts.join(","));
        let off = |flag: bool| flag.then(|| "false".to_owned());
        vec![
            ("network.listen", "--listen", list(&self.listen)),
            ("network.bootstrap", "--bootstrap", list(&self.bootstrap)),
            ("network.external", "--external", list(&self.external)),
            ("rpc.listen", "--rpc-listen", self.rpc_listen.clone()),
            ("rpc.enabled", "--no-rpc", off(self.no_rpc)),
            ("metrics.listen", "--metrics-listen", self.metrics_listen.clone()),
            ("metrics.enabled", "--no-metrics", off(self.no_metrics)),
            ("web.listen", "--web-listen", self.web_listen.clone()),
            ("web.enabled", "--no-web", off(self.no_web)),
            ("log.level", "--log-level", self.log_level.clone()),
            ("log.level", "--verbose", self.verbose.then(|| "info,timecoin_node=debug".to_owned())),
            ("log.format", "--log-format", self.log_format.clone()),
        ]
    }
}

fn setting(text: &str) -> Result<Override, Misuse> {
    let (key, value) = text.split_once('=').ok_or_else(|| Misuse::Setting(text.to_owned()))?;
    Ok(Override { key: key.trim().to_owned(), text: value.to_owned(), flag: format!("--set {key}") })
}
