//! Metrics and health over HTTP.

use crate::support::{COIN_UNITS, FEE_UNITS, Node, call, key};
use prometheus_client::registry::Registry;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use timecoin_core::config::WatchedValidator;
use timecoin_core::metrics::{self, Databases};
use timecoin_core::network::{Counters, PeerInfo};
use timecoin_core::rpc::{self, Calls};
use timecoin_harness::http::{get, get_as};
use timecoin_harness::within;
use timecoin_protocol::engine::{Gauges, Participation, Path, Status};
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::{Validator, ValidatorSet, Weight};

/// Serves the metrics of a node, and those of an RPC server that counts in `calls`.
async fn serve_with(node: &Node, mut registry: Registry) -> SocketAddr {
    let files = vec![("blocks", node.dir.path().join("data/blocks.redb"))];
    metrics::register(&mut registry, &node.view, Counters::default(), Databases { files, syncs: node.syncs() });
    let listen = "127.0.0.1:0".parse().unwrap();
    metrics::serve(listen, registry, Arc::clone(&node.view), node.stop.clone()).await.unwrap()
}

async fn serve(node: &Node) -> SocketAddr {
    serve_with(node, Registry::default()).await
}

/// Adds key 2 to the validators of this epoch.
fn add_absent_validator(node: &Node, weight: Weight) -> Validator {
    let state = node.view.state.load_full();
    let own = state.validators.members()[0];
    let absent = Validator { key: key(2).public(), weight, ..own };
    let validators = Arc::new(ValidatorSet::new(vec![own, absent]));
    node.view.state.store(Arc::new(ChainState { validators, ..ChainState::clone(&state) }));
    absent
}

#[tokio::test]
async fn numbers_of_the_view_are_metrics() {
    let mut node = Node::new();
    let address = serve(&node).await;
    node.commit(&[]);
    node.view.overload.gossip.count();
    node.view.payment_votes.add(4);
    node.view.amend(|standing| standing.peers_height.0 = 5);
    node.view.amend(|standing| standing.gauges = Gauges { pool_transactions: 3, round: 2, ..Gauges::default() });
    let response = get(address, "/metrics").await;
    let genesis_hash = node.view.genesis_hash;
    let version = env!("CARGO_PKG_VERSION");
    let build =
        format!("timecoin_build_info{{version=\"{version}\",network=\"rpc\",genesis_hash=\"{genesis_hash}\"}} 1");
    for line in [
        build.as_str(),
        "timecoin_block_height 1",
        "timecoin_block_timestamp_seconds 2.0",
        "timecoin_blocks_behind 4",
        "timecoin_fee_rate_units 1",
        "timecoin_pool_transactions 3",
        "timecoin_block_round 2",
        "timecoin_health{check=\"sync\"} 1",
        "timecoin_health{check=\"quorum\"} 1",
        "timecoin_health{check=\"margin\"} 1",
        "timecoin_ready 0",
        &format!("timecoin_own_validator_info{{validator=\"{}\"}} 1", key(1).public()),
        "timecoin_peers{direction=\"inbound\"} 0",
        "timecoin_dropped_total{kind=\"gossip\"} 1",
        "timecoin_own_payment_votes_total 4",
        "timecoin_own_weight_units 100000000000",
        "timecoin_own_bond_units 100000000000",
        "timecoin_own_vote{state=\"full\"} 1",
        "timecoin_own_omitted_epochs_total 0",
        "process_start_time_seconds 0",
    ] {
        assert!(response.body.lines().any(|found| found == line), "{line} is missing in\n{}", response.body);
    }
    for name in ["timecoin_database_bytes{database=\"blocks\"}", "process_resident_memory_bytes", "process_open_fds"] {
        let value = response.body.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok());
        assert!(value.is_some_and(|value| value > 0.0), "{name}: {value:?} in\n{}", response.body);
    }
    assert!(response.body.contains("timecoin_journal_sync_seconds_bucket{le=\"+Inf\"} 1"), "{}", response.body);
}

#[tokio::test]
async fn clients_get_the_format_that_they_ask_for() {
    let node = Node::new();
    let address = serve(&node).await;
    let plain = get(address, "/metrics").await;
    assert!(plain.header("content-type").unwrap().starts_with("text/plain; version=0.0.4"), "{}", plain.head);
    assert!(
        plain.body.contains("# TYPE timecoin_transactions_admitted_total counter") && !plain.body.contains("# EOF")
    );
    let open = get_as(address, "/metrics", "application/openmetrics-text;version=1.0.0,text/plain;q=0.5").await;
    assert!(open.header("content-type").unwrap().starts_with("application/openmetrics-text; version=1.0.0"));
    assert!(open.body.contains("# TYPE timecoin_transactions_admitted counter") && open.body.ends_with("# EOF\n"));
}

/// One row of the table of metrics: name, kind and meaning.
type Row = (String, String, String);

