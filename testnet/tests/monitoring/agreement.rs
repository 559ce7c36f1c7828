//! Compares the headline panels with what the load generator measured.
//!
//! Two networks run under different loads, an archive node joins the first, and then the second
//! halts. For each scrape interval, one Prometheus watches the first network and one watches both.

use crate::dashboards::{as_sent, queries_of};
use crate::prometheus::{Prometheus, has_prometheus, metrics, now, targets};
use crate::support::{options, timed};
use serde_json::{Value, json};
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;
use timecoin_core::config::GenesisFile;
use timecoin_harness::{command, output};
use timecoin_testnet::cluster::{Cluster, ClusterOptions, NodeProcess, node_arguments};
use timecoin_testnet::endpoints::Endpoints;
use timecoin_testnet::load::{Connections, Report, Run, RunOptions, Shape, run};
use tokio::net::TcpSocket;

/// Time allowed for the last payments to reach a block.
const SETTLE: Duration = Duration::from_secs(60);
/// Allowed relative error of the panels for payments a second and the time between blocks.
const TOLERANCE: f64 = 0.15;
/// Largest ratio of neighbouring bounds of the finality histogram.
const BUCKET_RATIO: f64 = 4.0 / 3.0;
/// Number of blocks, and of seconds, by which a scrape may differ from the chain.
const SLACK: f64 = 3.0;

/// The size of a run.
struct Plan {
    /// Each scrape interval, with the values of `$__rate_interval` to try, in seconds.
    scrapes: &'static [(u64, &'static [u64])],
    load_s: u64,
    /// Time into the load at which the archive node joins.
    join_s: u64,
    /// Number of payments in the first network before the load.
    history: u64,
    epoch_blocks: u64,
}

/// An interval of 1 s holds fewer than two samples, as when the data source is set up wrongly.
#[tokio::test(flavor = "multi_thread")]
async fn the_headline_panels_agree_with_the_load_generator() {
    Box::pin(compare(&Plan { scrapes: &[(2, &[8, 1])], load_s: 20, join_s: 10, history: 200, epoch_blocks: 1_000 }))
        .await;
}

/// Grafana's rate interval is four scrape intervals, or 60 s if its data source assumes 15 s.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes seven minutes"]
async fn the_headline_panels_agree_at_scrape_intervals_of_5_and_60_seconds() {
    let scrapes: &[(u64, &[u64])] = &[(5, &[20]), (60, &[240, 60])];
    Box::pin(compare(&Plan { scrapes, load_s: 270, join_s: 150, history: 1_000, epoch_blocks: 60 })).await;
}

async fn compare(plan: &Plan) {
    if !has_prometheus() {
        return;
    }
    let _alone = crate::LOAD.lock().await;
    let home = tempfile::tempdir().unwrap();
    let (a, mut b) = tokio::join!(Network::start(home.path(), "a", 4, plan), Network::start(home.path(), "b", 2, plan));
    let mut archive = Archive::start(&a).await;
    let one = [targets("a", &a.endpoints), vec![("archive".to_owned(), archive.metrics())]].concat();
    let two = [one.clone(), targets("b", &b.endpoints)].concat();
    let mut servers = Vec::new();
    for (scrape_s, rate_intervals) in plan.scrapes {
        for (networks, targets) in [(1, &one), (2, &two)] {
            let prometheus = Prometheus::start(&home.path().join(format!("{scrape_s}-{networks}")), targets, *scrape_s);
            servers.push(Server { prometheus, scrape_s: *scrape_s, rate_intervals, networks, targets: targets.len() });
        }
    }
    let history =
        run(&a.connections, &a.endpoints, &a.shape(50.0, plan.history / 50, 1), RunOptions::new(SETTLE)).await.unwrap();
    assert_eq!(history.counts.committed, history.counts.sent);
    for server in &servers {
        server.prometheus.await_value("sum(up)", server.targets as f64);
        // The archive node has no peers yet.
        server.prometheus.await_value(&a.query("Nodes in trouble", 0, 0), 1.0);
    }

    let join = async {
        tokio::time::sleep(Duration::from_secs(plan.join_s)).await;
        archive.join(&a).await
    };
    let (load_a, load_b, joined) = tokio::join!(a.load(20.0, plan), b.load(8.0, plan), join);
    let mut table = Table::default();
    for server in &servers {
        server.prometheus.await_value(&a.query("Nodes in trouble", 0, 0), 0.0);
        server.check_load(&mut table, &a, &load_a);
        if server.networks == 2 {
            server.check_load(&mut table, &b, &load_b);
        }
    }
    archive.check_counters(&mut table, &load_a, joined);

    b.nodes[1].kill().await.unwrap();
    for server in servers.iter().filter(|server| server.networks == 2) {
        server.check_halt(&mut table, &a, &b).await;
    }
    assert_eq!(table.misses, 0, "see the lines with MISS");
}

