//! On a healthy disk, nodes stop within two seconds of a signal.

use std::time::{Duration, Instant};
use timecoin_harness::{Dev, NetworkDirectory, Node, Process, command, run, text};

/// Two seconds, and time to send the signal and to end the process.
const STOP_MAX: Duration = Duration::from_secs(3);

#[test]
fn two_processes_agree_on_blocks_and_stop_within_two_seconds_of_a_signal() {
    let network = NetworkDirectory::new(2);
    let timed = |name| Node::command(&network.path(name));
    let first = Node::start(&mut timed("node-1"));
    let second = Node::start(timed("node-2").args(["--bootstrap", first.address()]));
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
    let mut timed = command(env!("CARGO_BIN_EXE_timed"));
    let mut dev = Dev(Process::start(timed.args(["--json", "dev"]).args(Dev::ANY_PORTS)));
    dev.event("payment");
    let asked = Instant::now();
    dev.stop("-TERM");
    assert!(asked.elapsed() < STOP_MAX, "{:?}", asked.elapsed());
}
