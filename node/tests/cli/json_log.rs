//! With `log.format = json`, all output of a node is JSON, and each field has one type.
#![cfg(unix)]

use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::mem::discriminant;
use std::path::PathBuf;
use timecoin_harness::http::fetch;
use timecoin_harness::{NetworkDirectory, Process, command, poll, until};

type Line = Map<String, Value>;

/// A node whose two streams go to one file, as `docker logs` shows them.
struct Node {
    process: Process,
    log: PathBuf,
}

impl Node {
    /// Starts a node without `--json`, which logs to a new file.
    fn start(network: &NetworkDirectory, name: &str, arguments: &[&str]) -> Self {
        let plain = network.timed(name);
        let log = tempfile::NamedTempFile::new_in(network.path(name)).unwrap().keep().unwrap().1;
        let mut timed = command("sh");
        timed.args(["-c", r#"exec "$@" >>"$0" 2>&1"#]).arg(&log).args([env!("CARGO_BIN_EXE_timed"), "run"]);
        timed.envs(plain.get_envs().filter_map(|(name, value)| Some((name, value?))));
        timed.env("TIMED_LOG__FORMAT", "json").env("TIMED_LOG__LEVEL", "debug,libp2p_swarm=debug");
        Self { process: Process::start(timed.args(arguments).current_dir(network.path(name))), log }
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap()).into_owned()
    }

    /// Returns all lines of a node that has ended, and fails on any that is no JSON object.
    fn lines(&self) -> Vec<Line> {
        self.text()
            .lines()
            .map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}")))
            .collect()
    }

    /// Waits for a message that begins with `start`, and returns its line.
    fn await_message(&self, start: &str) -> Line {
        let quoted = format!(r#""message":"{start}"#);
        let find = || serde_json::from_str(self.text().lines().find(|line| line.contains(&quoted))?).ok();
        poll(|| find().ok_or(start.to_owned()))
    }

    fn stop(mut self) -> Vec<Line> {
        self.process.stop("-TERM");
        self.lines()
    }
}

/// Checks that each name has one type, also within spans.
fn assert_one_type_per_field(lines: &[Line]) {
    let spans = lines.iter().filter_map(|line| line.get("spans")?.as_array()).flatten().filter_map(Value::as_object);
    let mut first: BTreeMap<&String, &Value> = BTreeMap::new();
    for (name, value) in lines.iter().chain(spans).flatten() {
        let earlier = first.entry(name).or_insert(value);
        assert_eq!(discriminant(*earlier), discriminant(value), "{name}: {earlier} and {value}");
    }
    assert!(lines.iter().all(|line| ["timestamp", "level", "target"].iter().all(|name| line.contains_key(*name))));
}

/// Regression test: the banner was text, `height` was a number or a string, and `data_dir` had
/// doubled quotes.
#[test]
fn all_lines_of_a_node_s_life_are_json_with_one_type_per_field() {
    let network = NetworkDirectory::new(4);
    let first = Node::start(&network, "node-1", &[]);
    let banner = first.await_message("timed is ready");
    let data_dir = first.await_message("starting")["data_dir"].clone();
    assert!(data_dir == banner["data_dir"] && PathBuf::from(data_dir.as_str().unwrap()).is_dir(), "{data_dir}");
    let bootstrap = ["--bootstrap", banner["addresses"].as_str().unwrap()];
    let [second, third, fourth] = ["node-2", "node-3", "node-4"].map(|name| Node::start(&network, name, &bootstrap));
    assert_eq!(fourth.await_message("this validator has its full vote")["vote"], "full");

    let mut lines = fourth.stop();
    assert_eq!(first.await_message("one more failure stops the network")["level"], "WARN");
    // The warning may date from a slow start, and a weight that has hardly faded is back between two checks.
    until("a faded weight", || fetch(&banner["metrics"], "GET /healthz?verbose HTTP/1.0").contains("without weight"));
    let fourth = Node::start(&network, "node-4", &[bootstrap[0], bootstrap[1], "--set=node.archive=true"]);
    assert_eq!(fourth.await_message("this validator gains weight")["vote"], "gaining");
    until("a full vote", || fourth.text().split_once("gains weight").unwrap().1.contains("has its full vote"));
    first.await_message("margin restored");

    let follower = Node::start(&network, "follower", &bootstrap);
    assert!(follower.await_message("the snapshot is complete")["height"].is_u64());
    follower.await_message("block committed");
    lines.extend(follower.stop());

    lines.extend([third, fourth].into_iter().flat_map(Node::stop));
    let lost = first.await_message("quorum lost");
    assert_eq!(format!("{} %", lost["heard_percent"].as_f64().unwrap()), lost["heard"].as_str().unwrap());

    // The data directory is in use, the genesis file is missing, and a key is unknown.
    for (argument, exit) in [("--no-web", 3), ("--genesis=missing", 2), ("--set=node.colour=red", 2)] {
        let mut failing = Node::start(&network, "node-1", &[argument]);
        assert_eq!(failing.process.wait().code(), Some(exit));
        let last = failing.lines().pop().unwrap();
        assert!(last["level"] == "ERROR" && last["exit"] == exit, "{last:?}");
        lines.extend(failing.lines());
    }
    lines.extend([first, second].into_iter().flat_map(Node::stop));
    assert_one_type_per_field(&lines);
}
