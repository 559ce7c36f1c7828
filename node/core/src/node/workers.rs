//! Async runtimes that belong to one node and end with it.
//!
//! Libraries spawn tasks that hold sockets and cannot be cancelled from outside: a QUIC endpoint
//! keeps its port until all connections have drained. Ending the runtime closes them at once, so a
//! node can start again on the same ports.

use crate::platform::{BEHIND_CONSENSUS, lower_priority};
use std::io;
use tokio::runtime::{Builder, EnterGuard, Handle, Runtime};
use tokio::time::Instant;

/// Maximum number of threads that serve clients, not counting those that read the database.
const CLIENT_THREADS_MAX: usize = 2;
/// Maximum number of threads that serve peers.
const PEER_THREADS_MAX: usize = 8;

/// Returns one thread for every two cores, up to `max`. More would mostly wake each other.
fn threads(max: usize) -> usize {
    (std::thread::available_parallelism().map_or(1, usize::from) / 2).clamp(1, max)
}

/// Returns the number of threads that a node with all servers starts, without those for blocking calls.
pub fn threads_at_start() -> usize {
    // The driver, its three stages, the ledger's checkpoints, and a probe of the disk.
    const FIXED: usize = 6;
    let verifiers = crate::verify::general_threads() + 1;
    FIXED + verifiers + threads(PEER_THREADS_MAX) + 2 * threads(CLIENT_THREADS_MAX)
}

/// A runtime that may be dropped in an async task.
#[derive(Debug)]
pub(super) struct Workers {
    handle: Handle,
    runtime: Option<Runtime>,
}

impl Workers {
    /// Starts low-priority threads for RPC and web pages, so that clients cannot delay consensus.
    pub(super) fn for_clients() -> io::Result<Self> {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(threads(CLIENT_THREADS_MAX)).thread_name("clients");
        Self::start(builder.on_thread_start(|| lower_priority(BEHIND_CONSENSUS)))
    }

    /// Starts threads for the public endpoint, which also give way to the operator's clients.
    pub(super) fn for_public() -> io::Result<Self> {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(threads(CLIENT_THREADS_MAX)).thread_name("public");
        Self::start(builder.on_thread_start(|| lower_priority(2 * BEHIND_CONSENSUS)))
    }

    /// Starts threads for the swarm and its connections.
    pub(super) fn for_peers() -> io::Result<Self> {
        let mut builder = Builder::new_multi_thread();
        Self::start(builder.worker_threads(threads(PEER_THREADS_MAX)).thread_name("peers"))
    }

    fn start(builder: &mut Builder) -> io::Result<Self> {
        let runtime = builder.enable_all().build()?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    /// Runs `work`, and all tasks that it spawns, on this runtime.
    pub(super) async fn run<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> T {
        let result = self.handle.spawn(work).await;
        result.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }

    /// Directs `tokio::spawn` to this runtime until the guard is dropped.
    pub(super) fn enter(&self) -> EnterGuard<'_> {
        self.handle.enter()
    }

    /// Drops all tasks and waits for the threads, until `deadline` at the latest.
    pub(super) async fn end(&mut self, deadline: Instant) {
        let Some(runtime) = self.runtime.take() else { return };
        let left = deadline.saturating_duration_since(Instant::now());
        let _ = tokio::task::spawn_blocking(move || runtime.shutdown_timeout(left)).await;
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        // Dropping a runtime waits for its threads, which an async task may not do.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
