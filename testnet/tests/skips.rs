//! `testnet/full-test` and the tests that could not run.
#![cfg(unix)]

use std::os::unix::fs::PermissionsExt;
use timecoin_harness::{command, has_programs, installed_path, run};

/// A Cargo with one test, whose result comes from the environment.
const CARGO: &str = r#"#!/bin/sh
case "$1 $2" in
    metadata*) echo '{"packages": []}' ;;
    'nextest list') echo "$*" | grep -v mistyped || true ;;
    'nextest run') echo "$SAID" | grep SKIPPED >> "$TIMECOIN_SKIPPED"; exit $CODE ;;
esac"#;

/// Regression test: a test that lacked a program counted as passed.
#[test]
fn the_full_tier_ends_with_its_skipped_tests_and_fails_unless_they_are_allowed() {
    if !has_programs(&["python3"]) {
        return;
    }
    let tools = tempfile::tempdir().unwrap();
    let cargo = tools.path().join("cargo");
    std::fs::write(&cargo, CARGO).unwrap();
    std::fs::set_permissions(&cargo, std::fs::Permissions::from_mode(0o755)).unwrap();
    let full_test = |said: &str, code: &str, flags: &[&str]| {
        let mut script = command(concat!(env!("CARGO_MANIFEST_DIR"), "/full-test"));
        script.env("PATH", format!("{}:{}", tools.path().display(), installed_path()));
        run(script.args(flags).env("SAID", said).env("CODE", code))
    };
    let skip = "SKIPPED web::browser: needs chromium";
    let refused = full_test(skip, "0", &[]);
    assert!(refused.code == 1 && refused.err.contains(&format!("did not run:\n{skip}\nerror")), "{}", refused.err);
    assert_eq!(full_test(skip, "0", &["--allow-skips"]).code, 0);
    assert_eq!(full_test(skip, "101", &["--allow-skips"]).code, 101);
    assert_eq!(full_test("fine", "0", &[]).code, 0);
    full_test("fine", "0", &["--only", "test(mistyped)"]).fails_with("no test matches");
}
