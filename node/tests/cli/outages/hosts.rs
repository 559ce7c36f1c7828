//! Hosts with many cores, a low limit on threads, a slow disk, or a log rotation that sends signals.
#![cfg(target_os = "linux")]

use super::LONG_EPOCH;
use std::net::TcpListener;
use std::process::Command;
use timecoin_harness::{NetworkDirectory, Node, Process, command, compile_library, heavy, poll, run, until};

/// Lets a program see the host that the variable describes (see `host.c`).
fn on_host(network: &NetworkDirectory, mut program: Command, variable: &str, value: impl ToString) -> Command {
    let library = network.path("host.so");
    if !library.exists() {
        compile_library(include_str!("host.c"), &library);
    }
    program.env("LD_PRELOAD", library).env(variable, value.to_string());
    program
}

fn threads(process: &Process) -> usize {
    std::fs::read_dir(format!("/proc/{}/task", process.id())).unwrap().count()
}

/// Regression test: the node had 158 threads and its health check 129, so no container became healthy.
#[test]
fn threads_follow_the_work_and_not_the_host() {
    let network = NetworkDirectory::new(1);
    let node = Node::start(&mut on_host(&network, network.timed("node-1"), "HOST_CORES", 128));
    node.await_blocks(2);
    assert!(threads(&node.process) <= 48, "{}", threads(&node.process));

    // A server that never answers keeps a command alive.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let commands = [
        (env!("CARGO_BIN_EXE_timed"), ["healthcheck", "--timeout=600", "--url", &url], 1),
        (env!("CARGO_BIN_EXE_time-cli"), ["--json", "--rpc", &url, "getblockcount"], 2),
    ];
    for (program, arguments, threads_max) in commands {
        let process = Process::start(on_host(&network, command(program), "HOST_CORES", 128).args(arguments));
        let _connection = silent.accept().unwrap();
        // The HTTP client resolves the address on a short-lived thread, which may still be exiting. A pool would stay.
        poll(|| match threads(&process) {
            count if count <= threads_max => Ok(()),
            count => Err(format!("{program} has {count} threads")),
        });
    }
}

/// Regression test: the programs panicked, or waited for ever.
#[test]
fn a_limit_on_threads_is_named_and_the_lowest_accepted_one_is_enough() {
    let network = NetworkDirectory::new(1);
    let limited = |program, limit: usize| on_host(&network, program, "HOST_THREADS_MAX", limit);
    let mut time_cli = limited(command(env!("CARGO_BIN_EXE_time-cli")), 0);
    run(time_cli.args(["--rpc", "http://127.0.0.1:0", "getblockcount"])).fails_with("raise the limit on threads");

    let node = (0..48).find_map(|limit| {
        let mut process = Process::start(&mut limited(network.timed("node-1"), limit));
        if let Some(line) = process.line() {
            return Some(Node { process, ready: serde_json::from_str(&line).unwrap() });
        }
        assert_eq!(process.wait().code(), Some(1), "{limit}");
        assert!(network.log("node-1").contains("raise the limit on threads"), "{limit}");
        None
    });
    let node = node.expect("48 threads are enough");
    node.await_ready();
    node.await_blocks(2);
    assert!(network.status("node-1", &node).starts_with("This node votes"));
    node.stop("-TERM");
}

/// Regression test: it missed most blocks, and said only that it had its full vote.
#[test]
fn a_validator_with_a_slow_disk_names_its_missed_blocks_and_stays_ready() {
    let _permit = heavy();
    let network = NetworkDirectory::with_epochs(4, LONG_EPOCH);
    let first = Node::start(&mut network.timed("node-1"));
    let _others = ["node-2", "node-3"].map(|name| first.join(network.timed(name)));
    let switch = network.path("slow");
    let slow = first.join(on_host(&network, network.timed("node-4"), "HOST_SLOW_DISK", switch.display()));
    slow.await_health("[+] signing: enabled");
    slow.await_ready();

    std::fs::write(&switch, "").unwrap();
    let cause = "blocks, and their rewards; its disk is slow: saving a vote or block takes";
    assert!(slow.await_health(cause).contains("[-] votes: this validator missed"));
    assert!(network.status("node-4", &slow).contains(cause));
    network.await_log("node-4", cause);
    slow.await_ready();

    std::fs::remove_file(&switch).unwrap();
    until("the end of the warning", || !slow.get("/healthz?verbose").contains(cause));
}

/// Regression test: either signal killed the node without a line.
#[test]
fn user_signals_are_ignored_and_a_stop_names_its_signal() {
    let network = NetworkDirectory::new(1);
    let node = Node::start(&mut network.timed("node-1"));
    for signal in ["USR1", "USR2"] {
        node.process.signal(&format!("-{signal}"));
        network.await_log("node-1", &format!("SIG{signal} is ignored"));
    }
    node.await_blocks(2);
    node.stop("-TERM");
    assert!(network.log("node-1").contains("stopping cause=\"SIGTERM\""));
}
