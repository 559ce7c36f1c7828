//! The head of a vote history (`SPEC.md` D-14, D-16), which is a validator's journal in a file of
//! its own, bound to the key.

use std::path::PathBuf;
use timecoin_protocol::codec::{Decode, Encode};
use timecoin_protocol::engine::{Cause, Record};
use timecoin_protocol::finality::VoteBatch;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{Epoch, Height};

/// A key's latest votes, according to its history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Voted {
    /// The last epoch in which it signed anything.
    pub epoch: Epoch,
    /// The last height at which it voted or proposed.
    pub height: Height,
}

impl Voted {
    /// Updates the latest votes of `key` with `record`.
    fn after(self, record: &Record, key: &PublicKey) -> Self {
        let (epoch, height) = match record {
            Record::BlockVote(vote, _) => (vote.epoch, vote.height),
            Record::Proposal(proposal) if proposal.proposer == *key => {
                (proposal.block.header.epoch, proposal.block.header.height)
            }
            Record::Sealed(seal) if seal.voter == *key => (seal.epoch, self.height),
            Record::Votes(batch) if is_by(batch, key) => (batch.epoch, self.height),
            _ => return self,
        };
        Self { epoch: self.epoch.max(epoch), height: self.height.max(height) }
    }

    /// Returns the key's latest votes after `records`, or `None` if it has never voted.
    pub(crate) fn after_all(before: Option<Self>, records: &[Record], key: &PublicKey) -> Option<Self> {
        let start = before.unwrap_or_default();
        let voted = records.iter().fold(start, |voted, record| voted.after(record, key));
        let is_first = || records.iter().any(|record| is_own_vote(record, key));
        (before.is_some() || is_first()).then_some(voted)
    }
}

fn is_by(batch: &VoteBatch, key: &PublicKey) -> bool {
    batch.voter == *key
}

pub(super) fn is_own_vote(record: &Record, key: &PublicKey) -> bool {
    match record {
        Record::BlockVote(..) => true,
        Record::Sealed(seal) => seal.voter == *key,
        Record::Votes(batch) => is_by(batch, key),
        Record::Proposal(proposal) => proposal.proposer == *key,
        _ => false,
    }
}

/// The path and key of a vote history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryAt {
    /// The file.
    pub path: PathBuf,
    /// The validator.
    pub key: PublicKey,
}

impl HistoryAt {
    /// Returns the place of the file that holds this history now, which differs after a rescue (D-32).
    pub fn current(&self) -> Self {
        Self { path: super::open_history::current_history(&self.path), key: self.key }
    }
}

/// The metadata of a vote history.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct HistoryHead {
    /// The validator.
    pub key: PublicKey,
    /// The network; `None` before the first start.
    pub genesis: Option<GenesisHash>,
    /// The key's latest votes.
    pub voted: Option<Voted>,
    /// The reason the history may be incomplete, until a suspension is recorded.
    pub doubt: Option<Cause>,
    /// Whether the history was retired by an export.
    pub is_retired: bool,
}

impl HistoryHead {
    pub(in crate::store) const fn new(key: PublicKey, doubt: Option<Cause>) -> Self {
        Self { key, genesis: None, voted: None, doubt, is_retired: false }
    }

    /// Returns the head after these records (D-14).
    pub(in crate::store) fn after(&self, records: &[Record]) -> Self {
        let says_so = |record: &Record| matches!(record, Record::Suspension(Some(_)));
        Self {
            voted: Voted::after_all(self.voted, records, &self.key),
            doubt: if records.iter().any(says_so) { None } else { self.doubt },
            ..self.clone()
        }
    }
}
