//! Listening addresses that come late or never, and the status line for systemd.

use std::os::unix::net::UnixDatagram;
use std::process::Command;
use timecoin_harness::{NetworkDirectory, Node, Process, WAIT_TIMEOUT, can_mount, command, has_programs, poll, run};

/// An address that a new network namespace lacks.
const LATE: &str = "10.8.0.2";

/// The socket at which systemd hears from a service.
struct Manager(UnixDatagram);

impl Manager {
    fn of(network: &NetworkDirectory, timed: &mut Command) -> Self {
        let path = network.path("notify");
        let _ = std::fs::remove_file(&path);
        let socket = UnixDatagram::bind(&path).unwrap();
        socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        timed.env("NOTIFY_SOCKET", path);
        Self(socket)
    }

    /// Waits for a message that contains `part`, and returns it.
    #[track_caller]
    fn await_message(&self, part: &str) -> String {
        poll(|| {
            let mut message = [0; 4_096];
            let length = self.0.recv(&mut message).unwrap();
            let message = String::from_utf8_lossy(&message[..length]).into_owned();
            if message.contains(part) { Ok(message) } else { Err(format!("{part:?}; the last is {message:?}")) }
        })
    }
}

fn can_isolate() -> bool {
    has_programs(&["ip", "nsenter"]) && can_mount()
}

/// Starts the validator in a network namespace of its own, and waits until it misses the address of `setting`.
fn start_waiting(network: &NetworkDirectory, setting: &str) -> (Process, Manager) {
    let wrapper = ["unshare", "--net", "sh", "-ec", "ip link set lo up; exec \"$@\"", "sh"];
    let mut timed = network.wrapped(&wrapper, "node-1");
    let manager = Manager::of(network, &mut timed);
    let process = Process::start(timed.args(["--set", setting]));
    assert!(manager.await_message("STATUS=waiting for the address").contains(LATE));
    network.await_log("node-1", "which this machine does not have yet; if it is mistyped, change it with");
    (process, manager)
}

/// Regression test: the node exited with 2, after which systemd does not start it again.
#[test]
fn a_validator_votes_once_its_late_address_is_there() {
    if !can_isolate() {
        return;
    }
    let network = NetworkDirectory::new(1);
    let servers = ["rpc.listen", "rpc.public_listen", "metrics.listen", "web.listen"];
    let peers = ["tcp/0", "udp/0/quic-v1"].map(|transport| format!("network.listen=/ip4/{LATE}/{transport}"));
    for setting in servers.map(|key| format!("{key}={LATE}:0")).into_iter().chain(peers) {
        let (mut process, manager) = start_waiting(&network, &setting);
        manager.await_message("EXTEND_TIMEOUT_USEC=");
        let add = format!("--target {} --net ip address add {LATE}/32 dev lo", process.id());
        run(command("nsenter").args(add.split(' '))).ok();
        manager.await_message("READY=1");
        manager.await_message(", peers 0, voting");
        process.stop("-TERM");
    }
}

#[test]
fn a_node_that_waits_for_an_address_leaves_its_data_alone_and_can_be_stopped() {
    if !can_isolate() {
        return;
    }
    let network = NetworkDirectory::new(1);
    Node::start(&mut network.timed("node-1")).stop("-TERM");
    let changed = || network.path("node-1/data/LOCK").metadata().unwrap().modified().unwrap();
    let before = changed();
    let (mut process, _manager) = start_waiting(&network, &format!("rpc.listen={LATE}:0"));
    process.stop("-TERM");
    assert_eq!(changed(), before);
}

#[test]
fn a_mistyped_address_is_named_in_the_end() {
    if !can_isolate() {
        return;
    }
    let network = NetworkDirectory::new(1);
    let (mut process, manager) = start_waiting(&network, &format!("metrics.listen={LATE}:0"));
    let error = format!("cannot listen on {LATE}:0 for metrics");
    manager.await_message(&format!("STATUS={error}"));
    assert_eq!(process.wait().code(), Some(2));
    let log = network.log("node-1");
    assert!(log.contains(&error) && log.matches("waiting up to").count() == 1, "{log}");
}

#[test]
fn the_status_line_tells_a_follower_from_one_that_is_cut_off() {
    let network = NetworkDirectory::new(1);
    let mut validator = Node::start(&mut network.timed("node-1"));
    let mut timed = network.timed("follower");
    let manager = Manager::of(&network, &mut timed);
    let _follower = validator.join(timed);
    assert!(manager.await_message(", peers 1, following").starts_with("STATUS=block "));
    validator.process.stop("-TERM");
    manager.await_message(", peers 0, not current: ");
}
