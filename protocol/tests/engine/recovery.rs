//! Tests of signature recovery after a restart (`SPEC.md` D-18) and of log compaction (D-13).

use crate::engine::history::{
    ME, asks_about, decide_by_others, empty_status, end_epoch_by_others, missing, own_batch, prepare, recovering,
    short_epochs, signed, suspension,
};
use crate::engine::support::{
    Node, block_vote_in, block_votes_of, evidence_of, genesis, keys, payment, proposals_of, requests, seals_of, voted,
};
use std::sync::Arc;
use timecoin_protocol::block::{BlockPhase, BlockVote};
use timecoin_protocol::engine::{Cause, Destination, Effect, Input, Past, PeerTag, Record, RequestId, Signing};
use timecoin_protocol::finality::{Phase, Seal};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::Verified;
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::{Request, Response, StatusResponse};
use timecoin_testkit::select;

/// Returns the signature recovery requests in `effects`.
pub fn questions(effects: &[Effect]) -> Vec<RequestId> {
    let about = |request: &Request| matches!(request, Request::Status(status) if status.voter.is_some());
    requests(effects).into_iter().filter(|(_, request)| about(request)).map(|(id, _)| id).collect()
}

pub fn answer_question(node: &mut Node, id: RequestId, status: StatusResponse) -> Vec<Effect> {
    answer_as(node, PeerTag(9), id, status)
}

fn answer_as(node: &mut Node, peer: PeerTag, id: RequestId, status: StatusResponse) -> Vec<Effect> {
    node.turn(vec![Input::Answered(id, peer, Verified::assume_verified(Response::Status(status)))])
}

/// Returns a validator that has prevoted the proposal of round 0, and its effects so far.
fn after_prevote() -> (Node, Vec<Effect>) {
    short_epochs();
    let mut node = Node::new(ME);
    let mut said = node.pass_ms(1_100);
    if node.proposer(0) != ME {
        let proposal = node.proposal(0, &[], None);
        said.extend(node.propose(proposal));
    }
    (node, said)
}

/// Returns the block requests and their peers.
fn asked_for_blocks(effects: &[Effect]) -> Vec<(RequestId, PeerTag)> {
    select!(effects, Effect::Request(id, Destination::Peer(peer), Request::Blocks(_)) => (*id, *peer))
}

#[test]
fn a_start_signs_nothing_until_a_quorum_was_heard_d_18() {
    short_epochs();
    let mut node = Node::new(ME);
    let mut said = node.restart_with(recovering());
    let asked = questions(&said);
    assert_eq!(asked.len(), 3, "each of the others is asked");
    said.extend(prepare(&mut node, &payment(1, "")));
    said.extend(answer_question(&mut node, asked[0], empty_status()));
    said.extend(node.pass_ms(3_000));
    assert_eq!(signed(&said), 0, "two of four are no quorum");
    assert!(matches!(node.engine.signing(), Signing::Recovering { .. }));
    // A response from another epoch or a greater height does not count.
    said = node.turn(vec![Input::Failed(asked[1])]);
    said.extend(node.pass_ms(800));
    let again = questions(&said);
    assert_eq!(again.len(), 1, "who did not answer is asked again");
    answer_question(&mut node, again[0], StatusResponse { epoch: Epoch(1), ..empty_status() });
    assert!(matches!(node.engine.signing(), Signing::Recovering { .. }));
    let said = node.pass_ms(800);
    let again = questions(&said);
    let heard = answer_question(&mut node, again[0], empty_status());
    assert_eq!(node.engine.signing(), Signing::Enabled);
    let mut said = heard;
    said.extend(node.pass_ms(3_000));
    assert!(!block_votes_of(&said).is_empty(), "it takes part in the height in progress");
}

