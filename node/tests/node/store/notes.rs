//! The machine remembers each key's last signature (`FORMATS.md` D-33).
#![cfg(unix)]

use crate::store::support::solo::Stopped;
use std::fs;
use std::path::{Path, PathBuf};
use timecoin_core::store::{HistoryAt, Opened, Store, StoreError, create_history, vouch};
use timecoin_harness::{command, run, until};
use timecoin_protocol::engine::Cause;

/// A validator's files in the directory `node`, on a machine that has its notes in `notes`.
struct Machine(Stopped);

impl Machine {
    /// Returns a validator at block 4, whose directory `copy` is from block 3.
    fn new() -> Self {
        let machine = Self(Stopped::at(3));
        machine.shell("mkdir node; mv data validator.key.history node; cp -a node copy");
        machine.run_to("node", 4);
        machine
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.data.with_file_name(name)
    }

    fn shell(&self, script: &str) {
        run(command("sh").args(["-ec", script]).current_dir(self.path("."))).ok();
    }

    fn open(&self, name: &str) -> Result<Opened, StoreError> {
        let history = self.history(name);
        Store::open_noting(&self.path(name).join("data"), &self.0.solo.genesis, Some(&history), &[self.path("notes")])
    }

    fn history(&self, name: &str) -> HistoryAt {
        HistoryAt { path: self.path(name).join("validator.key.history"), key: self.0.history.key }
    }

    fn run_to(&self, name: &str, height: u64) {
        let mut running = self.0.solo.start(self.open(name).unwrap()).unwrap();
        running.run_to(height).unwrap();
        running.consensus.close().unwrap();
    }

    fn note(&self) -> PathBuf {
        self.path("notes").read_dir().unwrap().next().unwrap().unwrap().path()
    }
}

/// Regression test: the note was written only when files were lost, so a rollback of a stopped node signed twice.
#[test]
fn a_copy_is_led_to_the_real_history_and_does_not_sign_once_that_is_gone_d_33() {
    let machine = Machine::new();
    let refusal = machine.open("copy").unwrap_err().to_string();
    assert!(refusal.contains("has voted on with") && refusal.contains("node/data. Start it there"), "{refusal}");
    machine.shell("rm -r node; mv copy node");
    assert_eq!(machine.open("node").unwrap().past.doubt, Some(Cause::OlderThanBlocks));
}

#[test]
fn an_equal_copy_may_take_over_but_not_run_beside_its_original_d_33() {
    let machine = Machine::new();
    machine.shell("cp -a node equal");
    let original = machine.open("node").unwrap();
    assert!(matches!(machine.open("equal"), Err(StoreError::HistoryInUse { .. })));
    drop(original);
    machine.run_to("equal", 8);
    assert!(machine.open("node").unwrap_err().to_string().contains("equal/validator.key.history"));
}

#[test]
fn a_copy_finds_its_original_although_that_has_its_note_elsewhere_d_33() {
    let machine = Machine::new();
    machine.shell("cp -a node equal");
    let original = machine.open("node").unwrap();
    machine.shell("rm -r notes");
    assert!(matches!(machine.open("equal"), Err(StoreError::HistoryInUse { .. })));
    drop(original);
    machine.run_to("node", 8);
    machine.shell("rm -r notes");
    assert!(machine.open("equal").unwrap_err().to_string().contains("has voted on with"));
}

#[test]
fn a_node_with_another_key_at_the_noted_path_is_no_obstacle_d_33() {
    let machine = Machine::new();
    machine.shell("mv node moved");
    let other = HistoryAt { key: timecoin_testkit::key(1, 1).public(), ..machine.history("node") };
    create_history(&other).unwrap();
    let _running = Store::open_with(&machine.path("node/data"), &machine.0.solo.genesis, Some(&other)).unwrap();
    machine.run_to("moved", 8);
}

