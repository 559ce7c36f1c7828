//! Runs the commands in `node/VALIDATORS.md` verbatim against real nodes.
#![cfg(unix)]

use crate::page::Reader;
use crate::support::{Process, command, run, text};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use timecoin_node::config::GenesisFile;

const PAGE: &str = include_str!("../../VALIDATORS.md");

/// A validator of the network that the reader joins.
struct Founder {
    _process: Process,
    rpc: String,
    peer: String,
    cookie: PathBuf,
}

impl Founder {
    fn start(directory: &Path, bootstrap: &[String]) -> Self {
        let mut timed = command(env!("CARGO_BIN_EXE_timed"));
        timed.args(["--json", "run", "--log-level", "error", "--config"]).arg(directory.join("config.toml"));
        timed.args(["--listen", "/ip4/127.0.0.1/tcp/0", "--rpc-listen", "127.0.0.1:0", "--no-metrics", "--no-web"]);
        timed.args(bootstrap.iter().flat_map(|address| ["--bootstrap", address]));
        let mut process = Process::start(&mut timed);
        let ready: serde_json::Value = serde_json::from_str(&process.line().expect("timed ended early")).unwrap();
        let field = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
        let cookie = directory.join("data/rpc.cookie");
        Self { _process: process, rpc: field(&ready["rpc"]), peer: field(&ready["peers"][0]), cookie }
    }
}

#[test]
fn every_command_of_the_page_for_validators_does_what_the_page_says() {
    let directory = tempfile::tempdir().unwrap();
    let network = directory.path().join("network");
    let mut init = command(env!("CARGO_BIN_EXE_timed"));
    init.args(["init", "--validators", "3", "--block-time", "200", "--epoch-blocks", "15", "--output", text(&network)]);
    assert_eq!(run(&mut init).code, 0);
    let first = Founder::start(&network.join("node-1"), &[]);
    let entrance = [first.peer.clone()];
    let _others = [2, 3].map(|number| Founder::start(&network.join(format!("node-{number}")), &entrance));

    let home = directory.path().join("reader");
    std::fs::create_dir(&home).unwrap();
    let mut file = GenesisFile::read(&network.join("genesis.toml")).unwrap();
    file.bootstrap.push(first.peer.parse().unwrap());
    std::fs::write(home.join("genesis.toml"), file.to_toml().unwrap()).unwrap();

    Reader::new(home).follow(PAGE, |reader, step| {
        assert_eq!(step, "fund");
        let address = reader.ran.out.lines().last().unwrap();
        let mut pay = command(env!("CARGO_BIN_EXE_time-cli"));
        pay.args(["--rpc", &first.rpc, "--cookie", text(&first.cookie), "--mnemonic-file"]);
        let paid = run(pay.arg(network.join("mnemonic.txt")).args(["send", address, "1001"]));
        assert_eq!(paid.code, 0, "{}", paid.err);
        // The page describes a network that has rule set 3.
        let deadline = Instant::now() + Duration::from_secs(120);
        while run(&mut reader.shell("time-cli --json getblockchaininfo")).json()["rules"]["set"].as_u64() < Some(3) {
            assert!(Instant::now() < deadline, "the rules do not change");
            std::thread::sleep(Duration::from_millis(100));
        }
    });
}
