//! Nodes join, survive their surroundings, and say what is wrong.
#![cfg(unix)]

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::Instant;
use timecoin_harness::http::fetch;
use timecoin_harness::{
    EPOCH_BLOCKS, NetworkDirectory, Node, Port, Process, command, let_children_hang_up, run, skip, until,
};

const TIMED: &str = env!("CARGO_BIN_EXE_timed");

/// A node restarts in its process after fetching a snapshot, and its QUIC port was still bound.
fn join_over_quic(validators: u8, epochs: u64, starts: usize) {
    let network = NetworkDirectory::new(validators);
    let first = Node::start(&mut network.timed("node-1"));
    let _others: Vec<_> = (2..=validators).map(|number| first.join(network.timed(&format!("node-{number}")))).collect();
    (0..epochs).for_each(|_| first.await_blocks(EPOCH_BLOCKS));
    for start in 1..=starts {
        let (name, begin) = (format!("late-{start}"), Instant::now());
        let late = first.join(network.timed(&name));
        until("a ready node", || {
            assert!(!network.log(&name).contains("\"error\""), "{}", network.log(&name));
            late.get("/readyz").contains(" 200 ") && late.metric("timecoin_epoch") > 6
        });
        println!("start {start}: ready after {:?}", begin.elapsed());
        // It keeps the blocks that it may have fetched while it waited for an offer.
        let lacks =
            |height| fetch(&late.ready["web"], &format!("GET /block/{height} HTTP/1.0")).contains("Others may have");
        assert!((1..=late.height()).any(lacks), "no snapshot was used: {}", network.log(&name));
        late.stop("-TERM");
    }
}

#[test]
fn new_nodes_join_by_snapshot_over_quic_at_their_first_start() {
    join_over_quic(3, 14, 3);
}

#[test]
#[ignore = "takes minutes"]
fn fifty_new_nodes_join_a_network_of_a_hundred_epochs() {
    join_over_quic(4, 100, 50);
}

/// Returns a stream that blocks like a paused terminal, and its other end.
fn blocked_stream() -> (OwnedFd, UnixStream) {
    let (mut stream, other_end) = UnixStream::pair().unwrap();
    stream.set_nonblocking(true).unwrap();
    while stream.write(b"\n").is_ok() {}
    stream.set_nonblocking(false).unwrap();
    (stream.into(), other_end)
}

#[test]
fn a_validator_votes_and_stops_while_its_log_is_blocked_or_closed() {
    let network = NetworkDirectory::new(1);
    for closes in [false, true] {
        let (log, terminal) = blocked_stream();
        let node = Node::start(network.timed("node-1").stderr(log));
        node.await_blocks(2 * EPOCH_BLOCKS);
        if closes {
            drop(terminal);
            node.await_blocks(2 * EPOCH_BLOCKS);
            until("dropped lines", || node.metric("timecoin_log_lines_dropped_total") > 0);
        }
        node.stop("-TERM");
    }
}

#[test]
fn a_failed_start_ends_although_its_error_cannot_be_written() {
    let (network, (log, _terminal)) = (NetworkDirectory::new(1), blocked_stream());
    let mut process = Process::start(network.timed("node-1").arg("--genesis=missing").stderr(log));
    assert_eq!(process.wait().code(), Some(2));
}

