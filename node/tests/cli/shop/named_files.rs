//! Files name their ids: signers check them, and any member's copy may submit them.

use crate::shop::groups::{MEMBERS, complete, found, sign, team};
use crate::shop::lists::{PAY, row, times_paid, write_list};
use crate::shop::net::{Net, RICH, SHOP, TIME, by, key};
use crate::shop::offline::{cold_wallet, hot};
use serde_json::{Value, json};

pub fn edit(net: &Net, file: &str, change: impl FnOnce(&mut Value)) {
    let mut value: Value = serde_json::from_slice(&std::fs::read(net.path(file)).unwrap()).unwrap();
    change(&mut value);
    std::fs::write(net.path(file), value.to_string()).unwrap();
}

/// Regression test: the file carried no id, so the last signer paid both.
#[test]
fn two_members_files_for_one_id_pay_once() {
    for net in [Net::new(), Net::without_ids()] {
        let address = found(&net, 2, MEMBERS);
        write_list(&net, 0..300);
        for (name, order) in [("invoice", "send PAYEE 9 --id invoice-17"), ("wages", PAY)] {
            for (member, income, rate) in [("ann", "12", 1), ("cat", "10", 2)] {
                // Money that arrives in between makes the second drafter choose another coin.
                net.send(RICH, &address, income);
                team(
                    &net,
                    &format!("{order} --state-dir {member} --unsigned {member}-{name} --fee-rate {rate} --again"),
                )
                .ok();
            }
            complete(&net, &format!("ann-{name}")).ok();
            let second = complete(&net, &format!("cat-{name}"));
            assert_ne!(second.code, 0, "{order}: {}{}", second.out, second.err);
            team(&net, &format!("submit ann-{name}")).ok();
        }
        assert_eq!((net.money(&net.address(SHOP)), times_paid(&net, 300)), (9 * TIME, vec![1; 300]));
    }
}

/// Regression test: the list stopped after its first part, at last month's equal payment.
#[test]
fn a_deputy_pays_equal_wages_under_a_new_id_without_a_question() {
    let net = Net::new();
    found(&net, 2, MEMBERS);
    write_list(&net, 0..500);
    for (member, month) in [("ann", "01"), ("ben", "02")] {
        team(&net, &format!("{PAY}-{month} --state-dir {member} --unsigned {member}.json")).ok();
        complete(&net, &format!("{member}.json")).ok();
    }
    assert_eq!(times_paid(&net, 500), [2; 500]);
}

#[test]
fn a_member_sees_the_id_that_it_signs_and_the_file_cannot_lie_about_it() {
    let net = Net::new();
    found(&net, 2, MEMBERS);
    team(&net, "send PAYEE 9 --id rent --unsigned pay.json").ok();
    team(&net, "cancel --id other --force --unsigned cancel.json").ok();
    assert!(sign(&net, MEMBERS[0], "pay.json").ok().err.contains("\npays the id \"rent\"\n"));
    assert!(sign(&net, MEMBERS[0], "cancel.json").ok().err.contains("\ncancels the id \"other\"\n"));
    edit(&net, "cancel.json", |file| (file["id"], file["coins"]) = (json!("rent"), json!([["rent"]])));
    sign(&net, MEMBERS[1], "cancel.json").fails_with("other ids than it names");
    edit(&net, "cancel.json", |file| file["coins"] = json!([]));
    assert!(sign(&net, MEMBERS[1], "cancel.json").ok().err.contains("CANNOT BE CHECKED"));
    // The wallet does not believe the remark either.
    team(&net, "submit cancel.json --state-dir other").ok();
    assert!(team(&net, "status --id rent --state-dir other").out.starts_with("unspent"));
}

#[test]
fn a_member_compares_a_file_with_its_own_list() {
    let net = Net::new();
    found(&net, 2, MEMBERS);
    write_list(&net, 0..300);
    team(&net, &format!("{PAY} --memo may --unsigned pay.json")).ok();
    let compare =
        |memo: &str| net.cli(&format!("{} sign pay.json --yes --list wages.csv --memo {memo}", by(MEMBERS[0])));
    compare("june").fails_with("nothing was signed");
    write_list(&net, 1..301);
    compare("may").fails_with(&row(0).0);
    write_list(&net, (0..301).rev());
    let shown = compare("may").ok().err;
    assert!(shown.contains("pays 300 of the list's 301 rows") && shown.lines().count() < 24, "{shown}");
}

#[test]
fn a_watch_only_file_without_the_key_of_its_ids_refuses_them_until_it_is_made_again() {
    let net = Net::new();
    let (cold, shop) = (cold_wallet(&net), net.address(SHOP));
    let line = format!("send {shop} 5 --id x");
    net.cli("--keystore cold balance --search").ok();
    let txid = net.cli(&format!("--keystore cold {line}")).first_line();
    edit(&net, "public", |file| drop(file.as_object_mut().unwrap().remove("id_key")));
    hot(&net, &format!("{line} --unsigned file")).fails_with("wallet export FILE");
    cold("wallet export public").ok();
    hot(&net, &format!("{line} --unsigned file")).fails_with(&format!("already paid by {txid}"));
    // The other members of a group get this file.
    cold("wallet export member --keys 1").ok();
    assert!(!std::fs::read_to_string(net.path("member")).unwrap().contains("id_key"));

    std::fs::write(net.path("device.pub"), format!("public:{}", key(RICH).public())).unwrap();
    let device = |line: &str| net.cli(&format!("--keystore device {line}"));
    let import = "wallet import --network devnet --public-key device.pub";
    device(import).ok();
    device(import).fails_with("not overwritten");
    edit(&net, "device", |file| drop(file.as_object_mut().unwrap().remove("id_key")));
    device(&format!("{line} --unsigned file")).fails_with("--public-key FILE");
    device(import).ok();
    device(&format!("{line} --unsigned file")).ok();
    // The secret key has other tags than the device, and so would pay the id again.
    net.cli(&format!("{} sign file --yes", by(RICH))).fails_with("another key of ids");
}

/// Regression test: `submit` said `final` of a file that it had not sent.
#[test]
fn a_file_with_a_further_row_is_sent_by_the_copy_that_has_paid_the_others() {
    let net = Net::new();
    found(&net, 2, MEMBERS);
    for (member, rows) in [("", 2), ("--state-dir ben", 3)] {
        write_list(&net, 0..rows);
        team(&net, &format!("{PAY} {member} --unsigned {rows}.json")).ok();
        complete(&net, &format!("{rows}.json")).ok();
    }
    assert_eq!(times_paid(&net, 3), [1; 3]);
}

/// Regression test: the signer was told that the file paid its list, and its id.
#[test]
fn a_signer_refuses_coins_with_which_a_row_or_an_id_would_be_paid_again() {
    let net = Net::new();
    found(&net, 2, MEMBERS);
    write_list(&net, 0..2);
    team(&net, &format!("{PAY} --unsigned first.json")).ok();
    complete(&net, "first.json").ok();
    write_list(&net, (0..2).chain(0..2));
    team(&net, &format!("{PAY} --unsigned second.json")).ok();
    write_list(&net, 0..2);
    net.cli(&format!("{} sign second.json --yes --list wages.csv", by(MEMBERS[0]))).fails_with("nothing was signed");

    let cold = cold_wallet(&net);
    edit(&net, "public", |file| file["keys"].as_array_mut().unwrap().swap(0, 1));
    hot(&net, &format!("send {} 5 --id x --unsigned other-home.json", net.address(SHOP))).ok();
    cold("sign other-home.json --yes").fails_with("other ids than it names");
}
