//! Tests of double-sign protection (`SPEC.md` D-15…D-18).

use crate::engine::recovery::{answer_question, questions};
use crate::engine::support::{
    EPOCH_BLOCKS, Node, block_vote_in, block_votes_of, commit_in, genesis, keys, payment, proposals_of, requests, voted,
};
use std::sync::Arc;
use timecoin_protocol::block::{BlockPhase, CommittedBlock};
use timecoin_protocol::engine::{Cause, Effect, Event, Input, Past, PeerTag, Record, Signing, Suspension};
use timecoin_protocol::finality::{Phase, Seal, VoteBatch};
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::{Request, Response, StatusRequest, StatusResponse, Vote};
use timecoin_testkit::select;

pub const ME: usize = 0;

/// Returns the txids whose votes were requested.
fn certificates_asked(effects: &[Effect]) -> Vec<Txid> {
    let asked = requests(effects).into_iter().filter_map(|(_, request)| match request {
        Request::Certificates(txids) => Some(txids),
        _ => None,
    });
    asked.flatten().collect()
}

/// Regression test: only voters requested lost votes, so a follower saw finality only with the
/// block.
#[test]
fn who_does_not_vote_asks_for_votes_that_got_lost_too_f_6() {
    for body_first in [true, false] {
        let mut node = Node::new(ME);
        node.journal.clear();
        node.restart_with(missing());
        let payment = payment(0, "");
        let mut effects = Vec::new();
        for is_body in [body_first, !body_first] {
            effects.extend(if is_body {
                node.gossip(std::slice::from_ref(&payment))
            } else {
                node.votes(Phase::Prepare, &[payment.txid()], &node.others()[..1])
            });
        }
        assert_eq!(signed(&effects), 0);
        assert_eq!(certificates_asked(&node.pass_ms(1_999)), []);
        assert_eq!(certificates_asked(&node.pass_ms(1)), [payment.txid()]);
    }
}

/// Regression test: one silent peer delayed all requests for lost votes by twelve seconds.
#[test]
fn votes_that_got_lost_are_asked_for_again_although_a_peer_is_silent_f_6() {
    let mut node = Node::new(ME);
    let payment = payment(0, "");
    node.gossip(std::slice::from_ref(&payment));
    assert_eq!(certificates_asked(&node.pass_ms(500)), [payment.txid()]);
    assert_eq!(certificates_asked(&node.pass_ms(800)), []);
    assert_eq!(certificates_asked(&node.pass_ms(200)), [payment.txid()]);
}

pub fn short_epochs() {
    EPOCH_BLOCKS.set(3);
}

pub fn missing() -> Past {
    Past { doubt: Some(Cause::Missing), ..Past::default() }
}

pub fn recovering() -> Past {
    Past { asks_quorum: true, ..Past::default() }
}

/// Counts the signed messages in `effects`.
pub fn signed(effects: &[Effect]) -> usize {
    let votes = effects.iter().filter(|effect| matches!(effect, Effect::PublishVote(_))).count();
    votes + proposals_of(effects).len()
}

/// Has the others decide the current height, in the first round that one of them proposes.
pub fn decide_by_others(node: &mut Node, seals: &[Arc<Seal>]) -> Vec<Effect> {
    let mut effects = node.pass_ms(1_100);
    let (epoch, height) = (node.engine.chain_state().epoch, node.engine.chain_state().height.next());
    let round = (0..).find(|round| node.proposer(*round) != node.me).unwrap();
    let proposal = node.closing_proposal(round, &[], node.last_commit.clone(), seals);
    let (hash, others) = (proposal.block.header.hash(), node.others());
    effects.extend(node.propose(proposal));
    effects.extend(node.block_votes(round, BlockPhase::Prevote, Some(hash), &others));
    effects.extend(node.block_votes(round, BlockPhase::Precommit, Some(hash), &others));
    assert_eq!(node.engine.chain_state().hash, hash, "height {height} is decided");
    node.last_commit = Some(commit_in(epoch, height, round, hash, &others));
    effects
}