/// Prints each reading beside its truth, and counts those outside their range.
#[derive(Default)]
struct Table {
    misses: usize,
}

impl Table {
    fn row(&mut self, place: &str, what: &str, shown: Option<f64>, truth: f64, allowed: RangeInclusive<f64>) {
        let agrees = shown.is_some_and(|shown| allowed.contains(&shown));
        self.misses += usize::from(!agrees);
        let (shown, mark) = (shown.unwrap_or(f64::NAN), if agrees { "" } else { "MISS" });
        println!("{place:<44} {what:<26} shown {shown:>8.3}  measured {truth:>8.3}  allowed {allowed:.3?} {mark}");
    }
}

/// A network with a block time of 1 s.
struct Network {
    name: &'static str,
    options: ClusterOptions,
    nodes: Vec<NodeProcess>,
    endpoints: Endpoints,
    connections: Connections,
}

/// The measurements of one load. Dates are in seconds since 1970 UTC.
struct Load {
    report: Report,
    start: f64,
    end: f64,
    /// The date of each block, from height 1.
    blocks: Vec<f64>,
}

impl Network {
    async fn start(home: &Path, name: &'static str, nodes: usize, plan: &Plan) -> Self {
        let (directory, epoch_blocks) = (home.join(name), plan.epoch_blocks);
        let init = format!("init --validators {nodes} --block-time 1000 --epoch-blocks {epoch_blocks} --output");
        assert!(output(command(timed()).args(init.split(' ')).arg(&directory)).status.success());
        // The genesis file names fixed ports, which tests must not dial.
        let path = directory.join("genesis.toml");
        let genesis = GenesisFile { bootstrap: Vec::new(), ..GenesisFile::read(&path).unwrap() };
        std::fs::write(path, genesis.to_toml().unwrap()).unwrap();
        let options = ClusterOptions {
            block_time_ms: 1_000,
            ..options(nodes, &directory, epoch_blocks, Some("log.format=json"))
        };
        let (nodes, endpoints) = Cluster::start(&options).await.unwrap().into_nodes();
        let connections = Connections::open(&endpoints).await.unwrap();
        Self { name, options, nodes, endpoints, connections }
    }

    fn shape(&self, rate: f64, seconds: u64, seed: u64) -> Shape {
        Shape { rate, seconds, nodes: self.nodes.len(), accounts: 20, double_spends: 0.0, chains: 0.0, seed }
    }

    async fn load(&self, rate: f64, plan: &Plan) -> Load {
        let shape = self.shape(rate, plan.load_s, 2);
        let mut run = Run::prepare(&self.connections, &self.endpoints, &shape, 1).await.unwrap();
        let start = now();
        run.send(None).await;
        let report = run.finish(SETTLE).await.unwrap();
        assert_eq!(report.violations, [] as [String; 0], "{report}");
        Load { report, start, end: start + plan.load_s as f64, blocks: self.blocks().await }
    }

    async fn blocks(&self) -> Vec<f64> {
        let (node, mut dates) = (&self.connections.calls[0], Vec::new());
        for height in 1..=node.call::<u64>("getblockcount", json!([])).await.unwrap() {
            let header: Value = node.call("getblockheader", json!([height])).await.unwrap();
            dates.push(header["time_ms"].as_f64().unwrap() / 1e3);
        }
        dates
    }

    /// Returns one query of a panel, with this network selected.
    fn query(&self, title: &str, index: usize, rate_interval_s: u64) -> String {
        as_sent(&queries_of("network", title)[index], &self.endpoints.genesis_hash.to_string(), rate_interval_s)
    }
}

/// An archive node that Prometheus sees before it has any block.
struct Archive {
    node: NodeProcess,
    /// Reserves the port of its metrics across the restart.
    port: TcpSocket,
}

impl Archive {
    async fn start(network: &Network) -> Self {
        let port = TcpSocket::new_v4().unwrap();
        port.set_reuseaddr(true).unwrap();
        port.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        Self { node: Self::process(network, &port, &[]).await, port }
    }

    async fn process(network: &Network, port: &TcpSocket, peers: &[String]) -> NodeProcess {
        let directory = network.options.directory.join("archive");
        std::fs::create_dir_all(&directory).unwrap();
        let config = "[node]\ngenesis = \"../genesis.toml\"\narchive = true\n";
        std::fs::write(directory.join("config.toml"), config).unwrap();
        let mut arguments = node_arguments(&network.options, &directory, peers);
        let flag = arguments.iter().position(|argument| argument == "--metrics-listen").unwrap();
        arguments[flag + 1] = port.local_addr().unwrap().to_string().into();
        NodeProcess::start(0, &directory, timed(), &arguments).await.unwrap().0
    }

