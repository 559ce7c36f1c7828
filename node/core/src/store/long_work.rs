//! Progress messages of work that takes minutes on a large ledger.
//!
//! A thread of its own writes them, because much of that work is one call into the database.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

/// Interval between messages. Shorter work has none.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Work that is reported in the log until this is dropped.
#[derive(Debug)]
pub struct LongWork {
    done: Arc<AtomicU64>,
    _end: mpsc::Sender<Infallible>,
}

impl LongWork {
    /// The target of the messages.
    pub const LOG_TARGET: &str = module_path!();

    /// Begins work of an unknown length.
    pub(crate) fn begin(what: &str) -> Self {
        Self::counted(what, 0)
    }

    /// Begins work of `total` steps.
    pub fn counted(what: &str, total: u64) -> Self {
        let (end, ended) = mpsc::channel();
        let work = Self { done: Arc::default(), _end: end };
        let done = Arc::clone(&work.done);
        let what = what.to_owned();
        let begin = Instant::now();
        let report = move || {
            while ended.recv_timeout(REPORT_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let seconds = begin.elapsed().as_secs();
                match done.load(Ordering::Relaxed).saturating_mul(100).checked_div(total) {
                    Some(percent) => tracing::info!("{what}: {percent} % after {seconds} s"),
                    None => tracing::info!("{what}: {seconds} s so far"),
                }
            }
        };
        // If the thread cannot be started, the work goes on without progress messages.
        let _ = std::thread::Builder::new().name("progress".to_owned()).spawn(report);
        work
    }

    /// Counts finished steps.
    pub fn advance(&self, steps: usize) {
        self.done.fetch_add(steps as u64, Ordering::Relaxed);
    }
}
