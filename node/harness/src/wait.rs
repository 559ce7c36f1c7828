//! Waits that end when a condition holds, and fail the test if it never does.

use std::sync::LazyLock;
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;

/// Time after which a wait counts as a hang. It measures nothing.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// The runtime of tests that are not asynchronous themselves.
pub static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());

/// Returns the pause before the next check. It grows, so that long waits leave the processor to other tests.
pub(crate) fn pause(begin: Instant) -> Duration {
    (begin.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX)
}

/// Repeats `check` until it returns a value. Its last error is the message of a timeout.
#[track_caller]
pub fn poll<T>(mut check: impl FnMut() -> Result<T, String>) -> T {
    let begin = Instant::now();
    loop {
        match check() {
            Ok(value) => return value,
            Err(state) => assert!(begin.elapsed() < WAIT_TIMEOUT, "timed out: {state}"),
        }
        std::thread::sleep(pause(begin));
    }
}

/// Waits until a condition holds.
#[track_caller]
pub fn until(what: &str, mut holds: impl FnMut() -> bool) {
    poll(|| holds().then_some(()).ok_or_else(|| what.to_owned()));
}

/// Awaits a future.
pub async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_TIMEOUT, future).await.unwrap_or_else(|_| panic!("timed out: {what}"))
}

/// Repeats an asynchronous `check` until it returns a value.
pub async fn within<T>(what: &str, mut check: impl AsyncFnMut() -> Option<T>) -> T {
    let begin = Instant::now();
    let repeated = async {
        loop {
            if let Some(value) = check().await {
                return value;
            }
            tokio::time::sleep(pause(begin)).await;
        }
    };
    soon(what, Box::pin(repeated)).await
}

/// Runs a future on [`RUNTIME`]. Its sockets and tasks outlive the call.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    RUNTIME.block_on(future)
}
