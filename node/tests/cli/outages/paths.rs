//! A follower keeps a working path to the validators, and its payment arrives (`SPEC.md` N-18, P-7).

use super::LONG_EPOCH;
use serde_json::Value;
use timecoin_harness::{NetworkDirectory, Node, Ran, command, heavy, run, until};

const PAYEE: &str = "dtime1qr8fs9lhha2wensjh2fs6shayhssfm70kc9c8vla";

/// Runs `time-cli` with the funded wallet against the node `name`.
fn cli(network: &NetworkDirectory, name: &str, node: &Node, arguments: &[&str]) -> Ran {
    let mut cli = command(env!("CARGO_BIN_EXE_time-cli"));
    cli.args(["--json", "--rpc", node.rpc(), "--cookie"]).arg(network.path(name).join("data/rpc.cookie"));
    run(cli.arg("--mnemonic-file").arg(network.path("mnemonic.txt")).args(arguments))
}

fn peers(network: &NetworkDirectory, follower: &Node) -> Vec<Value> {
    serde_json::from_value(cli(network, "follower", follower, &["getpeerinfo"]).json()).unwrap()
}

/// Starts the only validator, which connects with nobody but its sentries.
fn hide(network: &NetworkDirectory, sentries: &[Node]) -> Node {
    let mut timed = network.timed("node-1");
    timed.env("TIMED_NETWORK__RESERVED", Vec::from_iter(sentries.iter().map(Node::address)).join(" "));
    Node::start(timed.env("TIMED_NETWORK__RESERVED_ONLY", "true"))
}

/// Regression test: the sentries held the payment, and so ignored its rebroadcasts for good.
#[test]
fn a_payment_that_was_sent_while_the_sentries_had_no_validator_becomes_final_p_7() {
    let network = NetworkDirectory::with_epochs(1, LONG_EPOCH);
    let sentries = [Node::start(&mut network.timed("sentry"))];
    let validator = hide(&network, &sentries);
    let follower = sentries[0].join(network.timed("follower"));
    follower.await_ready();
    cli(&network, "follower", &follower, &["send", PAYEE, "1"]).ok();
    follower.await_blocks(3);

    validator.stop("-TERM");
    cli(&network, "follower", &follower, &["send", PAYEE, "2", "--wait", "0"]);
    let pool = || cli(&network, "sentry", &sentries[0], &["getrawmempool"]).json();
    until("the payment at the sentry", || pool()[0].is_string());
    let txid = pool()[0].as_str().unwrap().to_owned();
    let _validator = hide(&network, &sentries);
    until("finality", || {
        cli(&network, "follower", &follower, &["gettransactionfinality", &txid]).json()["final"] == true
    });
}

/// Regression test: it had no peer for good, although its file named the other sentry.
#[test]
fn a_follower_that_restarts_while_its_sentry_is_down_finds_the_other_n_18() {
    let network = NetworkDirectory::with_epochs(1, LONG_EPOCH);
    let sentries = ["sentry-1", "sentry-2"].map(|name| Node::start(&mut network.timed(name)));
    let _validator = hide(&network, &sentries);
    let follower = sentries[0].join(network.timed("follower"));
    let [first, second] = sentries;
    let is_relay =
        |peer: &Value| peer["peer_id"] == second.ready["peer_id"] && peer["relay"] == true && peer["hops"] == 1;
    until("the second sentry", || peers(&network, &follower).iter().any(is_relay));
    let saved = || std::fs::read_to_string(network.path("follower").join("data/peers.json")).unwrap_or_default();
    until("its entry in the file", || saved().contains(second.ready["peer_id"].as_str().unwrap()));
    follower.stop("-TERM");

    let seed = first.address().to_owned();
    first.stop("-TERM");
    Node::start(network.timed("follower").args(["--bootstrap", &seed])).await_blocks(3);
}

/// Regression test: it dialled nobody until the frozen connections were closed, after 15 s.
#[test]
#[ignore = "takes minutes; `.ci/long endurance` runs it"]
fn a_follower_whose_two_validators_freeze_pays_through_others_n_18() {
    let _turn = heavy();
    let network = NetworkDirectory::with_blocks(9, 1_000, LONG_EPOCH);
    // QUIC would close the connections by itself after 5 s.
    let over_tcp = |name: &str| {
        let mut timed = network.timed(name);
        timed.env("TIMED_NETWORK__LISTEN", "/ip4/127.0.0.1/tcp/0");
        timed
    };
    let mut validators = vec![Node::start(&mut over_tcp("node-1"))];
    for number in 2..=9 {
        validators.push(validators[0].join(over_tcp(&format!("node-{number}"))));
    }
    validators.iter().for_each(Node::await_ready);
    let follower = validators[0].join(over_tcp("follower"));
    follower.await_ready();
    let mut own = Vec::new();
    until("two validators", || {
        own = peers(&network, &follower);
        own.len() == 2 && own.iter().all(|peer| peer["relay"] == true && peer["hops"] == 0)
    });

    let is_own = |id: &Value| own.iter().any(|peer| peer["peer_id"] == *id);
    validators.iter().filter(|node| is_own(&node.ready["peer_id"])).for_each(|node| node.process.signal("-STOP"));
    cli(&network, "follower", &follower, &["send", PAYEE, "1", "--wait", "30"]).ok();
    let frozen: Vec<Value> = peers(&network, &follower).into_iter().filter(|peer| is_own(&peer["peer_id"])).collect();
    assert!(frozen.len() == 2 && frozen.iter().all(|peer| peer["hops"].is_null()), "{frozen:?}");
}
