//! Stages outages with real processes, and reads what the nodes say about them.
#![cfg(unix)]

mod archive;
mod disks;
mod halts;
mod margin;
mod sentries;
mod storage;

use crate::operating::{NetworkDirectory, Node, until};
use crate::support::{command, run};
use timecoin_node::wallet::read_key;

impl NetworkDirectory {
    /// Returns the key of a validator in hex.
    fn key(&self, name: &str) -> String {
        read_key(&self.path(name).join("validator.key")).unwrap().public().to_string()
    }

    /// Returns the output of `timed validator status` for the node `name`.
    fn status(&self, name: &str, node: &Node) -> String {
        let address = node.ready["rpc"].as_str().unwrap().trim_start_matches("http://");
        let mut timed = command(env!("CARGO_BIN_EXE_timed"));
        let ran =
            run(timed.args(["validator", "status"]).env("TIMED_RPC__LISTEN", address).current_dir(self.path(name)));
        assert_eq!(ran.code, 0, "{}", ran.err);
        ran.out
    }
}

impl Node {
    /// Waits until the line of a health check contains `text`, and returns all lines.
    fn await_health(&self, text: &str) -> String {
        let mut health = String::new();
        until(text, || {
            let now = self.get("/healthz?verbose");
            health = now.split_once("\r\n\r\n").unwrap_or_default().1.to_owned();
            health.contains(text)
        });
        health
    }

    fn is_ready(&self) -> bool {
        self.get("/readyz").starts_with("HTTP/1.0 200 ")
    }

    fn await_ready(&self) {
        until("a ready node", || self.is_ready());
    }

    /// Returns the samples of `timecoin_validator_missing`, as key and name.
    fn missing(&self) -> Vec<(String, String)> {
        let metrics = self.get("/metrics");
        let samples = metrics.lines().filter_map(|line| line.strip_prefix("timecoin_validator_missing{validator=\""));
        let labels = samples.map(|rest| rest.strip_suffix("\"} 1").unwrap().split_once("\",name=\"").unwrap());
        labels.map(|(key, name)| (key.to_owned(), name.to_owned())).collect()
    }
}