/// Regression test: a peer that claimed a high tip but served nothing held the only block request
/// for ten seconds, and was asked again at once. It could keep a recovering validator from ever
/// catching up.
#[test]
fn claims_without_blocks_keep_no_validator_from_catching_up_n_22_d_18() {
    short_epochs();
    let (liar, honest) = (PeerTag(7), PeerTag(8));
    let claim = |tip| StatusResponse { tip: Height(tip), ..empty_status() };
    let mut node = Node::new(ME);
    let start = node.restart_with(recovering());
    let questions_of = questions(&start);
    let said = answer_as(&mut node, liar, questions_of[0], claim(1_000));
    let (request, peer) = asked_for_blocks(&said)[0];
    assert_eq!(peer, liar);
    let mut said = node.pass_ms(9_900);
    assert!(asked_for_blocks(&said).is_empty(), "one at a time");
    said.extend(node.pass_ms(100));
    said.extend(node.turn(vec![Input::Failed(request)]));
    let again = questions(&said);
    let said = answer_as(&mut node, liar, again[0], claim(1_000));
    assert!(asked_for_blocks(&said).is_empty(), "it had its chance");
    let said = answer_as(&mut node, honest, questions_of[1], claim(1));
    assert_eq!(asked_for_blocks(&said)[0].1, honest);
    // The network may have been at fault, so the peer is retried if no other claims blocks.
    let (request, _) = asked_for_blocks(&said)[0];
    node.turn(vec![Input::Answered(request, honest, Verified::assume_verified(Response::Blocks(Vec::new())))]);
    assert!(asked_for_blocks(&node.pass_ms(1_900)).is_empty());
    assert_eq!(asked_for_blocks(&node.pass_ms(100))[0].1, liar);
}

/// Regression test: a slow clock ended the suspension in an epoch in which the key may have signed,
/// and no recovery followed.
#[test]
fn recovery_follows_a_suspension_since_the_clock_may_have_been_behind_d_15_d_18() {
    short_epochs();
    for forgotten in [false, true] {
        let mut node = Node::new(ME);
        let mut said = node.restart_with(Past { asks_quorum: true, ..missing() });
        said.extend(node.pass_ms(12_000));
        said.extend(end_epoch_by_others(&mut node));
        assert!(matches!(node.engine.signing(), Signing::Recovering { .. }), "{:?}", node.engine.signing());
        said.extend(node.pass_ms(100));
        assert_eq!(signed(&said), 0);
        let asked = questions(&said);
        let batches = if forgotten { vec![own_batch(Epoch(1), Txid([9; 32]))] } else { Vec::new() };
        let tip = node.engine.chain_state().height;
        let status = StatusResponse { tip, epoch: Epoch(1), batches, ..empty_status() };
        for id in asked.iter().take(2) {
            answer_question(&mut node, *id, status.clone());
        }
        match node.engine.signing() {
            Signing::Disabled(suspension) => assert!(forgotten && suspension.cause == Cause::OwnSignature),
            signing => assert!(!forgotten && signing == Signing::Enabled, "{signing:?}"),
        }
    }
}

#[test]
fn a_recovering_validator_answers_others_that_start_with_it_d_18() {
    short_epochs();
    let mut node = Node::new(ME);
    node.restart_with(recovering());
    let request = asks_about(1, Height(0));
    let (reply, _) = node.ask(Request::Status(request));
    assert!(matches!(reply, Some(Response::Status(status)) if status.tip == Height(0)));
}

#[test]
fn an_answer_shows_all_kinds_of_signatures_of_the_asker_and_nobody_elses_n_6_d_18() {
    short_epochs();
    let mut node = Node::new(ME);
    let transaction = payment(3, "");
    node.gossip(std::slice::from_ref(&transaction));
    node.votes(Phase::Prepare, &[transaction.txid()], &[1, 2]);
    node.pass_ms(900);
    let round = (0..).find(|round| node.proposer(*round) == 1).unwrap();
    let proposal = node.proposal(round, &[], None);
    node.propose(proposal);
    node.block_votes(0, BlockPhase::Prevote, None, &[1, 2]);
    node.seals(&[], &[1, 2]);
    let request = asks_about(1, Height(7));
    let Some(Response::Status(status)) = node.ask(Request::Status(request)).0 else { panic!() };
    let key = keys()[1].public();
    assert!(status.votes.iter().all(|vote: &BlockVote| vote.voter == key) && status.votes.len() == 1);
    assert!(status.seals.len() == 1 && status.seals[0].voter == key);
    assert!(status.batches.len() == 1 && status.batches[0].voter == key);
    assert!(status.proposals.len() == 1 && status.proposals[0].proposer == key);
}

