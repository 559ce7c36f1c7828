//! Strangers do not delay other peers. Only Linux has all of 127.0.0.0/8 as source addresses.
#![cfg(target_os = "linux")]

use std::time::{Duration, Instant};
use timecoin_harness::{NetworkDirectory, Node, Port, block_on};

/// Regression test: idle connections from one address locked out all other peers.
#[test]
fn connections_that_never_speak_keep_nobody_out_n_19() {
    let (network, port) = (NetworkDirectory::new(1), Port::reserve());
    let node = Node::start(network.timed("node-1").args(["--listen", &port.listen()]));
    let connect = |host| {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 9, host], 0).into()).unwrap();
        block_on(socket.connect(port.address())).unwrap()
    };
    let _silent: Vec<_> = (0..200).map(connect).collect();
    let newcomer = node.join(network.timed("newcomer"));
    let started = Instant::now();
    newcomer.await_height(1);
    assert!(started.elapsed() < Duration::from_secs(4), "before the silent ones are given up");
}
