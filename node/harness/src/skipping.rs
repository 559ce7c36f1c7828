//! Tests that need more than Rust. They are skipped on a machine without it, but never in CI.

use std::process::{Command, Stdio};

/// Reports that a test is skipped. Fails it instead if `TIMECOIN_NO_SKIP` is set.
pub fn skip(reason: &str) {
    assert!(std::env::var_os("TIMECOIN_NO_SKIP").is_none(), "TIMECOIN_NO_SKIP is set, and {reason}");
    eprintln!("skipped: {reason}");
}

/// Returns whether a program is installed, and [skips](skip) the test if not.
pub fn is_installed(program: &str) -> bool {
    let status = Command::new(program).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    let is_installed = status.is_ok_and(|status| status.success());
    if !is_installed {
        skip(&format!("{program} is not installed"));
    }
    is_installed
}
