//! Ids, retries in other words, parts of requests and refunds, and unfinished payments.

use crate::shop::net::{ANN, BOB, Net, RICH, SHOP, TIME, by, key};
use crate::shop::proxy::{hoarder, is_sending, liar, two_faced};
use serde_json::{Value, json};
use std::path::PathBuf;
use timecoin_harness::{command, run};

#[test]
fn an_id_pays_once_for_ever_and_only_its_own_contents() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let line = format!("{} --json send {shop} 5 --id invoice-17", by(ANN));
    net.cli(&format!("{line} --wait 0 --rpc {}", hoarder(&net).0)).fails_with("may still become final");
    net.cli(&line.replace(" 5 ", " 6 ")).fails_with("another payee, amount or memo");
    net.cli(&line.replace(" --id invoice-17", "")).fails_with("under the id");
    net.age_payments(365);
    let paid = net.cli(&line).json();
    for more in ["", "--again", "--wait 0"] {
        let repeated = net.cli(&format!("{line} {more}")).json();
        assert_eq!(
            (&repeated["txid"], &repeated["earlier"], &repeated["id"]),
            (&paid["txid"], &json!(true), &json!("invoice-17"))
        );
    }
    assert_eq!(net.cli(&format!("{line} --memo other")).code, 2);
    assert_eq!(run(net.command(&line.replace("invoice-17", "")).arg(" invoice-17\r")).json()["txid"], paid["txid"]);
    run(net.command(&line.replace("invoice-17", "")).arg("")).fails_with("empty");
    net.cli(&line.replace("17", "18")).ok();
    assert_eq!((net.money(&shop), net.records()), (10 * TIME, Vec::new()));
}

/// Regression test: the record was dropped without a word, and its id paid twice.
#[test]
fn a_damaged_record_stops_payments_and_one_with_other_line_ends_is_read() {
    let net = Net::new();
    let line = format!("{} send {} 5 --id a", by(ANN), net.address(SHOP));
    net.cli(&format!("{line} --wait 0 --rpc {}", two_faced(&net))).fails_with("may still become final");
    net.await_empty_pool();
    let record = net.records()[0].move_to_file();
    let text = std::fs::read_to_string(&record).unwrap();
    for length in [0, 20, text.len() - 1] {
        std::fs::write(&record, &text[..length]).unwrap();
        net.cli(&line).fails_with("is damaged");
    }
    std::fs::write(&record, text.replace('\n', "\r\n") + "\r").unwrap();
    assert!(net.cli(&line).ok().out.contains("an earlier try paid this"));
    net.cli(&format!("{} cancel --id a", by(ANN))).fails_with("too late");
    assert_eq!(net.money(&net.address(SHOP)), 5 * TIME);

    net.cli(&format!("{line}b --wait 0 --rpc {}", hoarder(&net).0)).fails_with("may still become final");
    let record = net.records()[0].move_to_file();
    std::fs::write(&record, "").unwrap();
    net.cli(&format!("{} history", by(ANN))).ok();
    std::fs::remove_file(record).unwrap();
    net.cli(&format!("{line}b")).ok();
}

#[test]
fn damaged_files_of_a_paid_id_and_of_the_network_name_their_remedies() {
    let net = Net::new();
    net.send(RICH, &net.create_wallet(), "20");
    let line = format!("send {} 5 --id a", net.address(SHOP));
    let txid = net.cli(&line).first_line();
    let only = |pattern: &str| {
        let found = run(command("find").arg(net.path(".timecoin")).args(["-type", "f", "-name", pattern]));
        let path = PathBuf::from(found.first_line());
        std::fs::write(&path, "{").unwrap();
        path
    };
    let trust = only("trust.json");
    net.cli(&line).fails_with("name the network with --genesis");
    std::fs::remove_file(trust).unwrap();
    assert_eq!(net.cli(&format!("{line} --genesis {}", net.genesis.hash())).first_line(), txid);

    let log = net.logs().into_iter().find(|log| log.starts_with(net.path(".timecoin/wallet.json.state"))).unwrap();
    let whole = std::fs::read_to_string(&log).unwrap();
    std::fs::write(&log, whole.replacen("open/", "\n", 1)).unwrap();
    net.cli(&line).fails_with("restore the whole state directory from a backup, or move it away");
    assert!(net.cli("history").ok().out.contains(&txid));
    std::fs::write(&log, whole.replace('\n', "\r\n")).unwrap();
    assert_eq!(net.cli(&line).first_line(), txid);
    std::fs::rename(net.path(".timecoin/wallet.json.state"), net.path("moved")).unwrap();
    assert_eq!(net.cli(&line).first_line(), txid);

    // Versions up to 0.7.0 had a file for each paid id.
    let name = format!("done/id-{}", whole.split("done/id-").nth(1).unwrap().split('"').next().unwrap());
    let id = log.ancestors().nth(2).unwrap().join(name);
    std::fs::remove_dir_all(log.ancestors().nth(2).unwrap()).unwrap();
    std::fs::create_dir_all(id.parent().unwrap()).unwrap();
    std::fs::write(&id, "{").unwrap();
    net.cli(&line).fails_with("this order was paid");
    assert!(net.cli("history").ok().out.contains(&txid));
    std::fs::remove_file(id).unwrap();
    assert_eq!(net.cli(&line).first_line(), txid);
}

