//! Nodes stop within two seconds of a signal.

use std::time::{Duration, Instant};
use timecoin_harness::{Dev, NetworkDirectory, Node, command, run, text};

/// Two seconds, and time to send the signal and to end the process.
const STOP_MAX: Duration = Duration::from_secs(3);

#[test]
fn two_processes_agree_on_blocks_and_stop_within_two_seconds_of_a_signal() {
    let network = NetworkDirectory::new(2);
    let first = Node::start(&mut Node::command(&network.path("node-1")));
    let second = first.join(Node::command(&network.path("node-2")));
    assert_eq!(first.ready["genesis_hash"], second.ready["genesis_hash"]);

    // Neither has a quorum alone, so any block proves that they found one another.
    second.await_height(2);
    let height = |cookie: &[&str]| {
        run(command(env!("CARGO_BIN_EXE_time-cli")).args(["--rpc", second.rpc()]).args(cookie).arg("getblockcount"))
    };
    let cookie = network.path("node-2/data/rpc.cookie");
    assert!(height(&["--cookie", text(&cookie)]).first_line().parse::<u64>().unwrap() >= 2);
    let stranger = height(&[]);
    assert!(stranger.code == 2 && stranger.err.contains("--cookie"), "{}", stranger.err);

    for (node, signal) in [(second, "-TERM"), (first, "-INT")] {
        let asked = Instant::now();
        node.stop(signal);
        assert!(asked.elapsed() < STOP_MAX, "{signal}: {:?}", asked.elapsed());
    }
}

#[test]
fn a_development_network_stops_within_two_seconds_of_a_signal() {
    let mut dev = Dev::start(&[]);
    dev.event("payment");
    let asked = Instant::now();
    dev.stop("-TERM");
    assert!(asked.elapsed() < STOP_MAX, "{:?}", asked.elapsed());
}
