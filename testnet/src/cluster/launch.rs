//! Launches a cluster: `timed init`, then one `timed run` per node.

use super::ClusterOptions;
use super::process::{Announcement, NodeProcess};
use crate::endpoints::{Account, Endpoints, NodeEndpoints};
use crate::failure::{Failure, Misuse};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use timecoin_client::wallet::Phrase;
use timecoin_common::files::read_private_text;
use timecoin_protocol::hash::GenesisHash;
use tokio::process::Command;

/// Maximum number of nodes in a cluster.
pub const NODES_MAX: u8 = 64;

/// Returns the node executable: the named one, or the one beside this program.
///
/// # Errors
/// It does not exist.
pub fn node_program(named: Option<&Path>) -> Result<PathBuf, Failure> {
    let path = match named {
        Some(path) => path.to_owned(),
        None => {
            let own = std::env::current_exe().map_err(Failure::Runtime)?;
            own.with_file_name(format!("timed{}", std::env::consts::EXE_SUFFIX))
        }
    };
    if path.is_file() { Ok(path) } else { Err(Misuse::NoNodeProgram(path).into()) }
}

/// Creates the network if its directory is empty, and starts every node. If one fails, all that
/// were started are killed.
pub(super) async fn launch(options: &ClusterOptions) -> Result<(Vec<NodeProcess>, Endpoints), Failure> {
    if options.directory.join("genesis.toml").exists() {
        check_size(options)?;
    } else {
        found(options).await?;
    }
    let mut nodes = Vec::new();
    let mut announcements: Vec<Announcement> = Vec::new();
    for number in 1..=options.nodes {
        let directory = options.directory.join(format!("node-{number}"));
        let entrance = announcements.first().map(|first| first.peers.as_slice()).unwrap_or_default();
        let arguments = node_arguments(options, &directory, entrance);
        let (node, announcement) = NodeProcess::start(number, &directory, &options.program, &arguments).await?;
        nodes.push(node);
        announcements.push(announcement);
    }
    let endpoints = endpoints(options, &nodes, &announcements)?;
    Ok((nodes, endpoints))
}

/// Starts an additional follower node with an open-file limit of `files`.
pub(super) async fn follow(
    options: &ClusterOptions,
    endpoints: &Endpoints,
    files: u32,
) -> Result<(NodeProcess, NodeEndpoints), Failure> {
    let number = endpoints.nodes.len() + 1;
    let directory = options.directory.join(format!("node-{number}"));
    std::fs::create_dir_all(&directory).map_err(Failure::io("create", &directory))?;
    let config = directory.join("config.toml");
    std::fs::write(&config, "[node]\ngenesis = \"../genesis.toml\"\n").map_err(Failure::io("write", &config))?;
    let peers: Vec<String> = endpoints.nodes.iter().flat_map(|node| node.addresses.clone()).collect();
    // The shell sets the limit, then execs the node.
    let limit = format!("ulimit -n {files}; exec \"$0\" \"$@\"");
    let mut arguments: Vec<OsString> = vec!["-c".into(), limit.into(), options.program.clone().into()];
    let options = ClusterOptions { base_port: None, ..options.clone() };
    arguments.extend(node_arguments(&options, &directory, &peers));
    let (node, said) = NodeProcess::start(number, &directory, Path::new("/bin/sh"), &arguments).await?;
    let endpoints = node_endpoints(&node, &said);
    Ok((node, endpoints))
}

fn check_size(options: &ClusterOptions) -> Result<(), Misuse> {
    let exists = |number: &usize| options.directory.join(format!("node-{number}")).exists();
    let found = (1..).take_while(exists).count();
    let directory = options.directory.clone();
    if found == options.nodes { Ok(()) } else { Err(Misuse::OtherSize { directory, found, wanted: options.nodes }) }
}

async fn found(options: &ClusterOptions) -> Result<(), Failure> {
    run_init(&options.program, |command| {
        command.arg("--validators").arg(options.nodes.to_string()).arg("--output").arg(&options.directory);
        command.arg("--block-time").arg(options.block_time_ms.to_string());
        command.arg("--epoch-blocks").arg(options.epoch_blocks.to_string());
        command.args(options.rules.map(|rules| format!("--rules={rules}")));
        if let Some(port) = options.base_port {
            command.arg("--base-port").arg(port.to_string());
        }
    })
    .await
}

/// Runs `timed init` with the arguments that `arguments` adds.
pub(crate) async fn run_init(program: &Path, arguments: impl FnOnce(&mut Command)) -> Result<(), Failure> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut command = Command::new(program);
    arguments(command.arg("init").kill_on_drop(true));
    let output = command.output().await.map_err(Failure::io("start", program))?;
    if output.status.success() {
        return Ok(());
    }
    let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(Failure::Init { status: output.status.to_string(), message })
}

