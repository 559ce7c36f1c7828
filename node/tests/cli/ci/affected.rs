//! `.ci/affected` chooses the parts of `.ci/run BASE`.

use super::Repository;

const ALL: &str = "lints modules fuzzing wallet nodes lab containers packages";
const FILES: [(&str, &str); 2] =
    [("testnet/tests/containers/readme.rs", r#"include_str!("../CLUSTER.md")"#), ("protocol/src/lib.rs", "rules")];

fn parts(repository: &Repository, base: &str) -> String {
    repository.shell(&format!("bash .ci/affected {base}")).first_line()
}

#[test]
fn a_path_chooses_its_parts_and_an_unknown_one_chooses_all() {
    let Some(repository) = Repository::with(&["affected"], &FILES) else { return };
    assert_eq!(parts(&repository, ""), ALL);
    assert_eq!(parts(&repository, "HEAD"), "");
    for (path, expected) in [
        ("node/client/src/lib.rs", "lints modules wallet"),
        ("node/client/Cargo.toml", ALL),
        ("node/common/src/lib.rs", ALL),
        ("node/core/src/store/mod.rs", "lints wallet nodes lab containers packages"),
        ("CHANGELOG.md", "wallet packages"),
        ("docker/CLUSTER.md", "wallet nodes containers packages"),
        ("a new place/file", ALL),
    ] {
        repository.write(path, "new");
        assert_eq!(parts(&repository, "HEAD"), expected, "{path}, before its commit");
        repository.commit();
        assert_eq!(parts(&repository, "HEAD~1"), expected, "{path}");
    }
}

#[test]
fn a_moved_file_affects_its_old_place_too() {
    let Some(repository) = Repository::with(&["affected"], &FILES) else { return };
    repository.shell("mkdir -p node/client; git mv protocol/src/lib.rs node/client/").ok();
    assert_eq!(parts(&repository, "HEAD"), ALL);
}

#[test]
fn a_mistyped_base_is_refused() {
    let Some(repository) = Repository::with(&["affected"], &FILES) else { return };
    repository.shell("bash .ci/affected mian").fails_with("'mian' is no commit");
}
