//! The date that block times follow (`SPEC.md` B-12).
//!
//! A block that a quorum dated in the future stops the chain until then. So a system's date that
//! has jumped far ahead of the chain counts only once it has lasted: a minute for each week of its lead,
//! and at least a minute. So the larger the harm of an error, the more time there is to correct it.

use super::api::Time;
use crate::bounds::{DATE_GRACE_MS, date_patience_ms};
use crate::genesis::Params;
use crate::ledger::ChainState;

/// The system's date and the chain's, each as an offset from the time of the steps.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Dates {
    system_offset_ms: i64,
    /// Time of the start, or of the last forward jump of the system's date.
    jumped_at: Time,
    /// The date of the last block, counted on since it was applied.
    chain_offset_ms: i64,
    /// Largest lead of the system's date over that of the chain that counts at once.
    lead_ms_max: u64,
    /// The date of the last block, or of the genesis, in milliseconds since 1970 UTC.
    block_ms: u64,
    /// Whether any lead counts after a minute, and the date at the start counts at once before block 1.
    pub is_relaxed: bool,
}

impl Dates {
    pub fn new(params: &Params) -> Self {
        Self { lead_ms_max: DATE_GRACE_MS.saturating_add(params.block_interval_ms), ..Self::default() }
    }

    /// Notes the start, which counts as a jump: a machine may boot with a wrong date.
    pub fn start(&mut self, state: &ChainState, now: Time) {
        self.jumped_at = now;
        self.note_block(state, now);
        // The genesis counts as block 0, unless its date is still to come.
        if state.height.0 == 0 && (self.is_relaxed || self.system_offset_ms < self.chain_offset_ms) {
            self.chain_offset_ms = self.system_offset_ms;
        }
    }

    /// Notes that the block of `state` was applied.
    pub const fn note_block(&mut self, state: &ChainState, now: Time) {
        self.block_ms = state.time_ms;
        self.chain_offset_ms = state.time_ms.cast_signed().saturating_sub_unsigned(now.millis());
    }

    /// Notes that the system's date was set, or that the machine slept.
    pub(crate) const fn set_system_offset(&mut self, offset_ms: i64, now: Time) {
        if offset_ms > self.system_offset_ms {
            self.jumped_at = now;
        }
        self.system_offset_ms = offset_ms;
    }

    /// Returns the system's date, in milliseconds since 1970 UTC.
    pub(crate) const fn system_ms(&self, now: Time) -> u64 {
        now.millis().saturating_add_signed(self.system_offset_ms)
    }

    /// Returns the time from which the system's date counts, however far it leads.
    fn lasted_at(&self) -> Time {
        let lead_ms = if self.is_relaxed { 0 } else { self.system_offset_ms.saturating_sub(self.chain_offset_ms) };
        self.jumped_at.plus_ms(date_patience_ms(u64::try_from(lead_ms).unwrap_or_default()))
    }

    /// Returns the time at which the date for blocks reaches `date_ms`. It may be in the past.
    pub(crate) fn time_of(&self, date_ms: u64, now: Time) -> Time {
        let by = |offset_ms| Time(0).plus_ms(date_ms.saturating_sub_signed(offset_ms));
        let once_lasted = by(self.system_offset_ms).max(self.lasted_at());
        by(self.offset_ms(now)).min(once_lasted)
    }

    /// Returns the date for blocks minus `now`, in milliseconds.
    pub fn offset_ms(&self, now: Time) -> i64 {
        let has_lasted = now >= self.lasted_at();
        // A date that was behind at the start may be corrected up to that of the genesis.
        let chain_ms = now.millis().saturating_add_signed(self.chain_offset_ms).max(self.block_ms);
        let is_near = self.system_ms(now) <= chain_ms.saturating_add(self.lead_ms_max);
        if has_lasted || is_near { self.system_offset_ms } else { self.chain_offset_ms }
    }
}
