//! Tests of proposing, validating and committing blocks (`SPEC.md` B-10…B-14, D-13, N-22, N-23).

use crate::engine::support::{
    COIN, FEE, Node, block_vote, block_votes_of, coin, commit, genesis, keys, node_that, payment, proposals_of,
    requests, turn_in, voted, wallet,
};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::{BlockPhase, CommitSignature, Proposal};
use timecoin_protocol::engine::{Effect, Event, Input, PeerTag, Record};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::keys::Verified;
use timecoin_protocol::transaction::{self, OutPoint, Output, Transaction, TransactionBody};
use timecoin_protocol::validator::{Height, Round, ValidatorIndex};
use timecoin_protocol::wire::{Request, Vote};
use timecoin_testkit::select;

/// Returns a node at the start of height 1 that proposes neither in its first two rounds nor in
/// round 0 of height 2.
pub fn voter() -> Node {
    let turns = [(1, 0), (1, 1), (2, 0)].map(|(height, round)| turn_in(height, round));
    let mut node = node_that(|me| !turns.contains(&me));
    node.begin_height();
    node
}

pub fn prevotes(effects: &[Effect]) -> Vec<Option<timecoin_protocol::hash::BlockHash>> {
    block_votes_of(effects).iter().filter(|vote| vote.phase == BlockPhase::Prevote).map(|vote| vote.block).collect()
}

fn committed(effects: &[Effect]) -> Vec<timecoin_protocol::block::CommittedBlock> {
    select!(effects, Effect::Event(Event::Block { block, .. }) => block.as_ref().clone())
}

/// Decides an empty block.
fn decide_empty(node: &mut Node, parent: Option<timecoin_protocol::block::Commit>) -> Vec<Effect> {
    let proposal = node.proposal(0, &[], parent);
    let hash = proposal.block.header.hash();
    let others = node.others();
    let mut effects = node.propose(proposal);
    effects.extend(node.block_votes(0, BlockPhase::Prevote, Some(hash), &others));
    effects.extend(node.block_votes(0, BlockPhase::Precommit, Some(hash), &others));
    effects
}

/// Covers the choice of transactions to propose (B-10).
#[test]
fn the_proposer_offers_what_is_certified_and_nothing_fresh() {
    let proposer = Node::new(0).proposer(0);
    let mut node = Node::new(proposer);
    let (certified, fresh) = (payment(1, ""), payment(2, ""));
    node.gossip(std::slice::from_ref(&certified));
    let others = node.others();
    node.votes(Phase::Prepare, &[certified.txid()], &others);
    node.pass_ms(890);
    node.gossip(&[fresh]);
    let effects = node.pass_ms(100);
    assert_eq!(proposals_of(&effects)[0].block.txids, [certified.txid()]);
}

/// Returns a node that prevoted one side of a double spend in round 0, and its effects after the
/// other side was certified.
fn promised() -> (Node, [Transaction; 2], Vec<Effect>) {
    let mut node = voter();
    let sides = [payment(1, "in the block"), payment(1, "certified")];
    let proposal = node.proposal(0, &sides[..1], None);
    node.gossip(&sides[..1]);
    assert_eq!(prevotes(&node.propose(proposal.clone())), [Some(proposal.block.header.hash())]);
    node.gossip(&sides[1..]);
    let others = node.others();
    let mut effects = node.votes(Phase::Prepare, &[sides[1].txid()], &others);
    effects.extend(node.pass_ms(100));
    (node, sides, effects)
}

/// Covers the conditions for a prevote (B-11) and required records (D-12).
#[test]
fn a_promise_is_recorded_before_a_block_with_an_uncertified_payment_is_prevoted() {
    let (node, [uncertified, _], _) = promised();
    let at = |wanted: fn(&Record) -> bool| node.journal.iter().position(wanted).unwrap();
    let (promise, vote) =
        (at(|record| matches!(record, Record::Promised(..))), at(|record| matches!(record, Record::BlockVote(..))));
    assert!(promise < vote);
    assert_eq!(node.journal[promise], Record::Promised(Height(1), vec![(coin(1), uncertified.txid())]));
}

