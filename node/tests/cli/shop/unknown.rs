//! A node that lacks blocks or lags never yields "unpaid", an empty wallet, or an old success.

use crate::shop::net::{ANN, BOB, Net, RICH, SHOP, TIME, by};
use crate::shop::proxy::{liar, two_faced};
use serde_json::json;
use timecoin_harness::Process;

#[test]
fn a_node_that_joined_by_snapshot_tells_the_truth_or_names_the_missing_blocks() {
    let net = Net::with(|genesis| genesis.params.epoch_blocks = 5);
    let shop = net.address(SHOP);
    let link = net.cli(&format!("request {shop} --amount 2 --reference a --expires 1h")).first_line();
    let paid = net.cli(&format!("{} pay {link}", by(ANN))).first_line();
    let rent = format!("{} send {} 5 --memo rent", by(BOB), net.address(10));
    net.cli(&format!("{rent} --wait 0 --rpc {}", two_faced(&net))).fails_with("may still become final");
    net.age_payments(30);
    // A wallet whose first 25 addresses were used and emptied.
    std::fs::write(
        net.path("words"),
        net.cli("--json wallet create --network devnet").json()["mnemonic"].as_str().unwrap(),
    )
    .unwrap();
    let addresses = net.cli("address new --count 25").ok().out;
    std::fs::write(
        net.path("list"),
        addresses.lines().take(24).map(|address| format!("{address},1\n")).collect::<String>(),
    )
    .unwrap();
    net.cli(&format!("{} send-many list --yes", by(RICH))).ok();
    net.cli(&format!("send {} all", net.address(11))).ok();
    net.send(RICH, addresses.lines().last().unwrap(), "500");

    let (_late, _port, late) = net.join_late();
    let both = format!("{late} --rpc {} --cookie {}", net.url(), net.cookie().display());
    for link in [&link, link.split("&time").next().unwrap()] {
        net.cli(&format!("{late} status {link}")).fails_with("lacks the blocks below");
        assert!(net.cli(&format!("{both} status {link}")).first_line().starts_with("paid"));
    }
    net.await_blocks(40);
    let fresh = net.cli(&format!("request {shop} --amount 2 --reference b --expires 1h")).first_line();
    assert!(net.cli(&format!("{late} status {fresh}")).first_line().starts_with("open"));

    net.cli("--keystore restored wallet import --network devnet --phrase-file words").ok();
    assert_eq!(net.cli(&format!("{late} --json --keystore restored balance")).json()["spendable"], 500 * TIME);

    net.cli(&format!("{late} {} refund {paid}", by(SHOP))).fails_with("lacks the blocks below");

    let watch = format!("watch {shop} --progress p --from 1 --exec true");
    net.cli(&format!("{late} {watch}")).fails_with("lacks the blocks below");
    assert_eq!(Process::start(&mut net.command(&format!("{both} {watch}"))).line(), Some(format!("{paid} reported")));

    // Regression test: this month's rent was called final, with the txid of the last.
    net.cli(&format!("{late} {rent}")).fails_with("lacks the blocks below");
    net.cli(&format!("{both} {rent}")).fails_with("--again");
    net.cli(&format!("{both} {rent} --again")).ok();
    assert_eq!(net.money(&net.address(10)), 10 * TIME);
}

#[test]
fn a_node_that_lags_gives_no_negative_answer() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let lagging = liar(&net, |_, honest| {
        let mut answer = honest();
        answer
            .pointer_mut("/result/time_ms")
            .into_iter()
            .for_each(|time| *time = json!(time.as_u64().unwrap() - 600_000));
        answer
    });
    let cookies = format!("--cookie {} ", net.cookie().display()).repeat(2);
    for line in [format!("status timecoin:{shop}?amount=2&reference=a"), format!("balance {shop}")] {
        net.cli(&format!("--rpc {lagging} {line}")).fails_with("is behind the network");
        net.cli(&format!("{cookies} --rpc {lagging},{} {line}", net.url())).ok();
    }
    assert!(
        net.cli(&format!("--rpc {lagging} balance {}", net.address(ANN)))
            .ok()
            .err
            .contains("may not know later payments")
    );
    let period = format!("--rpc {lagging} history {shop} --since 2020");
    net.cli(&period).fails_with("is behind the network");
    net.cli(&format!("{period} --old-chain")).ok();
    for (url, is_current) in [(lagging, false), (net.url(), true)] {
        assert_eq!(net.cli(&format!("--json --rpc {url} balance {}", net.address(ANN))).json()["current"], is_current);
    }
}

#[test]
fn a_node_that_does_not_say_whether_it_is_current_gives_no_negative_answer() {
    let net = Net::new();
    let earlier = liar(&net, |call, honest| {
        let mut answer = honest();
        if call["method"] == "getblockchaininfo" {
            answer["result"].as_object_mut().unwrap().remove("current");
            answer["result"]["warnings"] = json!(["quorum: 50 % of the voting weight is heard from"]);
        }
        answer
    });
    net.cli(&format!("--rpc {earlier} balance {}", net.address(SHOP))).fails_with("upgrade it");
}

#[test]
fn a_request_for_one_order_is_not_paid_at_a_node_that_may_have_missed_its_payment() {
    let net = Net::new();
    let link = net.cli(&format!("request {} --amount 2 --reference a --expires 1h", net.address(SHOP))).first_line();
    let behind = liar(&net, |_, honest| {
        let mut answer = honest();
        answer.pointer_mut("/result/current").into_iter().for_each(|current| *current = json!(false));
        answer
    });
    net.cli(&format!("{} --rpc {behind} pay {link} --wait 1", by(ANN))).fails_with("is behind the network");
    assert_eq!(net.money(&net.address(SHOP)), 0);
}