/// Returns the rows of the reference; labels are in braces behind the name.
fn documented() -> BTreeSet<Row> {
    let reference = include_str!("../../docs/METRICS.md");
    let rows = reference.lines().filter_map(|line| line.strip_prefix("| `")?.strip_suffix(" |"));
    let cells = rows.map(|row| row.split(" | ").map(str::to_owned).collect::<Vec<_>>());
    let metrics =
        cells.filter(|cells| cells.len() == 3 && ["gauge", "counter", "histogram"].contains(&cells[1].as_str()));
    metrics.map(|cells| (cells[0].trim_end_matches('`').to_owned(), cells[1].clone(), cells[2].clone())).collect()
}

/// Returns the table rows for a `/metrics` response.
fn shown(metrics: &str) -> BTreeSet<Row> {
    let mut rows = BTreeSet::new();
    let mut about = "";
    for line in metrics.lines() {
        let words: Vec<&str> = line.splitn(4, ' ').collect();
        match words.as_slice() {
            ["#", "HELP", _, text] => about = text.trim_end_matches('.'),
            ["#", "TYPE", name, kind] => {
                let samples = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('{'));
                let labels = samples.and_then(|sample| sample.split('}').next()).unwrap_or_default();
                let labels: Vec<&str> = labels.split("\",").filter_map(|label| label.split('=').next()).collect();
                let labels = if labels == [""] { String::new() } else { format!("{{{}}}", labels.join(",")) };
                rows.insert((format!("{name}{labels}"), (*kind).to_owned(), about.to_owned()));
            }
            _ => {}
        }
    }
    rows
}

#[tokio::test]
async fn the_reference_describes_every_metric_as_it_is() {
    let node = Node::new();
    node.view.watched.store(Arc::new(vec![WatchedValidator { name: "own".into(), key: key(1).public() }]));
    let mut registry = Registry::default();
    let calls = Calls::registered(&mut registry);
    let rpc = rpc::serve(node.options(), None, Arc::clone(&node.view), calls, node.stop.clone()).await.unwrap();
    call(&rpc, "getblockcount", json!([])).await.unwrap();
    node.view.amend(|standing| {
        standing.participation = Arc::new(vec![Participation { key: key(1).public(), blocks: 1, signed: 1 }])
    });
    node.view.peers.store(Arc::new(vec![PeerInfo {
        peer_id: String::new(),
        address: String::new(),
        inbound: true,
        agent: "timed/0.1.0".to_owned(),
        ping_us: Some(900),
        connected_at: 0,
        penalty: 0,
    }]));
    add_absent_validator(&node, Weight(2));
    let address = serve_with(&node, registry).await;
    let shown = shown(&get(address, "/metrics").await.body);
    // Names come from peers, so this family has no sample here. `outages::names` compares its labels with the reference.
    let unlabelled = |(name, kind, about): Row| (name.replace("_info{validator,name,contact}", "_info"), kind, about);
    let documented: BTreeSet<Row> = documented().into_iter().map(unlabelled).collect();
    let missing: Vec<String> =
        shown.difference(&documented).map(|(name, kind, about)| format!("| `{name}` | {kind} | {about} |\n")).collect();
    assert!(missing.is_empty(), "missing in METRICS.md:\n{}", missing.concat());
    // libp2p's only metric appears after the first connection.
    let superfluous: Vec<&Row> = documented.difference(&shown).filter(|row| !row.0.starts_with("libp2p_")).collect();
    assert!(superfluous.is_empty(), "METRICS.md describes what does not exist: {superfluous:#?}");
}

/// Regression test: writes of 30 ms showed as 62 ms, and those of 113 ms raised the alert for 250 ms.
#[tokio::test]
async fn latencies_keep_their_released_buckets_and_have_narrow_ones() {
    let node = Node::new();
    let mut registry = Registry::default();
    let calls = Calls::registered(&mut registry);
    let rpc = rpc::serve(node.options(), None, Arc::clone(&node.view), calls, node.stop.clone()).await.unwrap();
    call(&rpc, "getblockcount", json!([])).await.unwrap();
    let text = get(serve_with(&node, registry).await, "/metrics").await.body;
    let turns = "0.001 0.002 0.004 0.008 0.016 0.032 0.064 0.128 0.256 0.512 1.024 2.048";
    let finality = "0.001 0.0025 0.005 0.0075 0.01 0.0125 0.015 0.02 0.025 0.03 0.04 0.05 0.06 0.08 0.1 0.125 0.15 0.2 \
                    0.25 0.3 0.4 0.5 0.6 0.8 1.0 1.5 2.5 5.0 10.0";
    let thresholds = ["0.05", "0.25", "1.0", "2.0", "5.0"];
    for (name, released) in [
        ("journal_sync", "0.0005 0.001 0.0025 0.005 0.01 0.025 0.1 0.5 2.0"),
        ("rpc_call_duration", "0.001 0.01 0.1 1.0 10.0"),
        ("driver_turn", turns),
        ("driver_turn_cpu", turns),
        ("transaction_finality", finality),
    ] {
        let buckets = text.lines().filter(|line| line.starts_with(&format!("timecoin_{name}_seconds_bucket")));
        let mut labels: Vec<_> = buckets.filter_map(|line| line.split_once("le=\"")?.1.split('"').next()).collect();
        assert_eq!(labels.pop(), Some("+Inf"), "{name}");
        assert!(released.split(' ').chain(thresholds).all(|label| labels.contains(&label)), "{name}: {labels:?}");
        let bounds = labels.iter().map(|label| label.parse::<f64>().unwrap());
        assert!(bounds.is_sorted_by(|low, high| low < high && high / low < 1.34), "{name}: {labels:?}");
    }
}

