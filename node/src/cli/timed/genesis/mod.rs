//! `timed genesis`: several operators launch a network together. No private keys are exchanged.

mod assembly;
mod declaration;
mod start;

pub(super) use assembly::{disagreements, read};
pub(super) use declaration::Founder;
pub(super) use start::{Start, capacity_text, payments_per_second};

use super::flags::FileFlags;
use crate::cli::devnet::known_rules;
use crate::cli::failure::launch::{Problem, Problems};
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::{BOLD, Output, styled, table};
use assembly::{Terms, assemble};
use clap::{Args, Subcommand};
use declaration::Declaration;
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use serde_json::json;
use std::io::Write as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use timecoin_common::amount::{format_time, parse_amount};
use timecoin_common::exit::Exit;
use timecoin_common::files::read_key;
use timecoin_core::clock::date;
use timecoin_core::config::{GenesisFile, faucet_url};
use timecoin_core::node::keypair;
use timecoin_protocol::address::{NetworkKind, Owner, address_text, parse_any_address};
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::bounds::{BOND_UNITS_MIN, EPOCH_BLOCKS_MIN};
use timecoin_protocol::genesis::Params;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::Lock;

/// Longest name of a network, in characters.
const NAME_CHARS_MAX: usize = 32;
/// Smallest number of equal validators that keep a quorum while one is absent (V-2).
const VALIDATORS_ADVISED_MIN: usize = 4;
/// Shortest epoch in which faulty proposers cannot hide an honest validator's presence (V-8).
const EPOCH_BLOCKS_ADVISED_MIN: u64 = 60;

/// Commands that launch a network.
#[derive(Clone, Debug, Subcommand)]
#[command(after_help = "How operators launch a network together:\n  \
    1. Each makes a node and declares it. The declaration holds no secret: send it to the others.\n       \
       timed init --dir my-node\n       \
       timed genesis join --config my-node/config.toml --network riverside --payout ttime1… --host node.example.org\n  \
    2. Any of them builds the genesis file from all declarations. The result is always the same:\n       \
       timed genesis build riverside-*.toml\n  \
    3. Each puts it beside the configuration of the node and starts the node:\n       \
       cp genesis.toml my-node/ && timed --config my-node/config.toml")]
pub enum GenesisCommand {
    /// Declare this node a genesis validator of a new network.
    Join(JoinArgs),
    /// Make the genesis file of a new network from the declarations of its validators.
    Build(Box<BuildArgs>),
}

/// Arguments of `genesis join`.
#[derive(Clone, Debug, Args)]
pub struct JoinArgs {
    /// Configuration file of the node [default: the variable TIMED_CONFIG].
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Name of the new network: lower-case letters, digits and hyphens.
    #[arg(long, value_name = "NAME", value_parser = network_name)]
    network: String,
    /// Address that owns the validator's bond and receives its rewards (`time-cli address`). It
    /// decides whether the network is a mainnet (time1…), a testnet (ttime1…) or a devnet
    /// (dtime1…).
    #[arg(long, value_name = "ADDRESS")]
    payout: String,
    /// Public IP address or host name of this node; the port comes from network.listen. To
    /// rehearse a testnet or devnet on one machine, use 127.0.0.1.
    #[arg(long, value_name = "HOST")]
    host: String,
    /// File of the declaration [default: NETWORK-KEY.toml, with the first digits of the validator
    /// key].
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
}

