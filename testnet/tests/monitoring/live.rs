//! Guards against empty panels: Prometheus scrapes a cluster under load, and every panel's queries
//! must return data.

use crate::dashboards::{NAMES, SELECTORS, as_sent, queries_of, read};
use crate::prometheus::{Prometheus, has_prometheus, metrics, now, targets};
use crate::support::{options, timed};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use timecoin_harness::{command, output};
use timecoin_testnet::cluster::{Cluster, ClusterOptions};
use timecoin_testnet::load::{Connections, RunOptions, Shape, run};

/// Duration of the load in seconds, long enough for all rates and a few epochs.
const LOAD_SECONDS: u64 = 20;

#[tokio::test(flavor = "multi_thread")]
async fn no_panel_is_empty_and_no_alert_is_about_a_metric_that_does_not_exist() {
    if !has_prometheus() {
        return;
    }
    let _alone = crate::LOAD.lock().await;
    let directory = tempfile::tempdir().unwrap();
    let cluster = start_cluster(4, directory.path()).await;
    let endpoints = cluster.endpoints().clone();
    let prometheus = Prometheus::start(directory.path(), &targets("node", &endpoints), 1);
    let connections = Connections::open(&endpoints).await.unwrap();
    let shape =
        Shape { rate: 40.0, seconds: LOAD_SECONDS, nodes: 4, accounts: 20, double_spends: 0.05, chains: 0.2, seed: 3 };
    let report = run(&connections, &endpoints, &shape, RunOptions::new(Duration::from_secs(60))).await.unwrap();
    assert_eq!(report.violations, [] as [String; 0], "{report}");

    let shown = metrics(endpoints.nodes[0].metrics.as_ref().unwrap());
    check_names(&shown);
    let genesis = endpoints.genesis_hash.to_string();
    let mut queries = dashboard_queries(&NAMES, &genesis);
    let empty: Vec<String> = queries.iter().filter(|(_, query)| !has_data(&prometheus, query)).map(describe).collect();
    assert!(empty.is_empty(), "without data:\n{}", empty.concat());

    let foreign = dashboard_queries(&["network"], "another");
    let leaks = foreign.iter().filter(|(_, query)| !prometheus.series(query, now()).is_empty());
    assert_eq!(leaks.map(describe).collect::<String>(), "", "with data of another network");

    queries.extend(alert_queries(&prometheus));
    queries.extend(SELECTORS.map(|(name, _, query)| (name.to_owned(), query.to_owned())));
    let mut series: Vec<String> = serde_json::from_value(prometheus.ask("label/__name__/values", &[])).unwrap();
    // Some metrics have no sample while all is well.
    series.extend(families(&shown).map(str::to_owned));
    let unknown: Vec<String> = queries
        .iter()
        .filter(|(_, query)| names(query).iter().any(|name| !series.contains(name)))
        .map(describe)
        .collect();
    assert!(unknown.is_empty(), "about metrics that do not exist:\n{}", unknown.concat());
    assert!(cluster.stop().await, "every node ends as asked");

    // Regression test: with all validators stopped, this was a green 0.
    prometheus.await_value(&as_sent(&queries_of("network", "Nodes in trouble")[0], &genesis, 10), 4.0);
}

/// An unused metric still costs every scrape of every node.
#[tokio::test(flavor = "multi_thread")]
async fn every_metric_is_shown_by_a_panel_or_read_by_an_alert() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = start_cluster(1, directory.path()).await;
    let shown = metrics(cluster.endpoints().nodes[0].metrics.as_ref().unwrap());
    let mut read = names(&crate::alerts::rules());
    read.extend(dashboard_queries(&NAMES, "").iter().flat_map(|(_, query)| names(query)));
    let is_read = |family: &str| read.iter().any(|name| name.starts_with(family));
    let unread: Vec<&str> = families(&shown).filter(|family| !is_read(family)).collect();
    assert!(unread.is_empty(), "shown by no panel and read by no alert: {unread:?}");
}

/// Returns the names of all metrics in a node's answer.
fn families(shown: &str) -> impl Iterator<Item = &str> {
    shown.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next())
}

async fn start_cluster(nodes: usize, directory: &Path) -> Cluster {
    // Create the network first, so that its nodes can watch one of its validators.
    let directory = directory.join("cluster");
    let init = format!("init --validators {nodes} --block-time 500 --epoch-blocks 10 --output");
    assert!(output(command(timed()).args(init.split(' ')).arg(&directory)).status.success());
    let key = timecoin_common::files::read_key(&directory.join("node-1/validator.key")).unwrap();
    let mut options = options(nodes, &directory, 10, Some(&format!("metrics.watch=first={}", key.public())));
    options.settings.extend(["validator.name=one of them", "node.prune=5GB"].map(str::to_owned));
    Cluster::start(&ClusterOptions { block_time_ms: 500, ..options }).await.unwrap()
}

/// The source of a query, and its text.
type Query = (String, String);

fn describe((place, query): &Query) -> String {
    format!("{place}: {query}\n")
}

/// Returns all queries of dashboards, as Grafana sends them for a network.
fn dashboard_queries(dashboards: &[&str], genesis: &str) -> Vec<Query> {
    let panels = dashboards.iter().flat_map(|name| read(name).rows.into_iter().flat_map(|row| row.panels));
    let queries = panels.flat_map(|panel| panel.queries().into_iter().map(move |query| (panel.title.clone(), query)));
    queries.map(|(place, query)| (place, as_sent(&query, genesis, 10))).collect()
}

/// Returns the expressions of all alerts and recording rules, as parsed by Prometheus.
fn alert_queries(prometheus: &Prometheus) -> Vec<Query> {
    let groups = prometheus.ask("rules", &[]);
    let rules = groups["groups"].as_array().unwrap().iter().flat_map(|group| group["rules"].as_array().unwrap());
    assert_eq!(rules.clone().filter(|rule| rule["type"] == "alerting").count(), crate::alerts::alerts().len());
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let query = |rule: &Value| {
        assert_eq!(rule["health"], "ok", "{rule}");
        (text(&rule["name"]), text(&rule["query"]))
    };
    rules.map(query).collect()
}

/// Returns whether a query has any value in the last few seconds.
fn has_data(prometheus: &Prometheus, query: &str) -> bool {
    !prometheus.values(query, now() - LOAD_SECONDS as f64, now()).is_empty()
}

/// Returns the names of metrics in a query.
fn names(query: &str) -> BTreeSet<String> {
    let words = query.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let prefixes = ["timecoin_", "process_", "libp2p_"];
    words.filter(|word| prefixes.iter().any(|prefix| word.starts_with(prefix))).map(str::to_owned).collect()
}

/// Checks metric names and units with `promtool`.
fn check_names(shown: &str) {
    let mut promtool = command("promtool");
    let mut promtool =
        promtool.args(["check", "metrics"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    promtool.stdin.take().unwrap().write_all(shown.as_bytes()).unwrap();
    let output = promtool.wait_with_output().unwrap();
    assert!(output.status.success(), "promtool: {}\n{shown}", String::from_utf8_lossy(&output.stderr));
}