#[test]
fn a_keystore_that_has_lost_its_state_directory_says_so() {
    let net = Net::new();
    net.create_wallet();
    assert!(!net.cli("balance").ok().err.contains("new state directory"));
    std::fs::rename(net.path(".timecoin/wallet.json"), net.path("renamed")).unwrap();
    assert!(net.cli("--keystore renamed balance").ok().err.contains("new state directory"));
}

#[test]
fn a_request_that_was_only_sent_and_then_forgotten_is_sent_again() {
    let net = Net::new();
    let forgetful = liar(&net, |request, honest| if is_sending(request) { json!({"result": ""}) } else { honest() });
    let line = format!("{} pay timecoin:{}?amount=2&reference=a", by(ANN), net.address(SHOP));
    let sent = net.cli(&format!("{line} --wait 0 --rpc {forgetful}")).first_line();
    assert_eq!((net.cli(&line).first_line(), net.money(&net.address(SHOP))), (sent, 2 * TIME));
    net.cli(&line).fails_with("already paid");
}

/// Regression test: it paid twice without a word.
#[test]
fn sending_the_contents_of_a_paid_request_needs_again() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let txid = net.cli(&format!("{} pay timecoin:{shop}?amount=2&reference=a", by(ANN))).first_line();
    let send = |rest: &str| net.cli(&format!("{} send {shop} {rest}", by(ANN)));
    send("2 --memo a").fails_with(&format!("already paid by {txid}"));
    for rest in ["2 --memo a --again", "3 --memo a"] {
        assert!(!send(rest).ok().err.contains(&txid), "{rest}");
    }
    assert_eq!(net.money(&shop), (2 + 2 + 3) * TIME);
}

/// Regression test: the payment of an earlier command passed for a new one.
#[test]
fn a_payment_that_is_sent_again_is_called_earlier() {
    let net = Net::new();
    let line = format!("{} send {} 5", by(ANN), net.address(SHOP));
    for (options, sign) in [("", "of an earlier try, sent again"), ("--json", r#""earlier":true"#)] {
        net.cli(&format!("{line} --wait 0 --rpc {}", hoarder(&net).0)).fails_with("may still become final");
        let out = net.cli(&format!("{options} {line}")).ok().out;
        assert!(out.replace("\": ", "\":").contains(sign), "{out}");
    }
    assert_eq!(net.cli(&format!("--json {line}")).json()["earlier"], false);
    assert_eq!(net.money(&net.address(SHOP)), 15 * TIME);
}

#[test]
fn an_interrupted_refund_does_not_pass_for_another_amount() {
    let net = Net::new();
    let line = format!("{} refund {}", by(BOB), net.send(ANN, &net.address(BOB), "10"));
    let before = net.money(&net.address(ANN));
    let (url, kept) = hoarder(&net);
    net.cli(&format!("{line} 1 --wait 0 --rpc {url}")).fails_with("may still become final");
    net.cli(&format!("{line} 6")).fails_with("refunds the same payment");
    net.call("sendrawtransactions", json!([*kept.lock().unwrap()]));
    net.await_empty_pool();
    net.cli(&format!("{line} 6 --again")).ok();
    assert_eq!(net.money(&net.address(ANN)), before + 7 * TIME);
}

#[test]
fn the_rest_of_a_refund_is_offered_and_an_excess_is_named() {
    let net = Net::new();
    let line = format!("{} refund {}", by(BOB), net.send(ANN, &net.address(BOB), "10"));
    let before = net.money(&net.address(ANN));
    net.cli(&format!("{line} 3")).ok();
    net.cli(&format!("{line} 1 --id second --state-dir copy")).ok();
    net.cli(&line).fails_with("--rest to pay the remaining 6 TIME");
    net.cli(&format!("{line} --rest")).ok();
    assert_eq!(net.money(&net.address(ANN)), before + 10 * TIME);
    assert!(net.cli(&format!("{line} 2 --again")).ok().err.contains("exceeds the amount by 2 TIME"));
}

#[test]
fn the_rest_of_a_request_is_offered_and_other_payers_are_named() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let line = format!("pay timecoin:{shop}?amount=2&reference=a");
    net.send(ANN, &shop, "1.5 --memo a");
    net.cli(&format!("{} {line}", by(ANN))).fails_with("--rest to pay the remaining 0.5 TIME");
    net.cli(&format!("{} {line} --rest", by(ANN))).ok();
    for (payer, more) in [(ANN, ""), (ANN, "--rest"), (ANN, "--state-dir copy"), (BOB, "--rest")] {
        net.cli(&format!("{} {line} {more}", by(payer))).fails_with("already paid");
    }
    assert_eq!(net.money(&shop), 2 * TIME);
    // Without a deadline, a link may be a printed code for many payers.
    assert!(net.cli(&format!("{} {line}", by(BOB))).ok().err.contains("2 of 2 TIME were paid before"));
}

