//! Notices announcements that another node has signed with this node's validator key.
//!
//! Only the key can sign one, but any peer can replay it. So those from before this node's start prove nothing: they
//! may be from its last run, or from the machine that the validator has moved from.

use super::directory::entry_of;
use crate::bounds::ANNOUNCEMENT_AHEAD_MS_MAX;
use crate::status::key_elsewhere::warning;
use crate::view::View;
use std::sync::Arc;
use std::time::Instant;
use timecoin_protocol::wire::Announcement;

/// Time after a start in which gossip may still carry an announcement of the former machine, in milliseconds. Its
/// date does not tell, since that machine's clock may have been ahead.
const HANDOVER_MS: u64 = 10_000;

/// The dates of the latest announcements of this node's key.
#[derive(Debug, Default)]
pub(super) struct OwnKey {
    signed_here_ms: u64,
    signed_elsewhere_ms: u64,
}

impl OwnKey {
    pub(super) fn note_signed(&mut self, date_ms: u64) {
        self.signed_here_ms = self.signed_here_ms.max(date_ms);
    }

    /// Shows a verified announcement in the view if it proves that the key runs elsewhere, and logs the first.
    pub(super) fn check(&mut self, view: &View, announcement: &Announcement, date_ms: u64) {
        if view.validator == Some(announcement.validator)
            && let Some(entry) = entry_of(announcement)
            && self.is_news(entry.announced_ms, entry.peer == view.peer_id, date_ms, view.uptime_ms())
        {
            let is_first = warning(view).is_none();
            view.key_elsewhere.store(Some(Arc::new((entry, Instant::now()))));
            if is_first && let Some(warning) = warning(view) {
                tracing::error!("{warning}");
            }
        }
    }

    fn is_news(&mut self, signed_ms: u64, has_own_peer_id: bool, date_ms: u64, uptime_ms: u64) -> bool {
        // A copy of the whole directory has this node's peer id too.
        let may_be_own = has_own_peer_id && signed_ms <= self.signed_here_ms;
        let this_run = date_ms.saturating_sub(uptime_ms)..=date_ms.saturating_add(ANNOUNCEMENT_AHEAD_MS_MAX);
        if may_be_own || !this_run.contains(&signed_ms) || signed_ms <= self.signed_elsewhere_ms {
            return false;
        }
        self.signed_elsewhere_ms = signed_ms;
        uptime_ms >= HANDOVER_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replays_and_a_move_are_no_sign_of_another_node() {
        const START: u64 = 1_000_000;
        let mut key = OwnKey::default();
        key.note_signed(START + 15_000);
        let mut is_news = |signed_ms, is_own, uptime_ms| key.is_news(signed_ms, is_own, START + uptime_ms, uptime_ms);
        assert!(!is_news(START - 1, false, 20_000), "from before the start");
        assert!(!is_news(START + 5_000, false, 1_000), "from a former machine whose clock was ahead");
        assert!(!is_news(START + 5_000, false, 20_000), "the same, replayed");
        assert!(!is_news(START + 15_000, true, 20_000), "its own");
        assert!(!is_news(u64::MAX, false, 20_000), "it would hide all later ones");
        assert!(is_news(START + 14_000, false, 20_000));
        assert!(is_news(START + 19_000, true, 20_000));
    }
}
