//! Two ordinary events in a row, each of which has halted or stopped a network.
#![cfg(target_os = "linux")]

use super::LONG_EPOCH;
use std::process::Command;
use timecoin_harness::{EPOCH_BLOCKS, NetworkDirectory, Node, Ran, compile_library, run, until};

/// Kills the process at its first write to the vote history that follows a write of a block, once `cut` exists.
const DIE_AFTER_BLOCK: &str = r#"
#define _GNU_SOURCE
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
static int has_block;
ssize_t pwrite64(int file, const void *bytes, size_t length, off64_t at) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) > 0 && access("cut", F_OK) == 0) {
        has_block |= strstr(path, "/data/blocks") != NULL;
        if (has_block && strstr(path, ".history")) kill(getpid(), SIGKILL);
    }
    return syscall(SYS_pwrite64, file, bytes, length, at);
}
"#;

/// Runs a script in the directory of a node.
fn script(network: &NetworkDirectory, name: &str, script: &str) -> Ran {
    run(&mut super::shell(network, name, script))
}

fn without_key(network: &NetworkDirectory, name: &str) -> Command {
    let mut timed = network.timed(name);
    timed.env("TIMED_VALIDATOR__KEY_FILE", "");
    timed
}

fn last_block(network: &NetworkDirectory, name: &str) -> u64 {
    script(network, name, "timed --json db stats").ok().json()["last_block"].as_u64().unwrap()
}

/// Returns a network whose sole validator has died between a block and its record, and its last recorded height.
fn with_unrecorded_block() -> (NetworkDirectory, u64) {
    let network = NetworkDirectory::with_epochs(1, LONG_EPOCH);
    compile_library(DIE_AFTER_BLOCK, &network.path("cut.so"));
    let mut validator = Node::start(network.timed("node-1").env("LD_PRELOAD", network.path("cut.so")));
    validator.await_blocks(3);
    std::fs::write(network.path("node-1/cut"), "").unwrap();
    validator.process.wait();
    // Earlier releases and other tools copy all that is stored.
    script(&network, "node-1", "mkdir copy; cp -r data/LOCK data/blocks* copy/").ok();
    let stored = last_block(&network, "node-1");
    (network, stored - 1)
}

/// Regression test: the restored backup stopped the live validator with "two histories".
#[test]
fn a_backup_has_every_recorded_block_and_no_other_d_3() {
    let (network, recorded) = with_unrecorded_block();
    let back_up = |to: &str| script(&network, "node-1", &format!("timed --json db backup {to}"));
    assert_eq!(back_up("../backup").ok().json()["blocks"][0]["last"], recorded);

    let validator = Node::start(&mut network.timed("node-1"));
    validator.await_blocks(3);
    script(&network, "", "mkdir restored; cp -r backup restored/data").ok();
    validator.join(network.timed("restored")).await_height(validator.height() + 3);
    back_up("../backup").ok();
    script(&network, "node-1", "timed db backup copy").fails_with("a block that a crashed validator never recorded");
    back_up("../new").ok();
}

/// Regression test: a follower got the block, and later stopped the validator with "two histories".
#[test]
fn a_start_without_the_key_passes_on_no_unrecorded_block_d_3() {
    let (network, recorded) = with_unrecorded_block();
    let keyless = Node::start(&mut without_key(&network, "node-1"));
    let follower = keyless.join(network.timed("follower"));
    follower.await_height(recorded);
    assert_eq!(keyless.height(), recorded);
    [follower, keyless].into_iter().for_each(|node| node.stop("-TERM"));

    let validator = Node::start(&mut network.timed("node-1"));
    validator.join(network.timed("follower")).await_height(recorded + 5);
}

/// Regression test: the node withheld its last block, which the other validators waited for.
#[test]
fn a_start_without_the_key_after_a_kill_offers_every_recorded_block_d_3() {
    let network = NetworkDirectory::with_epochs(2, LONG_EPOCH);
    let mut first = Node::start(&mut network.timed("node-1"));
    let second = first.join(network.timed("node-2"));
    first.await_blocks(3);
    second.stop("-TERM");
    first.await_health("[!] peers");
    let halted_at = first.height();
    first.process.kill();
    assert_eq!(Node::start(&mut without_key(&network, "node-1")).height(), halted_at);
}