/// Regression test: a script paid an order that somebody else had paid.
#[test]
fn a_request_for_one_order_is_paid_once_by_all_payers_together() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let link = net.cli(&format!("request {shop} --amount 2 --reference a --expires 1h")).first_line();
    let pay = |payer, more: &str| net.cli(&format!("{} pay {link} {more}", by(payer)));
    net.send(RICH, &shop, "0.5 --memo a");
    pay(ANN, "").fails_with("--rest to pay the remaining 1.5 TIME");
    pay(ANN, "--rest").ok();
    pay(BOB, "--id b").fails_with("add --again");
    assert_eq!(net.money(&shop), 2 * TIME);
    pay(BOB, "--id b --again").ok();
    assert_eq!(net.money(&shop), 4 * TIME);
}

#[test]
fn a_payroll_is_recognized_in_any_order_of_rows() {
    let net = Net::new();
    let [one, two] = [10, 11].map(|payee| net.address(payee));
    std::fs::write(net.path("a.csv"), format!("{one},1\n{two},2")).unwrap();
    std::fs::write(net.path("b.csv"), format!("Id,Address,Wage\n7,{two},TIME 2.00\n8,{one},TIME 1.00")).unwrap();
    let line = |list: &str| format!("{} send-many --yes {list}", by(ANN));
    net.cli(&line(&format!("a.csv --wait 0 --rpc {}", two_faced(&net)))).fails_with("may still become final");
    net.cli(&line("b.csv")).fails_with("--amount-column");
    net.await_empty_pool();
    let retry = net.cli(&line("b.csv --amount-column wage")).ok();
    assert!(retry.err.contains(r#"amounts from column 3 ("Wage"); ignored: column 1 ("Id")"#), "{}", retry.err);
    assert_eq!([net.money(&one), net.money(&two)], [TIME, 2 * TIME]);
    // Regression test: it said that the list was paid before, and paid it again.
    net.cli(&line("a.csv")).fails_with("add --again");
    assert_eq!(net.money(&one), TIME);
    net.cli(&line("a.csv --again")).ok();
    for is_new in [true, false] {
        assert_eq!(net.cli(&line("a.csv --id february")).ok().err.contains("but not under this id"), is_new);
    }
    assert_eq!(net.money(&one), 3 * TIME);

    std::fs::write(net.path("c.csv"), format!("{one},5")).unwrap();
    let runs =
        [(); 2].map(|()| net.command(&line("c.csv"))).map(|mut command| std::thread::spawn(move || run(&mut command)));
    assert_eq!(runs.map(|run| run.join().unwrap().code).iter().sum::<i32>(), 1);
    assert_eq!(net.money(&one), 8 * TIME);
}

#[test]
fn a_retry_finds_its_payment_whichever_state_directory_it_gets() {
    let net = Net::new();
    net.cli("--keystore w wallet create --network devnet").ok();
    let address = net.cli("--keystore w address").first_line();
    net.send(RICH, &address, "50");
    let (url, shop) = (two_faced(&net), net.address(SHOP));
    let mut paid = 0;
    let mut retry = |first: &str, between: &dyn Fn(), second: &str| {
        let send =
            |more: &str| run(net.command(&format!("--keystore w send {shop} 1 {more}")).env("TMPDIR", net.home.path()));
        send(&format!("{first} --wait 0 --rpc {url}")).fails_with("may still become final");
        net.await_empty_pool();
        between();
        assert!(send(second).ok().out.contains("an earlier try paid this"), "{first}, {second}");
        paid += TIME;
        assert_eq!(net.money(&shop), paid);
    };
    retry("", &|| {}, "--state-dir w.state");
    retry("--state-dir ./w.state/", &|| {}, "");
    // Version 0.2.0 kept the state of `--state-dir w.state` in a directory below it.
    retry(
        "--state-dir old",
        &|| std::fs::rename(net.path(&format!("old/{address}")), net.path(&format!("w.state/{address}"))).unwrap(),
        "",
    );
    // A file in place of a directory is unwritable even for root.
    std::fs::remove_dir_all(net.path("w.state")).unwrap();
    let _ = std::fs::remove_dir_all(net.path(".timecoin"));
    ["w.state", ".timecoin"].iter().for_each(|name| std::fs::write(net.path(name), "").unwrap());
    retry("", &|| {}, "");
    run(net.command(&format!("--keystore w send {shop} 1 --id a")).env("TMPDIR", net.home.path()))
        .fails_with("--state-dir");
    net.cli(&format!("--keystore w send {shop} 1 --state-dir w.state")).fails_with("w.state");
    retry("", &|| std::fs::remove_file(net.path("w.state")).unwrap(), "");
}

#[test]
fn a_payment_that_is_not_final_is_listed_and_can_be_cancelled() {
    let net = Net::new();
    let ((url, kept), shop) = (hoarder(&net), net.address(SHOP));
    let cli = |line: &str| net.cli(&format!("{} {line}", by(ANN)));
    assert_eq!(cli("unfinished").first_line(), "no unfinished payments");
    cli(&format!("send {shop} 5 --id a --memo rent --wait 0 --rpc {url}"))
        .fails_with("final\nnext: repeat this command");
    let listed = cli("--json unfinished").json()[0].take();
    assert_eq!([&listed["id"], &listed["stage"], &listed["memo"]], ["a", "signed", "rent"]);
    assert!(cli("unfinished").ok().out.contains(&shop));
    assert!(cli("cancel --id a").first_line().starts_with("cancelled"));
    let late = net.call("sendrawtransactions", json!([*kept.lock().unwrap()]));
    assert!(late[0]["error"].is_object() && net.money(&shop) == 0 && net.records().is_empty(), "{late}");
    cli(&format!("send {shop} 6 --id a")).fails_with("was cancelled by");
    let paid = cli(&format!("send {shop} 6 --id b")).first_line();
    cli(&format!("cancel {paid}")).fails_with("too late");

    cli(&format!("send {shop} 7 --wait 0 --rpc {}", two_faced(&net))).fails_with("may still become final");
    net.await_empty_pool();
    let listed = cli("--json unfinished").json()[0].take();
    assert_eq!(listed["stage"], "proved");
    cli(&format!("cancel {}", listed["txid"].as_str().unwrap())).fails_with("too late");
    cli(&format!("cancel {} --forget", listed["txid"].as_str().unwrap())).ok();
    cli(&format!("cancel {}", "ab".repeat(32))).fails_with("not an unfinished payment");
}

#[test]
fn a_shop_with_22000_small_coins_can_send_1000() {
    let net = Net::new();
    let shop = net.address(SHOP);
    std::fs::write(net.path("sales"), format!("{shop},1\n").repeat(250)).unwrap();
    (0..88).for_each(|_| drop(net.cli(&format!("{} send-many sales --yes --again", by(RICH))).ok()));
    let line = format!("{} --json send {} 1000", by(SHOP), net.address(10));
    net.cli(&format!("{line} --max-fee 0.0002")).fails_with("--max-fee");
    assert_eq!(net.money(&shop), 22_000 * TIME);
    let ran = net.cli(&line).ok();
    let merges =
        ran.err.lines().filter(|line| serde_json::from_str::<Value>(line).unwrap()["merged"].is_string()).count();
    assert_eq!((merges, net.money(&net.address(10))), (3, 1_000 * TIME));
    assert!(net.money(&shop) > 21_000 * TIME - TIME / 1_000);
}

#[test]
fn send_all_with_an_id_is_one_payment() {
    let net = Net::with(|genesis| genesis.outputs.extend([timecoin_testkit::coin(&key(SHOP).public(), TIME); 400]));
    let line = format!("{} send {} all --id sweep", by(SHOP), net.address(10));
    let txid = net.cli(&line).first_line();
    assert_eq!(net.money(&net.address(SHOP)), 0);
    net.send(ANN, &net.address(SHOP), "1");
    assert_eq!((net.cli(&line).first_line(), net.money(&net.address(SHOP))), (txid, TIME));
}
