//! Requests to stop the process: the system's signals, and optionally the end of standard input.

use std::io;
use std::sync::{Arc, OnceLock};
use tokio::sync::Notify;

/// The requests that have arrived.
#[derive(Debug, Default)]
pub(super) struct Requests {
    pending: Notify,
    first: OnceLock<&'static str>,
}

impl Requests {
    /// Adds a request, with the name of its cause.
    pub(super) fn add(&self, cause: &'static str) {
        self.first.get_or_init(|| cause);
        self.pending.notify_one();
    }
}

/// Collects stop requests from the moment it is created.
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
    pub(crate) fn for_server() -> io::Result<Self> {
        super::system::ignore_user_signals()?;
        Self::listen()
    }

    /// Treats the end of standard input as a request, too.
    pub(crate) fn watch_stdin(&self) -> io::Result<()> {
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
    pub(crate) fn cause(&self) -> Option<&'static str> {
        self.0.first.get().copied()
    }
}
