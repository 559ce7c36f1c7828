//! The operator changes the log filter and the peers of a running `timed` over RPC.
#![cfg(unix)]

use serde_json::{Value, json};
use std::fs::{File, read_to_string};
use std::process::Command;
use timecoin_harness::{EPOCH_BLOCKS, NetworkDirectory, Node, Process, Ran, command, run, until};

/// A line that the node logs at debug level for each block.
const DEBUG_LINE: &str = "block committed";
const CHANGE_LINE: &str = "the operator changed the log filter";

fn rpc(url: &Value, call: &[&str]) -> Ran {
    let mut cli = command(env!("CARGO_BIN_EXE_time-cli"));
    run(cli.args(["--json", "--rpc", url.as_str().unwrap(), "rpc"]).args(call))
}

fn without_password(mut timed: Command) -> Command {
    timed.env("TIMED_RPC__COOKIE_FILE", "");
    timed
}

#[test]
fn the_filter_of_a_text_or_json_log_changes_while_the_node_runs() {
    for format in ["text", "json"] {
        let network = NetworkDirectory::new(1);
        let node = Node::start(without_password(network.timed("node-1")).env("TIMED_LOG__FORMAT", format));
        let set = |filter: &str| rpc(&node.ready["rpc"], &["setloglevel", filter]);
        let count = |line: &str| network.log("node-1").matches(line).count();
        node.await_blocks(2);
        for (filter, cause) in [
            ("network=debug", "without a default level"),
            ("debgu", "debgu"),
            ("debug,libp2p=wran", "libp2p=wran"),
            ("", "is not a log level"),
            (&"debug,".repeat(200), "longer than 1024 bytes"),
        ] {
            let refused = set(filter);
            assert_ne!(refused.code, 0, "{filter}");
            assert!(format!("{}{}", refused.out, refused.err).contains(cause), "{}{}", refused.out, refused.err);
        }
        node.await_blocks(2);
        assert_eq!((count(DEBUG_LINE), count(CHANGE_LINE)), (0, 0));

        let verbose = "info,timecoin_node=debug";
        assert_eq!(set(verbose).json(), json!({"filter": verbose, "previous": "info"}));
        network.await_log("node-1", DEBUG_LINE);
        assert_eq!(set("error").json()["previous"], verbose);
        node.await_blocks(3);
        assert_eq!(set("info").json()["previous"], "error");
        until("a line for each change", || count(CHANGE_LINE) == 3);
        let log = network.log("node-1");
        // Log filters name this target.
        assert!(
            log.lines().any(|line| line.contains("timecoin_node::config::log_filter") && line.contains(CHANGE_LINE))
        );
        let while_quiet = log.split(CHANGE_LINE).nth(2).unwrap();
        assert!(while_quiet.matches(DEBUG_LINE).count() <= 1, "one may race with the change: {while_quiet}");
        node.stop("-TERM");
        let is_json = |line: &str| serde_json::from_str::<Value>(line).is_ok();
        assert_eq!(network.log("node-1").lines().all(is_json), format == "json");
    }
}

#[test]
fn the_filter_of_a_development_network_changes_while_it_runs() {
    let home = tempfile::tempdir().unwrap();
    let log = home.path().join("dev.log");
    let mut timed = command(env!("CARGO_BIN_EXE_timed"));
    timed.args("--json dev --validators=1 --block-time=200 --rpc-port=0 --metrics-port=0 --web-port=0".split(' '));
    let mut dev = Process::start(timed.stderr(File::create(&log).unwrap()));
    let mut events = std::iter::from_fn(|| serde_json::from_str::<Value>(&dev.line()?).ok());
    let ready = events.find(|event| event["event"] == "ready").unwrap();
    let changed = rpc(&ready["endpoints"]["nodes"][0]["rpc"], &["setloglevel", "debug"]);
    assert_eq!(changed.json()["previous"], "error");
    until(DEBUG_LINE, || read_to_string(&log).unwrap().contains(DEBUG_LINE));
    dev.stop("-TERM");
}

/// A new node restarts within its process once it has a snapshot, which the operator does not see.
#[test]
fn added_peers_and_bans_outlast_the_restart_from_a_snapshot_n_17() {
    let network = NetworkDirectory::new(1);
    let first = Node::start(&mut network.timed("node-1"));
    first.await_blocks(14 * EPOCH_BLOCKS);
    let late = Node::start(without_password(network.timed("late")).env("TIMED_RPC__UNSAFE_METHODS", "true"));
    let call = |call: &[&str]| rpc(&late.ready["rpc"], call).json();
    let (banned, address) = (libp2p::PeerId::random().to_string(), first.address());
    assert_eq!(call(&["banpeer", &banned, "3600"])["seconds"], 3_600);
    call(&["addpeer", address]);
    until("a ready node", || late.get("/readyz").contains(" 200 ") && late.metric("timecoin_epoch") > 6);

    for line in ["the snapshot is complete", "the operator banned a peer", "the operator added a peer"] {
        network.await_log("late", line);
    }
    assert_eq!(call(&["listbanned"])[0]["peer_id"], banned);
    assert_eq!(call(&["getnetworkinfo"])["bootstrap"][0]["address"], address);
}
