//! Tests of fork detection (T-4), checkpoints (T-2) and ledger damage (D-11).

use crate::engine::support::{Node, coin, commit, node_that, payment, requests, turn};
use std::sync::Arc;
use timecoin_protocol::bitmap::Bitmap;
use timecoin_protocol::block::{Block, CommittedBlock};
use timecoin_protocol::engine::{Effect, Event, Fork, Input, Offence, PeerTag, Record, ReplyTag, RequestId, Source};
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::keys::Verified;
use timecoin_protocol::ledger::Unavailable;
use timecoin_protocol::trust::Checkpoint;
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{BlocksRequest, Request, Response, StatusResponse};
use timecoin_testkit::{Host, select};

const PEER: PeerTag = PeerTag(7);

/// Returns two nodes with the same key that faulty validators led to different blocks at height 1.
/// Neither proposes at the first heights.
fn divided() -> (Node, Node) {
    let mut node = node_that(|me| (1..=4).all(|height| turn(height) != me));
    let mut other = Node::new(node.me);
    other.pass_ms(1_500); // gives its blocks later timestamps
    node.decide(&[], &[]);
    other.decide(&[], &[]);
    assert_ne!(tip(&node), tip(&other));
    (node, other)
}

fn tip(node: &Node) -> BlockHash {
    node.engine.chain_state().hash
}

/// Returns the last block that a node decided.
fn last_block(node: &Node) -> CommittedBlock {
    select!(node.journal, Record::Block(block) => block.as_ref().clone()).pop().unwrap()
}

/// Answers the node's next status request as `PEER`.
fn show_status(node: &mut Node, status: StatusResponse) -> Vec<Effect> {
    let asked = node.pass_ms(600);
    let is_status = |request: &Request| matches!(request, Request::Status(_));
    let (id, _) = requests(&asked).into_iter().rfind(|(_, request)| is_status(request)).unwrap();
    node.turn(vec![Input::Answered(id, PEER, Verified::assume_verified(Response::Status(status)))])
}

fn asked_for_blocks(effects: &[Effect]) -> Option<(RequestId, BlocksRequest)> {
    requests(effects).into_iter().find_map(|(id, request)| match request {
        Request::Blocks(request) => Some((id, request)),
        _ => None,
    })
}

fn show_block(node: &mut Node, id: RequestId, block: CommittedBlock) -> Vec<Effect> {
    node.turn(vec![Input::Answered(id, PEER, Verified::assume_verified(Response::Blocks(vec![Arc::new(block)])))])
}

fn forks(effects: &[Effect]) -> Vec<Fork> {
    select!(effects, Effect::Event(Event::Fork(fork)) => *fork)
}

fn is_penalized(effects: &[Effect]) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::Penalty(PEER, Offence::InvalidBlock)))
}

/// Reports the other node's tip to `node`, and serves the block when it is requested.
fn show_other(node: &mut Node, other: &mut Node) -> Vec<Effect> {
    let status = other.status(0);
    let (id, _) = asked_for_blocks(&show_status(node, status)).unwrap();
    show_block(node, id, last_block(other))
}

fn checkpoint(node: &Node) -> Checkpoint {
    Checkpoint::of(node.engine.chain_state())
}

#[test]
fn a_peer_that_claims_another_last_block_is_asked_for_it_t_4() {
    let (mut node, mut other) = divided();
    let effects = show_status(&mut node, other.status(0));
    assert_eq!(forks(&effects), [], "a claim proves nothing");
    let (id, request) = asked_for_blocks(&effects).unwrap();
    assert_eq!(request, BlocksRequest { from: Height(1), count: 1 });
    let effects = show_block(&mut node, id, last_block(&other));
    assert_eq!(forks(&effects), [Fork { height: Height(1), own: tip(&node), other: tip(&other) }]);
}

#[test]
fn whoever_claims_another_block_without_a_commit_is_penalized_and_stops_nobody_t_4() {
    let (mut node, mut other) = divided();
    let (id, _) = asked_for_blocks(&show_status(&mut node, other.status(0))).unwrap();
    let mut block = last_block(&other);
    block.commit.signatures.truncate(2);
    let effects = show_block(&mut node, id, block);
    assert!(is_penalized(&effects) && forks(&effects).is_empty());
    let silent = show_status(&mut node, other.status(0));
    let (id, _) = asked_for_blocks(&silent).unwrap();
    assert_eq!(forks(&node.turn(vec![Input::Failed(id)])), []);
}

