//! `timed dev`: starts a whole network, and every example command that it prints works.
#![cfg(unix)]

use serde_json::Value;
use std::path::Path;
use timecoin_harness::http::fetch;
use timecoin_harness::{Dev, Port, Process, command, let_children_hang_up, run, text};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::rules::RuleSet;

/// Runs a printed `time-cli` command.
fn printed(line: &str, more: &[&str]) -> timecoin_harness::Ran {
    let words: Vec<&str> = line.split(' ').map(|word| word.trim_matches('\'')).collect();
    assert!(words[0].ends_with("time-cli"), "{line}");
    run(command(words[0]).args(&words[1..]).args(more))
}

#[test]
fn a_network_pays_stops_cleanly_and_leaves_nothing_behind() {
    let mut dev = Dev::start(&[]);
    let ready = dev.event("ready");
    let endpoints = ready["endpoints"].clone();
    assert_eq!(endpoints["nodes"].as_array().unwrap().len(), 4);
    assert_eq!(endpoints["accounts"].as_array().unwrap().len(), 10);
    let file = Path::new(ready["endpoints_file"].as_str().unwrap());
    assert_eq!(serde_json::from_slice::<Value>(&std::fs::read(file).unwrap()).unwrap(), endpoints);
    assert!(dev.event("payment")["block"].as_u64().unwrap() > 0);
    let rpc = endpoints["nodes"][0]["rpc"].as_str().unwrap();
    let info = run(command(env!("CARGO_BIN_EXE_time-cli")).args(["--json", "--rpc", rpc, "getblockchaininfo"])).json();
    assert_eq!(info["rules"]["set"], RuleSet::NEWEST.number(), "a new network begins at the newest rules (G-4)");

    let sent = printed(ready["send"].as_str().unwrap(), &["--json"]);
    assert_eq!(sent.code, 0, "{}", sent.err);
    let sent = sent.json();
    let url = endpoints["nodes"][3]["rpc"].as_str().unwrap();
    let to = endpoints["accounts"][9]["address"].as_str().unwrap();
    let wait = ["--json", "--rpc", url, "waittransactionfinality", sent["txid"].as_str().unwrap()];
    let elsewhere = run(command(env!("CARGO_BIN_EXE_time-cli")).args(wait));
    assert_eq!(elsewhere.json()["final"], true, "what is final at node 1 is final at node 4");
    let balance = run(command(env!("CARGO_BIN_EXE_time-cli")).args(["--json", "--rpc", url, "balance", to]));
    assert_eq!(balance.json()["spendable"], 100_000_150_000_000_u64);

    let metrics = endpoints["nodes"][0]["ready"].as_str().unwrap();
    assert_eq!(run(command(env!("CARGO_BIN_EXE_timed")).args(["healthcheck", "--url", metrics])).code, 0);
    let home = endpoints["data_dir"].as_str().unwrap().to_owned();
    dev.stop("-TERM");
    assert!(!Path::new(&home).exists(), "the temporary directory is gone");
}

#[test]
fn a_kept_network_continues_its_chain_with_the_same_keys() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path().join("devnet");
    let mut dev = Dev::start(&["--data-dir", text(&home), "--validators", "1"]);
    let first = dev.event("ready")["endpoints"].clone();
    let height = dev.event("payment")["block"].as_u64().unwrap();
    dev.stop("-TERM");

    let changed = ["dev", "--data-dir", text(&home), "--validators", "2"];
    let refused = run(command(env!("CARGO_BIN_EXE_timed")).args(changed));
    assert_eq!(refused.code, 2);
    assert!(refused.err.contains("--validators is 2, but the network in"), "{}", refused.err);

    let mut dev = Dev::start(&["--data-dir", text(&home)]);
    let second = dev.event("ready")["endpoints"].clone();
    for same in ["genesis_hash", "mnemonic", "accounts"] {
        assert_eq!(first[same], second[same], "{same}");
    }
    assert_eq!(first["nodes"][0]["peer_id"], second["nodes"][0]["peer_id"]);
    assert!(dev.event("payment")["block"].as_u64().unwrap() > height, "the chain goes on");

    let twice = run(command(env!("CARGO_BIN_EXE_timed")).args(["dev", "--data-dir", text(&home)]));
    assert_eq!(twice.code, 3, "{}", twice.err);
    assert!(twice.err.contains("in use"), "{}", twice.err);
    let port = second["nodes"][0]["rpc"].as_str().unwrap().rsplit(':').next().unwrap();
    let taken = run(command(env!("CARGO_BIN_EXE_timed"))
        .args(["dev", "--validators", "1", "--rpc-port", port])
        .args(&Dev::ANY_PORTS[1..]));
    assert_eq!(taken.code, 3);
    assert!(taken.err.contains("--rpc-port"), "{}", taken.err);
    dev.stop("-TERM");
}

