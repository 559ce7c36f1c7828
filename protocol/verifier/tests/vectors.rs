//! Tests the verifier against `protocol/tests/vectors/receipts.json`.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic)]

use serde_json::{Map, Value};
use timecoin_verifier::answer;

fn vectors() -> Map<String, Value> {
    serde_json::from_str(include_str!("../../tests/vectors/receipts.json")).unwrap()
}

#[test]
fn valid_receipts_are_final_and_others_are_refused_with_a_reason() {
    let vectors = vectors();
    for network in ["genesis hash", "genesis"].map(|name| vectors[name].as_str().unwrap()) {
        for (name, receipt) in vectors.iter().filter(|(name, _)| name.contains(": ")) {
            let answer = answer(&format!("{}\n{network}\n1700000000000", receipt.as_str().unwrap()));
            let lines: Vec<&str> = answer.lines().collect();
            assert_eq!(lines[0], if name.starts_with("valid") { "final" } else { "error" }, "{name}: {answer}");
            assert!(lines.len() >= 2 && !lines[1].is_empty(), "{answer}");
        }
    }
}

#[test]
fn a_receipt_of_a_network_that_the_reader_does_not_know_proves_nothing() {
    let vectors = vectors();
    let receipt = vectors["valid: in a block"].as_str().unwrap();
    let other = answer(&format!("{receipt}\n{}\n1700000000000", "ab".repeat(32)));
    assert!(other.starts_with("error\nthe receipt is of another network"), "{other}");
    assert!(answer(&format!("{receipt}\ndev\n1")).starts_with("error\nthe network is neither"));
    assert!(answer("").starts_with("error\nnot a receipt"));
}