/// Otherwise a liar that claims a different tip and goes silent would stall block requests for ten
/// seconds.
#[test]
fn claims_of_another_last_block_keep_nobody_from_catching_up_t_4() {
    let (mut node, mut liar) = divided();
    let mut ahead = Node::new(node.me);
    ahead.grow_to(2);
    assert!(asked_for_blocks(&show_status(&mut node, liar.status(0))).is_some());
    let honest = PeerTag(8);
    let asked = node.pass_ms(600);
    let (id, _) = requests(&asked).into_iter().rfind(|(_, request)| matches!(request, Request::Status(_))).unwrap();
    let status = Verified::assume_verified(Response::Status(ahead.status(0)));
    let effects = node.turn(vec![Input::Answered(id, honest, status)]);
    assert_eq!(asked_for_blocks(&effects).unwrap().1.from, Height(2));
}

#[test]
fn a_peer_that_is_behind_on_the_same_chain_is_asked_for_nothing_t_4() {
    let (mut node, _) = divided();
    let status = node.status(0);
    node.decide(&[], &[]);
    assert_eq!(asked_for_blocks(&show_status(&mut node, status)), None);
}

#[test]
fn a_peer_that_is_behind_on_another_chain_is_found_out_t_4() {
    let (mut node, mut other) = divided();
    let own = tip(&node);
    node.decide(&[], &[]);
    let effects = show_other(&mut node, &mut other);
    assert_eq!(forks(&effects), [Fork { height: Height(1), own, other: tip(&other) }]);
}

#[test]
fn a_next_block_on_top_of_another_one_is_a_fork_t_4() {
    let (mut node, mut other) = divided();
    let first = tip(&other);
    other.decide(&[], &[]);
    let effects = show_other(&mut node, &mut other);
    assert_eq!(forks(&effects), [Fork { height: Height(1), own: tip(&node), other: first }]);
}

#[test]
fn a_checkpoint_decides_which_history_is_right_t_4() {
    for ahead in [0, 1] {
        let (mut node, mut other) = divided();
        let own = checkpoint(&node);
        node.engine.set_checkpoints(vec![own]);
        (0..ahead).for_each(|_| _ = other.decide(&[], &[]));
        let effects = show_other(&mut node, &mut other);
        assert!(is_penalized(&effects) && forks(&effects).is_empty(), "{ahead}");
    }
}

#[test]
fn a_block_in_the_place_of_a_checkpoint_is_not_applied_t_2() {
    let (mut decided, mut other) = divided();
    let expected = Fork { height: Height(1), own: tip(&other), other: tip(&decided) };
    // The block arrives from a peer.
    let mut node = Node::new(other.me);
    node.engine.set_checkpoints(vec![checkpoint(&other)]);
    assert_eq!(forks(&show_other(&mut node, &mut decided)), [expected]);
    assert_eq!(node.engine.chain_state().height, Height(0));
    // The correct block is applied.
    assert_eq!(forks(&show_other(&mut node, &mut other)), []);
    assert_eq!(tip(&node), tip(&other));
}

#[test]
fn an_own_decision_against_a_checkpoint_is_not_applied_t_2() {
    let (decided, other) = divided();
    let mut node = Node::new(other.me);
    node.engine.set_checkpoints(vec![checkpoint(&other)]);
    let (height, hash) = (Height(1), tip(&decided));
    node.pass_to_block();
    let proposal = node.proposal(0, &[], None);
    assert_eq!(proposal.block.header.hash(), hash, "it is the same block at the same moment");
    node.propose(proposal);
    let others = node.others();
    let effects = node.block_votes(0, timecoin_protocol::block::BlockPhase::Precommit, Some(hash), &others);
    assert_eq!(forks(&effects).first(), Some(&Fork { height, own: tip(&other), other: hash }));
    assert_eq!(node.engine.chain_state().height, Height(0));
}

