//! Thread priorities.

/// Niceness of the threads that serve clients.
pub const BEHIND_CONSENSUS: i32 = 5;
/// Niceness of threads that should run only when the CPU is otherwise idle.
pub const BEHIND_EVERYBODY: i32 = 19;

/// Lowers the current thread's priority to `niceness` (0 to 19). Does nothing outside Linux, where
/// it would affect the whole process.
pub fn stand_back(niceness: i32) {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::setpriority_process(None, niceness) {
        tracing::warn!(%error, "a thread that should let others go first has the same priority");
    }
    #[cfg(not(target_os = "linux"))]
    let _ = niceness;
}