#[test]
fn a_note_that_is_cleaned_away_under_a_running_node_returns_d_33() {
    let machine = Machine::new();
    let mut running = machine.0.solo.start(machine.open("node").unwrap()).unwrap();
    machine.shell("rm -r notes");
    until("a new note", || {
        running.run_to(running.consensus.engine().chain_state().height.0 + 1).unwrap();
        machine.path("notes").exists()
    });
    running.consensus.close().unwrap();
    drop(running.reader);
    machine.shell("rm -r node; mv copy node");
    assert_eq!(machine.open("node").unwrap().past.doubt, Some(Cause::OlderThanBlocks));
}

#[test]
fn vouching_voids_the_notes_once_d_19_d_33() {
    let machine = Machine::new();
    machine.shell("rm node/validator.key.history");
    vouch(&machine.history("node")).unwrap();
    machine.shell("cp -a node vouched");
    for _ in 0..2 {
        assert_eq!(machine.open("node").unwrap().past.doubt, None);
    }
    machine.shell("rm -r node; cp -a vouched node");
    for height in [8, 12] {
        machine.run_to("node", height);
    }
    machine.shell("rm -r node; mv vouched node");
    assert_eq!(machine.open("node").unwrap().past.doubt, Some(Cause::OlderThanBlocks));
}

#[test]
fn only_a_recent_note_of_this_machine_and_boot_confirms_a_quick_restart_d_18_d_33() {
    let machine = Machine::new();
    let past = || machine.open("node").unwrap().past;
    assert!(past().is_quick_restart);
    let (file, note) = (machine.note(), fs::read(machine.note()).unwrap());
    let (start, uptime) = note.split_last_chunk::<8>().unwrap();
    let uptime = u64::from_le_bytes(*uptime);
    let at = |uptime: u64| [start, &uptime.to_le_bytes()].concat();
    let changed = |index: usize| {
        let mut note = note.clone();
        note[index] ^= 1;
        note
    };
    let boot = note.windows(8).position(|text| text == b"\"boot\":\"").unwrap() + 8;
    let torn = (0..note.len()).step_by(37).map(|length| note[..length].to_vec());
    for other in [at(uptime.wrapping_sub(100)), at(uptime + 1_000), changed(boot), changed(8)].into_iter().chain(torn) {
        fs::write(&file, &other).unwrap();
        let past = past();
        assert_eq!((past.is_quick_restart, past.doubt), (false, None), "{}", other.escape_ascii());
    }
}

#[test]
fn a_validator_runs_on_a_machine_that_cannot_keep_a_note_d_33() {
    let machine = Machine::new();
    machine.shell("rm -r notes; touch notes");
    machine.run_to("node", 6);
    assert!(!machine.open("node").unwrap().past.is_quick_restart);
}

/// Each file is this validator's from a later block. A note that is not understood would be ignored silently.
#[test]
fn stored_notes_still_expose_a_stale_history_d_33() {
    for name in ["last-0.5.0.signed", "last-with-paths.signed", "last-with-boot.signed"] {
        let stopped = Stopped::at(3);
        fs::copy(Path::new("tests/data").join(name), stopped.data.join("last.signed")).unwrap();
        assert_eq!(stopped.open().unwrap().past.doubt, Some(Cause::OlderThanBlocks), "{name}");
    }
}

#[test]
fn the_note_that_version_0_7_left_outside_at_a_loss_of_files_still_counts_d_33() {
    let machine = Machine::new();
    let owner = blake3::keyed_hash(&machine.0.solo.genesis.hash().0, &machine.0.history.key.0);
    let id = blake3::keyed_hash(owner.as_bytes(), machine.path("node/data").as_os_str().as_encoded_bytes());
    let name = format!("timecoin-{:.16}.signed", id.to_hex().as_str());
    let left = tempfile::Builder::new().prefix(&name).rand_bytes(0).tempfile().unwrap();
    fs::copy("tests/data/last-0.5.0.signed", left.path()).unwrap();
    assert_eq!(machine.open("node").unwrap().past.doubt, Some(Cause::OlderThanBlocks));
}
