//! The servers of `resolv.conf` count in their order.
#![cfg(target_os = "linux")]

use super::seed_lists::{response, seed};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use timecoin_harness::{RUNTIME, Ran, block_on, can_mount, command, run, text};
use tokio::net::UdpSocket;

/// The delay of a server behind a VPN.
const FAR: Duration = Duration::from_millis(100);

/// The behaviour of a DNS server.
#[derive(Clone, Copy)]
enum Server {
    /// Knows the seed, and answers after this time.
    Knows(Duration),
    /// Says at once that the name does not exist.
    Denies,
    Refuses,
    Silent,
}

async fn serve(socket: Arc<UdpSocket>, server: Server, seed: String) {
    let mut buffer = [0; 1_500];
    while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
        let query = &buffer[..length];
        let error = |code: u8| [&query[..2], &[0x85, 0x80 | code], &query[4..]].concat();
        let (delay, answer) = match server {
            Server::Knows(delay) => (delay, response(query, 0x8580, std::slice::from_ref(&seed))),
            Server::Denies => (Duration::ZERO, error(3)),
            Server::Refuses => (Duration::ZERO, error(5)),
            Server::Silent => continue,
        };
        let socket = Arc::clone(&socket);
        tokio::spawn(async move {
            tokio::time::sleep(delay).await;
            socket.send_to(&answer, client).await
        });
    }
}

/// Runs `timed init` with these servers as the system's, once with a list and once with a host name.
fn join_with(servers: [Server; 2]) -> [Ran; 2] {
    let (seed, network) = seed();
    let start = |server| {
        // `resolv.conf` cannot name a port, so each server has a loopback address of its own.
        let ip = Ipv4Addr::new(127, rand::random_range(1..255), rand::random(), rand::random_range(1..255));
        let socket = block_on(UdpSocket::bind((ip, 53))).unwrap();
        RUNTIME.spawn(serve(Arc::new(socket), server, seed.address().to_owned()));
        format!("nameserver {ip}\n")
    };
    let file = network.path("resolv.conf");
    std::fs::write(&file, servers.map(start).concat()).unwrap();
    let script = format!("mount --bind {} /etc/resolv.conf; exec \"$0\" \"$@\"", text(&file));
    let by_name = seed.address().replace("/ip4/127.0.0.1", "/dns4/seed.test");
    [("a", "/dnsaddr/seeds.test"), ("b", &by_name)].map(|(directory, bootstrap)| {
        let mut init = command("unshare");
        init.args(["--mount", "sh", "-ec", &script, env!("CARGO_BIN_EXE_timed"), "init", "--bootstrap", bootstrap]);
        run(init.arg("--dir").arg(network.path(directory)))
    })
}

/// Regression test: both servers were asked at once, and the faster one won.
#[test]
fn a_near_second_server_does_not_overrule_the_first() {
    if !can_mount() {
        return;
    }
    for joined in join_with([Server::Knows(FAR), Server::Denies]) {
        joined.ok();
    }
    for joined in join_with([Server::Denies, Server::Knows(Duration::ZERO)]) {
        joined.fails_with("the DNS lookup of");
    }
}

#[test]
fn the_second_server_answers_for_a_first_that_is_silent_or_refuses() {
    if !can_mount() {
        return;
    }
    for joined in [Server::Silent, Server::Refuses].into_iter().flat_map(|first| join_with([first, Server::Knows(FAR)]))
    {
        joined.ok();
    }
}