#[cfg(target_os = "linux")]
#[test]
fn a_node_runs_with_its_output_on_a_full_disk() {
    let network = NetworkDirectory::new(1);
    let process = Process::start(&mut network.wrapped(&["sh", "-c", r#"exec "$0" "$@" >/dev/full"#], "node-1"));
    network.await_log("node-1", "epoch=2");
    Node { process, ready: serde_json::Value::Null }.stop("-TERM");
}

#[test]
fn a_hangup_stops_a_node_cleanly_unless_it_runs_under_nohup() {
    let_children_hang_up();
    let network = NetworkDirectory::new(1);
    Node::start(&mut network.timed("node-1")).stop("-HUP");
    assert!(!network.path("node-1/data/rpc.cookie").exists());

    let node = Node::start(&mut network.wrapped(&["nohup"], "node-1"));
    node.process.signal("-HUP");
    node.await_blocks(EPOCH_BLOCKS);
    node.stop("-TERM");
}

#[test]
fn version_log_and_rpc_name_the_same_commit() {
    let version = run(command(TIMED).arg("--version")).out;
    let commit = version.strip_prefix(concat!("timed ", env!("CARGO_PKG_VERSION"), "\ncommit ")).unwrap().trim();
    let network = NetworkDirectory::new(1);
    let node = Node::start(network.timed("node-1").arg("--set=rpc.cookie_file="));
    network.await_log("node-1", &format!("commit=\"{commit}\""));
    let ask = ["--json", "--rpc", node.rpc(), "getnetworkinfo"];
    assert_eq!(run(command(env!("CARGO_BIN_EXE_time-cli")).args(ask)).json()["commit"], commit);
}

#[test]
fn ipv4_and_ipv6_share_a_port() {
    if TcpListener::bind("[::1]:0").is_err() {
        return skip("needs the IPv6 loopback address, ::1");
    }
    let (network, reserved) = (NetworkDirectory::new(1), Port::reserve());
    let port = reserved.address().port();
    let listen = ["ip4/0.0.0.0", "ip6/::"].map(|ip| format!("--listen=/{ip}/tcp/{port},/{ip}/udp/{port}/quic-v1"));
    let node = Node::start(network.timed("node-1").args(listen));
    assert!(TcpStream::connect(("127.0.0.1", port)).is_ok() && TcpStream::connect(("::1", port)).is_ok());
    node.stop("-TERM");
}

#[test]
fn the_default_form_of_listen_includes_ipv6_unless_that_is_taken() {
    if TcpListener::bind("[::1]:0").is_err() {
        return skip("needs the IPv6 loopback address, ::1");
    }
    let network = NetworkDirectory::new(1);
    let listen = |port| format!("--listen=/ip4/0.0.0.0/tcp/{port},/ip4/0.0.0.0/udp/{port}/quic-v1");
    let reserved = Port::reserve();
    let port = reserved.address().port();
    let node = Node::start(network.timed("node-1").arg(listen(port)));
    assert!(TcpStream::connect(("::1", port)).is_ok());
    node.stop("-TERM");

    let _other_program = TcpListener::bind(("::1", port)).unwrap();
    let node = Node::start(network.timed("node-1").arg(listen(port)));
    assert!(TcpStream::connect(("127.0.0.1", port)).is_ok());
    node.stop("-TERM");
}

#[test]
fn addresses_that_lead_to_no_other_node_are_explained() {
    let (network, reserved) = (NetworkDirectory::new(1), Port::reserve());
    let own = format!("--bootstrap={}/p2p/{}", reserved.listen(), libp2p::PeerId::random());
    let flags = ["--listen", &reserved.listen(), &own, "--external=/ip4/0.0.0.0/tcp/24100"];
    let node = Node::start(network.timed("node-1").args(flags));
    network.await_log("node-1", "network.external is ignored");
    network.await_log("node-1", "this node itself listens there");
    node.stop("-TERM");

    let node = Node::start(network.timed("node-1").arg(format!("--external={}", reserved.address())));
    assert!(!network.log("node-1").contains("network.external is ignored"));
    node.stop("-TERM");
}

#[test]
fn the_log_follows_the_quorum_and_watched_validators() {
    let network = NetworkDirectory::new(2);
    let key = timecoin_common::files::read_key(&network.path("node-2/validator.key")).unwrap().public();
    let first = Node::start(network.timed("node-1").env("TIMED_METRICS__WATCH", format!("berlin={key}")));
    let second = first.join(network.timed("node-2"));
    network.await_log("node-1", "watched validator is voting name=\"berlin\"");
    second.stop("-TERM");
    for line in ["quorum lost", "heard=\"50 %\" missing=\"berlin\"", "watched validator is offline"] {
        network.await_log("node-1", line);
    }
    let _second = first.join(network.timed("node-2"));
    network.await_log("node-1", "quorum restored");
}

#[test]
#[ignore = "takes a minute"]
fn the_log_has_a_summary_each_minute() {
    let network = NetworkDirectory::new(1);
    let _node = Node::start(&mut network.timed("node-1"));
    network.await_log("node-1", "peers=0 heard=\"100 %\" payments=0");
}

#[test]
fn a_node_with_a_copied_key_says_that_its_peer_id_is_in_use() {
    let network = NetworkDirectory::new(1);
    let validator = Node::start(&mut network.timed("node-1"));
    let follower = |name| {
        let mut timed = network.timed(name);
        timed.arg("--set=node.archive=true");
        validator.join(timed)
    };
    let original = follower("original");
    network.await_log("original", "quorum reached");
    std::fs::create_dir(network.path("copy")).unwrap();
    std::fs::copy(network.path("original/node.key"), network.path("copy/node.key")).unwrap();
    let copy = follower("copy");
    network.await_log("copy", "seems to be in use by another node");
    assert!(copy.get("/healthz?verbose").contains("identity: the peer id"));
    assert!(!original.get("/healthz?verbose").contains("identity"));

    assert!(copy.get("/healthz?verbose").contains("delete the copy and restart"));
    copy.stop("-TERM");
    std::fs::remove_file(network.path("copy/node.key")).unwrap();
    let copy = follower("copy");
    network.await_log("copy", "quorum reached");
    copy.await_blocks(2 * EPOCH_BLOCKS);
    assert!(!copy.get("/healthz?verbose").contains("identity"));
}
