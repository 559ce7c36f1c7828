//! The version of this program, and whether it is optimized.

use std::sync::LazyLock;
use timecoin_core::version::commit;

/// The text of `--version`. Scripts read its first line.
pub(super) static LONG: LazyLock<String> =
    LazyLock::new(|| format!("{}\ncommit {}", env!("CARGO_PKG_VERSION"), commit()));

/// Returns the advice to use `command` instead, if this build is not optimized.
pub(super) fn speed_advice(command: &str) -> Option<String> {
    cfg!(unoptimized).then(|| format!("this build is not optimized; for full speed, use `{command}`"))
}
