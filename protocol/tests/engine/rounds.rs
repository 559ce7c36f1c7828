//! Tests of proposer turns, timeouts and lone locks in the engine (V-3, N-6, R-2, R-16, R-17).

use crate::engine::support::{
    EPOCH_BLOCKS, Node, block_vote, block_votes_of, genesis, keys, node_that, payment, proposals_of, requests, turn,
    turn_in,
};
use std::sync::Arc;
use timecoin_protocol::block::{BlockPhase, BlockVote, Proposal};
use timecoin_protocol::engine::{Effect, Input, Offence, PeerTag};
use timecoin_protocol::finality::{Phase, Seal};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::{Request, Response, StatusResponse};

fn penalties(effects: &[Effect]) -> usize {
    effects.iter().filter(|effect| matches!(effect, Effect::Penalty(PeerTag(9), Offence::InvalidVote))).count()
}

/// Regression test: peers may forward a validator's out-of-turn proposal (N-13). Each node
/// penalized the sender, so two such proposals made all honest nodes ban one another for ten
/// minutes.
#[test]
fn a_proposal_out_of_turn_is_ignored_and_blamed_on_nobody_who_passes_it_on_v_3() {
    let mut node = node_that(|me| turn(1) != me);
    node.begin_height();
    let real = node.proposal(0, &[], None);
    let impostor = keys().into_iter().find(|key| ![real.proposer, keys()[node.me].public()].contains(&key.public()));
    let fake = Proposal::sign(Round(0), None, real.block.clone(), &impostor.unwrap(), &genesis().hash());
    let effects = node.propose(fake);
    assert_eq!((penalties(&effects), node.status(0).proposals.len()), (0, 0));
}

/// The proposer signs only the header (B-2).
#[test]
fn a_spoilt_proposal_is_blamed_on_its_sender_and_leaves_room_for_the_real_one_b_2() {
    let mut node = node_that(|me| turn(1) != me);
    node.begin_height();
    let real = node.proposal(0, &[], None);
    let mut spoilt = real.clone();
    spoilt.block.coinbase.memo.push(0);
    assert_eq!(penalties(&node.propose(spoilt)), 1);
    assert_eq!(block_votes_of(&node.propose(real.clone()))[0].block, Some(real.block.header.hash()));
}

/// The next epoch's proposers depend on the closing block, which this node has not decided yet.
#[test]
fn a_proposal_for_the_first_height_of_the_next_epoch_is_kept_if_its_parent_is_known_v_3() {
    const CLOSING: u64 = 3;
    EPOCH_BLOCKS.set(CLOSING);
    let passive = |me| (1..=CLOSING).all(|height| turn(height) != me);
    for is_known in [true, false] {
        let (mut node, mut ahead) = (node_that(passive), node_that(passive));
        for node in [&mut node, &mut ahead] {
            node.grow_to(CLOSING - 1);
        }
        let others = node.others();
        let seals: Vec<_> = others
            .iter()
            .map(|who| Arc::new(Seal::sign(Epoch(0), Vec::new(), &keys()[*who], &genesis().hash())))
            .collect();
        node.seals(&[], &others);
        ahead.seals(&[], &others);
        let closing = ahead.closing_proposal(0, &[], ahead.last_commit.clone(), &seals);
        let hash = closing.block.header.hash();
        ahead.propose(closing.clone());
        ahead.block_votes(0, BlockPhase::Precommit, Some(hash), &others);
        assert_eq!(ahead.engine.chain_state().epoch, Epoch(1));
        ahead.pass_ms(1_000);
        let round = (0..2).find(|round| ahead.proposer(*round) != ahead.me);
        let Some(round) = round else { continue };
        let commit = crate::engine::support::commit(Height(CLOSING), 0, hash, &others);
        let next = ahead.proposal(round, &[], Some(commit));
        if is_known {
            node.propose(closing.clone());
        }
        node.propose(next.clone());
        if !is_known {
            node.propose(closing);
        }
        node.block_votes(0, BlockPhase::Precommit, Some(hash), &others);
        let kept = node.status(round).proposals;
        assert_eq!(kept, if is_known { vec![next] } else { Vec::new() });
    }
}

/// Answers the node's next status request.
fn answer_status(node: &mut Node, status: StatusResponse) -> Vec<Effect> {
    let effects = node.pass_ms(500);
    let asked = requests(&effects).into_iter().find(|(_, request)| matches!(request, Request::Status(_)));
    let response = Response::Status(status);
    node.turn(vec![Input::Answered(asked.unwrap().0, PeerTag(9), Verified::assume_verified(response))])
}

