//! Runs each section of `node/KEYS.md` verbatim, on a network of its own.

use super::site::{FUNDS, SHORT, Site, time};
use crate::page::{Reader, section};
use serde_json::Value;
use timecoin_harness::poll;

const PAGE: &str = include_str!("../../../KEYS.md");

/// Returns a network on which the reader has followed the introduction.
fn site() -> Site {
    let mut site = Site::with_wallet(SHORT);
    site.follow(section(PAGE, "Leaked, lost and old keys"), no_step);
    site
}

fn no_step(_: &mut Reader, step: &str) {
    panic!("unexpected step: {step}");
}

/// Repeats a command of `time-cli` until `holds` accepts its result.
fn await_result(reader: &mut Reader, words: &str, holds: impl Fn(&Value) -> bool) {
    poll(|| {
        reader.run(&format!("time-cli --json {words}"));
        holds(&reader.ran.json()).then_some(()).ok_or(format!("{words} still prints {}", reader.ran.out))
    });
}

#[test]
fn a_key_is_changed_without_a_gap_and_the_new_bond_stays() {
    let mut site = site();
    site.await_presence("my-node");
    site.follow(section(PAGE, "Change the validator key"), no_step);
    assert_eq!(site.ask("new-node", "balance")["bonded"], time(1_000));
    site.await_votes("new-node");
}

#[test]
fn no_money_depends_on_a_leaked_validator_key_in_the_end() {
    let mut site = site();
    site.follow(section(PAGE, "A leaked validator key"), |reader, step| {
        assert_eq!(step, "unbonding time");
        await_result(reader, "balance", |balance| balance["unbonding"] == 0);
    });
    let outputs = site.ask("my-node", "listunspent \"$(time-cli address)\"");
    assert!(outputs.as_array().unwrap().iter().all(|output| output["lock"]["type"] == "address"), "{outputs}");
    assert!(site.ask("my-node", "balance")["spendable"].as_u64().unwrap() > FUNDS + time(999));
}

#[test]
fn a_lost_validator_key_is_replaced() {
    let mut site = site();
    let lost = site.key("my-node").to_string();
    site.stop("my-node");
    site.run("rm my-node/validator.key");
    site.follow(section(PAGE, "A lost validator key"), no_step);
    let list = site.ask("my-node", "masternodelist");
    assert!(list.as_array().unwrap().iter().all(|listed| listed["key"] != lost || listed["bond"] == 0), "{list}");
}

#[test]
fn a_leaked_phrase_owns_nothing_in_the_end() {
    let mut site = site();
    site.follow(section(PAGE, "A leaked recovery phrase"), |reader, step| {
        assert_eq!(step, "two epochs");
        reader.run("time-cli --keystore new-wallet.json address");
        let safe = reader.ran.out.trim().to_owned();
        await_result(reader, "masternodestatus", |status| status["payout"] == safe);
        // Epochs are so short here that the page's first payment may have taken all rewards.
        reader.run("time-cli --keystore new-wallet.json send \"$(time-cli address)\" 1");
    });
    let old = site.ask("my-node", "balance");
    assert!(["spendable", "bonded", "unbonding", "rewards"].iter().all(|kind| old[kind] == 0), "{old}");
    let new = site.ask("my-node", "--keystore new-wallet.json balance");
    let owned: u64 = ["spendable", "bonded", "unbonding"].iter().map(|kind| new[kind].as_u64().unwrap()).sum();
    assert!(new["bonded"] == time(1_000) && owned > FUNDS + time(999), "{new}");
    site.await_votes("my-node");
}