/// A machine is restored from an old image, and other validators hold its later votes.
#[test]
fn an_old_image_of_a_machine_is_found_out_by_what_others_hold_d_18() {
    short_epochs();
    for kind in 0..3 {
        let mut node = Node::new(ME);
        let mut said = node.restart_with(recovering());
        let asked = questions(&said);
        let vote = block_vote_in(Epoch(0), Height(1), 0, BlockPhase::Prevote, None, ME);
        let status = match kind {
            0 => StatusResponse { votes: vec![vote], ..empty_status() },
            1 => StatusResponse { batches: vec![own_batch(Epoch(0), Txid([9; 32]))], ..empty_status() },
            _ => StatusResponse {
                seals: vec![Seal::sign(Epoch(0), Vec::new(), &keys()[ME], &genesis().hash())],
                ..empty_status()
            },
        };
        said.extend(answer_question(&mut node, asked[0], empty_status()));
        said.extend(answer_question(&mut node, asked[1], status));
        assert_eq!(suspension(&node).cause, Cause::OwnSignature);
        said.extend(node.pass_ms(3_000));
        assert_eq!(signed(&said), 0);
    }
}

/// The journal's state takes effect after recovery, so no round and phase gets a second vote.
#[test]
fn after_recovery_a_validator_goes_on_where_it_left_off_d_18_r_9() {
    let (mut node, said) = after_prevote();
    let before = block_votes_of(&said);
    assert_eq!(before.len(), 1);
    let mut back = node.restart_with(recovering());
    let asked = questions(&back);
    for id in &asked[..2] {
        // The others return votes that the node already knows.
        back.extend(answer_question(&mut node, *id, StatusResponse { votes: before.clone(), ..empty_status() }));
    }
    assert_eq!(node.engine.signing(), Signing::Enabled);
    let hash = before[0].block.unwrap();
    back.extend(node.block_votes(0, BlockPhase::Prevote, Some(hash), &[1, 2, 3]));
    let again = block_votes_of(&back);
    assert!(again.iter().all(|vote| vote.phase == BlockPhase::Precommit && vote.block == Some(hash)), "{again:?}");
    assert_eq!(again.len(), 1);
}

/// Regression test from the simulation (then seeds 6197 and 8262): a faulty proposer sends two
/// proposals in round 0. A validator locks on one, restarts, and receives the other first. It used
/// to lose its locked block, could neither propose it nor accept another, and halted the chain.
#[test]
fn what_was_voted_for_comes_before_another_proposal_of_the_round_that_is_heard_first_after_a_start_r_9() {
    let me = (0..4).find(|me| Node::new(*me).proposer(0) != *me).unwrap();
    let mut node = Node::new(me);
    let liar = node.proposer(0);
    node.pass_ms(1_100);
    let first = node.proposal(0, &[], None);
    node.pass_ms(1);
    let second = node.proposal(0, &[], None);
    let hash = first.block.header.hash();
    assert_ne!(second.block.header.hash(), hash);
    let mut said = node.propose(first);
    said.extend(node.block_votes(0, BlockPhase::Prevote, Some(hash), &node.others()));
    assert_eq!(block_votes_of(&said).iter().map(|vote| vote.block).collect::<Vec<_>>(), [Some(hash); 2]);

    let back = node.restart_with(recovering());
    node.propose(second);
    let mut after = Vec::new();
    for id in &questions(&back)[..2] {
        after.extend(answer_question(&mut node, *id, empty_status()));
    }
    assert_eq!(node.engine.signing(), Signing::Enabled);
    assert_eq!(
        evidence_of(&after).iter().map(|evidence| evidence.offender()).collect::<Vec<_>>(),
        [keys()[liar].public()]
    );
    // On its first turn, it proposes its locked block.
    let mut round = 0;
    let again = loop {
        node.block_votes(round, BlockPhase::Prevote, None, &node.others());
        round += 1;
        let effects = node.block_votes(round - 1, BlockPhase::Precommit, None, &node.others());
        let proposed = [effects, node.pass_ms(1_000)].concat();
        if let [proposal] = &proposals_of(&proposed)[..] {
            break Arc::clone(proposal);
        }
        assert!(round < 8, "never its turn");
    };
    assert_eq!((again.block.header.hash(), again.valid_round), (hash, Some(Round(0))));
}

