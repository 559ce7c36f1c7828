//! Most tests wait, so `.cargo/config.toml` runs many at once. Tests that compute take turns.

use std::sync::{Condvar, Mutex};

/// Number of heavy tests that are running in this program.
static RUNNING: Mutex<usize> = Mutex::new(0);
static ENDED: Condvar = Condvar::new();

/// The turn of a heavy test, which ends on drop.
#[must_use]
pub struct Heavy(());

/// Waits until fewer heavy tests run than there are cores. A test that keeps a core busy for seconds
/// calls this once, before it starts anything.
pub fn heavy() -> Heavy {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    *ENDED.wait_while(RUNNING.lock().unwrap(), |running| *running >= cores).unwrap() += 1;
    Heavy(())
}

impl Drop for Heavy {
    fn drop(&mut self) {
        *RUNNING.lock().unwrap() -= 1;
        ENDED.notify_one();
    }
}
