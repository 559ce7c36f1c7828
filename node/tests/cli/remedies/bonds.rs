//! `time-cli bond` and `unbond` say what they do to other bonds and owners.

use super::site::{FUNDS, LONG, SHORT, Site, command_in, time, word_after};
use std::cell::Cell;
use timecoin_client::wallet::read_address;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::transaction::{Lock, Output};
use timecoin_testkit::devnet;

const COOKIE: &str = "export TIME_CLI_COOKIE=my-node/data/rpc.cookie";

/// Regression test: `unbond` also withdrew the bond of a new key, without a word.
#[test]
fn unbond_names_every_bond_before_it_sends_and_can_spare_other_keys() {
    let mut site = Site::with_wallet(LONG);
    site.run(COOKIE);
    site.run("for key in a b c; do timed keys --generate --validator-key $key/validator.key; done");
    site.run("time-cli bond 2000 --validator-key a/validator.key; time-cli bond 3000 --validator-key b/validator.key");
    assert!(!site.ran.err.contains("rewards"), "no other owner is concerned: {}", site.ran.err);
    for said in ["one absence stops", "full vote from epoch 2 on"] {
        assert!(site.ran.err.contains(said), "{}", site.ran.err);
    }
    let [old, a, b] = ["my-node", "a", "b"].map(|node| site.key(node).to_string());

    let said = site.refused("time-cli unbond --validator-key c/validator.key", 2, &["--validator takes", &old, &a, &b]);
    assert!(!said.contains("withdrawing"), "{said}");
    site.run(&format!("time-cli unbond --validator {b}"));
    assert_eq!(site.ask("my-node", "balance")["bonded"], time(3_000));

    site.run("time-cli unbond");
    let (before_sending, _) = site.ran.err.split_once("sending ").unwrap();
    assert!(!before_sending.contains("no other key"), "the founder stays: {before_sending}");
    for (amount, key) in [(1_000, old), (2_000, a)] {
        let line = format!("withdrawing {amount} TIME from validator key {key}");
        assert!(before_sending.contains(&line), "{}", site.ran.err);
    }
    let said = site.refused("time-cli unbond", 2, &["no bond to withdraw"]);
    assert!(site.output(&command_in(&said, "time-cli")).contains("\nunbonding  5999.9"));
}

/// Regression test: the owner of the largest bond took all rewards, and no owner was told.
#[test]
fn bond_says_who_gets_the_rewards_v_5() {
    let mut site = Site::with_wallet(SHORT);
    site.run(COOKIE);
    let first = site.output("time-cli address");
    site.run("time-cli --keystore second.json wallet create --network devnet");
    let second = site.output("time-cli --keystore second.json address");
    site.run(&format!("time-cli send {second} 5000"));
    site.run("time-cli bond 2000 --validator-key my-node/validator.key");
    assert!(!site.ran.err.contains("rewards"), "{}", site.ran.err);

    let bond = |amount| format!("time-cli --keystore second.json bond {amount} --validator-key my-node/validator.key");
    site.run(&bond(1_500));
    assert!(site.ran.err.contains(&format!("{first} gets them for its bond of 2000 TIME")), "{}", site.ran.err);
    site.run(&bond(2_001));
    assert_eq!(word_after(&site.ran.err, "this wallet takes them from "), first);
    site.until("time-cli --json masternodestatus", |status| status.contains(&second));
}

#[test]
fn the_status_of_a_node_without_a_key_leads_to_a_vote() {
    let mut site = Site::with_wallet(SHORT);
    site.add_follower("new-node");
    site.start("new-node");
    let status = "timed validator status --config new-node/config.toml";
    let generate = command_in(&site.output(status), "timed keys");
    site.run(&generate.replace("FILE", "new-node/fresh.key"));
    site.set("new-node", "validator.key_file", "fresh.key");
    site.stop("new-node");
    site.start("new-node");
    site.until(status, |status| status.contains("no money is bonded"));

    site.run("export TIME_CLI_COOKIE=new-node/data/rpc.cookie");
    site.until(status, |status| status.contains("Next: bond"));
    let advice = site.ask("new-node", "masternodestatus")["status"].to_string();
    let bond = command_in(&advice, "time-cli bond").replace("AMOUNT", "1000");
    site.refused(&bond.replace("FILE", "new-node/node.key"), 2, &["is the network key", "`timed keys`"]);
    assert!(site.output("timed keys --config new-node/config.toml").contains("new-node/fresh.key"));
    site.run(&bond.replace("FILE", "new-node/fresh.key"));
    site.await_votes("new-node");
}