/// Regression test: a node with a damaged ledger banned all honest peers and reported that it was
/// catching up.
#[test]
fn a_decided_block_that_the_ledger_refuses_stops_the_node_and_blames_no_peer_d_11() {
    let mut other = node_that(|me| turn(1) != me);
    let spend = payment(5, "");
    other.gossip(std::slice::from_ref(&spend));
    other.decide(std::slice::from_ref(&spend), &[]);
    let block = last_block(&other);
    assert_eq!(block.block.transactions, [spend]);
    let (status, now) = (other.status(0), other.now);
    let show = |node: &mut Node, block: CommittedBlock, status| {
        node.now = now;
        let (id, _) = asked_for_blocks(&show_status(node, status)).unwrap();
        let answer = Verified::assume_verified(Response::Blocks(vec![Arc::new(block)]));
        let host: &mut Host<_> = node;
        host.turn([Input::Answered(id, PEER, answer)])
    };
    let mut damaged = Node::with_damaged_ledger(other.me, &coin(5));
    assert_eq!(show(&mut damaged, block.clone(), status.clone()).unwrap_err(), Unavailable);

    // A peer that sends other payments under the block's header is penalized.
    let mut forged = block;
    forged.block.transactions = vec![payment(5, "other")];
    let mut damaged = Node::with_damaged_ledger(other.me, &coin(5));
    assert!(is_penalized(&show(&mut damaged, forged, status).unwrap()));
}

/// Shows a node the first block of the network after `change`. Returns the node and its reaction.
fn show_changed(change: impl Fn(&mut CommittedBlock, &[usize])) -> (Node, Vec<Effect>) {
    let mut node = node_that(|me| turn(1) != me);
    let mut other = Node::new(node.me);
    other.decide(&[], &[]);
    let mut block = last_block(&other);
    block.commit = other.last_commit.clone().unwrap();
    change(&mut block, &node.others());
    let (id, _) = asked_for_blocks(&show_status(&mut node, other.status(0))).unwrap();
    let effects = show_block(&mut node, id, block);
    (node, effects)
}

fn under_later_rules(decided: &mut CommittedBlock, signers: &[usize]) {
    let block = &mut decided.block;
    block.coinbase.memo.push(2);
    block.header.transactions_root = Block::transactions_root(&block.coinbase, &[]);
    decided.commit = commit(Height(1), 0, block.header.hash(), signers);
}

/// Regression test: after a rule change, a node penalized every honest peer.
#[test]
fn a_decided_block_that_breaks_the_rules_makes_a_node_hold_n_24() {
    let (mut node, effects) = show_changed(under_later_rules);
    assert!(!is_penalized(&effects));
    let hold = node.engine.hold().unwrap().clone();
    assert!(hold.reason.contains("coinbase"), "{}", hold.reason);
    for _ in 0..2 {
        let mut effects = node.gossip(&[payment(0, "")]);
        effects.extend(node.pass_ms(60_000));
        assert!(matches!(effects[..], [Effect::Verdict(..)]), "it signs and asks nothing: {effects:?}");
        assert_eq!(node.status(0).tip, Height(0), "it answers");
        node.restart();
        node.engine.restore_hold(Arc::clone(&hold.block)).unwrap();
    }
}

/// Regression test: a payment that met the beginning of a hold got no answer.
#[test]
fn a_holding_node_refuses_the_payments_of_its_users_n_24() {
    let (mut node, _) = show_changed(under_later_rules);
    let body = || Verified::assume_verified(payment(0, ""));
    for input in [Input::Test(ReplyTag(7), body()), Input::Transactions(Source::Local(ReplyTag(7)), vec![body()])] {
        let effects = node.turn(vec![input]);
        assert!(matches!(effects[..], [Effect::Admission(ReplyTag(7), Err(_))]), "{effects:?}");
    }
}

#[test]
fn less_than_a_quorum_cannot_make_a_node_hold_n_24() {
    let forgeries: [fn(&mut CommittedBlock, &[usize]); 4] = [
        |block, signers| under_later_rules(block, &signers[..2]),
        |block, _| block.block.coinbase.memo.push(2),
        |block, _| block.block.transactions.push(payment(0, "")),
        |block, _| block.block.listed.push(Bitmap::default()),
    ];
    for forge in forgeries {
        let (node, effects) = show_changed(forge);
        assert!(is_penalized(&effects) && node.engine.hold().is_none());
    }
}

#[test]
fn a_program_that_accepts_the_block_of_an_earlier_hold_goes_on_n_24() {
    let (mut ahead, _) = show_changed(|_, _| {});
    let mut behind = Node::new(ahead.me);
    let block = Arc::new(last_block(&ahead));
    for node in [&mut behind, &mut ahead] {
        node.engine.restore_hold(Arc::clone(&block)).unwrap();
        assert_eq!(node.engine.hold(), None);
    }
}