/// The block may still be decided, so no conflicting payment may become final (B-11).
#[test]
fn no_commit_vote_goes_against_a_block_that_was_prevoted_until_its_height_is_decided() {
    for restarts in [false, true] {
        let (mut node, [_, certified], mut effects) = promised();
        if restarts {
            node.compact();
            effects.extend(node.restart());
            effects.extend(node.pass_ms(100));
        }
        assert_eq!(voted(&effects, Phase::Commit), []);
        // A later round decides a block with neither payment.
        let effects = decide_without(&mut node, 1);
        assert_eq!(voted(&effects, Phase::Commit), [certified.txid()]);
    }
}

/// Covers the conditions for a prevote (B-11).
#[test]
fn a_block_that_conflicts_with_an_own_commit_vote_is_not_prevoted() {
    for compacted in [false, true] {
        let mut node = voter();
        let (committed, other) = (payment(1, "a"), payment(1, "b"));
        let others = node.others();
        node.gossip(std::slice::from_ref(&committed));
        let effects = node.votes(Phase::Prepare, &[committed.txid()], &others);
        assert_eq!(voted(&effects, Phase::Commit), [committed.txid()]);
        if compacted {
            node.compact();
            // Keep only the node's own vote, so that no certificate prevents the prevote.
            let own = keys()[node.me].public();
            node.journal.retain(|record| !matches!(record, Record::Votes(batch) if batch.voter != own));
            node.restart();
            node.begin_height();
        }
        node.gossip(std::slice::from_ref(&other));
        let proposal = node.proposal(0, &[other], None);
        assert_eq!(prevotes(&node.propose(proposal)), []);
    }
}

/// Otherwise its seal would list a payment that no block can include, and could not close the
/// epoch (E-4, B-14).
#[test]
fn a_payment_that_lost_to_a_block_leaves_the_list_of_the_seal() {
    let mut node = voter();
    let (committed, winner) = (payment(1, "a"), payment(1, "b"));
    let others = node.others();
    node.gossip(std::slice::from_ref(&committed));
    node.votes(Phase::Prepare, &[committed.txid()], &others);
    let listed = |node: &Node| {
        node.engine.usage().find(|kept| kept.what == "own Commit votes for what is in no block").unwrap().count
    };
    assert_eq!(listed(&node), 1);
    // The others had not heard of the certificate.
    let proposal = node.proposal(0, std::slice::from_ref(&winner), None);
    let hash = proposal.block.header.hash();
    node.propose(proposal);
    node.gossip(std::slice::from_ref(&winner));
    node.block_votes(0, BlockPhase::Precommit, Some(hash), &others);
    node.pass_ms(100);
    assert_eq!((node.engine.chain_state().height, listed(&node)), (Height(1), 0));
    node.restart();
    assert_eq!(listed(&node), 0);
    node.compact();
    node.restart();
    assert_eq!(listed(&node), 0, "its votes are in the log still");
}

/// Covers the conditions for a prevote (B-11).
#[test]
fn an_uncertified_payment_in_round_1_is_not_prevoted_until_its_certificate_comes() {
    let mut node = voter();
    let others = node.others();
    node.block_votes(1, BlockPhase::Prevote, None, &others[..2]);
    let payment = payment(1, "");
    node.gossip(std::slice::from_ref(&payment));
    let proposal = node.proposal(1, std::slice::from_ref(&payment), None);
    let effects = node.propose(proposal.clone());
    assert!(prevotes(&effects).is_empty());
    assert!(requests(&effects).iter().any(|(_, request)| matches!(request, Request::Certificates(_))), "B-13");
    let mut effects = node.votes(Phase::Prepare, &[payment.txid()], &others);
    effects.extend(node.pass_ms(100));
    assert_eq!(prevotes(&effects), [Some(proposal.block.header.hash())]);
}

/// Regression test (B-11): a node that had missed the Prepare votes refused such blocks after round
/// 0, although a finality certificate implies a prepare certificate.
#[test]
fn a_payment_with_a_finality_certificate_needs_no_prepare_certificate_in_a_block() {
    let mut node = voter();
    let (lost, winner) = (payment(1, "a"), payment(1, "b"));
    node.gossip(std::slice::from_ref(&lost));
    let others = node.others();
    let proposal = node.proposal(0, &[lost], None);
    node.propose(proposal);
    node.gossip(std::slice::from_ref(&winner));
    node.votes(Phase::Commit, &[winner.txid()], &others);
    node.block_votes(1, BlockPhase::Prevote, None, &others[..2]);
    let proposal = node.proposal(1, &[winner], None);
    let hash = proposal.block.header.hash();
    let mut effects = node.propose(proposal);
    effects.extend(node.pass_ms(10));
    assert_eq!(prevotes(&effects), [Some(hash)]);
}

