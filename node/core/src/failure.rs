//! Records the node's first fatal error (a storage failure or a panic), and finds the root causes
//! of errors.

use std::error::Error;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use timecoin_common::exit::Exit;
use tokio::sync::watch;

/// The reason the node must stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// Human-readable message.
    pub text: String,
    /// Process exit code, which shows whether a restart may help.
    pub exit: Exit,
}

/// A shared slot for reporting that the node must stop. Keeps the first report.
#[derive(Clone, Debug)]
pub struct Failure(Arc<watch::Sender<Option<Reason>>>);

impl Default for Failure {
    fn default() -> Self {
        Self(Arc::new(watch::channel(None).0))
    }
}

impl Failure {
    /// Reports a fatal error. Only the first is kept, since later ones are its consequences.
    pub fn report(&self, text: String) {
        self.report_as(Exit::Runtime, text);
    }

    /// Like [`report`](Self::report), with the exit code of the process.
    pub(crate) fn report_as(&self, exit: Exit, text: String) {
        let is_first = self.0.send_if_modified(|first| {
            let is_first = first.is_none();
            first.get_or_insert_with(|| Reason { text: text.clone(), exit });
            is_first
        });
        // Log last: a broken log may be the reason.
        if is_first {
            tracing::error!(reason = text, "the node must stop");
        }
    }

    /// Reports a loss of files in place of any earlier reason, which may say that nothing is lost.
    pub(crate) fn report_loss(&self, text: String) {
        self.0.send_replace(Some(Reason { text: text.clone(), exit: Exit::Database }));
        tracing::error!(reason = text, "the node must stop");
    }

    /// Returns the reason, if there is one.
    #[must_use]
    pub fn reason(&self) -> Option<Reason> {
        self.0.borrow().clone()
    }

    /// Resolves once something was reported, with the first reason.
    pub async fn reported(&self) -> Reason {
        let mut reports = self.0.subscribe();
        let first = reports.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
        match first {
            Some(reason) => reason,
            // The sender lives in `self`.
            None => std::future::pending().await,
        }
    }

    /// Runs the body of a thread, reporting any panic under the name `part`.
    pub(crate) fn watch_thread(&self, part: &str, work: impl FnOnce()) {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(work)) {
            self.report(format!("{part} panicked: {}", panic_text(panic.as_ref())));
        }
    }

    /// Runs the body of a task, reporting any panic under the name `part`.
    pub(crate) async fn watch_task(self, part: &'static str, work: impl Future<Output = ()>) {
        use futures::FutureExt;
        if let Err(panic) = AssertUnwindSafe(work).catch_unwind().await {
            self.report(format!("{part} panicked: {}", panic_text(panic.as_ref())));
        }
    }
}

/// Returns the message of a panic.
pub fn panic_text(panic: &(dyn std::any::Any + Send)) -> &str {
    panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("for an unknown reason")
}

/// Returns the innermost reason of an error: "connection refused" rather than "client error".
pub(crate) fn root_cause(error: &(dyn Error + 'static)) -> String {
    let mut innermost = error;
    while let Some(cause) = cause(innermost) {
        innermost = cause;
    }
    innermost.to_string()
}

/// Returns the cause of `error`. `io::Error::source` skips the wrapped error, so that case is
/// handled first.
fn cause<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
    let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
    wrapped.map(|inner| inner as &(dyn Error + 'static)).or_else(|| error.source())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_reason_stays() {
        let failure = Failure::default();
        assert_eq!(failure.reason(), None);
        failure.report("disk full".into());
        failure.report("then everything else".into());
        assert_eq!(failure.reported().await, Reason { text: "disk full".into(), exit: Exit::Runtime });
    }

    #[tokio::test]
    async fn a_panic_in_a_thread_or_task_is_reported_with_its_message() {
        let failure = Failure::default();
        failure.watch_thread("the driver", || panic!("index {}", 7));
        assert_eq!(failure.reported().await.text, "the driver panicked: index 7");

        let failure = Failure::default();
        failure.clone().watch_task("the intake", async { panic!("plain") }).await;
        assert_eq!(failure.reported().await.text, "the intake panicked: plain");
    }
}
