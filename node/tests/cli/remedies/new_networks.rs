//! Refusals of `timed init` and `timed dev`.

use super::site::{Site, word_after};
use serde_json::Value;
use std::net::TcpListener;
use timecoin_harness::{Port, Process};

const DEV: &str = "timed --json dev --metrics-port 0 --web-port 0 --block-time 200";
const PHRASE: &str = "legal winner thank year wave sausage worth useful legal winner thank yellow";

/// Starts `timed dev` with these flags, and returns it with its endpoints once it is ready.
fn dev(site: &mut Site, flags: &str) -> (Process, Value) {
    let mut process = Process::start(&mut site.shell(&format!("exec {DEV} {flags}")));
    let mut events = std::iter::repeat_with(|| serde_json::from_str(&process.line().expect("timed ended")).unwrap());
    let ready: Value = events.find(|event: &Value| event["event"] == "ready").unwrap();
    (process, ready["endpoints"].clone())
}

#[test]
fn each_refusal_of_init_names_a_remedy_that_works() {
    let mut site = Site::of(&[]);
    let init = "timed --json init";
    let mut remedy = |refused: &str, advice: &str, mended: &str| {
        site.refused(&format!("{init} {refused}"), 2, &[advice]);
        site.run(&format!("{init} {mended}"));
        site.ran.json()["created"].as_bool().unwrap()
    };
    assert!(remedy("--output net --network testnet", "use --network devnet", "--output net --network devnet"));
    for (flag, other) in [("--validators 2", "a"), ("--block-time 200", "b"), ("--epoch-blocks 7", "c")] {
        let refused = format!("--output net {flag}");
        assert!(!remedy(&refused, "omit the flag", "--output net"));
        assert!(remedy(&refused, "use another directory", &format!("--output {other} {flag}")));
    }
    assert!(remedy("--output d --base-port 65520", "choose a lower --base-port", "--output d --base-port 65500"));
    assert!(remedy("--dir node --network testnet", "--genesis FILE", "--dir node --genesis net/genesis.toml"));
}

#[test]
fn a_new_node_starts_once_the_genesis_file_is_where_init_asks_for_it() {
    let mut site = Site::of(&["my-node"]);
    let place = word_after(&site.ran.err, "put the network's genesis file at ").to_owned();
    site.run(&format!("timed init --output net --validators 1; sed '/^bootstrap/d' net/genesis.toml > {place}"));
    site.start("my-node");
}

#[test]
fn each_refusal_of_dev_names_a_remedy_that_works() {
    let mut site = Site::of(&[]);
    let refused = |site: &mut Site, flags: &str, code, advice| site.refused(&format!("{DEV} {flags}"), code, &[advice]);
    site.run("mkdir photos empty; touch photos/cat.jpg");
    refused(&mut site, "--rpc-port 0 --data-dir photos", 2, "choose a new or an empty directory");
    let (running, first) = dev(&mut site, "--rpc-port 0 --data-dir empty --validators 1");

    let kept = "--rpc-port 0 --data-dir empty";
    refused(&mut site, &format!("{kept} --epoch-blocks 7"), 2, "omit the flag, or use another directory");
    refused(&mut site, &format!("{kept} --mnemonic '{PHRASE}'"), 2, "omit it");
    refused(&mut site, kept, 3, "stop that node, or give this one another directory");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let other = format!("--data-dir new --validators 1 --epoch-blocks 7 --mnemonic '{PHRASE}'");
    let port = taken.local_addr().unwrap().port();
    refused(&mut site, &format!("{other} --rpc-port {port}"), 3, "with `timed dev`: --rpc-port");
    let free = Port::reserve();
    let (_other, second) = dev(&mut site, &format!("{other} --rpc-port {}", free.address().port()));
    assert_eq!(second["mnemonic"], PHRASE);
    assert_eq!(second["nodes"][0]["rpc"], format!("http://{}", free.address()));

    drop(running);
    assert_eq!(dev(&mut site, kept).1["genesis_hash"], first["genesis_hash"]);
}
