//! The signing state of this node's validator, as readers see it.

use super::View;
use crate::clock::{BEHIND_MS_MAX, date};
use crate::signing::Outlook;
use std::sync::atomic::Ordering;
use timecoin_protocol::validator::Height;

/// Time that absent proposers may add to the age of a new block, in milliseconds.
const ROUNDS_MS: u64 = 5_000;

impl View {
    /// Returns the name of the signing state, and the reason if signing is not enabled.
    pub(crate) fn signing(&self) -> (&'static str, Option<String>) {
        let outlook = self.outlook();
        match self.hold.load().as_deref() {
            Some(reason) if self.validator.is_some() => ("disabled", Some(reason.clone())),
            _ => (crate::signing::word(&outlook.signing), outlook.reason()),
        }
    }

    /// Returns the facts that decide whether waiting brings signing back.
    pub(crate) fn outlook(&self) -> Outlook {
        let date_ms = date().millis();
        let age_ms = date_ms.checked_sub(self.state.load().time_ms.saturating_sub(BEHIND_MS_MAX));
        let is_since_start = age_ms.is_some_and(|age_ms| age_ms < self.uptime_ms());
        Outlook {
            signing: self.gauges.load().signing,
            awaited_tip: Some(self.awaited_tip.load(Ordering::Relaxed)).filter(|tip| *tip > 0).map(Height),
            peers_height: Height(self.peers_height.load(Ordering::Relaxed)),
            is_advancing: is_since_start && self.has_new_block(date_ms.saturating_sub(ROUNDS_MS)),
            date_ms,
        }
    }
}
