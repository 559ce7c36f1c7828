//! Each critical alert: its event, its arrival, its remedy and its end.

use super::faults::{Disk, Upload, close_firewall, open_firewall};
use super::site::Site;
use crate::containers::cluster::PERIOD;
use crate::containers::engine::{edit, run};
use serde_json::{Value, json};
use std::process::Command;
use std::time::{Duration, Instant};
use timecoin_harness::{WAIT_TIMEOUT, output, poll};

const OVERVIEW: &str = include_str!("../../../../docker/monitoring/grafana/dashboards/network.json");
const VALIDATORS: [&str; 4] = ["node-1", "node-2", "node-3", "node-4"];

#[track_caller]
fn assert_says(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "not all of {parts:?} in:\n{text}");
}

/// Regression test: Prometheus dropped a stopped node before the alert was due.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn a_stopped_validator_is_named_and_a_removed_follower_is_not() {
    let site = Site::start().await;
    site.compose("up -d --scale follower=1");
    site.until(r#"count(up == 1) == 5 and count(up) == 5"#, WAIT_TIMEOUT).await;
    site.compose("up -d --scale follower=0");
    let event = Instant::now();
    site.compose("stop node-4");
    assert_panel_and_alert_name(&site, "node-4").await;
    let page = site.arrives("NodeDown", "node-4", event).await;
    assert_eq!(page.labels["network"], "devnet");
    let remedy = Instant::now();
    assert_says(&site.follow("NodeDown"), &["stopping"]);
    site.ends(&page, remedy).await;
    site.assert_only(&["NodeDown node-4"]);
}