/// Regression test: a faulty validator can get one honest validator locked alone. The others
/// learned why only on its turn to propose, up to 49 minutes later with a hundred validators.
#[test]
fn whoever_proposes_next_learns_of_a_lone_lock_from_a_status_and_proposes_its_block_again_r_16() {
    // Pick a node that first proposes after round 1.
    let mut node = node_that(|me| turn_in(1, 0) != me && turn_in(1, 1) != me && turn_in(1, 2) == me);
    node.begin_height();
    let others = node.others();
    let (liar, honest) = (others[0], others[1]);
    let proposal = node.proposal(0, &[], None);
    let block = Some(proposal.block.header.hash());
    assert_eq!(block_votes_of(&node.propose(proposal.clone()))[0].block, block);
    node.block_votes(0, BlockPhase::Prevote, block, &[honest]);
    node.block_votes(0, BlockPhase::Prevote, None, &[liar]);
    let prevote = |who| block_vote(Height(1), 0, BlockPhase::Prevote, block, who);
    let votes: Vec<BlockVote> = [node.me, liar, honest].map(prevote).into();
    let status = StatusResponse { votes: votes.clone(), proposals: Vec::new(), ..node.status(0) };
    answer_status(&mut node, status);
    // It shares the whole proof, as well as the vote that it heard first.
    let told = node.status(0).votes;
    assert!(votes.iter().all(|vote| told.contains(vote)), "{told:?}");
    let effects = node.block_votes(2, BlockPhase::Prevote, None, &others[..2]);
    let again = proposals_of(&effects).first().cloned().unwrap();
    assert_eq!((again.round, again.valid_round, Some(again.block.header.hash())), (Round(2), Some(Round(0)), block));
    assert_eq!(again.proof.len(), 3);
    // The proof is durable with the first vote after it.
    node.restart();
    assert_eq!(node.status(2).proposals, [again.as_ref().clone()]);
}

/// Returns how long the node waits for the proposal of `round`, then ends the round with nil votes.
pub fn wait_ms(node: &mut Node, round: u32) -> u64 {
    let begun = node.now;
    loop {
        let effects = node.pass_ms(1);
        if block_votes_of(&effects).iter().any(|vote| (vote.round, vote.phase) == (Round(round), BlockPhase::Prevote)) {
            return (node.now.0 - begun.0) / 1_000;
        }
    }
}

#[test]
fn whoever_missed_its_last_turn_is_waited_for_half_as_long_until_it_is_heard_again_r_17() {
    // The same proposer in rounds 0, 1 and 2.
    let mut node = node_that(|me| (0..3).all(|round| turn_in(1, round) == (me + 1) % 4));
    let others = node.others();
    let proposer = node.proposer(0);
    node.begin_height();
    let late = node.proposal(0, &[], None);
    let next_round = |node: &mut Node, round| _ = node.block_votes(round, BlockPhase::Precommit, None, &others[..2]);
    assert_eq!(wait_ms(&mut node, 0), 1_000);
    next_round(&mut node, 1);
    assert_eq!(wait_ms(&mut node, 1), 750, "{proposer} was silent");
    node.propose(late);
    next_round(&mut node, 2);
    assert_eq!(wait_ms(&mut node, 2), 2_000, "it is back");
}

/// Regression test: a faulty proposer sent one validator a different block, then sent only that
/// validator its precommit for the others' block. The validator decided a block that it could not
/// get and stopped voting, which left the others without a quorum.
#[test]
fn a_validator_that_has_decided_takes_the_decided_block_whatever_it_heard_first_r_10() {
    let mut node = node_that(|me| turn(1) != me);
    node.begin_height();
    let (first, other) = (node.proposal(0, &[], None), node.proposal(0, &[payment(1, "")], None));
    node.gossip(&[payment(1, "")]);
    node.propose(first);
    let (hash, others) = (other.block.header.hash(), node.others());
    node.block_votes(0, BlockPhase::Precommit, Some(hash), &others);
    assert_eq!(node.engine.chain_state().height, Height(0));
    let asked = requests(&node.pass_ms(1_000)).into_iter().find_map(|(_, request)| match request {
        Request::Status(status) => Some(status.round),
        _ => None,
    });
    assert_eq!(asked, Some(Round(0)), "the round whose proposal it lacks");
    node.propose(other);
    assert_eq!(node.engine.chain_state().hash, hash);
}

/// Regression test (N-20): a faulty proposer invented 20,000 transactions. Each new certificate
/// made the node request them again from the same honest peer, until that peer banned it.
#[test]
fn transactions_that_no_peer_has_are_asked_for_at_a_slow_rate_and_not_before_their_round() {
    let mut node = node_that(|me| (0..2).all(|round| turn_in(1, round) != me));
    node.begin_height();
    let asked = |effects: &[Effect]| {
        let bodies = |(_, request): &(_, Request)| matches!(request, Request::Transactions(_));
        requests(effects).iter().filter(|request| bodies(request)).count()
    };
    let (now, later) = (node.proposal(0, &[payment(1, "")], None), node.proposal(1, &[payment(2, "")], None));
    assert_eq!(asked(&node.propose(later)), 0);
    assert_eq!(asked(&node.propose(now)), 1);
    let mut again = 0;
    let others = node.others();
    for n in 3..11 {
        node.gossip(&[payment(n, "")]);
        // Each certificate triggers a revalidation of all proposals.
        again += asked(&node.votes(Phase::Prepare, &[payment(n, "").txid()], &others));
        again += asked(&node.pass_ms(20));
    }
    assert_eq!(again, 0, "in 160 ms");
    assert_eq!(asked(&node.pass_ms(400)), 1);
}
