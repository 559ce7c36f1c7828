//! `testnet` stops on request at any moment, and its nodes always exit with it.
#![cfg(unix)]

use crate::support::{TESTNET, all_gone, processes_in, timed};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha12Rng;
use std::path::Path;
use std::time::Duration;
use timecoin_harness::{Process, command, let_children_hang_up, until};

/// Starts `testnet up`. Once it has created its directory, it is listening for signals.
fn up(directory: &Path, nodes: &str) -> Process {
    let mut command = command(TESTNET);
    command.args(["up", "--nodes", nodes, "--block-time", "200", "--dir"]).arg(directory);
    let up = Process::start(command.arg("--timed").arg(timed()).stderr(std::process::Stdio::null()));
    until("the directory", || directory.exists());
    up
}

fn ready(up: &mut Process) {
    while !up.line().expect("up ended by itself").contains("Ctrl-C") {}
}

/// Regression test: a signal that arrived between two waits was lost, and `testnet` kept running.
#[test]
fn up_ends_well_at_whatever_moment_it_is_asked_to() {
    let home = tempfile::tempdir().unwrap();
    let mut rng = ChaCha12Rng::seed_from_u64(1);
    for round in 0..6 {
        let directory = home.path().join(round.to_string());
        let mut up = up(&directory, "2");
        let pause = Duration::from_millis(rng.random_range(0..1_200));
        std::thread::sleep(pause);
        up.signal("-TERM");
        assert_eq!(up.wait().code(), Some(0), "asked after {pause:?}");
        all_gone(&directory);
    }
}

#[test]
fn up_ends_well_on_a_hangup_or_other_signal_right_after_its_last_line() {
    let_children_hang_up();
    let home = tempfile::tempdir().unwrap();
    for (round, signal) in ["-TERM", "-INT", "-HUP"].into_iter().enumerate() {
        let directory = home.path().join(round.to_string());
        let mut up = up(&directory, "1");
        ready(&mut up);
        up.stop(signal);
        all_gone(&directory);
    }
}

/// Nodes run in their own process group, and `kill -9` leaves no time to stop them. They exit
/// because their standard input closes.
#[test]
fn nodes_end_with_a_testnet_that_is_killed() {
    let home = tempfile::tempdir().unwrap();
    let directory = home.path().join("network");
    let mut up = up(&directory, "2");
    ready(&mut up);
    assert_eq!(processes_in(&directory).len(), 3, "testnet itself and two nodes");
    up.kill();
    all_gone(&directory);
}
