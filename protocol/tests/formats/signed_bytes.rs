//! Checks signed bytes and message layouts against values written out from the specification, to
//! catch errors in derived encodings.

use crate::formats::samples::{GENESIS, key, payment, vote_batch};
use std::sync::Arc;
use timecoin_protocol::bitmap::Bitmap;
use timecoin_protocol::block::{CommittedBlock, Evidence};
use timecoin_protocol::codec::encode;
use timecoin_protocol::finality::{Phase, VoteBatch};
use timecoin_protocol::hash::{Domain, Txid, hash_bytes};
use timecoin_protocol::keys::{SignatureCheck, Signed, verify};
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::{
    Answer, BlocksRequest, Opinion, Query, Request, Response, StatusRequest, TransactionBatch, Vote,
};

/// Returns the only signature of a message.
fn signature(signed: &impl Signed) -> SignatureCheck {
    let mut checks = Vec::new();
    signed.signature_checks(&GENESIS, &mut checks);
    let [check] = checks[..] else { panic!("{} signatures", checks.len()) };
    assert!(verify(&check));
    check
}

/// Hashes the genesis hash followed by the payload (H-2).
fn digest(domain: Domain, payload: &[&[u8]]) -> [u8; 32] {
    hash_bytes(domain, &[&GENESIS.0[..], &payload.concat()].concat())
}

#[test]
fn owners_sign_the_txid_h_2() {
    let payment = payment();
    let mut checks = Vec::new();
    payment.signature_checks(&GENESIS, &mut checks);
    assert_eq!(checks.len(), 2);
    for check in checks {
        assert_eq!(check.digest, digest(Domain::Spend, &[&payment.txid().0]));
    }
}

#[test]
fn votes_of_both_phases_have_one_signature_over_epoch_and_root_f_2() {
    let (prepared, committed) = (Txid([0xd1; 32]), Txid([0xd2; 32]));
    let votes = vec![(Phase::Prepare, prepared), (Phase::Commit, committed)];
    let check = signature(&VoteBatch::sign(Epoch(1), votes, &key(11), &GENESIS));
    let leaf = |tag: u8, txid: Txid| hash_bytes(Domain::VoteLeaf, &[&[tag], txid.0.as_slice()].concat());
    let root = hash_bytes(Domain::MerkleNode, &[leaf(0, prepared), leaf(1, committed)].concat());
    assert_eq!(check.digest, digest(Domain::FinalityVote, &[&[1], &root]));
    assert_eq!(check.key, key(11).public());
}

#[test]
fn a_batch_has_one_to_512_votes_and_none_twice_f_2() {
    let txid = |number: u16| Txid(std::array::from_fn(|at| number.to_le_bytes()[at % 2]));
    let batch = |txids: &[Txid]| VoteBatch::sign(Epoch(1), Phase::Prepare.votes(txids), &key(11), &GENESIS);
    let sized = |count| batch(&(0..count).map(txid).collect::<Vec<_>>());
    assert!(!batch(&[txid(1), txid(2), txid(1)]).has_valid_form());
    assert!(!sized(0).has_valid_form());
    assert!(sized(1).has_valid_form());
    assert!(sized(512).has_valid_form());
    assert!(!sized(513).has_valid_form());
}

#[test]
fn a_block_vote_signs_epoch_height_round_phase_and_block_b_3() {
    assert_eq!(
        signature(&crate::formats::samples::nil_prevote()).digest,
        digest(Domain::BlockVote, &[&[1, 5, 2, 0, 0]])
    );
    assert_eq!(
        signature(&crate::formats::samples::precommit()).digest,
        digest(Domain::BlockVote, &[&[1, 5, 2, 1, 1], &[0xb5; 32]])
    );
}

#[test]
fn a_proposal_signs_epoch_height_rounds_and_block_b_2() {
    let hash = crate::formats::samples::block().header.hash().0;
    let first = signature(&crate::formats::samples::proposal(0, None));
    assert_eq!(first.digest, digest(Domain::Proposal, &[&[1, 5, 0, 0], &hash]));
    let again = signature(&crate::formats::samples::proposal(3, Some(Round(1))));
    assert_eq!(again.digest, digest(Domain::Proposal, &[&[1, 5, 3, 1, 1], &hash]));
}

#[test]
fn an_announcement_signs_peer_addresses_and_time_n_4() {
    let addresses = [2, 8, 4, 127, 0, 0, 1, 6, 0x1f, 0x90, 0];
    let time = [&[0xfd][..], &1_767_225_600_000_u64.to_le_bytes()].concat();
    let payload: [&[u8]; 3] = [&[4, 0x00, 0x24, 8, 1], &addresses, &time];
    assert_eq!(signature(&crate::formats::samples::announcement()).digest, digest(Domain::Announcement, &payload));
}

#[test]
fn queries_and_answers_are_laid_out_as_in_s_1() {
    let query = Query { epoch: Epoch(300), txids: vec![Txid([1; 32]), Txid([2; 32])] };
    assert_eq!(encode(&query), [&[251, 0x2c, 1, 2][..], &[1; 32], &[2; 32]].concat());
    let opinions = vec![Opinion::Unknown, Opinion::Preferred, Opinion::Other(Txid([3; 32])), Opinion::Invalid];
    assert_eq!(encode(&Answer { opinions }), [&[4, 0, 1, 2][..], &[3; 32], &[3]].concat());
}

