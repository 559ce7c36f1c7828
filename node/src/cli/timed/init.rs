//! `timed init`: creates the directory of one node, or of a whole development network. Never
//! overwrites existing keys.

use super::join::{self, Fetched, check_pin, genesis_hash, kind_name};
use super::new_config::{NodePlan, write_config};
use super::{compose, new_directory};
use crate::cli::devnet::{
    Devnet, EPOCH_BLOCKS, NodeKeys, genesis_file, known_rules, node_directory, phrase_file, write_genesis,
};
use crate::cli::failure::{Failure, Misuse};
use crate::cli::installation::timed_for;
use crate::cli::output::{BOLD, Output, WARN, print, styled};
use crate::cli::program::{program, quoted};
use clap::{ArgGroup, Args};
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use serde_json::json;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use timecoin_client::cli::endpoints::{dev_address, funded_keys};
use timecoin_client::wallet::Phrase;
use timecoin_common::exit::Exit;
use timecoin_common::text::clean_text;
use timecoin_core::config::{
    GenesisFile, Profile, Retention, SIZE_FORMAT, Sources, bootstrap_list, load, parse, public_network, size_bytes,
};
use timecoin_core::node::StartError;
use timecoin_core::node::keypair;
use timecoin_core::store::is_unused;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::bounds::EPOCH_BLOCKS_MIN;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::ledger::genesis_state;
use timecoin_protocol::rules::RuleSet;

/// Default number of validators in a new network.
pub(super) const VALIDATORS: u8 = 4;
/// Default block interval of a new network, in milliseconds.
const BLOCK_TIME_MS: u64 = 1_000;
/// Default room for the blocks of one node. Without a limit, validators with equal disks would fill them together.
const PRUNE: &str = "5GB";
/// Maximum number of bootstrap nodes in a new network.
const BOOTSTRAP_MAX: usize = 8;

/// The addresses in one argument. The alias keeps clap from parsing each as an argument of its own.
type AddressList = Vec<Multiaddr>;
/// The configuration that the service of the Debian package runs.
const SERVICE_CONFIG: &str = "/var/lib/timecoin/node/config.toml";
/// The unit file of the Debian package.
const SERVICE_UNIT: &str = "/usr/lib/systemd/system/timed.service";

/// Arguments of `init`.
#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("place").required(true).args(["dir", "output", "compose"])), after_help = "Examples:\n  \
    timed init --dir my-node --bootstrap /dns4/seed.example.org/tcp/24100/p2p/12D3Koo…\n  \
    timed init --dir my-node --genesis genesis.toml\n  \
    timed init --validators 4 --output devnet\n  \
    timed init --validators 7 --compose > docker/seven.yaml\n\n\
    The same command again changes nothing and ends with exit code 0.")]
