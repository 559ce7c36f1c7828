//! Everyday operations, which must page no one and lose nothing.

use super::site::Site;
use crate::containers::cluster::SERVICES;
use crate::containers::engine::run;
use serde_json::Value;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use timecoin_harness::{WAIT_TIMEOUT, output, until};
use timecoin_testnet::chaos::Traffic;
use timecoin_testnet::load::Shape;

const LOAD_SECONDS: u64 = 600;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn long_a_first_start_a_renewal_a_restart_a_new_follower_and_load_page_no_one() {
    let site = Site::start().await;
    site.compose("up -d --scale follower=1");
    site.compose("renew");
    for service in SERVICES {
        site.cluster.open(service).await;
    }
    let shape = Shape {
        rate: 10.0,
        seconds: LOAD_SECONDS,
        nodes: SERVICES.len(),
        accounts: 50,
        double_spends: 0.0,
        chains: 0.1,
        seed: 3,
    };
    let (doors, endpoints) = (Arc::clone(&site.cluster.doors), site.cluster.endpoints().await);
    let traffic = Traffic::start(doors, &endpoints, &shape, 0).await.unwrap();
    site.until("max(timecoin_transactions_committed_total) > 600", 2 * WAIT_TIMEOUT).await;
    site.cluster.close("node-2");
    site.compose("restart node-2");
    site.cluster.open("node-2").await;
    site.compose("up -d --scale follower=2");
    site.until("count(timecoin_ready == 1) == 6", WAIT_TIMEOUT).await;

    let outcome = traffic.finish(Duration::from_secs(LOAD_SECONDS)).await.unwrap();
    assert_eq!(outcome.violations, [] as [String; 0]);
    assert_eq!(outcome.payments.committed, outcome.payments.planned, "{outcome:?}");
    // No alert may be on its way either.
    let pending = site.until("ALERTS or vector(0)", WAIT_TIMEOUT).await;
    assert!(site.pages().is_empty() && !pending.contains("ALERTS"), "{pending}\n{:#?}", site.pages());
    eprintln!("no alert in {} blocks with {} payments", outcome.blocks, outcome.payments.committed);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "part of the fire drill"]
async fn settings_reach_the_nodes_and_followers_and_silences_stay() {
    let site = Site::create(&[]).await;
    let cluster = &site.cluster;
    let settings = "TIMED_LOG__FORMAT=json\r\nTIMED_NODE__KEEP_EPOCHS = 12\nTIMED_RPC__LISTEN=127.0.0.1:1\n\
                    # TIMED_NOTE=1\ntimed_log__level=warn\nTIMECOIN_FOLOWERS=1\nTIMECOIN_GRAFANA_PORT=3000\n";
    std::fs::write(cluster.path("docker/.env"), settings).unwrap();
    let mut up = cluster.script("cluster");
    up.args(["up", "-d", "--wait", "--scale", "follower=1"]).env("TIMED_LOG__LEVEL", "info,libp2p=warn");
    let said = String::from_utf8(output(up.env("TIMED_LOG_LEVEL", "debug")).stderr).unwrap();
    let unused: Vec<&str> = said.lines().filter_map(|line| line.strip_prefix("warning: ")?.split(' ').next()).collect();
    assert_eq!(unused, ["TIMED_LOG_LEVEL", "TIMED_RPC__LISTEN", "timed_log__level", "TIMECOIN_FOLOWERS"], "{said}");
    for service in ["node-1", "follower"] {
        let shown = site.compose(&format!("exec {service} timed config show --json"));
        let shown: Value = serde_json::from_str(&shown).unwrap();
        assert_eq!(shown["node.keep_epochs"]["value"], 12);
        assert_eq!(shown["log.level"]["value"], "info,libp2p=warn");
        let log = site.compose(&format!("logs --no-log-prefix {service}"));
        assert!(log.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()) && !log.is_empty(), "{log}");
    }
    let status = site.compose("exec node-1 timed validator status");
    assert!(status.contains("This node votes"), "{status}");

    site.up().await;
    assert_ne!(cluster.container("follower"), "");
    let silence = amtool(&site, &["silence", "add", "alertname=NodeDown", "--author=test", "--comment=planned"]);
    site.compose("down");
    let project = format!("--filter=label=com.docker.compose.project={}", cluster.project);
    assert_eq!(run(Command::new("docker").args(["ps", "--all", "--quiet", &project])), "");
    std::fs::write(cluster.path("docker/.env"), "COMPOSE_PROFILES=monitoring").unwrap();
    site.compose("up -d --wait");
    site.compose("restart alertmanager");
    assert_eq!(amtool(&site, &["silence", "query", "--quiet"]), silence);

    // Regression test: `renew` waited five minutes for a node that refused a setting, and could not repair it.
    let refused = output(cluster.script("cluster").arg("renew").env("TIMED_NODE__KEEP_EPOCHS", "twelve"));
    let said = String::from_utf8(refused.stderr).unwrap();
    assert!(said.contains("node-1 does not start") && said.contains("twelve"), "{said}");
    site.compose("renew");
}

/// Runs a command of `amtool` as soon as Alertmanager answers.
fn amtool(site: &Site, arguments: &[&str]) -> String {
    let url = format!("--alertmanager.url=http://{}:9093", site.cluster.address);
    until("Alertmanager", || output(Command::new("amtool").args([&url, "config", "show"])).status.success());
    run(Command::new("amtool").arg(url).args(arguments))
}