#[test]
fn requests_are_laid_out_as_in_n_5_and_n_6() {
    let txids = vec![Txid([1; 32])];
    let list = [&[1][..], &[1; 32]].concat();
    assert_eq!(encode(&Request::Transactions(txids.clone())), list);
    assert_eq!(encode(&Request::Certificates(txids)), list);
    assert_eq!(encode(&BlocksRequest { from: Height(70_000), count: 128 }), [252, 0x70, 0x11, 1, 0, 128]);
    assert_eq!(
        encode(&StatusRequest {
            tip: Height(4),
            round: Round(255),
            seals: Bitmap::default(),
            evidence: Bitmap::default(),
            voter: None,
        }),
        [4, 251, 255, 0, 0, 0, 0]
    );
}

#[test]
fn gossip_is_laid_out_as_in_n_2_and_n_3() {
    let batch = vote_batch(Phase::Commit, &key(11));
    assert_eq!(encode(&Vote::Finality(Arc::new(batch.clone()))), [vec![0], encode(&batch)].concat());
    assert_eq!(
        encode(&Vote::Block(crate::formats::samples::precommit())),
        [vec![1], encode(&crate::formats::samples::precommit())].concat()
    );
    let seal = crate::formats::samples::seal(&key(11));
    assert_eq!(encode(&Vote::Seal(seal.clone())), [vec![2], encode(&seal)].concat());
    let evidence = crate::formats::samples::evidence()[0].clone();
    assert_eq!(encode(&Vote::Evidence(Arc::new(evidence.clone()))), [vec![3], encode(&evidence)].concat());
    let transactions = vec![payment(), payment()];
    let expected = [vec![2], encode(&payment()), encode(&payment()), vec![7]].concat();
    assert_eq!(encode(&TransactionBatch { transactions, repeat: 7 }), expected);
}

/// The signatures of every list are included, so none goes unchecked.
#[test]
fn a_status_response_stands_for_all_its_signatures_n_7() {
    let response = timecoin_protocol::wire::StatusResponse {
        tip: Height(4),
        hash: crate::formats::samples::block().header.parent,
        epoch: Epoch(1),
        proposals: vec![
            crate::formats::samples::proposal(0, None),
            crate::formats::samples::proposal(3, Some(Round(1))),
        ],
        votes: vec![crate::formats::samples::nil_prevote(), crate::formats::samples::precommit()],
        seals: vec![crate::formats::samples::seal(&key(11))],
        evidence: vec![crate::formats::samples::evidence()[5].clone()],
        batches: vec![crate::formats::samples::vote_batch(Phase::Commit, &key(11)).into()],
    };
    let mut checks = Vec::new();
    Response::Status(response.clone()).signature_checks(&GENESIS, &mut checks);
    let mut expected = vec![
        signature(&response.proposals[0]),
        signature(&response.proposals[1]),
        signature(&response.votes[0]),
        signature(&response.votes[1]),
        signature(&response.seals[0]),
    ];
    response.evidence[0].signature_checks(&GENESIS, &mut expected);
    expected.push(signature(response.batches[0].as_ref()));
    assert_eq!(expected.len(), 8);
    assert_eq!(checks, expected);
}

/// A node that fetches a block verifies its evidence.
#[test]
fn a_block_stands_for_the_signatures_of_its_evidence_x_6() {
    let block = crate::formats::samples::closing_block();
    let (evidence, transactions) = (block.closing.evidence[0].clone(), block.transactions.clone());
    let commit = crate::formats::samples::commit(block.header.hash());
    let mut checks = Vec::new();
    CommittedBlock { block, commit }.signature_checks(&GENESIS, &mut checks);
    let mut expected = Vec::new();
    transactions.iter().for_each(|transaction| transaction.signature_checks(&GENESIS, &mut expected));
    evidence.signature_checks(&GENESIS, &mut expected);
    assert_eq!(checks, expected);
}

#[test]
fn evidence_is_laid_out_as_in_x_1() {
    let all = crate::formats::samples::evidence();
    let voter = key(13).public().0.to_vec();
    let Evidence::BlockVotes(votes) = &all[0] else { panic!("two prevotes") };
    let [left, right] = votes.sides.map(|side| side.signature.0.to_vec());
    let head = [vec![0], voter.clone(), vec![1, 5, 2, 0]].concat();
    let sides = [vec![0], left, vec![1], vec![0xb5; 32], right].concat();
    assert_eq!(encode(&all[0]), [head, sides].concat());

    let Evidence::Proposals(proposals) = &all[2] else { panic!("two proposals") };
    let [left, right] = proposals.sides.map(|side| side.signature.0.to_vec());
    let block = crate::formats::samples::block().header.hash().0.to_vec();
    let head = [vec![1], voter.clone(), vec![1, 5, 3]].concat();
    let sides = [vec![0], block.clone(), left, vec![1, 1], block, right].concat();
    assert_eq!(encode(&all[2]), [head, sides].concat());

    let Evidence::Payments(payments) = &all[4] else { panic!("two payments") };
    let side = |at: usize| {
        let side = &payments.sides[at];
        [encode(&side.body), encode(&side.path), side.signature.0.to_vec()].concat()
    };
    assert_eq!(encode(&all[4]), [vec![2], voter.clone(), vec![1, 1], side(0), side(1)].concat());

    let Evidence::Seals(seals) = &all[5] else { panic!("two seals") };
    let [left, right] = seals.sides.map(|(list, signature)| [list.0.to_vec(), signature.0.to_vec()].concat());
    assert_eq!(encode(&all[5]), [vec![3], voter, vec![1], left, right].concat());
}
