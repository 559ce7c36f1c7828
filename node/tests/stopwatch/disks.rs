//! Disks that hang or are slow.
#![cfg(target_os = "linux")]

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use timecoin_harness::{Dev, NetworkDirectory, Node, Process, command, compile_library, run, text, until};

/// Lets the directory `disk` hang for a program while the network has a file `hang`.
pub fn preload(network: &NetworkDirectory, disk: &Path, timed: &mut Command) {
    compile_library(include_str!("hang.c"), &network.path("hang.so"));
    timed.env("LD_PRELOAD", network.path("hang.so")).env("HANG_DISK", disk).env("HANG_SWITCH", network.path("hang"));
}

/// Starts a validator, and then lets its directory `disk` hang. With `sync_ms`, each sync takes that long instead.
fn start(network: &NetworkDirectory, disk: &Path, sync_ms: Option<&str>) -> Node {
    let mut timed = network.timed("node-1");
    preload(network, disk, &mut timed);
    timed.envs(sync_ms.map(|ms| ("HANG_MS", ms)));
    let node = Node::start(timed.env("TIMED_VALIDATOR__HISTORY_FILE", network.path("votes/history")));
    node.await_ready();
    node.await_blocks(2);
    std::fs::write(network.path("hang"), "").unwrap();
    node
}

/// Lets the directory `disk` of a validator hang, and expects a report about the path `named`.
fn hang(network: &NetworkDirectory, disk: &Path, named: &Path) {
    let node = start(network, disk, None);
    let begin = Instant::now();
    let health = node.await_health(&format!("[!] database: the disk with {} hangs;", text(named)));
    assert!(begin.elapsed() < Duration::from_secs(15), "{:?}", begin.elapsed());
    assert!(health.contains("[!] sync: stuck: its disk hangs"), "{health}");
    assert!(network.status("node-1", &node).starts_with("This node does not vote.\nIt is stuck: its disk hangs"));

    let threads = || std::fs::read_dir(format!("/proc/{}/task", node.process.id())).unwrap().count();
    let before = threads();
    for _ in 0..30 {
        let metrics = node.get("/metrics");
        for line in ["timecoin_health{check=\"database\"} 0\n", "timecoin_ready 0\n", "timecoin_database_bytes{"] {
            assert!(metrics.contains(line), "{line} is missing in {metrics}");
        }
        assert!(node.get("/readyz").starts_with("HTTP/1.0 503 "));
    }
    assert!(threads() < before + 10, "{} threads after {before}", threads());

    // The read of a health check can notice the hang before the monitor, which logs it.
    network.await_log("node-1", "the disk hangs");
    std::fs::remove_file(network.path("hang")).unwrap();
    node.await_ready();
    node.await_blocks(2);
    network.await_log("node-1", "the disk answers again");
    let log = network.log("node-1");
    for line in ["the disk hangs", "the disk answers again"] {
        let found: Vec<&str> = log.lines().filter(|found| found.contains(line)).collect();
        assert!(matches!(found[..], [only] if only.contains(text(named))), "{log}");
    }
}

/// Returns a network whose only validator has its vote history in the directory `votes`.
fn network() -> NetworkDirectory {
    let network = NetworkDirectory::new(1);
    std::fs::create_dir(network.path("votes")).unwrap();
    std::fs::rename(network.path("node-1/validator.key.history"), network.path("votes/history")).unwrap();
    network
}

/// Regression test: 40 blocks behind, the node said that it was level with the network.
#[test]
fn a_hung_data_directory_is_named_within_15_s() {
    let network = network();
    let data = network.path("node-1/data");
    hang(&network, &data, &data);
}

#[test]
fn a_hung_vote_history_is_named_within_15_s() {
    let network = network();
    hang(&network, &network.path("votes"), &network.path("votes/history"));
}

/// Regression test: the node's timer began after the admission, so `send --wait 3` took 32 s.
#[test]
fn a_time_limit_covers_a_payment_to_a_hung_or_stopped_node() {
    let network = network();
    let node = start(&network, &network.path("votes"), None);
    let send = |seconds_max: u64| {
        let mut cli = command(env!("CARGO_BIN_EXE_time-cli"));
        cli.args(["--rpc", node.rpc(), "--cookie=node-1/data/rpc.cookie", "--mnemonic-file=mnemonic.txt"]);
        cli.args(["--state-dir=state", "send", "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3", "5", "--wait=3"]);
        let begin = Instant::now();
        let ran = run(cli.current_dir(network.path("")));
        assert!(begin.elapsed().as_secs() < seconds_max, "{:?}: {}", begin.elapsed(), ran.err);
        ran
    };
    send(8).fails_with("the node did not finish in time");
    node.await_health("its disk hangs");
    send(8).fails_with("waiting: this node is stuck: its disk hangs");
    node.process.signal("-STOP");
    send(10).fails_with("no node answers");
    node.process.signal("-CONT");
    std::fs::remove_file(network.path("hang")).unwrap();
    node.await_ready();
    assert!(send(8).ok().out.contains("earlier try"));
}

