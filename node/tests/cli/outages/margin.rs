//! Four validators, of which one is missing.

use super::{LONG_EPOCH, key_of, missing};
use timecoin_harness::http::fetch;
use timecoin_harness::{EPOCH_BLOCKS, NetworkDirectory, Node, until};

const THIN: &str = "one more failure stops the network: ";

/// Starts four validators. The first knows the fourth as `berlin`.
fn start(network: &NetworkDirectory) -> [Node; 4] {
    let watch = format!("berlin={}", key_of(network, "node-4"));
    let first = Node::start(network.timed("node-1").env("TIMED_METRICS__WATCH", watch));
    let [second, third, fourth] = ["node-2", "node-3", "node-4"].map(|name| first.join(network.timed(name)));
    first.await_health("[+] margin: any one validator may fail: 100 %");
    first.await_ready();
    assert_eq!(missing(&first), []);
    [first, second, third, fourth]
}

/// Regression test: with 75 % of the weight present, all checks passed.
#[test]
fn a_thin_margin_names_the_missing_validator() {
    let network = NetworkDirectory::with_epochs(4, LONG_EPOCH);
    let [first, _second, third, fourth] = start(&network);
    fourth.stop("-TERM");
    let health = first.await_health(&format!("[-] margin: {THIN}"));
    assert!(health.contains("75 % of the voting weight is present; offline: berlin\n"), "{health}");

    let _fourth = first.join(network.timed("node-4"));
    first.await_health("[+] margin: ");
    third.stop("-TERM");
    let key = key_of(&network, "node-3");
    until("a named validator", || missing(&first) == [(key.clone(), key[..12].to_owned())]);
}

#[test]
fn a_thin_margin_names_the_missing_validator_after_its_weight_has_faded() {
    let network = NetworkDirectory::new(4);
    let key = key_of(&network, "node-4");
    let [first, _second, _third, fourth] = start(&network);
    fourth.stop("-TERM");
    first.await_health("present; bonded, but absent and without weight: berlin\n");
    first.await_blocks(EPOCH_BLOCKS);
    assert!(first.is_ready());
    assert!(first.get("/metrics").contains("\ntimecoin_health{check=\"margin\"} 0\n"));
    assert_eq!(missing(&first), [(key, "berlin".to_owned())]);
    assert!(network.status("node-1", &first).contains(&format!("\nWarning: {THIN}")));
    let page = |path| fetch(&first.ready["web"], &format!("GET {path} HTTP/1.0"));
    assert!(page("/").contains(&THIN[1..]) && !page("/").contains("out of date"));
    assert!(page("/validators").contains("offline, has only a seat"));

    let _fourth = first.join(network.timed("node-4"));
    first.await_health("[+] margin: ");
    assert_eq!(missing(&first), []);
}

#[test]
fn a_validator_that_is_connected_and_signs_nothing_is_no_margin() {
    // Without its vote history, a validator signs nothing in this epoch.
    let network = NetworkDirectory::with_epochs(4, LONG_EPOCH);
    let key = key_of(&network, "node-4");
    std::fs::remove_file(network.path("node-4/validator.key.history")).unwrap();
    let first = Node::start(&mut network.timed("node-1"));
    let _others = ["node-2", "node-3", "node-4"].map(|name| first.join(network.timed(name)));
    first.await_health("[+] quorum: 100 %");
    let health = first.await_health(&format!("[-] margin: {THIN}"));
    assert!(health.contains(&format!("is present; online, but not voting: {}\n", &key[..12])), "{health}");
    assert_eq!(missing(&first), [(key.clone(), key[..12].to_owned())]);
}
