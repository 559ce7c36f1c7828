//! A node's "no" is true, or says that the node cannot know (`SPEC.md` P-10). Most networks here make no block
//! during the test, so that no block can hide a fault.
#![cfg(unix)]

use serde_json::{Value, json};
use std::net::SocketAddr;
use timecoin_harness::socket::{Socket, body};
use timecoin_harness::{NetworkDirectory, Node, Ran, block_on, command, http, poll, run, until};
use timecoin_protocol::amount::UNITS_PER_TIME;

pub const SHOP: &str = "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3";
const NO_BLOCK_MS: u64 = 600_000;

pub fn start(network: &NetworkDirectory, name: &str, peers: &[&Node], settings: &[&str]) -> Node {
    let mut timed = network.timed(name);
    timed.args(peers.iter().flat_map(|peer| ["--bootstrap", peer.address()]));
    let settings = ["rpc.cookie_file=", "rpc.unsafe_methods=true"].iter().chain(settings);
    Node::start(timed.args(settings.flat_map(|setting| ["--set", setting])))
}

fn server(node: &Node) -> SocketAddr {
    node.rpc().trim_start_matches("http://").trim_end_matches('/').parse().unwrap()
}

/// Returns the result of a call, or the `data` of its error.
pub fn ask(node: &Node, method: &str, params: Value) -> Value {
    let answer = block_on(http::post(server(node), &body(method, params))).json();
    answer.get("result").unwrap_or(&answer["error"]["data"]).clone()
}

fn cli(network: &NetworkDirectory, node: &Node, arguments: &[&str]) -> Ran {
    let mut cli = command(env!("CARGO_BIN_EXE_time-cli"));
    run(cli.args(["--rpc", node.rpc(), "--mnemonic-file=mnemonic.txt"]).args(arguments).current_dir(network.path("")))
}

pub fn pay(network: &NetworkDirectory, node: &Node, amount: &str) -> Value {
    cli(network, node, &["--json", "send", SHOP, amount]).ok().json()["txid"].clone()
}

/// Waits until a node is current, and checks that it vouches for no other balance meanwhile.
#[track_caller]
pub fn vouches_only_for(node: &Node, time: u64) {
    until("a current node", || {
        let is_ready = node.is_ready();
        let old_wallets_believe = ask(node, "getblockchaininfo", json!([]))["initialblockdownload"] == false;
        let balance = ask(node, "getbalance", json!([SHOP]));
        let vouches = is_ready || old_wallets_believe || balance["current"] == true;
        assert!(!vouches || balance["final"] == time * UNITS_PER_TIME, "{balance}");
        balance["current"] == true
    });
}

/// Regression test: a follower was current without the payments from before its start.
#[test]
fn a_follower_is_current_only_with_the_payments_from_before_its_restart_and_from_its_outage() {
    let network = NetworkDirectory::with_blocks(1, NO_BLOCK_MS, 600);
    let validator = start(&network, "node-1", &[], &[]);
    assert_eq!(ask(&validator, "getblockchaininfo", json!([]))["current"], true, "a sole validator has no gap");
    let shop = start(&network, "shop", &[&validator], &[]);
    vouches_only_for(&shop, 0);
    let request = cli(&network, &shop, &["request", SHOP, "--amount=2", "--reference=order-1"]).ok().out;
    let link = request.split_whitespace().last().unwrap();
    cli(&network, &shop, &["pay", link]).ok();

    shop.stop("-TERM");
    let shop = start(&network, "shop", &[&validator], &[]);
    until("the request to be paid", || {
        let status = cli(&network, &shop, &["status", link]);
        assert!(status.out.starts_with("paid") || status.err.contains("the answer is unknown"), "{}", status.out);
        status.out.starts_with("paid")
    });
    vouches_only_for(&shop, 2);

    ask(&shop, "setnetworkactive", json!([false]));
    until("the connection to close", || ask(&shop, "getpeerinfo", json!([])) == json!([]));
    let missed = pay(&network, &validator, "3");
    assert_eq!(ask(&shop, "waittransactionfinality", json!([missed, 0]))["current"], false);
    ask(&shop, "setnetworkactive", json!([true]));
    vouches_only_for(&shop, 5);
    assert_eq!(validator.height(), 0);
}

#[test]
fn validators_that_were_all_killed_are_current_again_without_a_block() {
    let network = NetworkDirectory::with_blocks(2, NO_BLOCK_MS, 600);
    let start_all = || {
        let first = start(&network, "node-1", &[], &[]);
        [start(&network, "node-2", &[&first], &[]), first]
    };
    let mut validators = start_all();
    vouches_only_for(&validators[0], 0);
    pay(&network, &validators[0], "3");
    validators.iter_mut().for_each(|validator| validator.process.kill());
    start_all().iter().for_each(|validator| vouches_only_for(validator, 3));
}

