//! Double-sign protection (`SPEC.md` D-15…D-18): a validator signs nothing while its vote history
//! may lack signatures of its key.

use super::Signer;
use super::recovery::Recovery;
use crate::block::Commit;
use crate::bounds::HISTORY_MARGIN_MS;
use crate::codec::{Decode, Encode};
use crate::engine::Record;
use crate::engine::api::{Effect, Event};
use crate::engine::context::StepContext;
use crate::mutation::{Mutation, is_broken};
use crate::validator::{Epoch, ValidatorIndex, ValidatorSet, Weight};

/// Smallest extension of a suspension worth recording, in milliseconds. Without it, a key used on
/// two nodes would cause a record for every message from the other node.
const EXTENSION_MS_MIN: u64 = 1_000;

/// The reason signing is disabled (D-15).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub enum Cause {
    /// The key had no vote history.
    Missing,
    /// The blocks are newer than the history, so the history is an old copy.
    OlderThanBlocks,
    /// The history has votes for heights whose blocks this node does not have.
    NewerThanBlocks,
    /// A message signed by the key is missing from the history (D-17).
    OwnSignature,
}

/// A period in which a validator signs nothing (D-15). It ends when an epoch later than
/// `after_epoch` begins, by a closing block dated later than `after_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Suspension {
    /// The reason for the suspension.
    pub cause: Cause,
    /// The last epoch in which the key may have voted.
    pub after_epoch: Epoch,
    /// The time up to which the key may have voted in any epoch, with a margin for clock
    /// differences, in milliseconds since 1970 UTC. Zero if `after_epoch` is known to be the last
    /// epoch.
    pub after_ms: u64,
}

/// State of a validator's vote history when the storage was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Past {
    /// The reason the history may be incomplete, if any.
    pub doubt: Option<Cause>,
    /// The last epoch in which the key voted according to the history.
    pub voted: Option<Epoch>,
    /// Whether the validator asks a quorum for its own signatures before it signs anything (D-18).
    /// Otherwise a machine restored from a backup can contradict its votes.
    pub asks_quorum: bool,
    /// Whether this machine has seen the key sign moments ago, so that the validator need not listen (D-18).
    pub is_quick_restart: bool,
}

/// Signing state of a node's validator key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Signing {
    /// The node has no validator key.
    #[default]
    NoKey,
    /// The key signs in every epoch in which it belongs to a validator.
    Enabled,
    /// The node asks other validators for signatures of its key before it signs anything (D-18).
    /// Before that, it fetches the blocks up to its history's tip (D-16). It may also listen for later
    /// blocks, even if a quorum has answered.
    Recovering {
        /// Voting weight that has answered, including the node's own.
        heard: Weight,
        /// Voting weight of all validators.
        total: Weight,
    },
    /// The key signs nothing until the suspension ends (D-15).
    Disabled(Suspension),
}

/// Returns whether `commit` has a precommit of the validator at `own` that `records` lack. The
/// records are then a stale copy of its vote history (D-16).
#[must_use]
pub fn has_unrecorded_precommit(commit: &Commit, own: ValidatorIndex, records: &[Record]) -> bool {
    let Some(entry) = commit.signatures.iter().find(|entry| entry.validator == own) else { return false };
    let is_it = |record: &Record| matches!(record, Record::BlockVote(vote, _) if vote.signature == entry.signature);
    !records.iter().any(is_it) && !is_broken(Mutation::StaleHistoryAccepted)
}

impl Signer {
    /// Returns whether signing is disabled (D-15).
    pub(crate) const fn is_suspended(&self) -> bool {
        self.suspension.is_some()
    }

    /// Returns the signing state of the key in an epoch with these validators.
    pub fn signing(&self, validators: &ValidatorSet) -> Signing {
        if self.key.is_none() {
            return Signing::NoKey;
        }
        match (self.suspension, &self.recovery) {
            (Some(suspension), _) => Signing::Disabled(suspension),
            (None, None) if self.awaited.is_none() => Signing::Enabled,
            (None, _) => Signing::Recovering { heard: self.heard_weight(validators), total: validators.total() },
        }
    }

    /// Restores a suspension, or its end, from the journal.
    pub(crate) fn restore_suspension(&mut self, suspension: Option<Suspension>) {
        self.suspension = suspension;
    }