/// Arguments of `genesis build`.
#[derive(Clone, Debug, Args)]
pub struct BuildArgs {
    /// Declarations of all validators.
    #[arg(value_name = "DECLARATION", required = true)]
    declarations: Vec<PathBuf>,
    /// The genesis file to write; if it exists, its content must match.
    #[arg(long, value_name = "FILE", default_value = "genesis.toml")]
    output: PathBuf,
    /// Bond of each validator, in TIME. It is created at genesis and belongs to the validator's
    /// payout address.
    #[arg(long, value_name = "AMOUNT", default_value = "10000", value_parser = parse_amount)]
    bond: Amount,
    /// Initial balance of an address, such as a faucet; may be repeated.
    #[arg(long, value_name = "ADDRESS=AMOUNT", value_parser = fund)]
    fund: Vec<(Owner, NetworkKind, Amount)>,
    /// URL of the network's faucet, for newcomers. Releases without this flag cannot read such a file.
    #[arg(long, value_name = "URL", value_parser = faucet_url)]
    faucet: Option<String>,
    /// URL of the network's wallet page. Releases without this flag cannot read such a file.
    #[arg(long, value_name = "URL", value_parser = timecoin_common::request::read_page_url)]
    wallet: Option<String>,
    #[command(flatten)]
    start: Start,
    /// Minimum time between blocks, in milliseconds. Longer times lower the capacity.
    #[arg(long, value_name = "MS", default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(100..=3_600_000))]
    block_time: u64,
    /// Reward minted by each block, in TIME.
    #[arg(long, value_name = "AMOUNT", default_value = "1", value_parser = parse_amount)]
    reward: Amount,
    /// Blocks per epoch; a new validator votes four epochs after it bonds, and then gains weight with
    /// each epoch. Use at least 60.
    #[arg(long, value_name = "BLOCKS", default_value_t = 600,
          value_parser = clap::value_parser!(u64).range(EPOCH_BLOCKS_MIN..=1_000_000))]
    epoch_blocks: u64,
    /// Number of blocks before a withdrawn bond can be spent, at least three epochs. A mainnet node
    /// needs a checkpoint if its last block is older than this time minus two epochs.
    #[arg(long, value_name = "BLOCKS", default_value_t = 86_400, value_parser = clap::value_parser!(u64).range(..=100_000_000))]
    unbonding_blocks: u64,
    /// Rule set of the first epoch. With the default, the newest, all founders need the same release.
    #[arg(long, value_name = "SET", default_value_t = RuleSet::NEWEST, value_parser = known_rules)]
    rules: RuleSet,
}

fn network_name(text: &str) -> Result<String, String> {
    let allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    if text.is_empty() || text.len() > NAME_CHARS_MAX || !text.bytes().all(allowed) {
        return Err(format!("use 1 to {NAME_CHARS_MAX} lower-case letters, digits and hyphens"));
    }
    Ok(text.to_owned())
}

/// Parses `ADDRESS=AMOUNT`.
pub(super) fn fund(text: &str) -> Result<(Owner, NetworkKind, Amount), String> {
    let (address, amount) = text.split_once('=').ok_or("write an address, = and an amount, like ttime1…=1000000")?;
    let (owner, kind) = parse_any_address(address).map_err(|error| error.to_string())?;
    Ok((owner, kind, parse_amount(amount).map_err(|error| error.to_string())?))
}

impl GenesisCommand {
    /// Runs the command.
    pub fn run(&self, output: Output) -> Result<Exit, Failure> {
        match self {
            Self::Join(args) => args.run(output),
            Self::Build(args) => args.run(output),
        }
    }
}

impl JoinArgs {
    fn run(&self, output: Output) -> Result<Exit, Failure> {
        let config = FileFlags::of_file(self.config.clone()).read()?;
        let validator = read_key(config.validator_key_file.as_deref().ok_or(Misuse::NoValidator)?)?;
        let peer_id = keypair(&read_key(&config.node_key_file)?)?.public().to_peer_id();
        let host = host_part(&self.host)?;
        let port = tcp_port(&[timecoin_core::config::implied_ipv6(&config), config.listen].concat(), &host)?;
        let node = Multiaddr::empty().with(host).with(Protocol::Tcp(port)).with(Protocol::P2p(peer_id));
        let now_ms = date().millis();
        let declaration = Declaration::sign(&validator, &self.network, &self.payout, &node, now_ms);
        // Run the check of `build` now, while the operator can still correct a mistake.
        let founder = declaration.check(now_ms).map_err(Misuse::Declaration)?;
        loopback_warning(founder.kind, &node).inspect(|warning| output.note(warning));
        let key = validator.public();
        let name = format!("{}-{}.toml", self.network, short(&key));
        let path = self.output.clone().unwrap_or_else(|| name.into());
        create(&path, &toml::to_string(&declaration)?)?;
        output.result(&json!({"declaration": path, "validator_key": key, "node": node.to_string()}), || {
            format!(
                "{} declares validator {key} at {node}.\nIt holds no secret. Send it to the other operators; `timed \
                 genesis build` makes the genesis file from all declarations.",
                path.display()
            )
        });
        Ok(Exit::Ok)
    }
}