#[test]
fn the_amount_in_the_status_of_a_small_bond_gives_it_a_vote_v_5() {
    let mut site = Site::with_wallet(SHORT);
    site.run(COOKIE);
    site.run("time-cli bond 4500000 --validator-key founder/validator.key");
    let status = "timed validator status --config my-node/config.toml";
    site.until(status, |status| status.contains("Bond more"));
    let needed: u64 = word_after(&site.output(status), "it takes about ").parse().unwrap();
    site.run(&format!("time-cli bond {} --validator-key my-node/validator.key", needed - 1_000));
    site.await_votes("my-node");
}

#[test]
fn the_status_follows_an_absent_validator_from_fading_through_a_seat_to_its_full_vote_v_6() {
    let mut site = Site::with_wallet(SHORT);
    let status = "timed validator status --config my-node/config.toml";
    let (key, founder) = (site.key("my-node").to_string(), "time-cli --cookie founder/data/rpc.cookie --json");
    let await_vote = |site: &mut Site, vote: &str| {
        site.until(&format!("{founder} masternodelist"), |list| {
            let list: Vec<serde_json::Value> = serde_json::from_str(list).unwrap();
            let listed = list.iter().find(|listed| listed["key"] == key).unwrap();
            assert!(listed["bond"] == time(1_000) && listed["tier"] == "bronze", "{listed}");
            listed["vote"] == vote
        });
    };
    // A stage ends with its epoch. If a slow machine shows it too late, the node leaves again.
    let returns_in = |site: &mut Site, vote: &str, words: &str| {
        let is_past = |status: &str| status.contains("It is gaining") || status.contains("It has its full vote");
        let is_seen = Cell::new(false);
        for _ in 0..5 {
            site.stop("my-node");
            await_vote(site, vote);
            if vote == "seat" {
                site.until("timed healthcheck --config founder/config.toml", |health| health == "ready: ok");
            }
            site.start("my-node");
            site.until(status, |status| {
                is_seen.set(status.contains(words) && status.contains("If it keeps signing"));
                is_seen.get() || is_past(status)
            });
            if is_seen.get() {
                return;
            }
        }
        panic!("the status never says: {words}");
    };
    returns_in(&mut site, "fading", "Its weight is fading");
    returns_in(&mut site, "seat", "does not vote yet: its bond of 1000 TIME has a seat");
    site.until(status, |status| status.contains("It is gaining weight"));
    site.until(status, |status| status.contains("It has its full vote, for a bond of 1000 TIME."));
}

#[test]
fn a_sole_validator_that_withdraws_too_early_is_told_to_stay_until_the_new_key_has_weight_e_6() {
    let mut site = Site::of(&["my-node", "new-node"]);
    site.run("time-cli wallet create --network devnet");
    let (owner, _) = read_address(&site.output("time-cli address")).unwrap();
    let own = Output { amount: Amount(time(1_000)), lock: Lock::Bond { validator: site.key("my-node"), owner } };
    let funds = Output { amount: Amount(FUNDS), lock: Lock::Address(owner) };
    site.launch(&["my-node", "new-node"], devnet("sole", 5, [own, funds]));
    site.start("my-node");
    site.run(COOKIE);
    site.await_presence("my-node");
    site.run("time-cli bond 1000 --validator-key new-node/validator.key");
    assert!(site.ran.err.contains("gets a seat"), "{}", site.ran.err);
    site.run("time-cli unbond --validator-key my-node/validator.key");
    assert!(site.ran.err.contains("no other key has voting weight"), "{}", site.ran.err);

    site.until("time-cli --json masternodelist", |list| list.contains(r#""vote":"seat""#));
    let status = "timed validator status --config my-node/config.toml";
    site.until(status, |status| status.contains("until another key has weight; keep it running"));
    assert_eq!(site.output("timed healthcheck --config my-node/config.toml"), "ready: ok", "a seat is no peer to miss");
    site.start("new-node");
    site.until(status, |status| status.starts_with("This node does not vote: no money is bonded"));
    site.stop("my-node");
    site.await_blocks("new-node");
}