/// Covers the limit on block times (B-12).
#[test]
fn a_block_from_the_future_is_prevoted_when_its_time_has_come() {
    let mut node = voter();
    let now = node.now;
    node.now = now.plus_ms(2_400);
    let proposal = node.proposal(0, &[], None);
    node.now = now;
    let effects = node.propose(proposal.clone());
    assert!(prevotes(&effects).is_empty());
    let effects = node.pass_ms(500);
    assert_eq!(prevotes(&effects), [Some(proposal.block.header.hash())]);
}

/// Regression test (B-13): a requested transaction that arrived by gossip did not trigger
/// revalidation.
#[test]
fn a_proposal_is_judged_when_the_missing_body_comes_by_gossip() {
    let mut node = voter();
    let payment = payment(1, "");
    let proposal = node.proposal(0, std::slice::from_ref(&payment), None);
    let effects = node.propose(proposal.clone());
    assert!(prevotes(&effects).is_empty());
    assert!(requests(&effects).iter().any(|(_, request)| matches!(request, Request::Transactions(_))), "N-20");
    let mut effects = node.gossip(&[payment]);
    effects.extend(node.pass_ms(1));
    assert_eq!(prevotes(&effects), [Some(proposal.block.header.hash())]);
}

/// Covers applying a decided block (B-14).
#[test]
fn a_decided_block_takes_effect_at_once_and_rejects_what_conflicts() {
    let mut node = voter();
    let (winner, loser) = (payment(1, "a"), payment(1, "b"));
    node.gossip(&[loser.clone(), winner.clone()]);
    let others = node.others();
    node.votes(Phase::Prepare, &[winner.txid()], &others);
    let proposal = node.proposal(0, std::slice::from_ref(&winner), None);
    let hash = proposal.block.header.hash();
    node.propose(proposal);
    node.block_votes(0, BlockPhase::Prevote, Some(hash), &others);
    let effects = node.block_votes(0, BlockPhase::Precommit, Some(hash), &others);
    assert_eq!(committed(&effects).len(), 1);
    assert_eq!(node.engine.chain_state().height, Height(1));
    assert_eq!(node.engine.gauges().pool_transactions, 0);
    assert_eq!(node.opinion(loser.txid()), timecoin_protocol::wire::Opinion::Other(winner.txid()));
}

/// Regression test (B-3, R-15): a node six rounds behind counted the deciding precommits, but
/// stored only those within four rounds. It committed the block with one signature, which others
/// refuse as a parent commit.
#[test]
fn a_block_decided_in_a_far_round_is_committed_with_a_quorum_of_precommits() {
    let mut node = voter();
    let proposal = node.proposal(0, &[], None);
    let hash = proposal.block.header.hash();
    node.propose(proposal);
    let others = node.others();
    let effects = node.block_votes(6, BlockPhase::Precommit, Some(hash), &others);
    let block = committed(&effects).remove(0);
    let state = node.engine.chain_state();
    block.commit.verify(state.epoch, &state.validators, &genesis().hash()).unwrap();
}

/// Regression test (B-3): known precommit signatures were skipped regardless of signer. A proposer
/// could attribute one to an absent validator and so reward it.
#[test]
fn a_known_signature_under_another_name_makes_no_commit() {
    let mut node = voter();
    decide_empty(&mut node, None);
    let block = node.engine.chain_state().hash;
    let mut forged = commit(Height(1), 0, block, &node.others());
    let known = forged.signatures[0].signature;
    forged.signatures =
        (0..4).map(|validator: ValidatorIndex| CommitSignature { validator, signature: known }).collect();
    node.pass_ms(1_000);
    let proposal = node.proposal(0, &[], Some(forged));
    let mut effects = node.propose(proposal);
    effects.extend(node.pass_ms(10));
    assert_eq!(prevotes(&effects), [None]);
}