/// Returns a warning if other machines cannot reach a testnet's node.
fn loopback_warning(kind: NetworkKind, node: &Multiaddr) -> Option<String> {
    (kind == NetworkKind::Testnet && timecoin_core::network::is_loopback(node)).then(|| {
        format!("{node} is reachable only from its own machine; that serves a rehearsal, but not a real launch")
    })
}

/// Returns the first digits of a validator key, which name its declaration.
pub(super) fn short(key: &PublicKey) -> String {
    key.to_string().chars().take(8).collect()
}

/// Returns the first part of a multiaddr for an IP address or a host name.
fn host_part(host: &str) -> Result<Protocol<'_>, Misuse> {
    let in_name = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.');
    match host.parse::<IpAddr>() {
        Ok(ip) => Ok(ip.into()),
        Err(_) if !host.is_empty() && host.bytes().all(in_name) => Ok(Protocol::Dns(host.into())),
        Err(_) => Err(Misuse::Host(host.to_owned())),
    }
}

/// Returns the TCP port that the node listens on.
fn tcp_port(listen: &[Multiaddr], host: &Protocol<'_>) -> Result<u16, Misuse> {
    let is_of_other_kind = |address: &Multiaddr| {
        let first = address.iter().next();
        matches!((host, first), (Protocol::Ip4(_), Some(Protocol::Ip6(_))) | (Protocol::Ip6(_), Some(Protocol::Ip4(_))))
    };
    let mut parts = listen.iter().filter(|address| !is_of_other_kind(address)).flat_map(Multiaddr::iter);
    let port = parts.find_map(|part| if let Protocol::Tcp(port) = part { Some(port) } else { None });
    port.filter(|port| *port != 0).ok_or(Misuse::NoPort)
}

/// Writes a world-readable file. An existing file is kept, and must have the same text.
fn create(path: &Path, text: &str) -> Result<(), Failure> {
    let failed = |source| Failure::Io { action: "write", path: path.to_owned(), source };
    match std::fs::File::create_new(path) {
        Ok(mut file) => file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(failed),
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => match std::fs::read(path) {
            Ok(found) if found == text.as_bytes() => Ok(()),
            _ => Err(Misuse::OtherContent(path.to_owned()).into()),
        },
        Err(error) => Err(failed(error)),
    }
}

/// Returns the weaknesses of a network whose `validators` have equal bonds.
fn warnings(validators: usize, params: &Params) -> Vec<String> {
    let mut warnings = Vec::new();
    if validators < VALIDATORS_ADVISED_MIN {
        warnings.push(format!(
            "one absent validator stops this network, and one that is lost forces a relaunch; it takes \
             {VALIDATORS_ADVISED_MIN} validators to continue without one"
        ));
    }
    if params.epoch_blocks < EPOCH_BLOCKS_ADVISED_MIN {
        warnings.push(format!(
            "in epochs of {} blocks, an honest validator can lose weight by chance or through faulty proposers; use \
             --epoch-blocks {EPOCH_BLOCKS_ADVISED_MIN} or more",
            params.epoch_blocks
        ));
    }
    warnings
}

impl BuildArgs {
    fn run(&self, output: Output) -> Result<Exit, Failure> {
        // `build *.toml` also matches the genesis file from an earlier run.
        let existing = std::fs::canonicalize(&self.output).ok();
        let is_other = |path: &&PathBuf| existing.is_none() || std::fs::canonicalize(path).ok() != existing;
        let declarations: Vec<PathBuf> = self.declarations.iter().filter(is_other).cloned().collect();
        let terms = Terms {
            bond: self.bond,
            funds: self.fund.clone(),
            start: self.start,
            rules: self.rules,
            params: Params {
                block_interval_ms: self.block_time,
                block_reward_units: self.reward.units(),
                unbonding_blocks: self.unbonding_blocks,
                epoch_blocks: self.epoch_blocks,
            },
        };
        let file = assemble(read(&declarations, date().millis())?, &terms)?;
        if self.faucet.is_some() && file.genesis.network == NetworkKind::Mainnet {
            return Err(Misuse::Other("a mainnet has no faucet; omit --faucet").into());
        }
        self.check_faucet(file.bootstrap.len())?;
        let network = GenesisFile { faucet: self.faucet.clone(), wallet: self.wallet.clone(), ..file };
        create(&self.output, &network.to_toml()?)?;
        self.start.warn_if_odd(output);
        self.report(&network, output);
        Ok(Exit::Ok)
    }

