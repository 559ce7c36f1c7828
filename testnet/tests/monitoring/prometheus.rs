//! A real Prometheus that watches a cluster.

use crate::dashboards::directory;
use serde_json::Value;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};
use timecoin_harness::{Process, command, has_programs, http, poll};
use timecoin_testnet::endpoints::Endpoints;

/// Returns whether Prometheus and `promtool` are installed, and skips the test if not.
pub fn has_prometheus() -> bool {
    has_programs(&["prometheus", "promtool"])
}

/// The name of a node, and the URL of its metrics.
pub type Target = (String, String);

/// Returns the nodes of a cluster, named `PREFIX-1` and so on.
pub fn targets(prefix: &str, endpoints: &Endpoints) -> Vec<Target> {
    endpoints.nodes.iter().map(|node| (format!("{prefix}-{}", node.number), node.metrics.clone().unwrap())).collect()
}

/// Returns the date, in seconds since 1970 UTC.
pub fn now() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64()
}

/// A running Prometheus.
pub struct Prometheus {
    address: String,
    _process: Process,
}

impl Prometheus {
    /// Starts a Prometheus that scrapes each target at an interval and evaluates all alerts.
    pub fn start(home: &Path, targets: &[Target], scrape_s: u64) -> Self {
        std::fs::create_dir_all(home).unwrap();
        let mut settings = format!("global: {{ scrape_interval: {scrape_s}s, evaluation_interval: {scrape_s}s }}\n");
        let alerts = directory().join("alerts.yml").canonicalize().unwrap();
        settings += &format!("rule_files: ['{}']\n", alerts.display());
        settings += "scrape_configs:\n  - job_name: timed\n    static_configs:\n";
        for (instance, url) in targets {
            settings += &format!("      - {{ targets: ['{}'], labels: {{ instance: {instance} }} }}\n", host(url));
        }
        std::fs::write(home.join("prometheus.yml"), settings).unwrap();
        // Prometheus picks a port and prints it on standard error.
        let line = "exec prometheus --config.file=prometheus.yml --storage.tsdb.path=data --web.listen-address=127.0.0.1:0 2>&1";
        let mut process = Process::start(command("sh").arg("-c").arg(line).current_dir(home));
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

    /// Returns the series of a query at a date.
    pub fn series(&self, query: &str, at: f64) -> Vec<Value> {
        self.ask("query", &[("query", query), ("time", &at.to_string())])["result"].as_array().unwrap().clone()
    }

    /// Returns the value of a query with at most one series at a date.
    pub fn value(&self, query: &str, at: f64) -> Option<f64> {
        let series = self.series(query, at);
        assert!(series.len() <= 1, "{query}: {series:?}");
        series.first().map(|series| series["value"][1].as_str().unwrap().parse().unwrap())
    }

    /// Returns the values of a query for each second between two dates, without those that are NaN.
    pub fn values(&self, query: &str, from: f64, to: f64) -> Vec<f64> {
        let parameters = [("query", query), ("start", &from.to_string()), ("end", &to.to_string()), ("step", "1")];
        let data = self.ask("query_range", &parameters);
        let points = data["result"].as_array().unwrap().iter().flat_map(|series| series["values"].as_array().unwrap());
        points.map(|point| point[1].as_str().unwrap().parse::<f64>().unwrap()).filter(|value| !value.is_nan()).collect()
    }

    /// Waits until a query has a value.
    pub fn await_value(&self, query: &str, expected: f64) {
        poll(|| {
            let value =
                if get(&self.address, "/-/ready").contains("is Ready") { self.value(query, now()) } else { None };
            (value == Some(expected)).then_some(()).ok_or(format!("{query}: {value:?}, not {expected}"))
        });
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
    let answer = http::ask(host, &format!("GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n")).unwrap();
    answer.split_once("\r\n\r\n").unwrap().1.to_owned()
}

fn escaped(text: &str) -> String {
    let escape =
        |byte: u8| if byte.is_ascii_alphanumeric() { char::from(byte).to_string() } else { format!("%{byte:02X}") };
    text.bytes().map(escape).collect()
}
