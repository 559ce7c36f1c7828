//! Stages outages with real processes, and reads what the nodes say about them.
#![cfg(unix)]

mod accidents;
mod archive;
mod causes;
mod cut_off;
mod descriptors;
mod halts;
mod hosts;
mod key_elsewhere;
mod margin;
mod names;
mod no_source;
mod paths;
#[cfg(target_os = "linux")]
mod rolling;
mod sentries;
mod storage;
mod table;
mod two_events;
mod wrong_starts;

use timecoin_common::files::read_key;
use timecoin_harness::{NetworkDirectory, Node};

/// An epoch that outlasts a test, so that no weight fades.
const LONG_EPOCH: u64 = 100_000;

/// Returns the key of a validator in hex.
fn key_of(network: &NetworkDirectory, name: &str) -> String {
    read_key(&network.path(name).join("validator.key")).unwrap().public().to_string()
}

/// Returns a shell in the directory of the node `name`, which finds `timed` and the genesis file.
#[cfg(target_os = "linux")]
fn shell(network: &NetworkDirectory, name: &str, script: &str) -> std::process::Command {
    let mut shell = timecoin_harness::command("bash");
    shell.args(["-euc", script]).current_dir(network.path(name)).env("PATH", timecoin_harness::installed_path());
    shell.env("TIMED_NODE__GENESIS", network.path("genesis.toml"));
    shell
}

/// Returns the samples of `timecoin_validator_missing`, as key and name.
fn missing(node: &Node) -> Vec<(String, String)> {
    let metrics = node.get("/metrics");
    let samples = metrics.lines().filter_map(|line| line.strip_prefix("timecoin_validator_missing{validator=\""));
    let labels = samples.map(|rest| rest.strip_suffix("\"} 1").unwrap().split_once("\",name=\"").unwrap());
    labels.map(|(key, name)| (key.to_owned(), name.to_owned())).collect()
}
