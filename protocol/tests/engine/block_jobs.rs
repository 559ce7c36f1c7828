//! Tests of blocks that the engine's owner builds and validates.

use crate::engine::blocks::{prevotes, voter};
use crate::engine::support::{Node, genesis, keys, payment, proposals_of, turn, voted};
use timecoin_protocol::block::{BlockPhase, Proposal};
use timecoin_protocol::engine::{Effect, Input};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::validator::Round;

/// Runs the waiting job, and the turn after it.
fn execute(node: &mut Node) -> Vec<Effect> {
    let executed = node.engine.take_block_job().unwrap().run(node.engine.ledger()).unwrap();
    node.engine.finish_block_job(executed);
    node.turn(vec![Input::Wake])
}

#[test]
fn a_payment_becomes_final_while_a_block_is_validated_and_no_timeout_overtakes_the_block() {
    let mut node = voter();
    node.engine.delegate_blocks(0);
    let proposal = node.proposal(0, &[], None);
    let hash = proposal.block.header.hash();
    let mut effects = node.propose(proposal);

    let txid = payment(1, "").txid();
    effects.extend(node.gossip(&[payment(1, "")]));
    for phase in [Phase::Prepare, Phase::Commit] {
        assert!(!node.engine.has_quorum(&txid, phase));
        effects.extend(node.votes(phase, &[txid], &node.others()[..2]));
        assert!(node.engine.has_quorum(&txid, phase));
        assert_eq!(voted(&effects, phase), [txid]);
    }
    effects.extend(node.pass_ms(20_000));
    assert_eq!(prevotes(&effects), []);
    assert_eq!(prevotes(&execute(&mut node)), [Some(hash)]);
}

#[test]
fn an_invalid_block_gets_a_prevote_for_nil_after_one_job() {
    let mut node = voter();
    node.engine.delegate_blocks(0);
    let mut block = node.proposal(0, &[], None).block;
    block.header.utxo_set.0[0] ^= 1;
    node.propose(Proposal::sign(Round(0), None, block, &keys()[turn(1)], &genesis().hash()));
    assert_eq!(prevotes(&execute(&mut node)), [None]);
    assert!(node.engine.take_block_job().is_none());
}

#[test]
fn a_proposer_signs_its_block_once_it_is_built_and_does_not_validate_it_again() {
    let mut node = Node::new(turn(1));
    node.engine.delegate_blocks(1);
    let txids = [payment(1, "").txid()];
    node.gossip(&[payment(1, "")]);
    node.votes(Phase::Prepare, &txids, &node.others());
    assert_eq!(proposals_of(&node.begin_height()), []);
    let effects = execute(&mut node);
    let block = &proposals_of(&effects)[0].block;
    assert_eq!(block.txids, txids);
    assert_eq!(prevotes(&effects), [Some(block.header.hash())]);
}

#[test]
fn votes_of_far_rounds_stay_bounded_while_a_job_runs_r_15() {
    let mut node = voter();
    node.engine.delegate_blocks(0);
    let proposal = node.proposal(0, &[], None);
    node.propose(proposal);
    for round in 0..500 {
        node.block_votes(round, BlockPhase::Prevote, None, &node.others()[..1]);
    }
    assert!(node.engine.usage().all(|kept| kept.fits()));
}
