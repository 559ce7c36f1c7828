//! The payment page and RPC give the same reasons for a delay.

use crate::support::{COIN_UNITS, FEE_UNITS, Node, call};
use crate::web::site::Site;
use serde_json::json;
use std::sync::Arc;
use timecoin_protocol::engine::{Path, RejectReason, Status, Support};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::OutPoint;

/// Checks that page and RPC name this reason, and returns the page and the cause.
async fn reason(site: &Site, txid: Txid, reason: &str) -> (String, serde_json::Value) {
    let server = site.node.serve().await;
    let told = call(&server, "explaintransaction", json!([txid])).await.unwrap();
    let cause = told["causes"][0].clone();
    assert_eq!(cause["reason"], reason, "{told}");
    let page = site.get(&format!("/payment/{txid}")).await;
    assert_eq!(page.status, 200);
    let text = cause["text"].as_str().unwrap();
    assert!(page.body.contains(&text[1..]), "{text} is not in {}", page.body);
    let verdict = told["summary"].as_str().unwrap().split(':').next().unwrap();
    assert!(page.body.contains(&format!("<strong >{verdict}</strong>")), "{verdict} is not in {}", page.body);
    (page.body, cause)
}

#[tokio::test]
async fn a_payment_that_is_voted_on_names_who_has_not_voted() {
    let site = Site::new(Support::default()).await;
    let txid = site.node.admit(&site.payment(0), Status::Pending);
    let (page, cause) = reason(&site, txid, "votes").await;
    let validator = crate::support::key(1).public();
    assert_eq!(cause["validators"], json!([validator]));
    assert!(page.contains(&format!("/validator/{validator}")), "{page}");
}

#[tokio::test]
async fn a_double_spend_names_the_other_payment() {
    let site = Site::new(Support::default()).await;
    let (one, other) = (site.payment(0), site.node.payment(2, &[site.node.coin(0)], &[(4, COIN_UNITS - FEE_UNITS)]));
    let txid = site.node.admit(&one, Status::Contested(other.txid()));
    let other = site.node.admit(&other, Status::Contested(txid));
    let (page, cause) = reason(&site, txid, "conflict").await;
    assert_eq!(cause["txid"], json!(other));
    assert!(page.contains(&format!("/payment/{other}")), "{page}");
}

#[tokio::test]
async fn a_payment_that_spends_one_that_is_not_final_names_it() {
    let site = Site::new(Support::default()).await;
    let parent = site.payment(0);
    let coin = OutPoint { txid: parent.txid(), index: 0 };
    let child = site.node.payment(3, &[coin], &[(4, 100_000)]);
    let parent = site.node.admit(&parent, Status::Pending);
    let txid = site.node.admit(&child, Status::Pending);
    let (page, cause) = reason(&site, txid, "parent").await;
    assert_eq!(cause["txid"], json!(parent));
    assert!(page.contains(&format!("/payment/{parent}")), "{page}");
    site.node.set_status(parent, Status::Final(Path::Votes));
    reason(&site, txid, "votes").await;
}

#[tokio::test]
async fn a_payment_whose_parent_is_unknown_waits_for_it() {
    let parent = Txid([9; 32]);
    let site = Site::new(Support { missing_parent: Some(parent), ..Support::default() }).await;
    let (page, cause) = reason(&site, Txid([8; 32]), "unknown-parent").await;
    assert_eq!(cause["txid"], json!(parent));
    assert!(page.contains(&parent.to_string()) && !page.contains(&format!("/payment/{parent}")), "{page}");
}

#[tokio::test]
async fn without_a_quorum_the_missing_validators_are_named() {
    let mut node = Node::new();
    // Make the only validator another, unreachable node.
    Arc::get_mut(&mut node.view).unwrap().validator = None;
    let site = Site::with(node, Support::default()).await;
    let txid = site.node.admit(&site.payment(0), Status::Pending);
    let (page, cause) = reason(&site, txid, "validators").await;
    assert_eq!(cause["validators"], json!([crate::support::key(1).public()]));
    assert!(page.contains("Their operators have to start them again"), "{page}");
    let overview = site.get("/").await.body;
    let title = overview.split("<h1").nth(1).unwrap().split("</h1>").next().unwrap();
    for part in ["Payments wait", "class=\"trouble\"", "aria-label=\"Warning\""] {
        assert!(title.contains(part), "{title}");
    }
}

#[tokio::test]
async fn a_node_that_is_behind_says_so() {
    let site = Site::new(Support::default()).await;
    let txid = site.node.admit(&site.payment(0), Status::Pending);
    site.node.view.amend(|standing| standing.is_caught_up = false);
    reason(&site, txid, "syncing").await;
    assert!(site.get("/").await.body.contains("This node may be out of date"));
}

#[tokio::test]
async fn a_rejected_payment_says_why_for_good() {
    let site = Site::new(Support::default()).await;
    let (txid, winner) = (Txid([5; 32]), Txid([6; 32]));
    let outcome = timecoin_core::view::Outcome::new(Status::Rejected(RejectReason::Conflict(winner)));
    site.node.view.payments().finish(txid, outcome);
    let (page, cause) = reason(&site, txid, "conflict").await;
    assert_eq!(cause["txid"], json!(winner));
    assert!(page.contains("Another payment spent the same money."), "{page}");
    assert!(page.contains("aria-label=\"Warning\"") && !page.contains("will hold it"), "{page}");
}

#[tokio::test]
async fn a_dropped_payment_is_not_shown_as_failed_unless_its_ancestor_lost_a_conflict() {
    let site = Site::new(Support::default()).await;
    let (txid, ancestor) = (Txid([5; 32]), Txid([6; 32]));
    let reject =
        |txid, why| site.node.view.payments().finish(txid, timecoin_core::view::Outcome::new(Status::Rejected(why)));
    reject(txid, RejectReason::Ancestor(ancestor));
    for (why, has_failed) in [(RejectReason::Evicted, false), (RejectReason::Conflict(Txid([7; 32])), true)] {
        reject(ancestor, why);
        let (page, _) = reason(&site, txid, "ancestor").await;
        let shown = [">Rejected<", "aria-label=\"Warning\"", ">Dropped by this node<", "can still become final"];
        assert_eq!(shown.map(|text| page.contains(text)), [has_failed, has_failed, !has_failed, !has_failed], "{page}");
    }
}
