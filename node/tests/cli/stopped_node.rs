//! Commands on the files of a stopped node, for operators who have no configuration file.

use tempfile::TempDir;
use timecoin_harness::{command, run};

const TIMED: &str = env!("CARGO_BIN_EXE_timed");

fn stored_network() -> TempDir {
    let archive: &[u8] = include_bytes!("../data/network-dd84637.tar.zst");
    let home = tempfile::tempdir().unwrap();
    tar::Archive::new(ruzstd::decoding::StreamingDecoder::new(archive).unwrap()).unpack(&home).unwrap();
    home
}

/// Regression test: these commands asked for `--genesis`, and then rejected it.
#[test]
fn every_command_that_asks_for_a_genesis_file_takes_the_flags_of_run() {
    let home = stored_network();
    let timed = |line: &str| run(command(TIMED).args(line.split(' ')).current_dir(&home));
    let old = "--data-dir net/node-1/data --validator-key net/node-1/validator.key";
    assert_eq!(timed(&format!("history export moved {old}")).code, 0);
    for line in [
        format!("history import moved {old}"),
        format!("db verify {old}"),
        format!("db repair {old}"),
        format!("snapshot export now.snapshot {old}"),
        "snapshot import now.snapshot --set node.data_dir=new".to_owned(),
    ] {
        let refused = timed(&line);
        assert!(refused.code == 2 && refused.err.contains("--genesis"), "{line}: {}", refused.err);
        let ran = timed(&format!("{line} --genesis net/genesis.toml"));
        assert_eq!(ran.code, 0, "{line}: {}", ran.err);
    }
    assert!(home.path().join("new/ledger.redb").exists());
}

#[test]
fn a_snapshot_export_refuses_a_wrong_directory_or_network() {
    let home = stored_network();
    let timed = |line: &str| run(command(TIMED).args(line.split(' ')).current_dir(&home));
    let typo = timed("snapshot export s --genesis net/genesis.toml --data-dir typo");
    assert!(typo.code == 2 && typo.err.contains("--data-dir"), "{}", typo.err);
    assert_eq!(timed("init --output other").code, 0);
    let other = timed("snapshot export s --genesis other/genesis.toml --data-dir net/node-1/data");
    assert!(other.code == 2 && other.err.contains("network"), "{}", other.err);
    assert!(!home.path().join("typo").exists() && !home.path().join("s").exists());
}

/// Regression test: a power failure could keep the ledger's new name and lose that of the blocks.
#[cfg(target_os = "linux")]
#[test]
fn each_rename_of_an_imported_database_is_synced_before_the_next_d_20() {
    if !timecoin_harness::has_programs(&["strace"]) {
        return;
    }
    let home = stored_network();
    let import = "snapshot import chain-43.snapshot --genesis net/genesis.toml --data-dir new";
    let mut strace = command("strace");
    // An event of another thread would split a call's line in two. So strace prints a call only once it has succeeded,
    // and prints no exits or signals.
    strace.args(["-z", "-qq", "-e", "signal=none"]);
    strace.args(["-f", "-y", "-o", "calls", "-e", "trace=/^rename,fsync", TIMED]).args(import.split(' '));
    run(strace.current_dir(&home)).ok();

    let calls = std::fs::read_to_string(home.path().join("calls")).unwrap();
    let mut targets = Vec::new();
    for rename_and_syncs in calls.split(" rename").skip(1) {
        let target = std::path::Path::new(rename_and_syncs.split('"').nth(3).unwrap());
        let synced = format!("/{}>)", target.parent().unwrap().display());
        assert!(rename_and_syncs.contains(&synced), "{target:?} is not synced:\n{calls}");
        targets.push(target.to_str().unwrap());
    }
    assert!(targets.ends_with(&["new/next", "new/blocks.redb", "new/ledger.redb"]), "{targets:?}");
}