    /// Returns the record that a restart needs (D-4).
    pub fn live_record(&self) -> Option<Record> {
        self.suspension.map(|suspension| Record::Suspension(Some(suspension)))
    }

    /// Returns whether unknown messages from our key are expected in `epoch`, because the history
    /// is complete and only blocks are missing.
    fn expects(&self, epoch: Epoch) -> bool {
        let newer = self.suspension.filter(|suspension| suspension.cause == Cause::NewerThanBlocks);
        newer.is_some_and(|suspension| epoch <= suspension.after_epoch)
    }

    /// Returns whether a block dated `time_ms` predates the current suspension, so that the key may
    /// have signed it (D-15).
    pub(crate) fn may_have_signed_at(&self, time_ms: u64) -> bool {
        self.suspension.is_some_and(|suspension| time_ms <= suspension.after_ms)
    }
}

impl StepContext<'_> {
    pub(super) fn report_signing(&mut self) {
        let signing = self.signer.signing(self.chain.validators());
        self.effect(Effect::Event(Event::Signing(signing)));
    }

    /// Disables signing if the history was found incomplete (D-15, D-16). Runs before the node
    /// sends anything.
    pub fn open_history(&mut self) {
        if self.signer.key.is_none() {
            *self.signer = Signer::default();
            return;
        }
        self.begin_listening();
        let is_open = self.signer.awaited.is_none();
        let was_reported = self.signer.past.doubt.take_if(|_| is_open).is_some_and(|doubt| {
            let voted = self.signer.past.voted.unwrap_or_default();
            self.suspend_signing(doubt, voted)
        });
        if !was_reported {
            self.report_signing();
        }
    }

    /// Disables signing, or extends the suspension in progress (D-15). Returns whether operators
    /// were notified.
    fn suspend_signing(&mut self, cause: Cause, epoch: Epoch) -> bool {
        let tip = &self.chain.state;
        // The chain's time is a lower bound, in case the local clock is behind.
        let now_ms = self.chain.dates.system_ms(self.now).max(tip.time_ms);
        // D-16: a history newer than the blocks knows the last epoch that the key voted in.
        let until_ms = if cause == Cause::NewerThanBlocks { 0 } else { now_ms.saturating_add(HISTORY_MARGIN_MS) };
        let before = self.signer.suspension;
        let suspension = Suspension {
            // Newer votes do not make an incomplete history complete.
            cause: if cause == Cause::NewerThanBlocks { before.map_or(cause, |before| before.cause) } else { cause },
            after_epoch: before.map_or(epoch, |before| before.after_epoch.max(epoch)).max(tip.epoch),
            after_ms: before.map_or(until_ms, |before| before.after_ms.max(until_ms)),
        };
        let extends = |before: Suspension| {
            suspension.after_epoch > before.after_epoch
                || suspension.after_ms > before.after_ms.saturating_add(EXTENSION_MS_MIN)
        };
        if cause == Cause::OwnSignature && !before.is_none_or(extends) {
            return false;
        }
        self.signer.suspension = Some(suspension);
        // The local clock may be wrong, so a quorum is asked after each suspension (D-18).
        self.signer.recovery = self.signer.past.asks_quorum.then(Recovery::default);
        self.record(Record::Suspension(Some(suspension)));
        let is_new_cause = before.is_none_or(|before| before.cause != suspension.cause);
        if is_new_cause {
            self.report_signing();
        }
        is_new_cause
    }

    /// Ends the suspension if the new epoch, and its start time `closed_ms`, are late
    /// enough (D-15).
    pub(crate) fn resume_signing_if_due(&mut self, closed_ms: u64) {
        let epoch = self.chain.state.epoch;
        // The epoch alone is not enough: a node that is catching up passes the ends of old epochs, in which the key
        // may have signed.
        let over = |suspension: &mut Suspension| epoch > suspension.after_epoch && closed_ms > suspension.after_ms;
        if self.signer.suspension.take_if(over).is_some() {
            self.record(Record::Suspension(None));
            self.report_signing();
        }
    }

    /// Disables signing because the history lacks a message that our key signed in `epoch` (D-17).
    pub(crate) fn on_unknown_signature(&mut self, epoch: Epoch) {
        if !self.signer.expects(epoch) {
            self.suspend_signing(Cause::OwnSignature, epoch);
        }
    }
}
