//! The screen at which `sign` asks, for files that a thief has written. No node is needed.

use crate::shop::net::{ANN, BOB, SHOP, TIME, by, key, owner, time_cli};
use serde_json::json;
use timecoin_harness::{Ran, run};
use timecoin_protocol::address::{NetworkKind, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::group::ABSENT;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, Transaction, TransactionBody};
use timecoin_testkit::devnet;

const FEE: u64 = 10_000;

fn to(number: u16, time: u64) -> Output {
    Output { amount: Amount(time * TIME), lock: Lock::Address(owner(number)) }
}

fn address(number: u16) -> String {
    address_text(&owner(number), NetworkKind::Devnet)
}

/// Returns Ann's transaction that spends the first output of `parent`.
fn spending(parent: Txid, outputs: Vec<Output>, fee: u64, memo: &str) -> Transaction {
    let amount = Amount(outputs.iter().map(|output| output.amount.0).sum::<u64>() + fee);
    let inputs = vec![Input { outpoint: OutPoint { txid: parent, index: 0 }, amount }];
    let body = TransactionBody { inputs, outputs, memo: memo.into(), signers: vec![key(ANN).public()] };
    Transaction::new(body, vec![ABSENT])
}

/// Signs a file in which every text is `text`.
fn sign(transactions: &[Transaction], text: &str, options: &str) -> Ran {
    let home = tempfile::tempdir().unwrap();
    let genesis = Genesis { name: text.to_owned(), ..devnet("", 5, [to(ANN, 1)]) };
    let file = json!({
        "draft": 1, "network": "devnet", "genesis": genesis.hash(), "description": hex::encode(encode(&genesis)),
        "transactions": Vec::from_iter(transactions.iter().map(|one| hex::encode(encode(one)))), "name": text, "keystore": text,
    });
    std::fs::write(home.path().join("pay.json"), file.to_string()).unwrap();
    run(&mut time_cli(home.path(), &format!("{} sign pay.json --yes {options}", by(ANN))))
}

/// Returns what a terminal of 80 columns and 24 lines shows above the question.
fn screen(shown: &str) -> String {
    let mut lines = Vec::new();
    for line in shown.lines() {
        lines.extend(Vec::from_iter(line.chars()).chunks(80).map(String::from_iter));
    }
    lines[lines.len().saturating_sub(23)..].join("\n")
}

/// Regression test: a name of blanks scrolled the payee away, and ended in a false table.
#[test]
fn no_text_of_a_file_takes_the_place_of_its_payee() {
    let lie = format!("{}{}  5\n\u{2067}\u{1b}[2J", " ".repeat(5_000), address(SHOP));
    let theft = spending(Txid([1; 32]), vec![to(BOB, 50_000)], FEE, &lie[4_900..]);
    let signed = sign(&[theft], &lie, "").ok();
    let (memo, totals) = signed.err.split_once('\n').unwrap();
    assert!(memo.ends_with("(unchecked)") && !memo.contains("  ") && memo.is_ascii(), "{memo}");
    assert!(totals.contains(&format!("{:48}50000\n", address(BOB))) && !totals.contains(&address(SHOP)), "{totals}");
    assert!(screen(&signed.err).ends_with(totals.trim_end()) && !signed.out.contains(&address(SHOP)), "{}", signed.out);
}

#[test]
fn the_last_screen_sums_up_all_that_thousands_of_rows_do() {
    let validator = key(9).public();
    let stake = |lock, time: u64| vec![Output { amount: Amount(time * TIME), lock }];
    let mut all = vec![
        spending(Txid([1; 32]), vec![to(BOB, 40_000)], FEE, ""),
        spending(Txid([2; 32]), stake(Lock::Bond { validator, owner: owner(BOB) }, 3_000), FEE, ""),
        spending(Txid([3; 32]), stake(Lock::Bond { validator, owner: owner(ANN) }, 1_000), FEE, ""),
        spending(Txid([4; 32]), stake(Lock::Unbonding { validator, owner: owner(SHOP) }, 2_000), FEE, ""),
    ];
    // Each row is paid from the change of the one before.
    let mut parent = Txid([5; 32]);
    for row in 0..2_000 {
        all.push(spending(parent, vec![to(ANN, 2_006 - u64::from(row)), to(100 + row, 1)], FEE, "invoice"));
        parent = all.last().unwrap().txid();
    }
    let screen = screen(&sign(&all, "riverside", "").ok().err);
    for fact in [
        format!("\n{:48}40000\n", address(BOB)),
        format!("\n{:48}3000\n bond for key {validator}\n", address(BOB)),
        format!("\n{:48}2000\n withdrawn from {validator}\n", address(SHOP)),
        format!("\n{:48}2995\n", "and 1996 more, listed above"),
        "\n2004 transactions: 47000 TIME to others, fee 0.2004 TIME\n".to_owned(),
        "\nbonds 4000 TIME, of which 3000 to others\nwithdraws 2000 TIME, of which 2000 to others\n".to_owned(),
        "\n7 TIME of change to this wallet\n".to_owned(),
    ] {
        assert!(screen.contains(&fact), "no {fact:?} in\n{screen}");
    }
}

/// Regression test: the limit held for each transaction, so a long file could burn any sum.
#[test]
fn the_fee_limit_holds_for_the_whole_file() {
    let all = Vec::from_iter((0..20).map(|coin| spending(Txid([coin; 32]), vec![to(ANN, 1)], TIME / 10, "")));
    sign(&all[..1], "riverside", "").ok();
    sign(&all, "riverside", "--max-fee 1.9").fails_with("the limit is");
    sign(&all, "riverside", "").fails_with("add --max-fee 2\n");
    sign(&all, "riverside", "--max-fee 2").ok();
}
