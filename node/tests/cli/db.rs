//! `timed db`: detecting and repairing a damaged database (`SPEC.md` D-22).
#![cfg(unix)]

use serde_json::Value;
use std::path::PathBuf;
use tempfile::TempDir;
use timecoin_harness::{Node, Ran, command, run, text, until};

/// A network of one validator.
struct Solo {
    directory: PathBuf,
    _parent: TempDir,
}

impl Solo {
    fn new() -> Self {
        let parent = tempfile::tempdir().unwrap();
        let output = parent.path().join("devnet");
        let init =
            ["init", "--validators", "1", "--block-time", "100", "--epoch-blocks", "10", "--output", text(&output)];
        run(command(env!("CARGO_BIN_EXE_timed")).args(init)).ok();
        Self { directory: output.join("node-1"), _parent: parent }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Runs the node until `is_done` returns true for its RPC URL, then stops it.
    fn run_until(&self, is_done: impl Fn(&str) -> bool) {
        let node = Node::start(&mut Node::command(&self.directory));
        until("the node's state", || is_done(node.rpc()));
        node.stop("-TERM");
    }

    /// Runs until the tip is above `height`, and returns the tip.
    fn run_beyond(&self, height: u64) -> u64 {
        let node = Node::start(&mut Node::command(&self.directory));
        node.await_height(height + 1);
        node.stop("-TERM");
        self.db(&["stats"]).json()["last_block"].as_u64().unwrap()
    }

    fn db(&self, arguments: &[&str]) -> Ran {
        let config = self.file("config.toml");
        let (subcommand, rest) = arguments.split_first().unwrap();
        let fixed = ["--json", "db", subcommand, "--config", text(&config)];
        run(command(env!("CARGO_BIN_EXE_timed")).args(fixed).args(rest))
    }

    /// Overwrites a database except for its first page.
    fn damage(&self, name: &str) {
        let path = self.file("data").join(name);
        let mut bytes = std::fs::read(&path).unwrap();
        bytes.iter_mut().zip(0_u32..).skip(4_096).for_each(|(byte, at)| *byte = (at * 167 + 13) as u8);
        std::fs::write(path, bytes).unwrap();
    }

    /// Asserts that the node refuses to start, with a one-sentence remedy.
    fn assert_refused(&self, file: &str, remedy: &str) {
        let ran = run(&mut Node::command(&self.directory));
        assert_eq!(ran.code, 4, "{}", ran.err);
        assert!(ran.err.contains(file) && ran.err.contains(remedy), "{}", ran.err);
        assert!(!ran.err.contains("panicked"), "{}", ran.err);
    }
}

fn tables(stats: &Value) -> Vec<&String> {
    let files = stats["files"].as_array().unwrap();
    files.iter().flat_map(|file| file["tables"].as_object().unwrap().keys()).collect()
}

#[test]
fn a_damaged_database_is_repaired_and_the_vote_history_stays_d_22() {
    let node = Solo::new();
    let height = node.run_beyond(3);
    node.run_until(|_| {
        assert_eq!(node.db(&["stats"]).code, 3, "it refuses while the node runs");
        true
    });
    let stats = node.db(&["stats"]).json();
    assert!(["log", "blocks", "utxos"].iter().all(|name| tables(&stats).iter().any(|table| table == name)), "{stats}");
    let sound = node.db(&["verify", "--signatures"]);
    assert_eq!((sound.code, &sound.json()["event"]), (0, &"sound".into()), "{}{}", sound.out, sound.err);
    assert_eq!(node.db(&["compact"]).code, 0);
    assert_eq!(node.db(&["repair"]).json()["done"], Value::Array(Vec::new()), "nothing is changed that is in order");

    node.damage("ledger.redb");
    node.assert_refused("ledger.redb", "`timed db repair --config ");
    assert_eq!(node.db(&["verify"]).code, 4);
    let repaired = node.db(&["repair"]);
    assert_eq!(repaired.code, 0, "{}{}", repaired.out, repaired.err);
    assert_eq!(node.db(&["verify"]).code, 0);
    node.run_beyond(height);

    node.damage("blocks.redb");
    let history = std::fs::read(node.file("validator.key.history")).unwrap();
    node.assert_refused("blocks.redb", "`timed db repair --config ");
    assert_eq!(node.db(&["repair", "--delete-blocks"]).code, 0);
    assert!(["blocks.redb", "blocks", "ledger.redb"].iter().all(|name| !node.file("data").join(name).exists()));
    assert!(std::fs::read(node.file("validator.key.history")).unwrap() == history, "not even a repair touches it");
    // The only validator must not replace the lost blocks with different ones (D-16).
    let config = node.file("config.toml");
    node.run_until(|rpc| {
        let listen = format!("rpc.listen={}", rpc.trim_start_matches("http://"));
        let status = ["validator", "status", "--config", text(&config), "--set", &listen];
        run(command(env!("CARGO_BIN_EXE_timed")).args(status)).out.contains("If no peer has that block")
    });
    assert!(std::fs::read(node.file("validator.key.history")).unwrap() == history, "it has signed nothing");
}

#[test]
fn a_directory_without_a_node_is_refused_and_not_made() {
    let node = Solo::new();
    let refused = node.db(&["verify"]);
    assert!(refused.code == 2 && refused.err.contains("has no files of a node"), "{}", refused.err);
    assert!(!node.file("data").exists());
}
