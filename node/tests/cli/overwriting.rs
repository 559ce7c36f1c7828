//! A command destroys only what it was asked to.
#![cfg(unix)]

use crate::remedies::site::command_in;
use crate::secrets::site;
use timecoin_harness::{Dev, run, text};

const NODE: &str = "--config net/node-1/config.toml";

/// Regression test: `rpc.cookie_file` and `dev --endpoints` replaced any file.
#[test]
fn no_option_replaces_a_file_of_another_kind() {
    let (_directory, mut reader) = site();
    reader.start("net/node-1");
    reader.run("until [ $(time-cli --cookie net/node-1/data/rpc.cookie getblockcount) -gt 0 ]; do sleep 0.1; done");
    reader.stop("net/node-1");
    reader.run("time-cli wallet create --network devnet; timed init --dir follower --genesis net/genesis.toml");
    let follower = "--config follower/config.toml";
    let lines = [
        format!("timed run {follower} --set rpc.cookie_file=$PWD/precious"),
        format!("timed run {follower} --history-file precious"),
        format!("timed history create {follower} --never-signed --history-file precious"),
        format!("timed history export {NODE} precious"),
        format!("timed history import {follower} precious"),
        format!("timed snapshot export {NODE} precious"),
        format!("timed db backup {NODE} precious"),
        format!("timed relaunch export {NODE} --chain-has-stopped --output precious"),
        format!("timed relaunch export {NODE} --chain-has-stopped --history-file precious"),
        format!("timed dev {} --endpoints precious", Dev::ANY_PORTS.join(" ")),
        "timed init --dir precious".to_owned(),
        "time-cli wallet export precious".to_owned(),
        "time-cli --keystore precious wallet create --network devnet".to_owned(),
    ];
    for original in ["net/node-1/node.key", "net/mnemonic.txt", ".timecoin/wallet.json"] {
        reader.run(&format!("cp -p {original} precious"));
        for line in &lines {
            let ran = run(&mut reader.shell(&format!("exec {line}")));
            assert!(ran.code != 0 && !ran.err.contains("Usage:"), "{line}: {}{}", ran.out, ran.err);
            reader.run(&format!("cmp {original} precious # {}", line.replace("/config.toml", "")));
        }
    }
}

#[test]
fn the_endpoints_of_an_earlier_run_are_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("endpoints.json");
    for _ in 0..2 {
        let mut dev = Dev::start(&["--validators=1", "--endpoints", text(&file)]);
        let hash = dev.event("ready")["endpoints"]["genesis_hash"].to_string();
        assert!(std::fs::read_to_string(&file).unwrap().contains(&hash));
        dev.stop("-TERM");
    }
}

#[test]
fn an_archive_is_pruned_only_once_it_is_none() {
    let (_directory, mut reader) = site();
    reader.run("timed init --dir archive --archive --genesis net/genesis.toml");
    reader.start("archive");
    reader.stop("archive");
    let ran = run(&mut reader.shell("timed db prune --keep-epochs 20 --config archive/config.toml"));
    assert!(ran.code == 2 && ran.err.contains("remove node.archive"), "{}", ran.err);
    reader.run("sed -i.old '/^archive/d' archive/config.toml");
    reader.run(&command_in(&ran.err, "timed db prune --keep-epochs 20"));
}
