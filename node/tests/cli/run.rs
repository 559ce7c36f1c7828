//! `timed run` as a process: its standard input, and the limits of the system.
#![cfg(unix)]

use std::process::Stdio;
use timecoin_harness::{NetworkDirectory, Node, command, run, text};

#[test]
fn a_node_ends_with_whoever_holds_the_other_end_of_its_standard_input() {
    let network = NetworkDirectory::new(1);
    let (node, cookie) = (network.path("node-1"), network.path("node-1/data/rpc.cookie"));
    let answers = |running: &Node| {
        let arguments = ["--rpc", running.rpc(), "--cookie", text(&cookie), "uptime"];
        run(command(env!("CARGO_BIN_EXE_time-cli")).args(arguments)).code == 0
    };

    let (theirs, ours) = std::io::pipe().unwrap();
    let mut held = Node::start(Node::command(&node).arg("--stop-with-stdin").stdin(theirs));
    assert!(answers(&held), "it runs as long as somebody holds the other end");
    drop(ours);
    assert_eq!(held.process.wait().code(), Some(0));

    let alone = Node::start(Node::command(&node).stdin(Stdio::null()));
    assert!(answers(&alone), "without the flag, an input at its end means nothing");
    alone.stop("-TERM");
}

/// Each connection takes a file descriptor, and the usual limit of 1,024 is too low for many
/// validators (N-19).
#[cfg(target_os = "linux")]
#[test]
fn a_node_may_open_as_many_files_as_the_system_allows() {
    let network = NetworkDirectory::new(1);
    let node = Node::command(&network.path("node-1"));
    let mut shell = command("sh");
    shell.args(["-c", r#"ulimit -S -n 256 && exec "$0" "$@""#]).arg(node.get_program()).args(node.get_args());
    shell.envs(node.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let running = Node::start(&mut shell);
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", running.process.id())).unwrap();
    let line = limits.lines().find(|line| line.starts_with("Max open files")).unwrap();
    let [.., soft, hard, _] = line.split_whitespace().collect::<Vec<_>>()[..] else { panic!("{line}") };
    assert_eq!(soft, hard);
    assert_ne!(hard, "256", "the limit of this machine is too low to show anything");
}

/// The kernel's switch for one process also holds on hosts whose setting is `always`.
#[cfg(target_os = "linux")]
#[test]
fn a_node_uses_no_transparent_huge_pages() {
    let network = NetworkDirectory::new(1);
    let running = Node::start(&mut Node::command(&network.path("node-1")));
    let status = std::fs::read_to_string(format!("/proc/{}/status", running.process.id())).unwrap();
    assert!(status.contains("THP_enabled:\t0"), "{status}");
}

/// `init` accepts such names from peers, and an unescaped one would make all metrics unreadable.
#[test]
fn quotation_marks_in_the_name_of_a_network_are_escaped_in_metrics() {
    let network = NetworkDirectory::new(1);
    let genesis = network.path("genesis.toml");
    let renamed = std::fs::read_to_string(&genesis).unwrap().replace(r#"name = "devnet""#, r#"name = 'a "b" \ c'"#);
    std::fs::write(genesis, renamed).unwrap();
    let metrics = Node::start(&mut network.timed("follower")).get("/metrics");
    assert!(metrics.contains(r#"network="a \"b\" \\ c""#), "{metrics}");
}
