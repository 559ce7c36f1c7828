//! A shop that ran the programs of a release continues with its files.

use crate::net::{time_cli, until};
use crate::support::{Process, command, run};
use serde_json::Value;
use std::path::Path;
use std::process::{Command, Stdio};
use timecoin_node::config::GenesisFile;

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

/// A stored network that runs again.
struct Stored {
    ready: Value,
    _nodes: Vec<Process>,
    home: tempfile::TempDir,
}

impl Stored {
    /// Starts the network, waits for two new blocks, and checks the stored receipts.
    fn start(archive: &[u8]) -> Self {
        let home = tempfile::tempdir().unwrap();
        tar::Archive::new(ruzstd::decoding::StreamingDecoder::new(archive).unwrap()).unpack(&home).unwrap();
        let (first, ready) = start(home.path(), 1, None);
        let others = [2, 3, 4].map(|node| start(home.path(), node, ready["peers"][0].as_str()).0);
        let net = Self { ready, _nodes: others.into_iter().chain([first]).collect(), home };
        let height = || run(&mut net.cli("getblockcount")).first_line().parse::<u64>().unwrap();
        let stored = height();
        until("two new blocks", || height() > stored + 1);
        for receipt in ["receipt-final.txt", "receipt-block.txt"] {
            let verify = format!("verify {receipt} --genesis {}", net.ready["genesis_hash"].as_str().unwrap());
            assert!(run(&mut net.cli(&verify)).first_line().starts_with("paid, "));
        }
        net
    }

    fn cli(&self, line: &str) -> Command {
        let mut cli = time_cli(self.home.path(), line);
        cli.env("TIME_CLI_RPC", self.ready["rpc"].as_str().unwrap());
        cli.env("TIME_CLI_COOKIE", "net/node-1/data/rpc.cookie").env("TIME_CLI_PASSPHRASE_FILE", "passphrase.txt");
        cli
    }
}

#[test]
fn wallet_receipts_and_watcher_of_0_1_0_continue() {
    let net = Stored::start(include_bytes!("../data/network-0.1.0.tar.zst"));
    let shop = run(&mut net.cli("--keystore wallet.json address")).first_line();
    let paid = run(&mut net.cli(&format!("--mnemonic-file net/mnemonic.txt send {shop} 1"))).first_line();
    let mut watcher = Process::start(&mut net.cli(&format!("watch {shop} --progress watch.progress --exec true")));
    assert!(watcher.line().unwrap().contains(&paid), "earlier payments were reported before");
    run(&mut net.cli(&format!("--keystore wallet.json send {shop} 1.5"))).ok();
}

#[test]
fn wallet_receipts_and_watcher_of_dd84637_continue() {
    let net = Stored::start(include_bytes!("../data/network-dd84637.tar.zst"));
    let (cli, stored) =
        (|line: &str| net.cli(line), |name| std::fs::read_to_string(net.home.path().join(name)).unwrap());
    assert_eq!(run(&mut cli("--keystore wallet.json history --csv")).ok().out, stored("expected-history.csv"));
    run(&mut cli(&format!("--keystore wallet.json pay {}", stored("paid-request.txt")))).fails_with("--again");

    let shop = run(&mut cli("--keystore wallet.json address")).first_line();
    let mut watcher = Process::start(&mut cli(&format!("watch {shop} --progress watch.progress --exec true")));
    assert!(watcher.line().unwrap().contains(REFUSED));
    run(&mut cli(&format!("--keystore wallet.json send {shop} 1"))).ok();
}
