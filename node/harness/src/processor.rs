//! Most tests wait, so `.cargo/config.toml` runs many at once. Tests that compute take turns.

use crate::programs::profile_directory;
use std::sync::{Condvar, Mutex};
use std::thread::{self, ThreadId};

/// Threads of the heavy tests that are running in this program.
static RUNNING: Mutex<Vec<ThreadId>> = Mutex::new(Vec::new());
static ENDED: Condvar = Condvar::new();
/// Number of tests in this program that are running an unoptimized cluster.
static CLUSTERS: Mutex<usize> = Mutex::new(0);
static CLUSTER_ENDED: Condvar = Condvar::new();

fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// The turn of a heavy test, which ends on drop.
#[must_use]
pub struct Heavy(ThreadId);

/// Waits until fewer heavy tests run than there are cores. A test that keeps a core busy for seconds
/// calls this once, before it starts anything.
pub fn heavy() -> Heavy {
    let own = thread::current().id();
    let has_turn = RUNNING.lock().unwrap().contains(&own);
    assert!(!has_turn, "this test has called `heavy` before, and could wait for itself");
    ENDED.wait_while(RUNNING.lock().unwrap(), |running| running.len() >= cores()).unwrap().push(own);
    Heavy(own)
}

impl Drop for Heavy {
    fn drop(&mut self) {
        RUNNING.lock().unwrap().retain(|thread| *thread != self.0);
        ENDED.notify_one();
    }
}

/// Waits until the processor has room for this test's cluster, and keeps that room until the test ends.
///
/// Nodes vote and poll by the clock, however slow they are. So a dozen unoptimized clusters on a busy machine do not
/// just take longer: their messages time out, and none of them gets anywhere.
pub fn await_room_for_cluster() {
    thread_local! {
        static ROOM: Room = {
            *CLUSTER_ENDED.wait_while(CLUSTERS.lock().unwrap(), |running| *running > cores()).unwrap() += 1;
            Room
        };
    }
    if profile_directory().ends_with("debug") {
        ROOM.with(|_| {});
    }
}

struct Room;

impl Drop for Room {
    fn drop(&mut self) {
        *CLUSTERS.lock().unwrap() -= 1;
        CLUSTER_ENDED.notify_one();
    }
}
