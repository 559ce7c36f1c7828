//! A wallet that replaces another, as after a leak, pays none of its ids again.

use crate::remedies::site::command_in;
use crate::shop::net::{ANN, BOB, Net, RICH, SHOP, TIME, by};
use crate::shop::proxy::{hoarder, two_faced};
use timecoin_harness::Ran;

/// Creates a keystore, and returns its address.
fn create(net: &Net, name: &str) -> String {
    net.cli(&format!("--keystore {name} wallet create --network devnet")).ok();
    net.cli(&format!("--keystore {name} address")).first_line()
}

/// Returns the words of the command that a failure recommends.
fn advice(ran: &Ran) -> String {
    assert_ne!(ran.code, 0, "{}", ran.out);
    command_in(&ran.err, "time-cli").replace("time-cli", "")
}

/// Regression test: the payee got the payout twice, and nothing was said.
#[test]
fn a_new_keystore_in_the_old_place_refuses_the_old_ids_until_it_inherits_them() {
    for state in ["", "--state-dir shared"] {
        let net = Net::new();
        let shop = net.address(SHOP);
        let cli = |line: &str| net.cli(&format!("--keystore payouts {state} {line}"));
        net.send(RICH, &create(&net, "payouts"), "100");
        let line = format!("send {shop} 20 --id payout-17");
        let txid = cli(&line).first_line();
        cli(&format!("send {} all", create(&net, "new"))).ok();
        std::fs::rename(net.path("new"), net.path("payouts")).unwrap();

        for command in [&line, &format!("{line} --again"), &format!("{line} --unsigned file"), "cancel --id payout-17"]
        {
            cli(command).fails_with(&format!("has used the id \"payout-17\", for {txid}"));
        }
        cli(&format!("send {shop} 1 --id payout-18")).ok();
        let inherit = advice(&cli(&line));
        for _ in 0..2 {
            assert_eq!(cli(&format!("--json {inherit}")).ok().json()["ids"], 1);
        }
        assert_eq!(cli(&line).first_line(), txid);
        cli(&line.replace(" 20 ", " 21 ")).fails_with("another payee, amount or memo");
        cli("cancel --id payout-17").fails_with("too late");
        assert_eq!(net.money(&shop), 21 * TIME);
    }
}

#[test]
fn unfinished_payments_are_settled_before_a_wallet_has_inherited_all() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let old = create(&net, "old");
    for _ in 0..2 {
        net.send(RICH, &old, "10");
    }
    net.send(RICH, &create(&net, "new"), "10");
    let [stuck, paid] = [("1 --id stuck", hoarder(&net).0), ("2 --id paid", two_faced(&net))].map(|(order, url)| {
        net.cli(&format!("--keystore old send {shop} {order} --wait 0 --rpc {url}"))
            .fails_with("may still become final");
        format!("--keystore new send {shop} {order}")
    });
    net.await_empty_pool();
    net.cli(&format!("{stuck} --state-dir old.state")).fails_with("wallet inherit");
    net.cli("--keystore new wallet inherit nowhere").fails_with("holds no payments");
    let inherit = "--keystore new wallet inherit old.state";
    net.cli(&advice(&net.cli(inherit)).replace("OLD_KEYSTORE", "old")).ok();
    net.cli(inherit).ok();
    assert!(net.cli(&paid).ok().out.contains("an earlier try paid this"));
    net.cli(&stuck).fails_with("was cancelled by");
    assert_eq!(net.money(&shop), 2 * TIME);
}

#[test]
fn unrelated_wallets_under_one_directory_each_pay_the_same_id() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let pay = |payer, amount| net.cli(&format!("{} --state-dir shared send {shop} {amount} --id fee", by(payer))).ok();
    pay(ANN, 1);
    assert!(pay(BOB, 1).err.contains("another wallet has used the id"));
    assert!(!pay(RICH, 2).err.contains("another wallet"));
    assert_eq!(net.money(&shop), 4 * TIME);
}
