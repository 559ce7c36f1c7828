//! Tests of double-sign protection (`SPEC.md` D-15…D-18).

use crate::support::{
    EPOCH_BLOCKS, Node, block_vote_in, block_votes_of, commit_in, evidence_of, genesis, keys, payment, proposals_of,
    requests, seals_of, voted,
};
use std::sync::Arc;
use timecoin_protocol::block::{BlockPhase, BlockVote, CommittedBlock};
use timecoin_protocol::engine::{
    Cause, Destination, Effect, Event, Input, Past, PeerTag, Record, RequestId, Signing, Suspension,
};
use timecoin_protocol::finality::{Phase, Seal, VoteBatch};
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::{Request, Response, StatusRequest, StatusResponse, Vote};
use timecoin_testkit::select;

const ME: usize = 0;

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

fn short_epochs() {
    EPOCH_BLOCKS.set(3);
}

fn missing() -> Past {
    Past { doubt: Some(Cause::Missing), ..Past::default() }
}

fn recovering() -> Past {
    Past { asks_quorum: true, ..Past::default() }
}

/// Counts the signed messages in `effects`.
fn signed(effects: &[Effect]) -> usize {
    let votes = effects.iter().filter(|effect| matches!(effect, Effect::PublishVote(_))).count();
    votes + proposals_of(effects).len()
}

/// Has the others decide the current height, in the first round that one of them proposes.
fn decide_by_others(node: &mut Node, seals: &[Arc<Seal>]) -> Vec<Effect> {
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
fn end_epoch_by_others(node: &mut Node) -> Vec<Effect> {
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
fn prepare(node: &mut Node, transaction: &timecoin_protocol::transaction::Transaction) -> Vec<Effect> {
    let mut effects = node.gossip(std::slice::from_ref(transaction));
    effects.extend(node.pass_ms(100));
    effects
}

fn suspension(node: &Node) -> Suspension {
    match node.engine.signing() {
        Signing::Disabled(suspension) => suspension,
        signing => panic!("{signing:?}"),
    }
}

/// Returns a vote that this key signed in an earlier run.
fn own_batch(epoch: Epoch, txid: Txid) -> Arc<VoteBatch> {
    Arc::new(VoteBatch::sign(epoch, Phase::Prepare.votes(&[txid]), &keys()[ME], &genesis().hash()))
}

fn hear(node: &mut Node, vote: Vote) -> Vec<Effect> {
    node.turn(vec![Input::Votes(PeerTag(9), vec![Verified::by_own_hand(vote)])])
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
        node.restart_with(Past { doubt: Some(Cause::NewerThanBlocks), voted: Some(Epoch(1)), asks_quorum: true });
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
    let asked = node.turn(vec![Input::Answered(status, PeerTag(9), Verified::by_own_hand(Response::Status(ahead)))]);
    let (id, _) = requests(&asked).into_iter().find(|(_, request)| matches!(request, Request::Blocks(_))).unwrap();
    node.turn(vec![Input::Answered(id, PeerTag(9), Verified::by_own_hand(Response::Blocks(vec![Arc::new(block)])))]);
    assert_eq!(node.engine.chain_state().height, Height(1), "the block counts all the same");
    assert_eq!(suspension(&node).cause, Cause::OwnSignature);
}

/// Returns a signature recovery request.
fn asks_about(validator: usize, tip: Height) -> StatusRequest {
    StatusRequest {
        tip,
        round: Round(0),
        seals: Default::default(),
        evidence: Default::default(),
        voter: Some(keys()[validator].public()),
    }
}

fn empty_status() -> StatusResponse {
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
    assert_eq!(forgone, Some(vec![loser.txid()]));
}

/// Returns the signature recovery requests in `effects`.
fn questions(effects: &[Effect]) -> Vec<RequestId> {
    let about = |request: &Request| matches!(request, Request::Status(status) if status.voter.is_some());
    requests(effects).into_iter().filter(|(_, request)| about(request)).map(|(id, _)| id).collect()
}

fn answer_question(node: &mut Node, id: RequestId, status: StatusResponse) -> Vec<Effect> {
    answer_as(node, PeerTag(9), id, status)
}

fn answer_as(node: &mut Node, peer: PeerTag, id: RequestId, status: StatusResponse) -> Vec<Effect> {
    node.turn(vec![Input::Answered(id, peer, Verified::by_own_hand(Response::Status(status)))])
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
    node.turn(vec![Input::Answered(request, honest, Verified::by_own_hand(Response::Blocks(Vec::new())))]);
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
    short_epochs();
    let mut node = Node::new(ME);
    let mut said = node.pass_ms(1_100);
    if node.proposer(0) != ME {
        let proposal = node.proposal(0, &[], None);
        said.extend(node.propose(proposal));
    }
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
    short_epochs();
    let mut node = Node::new(ME);
    let mut said = node.pass_ms(1_100);
    if node.proposer(0) != ME {
        let proposal = node.proposal(0, &[], None);
        said.extend(node.propose(proposal));
    }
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