/// Regression test: the network was "ready", stood still, and named no cause.
#[test]
fn a_copy_of_a_kept_network_runs_beside_its_original_d_33() {
    let directory = tempfile::tempdir().unwrap();
    let [home, copy] = ["devnet", "copy"].map(|name| directory.path().join(name));
    let start = |home: &Path| {
        let mut dev = Dev::start(&["--data-dir", text(home), "--validators", "1"]);
        assert!(dev.event("payment")["block"].as_u64().unwrap() > 0);
        dev
    };
    start(&home).stop("-TERM");
    run(command("cp").arg("-a").args([&home, &copy])).ok();
    [start(&home), start(&copy)].into_iter().for_each(|dev| dev.stop("-TERM"));
}

#[test]
fn a_validator_that_has_lost_its_vote_history_is_named() {
    let directory = tempfile::tempdir().unwrap();
    let kept = ["--data-dir", text(directory.path()), "--validators", "2"];
    let mut dev = Dev::start(&kept);
    dev.event("payment");
    dev.stop("-TERM");
    std::fs::remove_file(directory.path().join("node-2/validator.key.history")).unwrap();

    let warning = Dev::start(&kept).event("not_signing");
    assert!(warning["node"] == 2 && warning["reason"].as_str().unwrap().contains("history"), "{warning}");
}

#[test]
fn a_directory_with_other_files_is_left_alone() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("notes.txt"), "mine").unwrap();
    let refused = run(command(env!("CARGO_BIN_EXE_timed")).args(["dev", "--data-dir", text(directory.path())]));
    assert_eq!(refused.code, 2, "{}", refused.err);
    assert!(refused.err.contains("choose a new or an empty directory"), "{}", refused.err);
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
}

#[test]
fn a_kept_network_keeps_its_ports_while_they_are_free() {
    let directory = tempfile::tempdir().unwrap();
    let kept = ["--data-dir", text(directory.path()), "--validators", "1"];
    let urls = |flags: &[&str]| {
        let mut dev = Dev::on_preferred_ports(&[&kept, flags].concat());
        let node = dev.event("ready")["endpoints"]["nodes"][0].clone();
        dev.stop("-TERM");
        ["rpc", "metrics", "web"].map(|server| node[server].clone())
    };
    let ports = [Port::reserve(), Port::reserve(), Port::reserve()];
    let [rpc, metrics, web] = ports.each_ref().map(|port| port.address().port().to_string());
    let first = urls(&["--rpc-port", &rpc, "--metrics-port", &metrics, "--web-port", &web]);
    assert_eq!(urls(&[]), first);
    let _other_program = std::net::TcpListener::bind(ports[0].address()).unwrap();
    let third = urls(&[]);
    assert!(third[0] != first[0] && third[1..] == first[1..], "{third:?}");
}

#[test]
fn other_containers_and_web_pages_can_be_let_in() {
    let flags = ["--host=0.0.0.0", "--allow-host=timed", "--allow-origin=http://localhost:5173/"];
    let mut dev = Dev::start(&[&["--validators=1"], &flags[..]].concat());
    let rpc = dev.event("ready")["endpoints"]["nodes"][0]["rpc"].clone();
    assert!(rpc.as_str().unwrap().starts_with("http://127.0.0.1:"), "{rpc}");
    let preflight = |origin| fetch(&rpc, &format!("OPTIONS / HTTP/1.0\r\nHost: timed\r\nOrigin: {origin}"));
    assert!(preflight("http://localhost:5173").contains("allow-origin: http://localhost:5173"));
    assert!(preflight("https://other.example").contains(" 403 "));
    dev.stop("-TERM");
}

#[test]
fn a_hangup_leaves_no_directory_behind() {
    let_children_hang_up();
    let mut dev = Dev::start(&["--validators=1"]);
    let home = dev.event("ready")["endpoints"]["data_dir"].clone();
    dev.stop("-HUP");
    assert!(!Path::new(home.as_str().unwrap()).exists());
}

#[test]
fn a_network_runs_on_when_the_money_for_its_demonstration_is_spent() {
    let directory = tempfile::tempdir().unwrap();
    let kept = ["--data-dir", text(directory.path()), "--validators", "1"];
    let mut dev = Dev::start(&kept);
    let rpc = dev.event("ready")["endpoints"]["nodes"][0]["rpc"].clone();
    let stranger = address_text(&Owner([7; 20]), NetworkKind::Devnet);
    let send = ["--rpc", rpc.as_str().unwrap(), "--dev", "send", &stranger, "9999999.5"];
    dev.event("payment");
    run(command(env!("CARGO_BIN_EXE_time-cli")).args(send)).ok();
    dev.stop("-TERM");

    let mut dev = Dev::start(&kept);
    dev.event("payment_failed");
    dev.event("status");
    dev.stop("-TERM");
}

#[test]
fn only_an_unoptimized_build_says_so_in_the_words_of_the_readme() {
    let mut timed = command(env!("CARGO_BIN_EXE_timed"));
    let mut dev = Process::start(timed.args(["dev", "--validators=1"]).args(Dev::ANY_PORTS));
    let banner = std::iter::from_fn(|| dev.line()).take_while(|line| line != "timed is ready");
    let advice: Vec<String> = banner.filter(|line| line.contains("not optimized")).collect();
    assert_eq!(advice.len(), usize::from(cfg!(unoptimized)), "{advice:?}");
    assert!(advice.iter().all(|line| include_str!("../../../README.md").contains(line)), "{advice:?}");
    dev.stop("-TERM");
}
