//! Validator sets for tests of block agreement.

use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{Height, ProposerSchedule, Round, Validator, ValidatorIndex, ValidatorSet, Weight};

/// The proposer schedule of all tests. Each of four equal validators proposes in one of the first
/// four rounds.
pub const SCHEDULE: ProposerSchedule = ProposerSchedule { seed: BlockHash([0; 32]), height: Height(9) };

/// Returns `count` validators of equal weight.
pub fn validators(count: u8) -> Arc<ValidatorSet> {
    let member = |n: u8| {
        let key = PublicKey([n; 32]);
        Validator { key, weight: Weight(1), payout: Owner::from(&key) }
    };
    Arc::new(ValidatorSet::new((0..count).map(member).collect()))
}

/// Returns the position of a round's proposer.
pub fn proposer(validators: &ValidatorSet, round: Round) -> ValidatorIndex {
    validators.index_of(&validators.proposer(SCHEDULE, round).unwrap().key).unwrap()
}
