//! A low limit on open files.

use base64::prelude::{BASE64_STANDARD, Engine};
use std::io::Read;
use std::net::TcpStream;
use timecoin_harness::socket::Socket;
use timecoin_harness::{NetworkDirectory, Node, WAIT_TIMEOUT, block_on, until};

/// Regression test: the explorer took all descriptors.
#[test]
fn idle_visitors_of_the_explorer_leave_room_for_the_operator() {
    timecoin_core::platform::allow_many_files();
    let network = NetworkDirectory::new(1);
    let node = Node::start(&mut network.wrapped(&["sh", "-c", "ulimit -n 1024; exec \"$0\" \"$@\""], "node-1"));
    node.await_ready();
    let explorer = node.ready["web"].as_str().unwrap().split('/').nth(2).unwrap();
    let visitors: Vec<_> = (0..1_044).map(|_| TcpStream::connect(explorer).unwrap()).collect();
    let mut last = visitors.last().unwrap();
    last.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    last.read_to_end(&mut Vec::new()).expect("the node closes the last connection");
    assert!(node.get("/readyz").starts_with("HTTP/1.0 "));
    assert!(network.status("node-1", &node).contains("This node votes"));
}

/// Regression test: the probes were closed too, without a line in the log.
#[test]
fn clients_with_the_password_leave_room_for_probes_and_peers() {
    timecoin_core::platform::allow_many_files();
    let network = NetworkDirectory::new(1);
    let mut timed = network.wrapped(&["sh", "-c", "ulimit -n 1024; exec \"$0\" \"$@\""], "node-1");
    // A connection over QUIC needs no descriptor.
    let node = Node::start(timed.env("TIMED_NETWORK__LISTEN", "/ip4/127.0.0.1/tcp/0"));
    node.await_ready();
    let cookie = std::fs::read_to_string(network.path("node-1/data/rpc.cookie")).unwrap();
    let password = format!("Authorization: Basic {}", BASE64_STANDARD.encode(cookie.trim()));
    let rpc = node.rpc().trim_start_matches("http://").parse().unwrap();
    let mut clients = Vec::new();
    let refusal = loop {
        match block_on(Socket::open(rpc, &[&password])) {
            Ok(client) => clients.push(client),
            Err(head) => break head,
        }
    };
    assert!(refusal.starts_with("HTTP/1.1 429 ") && clients.len() > 700, "{}: {refusal}", clients.len());
    // Clients that do not hang up must not cost later ones their answer.
    for mut client in (0..20).map(|_| TcpStream::connect(rpc).unwrap()).collect::<Vec<_>>() {
        let mut answer = String::new();
        client.read_to_string(&mut answer).unwrap();
        assert!(answer.contains("limit on open files"), "{answer}");
    }
    network.await_log("node-1", "the limit on open files is nearly reached; raise it with `LimitNOFILE`");

    for path in ["/livez", "/readyz", "/metrics"] {
        assert!(node.get(path).starts_with("HTTP/1.0 200 "), "{path}");
    }
    node.join(network.timed("follower")).await_blocks(2);
    drop(clients);
    until("room for a client", || block_on(Socket::open(rpc, &[&password])).is_ok());
}
