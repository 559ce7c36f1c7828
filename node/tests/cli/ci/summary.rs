//! `.ci/summary` repeats the message of a failed test at the end of CI's output.

use timecoin_harness::{command, run};

/// The test fails in a child process, to get the real output of Rust's test runner.
#[test]
fn the_message_of_a_failed_test_comes_last() {
    const CHILD: &str = "TIMECOIN_TEST_CHILD";
    assert!(std::env::var_os(CHILD).is_none(), "the sums differ");
    let failed = run(command(std::env::current_exe().unwrap()).env(CHILD, "1").arg("ci::summary::")).out;
    let noise = "a later test\n".repeat(500);
    let log = tempfile::NamedTempFile::new().unwrap();
    let end = "== tests: 7 s (CPU: 3 s user, 2 s system)\n== FAILED: tests\n";
    std::fs::write(&log, format!("== tests\n{failed}{noise}{end}")).unwrap();

    let summary = run(command(concat!(env!("CARGO_MANIFEST_DIR"), "/../.ci/summary")).arg(log.path())).ok().out;
    assert!(summary.contains("7        5  tests\ntests: 0 passed, 1 failed"), "{summary}");
    assert!(summary.contains("comes_last") && summary.trim_end().ends_with("the sums differ"), "{summary}");
}
