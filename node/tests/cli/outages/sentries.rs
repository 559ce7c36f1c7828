//! A validator that is hidden behind its sentries (`SPEC.md` N-41), and reached through circuits (N-39).

use super::key_of;
use serde_json::Value;
use timecoin_harness::{NetworkDirectory, Node, command, run, until};

/// Returns the result of an RPC method.
fn call(network: &NetworkDirectory, name: &str, node: &Node, method: &str) -> Vec<Value> {
    let mut cli = command(env!("CARGO_BIN_EXE_time-cli"));
    cli.args(["--json", "--rpc", node.rpc(), "--cookie"]);
    let ran = run(cli.arg(network.path(name).join("data/rpc.cookie")).arg(method));
    serde_json::from_str(&ran.out).unwrap_or_else(|error| panic!("{error}: {}{}", ran.out, ran.err))
}

fn address(node: &Node) -> &str {
    node.address()
}

/// Both validators are needed for a block, and neither signs before it has asked the other (D-18).
#[test]
fn a_hidden_validator_votes_through_either_sentry_and_its_address_stays_unknown_n_41() {
    let network = NetworkDirectory::with_epochs(2, 10_000);
    let public = Node::start(&mut network.timed("node-1"));
    let mut healthcheck = command(env!("CARGO_BIN_EXE_timed"));
    let metrics = public.ready["metrics"].as_str().unwrap().split('/').nth(2).unwrap();
    healthcheck.args(["healthcheck", "--verbose"]).env("TIMED_METRICS__LISTEN", metrics);
    let missing = format!("; not connected: validators {}\n", &key_of(&network, "node-2")[..12]);
    until("the missing validator", || run(healthcheck.current_dir(network.path("node-1"))).out.contains(&missing));
    let mut sentries = Vec::from(["sentry-1", "sentry-2"].map(|name| public.join(network.timed(name))));
    let mut timed = network.timed("node-2");
    timed.env("TIMED_NETWORK__RESERVED", format!("{} {}", address(&sentries[0]), address(&sentries[1])));
    timed.env("TIMED_NETWORK__RESERVED_ONLY", "true");
    let hidden = public.join(timed); // it must ignore this bootstrap peer
    hidden.await_health("[+] reachable: through 2 of its 2 reserved peers");
    public.await_blocks(3);

    let route = || {
        let peers = call(&network, "node-1", &public, "getpeerinfo");
        let peer = peers.iter().find(|peer| peer["peer_id"] == hidden.ready["peer_id"]);
        peer.map(|peer| peer["address"].as_str().unwrap().to_owned())
    };
    let mut first_route = None;
    until("a link", || {
        first_route = route();
        first_route.is_some()
    });
    let first_route = first_route.unwrap();
    assert!(first_route.contains("/p2p-circuit"), "{first_route}");
    let list = call(&network, "node-1", &public, "masternodelist");
    let entry = list.iter().find(|entry| entry["peer_id"] == hidden.ready["peer_id"]).unwrap();
    let announced = entry["addresses"].as_array().unwrap();
    assert!(announced.iter().all(|address| address.as_str().unwrap().ends_with("/p2p-circuit")), "{announced:?}");

    // A stranger that knows the address is refused.
    let stranger = hidden.join(network.timed("stranger"));
    stranger.await_health("hangs up; it may be full, or accept only its reserved peers");
    assert_eq!(stranger.height(), 0);

    let used = sentries.iter().position(|sentry| first_route.contains(sentry.ready["peer_id"].as_str().unwrap()));
    sentries.remove(used.unwrap()).stop("-TERM");
    hidden.await_health("[-] reachable: through 1 of its 2 reserved peers");
    let other = sentries[0].ready["peer_id"].as_str().unwrap().to_owned();
    until("the other sentry", || route().is_some_and(|route| route.contains(&other)));
    public.await_blocks(3);

    sentries.remove(0).stop("-TERM");
    hidden.await_health("[-] reachable: through 0 of its 2 reserved peers");
}

/// Regression test: the dial of its old address always won against the circuit, and was then refused.
#[test]
fn a_hidden_validator_is_reached_by_a_node_that_still_knows_its_address_n_41() {
    let network = NetworkDirectory::with_epochs(2, 10_000);
    let sentry = Node::start(&mut network.timed("sentry"));
    let mut timed = network.timed("node-2");
    let hidden =
        Node::start(timed.env("TIMED_NETWORK__RESERVED", address(&sentry)).env("TIMED_NETWORK__RESERVED_ONLY", "true"));
    Node::start(network.timed("node-1").args(["--bootstrap", address(&hidden), "--bootstrap", address(&sentry)]))
        .await_blocks(3);
}

#[test]
fn a_node_that_reserves_itself_is_told() {
    let network = NetworkDirectory::new(1);
    let node = Node::start(&mut network.timed("node-1"));
    let own = address(&node).to_owned();
    node.stop("-TERM");
    let _node = Node::start(network.timed("node-1").env("TIMED_NETWORK__RESERVED", own));
    network.await_log("node-1", "network.reserved has this node's own peer id");
}
