//! `send all --unsigned` with more coins than fit a transaction.

use crate::shop::net::{Net, RICH, SHOP, TIME, by};
use crate::shop::offline::{cold_wallet, hot};
use timecoin_client::wallet::Draft;
use timecoin_harness::Ran;
use timecoin_protocol::transaction::Transaction;

/// Gives a cold wallet this many coins, on two addresses. Returns the machine with its keystore.
fn with_coins(net: &Net, count: usize) -> impl Fn(&str) -> Ran {
    let cold = cold_wallet(net);
    let address = hot(net, "address new").first_line();
    let rows: String = (1..count).map(|row| format!("{address},{}u\n", TIME + row as u64)).collect();
    std::fs::write(net.path("coins.csv"), rows).unwrap();
    net.cli(&format!("{} send-many coins.csv --yes --id coins", by(RICH))).ok();
    net.await_empty_pool();
    cold
}

fn transactions(net: &Net) -> Vec<Transaction> {
    std::fs::read_to_string(net.path("all.json")).unwrap().parse::<Draft>().unwrap().transactions().to_vec()
}

fn spendable(net: &Net) -> u64 {
    net.await_empty_pool();
    hot(net, "--json balance").json()["spendable"].as_u64().unwrap()
}

#[test]
fn one_file_takes_every_coin_on_either_side_of_a_full_transaction() {
    for (coins, expected) in [(256, 1), (257, 2), (601, 3)] {
        let net = Net::new();
        let (cold, shop) = (with_coins(&net, coins), net.address(SHOP));
        let money = spendable(&net);
        let line = format!("send {shop} all --memo moving --unsigned all.json");
        let drafted = hot(&net, &line).ok();
        assert!(!drafted.err.contains("keeps"), "{}", drafted.err);
        let all = transactions(&net);
        assert_eq!(all.len(), expected);
        cold("sign all.json --yes").ok();
        assert!(hot(&net, &line).ok().out.contains("\nsigned"));
        for _ in 0..2 {
            hot(&net, "submit all.json").ok();
        }
        let fees: u64 = all.iter().map(|transaction| transaction.body.fee().unwrap().units()).sum();
        assert_eq!((spendable(&net), net.money(&shop), net.records()), (0, money - fees, Vec::new()));
    }
}

#[test]
fn cancelling_the_first_transaction_revokes_the_whole_file() {
    let net = Net::new();
    let (cold, shop) = (with_coins(&net, 601), net.address(SHOP));
    let first = hot(&net, &format!("send {shop} all --unsigned all.json")).first_line();
    cold("sign all.json --yes").ok();
    hot(&net, &format!("cancel {first} --unsigned cancel.json")).ok();
    cold("sign cancel.json --yes").ok();
    hot(&net, "submit cancel.json").ok();
    hot(&net, "submit all.json").fails_with("was rejected");
    for transaction in transactions(&net) {
        net.cli(&format!("sendrawtransaction {}", hex::encode(timecoin_protocol::codec::encode(&transaction))));
    }
    net.await_blocks(3);
    assert_eq!((net.money(&shop), net.records()), (0, Vec::new()));
}

#[test]
fn a_file_whose_later_coins_were_spent_says_how_far_it_got_and_how_to_pay_the_rest() {
    let net = Net::new();
    let (cold, shop) = (with_coins(&net, 601), net.address(SHOP));
    let line = format!("send {shop} all --unsigned all.json");
    hot(&net, &line).ok();
    cold("sign all.json --yes").ok();
    hot(&net, &format!("send {shop} 0.5 --unsigned other.json")).ok();
    cold("sign other.json --yes").ok();
    hot(&net, "submit other.json").ok();
    hot(&net, "submit all.json").fails_with("2 of the file's 3 transactions went through");
    hot(&net, &line).ok();
    cold("sign all.json --yes").ok();
    hot(&net, "submit all.json").ok();
    assert_eq!(spendable(&net), 0);
}

#[test]
fn an_id_takes_every_coin_after_the_one_file_that_its_error_asks_for() {
    let net = Net::new();
    let (cold, shop) = (with_coins(&net, 601), net.address(SHOP));
    let line = format!("send {shop} all --id moving --unsigned all.json");
    let refusal = hot(&net, &line).err;
    let merge = refusal.split('`').nth(1).unwrap_or_else(|| panic!("{refusal}")).replace("FILE", "all.json");
    for line in [merge, line] {
        hot(&net, &line).ok();
        cold("sign all.json --yes").ok();
        hot(&net, "submit all.json").ok();
    }
    assert_eq!(spendable(&net), 0);
    assert!(net.money(&shop) > 5_599 * TIME);
}
