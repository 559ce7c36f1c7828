//! Messages that the model signs for other validators. They are cached, since signing dominates the
//! cost of a step.

use super::setting::SETTING;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use timecoin_protocol::block::{BlockPhase, BlockVote};
use timecoin_protocol::finality::{Phase, Seal, VoteBatch};
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::validator::{Epoch, Height, Round};

/// A memoization table.
struct Once<K, V>(Mutex<BTreeMap<K, V>>);

impl<K: Ord, V: Clone> Once<K, V> {
    const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    fn of(&self, key: K, make: impl FnOnce() -> V) -> V {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(key).or_insert_with(make).clone()
    }
}

/// The signed fields of a block vote.
pub(super) type BlockBallot = (Epoch, Height, Round, BlockPhase, Option<BlockHash>);

static BATCHES: Once<(usize, Epoch, Phase, usize), Arc<VoteBatch>> = Once::new();
static BLOCK_VOTES: Once<(usize, BlockBallot), BlockVote> = Once::new();
static SEALS: Once<(usize, Epoch, Vec<Txid>), Seal> = Once::new();

/// Returns a validator's vote for a payment.
pub(super) fn batch(by: usize, epoch: Epoch, phase: Phase, payment: usize) -> Arc<VoteBatch> {
    BATCHES.of((by, epoch, phase, payment), || {
        let txids = vec![SETTING.payments[payment].txid()];
        Arc::new(VoteBatch::sign(epoch, phase.votes(&txids), &SETTING.validators[by], &SETTING.hash))
    })
}

/// Returns a validator's vote for a block or nil.
pub(super) fn block_vote(by: usize, ballot: BlockBallot) -> BlockVote {
    let (epoch, height, round, phase, block) = ballot;
    BLOCK_VOTES.of((by, ballot), || {
        BlockVote::sign(epoch, height, round, phase, block, &SETTING.validators[by], &SETTING.hash)
    })
}

/// Returns a validator's seal listing these payments.
pub(super) fn seal(by: usize, epoch: Epoch, payments: &[usize]) -> Seal {
    let mut txids: Vec<_> = payments.iter().map(|payment| SETTING.payments[*payment].txid()).collect();
    txids.sort_unstable();
    SEALS.of((by, epoch, txids.clone()), || Seal::sign(epoch, txids, &SETTING.validators[by], &SETTING.hash))
}