    fn metrics(&self) -> String {
        format!("http://{}/metrics", self.port.local_addr().unwrap())
    }

    /// Restarts the node with a peer. Returns the date before which it cannot have seen a payment.
    async fn join(&mut self, network: &Network) -> f64 {
        assert!(self.node.stop(SETTLE).await);
        let date = now();
        self.node = Self::process(network, &self.port, &network.endpoints.nodes[0].addresses).await;
        date
    }

    /// Regression test: the payments of old blocks counted as new ones.
    fn check_counters(&self, table: &mut Table, load: &Load, joined: f64) {
        let shown = metrics(&self.metrics());
        let sum = |name: &str| -> f64 {
            let samples = shown.lines().filter(|line| line.starts_with(name));
            samples.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
        };
        let payments = load.report.final_per_second * (load.end - joined);
        let most = (payments + SLACK * load.report.final_per_second) * (1.0 + TOLERANCE);
        for name in ["final_total", "committed_total"] {
            table.row("archive node", name, Some(sum(&format!("timecoin_transactions_{name}"))), payments, 1.0..=most);
        }
        let (intervals, blocks) = (sum("timecoin_block_interval_seconds_count"), now() - joined);
        table.row("archive node", "block intervals", Some(intervals), blocks, 1.0..=blocks + SLACK);

        // Only the long run lasts until the first summary.
        let log = std::fs::read_to_string(self.node.log()).unwrap();
        let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        if let Some(status) = lines.find(|line| line["message"] == "status" && line["peers"] != 0) {
            let minute = load.report.final_per_second * 60.0;
            // The payments that were made while it caught up are missing.
            let allowed = 1.0..=*near(minute).end();
            table.row("archive node", "payments in its log", status["payments"].as_f64(), minute, allowed);
            assert!(status["finality_p50_ms"].is_number() && status["finality_p50"].is_string(), "{status}");
        }
    }
}

struct Server {
    prometheus: Prometheus,
    scrape_s: u64,
    rate_intervals: &'static [u64],
    networks: usize,
    targets: usize,
}

impl Server {
    fn place(&self, network: &Network) -> String {
        format!("{} of {} networks, scrape {} s", network.name, self.networks, self.scrape_s)
    }

    fn check_load(&self, table: &mut Table, network: &Network, load: &Load) {
        for rate_interval_s in self.rate_intervals {
            self.check_rates(table, network, load, *rate_interval_s);
        }
        let place = self.place(network);
        let all = |title| self.prometheus.values(&network.query(title, 0, 0), load.start, load.end);
        let (longest, allowed) = block_ages(&load.blocks, load.start - self.scrape_s as f64);
        table.row(&place, "Last block, oldest", quantile(all("Last block"), 1.0), longest, allowed);
        table.row(&place, "Weight heard, least", quantile(all("Weight heard"), 0.0), 1.0, 1.0..=1.0);
        let height = load.blocks.iter().filter(|date| **date <= load.end).count() as f64;
        let shown = self.prometheus.value(&network.query("Height", 0, 0), load.end);
        table.row(&place, "Height", shown, height, height - self.scrape_s as f64 - SLACK..=height);
    }

