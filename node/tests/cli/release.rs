//! `node/release` gives mainnets two weeks' notice of new rules (`SPEC.md` U-1).
#![cfg(target_os = "linux")]

use serde_json::{Map, json};
use std::fs;
use timecoin_harness::{command, has_programs, run};

const DAY_MS: u64 = 86_400_000;
/// The complaint of the first check after that of the dates.
const PASSED: &str = "CHANGELOG.md has no section";

/// Runs the script in a repository whose rule sets have these dates on mainnets, in the last
/// release and now. Returns the reason for which it builds nothing.
fn refusal(released: &[u64], present: &[u64]) -> String {
    let home = tempfile::tempdir().unwrap();
    let shell = |script: &str| run(command("bash").args(["-euc", script]).current_dir(&home));
    let commit = |dates: &[u64]| {
        let describe = |(number, date): (u32, &u64)| {
            (number.to_string(), json!({"fingerprint": "0123456789abcdef", "first_dates_ms": [0, 0, date]}))
        };
        let sets: Map<_, _> = (1..).zip(dates).map(describe).collect();
        let text = serde_json::to_string_pretty(&sets).unwrap();
        fs::write(home.path().join("protocol/tests/vectors/rules.json"), text).unwrap();
        let made =
            shell("git add . && git -c user.name=t -c user.email=t@example.org commit -qm t; git rev-parse HEAD");
        made.out.trim().to_owned()
    };
    shell("git init -q && mkdir -p node protocol/tests/vectors && touch key Cargo.toml CHANGELOG.md");
    fs::write(home.path().join("node/release"), include_str!("../../release")).unwrap();
    let row = format!("| 0.0.2 | `{}` | 2027-01-05 |\n| 0.0.1 |", commit(released));
    let (head, _) = include_str!("../../../CHANGELOG.md").split_once("|---|\n").unwrap();
    fs::write(home.path().join("CHANGELOG.md"), format!("{head}|---|\n{row} `0000000` | 2027-01-04 |\n")).unwrap();
    commit(present);
    let ran = shell("bash node/release key output");
    assert_eq!(ran.code, 2, "{}", ran.err);
    ran.err
}

#[test]
fn a_release_gives_two_weeks_notice_of_each_new_rule_set_u_1() {
    if !has_programs(&["git"]) {
        return;
    }
    let now = timecoin_core::clock::date().millis();
    let (past, soon, later) = (now - DAY_MS, now + 14 * DAY_MS - 60_000, now + 14 * DAY_MS + 3_600_000);
    for (released, present, expected) in [
        (&[0, past][..], &[0, past, later][..], PASSED),
        (&[0, soon], &[0, soon], PASSED),
        (&[0, past], &[0, past, soon], "rule set 3 may begin"),
        (&[0], &[0, past, later], "rule set 2 may begin"),
        (&[0, later], &[0, soon], "rule set 2 may begin"),
    ] {
        let said = refusal(released, present);
        assert!(said.contains(expected), "{released:?}, {present:?}: {said}");
    }
}
