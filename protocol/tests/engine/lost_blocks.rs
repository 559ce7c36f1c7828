//! Tests of a vote history that is ahead of the chain (`SPEC.md` D-16).

use crate::engine::history::{
    ME, decide_by_others, empty_status, end_epoch_by_others, missing, prepare, short_epochs, signed,
};
use crate::engine::recovery::{answer_question, questions};
use crate::engine::support::{Node, block_votes_of, payment, requests, seals_of, voted};
use std::sync::Arc;
use timecoin_protocol::block::{BlockPhase, CommittedBlock};
use timecoin_protocol::engine::{Cause, Effect, Input, PeerTag, Record, Refusal, Signing};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::keys::Verified;
use timecoin_protocol::validator::{Epoch, Height};
use timecoin_protocol::wire::{Opinion, Request, Response, StatusResponse};
use timecoin_testkit::select;

pub fn blocks_of(node: &Node) -> Vec<Arc<CommittedBlock>> {
    select!(node.journal, Record::Block(block) => Arc::clone(block))
}

/// Lets a peer with `blocks` answer the node's requests until the node has them all.
pub fn fetch(node: &mut Node, blocks: &[Arc<CommittedBlock>]) -> Vec<Effect> {
    let last = &blocks.last().unwrap().commit;
    let mut effects = Vec::new();
    let mut open = requests(&node.pass_ms(500));
    while let Some((id, request)) = open.pop() {
        let response = match request {
            Request::Status(status) if status.voter.is_none() => {
                Response::Status(StatusResponse { tip: last.height, hash: last.block, ..empty_status() })
            }
            Request::Blocks(asked) => {
                let rest = blocks.iter().filter(|block| block.commit.height >= asked.from);
                Response::Blocks(rest.take(asked.count as usize).cloned().collect())
            }
            _ => continue,
        };
        let more = node.turn(vec![Input::Answered(id, PeerTag(9), Verified::assume_verified(response))]);
        open.extend(requests(&more));
        effects.extend(more);
    }
    assert_eq!(node.engine.chain_state().hash, last.block);
    effects
}

/// Answers the recovery requests in `effects` from the node's own height (D-18).
fn recover(node: &mut Node, effects: &[Effect]) -> Vec<Effect> {
    let state = node.engine.chain_state();
    let status = StatusResponse { tip: state.height, hash: state.hash, epoch: state.epoch, ..empty_status() };
    let said = questions(effects).into_iter().flat_map(|id| answer_question(node, id, status.clone())).collect();
    assert_eq!(node.engine.signing(), Signing::Enabled);
    said
}

/// Regression test: the records were erased, and signing waited for an epoch that could not come.
#[test]
fn a_validator_that_lost_its_blocks_signs_again_in_the_same_epoch_with_its_locks_d_16() {
    short_epochs();
    let mut node = Node::new(ME);
    end_epoch_by_others(&mut node);
    let (first, second, other) = (payment(1, "first"), payment(1, "second"), payment(2, ""));
    assert_eq!(voted(&prepare(&mut node, &first), Phase::Prepare), [first.txid()]);
    let blocks = blocks_of(&node);
    let history = node.restart_without_blocks();
    assert!(history.iter().any(|record| matches!(record, Record::Locked { .. })));

    let mut said = fetch(&mut node, &blocks[..2]);
    said.extend(prepare(&mut node, &second));
    said.extend(node.pass_ms(5_000));
    assert_eq!((signed(&said), questions(&said).len()), (0, 0));
    assert!(matches!(node.engine.signing(), Signing::Recovering { .. }));
    assert_eq!((node.engine.awaited_tip(), node.engine.live_records()), (Some(Height(3)), history));
    assert!(node.journal.iter().all(|record| matches!(record, Record::Block(_))), "only blocks are recorded");

    let said = fetch(&mut node, &blocks);
    assert_eq!((signed(&said), node.engine.awaited_tip()), (0, None), "recovery comes first");
    recover(&mut node, &said);
    let mut said = prepare(&mut node, &second);
    said.extend(prepare(&mut node, &other));
    let prepared = voted(&said, Phase::Prepare);
    assert!(prepared.contains(&other.txid()) && !prepared.contains(&second.txid()), "{prepared:?}");
    assert_eq!(node.engine.chain_state().epoch, Epoch(1));
}

