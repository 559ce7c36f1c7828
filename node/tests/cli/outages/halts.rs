//! The age of the last block, across restarts and changes of the date.
#![cfg(target_os = "linux")]

use super::{LONG_EPOCH, key_of, missing};
use std::collections::BTreeSet;
use std::io::Write;
use std::process::Command;
use timecoin_harness::{NetworkDirectory, Node, compile_library, until};

const HOUR_SECONDS: i64 = 3_600;

/// The date of all nodes of a network, shifted by a preloaded library.
pub struct Date<'a>(&'a NetworkDirectory);

impl<'a> Date<'a> {
    pub fn of(network: &'a NetworkDirectory) -> Self {
        compile_library(include_str!("../../../../testnet/src/chaos/shift_date.c"), &network.path("shift.so"));
        let date = Self(network);
        date.shift(0);
        date
    }

    pub fn shift(&self, seconds: i64) {
        // The nodes have mapped the file, so it must not be truncated.
        let file = std::fs::File::options().write(true).create(true).truncate(false).open(self.0.path("shift"));
        file.unwrap().write_all(&seconds.to_ne_bytes()).unwrap();
    }

    pub fn apply<'c>(&self, timed: &'c mut Command) -> &'c mut Command {
        timed.env("LD_PRELOAD", self.0.path("shift.so")).env("SHIFT_DATE_FILE", self.0.path("shift"))
    }

    fn timed(&self, name: &str) -> Command {
        let mut timed = self.0.timed(name);
        self.apply(&mut timed);
        timed
    }
}

fn block_age(node: &Node) -> f64 {
    let metrics = node.get("/metrics");
    metrics.lines().find_map(|line| line.strip_prefix("timecoin_block_age_seconds ")).unwrap().parse().unwrap()
}

/// Asserts that the tip passes at every look during the next ten blocks.
fn stays_fresh(node: &Node) {
    let target = node.height() + 10;
    until("ten blocks", || {
        let health = node.get("/healthz?verbose");
        assert!(health.contains("[+] tip: ") && block_age(node) < 60.0, "{health}");
        node.height() >= target
    });
}

/// Regression test: after a restart, `/readyz` said ok beside "block 91 is 334 s old".
#[test]
fn a_restart_hides_no_halt_and_the_validator_that_does_not_vote_is_named() {
    let network = NetworkDirectory::with_epochs(4, LONG_EPOCH);
    let (date, key) = (Date::of(&network), key_of(&network, "node-2"));
    let absent =
        BTreeSet::from([key.clone(), key_of(&network, "node-3")].map(|key| (key.clone(), key[..12].to_owned())));
    let first = Node::start(&mut date.timed("node-1"));
    let [second, third, fourth] = ["node-2", "node-3", "node-4"].map(|name| first.join(date.timed(name)));
    second.await_blocks(2);
    second.stop("-TERM");
    // The chain goes on, so it halts at a height for which the second has not voted.
    [&third, &fourth, &first].iter().for_each(|node| node.await_blocks(2));
    third.stop("-TERM");
    until("two missing validators", || BTreeSet::from_iter(missing(&first)) == absent);
    assert!(!first.await_health("[!] quorum").contains("margin"));
    until("equal heights", || first.height() == fourth.height());
    [first, fourth].into_iter().for_each(|node| node.stop("-TERM"));

    // An hour later a quorum is online, but one validator has lost its vote history.
    date.shift(HOUR_SECONDS);
    std::fs::remove_file(network.path("node-2/validator.key.history")).unwrap();
    let first = Node::start(&mut date.timed("node-1"));
    assert!(first.get("/healthz?verbose").contains("[!] tip: ") && block_age(&first) >= 3_600.0);
    let _others = ["node-2", "node-4"].map(|name| first.join(date.timed(name)));
    let health =
        first.await_health(&format!("too few validators sign (RECOVERY.md); online, but not voting: {}\n", &key[..12]));
    assert!(health.contains("[+] quorum: 75 %") && !first.is_ready(), "{health}");
    assert_eq!(BTreeSet::from_iter(missing(&first)), absent);

    // The first blocks continue the old dates (B-12), and are new all the same.
    let third = first.join(date.timed("node-3"));
    third.await_blocks(10);
    stays_fresh(&first);
    stays_fresh(&third);
    assert!(first.is_ready() && third.is_ready());
}

#[test]
fn a_changed_date_neither_fakes_nor_hides_a_halt() {
    let network = NetworkDirectory::new(1);
    let date = Date::of(&network);
    let validator = Node::start(&mut date.timed("node-1"));
    let follower = validator.join(date.timed("follower"));
    follower.await_ready();
    follower.await_blocks(10);
    for seconds in [HOUR_SECONDS, 0] {
        date.shift(seconds);
        stays_fresh(&follower);
        stays_fresh(&validator);
    }

    validator.stop("-TERM");
    until("an aging block", || block_age(&follower) > 1.0);
    let mut before = block_age(&follower);
    for seconds in [-HOUR_SECONDS, HOUR_SECONDS] {
        date.shift(seconds);
        // The bounds of the age are a status request apart.
        until("a growing age", || block_age(&follower) > before + 1.0);
        before = block_age(&follower);
        assert!(before < 1_800.0, "{before}");
    }
}

#[test]
fn the_date_of_one_machine_fakes_no_halt() {
    let network = NetworkDirectory::new(1);
    let date = Date::of(&network);
    let validator = Node::start(&mut network.timed("node-1"));
    let follower = validator.join(date.timed("follower"));
    follower.await_ready();
    follower.await_blocks(10);
    for seconds in [-HOUR_SECONDS, HOUR_SECONDS] {
        date.shift(seconds);
        stays_fresh(&follower);
    }
}

/// Regression test: a quorum that booted a year ahead halted the chain for a year, and the log said nothing.
#[test]
fn a_chain_goes_on_with_its_own_dates_while_a_clock_is_a_year_ahead_and_health_says_why_b_12() {
    let network = NetworkDirectory::new(1).into_testnet();
    let date = Date::of(&network);
    Node::start(&mut date.timed("node-1")).await_blocks(2);
    date.shift(365 * 24 * HOUR_SECONDS);
    let validator = Node::start(&mut date.timed("node-1"));
    validator.await_health("[-] date: this machine's date is 52 weeks ahead of the new blocks");
    network.await_log("node-1", "have run with it for 52 min");
    date.shift(0);
    validator.await_blocks(3);
    until("the end of the warning", || !validator.get("/healthz?verbose").contains("] date:"));
}
