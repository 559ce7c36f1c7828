//! A shop behind a gateway that sends each call to one of three real nodes, which are seconds apart.

use crate::shop::books::{added_up, next_second};
use crate::shop::net::{ANN, BOB, Net, SHOP, TIME, by};
use crate::shop::proxy::{forward, liar, respond, serve, unknown_method};
use crate::shop::traffic::{Customers, PRICE, Till};
use serde_json::{Value, json};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use timecoin_harness::{Fate, Node, Port, heavy, link, until};

/// Age of a connection from which it is slow. A handshake would not survive the delay.
const HANDSHAKE: Duration = Duration::from_secs(2);

/// Relays connections to `target`, and delays what comes back.
fn slow_line(target: SocketAddr, delay: Duration) -> SocketAddr {
    link(target, move |chunk| {
        Fate::Delayed(if chunk.is_answer && chunk.age >= HANDSHAKE { delay } else { Duration::ZERO })
    })
}

/// A validator, and two nodes that hear it 1.5 and 3 s late.
struct Cluster {
    late: [Node; 2],
    net: Net,
    _ports: [Port; 2],
}

impl Cluster {
    fn start() -> Self {
        let mut net = Net::with_blocks_of(500);
        // The validator announces a closed port, so that the others find no way around their lines.
        let ports = [(); 2].map(|()| Port::reserve());
        let [listen, closed] = ports.each_ref().map(Port::listen);
        net.restart_with(&["--listen", &listen, &format!("--set=network.external={closed}")]);
        let peer = net.call("getnetworkinfo", json!([]))["peer_id"].as_str().unwrap().to_owned();
        let late = [(2, 1_500), (3, 3_000)].map(|(number, lag_ms)| {
            let reserved =
                format!("network.reserved={peer}@{}", slow_line(ports[0].address(), Duration::from_millis(lag_ms)));
            let settings = [
                &reserved,
                "network.reserved_only=true",
                "node.archive=true",
                "rpc.cookie_file=",
                "validator.key_file=",
            ];
            let node = Node::start(net.timed(number).args(settings.map(|setting| format!("--set={setting}"))));
            node.await_height(1);
            node
        });
        until("the last node lags", || net.call("getblockcount", json!([])).as_u64() > Some(late[1].height() + 4));
        Self { late, net, _ports: ports }
    }

    /// Serves a gateway that splits batches. `route` returns the position of a call's node.
    fn gateway(&self, route: impl Fn(&Value) -> usize + Send + Sync + 'static) -> String {
        let [second, third] =
            self.late.each_ref().map(|node| node.rpc().trim_start_matches("http://").parse().unwrap());
        let nodes = [self.net.port.address(), second, third];
        serve(move |stream, head, request| {
            let answer = |call: &Value| {
                let mut answer = forward(nodes[route(call)], head, call)?;
                answer["id"] = call["id"].clone();
                io::Result::Ok(answer)
            };
            match &request {
                Value::Null => respond(stream, 404, &request),
                Value::Array(calls) => respond(stream, 200, &calls.iter().map(answer).collect::<io::Result<_>>()?),
                call => respond(stream, 200, &answer(call)?),
            }
        })
    }
}

/// Regression test: progress passed payments, since the tip came from one node and the list from another.
#[test]
fn no_payment_is_skipped_if_only_the_lists_come_from_a_node_that_lags() {
    let cluster = Cluster::start();
    let net = &cluster.net;
    let mut customers = Customers::new(net);
    until("an epoch, after which progress is due", || cluster.late[1].height() > 11);
    let url = cluster.gateway(move |call| if call["method"] == "getaddresshistory" { 2 } else { 0 });
    customers.buy(3);
    net.await_blocks(2);
    let till = Till::new();
    let _watcher = till.watch(net, &url);
    till.expect(&customers.paid);
}

#[test]
fn an_export_gets_past_a_dead_node_and_fails_at_a_stuck_one() {
    let net = Net::new();
    let txid = net.send(ANN, &net.address(SHOP), "1");
    let stuck = liar(&net, |call, honest| {
        let mut answer = honest();
        if call["method"] == "getaddresshistory" {
            answer["result"]["current"] = json!(false);
        }
        answer
    });
    let stuck = stuck.trim_start_matches("http://").parse().unwrap();
    let requests = AtomicU64::new(0);
    let url = serve(move |stream, head, request| match requests.fetch_add(1, SeqCst) % 3 {
        0 => respond(stream, 200, &forward(stuck, head, &request)?),
        _ => respond(stream, 502, &Value::Null),
    });
    for form in ["", "--csv"] {
        let line = format!("--rpc {url} history {} {form}", net.address(SHOP));
        net.cli(&line).fails_with("is behind the network");
        assert!(net.cli(&format!("{line} --old-chain")).ok().out.contains(&txid));
    }
}

fn sell_behind_random_routes(payments: usize, exports: usize) {
    let _permit = heavy();
    let cluster = Cluster::start();
    let (net, till) = (&cluster.net, Till::new());
    let calls = AtomicU64::new(0);
    let url = cluster.gateway(move |_| (timecoin_testkit::mix(calls.fetch_add(1, SeqCst), 90) % 3) as usize);
    let cli = |line: &str| net.cli(&format!("--json --rpc {url} {line}")).ok().json();
    let history = format!("history {}", net.address(SHOP));
    let mut customers = Customers::new(net);
    let _watcher = till.watch(net, &url);
    let mut last = json!({"until": "2020", "closing_balance": 0});
    let mut close_period = |until: &str| {
        let books = cli(&format!("{history} --since {} {until}", last["until"].as_str().unwrap()));
        assert_eq!(books["opening_balance"], last["closing_balance"]);
        assert_eq!(books["closing_balance"], added_up(&books["opening_balance"], &books["transactions"]));
        last = books;
    };
    for _ in 0..exports {
        added_up(&json!(0), &customers.buy_during(payments / exports, &format!("--rpc {url} {history}")));
        close_period("");
    }
    net.await_empty_pool();
    close_period(&format!("--until {}", next_second()));
    assert_eq!(last["closing_balance"], payments as u64 * PRICE);

    // Each of these needs what a node has only just learned.
    for round in 1..=3 {
        let txid = cli(&format!("{} send {} {round}", by(ANN), net.address(BOB)))["txid"].take();
        cli(&format!("receipt {}", txid.as_str().unwrap()));
    }
    assert_eq!(net.money(&net.address(BOB)), 306 * TIME);
    cluster.late[1].await_blocks(8);
    till.expect(&customers.paid);
}

#[test]
fn each_payment_is_reported_once_and_the_books_add_up() {
    sell_behind_random_routes(120, 4);
}

#[test]
#[ignore = "takes minutes"]
fn each_of_1000_payments_is_reported_once_and_40_exports_add_up() {
    sell_behind_random_routes(1_000, 40);
}

/// Regression test: a node that was too old kept the wallet from asking the next one.
#[test]
fn a_node_that_is_too_old_is_passed_over() {
    let net = Net::new();
    let old = liar(&net, |call, honest| if call["method"] == "sumbalances" { unknown_method() } else { honest() });
    let balance = format!("{} balance --rpc {old}", net.by(ANN));
    net.cli(&balance).fails_with("a gateway hides sumbalances");
    let cookies = format!("--cookie {} ", net.cookie().display()).repeat(2);
    net.cli(&format!("{cookies} {balance},{}", net.url())).ok();
}