/// Regression test (D-13): a proposer that crashed before its block's transactions were durable
/// signed a second proposal for the round.
#[test]
fn no_second_proposal_is_made_after_a_restart_without_the_bodies_of_the_first() {
    let proposer = Node::new(0).proposer(0);
    let mut node = Node::new(proposer);
    let payment = payment(1, "");
    node.gossip(std::slice::from_ref(&payment));
    let others = node.others();
    node.votes(Phase::Prepare, &[payment.txid()], &others);
    let effects = node.begin_height();
    let first = proposals_of(&effects).remove(0);
    assert_eq!(first.block.txids, [payment.txid()]);
    node.journal = vec![Record::Proposal(first)];
    let mut effects = node.restart();
    effects.extend(node.pass_ms(100));
    assert!(proposals_of(&effects).is_empty());
}

/// Covers restarts (D-13) and durable round state.
#[test]
fn no_round_and_phase_is_voted_in_twice_across_restarts() {
    let mut node = voter();
    let proposal = node.proposal(0, &[], None);
    let effects = node.propose(proposal.clone());
    assert_eq!(prevotes(&effects), [Some(proposal.block.header.hash())]);
    for compacted in [false, true] {
        if compacted {
            node.compact();
        }
        let mut effects = node.restart();
        effects.extend(node.pass_ms(3_000));
        assert!(block_votes_of(&effects).iter().all(|vote| vote.phase != BlockPhase::Prevote || vote.round > Round(0)));
    }
}

/// Regression test: the journal's proof of lock omitted the node's own prevote if that
/// completed the quorum.
#[test]
fn an_own_prevote_that_completes_a_quorum_is_durable_with_the_others() {
    let mut node = voter();
    let proposal = node.proposal(0, &[], None);
    let hash = proposal.block.header.hash();
    let others = node.others();
    node.block_votes(0, BlockPhase::Prevote, Some(hash), &others[..2]);
    let effects = node.propose(proposal);
    assert_eq!(block_votes_of(&effects).iter().map(|vote| vote.block).collect::<Vec<_>>(), [Some(hash); 2]);
    let proofs = select!(node.journal, Record::Prevotes(_, _, block, proof) => (*block, proof.len()));
    assert_eq!(proofs, [(hash, 3)]);
}

/// Covers replay (D-5).
#[test]
fn decided_blocks_are_applied_again_after_a_restart() {
    let mut node = voter();
    decide_empty(&mut node, None);
    let state = node.engine.chain_state().clone();
    node.restart();
    assert_eq!(node.engine.chain_state().hash, state.hash);
}

/// Regression test: a faulty validator could make others store and validate proposals for
/// 2^32 rounds.
#[test]
fn a_proposal_for_a_far_round_is_not_kept() {
    let mut node = voter();
    let round = (100..).find(|round| node.proposer(*round) != node.me).unwrap();
    let proposal = node.proposal(round, &[], None);
    node.propose(proposal);
    assert!(node.status(round).proposals.is_empty());
    let near = (1..).find(|round| node.proposer(*round) != node.me).unwrap();
    let proposal = node.proposal(near, &[], None);
    node.propose(proposal);
    assert_eq!(node.status(near).proposals.len(), 1);
}

/// Regression test (V-3): two next-height proposals signed by any key displaced the real one.
#[test]
fn strangers_take_no_room_of_proposals_for_the_next_height() {
    let mut other = voter();
    let mut node = voter();
    decide_empty(&mut other, None);
    let parent = commit(Height(1), 0, other.engine.chain_state().hash, &other.others());
    other.pass_ms(1_000);
    let real = other.proposal(0, &[], Some(parent));
    for n in 0..4 {
        let stranger = crate::engine::support::wallet(n);
        let fake = Proposal::sign(Round(0), None, real.block.clone(), &stranger, &genesis().hash());
        node.propose(fake);
    }
    let rightful = keys()[other.proposer(0)].public();
    node.propose(real.clone());
    decide_empty(&mut node, None);
    let proposals = node.status(0).proposals;
    assert_eq!(proposals.len(), 1);
    assert_eq!(proposals[0].proposer, rightful);
}

