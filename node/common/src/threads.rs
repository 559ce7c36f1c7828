//! A check that the system allows the threads that a command needs.
//!
//! Tokio panics, or lets work wait for ever, if it cannot start a thread. The user would not learn which limit to
//! raise, so a command first starts as many threads as it needs.

use std::io;
use std::sync::RwLock;
use std::thread::{Builder, scope};

/// The advice for a thread that cannot be started.
pub const REMEDY: &str = "raise the limit on threads: `pids_limit` in Compose, `--pids-limit` in Docker, `TasksMax` \
                          in systemd, or `ulimit -u`";

/// Starts `count` threads at once, and ends them.
///
/// # Errors
/// The system refused one. The error has the remedy.
pub fn check(count: usize) -> io::Result<()> {
    let gate = RwLock::new(());
    let started = scope(|scope| {
        let closed = gate.write();
        let waiting = || Builder::new().spawn_scoped(scope, || drop(gate.read()));
        let threads: io::Result<Vec<_>> = (0..count).map(|_| waiting()).collect();
        drop(closed);
        // Only a joined thread has ended, and so no longer counts against the limit.
        threads.map(|threads| threads.into_iter().for_each(|thread| drop(thread.join())))
    });
    started.map_err(|error| io::Error::new(error.kind(), format!("{count} more threads are needed: {error}; {REMEDY}")))
}