/// Has the others decide the rest of the epoch.
pub fn end_epoch_by_others(node: &mut Node) -> Vec<Effect> {
    let epoch = node.engine.chain_state().epoch;
    let others = node.others();
    let seals: Vec<Arc<Seal>> = others
        .iter()
        .map(|index| Arc::new(Seal::sign(epoch, Vec::new(), &keys()[*index], &genesis().hash())))
        .collect();
    let mut effects = Vec::new();
    while node.engine.chain_state().height.0 % 3 != 2 {
        effects.extend(decide_by_others(node, &[]));
    }
    effects.extend(node.seals(&[], &others));
    effects.extend(decide_by_others(node, &seals));
    assert_eq!(node.engine.chain_state().epoch, epoch.next());
    effects
}

/// Delivers a payment and waits for the node's vote.
pub fn prepare(node: &mut Node, transaction: &timecoin_protocol::transaction::Transaction) -> Vec<Effect> {
    let mut effects = node.gossip(std::slice::from_ref(transaction));
    effects.extend(node.pass_ms(100));
    effects
}

pub fn suspension(node: &Node) -> Suspension {
    match node.engine.signing() {
        Signing::Disabled(suspension) => suspension,
        signing => panic!("{signing:?}"),
    }
}

/// Returns a vote that this key signed in an earlier run.
pub fn own_batch(epoch: Epoch, txid: Txid) -> Arc<VoteBatch> {
    Arc::new(VoteBatch::sign(epoch, Phase::Prepare.votes(&[txid]), &keys()[ME], &genesis().hash()))
}

fn hear(node: &mut Node, vote: Vote) -> Vec<Effect> {
    node.turn(vec![Input::Votes(PeerTag(9), vec![Verified::assume_verified(vote)])])
}

#[test]
fn a_key_without_history_signs_nothing_until_an_epoch_that_had_not_begun_when_it_started_d_15() {
    short_epochs();
    let mut node = Node::new(ME);
    let started_ms = node.now.millis();
    let mut said = node.restart_with(missing());
    assert_eq!(
        suspension(&node),
        Suspension { cause: Cause::Missing, after_epoch: Epoch(0), after_ms: started_ms + 10_000 }
    );
    let told =
        said.iter().filter(|effect| matches!(effect, Effect::Event(Event::Signing(Signing::Disabled(_))))).count();
    assert_eq!(told, 1, "operators are told, once");
    said.extend(prepare(&mut node, &payment(1, "")));
    said.extend(node.votes(Phase::Prepare, &[payment(1, "").txid()], &[1, 2, 3]));
    said.extend(end_epoch_by_others(&mut node));
    assert_eq!(suspension(&node).after_epoch, Epoch(0), "the closing block is dated too early");
    node.pass_ms(12_000);
    said.extend(end_epoch_by_others(&mut node));
    let is_end = |effect: &Effect| matches!(effect, Effect::Event(Event::Signing(Signing::Enabled)));
    let end = said.iter().position(is_end).unwrap();
    assert_eq!(signed(&said[..end]), 0, "neither votes, nor proposals, nor seals");
    assert_eq!(node.engine.signing(), Signing::Enabled);
    let said = prepare(&mut node, &payment(2, ""));
    assert_eq!(voted(&said, Phase::Prepare), [payment(2, "").txid()]);
    assert!(!block_votes_of(&decide_by_others(&mut node, &[])).is_empty(), "it votes for blocks again");
}

#[test]
fn a_suspension_and_its_end_outlive_a_restart_d_15() {
    short_epochs();
    let mut node = Node::new(ME);
    node.restart_with(missing());
    let before = suspension(&node);
    node.pass_ms(5_000);
    node.restart();
    assert_eq!(suspension(&node), before, "it is no longer for that");
    node.compact();
    node.restart();
    assert_eq!(suspension(&node), before, "it is live");
    node.pass_ms(12_000);
    end_epoch_by_others(&mut node);
    node.restart();
    assert_eq!(node.engine.signing(), Signing::Enabled);
    node.compact();
    assert!(!node.journal.iter().any(|record| matches!(record, Record::Suspension(_))), "what is over is not live");
}

#[test]
fn the_end_of_a_suspension_is_durable_with_the_block_that_ends_it_d_15() {
    short_epochs();
    let mut node = Node::new(ME);
    node.restart_with(missing());
    node.pass_ms(12_000);
    end_epoch_by_others(&mut node);
    let block = node.journal.iter().rposition(|record| matches!(record, Record::Block(_))).unwrap();
    let end = node.journal.iter().rposition(|record| matches!(record, Record::Suspension(None))).unwrap();
    assert!(block < end, "a restart from a checkpoint above the block learns of it");
}

