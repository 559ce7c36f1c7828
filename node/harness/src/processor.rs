//! Most tests wait, so many run at once. Tests that compute take turns.
//!
//! A turn is the lock of a file, since nextest gives each test a process of its own.

use crate::programs::profile_directory;
use std::cell::Cell;
use std::fs::File;
use std::time::Duration;

/// Time between two looks for a free turn.
const PAUSE: Duration = Duration::from_millis(20);

thread_local! {
    /// Whether this thread's test holds a [`Heavy`].
    static IS_HEAVY: Cell<bool> = const { Cell::new(false) };
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Waits for one of the `count` turns of a kind, which lasts until the file is dropped.
fn await_turn(kind: &str, count: usize) -> File {
    // Each pool has turns of its own. One with a low priority would otherwise hold up the others.
    let pool = std::env::var("NEXTEST_RUN_ID").unwrap_or_default();
    let directory = profile_directory().join("turns").join(pool);
    std::fs::create_dir_all(&directory).unwrap();
    let open = |number| {
        let path = directory.join(format!("{kind}-{number}"));
        File::options().write(true).create(true).truncate(false).open(path).unwrap()
    };
    loop {
        if let Some(turn) = (0..count).map(open).find(|file| file.try_lock().is_ok()) {
            return turn;
        }
        std::thread::sleep(PAUSE);
    }
}

/// The turn of a heavy test, which ends on drop.
#[must_use]
pub struct Heavy {
    _turn: File,
}

/// Waits until fewer heavy tests run than there are cores. A test that keeps a core busy for seconds
/// calls this once, before it starts anything.
pub fn heavy() -> Heavy {
    assert!(!IS_HEAVY.replace(true), "this test has called `heavy` before, and could wait for itself");
    Heavy { _turn: await_turn("heavy", cores()) }
}

impl Drop for Heavy {
    fn drop(&mut self) {
        IS_HEAVY.set(false);
    }
}

/// Waits until the processor has room for this test's cluster, and keeps that room until the test ends.
///
/// Nodes vote and poll by the clock, however slow they are. So a dozen unoptimized clusters on a busy machine do not
/// just take longer: their messages time out, and none of them gets anywhere.
pub fn await_room_for_cluster() {
    thread_local! {
        static ROOM: File = await_turn("cluster", cores() + 1);
    }
    if profile_directory().ends_with("debug") {
        ROOM.with(|_| {});
    }
}
