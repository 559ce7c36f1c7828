//! Late and lost proposals, and the date. Rules: B-12, B-13, B-14, R-17.

use crate::engine::rounds::wait_ms;
use crate::engine::support::{
    COIN, Node, block_votes_of, coin, commit, keys, node_that, payment, proposals_of, spend, turn,
};
use std::sync::Arc;
use timecoin_protocol::block::BlockPhase;
use timecoin_protocol::engine::{Destination, Effect, Tuning};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{Request, Response};
use timecoin_testkit::select;

/// A proposer could not supply a transaction of its own proposal once its pool had dropped it.
#[test]
fn a_proposer_gives_the_transactions_of_its_own_proposal_b_13() {
    let me = node_that(|me| turn(1) == me).me;
    let mut node = Node::tuned(me, Tuning { pool_transactions_max: 2, ..Tuning::default() });
    let (left, right) = (payment(0, "left"), payment(0, "right"));
    node.gossip(&[left.clone(), right.clone()]);
    let others = node.others();
    node.votes(Phase::Prepare, &[left.txid()], &others[..2]);
    let effects = node.begin_height();
    let own = Arc::clone(proposals_of(&effects).first().expect("it is its turn"));
    assert_eq!(own.block.txids, [left.txid()], "contested, with an honest vote (B-10)");

    // Payments that are worth more fill the pool.
    let dear = |n: usize| spend(n, coin(n), COIN, 400_000, "");
    node.gossip(&[dear(1), dear(2)]);
    let asked = Request::Transactions(vec![left.txid()]);
    match node.ask(asked).0 {
        Some(Response::Transactions(found)) => {
            assert_eq!(found.len(), 1, "peers need it to judge the proposal");
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_missing_proposal_is_requested_from_its_proposer_b_13() {
    let asked = |effects: Vec<Effect>| select!(effects, Effect::Request(_, Destination::Validator(key), Request::Status(_)) => *key);
    let mut node = node_that(|me| turn(1) != me);
    node.begin_height();
    assert_eq!(asked(node.pass_ms(330)), [], "gossip has a third of the timeout");
    assert_eq!(asked(node.pass_ms(10)), [keys()[turn(1)].public()]);
    let proposal = node.proposal(0, &[], None);
    node.propose(proposal);
    assert_eq!(asked(node.pass_ms(2_000)), []);
}

#[test]
fn a_late_proposal_at_most_doubles_the_timeout_and_blocks_shorten_it_again_r_17() {
    for (late_ms, last_height, expected_ms) in
        [(100, 1, 1_000), (900, 1, 1_200), (30_000, 1, 1_333), (30_000, 2, 1_000)]
    {
        let mut node = node_that(|me| (1..=3).all(|height| turn(height) != me));
        node.begin_height();
        node.pass_ms(late_ms);
        let proposal = node.proposal(0, &[], None);
        let (hash, others) = (proposal.block.header.hash(), node.others());
        node.propose(proposal);
        node.block_votes(0, BlockPhase::Precommit, Some(hash), &others);
        node.last_commit = Some(commit(Height(1), 0, hash, &others));
        node.grow_to(last_height);
        node.pass_ms(1_000);
        assert_eq!(wait_ms(&mut node, 0), expected_ms, "{late_ms} ms late");
    }
}

/// Regression test: the last proposer always timed out too early for the next slow proposal.
#[test]
fn a_validators_own_turn_does_not_shorten_its_timeout_r_17() {
    let mut node = node_that(|me| turn(1) != me && turn(2) == me && turn(3) != me);
    node.begin_height();
    node.pass_ms(900);
    let proposal = node.proposal(0, &[], None);
    let (hash, others) = (proposal.block.header.hash(), node.others());
    node.propose(proposal);
    node.block_votes(0, BlockPhase::Precommit, Some(hash), &others);
    node.grow_to(2);
    let due_ms = node.engine.chain_state().next_due_ms(&crate::engine::support::genesis().params);
    node.pass_ms(due_ms.saturating_sub(node.now.millis()));
    assert_eq!(wait_ms(&mut node, 0), 1_200, "1,800 ms, shortened once");
}

/// A validator kept the date of its start, and voted for no block after its clock was corrected.
#[test]
fn blocks_follow_a_date_that_is_corrected_in_either_direction_b_12() {
    const WRONG_MS: u32 = 7_200_000;
    let mut ahead = node_that(|me| turn(1) == me);
    let mut behind = Node::new(ahead.others()[0]);
    let date = ahead.now;
    ahead.now = date.plus_ms(WRONG_MS.into());
    ahead.engine.set_date_offset(date.plus_ms(WRONG_MS.into()), -i64::from(WRONG_MS));
    let proposal = proposals_of(&ahead.begin_height()).remove(0);
    assert_eq!(proposal.block.header.time_ms, date.millis() + 900);

    behind.engine.set_date_offset(date, -i64::from(WRONG_MS));
    behind.propose(Arc::unwrap_or_clone(Arc::clone(&proposal)));
    assert_eq!(block_votes_of(&behind.pass_ms(5_000)), []);
    behind.engine.set_date_offset(date.plus_ms(5_000), 0);
    assert_eq!(block_votes_of(&behind.pass_ms(1))[0].block, Some(proposal.block.header.hash()));
}
