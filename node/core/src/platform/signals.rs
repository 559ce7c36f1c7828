//! Requests to stop the process: the system's signals, and optionally the end of standard input.

use std::io;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// Time after a request in which further ones count as the same. `timeout` signals a process and then its group, and
/// wrappers pass on a Ctrl-C that their child has received too. A second request would abort the stop.
const SAME_REQUEST: Duration = Duration::from_millis(500);

/// The requests that have arrived.
#[derive(Debug, Default)]
pub(super) struct Requests {
    pending: Notify,
    first: OnceLock<&'static str>,
    /// Arrival of the last request that counted.
    counted_at: Mutex<Option<Instant>>,
}

impl Requests {
    /// Adds a request, with the name of its cause.
    pub(super) fn add(&self, cause: &'static str) {
        self.first.get_or_init(|| cause);
        let mut counted_at = self.counted_at.lock().unwrap_or_else(PoisonError::into_inner);
        if counted_at.is_none_or(|at| at.elapsed() >= SAME_REQUEST) {
            *counted_at = Some(Instant::now());
            self.pending.notify_one();
        }
    }
}

/// Collects stop requests from the moment it is created. Those within half a second count as one.
///
/// Create it once and early: tokio replaces the default action of a signal for good.
#[derive(Debug)]
pub struct StopSignals(Arc<Requests>);

impl StopSignals {
    /// Starts listening. Under `nohup`, SIGHUP stays ignored.
    ///
    /// # Errors
    /// A signal handler cannot be installed.
    pub fn listen() -> io::Result<Self> {
        let requests = Arc::default();
        super::system::forward_stop_signals(&requests)?;
        Ok(Self(requests))
    }

    /// Like [`listen`](Self::listen), and makes SIGUSR1 and SIGUSR2 harmless. Log rotation often sends them, and
    /// by default they kill a process.
    pub fn for_server() -> io::Result<Self> {
        super::system::ignore_user_signals()?;
        Self::listen()
    }

    /// Treats the end of standard input as a request, too.
    pub fn watch_stdin(&self) -> io::Result<()> {
        let requests = Arc::clone(&self.0);
        let watch = move || {
            let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
            requests.add("the end of standard input");
        };
        // A read on one of the runtime's threads would delay the end of the process.
        std::thread::Builder::new().name("stdin".into()).spawn(watch).map(drop)
    }

    /// Resolves at the next request, or at once if one is pending.
    pub async fn requested(&mut self) {
        self.0.pending.notified().await;
    }

    /// Returns the cause of the first request, such as "SIGTERM".
    pub fn cause(&self) -> Option<&'static str> {
        self.0.first.get().copied()
    }
}
