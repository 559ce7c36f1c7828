//! Requests to stop the process: SIGINT, SIGTERM, SIGHUP, and optionally the end of standard input.

use std::io;
use std::sync::Arc;
#[cfg(unix)]
use tokio::signal::unix::{SignalKind, signal};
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
        #[cfg(unix)]
        let signals = [signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?];
        #[cfg(windows)]
        let signals = [tokio::signal::windows::ctrl_c()?];
        for mut signal in signals {
            let requests = Arc::clone(&requests);
            tokio::spawn(async move {
                while signal.recv().await.is_some() {
                    requests.notify_one();
                }
            });
        }
        #[cfg(unix)]
        if !is_hangup_ignored() {
            let (mut hangup, requests) = (signal(SignalKind::hangup())?, Arc::clone(&requests));
            // Counted once: shell and kernel both send it, and a second request aborts the stop.
            tokio::spawn(async move { hangup.recv().await.map(|()| requests.notify_one()) });
        }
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

/// Returns whether this process ignores SIGHUP. Asking `sigaction` would need `unsafe`.
#[cfg(unix)]
fn is_hangup_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    match mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok()) {
        Some(mask) => mask & 1 == 1,
        None => {
            // Without procfs: a child inherits ignored signals, and then survives its own.
            let child = std::process::Command::new("/bin/sh").args(["-c", "kill -HUP $$"]).status();
            child.is_ok_and(|status| status.success())
        }
    }
}