pub struct InitArgs {
    /// Directory of one node, with configuration and keys.
    #[arg(long, value_name = "DIR", help_heading = "One node")]
    dir: Option<PathBuf>,
    /// Genesis file of the network, copied into the directory.
    #[arg(long, value_name = "FILE", help_heading = "One node", requires = "dir")]
    genesis: Option<PathBuf>,
    /// Public network to join instead of using a genesis file; for a new network, devnet.
    #[arg(long, value_name = "NAME", conflicts_with = "genesis")]
    network: Option<String>,
    /// Peer to join through, ending in /p2p/PEER_ID; may be repeated. Without --genesis, the genesis
    /// file is fetched from these peers.
    #[arg(long, value_name = "MULTIADDR", help_heading = "One node", conflicts_with_all = ["output", "compose"], value_parser = bootstrap_list)]
    bootstrap: Vec<AddressList>,
    /// Refuse any network but the one with this hash. Fetching a mainnet requires it.
    #[arg(long, value_name = "HASH", help_heading = "One node", conflicts_with_all = ["output", "compose"], value_parser = genesis_hash)]
    genesis_hash: Option<GenesisHash>,
    /// Keep as many blocks as fit into this size, but never fewer than 12 epochs [default: 5GB].
    #[arg(long, value_name = "SIZE", help_heading = "One node", conflicts_with_all = ["output", "compose"], value_parser = size)]
    prune: Option<String>,
    /// Fetch and keep all blocks, instead of starting from a snapshot.
    #[arg(long, help_heading = "One node", conflicts_with_all = ["output", "compose", "prune"])]
    archive: bool,
    /// Name that other operators see beside the validator's key [validator.name].
    #[arg(long, value_name = "TEXT", help_heading = "One node", conflicts_with_all = ["output", "compose"], value_parser = Profile::name_of)]
    name: Option<String>,
    /// A public way to reach you when the validator is missing, such as an email address [validator.contact].
    #[arg(long, value_name = "TEXT", help_heading = "One node", conflicts_with_all = ["output", "compose"], value_parser = Profile::contact_of)]
    contact: Option<String>,
    /// Directory for a new development network: genesis, funded addresses, and node-1 to node-N.
    #[arg(long, value_name = "DIR", help_heading = "A new development network")]
    output: Option<PathBuf>,
    /// Print a Compose file that creates and runs the network in containers; keep it in `docker/`.
    #[arg(long, help_heading = "A new development network", conflicts_with_all = ["base_port", "separate_hosts"])]
    compose: bool,
    /// Number of nodes; all of them validate [default: 4].
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=100), conflicts_with = "dir",
          help_heading = "A new development network")]
    validators: Option<u8>,
    /// First port; RPC, metrics and the block explorer use the next three. In a new network, node K
    /// starts at base + 10 (K - 1) [default: 24100, or 24120 for several nodes on one machine].
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_532))]
    base_port: Option<u16>,
    /// Run each node on its own machine or container, reachable as node-1, node-2 and so on. All
    /// nodes use the same ports.
    #[arg(long, help_heading = "A new development network", requires = "output")]
    separate_hosts: bool,
    /// Minimum time between blocks, in milliseconds [default: 1000].
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(100..=3_600_000),
          conflicts_with = "dir", help_heading = "A new development network")]
    block_time: Option<u64>,
    /// Blocks per epoch; a new validator has its full vote nine epochs after it bonds [default: 60].
    #[arg(long, value_name = "BLOCKS", value_parser = clap::value_parser!(u64).range(EPOCH_BLOCKS_MIN..=1_000_000),
          conflicts_with = "dir", help_heading = "A new development network")]
    epoch_blocks: Option<u64>,
    /// Rule set of the first epoch, for tests and for nodes of an earlier release [default: the newest].
    #[arg(long, value_name = "SET", value_parser = known_rules, conflicts_with_all = ["dir", "compose"],
          help_heading = "A new development network")]
    rules: Option<RuleSet>,
}

impl InitArgs {
    /// Runs the command.
    pub async fn run(&self, output: Output) -> Result<Exit, Failure> {
        if self.dir.is_none() && self.network.as_ref().is_some_and(|name| name != "devnet") {
            return Err(Misuse::Other("new networks are development networks: use --network devnet").into());
        }
        match (&self.dir, &self.output) {
            (Some(directory), _) => self.create_node(directory, output).await,
            (None, Some(directory)) => self.create_network(directory, output),
            (None, None) => {
                print(compose::file(self.validators, self.block_time, self.epoch_blocks).trim_end());
                Ok(Exit::Ok)
            }
        }
    }

