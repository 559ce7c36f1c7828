//! Locks a mutex without regard to poisoning.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks `mutex`, even if a thread has panicked while holding it.
///
/// A panic either stops the node or fails one request. Passing it on to each thread that takes the lock would hide
/// the first cause, or let one request stop the node. In return, code under a lock must keep its data usable at
/// every step that can panic.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
