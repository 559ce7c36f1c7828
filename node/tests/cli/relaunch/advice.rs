//! Remedies for moved validators, lost exports, wallets and watchers around a relaunch.

use super::stopped::Stopped;
use crate::page::section;
use crate::remedies::site::command_in;
use timecoin_core::config::read_genesis;
use timecoin_harness::Process;

/// The address of the stored wallet, which the stored watcher follows.
const SHOP: &str = "dtime1qqjh4ytcvy05ztmhvlrf3555drpsay5ntqfe7c5k";
const NEW_NODE: &str = "time-cli --cookie net/node-1/data/rpc.cookie";
const OLD_NODE: &str = "time-cli --cookie net/node-1/data/old-chain/data/rpc.cookie";

/// Returns a relaunched network, whose only validator has switched and is stopped.
fn switched() -> Stopped {
    let mut net = Stopped::new();
    net.build();
    net.run("timed relaunch switch @1");
    net
}

fn hash(net: &Stopped, node: &str) -> String {
    read_genesis(&net.path(node).join("genesis.toml")).unwrap().hash().to_string()
}

/// Regression test: `export` recommended `switch`, which printed the same message.
#[test]
fn a_moved_validator_relaunches_on_its_new_machine_and_its_old_one_follows() {
    let mut net = Stopped::new();
    net.build();
    net.run("cp -a net/node-3 net/node-5; rm net/node-5/validator.key.history");
    net.run("timed history export @3 moved; timed history import @5 moved");
    let commands = ["timed relaunch export", "timed relaunch switch"];
    for command in commands {
        // The validator may have voted since, so its old machine cannot speak for it.
        let said = net.refused(&format!("{command} @3"), "run this command where the history was imported");
        assert!(said.contains("empty validator.key_file") && !said.contains("timed relaunch"), "{said}");
        net.run(&format!("{command} @5"));
        assert!(net.reader.ran.err.is_empty(), "{}", net.reader.ran.err);
    }
    assert_eq!(net.signing(5), "enabled");

    net.run(r#"sed -i.old 's/^key_file = "validator.key"/key_file = ""/' net/node-3/config.toml"#);
    commands.iter().for_each(|command| drop(net.run(&format!("{command} @3"))));
    net.reader.start("net/node-3");
    assert!(net.run("time-cli --cookie net/node-3/data/rpc.cookie getblockchaininfo").contains("new+"));
}

/// Regression test: the directory was said to have "no files of a node".
#[test]
fn an_export_after_the_switch_leads_to_the_old_chain() {
    let mut net = switched();
    let place = "its old chain is in net/node-1/data/old-chain";
    let said = net.refused("timed relaunch export @1", place);
    net.reader.start("net/node-1");
    net.reader.stop("net/node-1");
    net.refused("timed relaunch export @1 --genesis net/node-2/genesis.toml", place);
    assert_eq!(net.signing(1), "enabled");

    net.run(&format!("rm 1.export; {}", command_in(&said, "timed relaunch export")));
    net.run("timed relaunch build follower-43.export new-1.toml --accept-loss --output again; diff -r relaunch again");

    net.run("timed relaunch export @1");
    assert!(net.reader.ran.err.contains("net/node-1/data/old-chain"), "{}", net.reader.ran.err);
}

/// Regression test: one look at the old chain moved the wallet there, without a word.
#[test]
fn a_wallet_says_when_it_changes_its_network_and_how_to_go_back() {
    let mut net = switched();
    net.reader.start("net/node-1");
    net.reader.start("net/node-1/data/old-chain");
    let (new, old) = (hash(&net, "net/node-1"), hash(&net, "net/node-2"));
    net.run(&format!("mkdir state; mv wallet.json.state state/{SHOP}"));
    let balance = "--state-dir state --keystore wallet.json --passphrase-file passphrase.txt balance";
    for is_changed in [true, false] {
        net.run(&format!("{NEW_NODE} --genesis {new} {balance}"));
        assert_eq!(net.reader.ran.err.contains("changed its network"), is_changed, "{}", net.reader.ran.err);
    }
    let said = net.refused(&format!("{NEW_NODE} --genesis {old} {balance}"), "WRONG NETWORK");
    assert!(!said.contains("changed its network"), "{said}");

    net.run(&format!("{OLD_NODE} --genesis {old} {balance}"));
    let said = net.reader.ran.err.clone();
    assert!(said.contains(&format!("changed its network to {old}")), "{said}");
    net.refused(&format!("{NEW_NODE} {balance}"), "WRONG NETWORK");
    net.run(&format!("{NEW_NODE} {} {balance}; {NEW_NODE} {balance}", command_in(&said, "--genesis")));
}

/// Regression test: with the `--genesis` that its first error asks for, a watcher skipped all
/// payments below its old height.
#[test]
fn a_watcher_refuses_its_old_progress_file_and_misses_nothing_with_a_new_one() {
    let mut net = switched();
    net.reader.start("net/node-1");
    let send = format!("{NEW_NODE} --mnemonic-file net/mnemonic.txt --json send {SHOP} 1");
    net.run(&send);
    let txid = net.reader.ran.json()["txid"].as_str().unwrap().to_owned();
    net.run(&format!("until {NEW_NODE} gettransactionfinality {txid} | grep committed; do sleep 0.1; done"));

    let watch = |flags: &str| format!("exec {NEW_NODE} watch {SHOP} {flags} --exec true");
    net.refused(&watch("--progress watch.progress"), "name it with --genesis HASH");
    let named = format!("--progress watch.progress --genesis {}", hash(&net, "net/node-1"));
    let flags = command_in(&net.refused(&watch(&named), "would skip payments"), "--progress");
    assert!(section(include_str!("../../../docs/RELAUNCH.md"), "Wallets").contains(&format!("`{flags}`")));
    let mut watcher = Process::start(&mut net.reader.shell(&watch(&flags.replace("FILE", "new.progress"))));
    assert_eq!(watcher.line(), Some(format!("{txid} reported")));
}

/// Regression test: a rehearsal ended a validator of a running chain.
#[test]
fn an_export_ends_a_validator_only_if_it_is_confirmed() {
    let mut net = Stopped::new();
    let export = "timed relaunch export --config net/node-1/config.toml --output 'my export'";
    let said = net.refused(export, "last block is 43 of");
    assert_eq!(net.signing(1), "enabled");
    assert!(!net.path("my export").exists());
    net.run(&command_in(&said, "timed relaunch export"));
    assert_eq!(net.signing(1), "disabled");
    // A repetition ends nothing, and neither does a follower.
    net.run(&format!("cp 'my export' first; {export}; cmp first 'my export'"));
    net.run("timed relaunch export --config net/node-2/config.toml --set validator.key_file=");
}

#[cfg(target_os = "linux")]
#[test]
fn an_export_asks_at_a_terminal() {
    if !timecoin_harness::has_programs(&["script"]) {
        return;
    }
    let mut net = Stopped::new();
    for (typed, signing) in [("", "enabled"), ("y", "disabled")] {
        let export = "timed relaunch export --config net/node-1/config.toml";
        let shown = net.run(&format!("echo {typed} | SHELL=/bin/sh script -qec '{export}' /dev/null || true"));
        assert!(shown.contains("on all nodes? [y/N]"), "{shown}");
        assert_eq!(net.signing(1), signing);
    }
}

/// Regression test: the switch named the blocks that it left behind only after it had ended the validator.
#[test]
fn a_node_with_later_blocks_than_the_relaunch_does_not_switch_by_default() {
    let mut site = crate::remedies::site::Site::solo();
    site.run("cp -a my-node rehearsal");
    site.run("timed --json relaunch export --config rehearsal/config.toml --set validator.key_file=");
    let height = site.ran.json()["height"].as_u64().unwrap();
    site.start("my-node");
    site.run(&format!(
        "until [ $(time-cli --cookie my-node/data/rpc.cookie getblockcount) -gt {height} ]; do sleep 0.1; done"
    ));
    site.stop("my-node");
    let payout = read_genesis(&site.home.join("my-node/genesis.toml")).unwrap().outputs[0].lock.owner().to_owned();
    let payout = timecoin_protocol::address::address_text(&payout, timecoin_protocol::address::NetworkKind::Devnet);
    site.run(&format!(
        "timed genesis join --config my-node/config.toml --network new --payout {payout} --host 127.0.0.1"
    ));
    site.run("timed relaunch build *.export new-*.toml --accept-loss");
    let said = site.refused("timed relaunch switch --config my-node/config.toml", 2, &["may lack final payments"]);
    site.run("timed history show --config my-node/config.toml | grep enabled; test ! -e my-node/carried.json");
    site.run(&command_in(&said, "timed relaunch switch"));
    site.run("test -e my-node/carried.json");
}
