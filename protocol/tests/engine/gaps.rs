//! Tests of a node that has missed votes (`SPEC.md` P-10, F-6).

use crate::engine::history::empty_status;
use crate::engine::recovery::{answer_question, questions};
use crate::engine::support::{Node, child, genesis, keys, node_that, payment, requests, turn, voted};
use std::sync::Arc;
use timecoin_protocol::bounds::STATUS_BATCHES_MAX;
use timecoin_protocol::engine::{Effect, Input, RequestId};
use timecoin_protocol::finality::{Phase, VoteBatch};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::validator::{Epoch, Height};
use timecoin_protocol::wire::{Request, StatusResponse};

/// Ends an outage, and returns the requests for the votes of the other validators, in their order.
fn hear_again(node: &mut Node) -> Vec<RequestId> {
    let now = node.now;
    node.engine.set_hearing(now, false);
    node.engine.set_hearing(now, true);
    questions(&node.turn(vec![Input::Wake]))
}

/// Returns the first other validator's answer, with `count` batches of one vote.
fn listing(node: &Node, vote: (Phase, Txid), count: usize) -> StatusResponse {
    let batch = VoteBatch::sign(Epoch(0), vec![vote], &keys()[node.others()[0]], &genesis().hash());
    StatusResponse { batches: std::iter::repeat_n(Arc::new(batch), count).collect(), ..empty_status() }
}

fn asks_for_votes(effects: &[Effect], txid: Txid) -> bool {
    requests(effects)
        .iter()
        .any(|(_, request)| matches!(request, Request::Certificates(txids) if txids.contains(&txid)))
}

#[test]
fn a_gap_closes_once_the_payments_that_a_third_of_the_weight_voted_for_are_final_p_10() {
    let (mut node, missed) = (Node::new(0), payment(1, ""));
    let asked = hear_again(&mut node);
    assert!(node.engine.has_gap(), "its own quarter of the weight is too little");
    let answer = listing(&node, (Phase::Commit, missed.txid()), 1);
    assert!(asks_for_votes(&answer_question(&mut node, asked[0], answer), missed.txid()));
    node.votes(Phase::Commit, &[missed.txid()], &node.others());
    assert!(node.engine.has_gap(), "the body is missing");
    node.gossip(&[missed]);
    assert!(!node.engine.has_gap());
}

#[test]
fn answers_that_are_old_or_ahead_or_cut_close_no_gap_p_10() {
    let mut node = Node::new(0);
    let before = hear_again(&mut node);
    assert_eq!(hear_again(&mut node), [], "a second outage does not hasten the requests");
    node.now = node.now.plus_ms(500);
    let asked = hear_again(&mut node);
    for (id, answer) in [
        (before[0], empty_status()),
        (asked[0], listing(&node, (Phase::Prepare, Txid([1; 32])), STATUS_BATCHES_MAX)),
        (asked[1], StatusResponse { tip: Height(1), ..empty_status() }),
    ] {
        answer_question(&mut node, id, answer);
        assert!(node.engine.has_gap(), "{id:?}");
    }
    assert_eq!(questions(&node.pass_ms(700)), [], "the lists stay too long until the next block");
    answer_question(&mut node, asked[2], empty_status());
    assert!(!node.engine.has_gap());
}

#[test]
fn only_a_block_of_another_proposer_closes_a_gap_p_10() {
    let mut node = node_that(|me| turn(1) == me && turn(2) != me);
    hear_again(&mut node);
    node.grow_to(1);
    assert!(node.engine.has_gap());
    node.grow_to(2);
    assert!(!node.engine.has_gap());
}

#[test]
fn with_a_clock_that_is_ahead_the_second_block_after_a_status_closes_a_gap_p_10() {
    let mut node = node_that(|me| turn(1) != me && turn(2) != me);
    let now = node.now;
    node.engine.set_date_offset(now, 3_600_000);
    let asked = hear_again(&mut node);
    let answer = listing(&node, (Phase::Commit, Txid([1; 32])), 1);
    answer_question(&mut node, asked[0], answer);
    node.grow_to(1);
    assert!(node.engine.has_gap(), "by its date, the block is older than the gap");
    node.grow_to(2);
    assert!(!node.engine.has_gap());
}

/// Regression test: a node whose date was behind took the first block that it fetched for a new one.
#[test]
fn with_a_clock_that_is_behind_no_block_closes_a_gap_by_its_date_p_10() {
    let mut node = node_that(|me| turn(1) != me);
    let now = node.now;
    node.engine.set_date_offset(now, -3_000);
    hear_again(&mut node);
    // The height begins that much later for this node.
    node.pass_to_block();
    node.pass_ms(3_000);
    node.grow_to(1);
    assert!(node.engine.has_gap());
}

#[test]
fn a_validator_votes_during_a_gap_which_no_block_closes_while_votes_get_lost_p_10() {
    let mut node = node_that(|me| turn(1) != me);
    let now = node.now;
    node.engine.set_hearing(now, false);
    node.grow_to(1);
    let mut effects = node.gossip(&[payment(1, "")]);
    effects.extend(node.pass_ms(50));
    assert_eq!(voted(&effects, Phase::Prepare), [payment(1, "").txid()]);
    assert!(node.engine.has_gap());
}

/// Regression test: after a restart, a node fetched the parent's body but not its votes, and showed the child as
/// final only with the next block.
#[test]
fn the_votes_for_the_parent_of_a_certified_payment_are_requested_at_once_f_6() {
    let (mut node, parent) = (Node::new(0), payment(1, ""));
    let payment = child(1, &parent);
    node.votes(Phase::Commit, &[payment.txid()], &node.others());
    node.gossip(&[payment]);
    assert!(asks_for_votes(&node.gossip(std::slice::from_ref(&parent)), parent.txid()));
}