/// Regression test: the time for which the process had not run counted against the probe of the disk.
#[test]
fn a_node_without_processor_time_does_not_blame_its_disk() {
    let network = network();
    // The sync spans the stop, and ends two seconds after it.
    let node = start(&network, &network.path("votes"), Some("11000"));
    let descriptors = || std::fs::read_dir(format!("/proc/{}/fd", node.process.id())).unwrap().flatten();
    let is_probe = |file: std::path::PathBuf| file.starts_with(network.path("votes")) && !file.ends_with("history");
    let is_probing = || descriptors().any(|descriptor| descriptor.path().read_link().is_ok_and(is_probe));
    until("a probe", is_probing);
    node.process.signal("-STOP");
    std::fs::remove_file(network.path("hang")).unwrap();
    std::thread::sleep(Duration::from_secs(9));
    node.process.signal("-CONT");
    until("the end of the probe", || !is_probing());
    node.await_blocks(2);
    assert!(!network.log("node-1").contains("hangs"));
}

/// Regression test: a stop had two seconds, so an idle node exited with 1.
#[test]
fn a_stop_with_syncs_of_300_ms_is_clean_and_names_the_disk() {
    let network = network();
    start(&network, &network.path(""), Some("300")).stop("-TERM");
    let log = network.log("node-1");
    assert!(log.contains("the stop waits for the disk"), "{log}");
}

#[test]
fn a_stop_on_a_hung_disk_gives_up_before_a_service_manager_does() {
    let network = network();
    let mut node = start(&network, &network.path(""), None);
    let begin = Instant::now();
    node.process.signal("-TERM");
    assert_eq!(node.process.wait().code(), Some(1));
    assert!((25..30).contains(&begin.elapsed().as_secs()), "{:?}", begin.elapsed());
    let log = network.log("node-1");
    assert!(log.contains("the stop waits for the disk") && log.contains("did not stop cleanly within 25 s"), "{log}");
}

#[test]
fn a_second_signal_ends_a_stop_that_waits_and_frees_the_directory() {
    let network = network();
    let mut node = start(&network, &network.path(""), None);
    node.process.signal("-TERM");
    network.await_log("node-1", "the stop waits for the disk");
    let mut again = Node::command(&network.path("node-1"));
    again.env("TIMED_VALIDATOR__HISTORY_FILE", network.path("votes/history"));
    run(&mut again).fails_with("wait until it has ended");
    assert_eq!(node.process.insist("-INT").code(), Some(1));
    assert!(!network.log("node-1").contains("within 25 s"));
    Node::start(&mut again).await_blocks(1);
}

/// Regression test: only SIGKILL ended it.
#[test]
fn a_development_network_hears_signals_while_it_waits_for_its_first_sync() {
    let network = network();
    let home = network.path("dev");
    let mut timed = command(env!("CARGO_BIN_EXE_timed"));
    preload(&network, &home, timed.env("HANG_MS", "600000"));
    std::fs::write(network.path("hang"), "").unwrap();
    let mut dev = Dev(Process::start(timed.args(["--json", "dev", "--data-dir", text(&home)]).args(Dev::ANY_PORTS)));
    until("its directory", || home.exists());
    dev.0.signal("-INT");
    assert_eq!(dev.event("stopping")["waits_for"], "the disk, to prepare the network");
    assert_eq!(dev.0.insist("-INT").code(), Some(1));
}

/// Starts a development network in the directory `temporary`, whose syncs take `sync_ms` while there is a file `hang`.
fn temporary_dev(network: &NetworkDirectory, sync_ms: &str) -> Dev {
    let temporary = network.path("temporary");
    std::fs::create_dir(&temporary).unwrap();
    let mut timed = command(env!("CARGO_BIN_EXE_timed"));
    preload(network, &temporary, timed.env("HANG_MS", sync_ms).env("TMPDIR", &temporary));
    timed.stderr(std::fs::File::create(network.path("errors")).unwrap());
    Dev(Process::start(timed.args(["--json", "dev"]).args(Dev::ANY_PORTS)))
}

#[track_caller]
fn assert_no_error_and_no_file(network: &NetworkDirectory) {
    let errors = std::fs::read_to_string(network.path("errors")).unwrap();
    assert!(!errors.contains("ERROR"), "{errors}");
    assert_eq!(network.path("temporary").read_dir().unwrap().count(), 0);
}

/// Regression test: `timeout` signals a process and then its group, which aborted the stop.
#[test]
fn a_doubled_signal_is_one_clean_stop() {
    let network = network();
    let mut dev = temporary_dev(&network, "50");
    dev.event("payment");
    // The slow disk makes the stop outlast both signals. They differ, since the kernel may merge equal ones.
    std::fs::write(network.path("hang"), "").unwrap();
    dev.0.signal("-TERM");
    dev.stop("-INT");
    assert_no_error_and_no_file(&network);
}

/// Regression test: the nodes that had started wrote their deleted vote histories again.
#[test]
fn a_signal_during_the_start_of_a_development_network_is_a_clean_stop() {
    let network = network();
    std::fs::write(network.path("hang"), "").unwrap();
    let dev = temporary_dev(&network, "10");
    let homes = || network.path("temporary").read_dir().unwrap().flatten();
    until("the third node", || homes().any(|home| home.path().join("node-3/data").exists()));
    dev.stop("-TERM");
    assert_no_error_and_no_file(&network);
}

#[test]
fn a_second_signal_leaves_no_files_of_a_development_network() {
    let network = network();
    let mut dev = temporary_dev(&network, "1000");
    dev.event("payment");
    std::fs::write(network.path("hang"), "").unwrap();
    assert_eq!(dev.0.insist("-INT").code(), Some(1));
    assert_eq!(network.path("temporary").read_dir().unwrap().count(), 0);
}
