//! `timed run`: runs one node until it is told to stop.

use super::flags::NodeFlags;
use super::{join, monitor, progress, role, service};
use crate::cli::console::{self, end_line};
use crate::cli::devnet::write_genesis;
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::{GOOD, Output, styled};
use crate::cli::{STOP_GRACE, json_log, logging};
use clap::Args;
use serde_json::json;
use std::path::Path;
use std::time::Duration;
use timecoin_common::exit::Exit;
use timecoin_core::config::{GenesisFile, NodeConfig, is_json, parse, public_network};
use timecoin_core::node::{Node, NodeBuilder};
use timecoin_core::platform::{ServiceState, StopSignals, allow_many_files, notify_service};
use timecoin_protocol::hash::GenesisHash;
use tracing::Level;

/// Time allowed for the node to stop before it restarts from a snapshot.
const RESTART_GRACE: Duration = Duration::from_secs(30);

/// The last line of the banner.
const READY: &str = "timed is ready";
/// Maximum number of addresses in the banner: TCP and QUIC, for IPv4 and IPv6.
const BANNER_ADDRESSES_MAX: usize = 4;

/// Arguments of `run`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct RunArgs {
    #[command(flatten)]
    node: NodeFlags,
    /// Join a built-in public network instead of using a genesis file.
    #[arg(long, value_name = "NAME", help_heading = "Node", conflicts_with = "genesis")]
    network: Option<String>,
    /// Fetch the genesis file from the bootstrap peers if it does not exist, as `timed init` does.
    #[arg(long, help_heading = "Node", conflicts_with = "network")]
    fetch_genesis: bool,
    /// Refuse any network but the one with this hash. Fetching a mainnet requires it.
    #[arg(long, value_name = "HASH", help_heading = "Node", value_parser = join::genesis_hash)]
    genesis_hash: Option<GenesisHash>,
    /// Stop when standard input closes, so that the node exits even if its parent process is
    /// killed.
    #[arg(long)]
    stop_with_stdin: bool,
}

/// Runs a node.
pub async fn run(args: &RunArgs, output: Output) -> Result<Exit, Failure> {
    let loaded = args.node.load();
    if loaded.as_ref().map_or_else(|_| args.node.wants_json_log(), |effective| effective.settings.log.format == "json")
    {
        console::use_json_log();
    }
    let effective = loaded?;
    let config = parse(&effective)?;
    logging::start(&config.log)?;
    let is_fetched = args.fetch_genesis && !config.genesis.exists();
    let network = match &args.network {
        Some(name) => public_network(name)?,
        None if is_fetched => fetch_network(&config, args.genesis_hash).await?,
        None => GenesisFile::read(&config.genesis)?,
    };
    join::check_pin("the genesis file", &network.genesis, args.genesis_hash)?;
    role::check(&effective, &config, &network.genesis)?;
    role::prepare_following(&config, &network.genesis);
    let unwritten = is_fetched.then(|| network.clone());
    allow_many_files();
    // Installed before the start, so that a signal during the start is not lost.
    let mut signals = StopSignals::for_server().map_err(Failure::Runtime)?;
    if args.stop_with_stdin {
        signals.watch_stdin().map_err(Failure::Runtime)?;
    }
    let mut builder = NodeBuilder::from_config_on(&effective, network)?;
    let data_dir = std::path::absolute(&config.data_dir).unwrap_or_else(|_| config.data_dir.clone());
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        commit = timecoin_core::version::commit(),
        data_dir = &*data_dir.to_string_lossy(),
        "starting"
    );
    if let Some(advice) = crate::cli::version::speed_advice("cargo build --release") {
        tracing::warn!("{advice}");
    }
    let mut node = tokio::select! {
        node = Box::pin(service::start(&builder)) => node?,
        () = signals.requested() => return Ok(stop_during_start(&signals)),
    };
    // Only now, so that a refused start leaves no file of a wrong network.
    if let Some(Err(failure)) = unwritten.map(|network| write_genesis(&config.genesis, &network)) {
        node.stop(STOP_GRACE).await;
        return Err(failure);
    }
    if let Err(error) = role::record(&config) {
        tracing::warn!(%error, "cannot note whether the data directory belongs to a validator");
    }
    announce(&node, &data_dir, output);
    notify_service(ServiceState::Ready);
    let failure = loop {
        tokio::select! {
            () = signals.requested() => break None,
            () = node.stop_requested() => break None,
            reason = node.failed() => break Some(Failure::Stopped(reason)),
            failure = logging::thread_died() => break Some(failure),
            never = monitor::run(&node.view) => match never {},
            () = node.snapshot_fetched() => {}
            never = service::show_status(&node.view) => match never {},
            never = progress::show(&node.view, Output { json: output.json || config.log.json }) => match never {},
        }
        builder.listen_as(&node);
        node = tokio::select! {
            node = Box::pin(restart(node, &builder)) => node?,
            () = signals.requested() => return Ok(stop_during_start(&signals)),
        };
    };
    end_line();
    let cause = signals.cause().or(failure.is_none().then_some("the RPC method `stop`"));
    tracing::info!(cause, "stopping");
    notify_service(ServiceState::Stopping);
    notify_service(ServiceState::Status(""));
    // The stop itself may find that files are lost.
    let reports = node.failure.clone();
    let storage_failure = || reports.reason().filter(|reason| reason.exit == Exit::Database).map(Failure::Stopped);
    tokio::select! {
        clean = node.stop(STOP_GRACE) => match storage_failure().or(failure) {
            Some(failure) => Err(failure),
            None if clean => Ok(Exit::Ok),
            None => Err(Failure::Unclean { seconds: STOP_GRACE.as_secs() }),
        },
        // A second signal exits at once. Committed data is safe.
        () = signals.requested() => Ok(Exit::Runtime),
    }
}

