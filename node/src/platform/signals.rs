//! Requests to stop the process: the system's signals, and optionally the end of standard input.

use std::io;
use std::sync::Arc;
use tokio::sync::Notify;

/// Collects stop requests from the moment it is created.
///
/// Create it once and early: tokio replaces the default action of a signal for good.
#[derive(Debug)]
pub struct StopSignals(Arc<Notify>);

impl StopSignals {
    /// Starts listening. Under `nohup`, SIGHUP stays ignored.
    ///
    /// # Errors
    /// A signal handler cannot be installed.
    pub fn listen() -> io::Result<Self> {
        let requests = Arc::new(Notify::new());
        super::system::forward_stop_signals(&requests)?;
        Ok(Self(requests))
    }

    /// Treats the end of standard input as a request, too.
    pub(crate) fn watch_stdin(&self) -> io::Result<()> {
        let requests = Arc::clone(&self.0);
        let watch = move || {
            let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
            requests.notify_one();
        };
        // A read on one of the runtime's threads would delay the end of the process.
        std::thread::Builder::new().name("stdin".into()).spawn(watch).map(drop)
    }

    /// Resolves at the next request, or at once if one is pending.
    pub async fn requested(&mut self) {
        self.0.notified().await;
    }
}
