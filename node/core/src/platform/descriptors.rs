//! Shares the limit on open files among clients, peers and probes.
//!
//! The system assigns the lowest free descriptor, so the next one tells how many are in use. Each kind of caller is
//! admitted up to a mark of its own. A crowd of clients therefore leaves room for peers, both leave room for probes,
//! and the last eighth stays free for files and outgoing connections.

use super::system::{next_descriptor, open_files_max};
use crate::mutex::lock;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Shortest time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

static LAST_WARNING: Mutex<Option<Instant>> = Mutex::new(None);

/// The origin of an incoming connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Visitor {
    /// A user of RPC or of the pages.
    Client,
    Peer,
    /// A health check or a scrape. An orchestrator kills a node that does not answer it.
    Probe,
}

impl Visitor {
    /// Returns the number of descriptors in use from which this kind is refused.
    const fn mark(self, limit: usize) -> usize {
        match self {
            Self::Client => limit - limit / 4,
            Self::Peer => limit - limit / 16 * 3,
            Self::Probe => limit - limit / 8,
        }
    }

    /// Returns whether a further connection is accepted. A refusal is logged, at most once a minute.
    pub(crate) fn has_capacity(self) -> bool {
        let limit = open_files_max();
        let has_capacity = next_descriptor().is_some_and(|next| next < self.mark(limit));
        if !has_capacity && is_warning_due() {
            tracing::warn!(
                limit,
                "refusing connections, since the limit on open files is nearly reached; raise it with `LimitNOFILE` \
                 in systemd, `--ulimit nofile=` in Docker, or `ulimit -Hn`, and restart the node"
            );
        }
        has_capacity
    }
}

fn is_warning_due() -> bool {
    let mut last = lock(&LAST_WARNING);
    let is_due = last.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}