#[test]
fn a_validator_that_lost_its_blocks_keeps_its_seal_and_its_block_votes_d_16() {
    short_epochs();
    let mut node = Node::new(ME);
    let mut said = decide_by_others(&mut node, &[]);
    said.extend(decide_by_others(&mut node, &[]));
    let seals = seals_of(&said);
    let prevote = block_votes_of(&node.pass_ms(3_000))[0];
    assert_eq!((seals.len(), prevote.height, prevote.phase), (1, Height(3), BlockPhase::Prevote));
    let blocks = blocks_of(&node);
    node.restart_without_blocks();

    let mut said = fetch(&mut node, &blocks);
    said.extend(recover(&mut node, &said.clone()));
    said.extend(prepare(&mut node, &payment(1, "")));
    said.extend(node.pass_ms(3_000));
    assert_eq!((seals_of(&said), voted(&said, Phase::Prepare)), (seals, Vec::new()));
    assert_eq!(block_votes_of(&said), [], "it has prevoted in this round");
    assert!(node.status(0).votes.contains(&prevote));
}

#[test]
fn a_payment_is_refused_and_not_swallowed_while_blocks_are_missing_d_16() {
    let mut node = Node::new(ME);
    node.grow_to(1);
    node.restart_without_blocks();
    let answers = select!(node.submit(&payment(1, "")), Effect::Admission(_, answer) => answer.clone());
    assert!(matches!(answers[..], [Err(Refusal::MissingInput(_))]), "{answers:?}");
}

#[test]
fn a_suspension_outlives_the_loss_of_the_blocks_d_15_d_16() {
    let mut node = Node::new(ME);
    node.restart_with(missing());
    decide_by_others(&mut node, &[]);
    let (before, blocks) = (node.engine.signing(), blocks_of(&node));
    node.restart_without_blocks();
    fetch(&mut node, &blocks);
    assert_eq!(node.engine.signing(), before);
}

/// The history is an old copy, and the key has signed on.
#[test]
fn an_own_precommit_above_the_tip_of_the_history_disables_signing_d_16_d_17() {
    let mut node = Node::new(ME);
    node.grow_to(1);
    let old = node.journal.clone();
    node.grow_to(3);
    let blocks = blocks_of(&node);
    node.journal = old;
    node.restart_without_blocks();
    fetch(&mut node, &blocks);
    assert!(matches!(node.engine.signing(), Signing::Disabled(found) if found.cause == Cause::OwnSignature));
}

/// A query makes a node want the transaction, which it cannot request yet.
#[test]
fn a_node_that_waits_for_its_blocks_sleeps_between_its_requests_d_16() {
    let mut node = Node::new(ME);
    node.grow_to(1);
    node.restart_without_blocks();
    assert_eq!(node.opinion(payment(1, "").txid()), Opinion::Unknown);
    node.pass_ms(1_000);
    assert!(node.engine.deadline() > Some(node.now));
}

/// Its records may hold the only copy of a vote that the asker has forgotten.
#[test]
fn a_node_that_waits_for_its_blocks_does_not_vouch_for_the_history_of_another_d_18() {
    let mut node = Node::new(ME);
    node.grow_to(1);
    node.restart_without_blocks();
    let question = Request::Status(crate::engine::history::asks_about(1, Height(1)));
    let Some(Response::Status(answer)) = node.ask(question).0 else { panic!("no status") };
    let mut asker = Node::new(1);
    for id in questions(&asker.restart_with(crate::engine::history::recovering())) {
        answer_question(&mut asker, id, answer.clone());
    }
    assert!(matches!(asker.engine.signing(), Signing::Recovering { .. }));
}