#[test]
fn a_seal_is_made_once_others_were_heard_d_18_e_4() {
    short_epochs();
    let mut node = Node::new(ME);
    decide_by_others(&mut node, &[]);
    decide_by_others(&mut node, &[]);
    // The image predates the seal, and no peer has seen one.
    node.journal.retain(|record| !matches!(record, Record::Sealed(_)));
    let mut said = node.restart_with(recovering());
    let asked = questions(&said);
    assert_eq!(seals_of(&said), []);
    let tip = StatusResponse { tip: Height(2), ..empty_status() };
    said = answer_question(&mut node, asked[0], tip.clone());
    said.extend(answer_question(&mut node, asked[1], tip));
    assert_eq!(seals_of(&said).len(), 1);
}

/// Regression test: compaction during recovery, as on any clean stop, dropped the votes restored
/// from the journal. After the next start, the validator could have voted for another block in the
/// same round.
#[test]
fn a_log_that_is_compacted_during_recovery_keeps_the_part_in_the_height_d_13() {
    let (mut node, mut said) = after_prevote();
    let block = block_votes_of(&said)[0].block;
    said.extend(node.block_votes(0, BlockPhase::Prevote, block, &[1, 2, 3]));
    let before = block_votes_of(&said);
    assert_eq!(before.len(), 2, "it prevotes, locks the block, and precommits it");
    for _ in 0..2 {
        node.restart_with(recovering());
        node.compact();
    }
    let kept = |record: &Record| match record {
        Record::BlockVote(vote, locks) => before.contains(vote) && locks.locked == block.map(|hash| (Round(0), hash)),
        _ => false,
    };
    assert_eq!(node.journal.iter().filter(|record| kept(record)).count(), 2, "{:?}", node.journal);
    let mut back = node.restart_with(recovering());
    for id in &questions(&back)[..2] {
        back.extend(answer_question(&mut node, *id, empty_status()));
    }
    assert_eq!(node.engine.signing(), Signing::Enabled);
    back.extend(node.block_votes(0, BlockPhase::Prevote, block, &[1, 2, 3]));
    assert_eq!(block_votes_of(&back), [], "it has voted in this round");
    assert!(node.status(0).votes.iter().any(|vote| before.contains(vote)));
}

/// Regression test: a payment voted for in two epochs has two records. Replay took the second for a
/// duplicate, so compaction dropped the body and the votes.
#[test]
fn votes_of_two_epochs_for_a_payment_outlive_compaction_d_13() {
    short_epochs();
    let mut node = Node::new(ME);
    let payment = payment(1, "");
    assert_eq!(voted(&prepare(&mut node, &payment), Phase::Prepare), [payment.txid()]);
    let mut effects = end_epoch_by_others(&mut node);
    effects.extend(node.pass_ms(100));
    assert_eq!(voted(&effects, Phase::Prepare), [payment.txid()]);
    node.restart();
    node.compact();
    let own = |record: &&Record| match record {
        Record::Transaction(body) => body.txid() == payment.txid(),
        Record::Votes(batch) => batch.voter == keys()[ME].public() && batch.epoch == Epoch(1),
        _ => false,
    };
    assert_eq!(node.journal.iter().filter(own).count(), 2, "{:?}", node.journal);
}
