//! Tests `timed faucet` with a program, a browser and a repeated claim.
#![cfg(unix)]

use crate::support::{TESTNET, timed};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;
use timecoin_harness::socket::body;
use timecoin_harness::{Fate, NetworkDirectory, Node, Process, block_on, command, http, link, output};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::UNITS_PER_TIME;

const FIRST: &str = "dtime1qr8fs9lhha2wensjh2fs6shayhssfm70kc9c8vla";

/// Sends one request, and returns the status and the body of the answer.
fn request(host: &str, request: &str, headers: &str, body: &str) -> (u16, String) {
    let length = body.len();
    let head = format!("{request} HTTP/1.0\r\nHost: {host}\r\n{headers}Content-Length: {length}\r\n\r\n");
    let answer = http::ask(host, &format!("{head}{body}")).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

struct Faucet {
    process: Process,
    host: String,
    refill: String,
}

impl Faucet {
    fn start(rpc: &str, mnemonic: &Path, more: &[&str]) -> Self {
        let mut command = command(timed());
        command.args(["faucet", "--listen", "127.0.0.1:0", "--proxy", "127.0.0.1", "--rpc", rpc, "--mnemonic-file"]);
        command.stderr(std::fs::File::create(mnemonic.with_extension("log")).unwrap());
        let mut process = Process::start(command.arg(mnemonic).args(more));
        let mut field = |name: &str| process.line().unwrap().strip_prefix(name).unwrap().trim().to_owned();
        let host = field("faucet http://");
        let refill = field("refill");
        Self { process, host, refill }
    }

    /// Requests money for a client IP address, as forwarded by a proxy.
    fn ask(&self, address: &str, ip: &str) -> (u16, String) {
        request(&self.host, "POST /", &format!("X-Forwarded-For: {ip}\r\n"), &format!("address={address}"))
    }
}

fn start_node() -> (NetworkDirectory, Node, SocketAddr) {
    let network = NetworkDirectory::with_blocks(1, 1_000, 600);
    let node = Node::start(network.timed("node-1").arg("--set=rpc.cookie_file="));
    node.await_ready();
    let server = node.rpc().trim_start_matches("http://").trim_end_matches('/').parse().unwrap();
    (network, node, server)
}

fn balance(server: SocketAddr, address: &str) -> u64 {
    block_on(http::post(server, &body("getbalance", json!([address])))).json()["result"]["final"].as_u64().unwrap()
}

/// Lets numbered visitors ask at once. Returns the address of each, and the answer.
fn crowd(host: &str, numbers: impl Iterator<Item = u8>) -> Vec<(String, String)> {
    let visit = |number: u8| {
        let address = address_text(&Owner([number; 20]), NetworkKind::Devnet);
        let from = format!("X-Forwarded-For: 192.0.2.{number}\r\n");
        let (_, answer) = request(host, "POST /", &from, &format!("address={address}"));
        (address, answer)
    };
    std::thread::scope(|scope| {
        let visitors: Vec<_> = numbers.map(|number| scope.spawn(move || visit(number))).collect();
        visitors.into_iter().map(|visitor| visitor.join().unwrap()).collect()
    })
}

/// Regression test: each visitor waited for the payments of all before, and was refused after 20 s.
#[test]
fn visitors_who_wait_share_a_payment_as_far_as_the_money_goes() {
    let (network, node, server) = start_node();
    let mnemonic = network.path("mnemonic.txt");
    // The faucet gives away the money of ten equal accounts, which does for 39 visitors after the fees.
    let units = balance(server, &Faucet::start(node.rpc(), &mnemonic, &[]).refill) / 4;
    let faucet = Faucet::start(node.rpc(), &mnemonic, &["--amount", &(units / UNITS_PER_TIME).to_string()]);
    let visits = crowd(&faucet.host, 1..=60);
    for (address, answer) in &visits {
        assert_eq!(
            balance(server, address),
            if answer.contains("the faucet is empty") { 0 } else { units },
            "{answer}"
        );
    }
    let txids: Vec<&str> = visits.iter().filter_map(|(_, answer)| Some(answer.split_once(": payment ")?.1)).collect();
    assert_eq!(txids.len(), 39);
    assert!(BTreeSet::from_iter(&txids).len() < txids.len());
}

/// Forwards connections to a node. From the first payment on, its answers are lost until `is_cut` is cleared.
fn failing_line(server: SocketAddr, is_cut: Arc<AtomicBool>) -> SocketAddr {
    let first_payment = Once::new();
    link(server, move |chunk| {
        if String::from_utf8_lossy(chunk.bytes).contains("\"method\":\"send") {
            first_payment.call_once(|| is_cut.store(true, Ordering::SeqCst));
        }
        if chunk.is_answer && is_cut.load(Ordering::SeqCst) { Fate::HangUp } else { Fate::Delayed(Duration::ZERO) }
    })
}

#[test]
fn a_visitor_whose_payment_had_an_unknown_outcome_asks_again_beside_others_and_is_paid_once() {
    let (network, _node, server) = start_node();
    let is_cut = Arc::new(AtomicBool::new(false));
    let line = failing_line(server, Arc::clone(&is_cut));
    let faucet = Faucet::start(&format!("http://{line}"), &network.path("mnemonic.txt"), &["--amount", "1"]);
    let (address, answer) = crowd(&faucet.host, 10..=10).remove(0);
    assert!(answer.contains("try again later"), "{answer}");
    assert_eq!(balance(server, &address), UNITS_PER_TIME);
    is_cut.store(false, Ordering::SeqCst);
    for (address, answer) in crowd(&faucet.host, 1..=20) {
        assert!(answer.contains("sent to") && balance(server, &address) == UNITS_PER_TIME, "{answer}");
    }
}

#[test]
fn a_faucet_pays_everybody_once() {
    let home = tempfile::tempdir().unwrap();
    let directory = home.path().join("network");
    let mut up = command(TESTNET);
    up.args(["up", "--nodes", "1", "--block-time", "200", "--dir"]).arg(&directory).arg("--timed").arg(timed());
    let mut up = Process::start(&mut up);
    while !up.line().expect("up ended by itself").contains("Ctrl-C") {}
    let endpoints = std::fs::read_to_string(directory.join("endpoints.json")).unwrap();
    let endpoints: Value = serde_json::from_str(&endpoints).unwrap();
    let rpc = endpoints["nodes"][0]["rpc"].as_str().unwrap();
    let accounts: Vec<&str> =
        endpoints["accounts"].as_array().unwrap().iter().map(|account| account["address"].as_str().unwrap()).collect();

    let mnemonic = directory.join("mnemonic.txt");
    let mut faucet = Faucet::start(rpc, &mnemonic, &["--amount", "2.5"]);
    assert_eq!(faucet.refill, accounts[0]);
    let (status, page) = request(&faucet.host, "GET /", "", "");
    assert!(status == 200 && page.contains("<form") && page.contains("2.50000000 TIME"), "{page}");

    let (status, answer) = faucet.ask(FIRST, "192.0.2.1");
    assert!(status == 200 && answer.contains(&format!("2.50000000 TIME sent to {FIRST}")), "{answer}");
    assert!(std::fs::read_to_string(mnemonic.with_extension("log")).unwrap().contains(&answer));
    let (status, answer) = faucet.ask(FIRST, "192.0.2.2");
    assert!(status == 429 && answer.contains("this address was paid already"), "{answer}");
    let (status, answer) = faucet.ask(accounts[1], "192.0.2.1");
    assert!(status == 429 && answer.contains("a request from your IP address was paid already"), "{answer}");
    // This spends the previous payment's change at once.
    assert_eq!(faucet.ask(accounts[1], "192.0.2.2").0, 200);
    let (status, answer) = faucet.ask("ttime1oops", "192.0.2.3");
    assert!(status == 400 && answer.contains("not a valid address"), "{answer}");
    assert_eq!(faucet.ask(&"x".repeat(2_000), "192.0.2.3").0, 413);
    let browser = "Accept: text/html,*/*\r\nX-Forwarded-For: 192.0.2.3\r\n";
    let (status, page) = request(&faucet.host, "POST /", browser, &format!("address={}", accounts[2]));
    assert!(status == 200 && page.contains("<form") && page.contains("sent to"), "{page}");
    for (account, visitor, status) in [(3, "192.0.2.4:1", 200), (4, "[2001:db8::1]:1", 200), (5, "192.0.2.4:2", 429)] {
        assert_eq!(faucet.ask(accounts[account], visitor).0, status, "{visitor}");
    }
    faucet.process.kill();

    let mut greedy = Faucet::start(rpc, &mnemonic, &["--amount", "100000000"]);
    assert_eq!([greedy.ask(FIRST, "192.0.2.9").0, greedy.ask(accounts[5], "192.0.2.1").0], [429; 2]);
    for _ in 0..2 {
        let (status, answer) = greedy.ask(accounts[5], "192.0.2.9");
        assert!(status == 503 && answer.contains("the faucet is empty"), "a failed payment counts as none: {answer}");
    }
    let (_, page) = request(&greedy.host, "GET /", "", "");
    assert!(page.contains("The faucet is empty") && page.contains(accounts[0]) && !page.contains("<form"), "{page}");
    greedy.process.stop("-TERM");

    // This is the first format of the file. Only the second claim is recent.
    let claims = directory.join("mnemonic.txt.claims");
    let stored = [("192.0.2.1", 1_700_000_000), ("192.0.2.2", u64::MAX)].map(|(ip, date)| json!([{"line": ip}, date]));
    std::fs::write(&claims, json!({"genesis": endpoints["genesis_hash"], "claims": stored}).to_string()).unwrap();
    let later = Faucet::start(rpc, &mnemonic, &["--amount", "10"]);
    assert_eq!(later.ask(FIRST, "192.0.2.2").0, 429);
    assert!(later.ask(FIRST, "192.0.2.1").1.starts_with("10.00000000 TIME sent"));
    drop(later);
    std::fs::write(&claims, "{").unwrap();
    let damaged = output(command(timed()).args([
        "faucet",
        "--listen=127.0.0.1:0",
        "--rpc",
        rpc,
        "--mnemonic-file",
        mnemonic.to_str().unwrap(),
    ]));
    assert!(String::from_utf8_lossy(&damaged.stderr).contains("Move the file away"));
    std::fs::remove_file(&claims).unwrap();
    assert_eq!(Faucet::start(rpc, &mnemonic, &[]).ask(FIRST, "192.0.2.2").0, 200);

    let missing = output(command(timed()).args(["faucet", "--mnemonic-file", "/nonexistent"]));
    assert_eq!(missing.status.code(), Some(2), "{}", String::from_utf8_lossy(&missing.stderr));
}
