//! Runs the sections of `node/docs/KEYS.md` verbatim, each on a network of its own. `node/debian/test` runs the encryption.

use super::site::{FUNDS, LONG, SHORT, Site, time};
use crate::page::{Reader, section};
use serde_json::Value;
use timecoin_client::wallet::read_address;
use timecoin_harness::poll;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::transaction::{Lock, Output};
use timecoin_testkit::{bond, devnet};

const PAGE: &str = include_str!("../../../docs/KEYS.md");

/// Returns a network on which the reader has followed the introduction.
fn site() -> Site {
    let mut site = Site::with_wallet(SHORT);
    site.follow(section(PAGE, "Validator keys"), no_step);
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

/// Regression test: the founder withdrew at once, and an absent stranger got the whole vote.
#[test]
fn a_founder_with_a_leaked_key_does_not_leave_the_vote_to_an_absent_stranger_v_8() {
    let mut site = Site::of(&["my-node", "stranger"]);
    site.run("time-cli wallet create --network devnet");
    let (owner, _) = read_address(&site.output("time-cli address")).unwrap();
    let own = Output { amount: Amount(time(10_000)), lock: Lock::Bond { validator: site.key("my-node"), owner } };
    let funds = Output { amount: Amount(FUNDS), lock: Lock::Address(owner) };
    site.launch(&["my-node", "stranger"], devnet("leak", 5, [own, funds, bond(site.key("stranger"), time(1_000))]));
    // No weight fades under this rule set, however slow the test is.
    site.environment.insert("TIMED_CONSENSUS__RULES_MAX".into(), "2".into());
    site.start("my-node");
    site.follow(section(PAGE, "Validator keys"), no_step);
    site.await_height("my-node", 5);
    site.refused("time-cli unbond", 2, &["have 100 % of the voting weight", "Nothing was sent", "--force"]);
    assert!(site.output("time-cli unbond --force --unsigned forced 2>&1").contains("the chain halts"));
    site.start("stranger");
    site.until("rm -f draft; time-cli unbond --unsigned draft 2>&1", |said| said.contains("has 100 % of the voting"));
    site.stop("stranger");

    site.stop("my-node");
    site.environment.remove("TIMED_CONSENSUS__RULES_MAX");
    site.start("my-node");
    site.await_presence("my-node");
    site.follow(&section(PAGE, "Change the validator key").replace("bond 1000", "bond 10000"), no_step);
    site.await_blocks("new-node");
}

/// Regression test: a withdrawal counted only once it was in a block.
#[test]
fn founders_that_withdraw_within_one_block_are_refused_too_v_8() {
    let nodes = ["my-node", "second", "stranger"];
    let mut site = Site::of(&nodes);
    site.run("time-cli wallet create --network devnet");
    let (owner, _) = read_address(&site.output("time-cli address")).unwrap();
    let own = |node| Output { amount: Amount(time(10_000)), lock: Lock::Bond { validator: site.key(node), owner } };
    site.launch(&nodes, devnet("leak", 5, [own("my-node"), own("second"), bond(site.key("stranger"), time(1_000))]));
    site.run("sed -i.old 's/block_interval_ms = 200/block_interval_ms = 30000/' genesis.toml */genesis.toml; grep 30000 genesis.toml");
    site.start("my-node");
    site.start("second");
    site.await_height("my-node", 1);
    site.follow(section(PAGE, "Validator keys"), no_step);
    site.run("time-cli unbond --validator-key second/validator.key");
    site.refused("time-cli unbond --validator-key my-node/validator.key", 2, &["have 100 % of the voting weight"]);
}

/// Regression test: a follower judged by the last 128 blocks.
#[test]
fn a_follower_knows_of_a_validator_that_has_just_stopped() {
    let mut site = Site::pair(LONG);
    site.add_follower("follower");
    site.start("follower");
    let silent =
        "time-cli --json --cookie follower/data/rpc.cookie masternodelist | grep -o '\"silent\":[a-z]*' | sort";
    site.await_height("follower", 10);
    site.until(silent, |all| all.matches("false").count() == 2);
    site.stop("my-node");
    site.until(silent, |all| all.contains("false") && all.contains("true"));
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
