//! Tests of the proof of lock in a re-proposal (R-16, B-2).

use crate::formats::samples::{GENESIS, compact_block, key, validator_keys, validators};
use timecoin_protocol::block::{BlockPhase, BlockVote, CommitSignature, Proposal};
use timecoin_protocol::keys::verify;
use timecoin_protocol::validator::{Round, ValidatorIndex};

/// Returns round 1 prevotes by the given validators, whose weights are 1, 2, 3 and 4.
fn proof(of: &[ValidatorIndex]) -> Vec<CommitSignature> {
    let header = compact_block().header;
    let prevote = |validator: &ValidatorIndex| {
        let (key, phase) = (&validator_keys()[usize::from(*validator)], BlockPhase::Prevote);
        let vote = BlockVote::sign(header.epoch, header.height, Round(1), phase, Some(header.hash()), key, &GENESIS);
        CommitSignature { validator: *validator, signature: vote.signature }
    };
    of.iter().map(prevote).collect()
}

fn holds(valid_round: u32, proof: Vec<CommitSignature>) -> bool {
    let proposal = Proposal::sign(Round(3), Some((Round(valid_round), proof)), compact_block(), &key(12), &GENESIS);
    proposal.proof_checks(&validators(), &GENESIS).is_some_and(|checks| checks.iter().all(verify))
}

#[test]
fn a_proof_is_prevotes_of_a_quorum_for_the_block_in_its_valid_round_r_16() {
    assert!(holds(1, proof(&[1, 2, 3])));
    assert!(!holds(2, proof(&[1, 2, 3])), "of another round");
    assert!(!holds(1, proof(&[0, 1, 2])), "6 of 10");
    assert!(!holds(1, proof(&[3, 2, 1])), "not sorted");
    assert!(!holds(1, proof(&[3, 3])), "one twice");
    let mut spoilt = proof(&[1, 2, 3]);
    spoilt[1].signature = spoilt[0].signature;
    assert!(!holds(1, spoilt));
}

#[test]
fn a_new_block_with_a_proof_is_malformed_b_2() {
    let mut proposal = Proposal::sign(Round(3), None, compact_block(), &key(12), &GENESIS);
    assert!(proposal.is_well_formed());
    proposal.proof = proof(&[3]);
    assert!(!proposal.is_well_formed());
    proposal.valid_round = Some(Round(1));
    assert!(proposal.is_well_formed());
}