    /// Returns the money that a faucet may have. Nothing says which address of `--fund` is its own, so all count.
    fn faucet_funds(&self) -> Option<Amount> {
        self.faucet.as_ref()?;
        Amount::checked_sum(self.fund.iter().map(|(_, _, amount)| *amount))
    }

    /// Refuses a faucet whose money gives strangers a third of the weight, with which they can halt the network (V-2).
    fn check_faucet(&self, founders: usize) -> Result<(), Problems> {
        let Some(funds) = self.faucet_funds() else { return Ok(()) };
        let bond_too_small = u128::from(funds.units()) * 2 / founders.max(1) as u128;
        if u128::from(self.bond.units()) > bond_too_small {
            return Ok(());
        }
        let bond = bond_too_small / u128::from(UNITS_PER_TIME) + 1;
        Err(Problems(vec![Problem::Faucet { funds: format_time(funds), bond }]))
    }

    fn report(&self, network: &GenesisFile, output: Output) {
        let GenesisFile { genesis, bootstrap, .. } = network;
        let bonds = genesis.outputs.iter().filter_map(|output| match output.lock {
            Lock::Bond { validator, owner } => Some((validator, address_text(&owner, genesis.network))),
            _ => None,
        });
        let rows = bonds.zip(bootstrap).map(|((key, payout), node)| vec![short(&key), payout, node.to_string()]);
        let rows: Vec<Vec<String>> = rows.collect();
        let (hash, rules) = (genesis.hash(), self.rules);
        let supply = genesis.supply().unwrap_or_default();
        let mut warnings = warnings(rows.len(), &genesis.params);
        if self.faucet_funds().is_some_and(|funds| funds.units() <= BOND_UNITS_MIN) {
            warnings.push("the faucet has no money for a bond; give it some with --fund".to_owned());
        }
        let places: Vec<Multiaddr> =
            bootstrap.iter().map(|node| timecoin_core::network::split_peer(node.clone()).0).collect();
        if let Some(shared) = places.iter().find(|place| places.iter().filter(|other| other == place).count() > 1) {
            warnings.push(format!("several founders declare {shared}, which is right only if it is their sentry"));
        }
        warnings.extend(bootstrap.iter().find_map(|node| loopback_warning(genesis.network, node)));
        warnings.iter().for_each(|warning| output.note(warning));
        let value = json!({
            "genesis": self.output, "genesis_hash": hash, "network": genesis.name, "validators": rows.len(),
            "supply": supply, "bootstrap": bootstrap.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "time_ms": genesis.time_ms, "payments_per_second_max": payments_per_second(&genesis.params),
            "rules": rules.number(), "warnings": warnings, "join": network.join_command(),
        });
        output.result(&value, || {
            let heading = styled(BOLD, &format!("Network {} ({:?}), {} TIME", genesis.name, genesis.network, format_time(supply)));
            let validators = table(&["VALIDATOR", "PAYOUT", "NODE"], rows);
            format!(
                "{heading}\n\n{validators}\n\n{}{}\n{} has the hash {hash}.\nEvery build from the same declarations \
                 with the same flags and --rules {rules} gets this hash.\nPut it beside the configuration of each node, then start the nodes: \
                 timed --config my-node/config.toml\nThey prune old blocks, so let one further node keep all: add \
                 --archive to the line below.\n\nOthers join with this line:\n  {}",
                self.start.line(),
                capacity_text(&genesis.params),
                self.output.display(),
                network.join_command()
            )
        });
    }
}

#[cfg(test)]
mod tests;
