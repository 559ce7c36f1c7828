//! Two validators under steady load, whose link becomes slow for good (P-8).

use crate::support::options;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use timecoin_harness::http::fetch;
use timecoin_harness::{Fate, link};
use timecoin_testnet::cluster::{Cluster, ClusterOptions, NodeProcess, node_arguments};
use timecoin_testnet::endpoints::Endpoints;
use timecoin_testnet::load::{Connections, Run, Shape};
use tokio::time::sleep;

/// At this rate, the slow link holds more payments than a node accepts before it has learned the new time.
const SHAPE: Shape =
    Shape { rate: 800.0, seconds: 30, nodes: 2, accounts: 100, double_spends: 0.0, chains: 0.0, seed: 1 };
const SLOW_MS: u64 = 600;

/// Starts a link to the TCP address among `addresses`, and returns the address of its near end.
fn link_to(addresses: &[String], delay_ms: Arc<AtomicU64>) -> String {
    let address = addresses.iter().find(|address| address.contains("/tcp/")).unwrap();
    let far: u16 = address.split('/').nth(4).unwrap().parse().unwrap();
    let delay = move || Duration::from_millis(delay_ms.load(Ordering::Relaxed));
    let near = link(([127, 0, 0, 1], far).into(), move |_| Fate::Delayed(delay())).port();
    address.replace(&format!("/tcp/{far}"), &format!("/tcp/{near}"))
}

/// Starts two validators, of which the second knows the first only through a link.
async fn linked_pair(options: &ClusterOptions, delay_ms: &Arc<AtomicU64>) -> (Vec<NodeProcess>, Endpoints) {
    let cluster = Cluster::start(options).await.unwrap();
    let mut endpoints = cluster.endpoints().clone();
    assert!(cluster.stop().await);
    let (mut processes, mut peers) = (Vec::new(), Vec::new());
    for node in &mut endpoints.nodes {
        let directory = node.directory.clone().unwrap();
        let arguments = node_arguments(options, &directory, &peers);
        let (process, said) = NodeProcess::start(node.number, &directory, &options.program, &arguments).await.unwrap();
        peers.push(link_to(&said.peers, Arc::clone(delay_ms)));
        node.ws = said.rpc.as_ref().map(|url| url.replacen("http", "ws", 1));
        (node.rpc, node.metrics, node.pid) = (said.rpc, said.metrics, None);
        processes.push(process);
    }
    (processes, endpoints)
}

fn refusals(endpoints: &Endpoints) -> u64 {
    let of_node = |url: &String| {
        let metrics = fetch(&url.as_str().into(), "GET /metrics HTTP/1.0");
        metrics
            .lines()
            .find_map(|line| line.strip_prefix("timecoin_busy_refusals_total ")?.parse::<u64>().ok())
            .unwrap()
    };
    endpoints.nodes.iter().flat_map(|node| &node.metrics).map(of_node).sum()
}

/// Regression test: three quarters of all payments were refused until the load ended.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the machine to itself for a minute; `.ci/long slow-link` runs it"]
async fn refusals_end_within_seconds_after_a_link_became_slow_p_8() {
    let directory = tempfile::tempdir().unwrap();
    let options = ClusterOptions { block_time_ms: 2_000, ..options(2, directory.path(), 600, None) };
    let delay_ms = Arc::new(AtomicU64::new(10));
    let (_processes, endpoints) = linked_pair(&options, &delay_ms).await;
    let connections = Connections::open(&endpoints).await.unwrap();
    let mut run = Run::prepare(&connections, &endpoints, &SHAPE, 1).await.unwrap();
    let watch = async {
        sleep(Duration::from_secs(3)).await;
        let before = refusals(&endpoints);
        delay_ms.store(SLOW_MS, Ordering::Relaxed);
        sleep(Duration::from_secs(20)).await;
        [before, refusals(&endpoints)]
    };
    let ((), [before, after_20_s]) = tokio::join!(run.send(None), watch);
    assert!(after_20_s > before, "the slow link has caused no refusal, so the test shows nothing");
    assert_eq!(refusals(&endpoints), after_20_s);
    let report = run.finish(Duration::from_secs(60)).await.unwrap();
    assert_eq!(report.violations, [] as [String; 0], "{report}");
}