/// Starts four validators, and stops the first once it has signed. Returns the others.
fn three_of_four(network: &NetworkDirectory) -> [Node; 3] {
    let second = Node::start(&mut network.timed("node-2"));
    let [first, third, fourth] = ["node-1", "node-3", "node-4"].map(|name| second.join(network.timed(name)));
    first.await_health("[+] signing: enabled");
    first.await_blocks(3);
    first.stop("-TERM");
    [second, third, fourth]
}

/// Regression test: signing was disabled until a later epoch, which may need this validator's vote.
#[test]
fn a_validator_signs_at_once_after_a_run_without_its_key_d_16() {
    let network = NetworkDirectory::with_epochs(4, LONG_EPOCH);
    let [second, _third, fourth] = three_of_four(&network);
    let keyless = second.join(without_key(&network, "node-1"));
    keyless.await_height(second.height() + 5);
    keyless.stop("-TERM");
    fourth.stop("-TERM");
    second.join(network.timed("node-1")).await_height(second.height() + 5);
}

#[test]
fn a_validator_whose_key_has_signed_elsewhere_meanwhile_stays_disabled_d_16() {
    let network = NetworkDirectory::with_epochs(4, LONG_EPOCH);
    let [second, _third, fourth] = three_of_four(&network);
    // A failover with a copy of the history. Without the fourth validator, each block needs the standby.
    script(&network, "", "cp -a node-1 node-standby").ok();
    let standby = second.join(network.timed("node-standby"));
    standby.await_health("[+] signing: enabled");
    fourth.stop("-TERM");
    let keyless = second.join(without_key(&network, "node-1"));
    keyless.await_height(second.height() + 5);
    [keyless, standby].into_iter().for_each(|node| node.stop("-TERM"));

    let returned = second.join(network.timed("node-1"));
    returned.await_health("[-] signing: disabled: the vote history is an old copy");
    // The chain has halted, so nothing may promise that waiting helps.
    until("a status that names the halt", || network.status("node-2", &second).contains("too few validators sign"));
    let status = network.status("node-1", &returned);
    assert!(!status.contains("Nothing needs") && !status.contains("resumes"), "{status}");
}

#[test]
fn a_run_without_the_key_excuses_neither_a_restored_history_nor_an_exported_one_d_16() {
    let network = NetworkDirectory::with_epochs(4, LONG_EPOCH);
    let [second, _third, _fourth] = three_of_four(&network);
    script(&network, "node-1", "cp -p validator.key.history old").ok();
    let keyless = second.join(without_key(&network, "node-1"));
    keyless.await_height(second.height() + 5);
    keyless.stop("-TERM");
    let returned = second.join(network.timed("node-1"));
    returned.await_health("[+] signing: enabled");
    returned.await_blocks(3);
    returned.stop("-TERM");
    Node::start(&mut without_key(&network, "node-1")).stop("-TERM");
    script(&network, "node-1", "cp -p old validator.key.history").ok();
    let restored = Node::start(&mut network.timed("node-1"));
    restored.await_health("[-] signing: disabled: the vote history is an old copy");
    restored.stop("-TERM");

    script(&network, "node-1", "timed history export --validator-key validator.key moved").ok();
    Node::start(&mut without_key(&network, "node-1")).stop("-TERM");
    assert_eq!(network.timed("node-1").status().unwrap().code(), Some(2));
    network.await_log("node-1", "was exported");
}

/// Regression test: no peer had a snapshot, and the next one needed the vote of the validator without data.
#[test]
fn validators_that_pruned_all_snapshots_write_one_for_a_peer_that_lost_its_data_d_21() {
    let network = NetworkDirectory::new(3);
    let start = || {
        let second = Node::start(&mut network.timed("node-2"));
        let [first, third] = ["node-1", "node-3"].map(|name| second.join(network.timed(name)));
        [first, second, third]
    };
    let nodes = start();
    nodes[0].await_height(14 * EPOCH_BLOCKS);
    nodes.into_iter().for_each(|node| node.stop("-TERM"));
    // On a full disk, pruning deletes the snapshots itself.
    for name in ["node-2", "node-3"] {
        assert!(
            script(&network, name, "rm -r data/snapshots; timed db prune --keep-epochs 12")
                .ok()
                .out
                .contains("removed")
        );
    }
    std::fs::remove_dir_all(network.path("node-1/data")).unwrap();
    let halted_at = last_block(&network, "node-2");
    let nodes = start();
    nodes[0].await_height(halted_at + 5);
}