#[test]
fn a_history_newer_than_the_blocks_disables_signing_to_the_end_of_its_last_epoch_d_16() {
    short_epochs();
    let mut node = Node::new(ME);
    let mut said =
        node.restart_with(Past { doubt: Some(Cause::NewerThanBlocks), voted: Some(Epoch(1)), ..recovering() });
    assert_eq!(suspension(&node), Suspension { cause: Cause::NewerThanBlocks, after_epoch: Epoch(1), after_ms: 0 });
    // Its earlier votes are expected, since the history covers them.
    said.extend(hear(&mut node, Vote::Finality(own_batch(Epoch(1), Txid([9; 32])))));
    assert_eq!(suspension(&node).cause, Cause::NewerThanBlocks);
    said.extend(end_epoch_by_others(&mut node));
    assert_eq!(suspension(&node).after_epoch, Epoch(1));
    said.extend(end_epoch_by_others(&mut node));
    said.extend(node.pass_ms(10));
    assert_eq!(signed(&said), 0);
    // The history could still be outdated, so recovery comes first (D-18).
    assert!(matches!(node.engine.signing(), Signing::Recovering { .. }));
    let state = node.engine.chain_state();
    let status = StatusResponse { tip: state.height, epoch: state.epoch, ..empty_status() };
    for id in &questions(&said)[..2] {
        answer_question(&mut node, *id, status.clone());
    }
    assert_eq!(node.engine.signing(), Signing::Enabled);
}

/// Regression test: an image taken during a suspension was restored after the key had signed again.
/// The suspension ended again in an epoch that had already begun, and the node signed there at
/// once.
#[test]
fn recovery_follows_a_suspension_that_was_in_the_image_d_18() {
    short_epochs();
    let mut node = Node::new(ME);
    node.restart_with(missing());
    let mut said = node.restart_with(recovering());
    assert_eq!(suspension(&node).cause, Cause::Missing);
    while matches!(node.engine.signing(), Signing::Disabled(_)) {
        said.extend(end_epoch_by_others(&mut node));
    }
    said.extend(node.pass_ms(3_000));
    assert!(matches!(node.engine.signing(), Signing::Recovering { .. }));
    assert_eq!(signed(&said), 0);
}

#[test]
fn an_unknown_signature_of_the_own_key_disables_signing_d_17() {
    short_epochs();
    let unknown_votes = |node: &Node| {
        let height = node.engine.chain_state().height.next();
        let vote = |height, round| block_vote_in(Epoch(0), height, round, BlockPhase::Prevote, None, ME);
        [
            Vote::Finality(own_batch(Epoch(0), Txid([9; 32]))),
            Vote::Finality(own_batch(Epoch(1), Txid([9; 32]))),
            Vote::Block(vote(height, 7)),
            Vote::Block(vote(height.next(), 0)),
            Vote::Seal(Seal::sign(Epoch(0), Vec::new(), &keys()[ME], &genesis().hash())),
        ]
    };
    for number in 0..5 {
        let mut node = Node::new(ME);
        let vote = unknown_votes(&node)[number].clone();
        let heard = hear(&mut node, vote.clone());
        let told = |effect: &Effect| matches!(effect, Effect::Event(Event::Signing(Signing::Disabled(_))));
        assert!(heard.iter().any(told), "{vote:?}");
        assert_eq!(suspension(&node).cause, Cause::OwnSignature, "{vote:?}");
        let mut said = prepare(&mut node, &payment(1, ""));
        said.extend(end_epoch_by_others(&mut node));
        assert_eq!(signed(&said), 0, "{vote:?}");
        node.restart();
        assert_eq!(suspension(&node).cause, Cause::OwnSignature, "durably");
    }
}