/// Regression test: behind a link that stayed open, a node was current for 20 s.
#[test]
#[ignore = "in the full tier"]
fn a_node_notices_that_its_peers_are_silent_before_their_connections_close() {
    let network = NetworkDirectory::with_blocks(1, NO_BLOCK_MS, 600);
    let tcp = ["network.listen=/ip4/127.0.0.1/tcp/0"];
    let validator = start(&network, "node-1", &[], &tcp);
    let shop = start(&network, "shop", &[&validator], &tcp);
    shop.await_ready();
    validator.process.signal("-STOP");
    shop.await_health("[!] sync: it may have missed payments while its peers were silent");
    validator.process.signal("-CONT");
    shop.await_ready();
}

#[test]
fn a_follower_that_reaches_no_validator_becomes_current_with_a_block() {
    let network = NetworkDirectory::with_epochs(1, 10_000);
    let validator = start(&network, "node-1", &[], &[]);
    let relay = start(&network, "relay", &[&validator], &[]);
    pay(&network, &validator, "4");
    let reserved = format!("network.reserved={}", relay.address());
    let shop = start(&network, "shop", &[], &[&reserved, "network.reserved_only=true"]);
    vouches_only_for(&shop, 4);
    assert_eq!(ask(&shop, "getpeerinfo", json!([])).as_array().unwrap().len(), 1);
}

/// Regression test: only blocks were replayed.
#[test]
fn a_resumed_subscription_reports_the_final_payments_that_are_in_no_block_once() {
    let network = NetworkDirectory::with_blocks(1, NO_BLOCK_MS, 600);
    let node = start(&network, "node-1", &[], &[]);
    let paid = ["1", "2"].map(|amount| pay(&network, &node, amount));
    let next = |socket: &mut Socket| block_on(socket.json())["params"]["result"].clone();
    let [by_address, all, _] = [
        ("subscribeaddress", json!([SHOP, 1])),
        ("subscribefinality", json!([null, false, 1])),
        ("subscribefinality", json!([paid, true, 1])),
    ]
    .map(|(method, params)| {
        let mut socket = block_on(Socket::open(server(&node), &[])).unwrap();
        block_on(socket.call(method, params.clone()));
        for txid in &paid {
            let event = next(&mut socket);
            assert_eq!((&event["txid"], &event["status"]), (txid, &json!("final")), "{method} {params}");
            assert_eq!(event["receipt"].is_string(), params[1] == true);
        }
        socket
    });
    let later = pay(&network, &node, "3");
    for mut socket in [by_address, all] {
        assert_eq!(next(&mut socket)["txid"], later);
    }
}

/// Regression test: the payment conflicted with itself, and the node advised paying with other coins.
#[test]
#[ignore = "in the full tier"]
fn a_payment_that_is_sent_again_after_its_block_was_pruned_has_not_failed() {
    let network = NetworkDirectory::with_blocks(1, 100, 2);
    let node = start(&network, "node-1", &[], &["node.keep_epochs=12"]);
    let txid = pay(&network, &node, "5");
    let bytes = ask(&node, "getrawtransaction", json!([txid]));
    let status = |node: &Node| ask(node, "gettransactionfinality", json!([txid]));
    let height = poll(|| status(&node)["height"].as_u64().ok_or("a block".to_owned()));
    let first_block = || ask(&node, "getblockchaininfo", json!([]))["first_block"].as_u64();
    until("pruning", || first_block() > Some(height + 2));
    assert_eq!(ask(&node, "sendrawtransaction", json!([bytes]))["reason"], "committed");
    for answer in [ask(&node, "sendandwait", json!([bytes])), status(&node)] {
        assert_eq!((&answer["status"], &answer["height"]), (&json!("committed"), &json!(height)), "{answer}");
    }

    // A block's index rows are removed after the block, and a stop interrupts that. They are gone once the next round of
    // pruning has begun.
    let after_one_round = first_block();
    until("the next round of pruning", || first_block() > after_one_round);
    // A restart also clears the memory of recent blocks.
    node.stop("-TERM");
    let node = start(&network, "node-1", &[], &[]);
    for answer in [ask(&node, "sendandwait", json!([bytes])), status(&node)] {
        assert!(answer["known_from"].as_u64() > Some(height), "{answer}");
    }
}