/// Returns the arguments of `timed` for one node, which joins through the peers at these addresses.
#[must_use]
pub fn node_arguments(options: &ClusterOptions, directory: &Path, peers: &[String]) -> Vec<OsString> {
    // If this process is killed, the nodes still stop, because their standard input closes.
    let mut arguments: Vec<OsString> = ["run", "--json", "--stop-with-stdin", "--config"].map(OsString::from).into();
    arguments.push(directory.join("config.toml").into());
    // No cookie, so that plain curl works. The money is worthless and RPC is loopback only.
    arguments.extend(["--set", "rpc.cookie_file=", "--log-level", &options.log_level].map(OsString::from));
    arguments.extend(options.settings.iter().flat_map(|setting| ["--set", setting]).map(OsString::from));
    if options.base_port.is_some() {
        return arguments;
    }
    let listen = [
        ("--listen", "/ip4/127.0.0.1/tcp/0"),
        ("--listen", "/ip4/127.0.0.1/udp/0/quic-v1"),
        ("--rpc-listen", "127.0.0.1:0"),
        ("--metrics-listen", "127.0.0.1:0"),
        ("--web-listen", "127.0.0.1:0"),
    ];
    arguments.extend(listen.iter().flat_map(|(flag, value)| [OsString::from(flag), OsString::from(value)]));
    for address in peers {
        arguments.extend([OsString::from("--bootstrap"), OsString::from(address)]);
    }
    arguments
}

fn endpoints(
    options: &ClusterOptions,
    nodes: &[NodeProcess],
    announcements: &[Announcement],
) -> Result<Endpoints, Failure> {
    let words = read_private_text(&options.directory.join("mnemonic.txt"))?;
    let phrase = Phrase::parse(&words)?;
    let first = announcements.first();
    Ok(Endpoints {
        network: first.map(|first| first.network.clone()).unwrap_or_default(),
        genesis_hash: first.map_or(GenesisHash([0; 32]), |first| first.genesis_hash),
        data_dir: options.directory.clone(),
        mnemonic: phrase.words().to_string(),
        wallet: None,
        accounts: Account::funded(&phrase),
        nodes: nodes.iter().zip(announcements).map(|(node, said)| node_endpoints(node, said)).collect(),
    })
}

fn node_endpoints(node: &NodeProcess, said: &Announcement) -> NodeEndpoints {
    NodeEndpoints {
        number: node.number,
        peer_id: said.peer_id.clone(),
        validator_key: said.validator,
        rpc: said.rpc.clone(),
        public_rpc: said.public_rpc.clone(),
        ws: said.rpc.as_ref().map(|url| url.replacen("http", "ws", 1)),
        metrics: said.metrics.clone(),
        ready: said.metrics.as_ref().map(|url| url.replace("/metrics", "/readyz")),
        web: said.web.clone(),
        addresses: said.peers.clone(),
        pid: Some(node.pid),
        directory: Some(node.directory.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(base_port: Option<u16>) -> ClusterOptions {
        ClusterOptions {
            nodes: 2,
            directory: "/nowhere".into(),
            base_port,
            program: "/nowhere/timed".into(),
            block_time_ms: 1_000,
            epoch_blocks: 60,
            rules: None,
            log_level: "info".into(),
            settings: Vec::new(),
        }
    }

    #[test]
    fn nodes_on_chosen_ports_join_through_the_first_one() {
        let alone = node_arguments(&options(None), Path::new("/d"), &[]);
        assert!(alone.contains(&"127.0.0.1:0".into()) && !alone.contains(&"--bootstrap".into()));
        let joined = node_arguments(&options(None), Path::new("/d"), &["/ip4/127.0.0.1/tcp/5/p2p/p".to_owned()]);
        assert_eq!(joined[joined.len() - 2..], ["--bootstrap", "/ip4/127.0.0.1/tcp/5/p2p/p"]);
    }

    #[test]
    fn fixed_ports_are_those_of_the_configuration() {
        let fixed = node_arguments(&options(Some(9_000)), Path::new("/d"), &[]);
        assert!(!fixed.contains(&"--listen".into()) && fixed.contains(&"rpc.cookie_file=".into()));
    }

    #[test]
    fn a_missing_program_is_the_users_mistake() {
        let failure = node_program(Some(Path::new("/nowhere/timed"))).unwrap_err();
        assert!(matches!(failure, Failure::Usage(Misuse::NoNodeProgram(_))));
    }

    #[test]
    fn a_directory_with_another_number_of_nodes_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("node-1")).unwrap();
        let options = ClusterOptions { directory: directory.path().to_owned(), ..options(None) };
        assert!(matches!(check_size(&options), Err(Misuse::OtherSize { found: 1, wanted: 2, .. })));
    }
}