#[test]
fn an_unknown_own_proposal_and_an_own_precommit_in_a_commit_disable_signing_d_17() {
    short_epochs();
    let mut node = Node::new(ME);
    let round = (0..).find(|round| node.proposer(*round) == ME).unwrap();
    let proposal = node.proposal(round, &[], None);
    node.propose(proposal);
    assert_eq!(suspension(&node).cause, Cause::OwnSignature);

    let mut other = Node::new(1);
    let mut node = Node::new(ME);
    let proposer = (0..).find(|round| other.proposer(*round) != 1).unwrap();
    other.pass_ms(1_100);
    let proposal = other.proposal(proposer, &[], None);
    let hash = proposal.block.header.hash();
    other.propose(proposal);
    other.block_votes(proposer, BlockPhase::Precommit, Some(hash), &[0, 2, 3]);
    let record = other.journal.iter().find_map(|record| match record {
        Record::Block(block) => Some(block.as_ref().clone()),
        _ => None,
    });
    let block: CommittedBlock = record.expect("the block is decided");
    node.now = other.now;
    let effects = node.turn(vec![Input::Wake]);
    let (status, _) =
        requests(&effects).into_iter().find(|(_, request)| matches!(request, Request::Status(_))).unwrap();
    let ahead = StatusResponse { tip: Height(1), hash, ..empty_status() };
    let asked =
        node.turn(vec![Input::Answered(status, PeerTag(9), Verified::assume_verified(Response::Status(ahead)))]);
    let (id, _) = requests(&asked).into_iter().find(|(_, request)| matches!(request, Request::Blocks(_))).unwrap();
    node.turn(vec![Input::Answered(
        id,
        PeerTag(9),
        Verified::assume_verified(Response::Blocks(vec![Arc::new(block)])),
    )]);
    assert_eq!(node.engine.chain_state().height, Height(1), "the block counts all the same");
    assert_eq!(suspension(&node).cause, Cause::OwnSignature);
}

/// Returns a signature recovery request.
pub fn asks_about(validator: usize, tip: Height) -> StatusRequest {
    StatusRequest {
        tip,
        round: Round(0),
        seals: Default::default(),
        evidence: Default::default(),
        voter: Some(keys()[validator].public()),
    }
}

pub fn empty_status() -> StatusResponse {
    StatusResponse {
        tip: Height(0),
        hash: BlockHash(genesis().hash().0),
        epoch: Epoch(0),
        proposals: Vec::new(),
        votes: Vec::new(),
        seals: Vec::new(),
        evidence: Vec::new(),
        batches: Vec::new(),
    }
}

#[test]
fn what_a_validator_said_itself_is_no_news_also_after_a_restart_and_when_it_has_lost_d_17() {
    short_epochs();
    let mut node = Node::new(ME);
    let (loser, winner) = (payment(1, "loses"), payment(1, "wins"));
    let mut said = prepare(&mut node, &loser);
    assert_eq!(voted(&said, Phase::Prepare), [loser.txid()]);
    node.gossip(std::slice::from_ref(&winner));
    node.votes(Phase::Prepare, &[winner.txid()], &[1, 2, 3]);
    node.votes(Phase::Commit, &[winner.txid()], &[1, 2, 3]);
    said.extend(node.pass_ms(900));
    said.extend(node.decide(&[winner], &[]));
    node.compact();
    node.restart();
    let own = select!(said, Effect::PublishVote(vote) => vote.clone());
    assert!(own.len() > 2, "{own:?}");
    for vote in own {
        hear(&mut node, vote.clone());
        assert_eq!(node.engine.signing(), Signing::Enabled, "{vote:?}");
    }
}

/// Regression test: the log replayed votes for a payment whose inputs the ledger had already spent.
/// Only a bounded list remembered them, so its overflow would have disabled signing.
#[test]
fn own_votes_for_a_payment_that_lost_are_known_to_a_ledger_that_is_ahead_of_the_log_d_17() {
    let mut node = Node::new((0..4).find(|me| Node::new(*me).proposer(0) != *me).unwrap());
    let (loser, winner) = (payment(1, "loses"), payment(1, "wins"));
    prepare(&mut node, &loser);
    let others = node.others();
    node.gossip(std::slice::from_ref(&winner));
    node.votes(Phase::Prepare, &[winner.txid()], &others);
    node.votes(Phase::Commit, &[winner.txid()], &others);
    node.decide(std::slice::from_ref(&winner), &[]);
    node.journal.retain(|record| !matches!(record, Record::Forgone { .. }));
    node.journal.sort_by_key(|record| !matches!(record, Record::Block(_)));
    node.restart();
    let forgone = node.engine.live_records().into_iter().find_map(|record| match record {
        Record::Forgone { txids, .. } => Some(txids),
        _ => None,
    });
    assert_eq!(forgone, Some(vec![loser.txid(), winner.txid()]));
}