/// Covers the choice of transactions to propose (B-10).
#[test]
fn of_two_conflicting_payments_the_proposer_offers_the_one_with_most_votes() {
    let mut node = Node::new(Node::new(0).proposer(0));
    let (first, second) = (payment(1, "a"), payment(1, "b"));
    node.gossip(&[first.clone(), second.clone()]);
    let others = node.others();
    node.votes(Phase::Prepare, &[second.txid()], &others[..2]);
    node.votes(Phase::Prepare, &[first.txid()], &others[2..]);
    assert_eq!(proposals_of(&node.pass_ms(901))[0].block.txids, [second.txid()], "with half of the weight, at once");
}

/// Regression test (B-10): a payment waiting for its parent is never proposed. With the most votes,
/// it also kept its conflicts out of every block, and all were polled forever.
#[test]
fn a_conflict_that_waits_for_its_parent_keeps_nobody_out_of_a_block() {
    let mut node = Node::new(Node::new(0).proposer(0));
    let (parent, rivals) = (payment(1, "parent"), [payment(1, "a"), payment(2, "b")]);
    let both = spend_both(&parent, 2);
    node.gossip(&[parent.clone(), rivals[0].clone(), rivals[1].clone(), both.clone()]);
    let others = node.others();
    node.votes(Phase::Prepare, &[both.txid()], &others[..2]);
    node.now = node.now.plus_ms(1_600);
    let offered = proposals_of(&node.pass_ms(1)).remove(0).block.txids.clone();
    assert!(offered.contains(&rivals[1].txid()), "{offered:?}");
}

/// Covers the choice of transactions to propose (B-10).
#[test]
fn a_payment_without_votes_is_offered_after_a_second_and_a_half() {
    for (age_ms, offered) in [(1_400, 0), (1_600, 1)] {
        let mut node = Node::new(Node::new(0).proposer(0));
        node.gossip(&[payment(1, "")]);
        node.now = node.now.plus_ms(age_ms);
        assert_eq!(proposals_of(&node.pass_ms(1))[0].block.txids.len(), offered);
    }
}

/// Returns a payment that spends the output of `parent`, a payment of wallet 1, and coin `n`.
fn spend_both(parent: &Transaction, n: usize) -> Transaction {
    let change = parent.body.outputs[0];
    let first = transaction::Input { outpoint: OutPoint { txid: parent.txid(), index: 0 }, amount: change.amount };
    let second = transaction::Input { outpoint: coin(n), amount: Amount(COIN) };
    let outputs = vec![Output { amount: Amount(change.amount.units() + COIN - FEE), lock: change.lock }];
    let body = TransactionBody { inputs: vec![first, second], outputs, memo: vec![], signers: Vec::new() };
    Transaction::sign(body, &[&wallet(1), &wallet(n)], &genesis().hash())
}

/// Has the others decide an empty block in `round`.
fn decide_without(node: &mut Node, round: u32) -> Vec<Effect> {
    let state = node.engine.chain_state().clone();
    let parent = (state.height > Height(0)).then(|| node.last_commit.clone()).flatten();
    let proposal = node.proposal(round, &[], parent);
    let hash = proposal.block.header.hash();
    let others = node.others();
    node.propose(proposal);
    let effects = node.block_votes(round, BlockPhase::Precommit, Some(hash), &others);
    assert_eq!(node.engine.chain_state().height, state.height.next());
    node.last_commit = Some(commit(state.height.next(), round, hash, &others));
    effects
}

/// Covers catching up (N-22) and height hints from votes (N-23).
#[test]
fn a_vote_above_the_next_height_makes_a_node_fetch_what_it_misses() {
    let mut node = voter();
    let other = node.others()[0];
    let vote = block_vote(Height(3), 0, BlockPhase::Prevote, None, other);
    let effects = node.turn(vec![Input::Votes(PeerTag(9), vec![Verified::assume_verified(Vote::Block(vote))])]);
    assert!(!requests(&effects).iter().any(|(_, request)| matches!(request, Request::Blocks(_))));
    let effects = node.pass_ms(260);
    assert!(requests(&effects).iter().any(|(_, request)| matches!(request, Request::Blocks(_))));
    assert!(voted(&effects, Phase::Prepare).is_empty());
}
