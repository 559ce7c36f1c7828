//! The commit that the running program was built from, and whether it is optimized.
//!
//! The program passes the commit in at its start, so that a new commit does not rebuild this library.

use std::sync::{LazyLock, OnceLock};

static COMMIT: OnceLock<&str> = OnceLock::new();

/// The text of `--version`. Scripts read its first line.
pub(crate) static LONG: LazyLock<String> =
    LazyLock::new(|| format!("{}\ncommit {}", env!("CARGO_PKG_VERSION"), commit()));

/// Sets the commit. Only the first call has an effect.
pub fn set_commit(commit: &'static str) {
    let _ = COMMIT.set(commit);
}

/// Returns the commit, or `unknown`.
pub(crate) fn commit() -> &'static str {
    COMMIT.get().copied().unwrap_or("unknown")
}

/// Returns the advice to use `command` instead, if this build is not optimized.
pub(crate) fn speed_advice(command: &str) -> Option<String> {
    cfg!(unoptimized).then(|| format!("this build is not optimized; for full speed, use `{command}`"))
}