#[tokio::test]
async fn what_happens_is_counted() {
    let mut node = Node::new();
    let address = serve(&node).await;
    let paid = node.payment(2, &[node.coin(0)], &[(3, COIN_UNITS - FEE_UNITS)]);
    let txid = node.admit(&paid, Status::Pending);
    node.set_status(txid, Status::Final(Path::Votes));
    node.commit(&[paid]);
    node.commit(&[]);
    for line in [
        "timecoin_transactions_admitted_total 1",
        "timecoin_transactions_final_total{path=\"votes\"} 1",
        "timecoin_transaction_finality_seconds_bucket{le=\"0.25\"} 1",
        "timecoin_transactions_committed_total 1",
        "timecoin_own_blocks_total{result=\"signed\"} 1",
        "timecoin_own_proposals_total{result=\"made\"} 2",
        "timecoin_own_rewards_units_total 211000",
    ] {
        within(line, async || get(address, "/metrics").await.body.lines().any(|found| found == line).then_some(()))
            .await;
    }
}

#[tokio::test]
async fn a_node_that_is_not_level_with_the_network_is_alive_but_not_ready() {
    let node = Node::new();
    let address = serve(&node).await;
    node.view.amend(|standing| standing.is_caught_up = false);
    assert_eq!(get(address, "/livez").await.status, 200);
    let ready = get(address, "/readyz").await;
    assert_eq!(ready.status, 503);
    assert!(ready.body.contains("sync: unknown without a peer"), "{}", ready.body);
}

#[tokio::test]
async fn the_verbose_report_has_a_line_for_each_check() {
    let node = Node::new();
    let address = serve(&node).await;
    let report = get(address, "/healthz?verbose").await;
    let marks: Vec<&str> = report.body.lines().map(|line| line.split(':').next().unwrap()).collect();
    // Genesis is dated 1970, so the tip is too old. A sole validator needs no peers.
    let expected = [
        "[+] database",
        "[+] disk",
        "[+] sync",
        "[!] tip",
        "[+] peers",
        "[+] quorum",
        "[+] clock",
        "[+] margin",
        "[+] signing",
        "[+] history",
    ];
    assert_eq!(marks, expected);
    assert_eq!(report.status, 503);
}

#[tokio::test]
async fn watched_validators_are_reported_under_the_operators_names() {
    let node = Node::new();
    let watched = |name: &str, number| WatchedValidator { name: name.into(), key: key(number).public() };
    node.view.watched.store(Arc::new(vec![watched("Köln \"1\"", 1), watched("unbonded", 2)]));
    let address = serve(&node).await;
    for (signed, up) in [(100, 1), (25, 0)] {
        let seen = Participation { key: key(1).public(), blocks: 100, signed };
        node.view.amend(|standing| standing.participation = Arc::new(vec![seen]));
        let body = get(address, "/metrics").await.body;
        for line in [
            format!(r#"timecoin_watched_up{{name="Köln \"1\""}} {up}"#),
            r#"timecoin_watched_up{name="unbonded"} 0"#.to_owned(),
            format!(r#"timecoin_watched_participation_ratio{{name="Köln \"1\""}} {:?}"#, f64::from(signed) / 100.0),
        ] {
            assert!(body.lines().any(|found| found == line), "{line} is missing in\n{body}");
        }
    }
}

#[tokio::test]
async fn an_absent_seat_is_no_trouble_for_a_sole_validator_v_7() {
    let node = Node::new();
    let seat = add_absent_validator(&node, Weight::SEAT);
    node.view.amend(|standing| {
        standing.participation = Arc::new(vec![Participation { key: seat.key, blocks: 100, signed: 0 }])
    });
    let address = serve(&node).await;
    let report = get(address, "/healthz?verbose").await.body;
    assert!(report.contains("[+] peers: none, and none needed") && report.contains("[+] quorum: 100 %"), "{report}");
    assert!(!get(address, "/metrics").await.body.contains(&seat.key.to_string()));
}
