//! A shop that ran the programs of a release continues with its files.

use crate::shop::net::time_cli;
use crate::shop::proxy::liar_before;
use std::path::Path;
use std::process::Command;
use std::time::UNIX_EPOCH;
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

fn unpack(archive: &[u8]) -> tempfile::TempDir {
    let home = tempfile::tempdir().unwrap();
    tar::Archive::new(ruzstd::decoding::StreamingDecoder::new(archive).unwrap()).unpack(&home).unwrap();
    home
}

/// Returns a command that uses the first node of a stored network.
fn client(home: &Path, node: &Node, line: &str) -> Command {
    let mut cli = time_cli(home, line);
    cli.env("TIME_CLI_RPC", node.rpc());
    cli.env("TIME_CLI_COOKIE", "net/node-1/data/rpc.cookie").env("TIME_CLI_PASSPHRASE_FILE", "passphrase.txt");
    cli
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
        let home = unpack(archive);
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
        client(self.home.path(), &self.first, line)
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
    unpack(include_bytes!("../../data/network-blocks-13.tar.zst"))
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

/// Returns a URL at which a stored chain seems current. For minutes, its blocks continue the stored dates (B-12).
fn dated_today(node: &Node) -> String {
    liar_before(node.rpc().trim_start_matches("http://").parse().unwrap(), |_, honest| {
        let mut answer = honest();
        let now_ms = u64::try_from(UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap();
        for tip in ["/result/time_ms", "/result/tip/time_ms"] {
            answer.pointer_mut(tip).into_iter().for_each(|time_ms| *time_ms = now_ms.into());
        }
        answer
    })
}

#[test]
fn under_rule_set_5_the_half_signed_list_of_0_7_0_is_drafted_again() {
    let home = with_group();
    let node = Node::start(&mut Node::command(&home.path().join("net/node-1")));
    let cli = |line: &str| run(&mut client(home.path(), &node, line));
    until("rule set 5", || cli("--json getblockchaininfo").json()["rules"]["set"] == 5);
    cli("--keystore cat.json sign list.json --yes").ok();
    let team = format!("--keystore team.json --rpc {}", dated_today(&node));
    cli(&format!("{team} submit list.json")).fails_with("repeat the command that drafted it");
    cli(&format!("{team} send-many list.csv --id payroll --yes --unsigned new.json")).ok();
    let shown = cli("--keystore cat.json sign new.json --yes").ok().err;
    assert!(shown.contains("pays the id \"payroll\""), "{shown}");
}

#[test]
fn blocks_13_a_group_and_its_half_signed_list_continue() {
    let home = with_group();
    let node = Node::start(Node::command(&home.path().join("net/node-1")).env("TIMED_CONSENSUS__RULES_MAX", "4"));
    node.await_blocks(2);
    let cli = |line: &str| run(&mut client(home.path(), &node, line)).ok();
    let stored = cli("--json gettransaction 7e3689782d6f5ed08b9f5f296557449017f2b7012ba5c9b99fb6522cfe356a95").json();
    assert_eq!(stored["groups"][0]["need"], 2);

    cli("--keystore cat.json sign list.json --yes");
    let current = dated_today(&node);
    cli(&format!("--keystore team.json --rpc {current} submit list.json"));
    // With its file of rows, version 0.7.0 would miss the later parts, and pay them again.
    let old_rows = run(timecoin_harness::command("find").args([".", "-name", "rows.json"]).current_dir(&home));
    assert_eq!(old_rows.ok().out, "");
    let spendable = cli("--json --keystore team.json balance").json()["spendable"].as_u64().unwrap();
    assert_eq!(spendable, 99_499_987_498 - 300_000_000 - 3_014_727);
    let again = cli("--keystore team.json send-many list.csv --id payroll --yes --unsigned again.json");
    assert!(again.out.contains("earlier tries paid them"), "{}", again.out);
    assert!(!home.path().join("again.json").exists(), "every row is paid");
}

/// `wallet.json` has paid an id and a list with ids in its rows, closed an id, and published. Its watch-only copy has
/// stopped one list and drafted another.
#[test]
fn ids_lists_and_drafts_with_id_coins_continue() {
    let home = unpack(include_bytes!("../../data/wallets-with-ids.tar.zst"));
    let node = Node::start(&mut Node::command(&home.path().join("net/node-1")));
    node.await_blocks(2);
    let cli =
        |wallet: &str, line: &str| run(&mut client(home.path(), &node, &format!("--keystore {wallet}.json {line}")));
    let balance = || cli("wallet", "--json balance").json()["spendable"].as_u64().unwrap();
    let (before, rows) = (balance(), std::fs::read_to_string(home.path().join("wages.csv")).unwrap());
    let payee = rows.split(',').next().unwrap();
    let invoices = "send-many named.csv --memo-column 3 --yes --id";
    // Without a journal, only an unchanged key of ids finds the coins.
    for state in ["", "--state-dir empty"] {
        cli("wallet", &format!("send {payee} 1 --id rent --memo january {state}")).ok();
        cli("wallet", &format!("send {payee} 1 --id wrong {state}")).fails_with("was cancelled by");
        cli("wallet", &format!("{invoices} invoices --id-column ref {state}")).ok();
    }
    cli("wallet", &format!("{invoices} other")).fails_with("were paid before");
    assert_eq!(balance(), before);

    cli("public", "send-many wages.csv --id bonus --yes --unsigned bonus.json").fails_with("was cancelled by");
    assert!(cli("public", "unfinished").ok().out.contains("list wages: 0 of 300 rows"));
    cli("wallet", "sign wages.json --yes --list wages.csv").ok();
    cli("public", "submit wages.json").ok();
    assert_eq!(cli("public", "unfinished").first_line(), "no unfinished payments");
    assert_eq!(before - balance(), 7_515_000_000 + 6_029_584);
}

/// The journal has 861 ids in full logs, a split index and the current log, and a draft. The network starts from its
/// genesis, so only the journal can know them.
#[test]
fn a_journal_of_many_logs_continues() {
    let home = unpack(include_bytes!("../../data/wallet-with-log.tar.zst"));
    let node = Node::start(&mut Node::command(&home.path().join("net/node-1")));
    let wallet = "--mnemonic-file net/mnemonic.txt --state-dir state";
    let cli = |line: &str| run(&mut client(home.path(), &node, &format!("{wallet} {line}"))).ok().out;
    let stored = std::fs::read_to_string(home.path().join("txids.txt")).unwrap();
    for (id, txid) in stored.lines().map(|line| line.split_once(' ').unwrap()) {
        assert!(cli(&format!("status --id {id}")).contains(txid), "{id}");
    }
    assert!(cli("unfinished").contains("drafted"));
}
