//! Restart bugs found by fuzzing the engine (`SPEC.md` F-4, D-12, D-13).

use crate::engine::support::{COIN, FEE, Node, block_votes_of, child, coin, node_that, payment, spend, turn, voted};
use timecoin_protocol::block::BlockPhase;
use timecoin_protocol::engine::{Effect, Event, Past, Path, Record, Status, Tuning};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::wire::Opinion;

fn is_final(effects: &[Effect], wanted: Txid) -> bool {
    effects.iter().any(|effect| {
        matches!(effect, Effect::Event(Event::Status { txid, status: Status::Final(Path::Votes), .. }) if *txid == wanted)
    })
}

/// Regression test from `engine_step`: a validator saw a Commit quorum but had missed the Prepare
/// votes, and rightly did not vote Commit. After a restart it did, assuming that every final
/// payment has a prepare certificate. Seals rely on Commit voters being able to show one.
#[test]
fn after_a_restart_no_commit_is_voted_without_a_prepare_certificate_f_4() {
    let mut node = Node::new(0);
    let (missed, other) = (payment(1, ""), payment(2, ""));
    let effects = node.gossip(std::slice::from_ref(&missed));
    assert_eq!(voted(&effects, Phase::Prepare), [missed.txid()], "its body and lock are durable");
    let heard = node.votes(Phase::Commit, &[missed.txid()], &[1, 2, 3]);
    assert!(is_final(&heard, missed.txid()));
    assert_eq!(voted(&heard, Phase::Commit), []);
    // Received votes become durable with the next record (D-12).
    node.gossip(std::slice::from_ref(&other));
    let mut next = node.votes(Phase::Prepare, &[other.txid()], &[1, 2, 3]);
    next.extend(node.pass_ms(25));
    assert_eq!(voted(&next, Phase::Commit), [other.txid()]);

    let mut back = node.restart();
    back.extend(node.pass_ms(100));
    assert!(is_final(&back, missed.txid()), "what is final stays final (D-13)");
    assert_eq!(voted(&back, Phase::Commit), []);
}

/// Regression test: after a compaction and two restarts, the body of a payment with our Commit vote
/// could be lost. A conflicting vote could then follow, and the seal omitted the payment.
#[test]
fn own_commit_votes_and_their_inputs_outlive_restarts_whatever_became_of_the_body_f_7() {
    let mut node = Node::new(0);
    let (left, right) = (payment(1, "left"), payment(1, "right"));
    let others = node.others();
    node.gossip(std::slice::from_ref(&left));
    assert_eq!(voted(&node.votes(Phase::Prepare, &[left.txid()], &others), Phase::Commit), [left.txid()]);
    node.compact();
    node.journal.retain(|record| !matches!(record, Record::Transaction(_)));
    for _ in 0..2 {
        node.restart();
        node.compact();
    }
    node.gossip(std::slice::from_ref(&right));
    let mut effects = node.votes(Phase::Prepare, &[right.txid()], &others);
    effects.extend(node.pass_ms(100));
    assert!(!voted(&effects, Phase::Commit).contains(&right.txid()));
    let listed = node.engine.live_records().into_iter().find_map(|record| match record {
        Record::Committing { payments, .. } => Some(payments),
        _ => None,
    });
    assert_eq!(listed, Some(vec![(left.txid(), vec![coin(1)])]));
}

/// Regression test: the pool evicted a payment of a prevoted block. After a restart the block could
/// not be decided, since no peer had to resend it.
#[test]
fn the_payments_of_a_block_that_was_voted_for_outlive_the_pool_and_a_restart_r_9() {
    let me = (0..4).find(|me| Node::new(*me).proposer(0) != *me).unwrap();
    let mut node = Node::tuned(me, Tuning { pool_transactions_max: 8, ..Tuning::default() });
    let cheap: Vec<_> = (0..8).map(|n| spend(n, coin(n), COIN, 1_000, "")).collect();
    let mut effects = node.gossip(&cheap);
    effects.extend(node.pass_ms(50));
    let voted = voted(&effects, Phase::Prepare);
    let unvoted = cheap.into_iter().find(|payment| !voted.contains(&payment.txid())).unwrap();
    node.pass_to_block();
    let proposal = node.proposal(0, std::slice::from_ref(&unvoted), None);
    let hash = proposal.block.header.hash();
    assert!(block_votes_of(&node.propose(proposal)).iter().any(|vote| vote.block == Some(hash)), "it is prevoted");

    node.submit(&spend(20, coin(20), COIN, 2 * FEE, ""));
    assert_eq!(node.opinion(unvoted.txid()), Opinion::Unknown, "the pool dropped it");
    node.compact();
    node.restart();
    let others = node.others();
    node.block_votes(0, BlockPhase::Prevote, Some(hash), &others);
    node.block_votes(0, BlockPhase::Precommit, Some(hash), &others);
    assert_eq!(node.engine.chain_state().hash, hash);
}

/// Regression test: a wallet builds a long chain of final payments by spending its change. Replay
/// restored them before their votes, so from the 65th on they were refused as too long a chain.
/// Final payments were lost, and the epoch could not close.
#[test]
fn a_long_chain_of_final_payments_outlives_a_restart_and_a_block_p_4() {
    let mut node = Node::new((0..4).find(|me| Node::new(*me).proposer(0) != *me).unwrap());
    let others = node.others();
    let mut last = payment(1, "");
    let mut chain = Vec::new();
    for _ in 0..70 {
        node.gossip(std::slice::from_ref(&last));
        node.votes(Phase::Prepare, &[last.txid()], &others);
        assert!(is_final(&node.votes(Phase::Commit, &[last.txid()], &others), last.txid()));
        chain.push(last.txid());
        last = child(1, &last);
    }
    node.pass_ms(50);
    node.compact();
    node.restart();
    node.decide(&[], &[]);
    assert_eq!(node.engine.gauges().pool_final, 70);
    assert!(chain.iter().all(|txid| node.engine.certificate(txid).is_some()));
}

/// Regression test: validators restarted one precommit short of a quorum, and received
/// it during recovery. The decided block was only in their journals, but they requested it from
/// peers.
#[test]
fn a_block_that_is_decided_during_recovery_comes_out_of_the_journal() {
    let mut node = node_that(|me| turn(1) != me);
    node.begin_height();
    let proposal = node.proposal(0, &[], None);
    let (hash, others) = (proposal.block.header.hash(), node.others());
    node.propose(proposal);
    node.block_votes(0, BlockPhase::Prevote, Some(hash), &others);
    node.restart_with(Past { asks_quorum: true, ..Past::default() });
    node.block_votes(0, BlockPhase::Precommit, Some(hash), &others);
    assert_eq!(node.engine.chain_state().hash, hash);
}