/// Checks that a stopped validator's name stands beside its key. The alert is still pending; a long drill awaits it.
async fn assert_panel_and_alert_name(site: &Site, node: &str) {
    let own = format!(r#"last_over_time(timecoin_own_validator_info{{instance="{node}"}}[5m])"#);
    let own = site.until(&own, WAIT_TIMEOUT).await;
    let key = &own.split_once("validator=\"").unwrap().1[..12];
    let genesis = site.compose("exec -T node-1 time-cli getblockhash 0");
    let overview: Value = serde_json::from_str(OVERVIEW).unwrap();
    let panel = overview["panels"].as_array().unwrap().iter().find(|panel| panel["title"] == "Missing validators");
    let query = panel.unwrap()["targets"][0]["expr"].as_str().unwrap().replace("$genesis", &genesis);
    assert_says(&site.until(&format!("({query}) > 0"), WAIT_TIMEOUT).await, &[&format!("{key} “{node}”")]);

    let url = format!("http://{}:9090/api/v1/alerts", site.cluster.address);
    let named = json!(format!(r#"{key} ({node}) [name "{node}", unverified]"#)).to_string();
    poll(|| {
        let alerts = run(Command::new("curl").args(["--silent", &url]));
        if alerts.contains(&named) { Ok(()) } else { Err(format!("no {named} in {alerts}")) }
    });
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn a_prometheus_without_targets_says_so() {
    let site = Site::create(&[]).await;
    let file = site.cluster.path("docker/monitoring/prometheus.yml");
    edit(&file, "job_name: timed", "job_name: timecoin");
    let event = Instant::now();
    site.compose("up -d prometheus alertmanager");
    let page = site.arrives("NotWatched", "no target", event).await;
    site.compose("up -d --wait");
    edit(&file, "job_name: timecoin", "job_name: timed");
    let remedy = Instant::now();
    site.follow("NotWatched");
    site.ends(&page, remedy).await;
    site.assert_only(&["NotWatched"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn long_all_validators_are_stopped() {
    let site = Site::start().await;
    let event = Instant::now();
    site.compose(&format!("stop {}", VALIDATORS.join(" ")));
    let mut pages = Vec::new();
    for node in VALIDATORS {
        pages.push(site.arrives("NodeDown", node, event).await);
    }
    let remedy = Instant::now();
    site.compose("up -d");
    for page in &pages {
        site.ends(page, remedy).await;
    }
    site.assert_only(&["NodeDown node-1", "NodeDown node-2", "NodeDown node-3", "NodeDown node-4"]);
}

/// Regression test: the healthy network hid the halt.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn long_one_of_two_networks_loses_its_quorum() {
    let site = Site::create(&[]).await;
    // A second network of the same name, in a container that Prometheus finds.
    let other = "  my-node:\n    <<: *program\n    read_only: false\n    command: dev --host 0.0.0.0\n\n  follower:\n";
    edit(&site.cluster.path("docker/cluster.yaml"), "  follower:\n", other);
    site.up().await;
    site.until(r#"count(count by (genesis_hash) (timecoin:height > 0)) == 2"#, WAIT_TIMEOUT).await;
    let event = Instant::now();
    site.compose("stop node-3 node-4");
    let page = site.arrives("NoQuorum", "(node-4)", event).await;
    assert_says(page.culprits(), &["(node-3)"]);
    let cluster = site.until(r#"timecoin_build_info{instance="node-1"}"#, WAIT_TIMEOUT).await;
    assert_says(&cluster, &[&page.labels["genesis_hash"]]);
    let remedy = Instant::now();
    assert_says(&site.follow("NoQuorum"), &["not heard: validators"]);
    site.ends(&page, remedy).await;
    site.assert_only(&["NoQuorum", "NodeDown node-3", "NodeDown node-4"]);
}

/// Regression test: any restart ended `NoBlocks`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn long_two_validators_move_without_their_histories() {
    let site = Site::start().await;
    site.until("min(timecoin_block_height) > 3", WAIT_TIMEOUT).await;
    let event = Instant::now();
    site.compose("stop node-3 node-4");
    site.compose(
        "run --rm --no-deps node-4 history export --config /keys/cluster/node-4/config.toml /keys/moved.history",
    );
    for node in ["node-3", "node-4"] {
        let history = format!("cluster/{node}/validator.key.history");
        std::fs::remove_file(site.cluster.volume("cluster-keys").join(history)).unwrap();
    }
    site.compose("start node-3 node-4");
    let halt = site.arrives("NoBlocks", "(node-4)", event).await;
    for node in VALIDATORS {
        site.compose(&format!("restart {node}"));
        site.until(&format!(r#"time() - process_start_time_seconds{{instance="{node}"}} < 30"#), WAIT_TIMEOUT).await;
    }
    assert_says(&site.follow("NoBlocks"), &["not ready", "tip: block"]);
    let silence = site.arrives("NotSigning", "node-4", event).await;
    let remedy = Instant::now();
    assert_says(&site.follow("NotSigning"), &["history"]);
    site.ends(&halt, remedy).await;
    site.ends(&silence, remedy).await;
    // The remedy is the third restart of node 4.
    site.assert_only(&["NoBlocks", "Restarting node-4", "ThinMargin", "NotSigning node-3", "NotSigning node-4"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn long_a_validator_is_away_until_its_weight_has_faded() {
    let site = Site::create(&["--epoch-blocks", "10"]).await;
    site.up().await;
    let event = Instant::now();
    site.compose("stop node-4");
    let page = site.arrives("ThinMargin", r#"(node-4) [name "node-4""#, event).await;
    let faded = r#"timecoin_voting_weight_units - 3 * timecoin_own_weight_units <= 1"#;
    site.until(&format!("count_over_time(({faded})[1m:5s]) > 10"), 3 * WAIT_TIMEOUT).await;
    site.until("count(timecoin_ready == 1) == 3", WAIT_TIMEOUT).await;
    let remedy = Instant::now();
    assert_says(&site.follow("ThinMargin").to_lowercase(), &["one more failure stops the network"]);
    site.ends(&page, remedy).await;
    site.assert_only(&["ThinMargin", "NodeDown node-4"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn long_an_archive_is_off_while_the_chain_goes_on() {
    let site = Site::create(&["--epoch-blocks", "10"]).await;
    let name = "TIMED_VALIDATOR__NAME: node-4\n";
    edit(&site.cluster.path("docker/cluster.yaml"), name, &format!("{name}      TIMED_NODE__ARCHIVE: 'true'\n"));
    site.up().await;
    site.until("timecoin:archive_due", WAIT_TIMEOUT).await;
    let event = Instant::now();
    site.compose("stop node-4");
    let page = site.arrives("ArchiveBehind", "node-4", event).await;
    let remedy = Instant::now();
    site.follow("ArchiveBehind");
    site.ends(&page, remedy).await;
    site.assert_only(&["ArchiveBehind node-4", "NodeDown node-4", "ThinMargin"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn long_a_validator_is_killed_again_and_again() {
    let site = Site::start().await;
    let (event, mut kills) = (Instant::now(), tokio::time::interval(Duration::from_secs(30)));
    for _ in 0..15 {
        kills.tick().await;
        site.cluster.kill("node-4");
    }
    let remedy = Instant::now();
    let page = site.arrives("Restarting", "node-4", event).await;
    let log = site.follow("Restarting");
    assert!(log.matches("starting").count() >= 15 && !log.contains("stopping"), "{log}");
    assert!(site.pages().iter().all(|page| page.alert() == "Restarting"), "{:#?}", site.pages());
    site.ends(&page, remedy).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn long_a_firewall_closes_the_peer_port() {
    let site = Site::start().await;
    let event = Instant::now();
    close_firewall(&site.cluster, "node-4");
    let page = site.arrives("NoPeers", "node-4", event).await;
    assert_says(&site.follow("NoPeers"), &["peers: none", "node-1"]);
    let remedy = Instant::now();
    open_firewall(&site.cluster, "node-4");
    site.ends(&page, remedy).await;
    site.assert_only(&["NoPeers node-4", "ThinMargin"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn long_a_disk_hangs_and_then_fills_up() {
    let site = Site::create(&[]).await;
    let disk = Disk::mount(&site.cluster);
    site.up().await;
    let event = Instant::now();
    disk.freeze();
    while !site.follow("DiskFault").contains("/data/node-4") {
        tokio::time::sleep(PERIOD).await;
        assert!(event.elapsed() < Duration::from_secs(15), "{}", site.follow("DiskFault"));
    }
    eprintln!("the health check names the disk after {} s of 15 s", event.elapsed().as_secs());
    let page = site.arrives("DiskFault", "node-4", event).await;
    let remedy = Instant::now();
    disk.thaw();
    site.ends(&page, remedy).await;

    let (event, file) = (Instant::now(), disk.path.join("large"));
    run(Command::new("fallocate").args(["--length", "2G"]).arg(&file));
    let page = site.arrives("DiskFull", "node-4", event).await;
    let remedy = Instant::now();
    std::fs::remove_file(file).unwrap();
    site.ends(&page, remedy).await;
    site.assert_only(&["DiskFault node-4", "DiskFull node-4"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn long_a_validator_signs_too_late_for_every_block() {
    // With the default times, the pause for its missed turn would let a late precommit in.
    let site = Site::create(&["--block-time", "500", "--epoch-blocks", "20"]).await;
    let timeouts = "TIMED_CONSENSUS__PROPOSE_TIMEOUT_MS=300\nTIMED_CONSENSUS__VOTE_TIMEOUT_MS=100";
    std::fs::write(site.cluster.path("docker/.env"), timeouts).unwrap();
    site.up().await;
    site.until("min(timecoin_rule_set) >= 3", 2 * WAIT_TIMEOUT).await;
    let event = Instant::now();
    let upload = Upload::start(&site.cluster, "node-4");
    let page = site.arrives("LosingWeight", "node-4", event).await;
    let remedy = Instant::now();
    drop(upload);
    site.ends(&page, remedy).await;
    site.assert_only(&["LosingWeight node-4", "ThinMargin"]);
}

/// Three validators forget their votes for a final payment, and end the epoch without it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn long_three_validators_are_restored_from_backups() {
    let site = Site::create(&["--block-time", "60000", "--epoch-blocks", "3"]).await;
    site.up().await;
    site.until("min(timecoin_block_height) == 1", WAIT_TIMEOUT).await;
    let copy = |from: &str, to: &str| {
        let files =
            "for node in node-2 node-3 node-4; do mkdir -p \"$2/$node\"; cp -a \"$1/$node/.\" \"$2/$node\"; done";
        run(site.cluster.command("sh").args(["-ec", files, "sh", from, to]));
    };
    let keys = site.cluster.volume("cluster-keys").join("cluster").display().to_string();
    let data = site.cluster.volume("cluster-data").display().to_string();
    copy(&keys, "backup-keys");
    copy(&data, "backup-data");
    let send = "--mnemonic-file /keys/cluster/mnemonic.txt send dtime1qr8fs9lhha2wensjh2fs6shayhssfm70kc9c8vla 1";
    let paid = site.compose(&format!("exec node-1 time-cli {send}"));
    close_firewall(&site.cluster, "node-1");
    site.compose("kill node-2 node-3 node-4");
    copy("backup-keys", &keys);
    copy("backup-data", &data);
    site.compose("start node-2 node-3 node-4");
    site.until("max(timecoin_epoch) == 1", WAIT_TIMEOUT).await;

    let event = Instant::now();
    open_firewall(&site.cluster, "node-1");
    let page = site.arrives("FinalityLost", "node-1", event).await;
    let remedy = Instant::now();
    site.follow("FinalityLost");
    let logs = output(site.cluster.command("grep").args(["a final transaction is in no block", "logs.txt"]));
    assert_says(&String::from_utf8_lossy(&logs.stdout), &[paid.lines().next().unwrap()]);
    site.ends(&page, remedy).await;
}
