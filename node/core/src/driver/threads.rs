//! The threads that live and end with the driver.

use crate::verify::DriverInput;
use crate::verify::lanes::Lanes;
use std::panic::resume_unwind;
use std::thread::{Builder, Scope, ScopedJoinHandle};
use timecoin_common::threads::REMEDY;

/// Closes the driver's queue when dropped, which ends the driver.
struct Closer<'a>(&'a Lanes<DriverInput>);

impl Drop for Closer<'_> {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Starts a thread whose end or panic closes `queue`.
pub(super) fn spawn<'scope, T: Send + 'scope>(
    scope: &'scope Scope<'scope, '_>,
    name: &str,
    queue: &'scope Lanes<DriverInput>,
    work: impl FnOnce() -> T + Send + 'scope,
) -> ScopedJoinHandle<'scope, T> {
    let guarded = move || {
        let _closer = Closer(queue);
        work()
    };
    let spawned = Builder::new().name(name.to_owned()).spawn_scoped(scope, guarded);
    // `DriverError` has no variant for a thread that cannot start, so unwind, and the node reports it like a panic.
    spawned.unwrap_or_else(|error| resume_unwind(Box::new(format!("cannot start a thread: {error}; {REMEDY}"))))
}

/// Waits for a thread, and passes its panic on.
pub(super) fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| resume_unwind(panic))
}
