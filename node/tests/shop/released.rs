//! A shop that ran the programs of dd84637 continues with its files.

use crate::net::{time_cli, until};
use crate::support::{Process, command, run};
use serde_json::Value;
use std::path::Path;
use std::process::Stdio;
use timecoin_node::config::GenesisFile;

const ARCHIVE: &[u8] = include_bytes!("../data/network-dd84637.tar.zst");
/// The payment that the shop's webhook refused.
const REFUSED: &str = "dd805b3918ec72ac4562bfa135e67feae35f5e028fe03e2dfbe54facf2ae2222";

/// Starts a stored validator on free ports, and returns it with its `ready` event.
fn start(home: &Path, node: u8, bootstrap: Option<&str>) -> (Process, Value) {
    // The stored addresses have fixed ports, which may belong to another program now.
    std::fs::remove_file(home.join(format!("net/node-{node}/data/peers.json"))).unwrap();
    let genesis = home.join(format!("net/node-{node}/genesis.toml"));
    let file = GenesisFile { bootstrap: Vec::new(), ..GenesisFile::read(&genesis).unwrap() };
    std::fs::write(genesis, file.to_toml().unwrap()).unwrap();
    let mut timed = command(env!("CARGO_BIN_EXE_timed"));
    timed.args(["--json", "run", "--config", &format!("net/node-{node}/config.toml"), "--no-metrics", "--no-web"]);
    timed.args(["--listen", "/ip4/127.0.0.1/tcp/0", "--rpc-listen", "127.0.0.1:0"]);
    timed.args(bootstrap.iter().flat_map(|address| ["--bootstrap", address]));
    let mut process = Process::start(timed.current_dir(home).stderr(Stdio::null()));
    let ready = serde_json::from_str(&process.line().unwrap()).unwrap();
    (process, ready)
}

#[test]
fn wallet_receipts_and_watcher_of_dd84637_continue() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path();
    tar::Archive::new(ruzstd::decoding::StreamingDecoder::new(ARCHIVE).unwrap()).unpack(home).unwrap();
    let stored = |name: &str| std::fs::read_to_string(home.join(name)).unwrap();
    let (_first, ready) = start(home, 1, None);
    let _others = [2, 3, 4].map(|node| start(home, node, ready["peers"][0].as_str()));
    let cli = |line: &str| {
        let mut cli = time_cli(home, line);
        cli.env("TIME_CLI_RPC", ready["rpc"].as_str().unwrap()).env("TIME_CLI_COOKIE", "net/node-1/data/rpc.cookie");
        cli.env("TIME_CLI_PASSPHRASE_FILE", "passphrase.txt");
        cli
    };
    until("a new block", || run(&mut cli("getblockcount")).first_line() != "43");

    for receipt in ["receipt-final.txt", "receipt-block.txt"] {
        let verify = format!("verify {receipt} --genesis {}", ready["genesis_hash"].as_str().unwrap());
        assert!(run(&mut cli(&verify)).first_line().starts_with("paid, "));
    }
    assert_eq!(run(&mut cli("--keystore wallet.json history --csv")).ok().out, stored("expected-history.csv"));
    run(&mut cli(&format!("--keystore wallet.json pay {}", stored("paid-request.txt")))).fails_with("--again");

    let shop = run(&mut cli("--keystore wallet.json address")).first_line();
    let mut watcher = Process::start(&mut cli(&format!("watch {shop} --progress watch.progress --exec true")));
    assert!(watcher.line().unwrap().contains(REFUSED));
    run(&mut cli(&format!("--keystore wallet.json send {shop} 1"))).ok();
}
