//! Signature recovery after a restart (`SPEC.md` D-18): before a validator signs anything, it asks
//! a quorum for the signatures of its key. This detects a machine that was restored from a backup
//! together with its vote history.
//!
//! That fails if the quorum itself was restored, as a sole validator always is, so it also [listens](super::listening).

use super::Signer;
use crate::engine::Time;
use crate::engine::context::StepContext;
use crate::engine::peers::Purpose;
use crate::keys::PublicKey;
use crate::validator::{Epoch, Height, ValidatorSet, Weight};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// Interval between rounds of requests, in milliseconds.
const RECOVERY_INTERVAL_MS: u64 = 250;
/// Time after which an unanswered request is repeated, in milliseconds. Longer than the timeout of
/// any request (N-14).
const RECOVERY_TIMEOUT_MS: u64 = 12_000;
/// Delay before a validator is asked again after a failure or an answer that did not count, in
/// milliseconds. Stays within the request quota of a peer (N-16).
const RECOVERY_AGAIN_MS: u64 = 500;
/// Maximum number of validators asked in one round. The largest sets answer within a few seconds.
const RECOVERY_ASKED_MAX: usize = 64;

/// Progress of asking a quorum for our own signatures.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Recovery {
    answered: BTreeSet<PublicKey>,
    /// Earliest time of the next request to each validator that was asked.
    not_before: BTreeMap<PublicKey, Time>,
    next_at: Time,
    /// Index in the validator set at which the next round begins.
    next_asked: usize,
}

impl Signer {
    /// Returns whether signature recovery is the only thing that prevents signing.
    pub const fn is_recovering(&self) -> bool {
        self.recovery.is_some() && self.suspension.is_none()
    }

    /// Returns the time of the next round of requests.
    pub fn deadline(&self) -> Option<Time> {
        if self.suspension.is_some() || self.awaited.is_some() {
            return None;
        }
        self.recovery.as_ref().map(|recovery| recovery.next_at)
    }

    /// Clears the seal and the recovery responses (D-18) of the epoch that ended.
    pub(crate) fn end_epoch(&mut self) {
        self.has_sealed = false;
        if let Some(recovery) = &mut self.recovery {
            recovery.answered.clear();
            recovery.not_before.clear();
            recovery.next_at = Time(0);
        }
    }

    /// Schedules another request to a validator whose answer failed or did not count.
    pub(crate) fn ask_again(&mut self, validator: PublicKey, now: Time) {
        if let Some(recovery) = &mut self.recovery {
            recovery.not_before.insert(validator, now.plus_ms(RECOVERY_AGAIN_MS));
        }
    }

    /// Returns the voting weight that has answered, including our own.
    pub(super) fn heard_weight(&self, validators: &ValidatorSet) -> Weight {
        let answered = self.recovery.iter().flat_map(|recovery| &recovery.answered);
        let own = self.public.iter();
        let heard: BTreeSet<&PublicKey> = answered.chain(own).collect();
        Weight(heard.into_iter().fold(0, |sum, key| sum.saturating_add(validators.weight_of(key).0)))
    }
}

impl StepContext<'_> {
    /// Asks the remaining validators. Returns whether the recovery has ended, which enables signing.
    pub(crate) fn run_recovery(&mut self) -> bool {
        let Some(next_at) = self.signer.deadline() else { return false };
        let validators = self.chain.validators();
        // Waiting for all validators would let one that is offline keep us from signing. A quorum includes a holder
        // of each message that has reached over a third of the weight.
        if validators.is_quorum(self.signer.heard_weight(validators)) && !self.is_listening() {
            self.signer.recovery = None;
            self.report_signing();
            return true;
        }
        if self.now >= next_at {
            self.ask_for_own();
        }
        false
    }

    fn ask_for_own(&mut self) {
        let (Some(own), Some(recovery)) = (self.signer.public, &mut self.signer.recovery) else { return };
        let members = self.chain.validators().members().iter().map(|member| member.key);
        let open: Vec<PublicKey> = members
            .filter(|key| *key != own && !recovery.answered.contains(key))
            .filter(|key| recovery.not_before.get(key).is_none_or(|moment| *moment <= self.now))
            .collect();
        let first = recovery.next_asked.checked_rem(open.len()).unwrap_or_default();
        let chosen: Vec<PublicKey> =
            open.iter().cycle().skip(first).take(open.len().min(RECOVERY_ASKED_MAX)).copied().collect();
        let again = self.now.plus_ms(RECOVERY_TIMEOUT_MS);
        recovery.not_before.extend(chosen.iter().map(|key| (*key, again)));
        recovery.next_asked = first.saturating_add(RECOVERY_ASKED_MAX);
        recovery.next_at = self.now.plus_ms(RECOVERY_INTERVAL_MS);
        for key in chosen {
            self.request_signatures(Purpose::OwnSignatures(key), key, own);
        }
    }

    /// Records a validator's response. It counts only if `epoch` is the current epoch and `tip` is
    /// not above ours.
    pub(crate) fn on_heard(&mut self, validator: PublicKey, epoch: Epoch, tip: Height) {
        // A validator in another epoch, or further ahead, may already have dropped the signatures that we ask for.
        let counts = epoch == self.chain.state.epoch && tip <= self.chain.state.height;
        match &mut self.signer.recovery {
            Some(recovery) if counts => _ = recovery.answered.insert(validator),
            _ => self.signer.ask_again(validator, self.now),
        }
    }
}