    /// Checks the readings of each second whose samples all lie within the load.
    fn check_rates(&self, table: &mut Table, network: &Network, load: &Load, rate_interval_s: u64) {
        let place = format!("{}, interval {rate_interval_s} s", self.place(network));
        let from = load.start + rate_interval_s.max(2 * self.scrape_s) as f64;
        let all = |title, index| self.prometheus.values(&network.query(title, index, rate_interval_s), from, load.end);

        let (payments, rate) = (all("Payments", 0), load.report.final_per_second);
        let seconds = (load.end - from).floor();
        table.row(&place, "Payments, seconds shown", Some(payments.len() as f64), seconds, seconds..=seconds + 1.0);
        // Payments arrive at random, so a reading of n payments varies by the root of n.
        let window_s = rate_interval_s.max(self.scrape_s) as f64;
        let deviation = (rate / window_s).sqrt();
        // Payments that wait for finality move into a later window.
        let delays = load.report.latencies.finality;
        let moved = |delay_ms: f64| load.report.rate * delay_ms / 1e3 / window_s;
        let error = (rate * TOLERANCE).max(2.0 * deviation) + moved(delays.p95_ms);
        table.row(&place, "Payments, median", quantile(payments.clone(), 0.5), rate, rate - error..=rate + error);
        // So do those of a slow scrape, which has the date of its start.
        let scrapes_ms = self.prometheus.values("1000 * max(scrape_duration_seconds)", load.start, load.end);
        let delay_ms = delays.max_ms + quantile(scrapes_ms, 1.0).unwrap();
        let most = rate * (1.0 + TOLERANCE) + 4.0 * deviation + moved(delay_ms);
        table.row(&place, "Payments, highest", quantile(payments, 1.0), rate, 0.0..=most);

        // A node starts its clock at admission, and the generator one call earlier.
        let (finality, call) = (load.report.latencies.finality_from_send, load.report.latencies.acceptance);
        let allowed = (finality.p50_ms - call.p50_ms) / BUCKET_RATIO..=finality.p99_ms * BUCKET_RATIO;
        let shown_ms = quantile(all("Finality", 0), 0.5).map(|seconds| seconds * 1e3);
        table.row(&place, "Finality, ms", shown_ms, finality.p95_ms, allowed);

        let during = load.blocks.windows(2).filter(|pair| (load.start..load.end).contains(&pair[1]));
        let intervals: Vec<f64> = during.map(|pair| pair[1] - pair[0]).collect();
        let mean = intervals.iter().sum::<f64>() / intervals.len() as f64;
        let shown = |index| quantile(all("Time between blocks", index), 0.5);
        let (usual, p95) = (quantile(intervals.clone(), 0.5).unwrap(), quantile(intervals.clone(), 0.95).unwrap());
        // In a window of fewer than 20 blocks, the longest interval decides the reading.
        let top = if window_s < 20.0 { quantile(intervals, 1.0).unwrap() } else { p95 };
        // A stall raises the figures of the whole load, but only some of the readings.
        table.row(&place, "Between blocks, average", shown(0), mean, *near(usual).start()..=*near(mean).end());
        table.row(&place, "Between blocks, 95 %", shown(1), p95, *near(usual).start()..=*near(top).end());
    }

    /// Regression test: the panels showed the running network in place of the halted one.
    async fn check_halt(&self, table: &mut Table, running: &Network, halted: &Network) {
        // The stopped node does not answer, and the other misses its votes after some seconds.
        self.prometheus.await_value(&halted.query("Weight heard", 0, 0), 0.5);
        self.prometheus.await_value(&halted.query("Nodes in trouble", 0, 0), 2.0);
        let (at, blocks) = (now(), halted.blocks().await);
        let (height, age) = (blocks.len() as f64, at - blocks.last().unwrap());
        let (longest, allowed) = block_ages(&running.blocks().await, at - self.scrape_s as f64 - SLACK);
        let mut row = |network: &Network, title, truth, allowed| {
            let shown = self.prometheus.value(&network.query(title, 0, 0), at);
            table.row(&format!("{}, b halted", self.place(network)), title, shown, truth, allowed);
        };
        row(halted, "Last block", age, (age - self.scrape_s as f64 - SLACK).max(SLACK)..=age + 1.0);
        row(running, "Last block", longest, allowed);
        for (title, of_halted, of_running) in
            [("Weight heard", 0.5, 1.0), ("Nodes in trouble", 2.0, 0.0), ("Margin", 0.0, 2.0)]
        {
            row(halted, title, of_halted, of_halted..=of_halted);
            row(running, title, of_running, of_running..=of_running);
        }
        row(halted, "Height", height, height..=height);
        let who = |network: &Network| {
            let series = self.prometheus.series(&network.query("Missing validators", 0, 0), at);
            series.iter().map(|series| series["metric"]["who"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
        };
        assert!(matches!(&who(halted)[..], [one] if one.starts_with("b-2 ")), "{:?}", who(halted));
        assert_eq!(who(running), ["none"]);
    }
}

/// Returns the longest time between two blocks since a date, and the ages that a last block can have
/// had. A block is dated when it is proposed, and stays the last one until the next is decided.
fn block_ages(blocks: &[f64], since: f64) -> (f64, RangeInclusive<f64>) {
    let longest = |count: usize| {
        let spans = blocks.windows(count + 1).filter(|dates| dates[count] >= since);
        spans.map(|dates| dates[count] - dates[0]).fold(0.0, f64::max)
    };
    (longest(1), 0.0..=longest(2) + 1.0)
}

fn near(truth: f64) -> RangeInclusive<f64> {
    truth * (1.0 - TOLERANCE)..=truth * (1.0 + TOLERANCE)
}

fn quantile(mut values: Vec<f64>, share: f64) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    values.get(((values.len() as f64 - 1.0) * share).round() as usize).copied()
}