    async fn create_node(&self, directory: &Path, output: Output) -> Result<Exit, Failure> {
        let is_resumed = new_directory::finish(directory)?;
        let config = directory.join("config.toml");
        let file = genesis_file(directory);
        let names_network = self.network.is_some() || self.genesis.is_some() || !self.bootstrap.is_empty();
        let is_compared = file.exists() && (names_network || self.genesis_hash.is_some());
        let present = is_compared.then(|| GenesisFile::read(&file)).transpose()?;
        let present_hash = present.as_ref().map(|present| present.genesis.hash());
        if present_hash.zip(self.genesis_hash).is_some_and(|(present, pin)| present != pin) {
            return Err(Misuse::OtherGenesis(directory.to_owned()).into());
        }
        let (network, fetched) = self.find_network(present, output).await?;
        if network.as_ref().zip(present_hash).is_some_and(|(network, hash)| network.genesis.hash() != hash) {
            return Err(Misuse::OtherGenesis(directory.to_owned()).into());
        }
        let unwritten = if file.exists() { None } else { network.as_ref() };
        let is_created = is_resumed || !config.exists() || unwritten.is_some();
        let write_network =
            |directory: &Path| unwritten.map_or(Ok(()), |it| write_genesis(&genesis_file(directory), it));
        let mut prune = None;
        if config.exists() {
            self.check_flags(&config)?;
            write_network(directory)?;
        } else {
            // Blocks that are there already may be those of an archive that has lost its configuration.
            let is_default = !self.archive && is_unused(&directory.join("data"));
            prune = self.prune.clone().or_else(|| is_default.then(|| PRUNE.to_owned()));
            // A genesis file that is there already stays as it is.
            let bootstrap = if unwritten.is_some() { Vec::new() } else { self.bootstrap.concat() };
            new_directory::create(directory, |directory| {
                NodeKeys::generate().create(directory)?;
                write_network(directory)?;
                write_config(
                    directory,
                    &NodePlan {
                        listen_ip: Ipv4Addr::UNSPECIFIED,
                        port: self.base_port(),
                        bootstrap,
                        prune: prune.clone(),
                        is_archive: self.archive,
                        profile: Profile {
                            name: self.name.clone().unwrap_or_default(),
                            contact: self.contact.clone().unwrap_or_default(),
                        },
                    },
                )
            })?;
        }
        if is_created && !file.exists() {
            output.note(&format!(
                "put the network's genesis file at {} before the first start, or repeat this command with --bootstrap",
                file.display()
            ));
        }
        let trust = fetched.map(|fetched| fetched.trust(self.genesis_hash.is_some()));
        NewNode { config, keys: NodeKeys::read(directory)?, is_created, network, trust, prune }.report(output)?;
        Ok(Exit::Ok)
    }

    /// Fails if a flag asks for something else than an existing configuration, which is never changed.
    fn check_flags(&self, config: &Path) -> Result<(), Failure> {
        if self.prune.is_none() && !self.archive && self.name.is_none() && self.contact.is_none() {
            return Ok(());
        }
        let present = parse(&load(&Sources { file: Some(config.to_owned()), ..Sources::default() })?)?;
        let profile = present.profile.unwrap_or_default();
        let history = "[node] yourself, in place of any other prune, keep_epochs or archive";
        let (key, value, place): (_, toml::Value, _) = match (&self.prune, &self.name, &self.contact) {
            (Some(size), ..) if present.retention != size_bytes(size).map(Retention::Bytes) => {
                ("prune", size.as_str().into(), history)
            }
            _ if self.archive && !present.archive => ("archive", true.into(), history),
            (_, Some(name), _) if *name != profile.name => ("name", name.as_str().into(), "[validator] yourself"),
            (.., Some(text)) if *text != profile.contact => ("contact", text.as_str().into(), "[validator] yourself"),
            _ => return Ok(()),
        };
        Err(Failure::input(format!(
            "{} exists already and lacks the line {key} = {value}, so nothing was changed; write it under {place}",
            config.display()
        )))
    }

    /// Returns the network that the flags name, and its source if it was fetched.
    async fn find_network(
        &self,
        present: Option<GenesisFile>,
        output: Output,
    ) -> Result<(Option<GenesisFile>, Option<Fetched>), Failure> {
        let mut network = match (&self.network, &self.genesis) {
            (Some(name), _) => public_network(name)?,
            (None, Some(path)) if !path.exists() && genesis_hash(&path.to_string_lossy()).is_ok() => {
                return Err(Misuse::Other("--genesis takes a file; pass a hash with --genesis-hash").into());
            }
            (None, Some(path)) => GenesisFile::read(path)?,
            // The hash has confirmed the present file, so no peer needs to be up.
            _ if present.is_some() && self.genesis_hash.is_some() => return Ok((present, None)),
            _ if self.bootstrap.is_empty() && self.genesis_hash.is_none() => return Ok((None, None)),
            _ => {
                let fetched =
                    join::fetch(&self.bootstrap.concat(), self.genesis_hash, |text| output.warn(text)).await?;
                fetched.failures.iter().for_each(|failure| output.warn(failure));
                return Ok((Some(fetched.description.clone()), Some(fetched)));
            }
        };
        genesis_state(&network.genesis).map_err(StartError::Genesis)?;
        check_pin("the genesis file", &network.genesis, self.genesis_hash)?;
        network.add_peers(self.bootstrap.concat());
        Ok((Some(network), None))
    }

