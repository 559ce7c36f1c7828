//! `timed run`: runs one node until it is told to stop.

use super::console::{self, end_line};
use super::flags::NodeFlags;
use super::{logging, monitor, progress};
use crate::cli::devnet::{keypair, random_key};
use crate::cli::failure::Failure;
use crate::cli::output::{GOOD, Output, styled};
use crate::config::{GenesisFile, NodeConfig, RpcConfig, WebConfig, parse, public_network};
use crate::exit::Exit;
use crate::node::{Node, NodeOptions};
use crate::rpc::{Pages, RpcOptions};
use crate::signals::StopSignals;
use crate::wallet::{PrivateFileError, create_key, read_key};
use crate::web::WebOptions;
use clap::Args;
#[cfg(unix)]
use sd_notify::NotifyState;
use serde_json::json;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::keys::SecretKey;

/// Time allowed for the node to stop.
const STOP_GRACE: Duration = Duration::from_secs(2);

/// Time allowed for the node to stop before it restarts from a snapshot.
const RESTART_GRACE: Duration = Duration::from_secs(30);

/// Arguments of `run`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct RunArgs {
    #[command(flatten)]
    node: NodeFlags,
    /// Join a built-in public network instead of using a genesis file.
    #[arg(long, value_name = "NAME", help_heading = "Node", conflicts_with = "genesis")]
    network: Option<String>,
    /// Stop when standard input closes, so that the node exits even if its parent process is
    /// killed.
    #[arg(long)]
    stop_with_stdin: bool,
}

/// Runs a node.
pub async fn run(args: &RunArgs, output: Output) -> Result<Exit, Failure> {
    let config = parse(&args.node.load()?)?;
    let network = match &args.network {
        Some(name) => public_network(name)?,
        None => GenesisFile::read(&config.genesis)?,
    };
    logging::start(&config.log)?;
    crate::open_files::allow_many();
    // Installed before the start, so that a signal during the start is not lost.
    let mut signals = StopSignals::listen().map_err(Failure::Runtime)?;
    if args.stop_with_stdin {
        signals.watch_stdin().map_err(Failure::Runtime)?;
    }
    let watched = Arc::new(config.watch.clone());
    let mut options = options(config, network)?;
    let data_dir = std::path::absolute(&options.data_dir).unwrap_or_else(|_| options.data_dir.clone());
    tracing::info!(version = env!("CARGO_PKG_VERSION"), commit = crate::version::commit(), ?data_dir, "starting");
    let mut node = tokio::select! {
        node = Box::pin(Node::start(options.clone())) => node?,
        () = signals.requested() => return Ok(Exit::Ok),
    };
    announce(&node, &data_dir, output);
    #[cfg(unix)]
    tell_systemd(NotifyState::Ready);
    let failure = loop {
        node.view.watched.store(Arc::clone(&watched));
        tokio::select! {
            () = signals.requested() => break None,
            () = node.stop_requested() => break None,
            reason = node.failed() => break Some(Failure::Stopped(reason)),
            failure = logging::thread_died() => break Some(failure),
            never = monitor::run(&node.view) => match never {},
            () = node.snapshot_fetched() => {}
            never = progress::show(&node.view, output) => match never {},
        }
        options.listen_as(&node);
        let restart = async {
            if !node.stop(RESTART_GRACE).await {
                return Err(Failure::Unclean { seconds: RESTART_GRACE.as_secs() });
            }
            Ok(Node::start(options.clone()).await?)
        };
        node = tokio::select! {
            node = Box::pin(restart) => node?,
            () = signals.requested() => return Ok(Exit::Ok),
        };
    };
    end_line();
    tracing::info!("stopping");
    #[cfg(unix)]
    tell_systemd(NotifyState::Stopping);
    tokio::select! {
        clean = node.stop(STOP_GRACE) => match failure {
            Some(failure) => Err(failure),
            None if clean => Ok(Exit::Ok),
            None => Err(Failure::Unclean { seconds: STOP_GRACE.as_secs() }),
        },
        // A second signal exits at once. Committed data is safe.
        () = signals.requested() => Ok(Exit::Runtime),
    }
}

fn options(config: NodeConfig, network: GenesisFile) -> Result<NodeOptions, Failure> {
    let validator_key = config.validator_key_file.as_deref().map(read_key).transpose()?;
    let node_key = keypair(&node_key(&config.node_key_file)?)?;
    Ok(NodeOptions {
        genesis: Arc::new(network.genesis),
        data_dir: config.data_dir,
        validator_key,
        history_file: config.history_file.unwrap_or_default(),
        node_key,
        listen: config.listen,
        bootstrap: [config.bootstrap, network.bootstrap].concat(),
        external: config.external,
        checkpoints: [config.checkpoints, network.checkpoints].concat(),
        archive: config.archive,
        keep_epochs: config.keep_epochs,
        rpc: config.rpc.map(rpc_options),
        metrics: config.metrics,
        web: config.web.map(|WebConfig { listen, allowed_hosts }| WebOptions { listen, allowed_hosts }),
        tuning: config.tuning,
    })
}

fn rpc_options(config: RpcConfig) -> RpcOptions {
    let RpcConfig { listen, cookie, unsafe_methods, allowed_hosts, allowed_origins, origins_may_send } = config;
    let pages = Pages { origins: allowed_origins, may_send: origins_may_send };
    RpcOptions { listen, cookie, unsafe_methods, allowed_hosts, pages }
}

/// Reads the network key, creating it if needed. This is safe because it holds no money and no
/// vote.
fn node_key(file: &Path) -> Result<SecretKey, Failure> {
    match read_key(file) {
        Err(PrivateFileError::Missing(_)) => {
            let key = random_key();
            create_key(file, &key)?;
            Ok(key)
        }
        result => Ok(result?),
    }
}

fn announce(node: &Node, data_dir: &Path, output: Output) {
    let peers: Vec<String> = node.addresses.iter().map(ToString::to_string).collect();
    let rpc = node.rpc.map(|address| format!("http://{address}"));
    let metrics = node.metrics.map(|address| format!("http://{address}/metrics"));
    let web = node.web.map(|address| format!("http://{address}/"));
    let value = json!({
        "event": "ready",
        "network": node.view.genesis.name,
        "genesis_hash": node.view.genesis_hash,
        "peer_id": node.view.peer_id.to_string(),
        "validator": node.view.validator,
        "data_dir": data_dir.to_string_lossy(),
        "peers": peers,
        "rpc": rpc,
        "metrics": metrics,
        "web": web,
    });
    console::event(output, &value, || {
        let mut lines = vec![format!("network {} ({})", node.view.genesis.name, node.view.genesis_hash)];
        lines.push(format!("data    {}", data_dir.display()));
        lines.extend(peers.iter().map(|address| format!("peers   {address}")));
        lines.extend(rpc.iter().map(|url| format!("rpc     {url}")));
        lines.extend(metrics.iter().map(|url| format!("metrics {url}")));
        lines.extend(web.iter().map(|url| format!("pages   {url}")));
        lines.push(styled(GOOD, "timed is ready"));
        lines.join("\n")
    });
}

/// Tells systemd the state of this service, if it waits for it (`Type=notify`).
#[cfg(unix)]
fn tell_systemd(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "cannot notify systemd");
    }
}
