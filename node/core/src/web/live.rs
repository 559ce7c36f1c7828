//! Live page updates by long polling. The page script (`assets/live.js`) sends the version it has,
//! and is answered once there is a newer one.
//!
//! Unlike a WebSocket, that needs no second format, and passes proxies.

use super::Site;
use super::bounds::WAIT_MS_MAX;
use axum::http::{HeaderMap, StatusCode};
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::engine::Status;
use timecoin_protocol::hash::Txid;
use tokio::time::{Instant, sleep, sleep_until};

/// Request header that carries the browser's page version.
const NEWER_THAN: &str = "newer-than";

/// Interval between checks for changes that cause no event, such as a validator falling silent.
const LOOK_PERIOD: Duration = Duration::from_secs(1);
/// Age at which a page is refreshed even without changes, in seconds.
const AGE_SECONDS_MAX: u64 = 5;

/// The part of the node that a page shows.
#[derive(Clone, Copy, Debug)]
pub enum Subject {
    /// Payments that become final, and blocks.
    Everything,
    /// Blocks, and data that changes about as often.
    Blocks,
    /// One payment.
    Payment(Txid),
    /// The payments of one address.
    Address(Owner),
}

impl Site {
    /// Returns a page's current version, which differs between runs of the node.
    pub fn version(&self, subject: &Subject) -> String {
        let view = &self.context.view;
        let height = view.state.load().height;
        let age = view.uptime_ms() / 1_000 / AGE_SECONDS_MAX;
        let number = match subject {
            Subject::Everything => self.activity.count(),
            Subject::Blocks => 0,
            Subject::Payment(txid) => match self.context.recent_outcome(txid).map(|outcome| outcome.status) {
                None => 0,
                Some(Status::Pending | Status::Contested(_)) => 1,
                Some(Status::Prepared) => 2,
                Some(Status::Final(_) | Status::Committed(_)) => 3,
                Some(Status::Rejected(_)) => 4,
            },
            Subject::Address(owner) => self.activity.last_to(owner),
        };
        format!("{:x}-{height}-{age}-{number}", view.started_at.0)
    }

    /// Waits until the page is newer than the browser's version, if it sent one.
    ///
    /// # Errors
    /// The status to return instead of the page: nothing changed, or too many requests are waiting.
    pub async fn changed(&self, subject: &Subject, headers: &HeaderMap) -> Result<(), StatusCode> {
        let Some(known) = headers.get(NEWER_THAN).and_then(|version| version.to_str().ok()) else { return Ok(()) };
        let _place = self.waiting.try_acquire().map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
        let mut beats = self.activity.beats();
        let end = Instant::now() + Duration::from_millis(WAIT_MS_MAX);
        while self.version(subject) == known {
            tokio::select! {
                _ = beats.changed() => {}
                () = sleep(LOOK_PERIOD) => {}
                () = sleep_until(end) => return Err(StatusCode::NO_CONTENT),
                () = self.context.stop.cancelled() => return Err(StatusCode::SERVICE_UNAVAILABLE),
            }
        }
        Ok(())
    }
}