    fn create_network(&self, directory: &Path, output: Output) -> Result<Exit, Failure> {
        let is_resumed = new_directory::finish(directory)?;
        if let Some(devnet) = Devnet::read(directory)? {
            devnet.check_flags(directory, self.validators, self.block_time, self.epoch_blocks, self.rules)?;
            report_network(directory, &devnet, is_resumed.then_some(None), output);
            return Ok(Exit::Ok);
        }
        let validators = self.validators.unwrap_or(VALIDATORS);
        let ports = self.ports(validators)?;
        let block_time = self.block_time.unwrap_or(BLOCK_TIME_MS);
        let epoch_blocks = self.epoch_blocks.unwrap_or(EPOCH_BLOCKS);
        let mut devnet = Devnet::found("devnet", Phrase::generate()?, validators.into(), block_time, epoch_blocks);
        devnet.genesis.begin_with(self.rules.unwrap_or(RuleSet::NEWEST));
        devnet.bootstrap = self.addresses(&devnet, &ports)?;
        let listen_ip = if self.separate_hosts { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
        new_directory::create(directory, |directory| {
            devnet.create(directory)?;
            for (number, port) in (1..).zip(&ports) {
                let node = node_directory(directory, number);
                write_genesis(&genesis_file(&node), &devnet.genesis_file())?;
                write_config(&node, &NodePlan::plain(listen_ip, *port))?;
            }
            Ok(())
        })?;
        let rpc_port = if self.separate_hosts { None } else { ports.first().map(|port| port.saturating_add(1)) };
        report_network(directory, &devnet, Some(rpc_port), output);
        Ok(Exit::Ok)
    }

    fn base_port(&self) -> u16 {
        self.base_port.unwrap_or(if self.output.is_some() && !self.separate_hosts { 24_120 } else { 24_100 })
    }

    fn ports(&self, validators: u8) -> Result<Vec<u16>, Misuse> {
        let nodes = usize::from(validators);
        let too_high = || Misuse::Ports { nodes, base_port: self.base_port() };
        (0..u16::from(validators))
            .map(|at| {
                let offset = if self.separate_hosts { 0 } else { at * 10 };
                // Each node needs three more ports after its first.
                let port = self.base_port().checked_add(offset)?;
                port.checked_add(3).map(|_| port)
            })
            .collect::<Option<Vec<u16>>>()
            .ok_or_else(too_high)
    }

    /// Returns the multiaddrs of the first nodes, through which all nodes join. A node does not
    /// dial itself.
    fn addresses(&self, devnet: &Devnet, ports: &[u16]) -> Result<Vec<Multiaddr>, Failure> {
        let nodes = (1..).zip(&devnet.nodes).zip(ports).take(BOOTSTRAP_MAX);
        let addresses = nodes.map(|((number, keys), port)| {
            let host = match self.separate_hosts {
                true => Protocol::Dns(format!("node-{number}").into()),
                false => Protocol::Ip4(Ipv4Addr::LOCALHOST),
            };
            let peer_id = keypair(&keys.node)?.public().to_peer_id();
            Ok(Multiaddr::empty().with(host).with(Protocol::Tcp(*port)).with(Protocol::P2p(peer_id)))
        });
        addresses.collect()
    }
}

/// Parses the value of `--prune`, and keeps the operator's spelling for the file.
fn size(text: &str) -> Result<String, String> {
    size_bytes(text).map(|_| clean_text(text).to_owned()).ok_or_else(|| format!("it must be {SIZE_FORMAT}"))
}

/// The result of `init --dir`.
struct NewNode {
    config: PathBuf,
    keys: NodeKeys,
    is_created: bool,
    network: Option<GenesisFile>,
    /// A sentence about the peers that the network was fetched from.
    trust: Option<String>,
    /// The limit on blocks in a configuration that was just written.
    prune: Option<String>,
}

impl NewNode {
    fn report(&self, output: Output) -> Result<(), Failure> {
        let peer_id = keypair(&self.keys.node)?.public().to_peer_id().to_string();
        let validator_key = self.keys.validator.public();
        let genesis = self.network.as_ref().map(|network| &network.genesis);
        let value = json!({
            "created": self.is_created, "config": self.config, "peer_id": peer_id, "validator_key": validator_key,
            "network": genesis.map(|genesis| &genesis.name), "kind": genesis.map(|genesis| genesis.network),
            "genesis_hash": genesis.map(|genesis| genesis.hash()), "trust": self.trust,
        });
        output.result(&value, || {
            if !self.is_created {
                return format!(
                    "{} already belongs to a complete node, which keeps its ports and bootstrap addresses; nothing was changed",
                    self.config.display()
                );
            }
            let mut lines = vec![format!("peer id       {peer_id}"), format!("validator key {validator_key}")];
            if let Some(genesis) = genesis {
                lines.push(format!("network       {} ({})", genesis.name, kind_name(genesis.network)));
                lines.push(format!("genesis hash  {}", genesis.hash()));
            }
            lines.push(String::new());
            lines.extend(self.trust.clone());
            if self.trust.is_some() && genesis.is_some_and(|genesis| genesis.network == NetworkKind::Mainnet) {
                lines.push("Peers send no checkpoints; add a recent one to network.checkpoints (CHECKPOINTS.md).".to_owned());
            }
            if let Some(size) = &self.prune {
                lines.push(format!(
                    "The node prunes its oldest blocks beyond {size}. To keep all, set archive = true before its first start."
                ));
            }
            lines.push("The node follows the network, and votes once money is bonded for its validator key.".to_owned());
            lines.push(format!("Start it with: {}", start_command(&self.config)));
            lines.push(format!(
                "Then ask for the next step: {} validator status --config {}",
                timed_for(&self.config),
                shell_word(&self.config)
            ));
            lines.join("\n")
        });
        Ok(())
    }
}

/// Prints a summary of a network. For a new network, `created` holds the first node's RPC port,
/// unless that node is on another machine.
fn report_network(directory: &Path, devnet: &Devnet, created: Option<Option<u16>>, output: Output) {
    let configs: Vec<PathBuf> =
        (1..=devnet.nodes.len()).map(|number| node_directory(directory, number).join("config.toml")).collect();
    let addresses: Vec<String> = funded_keys(&devnet.phrase).iter().map(dev_address).collect();
    let value = json!({
        "created": created.is_some(),
        "genesis": genesis_file(directory),
        "genesis_hash": devnet.genesis.hash(),
        "mnemonic_file": phrase_file(directory),
        "addresses": addresses,
        "configs": configs,
    });
    output.result(&value, || {
        let Some(rpc_port) = created else {
            let validators = devnet.nodes.len();
            return format!("{} holds a network of {validators} validators; nothing was changed", directory.display());
        };
        let mut lines = vec![styled(BOLD, "Funded addresses (1000000 TIME each)")];
        lines.extend(addresses.iter().map(|address| format!("  {address}")));
        lines.push(format!("Recovery phrase of their keys: {}", phrase_file(directory).display()));
        lines.push(styled(WARN, "This is a development network: its money is worth nothing."));
        lines.push(String::new());
        lines.push(styled(BOLD, "Start the nodes, each in its own terminal:"));
        lines.extend(configs.iter().map(|config| format!("  {}", start_command(config))));
        if let (Some(port), Some(address)) = (rpc_port, addresses.last()) {
            lines.push(String::new());
            lines.push(styled(BOLD, "Then pay:"));
            lines.push(format!(
                "  {} --rpc http://127.0.0.1:{port} --cookie {} --mnemonic-file {} send {address} 1.5",
                program("time-cli"),
                shell_word(&node_directory(directory, 1).join("data/rpc.cookie")),
                shell_word(&phrase_file(directory)),
            ));
        }
        lines.join("\n")
    });
}

/// Returns the command that starts the node with this configuration.
fn start_command(config: &Path) -> String {
    let is_service =
        std::fs::canonicalize(SERVICE_CONFIG).is_ok_and(|service| config.canonicalize().ok() == Some(service));
    if is_service && Path::new(SERVICE_UNIT).exists() {
        return "sudo systemctl enable --now timed".to_owned();
    }
    format!("{} --config {}", timed_for(config), shell_word(config))
}

pub(super) fn shell_word(path: &Path) -> String {
    quoted(&path.to_string_lossy())
}
