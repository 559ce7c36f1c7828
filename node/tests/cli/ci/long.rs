//! `.ci/long` runs made-up checks.

use super::Repository;

const TOOLS: &str = "set -euo pipefail; target=$PWD/target; fail() { echo \"$*\" >&2; exit 1; }";
const CHECKS: &str = "\
check_online() { # 1 minutes, needs the internet
    echo ran online; test -e target/internet; echo went on
}
check_slow() { # 30 minutes
    echo ran slow
}
check_quick() { # 2 minutes
    echo ran quick
}
";

fn repository() -> Option<Repository> {
    Repository::with(&["long"], &[(".ci/tools", TOOLS), (".ci/long-checks", CHECKS), (".gitignore", "target")])
}

/// Returns the checks that ran, the exit code, and the output with single blanks.
fn long(repository: &Repository, arguments: &str) -> (String, i32, String) {
    let ran = repository.shell(&format!("bash .ci/long {arguments}"));
    let checks = Vec::from_iter(ran.out.lines().filter_map(|line| line.strip_prefix("ran ")));
    (checks.join(" "), ran.code, Vec::from_iter(ran.out.split_whitespace()).join(" "))
}

#[test]
fn a_failure_ends_its_own_check_and_no_other() {
    let Some(repository) = repository() else { return };
    let (ran, code, said) = long(&repository, "");
    assert_eq!((ran.as_str(), code), ("online slow quick", 1));
    let parts = ["online FAILED", "needs the internet slow passed", "quick passed"];
    assert!(parts.iter().all(|part| said.contains(part)) && !said.contains("went on"), "{said}");
}

#[test]
fn a_run_with_minutes_takes_what_fits_and_the_next_one_continues() {
    let Some(repository) = repository() else { return };
    let (ran, code, said) = long(&repository, "--minutes 10");
    assert_eq!((ran.as_str(), code), ("online quick", 1));
    assert!(said.contains("slow not run") && said.ends_with("with enough minutes: slow"), "{said}");
    assert_eq!(long(&repository, "--minutes 0").1, 1, "a failure stands until its check passes");
    repository.write("target/internet", "");
    assert_eq!(long(&repository, "--minutes 40").0, "slow online", "the one that has waited longest comes first");
    let (ran, code, _) = long(&repository, "--minutes 40");
    assert_eq!((ran.as_str(), code), ("", 0));

    // The measured time has replaced the guess.
    repository.write("a new file", "");
    assert!(long(&repository, "--table").2.contains("(earlier)"));
    assert_eq!(long(&repository, "--minutes 10 slow").0, "slow");
}

#[test]
fn every_check_of_this_repository_is_listed() {
    let ours = include_str!("../../../../.ci/long-checks");
    let Some(repository) = Repository::with(&["long"], &[(".ci/long-checks", ours)]) else { return };
    let listed = repository.shell("bash .ci/long --list").ok().out;
    let defined = ours.lines().filter_map(|line| line.strip_prefix("check_")?.split('(').next());
    assert_eq!(Vec::from_iter(listed.lines()), Vec::from_iter(defined));
    let manual = include_str!("../../../../testnet/TESTING.md");
    assert_eq!(listed.lines().find(|check| !manual.contains(&format!("`{check}`"))), None);
}
