//! Before rule set 4, an engine neither keeps nor passes on a group's entry (`SPEC.md` U-6).

use super::refusal;
use crate::engine::support::{Node, child, genesis, node_that, payment, requests, turn};
use std::sync::Arc;
use timecoin_protocol::block::Block;
use timecoin_protocol::engine::{Effect, Input, PeerTag, Refusal, Verdict};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::wire::{Request, Response};
use timecoin_testkit::{Team, select};

fn by_group(payment: &Transaction) -> Transaction {
    Team::new(2, 3).sign(&payment.body, &[0, 1], &genesis().hash())
}

#[test]
fn gossip_with_an_entry_is_ignored_as_a_whole_and_without_a_penalty_u_6() {
    let valid = payment(1, "");
    let orphan = by_group(&child(2, &payment(2, "")));
    for message in [vec![orphan.clone()], vec![valid.clone(), orphan], vec![valid, by_group(&payment(2, ""))]] {
        let mut node = Node::new(0);
        let effects = node.gossip(&message);
        assert_eq!(select!(effects, Effect::Verdict(_, verdict) => *verdict), [Verdict::Ignore]);
        assert!(!effects.iter().any(|effect| matches!(effect, Effect::Penalty(..))));
        assert_eq!((node.engine.gauges().orphans, node.engine.gauges().pool_transactions), (0, 0));
    }
}

#[test]
fn a_user_learns_of_the_rules_whatever_the_inputs_and_the_txid_stays_free_u_6() {
    let mut node = Node::new(0);
    for transaction in [by_group(&payment(1, "")), by_group(&child(2, &payment(2, "")))] {
        let effects = node.submit(&transaction);
        assert!(matches!(refusal(&effects), Some(Refusal::Invalid(error)) if error.may_be_valid_later()));
        assert!(!effects.iter().any(|effect| matches!(effect, Effect::Event(_))), "{effects:?}");
    }
}

#[test]
fn an_entry_that_a_proposal_names_is_not_served_u_6() {
    let mut node = node_that(|me| turn(1) != me);
    let transaction = by_group(&payment(1, ""));
    node.pass_to_block();
    let mut proposal = node.proposal(0, &[], None);
    proposal.block.txids = vec![transaction.txid()];
    proposal.block.header.transactions_root = Block::transactions_root(&proposal.block.coinbase, &proposal.block.txids);
    let mut effects = node.propose(proposal);
    effects.extend(node.pass_ms(100));
    let asks = |(id, request)| matches!(request, Request::Transactions(_)).then_some(id);
    let id = requests(&effects).into_iter().find_map(asks).expect("the body is requested");

    let answer = Response::Transactions(vec![Arc::new(transaction.clone())]);
    node.turn(vec![Input::Answered(id, PeerTag(9), Verified::assume_verified(answer))]);
    let (served, _) = node.ask(Request::Transactions(vec![transaction.txid()]));
    assert_eq!(served, Some(Response::Transactions(Vec::new())));
}