fn stop_during_start(signals: &StopSignals) -> Exit {
    tracing::info!(cause = signals.cause(), "stopping");
    notify_service(ServiceState::Status(""));
    Exit::Ok
}

/// Fetches the network's description from the configured peers.
async fn fetch_network(config: &NodeConfig, pin: Option<GenesisHash>) -> Result<GenesisFile, Failure> {
    if is_json(&config.genesis) {
        return Err(Misuse::Other("node.genesis names a JSON file, but --fetch-genesis writes TOML").into());
    }
    if config.bootstrap.is_empty() {
        return Err(Failure::input(
            "there is no genesis file, and no peer to fetch it from; name one with --bootstrap or TIMED_NETWORK__BOOTSTRAP".to_owned(),
        ));
    }
    let fetched = join::fetch(&config.bootstrap, pin, |text| tracing::warn!("{text}")).await?;
    fetched.failures.iter().for_each(|failure| tracing::warn!("{failure}"));
    let genesis = &fetched.description.genesis;
    tracing::info!("fetched {}. {}", join::title(genesis), fetched.trust(pin.is_some()));
    Ok(fetched.description)
}

/// Restarts a node that has fetched a snapshot. The operator's added peers and bans stay (N-17).
async fn restart(node: Node, builder: &NodeBuilder) -> Result<Node, Failure> {
    let changes = node.view.swarm.peer_control.changes().await;
    if !node.stop(RESTART_GRACE).await {
        return Err(Failure::Unclean { seconds: RESTART_GRACE.as_secs() });
    }
    let node = service::start(builder).await?;
    let control = &node.view.swarm.peer_control;
    if let Err(error) = async { control.restore(changes?).await }.await {
        tracing::warn!(%error, "the peers that the operator added or banned are forgotten; repeat those calls");
    }
    Ok(node)
}

/// Returns the node's addresses with its peer id, first the one to give to others.
fn best_first(node: &Node) -> Vec<String> {
    let shared = node.view.swarm.local_addresses.load().to_share();
    let mut all: Vec<String> = shared.iter().map(|address| format!("{address}/p2p/{}", node.view.peer_id)).collect();
    all.truncate(BANNER_ADDRESSES_MAX);
    if all.is_empty() {
        all.extend(node.addresses.iter().map(ToString::to_string));
    }
    all
}

fn announce(node: &Node, data_dir: &Path, output: Output) {
    let peers: Vec<String> = node.addresses.iter().map(ToString::to_string).collect();
    let rpc = node.rpc.map(|address| format!("http://{address}"));
    let public_rpc = node.public_rpc.map(|address| format!("http://{address}"));
    let metrics = node.metrics.map(|address| format!("http://{address}/metrics"));
    let web = node.web.map(|address| format!("http://{address}/"));
    if console::is_json_log() && !output.json {
        // In the log, `peers` is a count.
        let fields = [
            ("network", Some(node.view.genesis.name.clone())),
            ("genesis_hash", Some(node.view.genesis_hash.to_string())),
            ("peer_id", Some(node.view.peer_id.to_string())),
            ("validator", node.view.validator.map(|key| key.to_string())),
            ("data_dir", Some(data_dir.display().to_string())),
            ("addresses", Some(peers.join(","))),
            ("rpc", rpc),
            ("public_rpc", public_rpc),
            ("metrics", metrics),
            ("web", web),
        ];
        return console::print(json_log::line(Level::INFO, READY, &fields));
    }
    let value = json!({
        "event": "ready",
        "network": node.view.genesis.name,
        "genesis_hash": node.view.genesis_hash,
        "peer_id": node.view.peer_id.to_string(),
        "validator": node.view.validator,
        "data_dir": data_dir.to_string_lossy(),
        "peers": peers,
        "rpc": rpc,
        "public_rpc": public_rpc,
        "metrics": metrics,
        "web": web,
    });
    console::event(output, &value, || {
        let mut lines = vec![format!("network {} ({})", node.view.genesis.name, node.view.genesis_hash)];
        lines.push(format!("data    {}", data_dir.display()));
        lines.extend(best_first(node).iter().map(|address| format!("peers   {address}")));
        lines.extend(rpc.iter().map(|url| format!("rpc     {url}")));
        lines.extend(public_rpc.iter().map(|url| format!("public  {url}")));
        lines.extend(metrics.iter().map(|url| format!("metrics {url}")));
        lines.extend(web.iter().map(|url| format!("pages   {url}")));
        lines.push(styled(GOOD, READY));
        lines.join("\n")
    });
}
