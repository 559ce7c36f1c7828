//! Most tests wait, so `.cargo/config.toml` runs many at once. Tests that compute take turns.

use std::sync::{Condvar, Mutex};
use std::thread::{self, ThreadId};

/// Threads of the heavy tests that are running in this program.
static RUNNING: Mutex<Vec<ThreadId>> = Mutex::new(Vec::new());
static ENDED: Condvar = Condvar::new();

/// The turn of a heavy test, which ends on drop.
#[must_use]
pub struct Heavy(ThreadId);

/// Waits until fewer heavy tests run than there are cores. A test that keeps a core busy for seconds
/// calls this once, before it starts anything.
pub fn heavy() -> Heavy {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let own = thread::current().id();
    let has_turn = RUNNING.lock().unwrap().contains(&own);
    assert!(!has_turn, "this test has called `heavy` before, and could wait for itself");
    ENDED.wait_while(RUNNING.lock().unwrap(), |running| running.len() >= cores).unwrap().push(own);
    Heavy(own)
}

impl Drop for Heavy {
    fn drop(&mut self) {
        RUNNING.lock().unwrap().retain(|thread| *thread != self.0);
        ENDED.notify_one();
    }
}
