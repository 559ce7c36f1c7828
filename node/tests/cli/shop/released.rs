//! A shop that ran the programs of a release continues with its files.

use crate::shop::net::time_cli;
use std::path::Path;
use std::process::Command;
use timecoin_harness::{Node, Process, remove_bootstrap, run, until};

/// The payment that the shop's webhook refused.
const REFUSED: &str = "dd805b3918ec72ac4562bfa135e67feae35f5e028fe03e2dfbe54facf2ae2222";

/// Returns the command for a stored validator on free ports.
fn validator(home: &Path, number: u8) -> Command {
    let directory = home.join(format!("net/node-{number}"));
    // The stored addresses have fixed ports, which may belong to another program now.
    std::fs::remove_file(directory.join("data/peers.json")).unwrap();
    remove_bootstrap(&directory.join("genesis.toml"));
    Node::command(&directory)
}

/// A stored network that runs again.
struct Stored {
    first: Node,
    _others: [Node; 3],
    home: tempfile::TempDir,
}

impl Stored {
    /// Starts the network, waits for two new blocks, and checks the stored receipts.
    fn start(archive: &[u8]) -> Self {
        let home = tempfile::tempdir().unwrap();
        tar::Archive::new(ruzstd::decoding::StreamingDecoder::new(archive).unwrap()).unpack(&home).unwrap();
        let first = Node::start(&mut validator(home.path(), 1));
        let others = [2, 3, 4].map(|number| first.join(validator(home.path(), number)));
        let net = Self { first, _others: others, home };
        let height = || run(&mut net.cli("getblockcount")).first_line().parse::<u64>().unwrap();
        let stored = height();
        until("two new blocks", || height() > stored + 1);
        for receipt in ["receipt-final.txt", "receipt-block.txt"] {
            let verify = format!("verify {receipt} --genesis {}", net.first.ready["genesis_hash"].as_str().unwrap());
            assert!(run(&mut net.cli(&verify)).first_line().starts_with("paid, "));
        }
        net
    }

    fn cli(&self, line: &str) -> Command {
        let mut cli = time_cli(self.home.path(), line);
        cli.env("TIME_CLI_RPC", self.first.rpc());
        cli.env("TIME_CLI_COOKIE", "net/node-1/data/rpc.cookie").env("TIME_CLI_PASSPHRASE_FILE", "passphrase.txt");
        cli
    }
}

#[test]
fn wallet_receipts_and_watcher_of_0_1_0_continue() {
    let net = Stored::start(include_bytes!("../../data/network-0.1.0.tar.zst"));
    let shop = run(&mut net.cli("--keystore wallet.json address")).first_line();
    let paid = run(&mut net.cli(&format!("--mnemonic-file net/mnemonic.txt send {shop} 1"))).first_line();
    let mut watcher = Process::start(&mut net.cli(&format!("watch {shop} --progress watch.progress --exec true")));
    assert!(watcher.line().unwrap().contains(&paid), "earlier payments were reported before");
    run(&mut net.cli(&format!("--keystore wallet.json send {shop} 1.5"))).ok();
}

#[test]
fn wallet_receipts_and_watcher_of_dd84637_continue() {
    let net = Stored::start(include_bytes!("../../data/network-dd84637.tar.zst"));
    let (cli, stored) =
        (|line: &str| net.cli(line), |name| std::fs::read_to_string(net.home.path().join(name)).unwrap());
    // For a minute, the blocks continue the stored dates (B-12).
    let history = run(&mut cli("--keystore wallet.json history --csv --old-chain")).ok().out;
    assert_eq!(history, stored("expected-history.csv"));
    run(&mut cli(&format!("--keystore wallet.json pay {}", stored("paid-request.txt")))).fails_with("--again");
    // The stored blocks have no summaries, so a large wallet must not take their activity for none.
    assert_eq!(run(&mut cli("--json getactivity 1")).json()["complete"], false);

    let shop = run(&mut cli("--keystore wallet.json address")).first_line();
    let mut watcher = Process::start(&mut cli(&format!("watch {shop} --progress watch.progress --exec true")));
    assert!(watcher.line().unwrap().contains(REFUSED));
    run(&mut cli(&format!("--keystore wallet.json send {shop} 1"))).ok();
}

/// Unpacks a network that has a group's payment in its blocks. The group's wallet has drafted a list of 300 rows, which
/// one member has signed.
fn with_group() -> tempfile::TempDir {
    let home = tempfile::tempdir().unwrap();
    let archive: &[u8] = include_bytes!("../../data/network-blocks-13.tar.zst");
    tar::Archive::new(ruzstd::decoding::StreamingDecoder::new(archive).unwrap()).unpack(&home).unwrap();
    home
}

#[test]
fn a_repair_finds_version_13_from_the_blocks_if_the_file_that_stated_it_is_gone_u_7() {
    let home = with_group();
    std::fs::remove_file(home.path().join("net/node-1/data/blocks.redb")).unwrap();
    let db = |name: &str| {
        let mut timed = timecoin_harness::command(env!("CARGO_BIN_EXE_timed"));
        run(timed.args(["db", name, "--config", "net/node-1/config.toml"]).current_dir(&home)).ok().out
    };
    db("repair");
    assert!(db("stats").contains("layout 13"));
}

#[test]
fn blocks_13_a_group_and_its_half_signed_list_continue() {
    let home = with_group();
    let node = Node::start(&mut Node::command(&home.path().join("net/node-1")));
    node.await_blocks(2);
    let cli = |line: &str| {
        let mut cli = time_cli(home.path(), line);
        cli.env("TIME_CLI_RPC", node.rpc()).env("TIME_CLI_COOKIE", "net/node-1/data/rpc.cookie");
        run(cli.env("TIME_CLI_PASSPHRASE_FILE", "passphrase.txt")).ok()
    };
    let stored = cli("--json gettransaction 7e3689782d6f5ed08b9f5f296557449017f2b7012ba5c9b99fb6522cfe356a95").json();
    assert_eq!(stored["groups"][0]["need"], 2);

    cli("--keystore cat.json sign list.json --yes");
    cli("--keystore team.json submit list.json");
    let spendable = cli("--json --keystore team.json balance").json()["spendable"].as_u64().unwrap();
    assert_eq!(spendable, 99_499_987_498 - 300_000_000 - 3_014_727);
    let again = cli("--keystore team.json send-many list.csv --id payroll --yes --unsigned again.json");
    assert!(again.out.contains("earlier tries paid them"), "{}", again.out);
    assert!(!home.path().join("again.json").exists(), "every row is paid");
}
