//! Tracks each validator's participation in blocks (`SPEC.md` S-15). This is a local view for
//! operators; consensus does not depend on it.

use crate::keys::PublicKey;
use crate::validator::ValidatorSet;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Size of the participation window, in blocks (one bit each).
const PARTICIPATION_BLOCKS: u32 = u128::BITS;

/// Participation of one validator since this node started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Participation {
    /// Key of the validator.
    pub key: PublicKey,
    /// Number of recent blocks observed that the validator could have signed, at most 128. A block
    /// counts once its child is committed.
    pub blocks: u32,
    /// Number of observed blocks whose child carries the validator's precommit.
    pub signed: u32,
}

#[derive(Clone, Copy, Debug, Default, Hash)]
struct Conduct {
    blocks: u32,
    /// The latest block is the lowest bit.
    signed: u128,
    /// Whether its last round as proposer passed without a proposal.
    missed_proposal: bool,
}

/// Participation of the validators of this epoch.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Attendance {
    conduct: BTreeMap<PublicKey, Conduct>,
}

impl Attendance {
    /// Records a block decided by `validators`. `signed` holds those whose precommit is in the next
    /// block. Drops keys that left the set.
    pub fn note_block(&mut self, validators: &ValidatorSet, signed: &[PublicKey]) {
        self.conduct.retain(|key, _| validators.index_of(key).is_some());
        for member in validators.members() {
            let conduct = self.conduct.entry(member.key).or_default();
            conduct.blocks = (conduct.blocks + 1).min(PARTICIPATION_BLOCKS);
            conduct.signed = conduct.signed << 1 | u128::from(signed.contains(&member.key));
        }
    }

    /// Records whether a validator missed a round in which it was the proposer.
    pub(crate) fn note_proposer(&mut self, key: PublicKey, missed: bool) {
        self.conduct.entry(key).or_default().missed_proposal = missed;
    }

    /// Returns whether a validator's last round as proposer passed without a proposal.
    pub(crate) fn has_missed_proposal(&self, key: &PublicKey) -> bool {
        self.conduct.get(key).is_some_and(|conduct| conduct.missed_proposal)
    }

    /// Returns whether this node saw the last `blocks` commits, at most 128, and none of them has
    /// the validator's precommit.
    pub(crate) fn was_absent(&self, key: &PublicKey, blocks: u64) -> bool {
        let absent = self.conduct.get(key).map_or(0, |conduct| conduct.signed.trailing_zeros().min(conduct.blocks));
        u64::from(absent) >= blocks.min(PARTICIPATION_BLOCKS.into())
    }

    /// Returns one entry for each validator, in order of the set.
    pub fn report(&self, validators: &ValidatorSet) -> Vec<Participation> {
        let entry = |key: PublicKey| {
            let conduct = self.conduct.get(&key).copied().unwrap_or_default();
            Participation { key, blocks: conduct.blocks, signed: conduct.signed.count_ones() }
        };
        validators.members().iter().map(|member| entry(member.key)).collect()
    }
}

#[cfg(test)]
mod tests {
    //! Tests of participation tracking (S-15).

    use super::*;
    use crate::validator::testing::{set, validator};

    fn key(index: u16) -> PublicKey {
        validator(index, 0).key
    }

    #[test]
    fn participation_counts_the_latest_128_blocks_s_15() {
        let (validators, mut attendance) = (set(&[10, 10]), Attendance::default());
        attendance.note_block(&validators, &[key(0)]);
        let report = attendance.report(&validators);
        assert_eq!((report[0].blocks, report[0].signed, report[1].signed), (1, 1, 0));
        for _ in 0..128 {
            attendance.note_block(&validators, &[key(1)]);
        }
        let report = attendance.report(&validators);
        assert_eq!((report[0].blocks, report[0].signed, report[1].signed), (128, 0, 128));
    }

    #[test]
    fn a_key_that_leaves_the_set_is_forgotten_s_15() {
        let (validators, mut attendance) = (set(&[10, 10]), Attendance::default());
        attendance.note_block(&validators, &[key(0), key(1)]);
        attendance.note_block(&set(&[10]), &[]);
        let signed: Vec<u32> = attendance.report(&validators).iter().map(|entry| entry.signed).collect();
        assert_eq!(signed, [1, 0]);
    }
}
