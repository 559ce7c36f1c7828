//! A real Prometheus that watches a cluster.

use crate::dashboards::directory;
use crate::support::skipping::is_installed;
use crate::support::{PATIENCE, Process};
use serde_json::Value;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use timecoin_testnet::endpoints::Endpoints;

/// Returns whether Prometheus and `promtool` are installed, and skips the test if not.
pub fn has_prometheus() -> bool {
    is_installed("prometheus") && is_installed("promtool")
}

/// A running Prometheus.
pub struct Prometheus {
    address: String,
    _process: Process,
}

impl Prometheus {
    /// Starts a Prometheus that scrapes each node once a second and evaluates all alerts.
    pub fn start(home: &Path, endpoints: &Endpoints) -> Self {
        let mut settings = "global: { scrape_interval: 1s, evaluation_interval: 1s }\n".to_owned();
        let alerts = directory().join("alerts.yml").canonicalize().unwrap();
        settings += &format!("rule_files: ['{}']\n", alerts.display());
        settings += "scrape_configs:\n  - job_name: timed\n    static_configs:\n";
        for node in &endpoints.nodes {
            let target = host(node.metrics.as_ref().unwrap());
            settings += &format!("      - {{ targets: ['{target}'], labels: {{ instance: node-{} }} }}\n", node.number);
        }
        std::fs::write(home.join("prometheus.yml"), settings).unwrap();
        // Prometheus picks a port and prints it on standard error.
        let line = "exec prometheus --config.file=prometheus.yml --storage.tsdb.path=data --web.listen-address=127.0.0.1:0 2>&1";
        let mut process = Process::start(Command::new("sh").arg("-c").arg(line).current_dir(home));
        let mut said = String::new();
        let address = loop {
            let line = process.line().unwrap_or_else(|| panic!("Prometheus ended:\n{said}"));
            said += &(line.clone() + "\n");
            if line.contains("Listening on") {
                let address = line.split("address=").nth(1).unwrap();
                break address.split_whitespace().next().unwrap().to_owned();
            }
        };
        Self { address, _process: process }
    }

    /// Calls the API and returns the response's data.
    pub fn ask(&self, path: &str, parameters: &[(&str, &str)]) -> Value {
        let parameters = parameters.iter().map(|(name, value)| format!("{name}={}", escaped(value)));
        let path = format!("/api/v1/{path}?{}", parameters.collect::<Vec<_>>().join("&"));
        let answer: Value = serde_json::from_str(&get(&self.address, &path)).unwrap();
        assert_eq!(answer["status"], "success", "{path}: {answer}");
        answer["data"].clone()
    }
}

/// Returns the host and port of a URL.
fn host(url: &str) -> &str {
    url.trim_start_matches("http://").split('/').next().unwrap()
}

/// Returns the metrics of a node, as a browser gets them.
pub fn metrics(url: &str) -> String {
    get(host(url), "/metrics")
}

/// Sends one HTTP/1.0 request and reads until the connection closes.
fn get(host: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(host).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    write!(stream, "GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer.split_once("\r\n\r\n").unwrap().1.to_owned()
}

fn escaped(text: &str) -> String {
    let escape =
        |byte: u8| if byte.is_ascii_alphanumeric() { char::from(byte).to_string() } else { format!("%{byte:02X}") };
    text.bytes().map(escape).collect()
}
