//! Plain Compose in the repository's root: for a newcomer, and for a cluster that `docker/compose` has made.

use crate::containers::reader::{Reader, blocks};
use serde_json::Value;
use std::time::{Duration, Instant};

const README: &str = include_str!("../../../README.md");
const DOCKER_PAGE: &str = include_str!("../../../docker/README.md");
const OVERVIEW: &str = include_str!("../../../docker/monitoring/grafana/dashboards/network.json");
const QUERY: &str = "promtool query instant http://127.0.0.1:9090";
const KEYS: &str = "exec -T node-1 timed keys --config /keys/cluster/node-1/config.toml";

/// Returns a script that waits until a query has a result.
fn awaiting(query: &str) -> String {
    // The shell joins the two halves, which the reader would otherwise replace.
    format!("until {QUERY} '{}' | grep '=>'; do sleep 1; done", query.replace("timecoin", "time''coin"))
}

#[test]
#[ignore = "takes minutes, and needs a container engine; .ci/run runs it"]
fn the_lines_of_the_readme_end_in_a_final_payment_and_a_living_dashboard() {
    let reader = Reader::new();
    let of_compose = Vec::from_iter(blocks(README).filter(|block| block.contains("docker compose")));
    let [join, cluster, dashboards] = of_compose[..] else { panic!("{of_compose:?}") };
    assert!(reader.run(cluster).contains("final"));
    let genesis = reader.run("docker compose exec -T node-1 time-cli getblockhash 0");

    let begin = Instant::now();
    reader.run(dashboards);
    let overview: Value = serde_json::from_str(OVERVIEW).unwrap();
    for title in ["Payments", "Finality", "Time to finality"] {
        let panel = overview["panels"].as_array().unwrap().iter().find(|panel| panel["title"] == title).unwrap();
        let query = panel["targets"][0]["expr"].as_str().unwrap();
        reader.run(&awaiting(&(query.replace("$genesis", genesis.trim()).replace("$__rate_interval", "20s") + " > 0")));
    }
    eprintln!("the overview has data after {:.0?}", begin.elapsed());
    assert!(begin.elapsed() < Duration::from_secs(90));
    // Sixteen scrapes outlast the minute for which most alerts wait.
    reader.run(&awaiting("count_over_time(up[5m]) >= 16"));
    assert_eq!(reader.run(&format!("{QUERY} 'last_over_time(ALERTS{{alertstate=\"firing\"}}[5m])'")).trim(), "");
    reader.run(&awaiting("increase(timecoin_transactions_final_total[20s]) > 5"));
    reader.run("docker compose exec -T node-1 timed healthcheck --url http://alertmanager:9093/-/ready");

    let id = "$(docker compose exec -T node-1 time-cli masternodestatus | grep -o '12D3[[:alnum:]]*')";
    let join = join.replace("seed.example.org", "node-1").replace("12D3Koo…", id);
    reader.run(&format!("TIMECOIN_NETWORK=timecoin-cluster_default {join}"));
    assert!(!reader.run("docker compose ps --all").contains("my-node"));
    reader.run("docker volume inspect timecoin-node_keys; docker compose -f docker/node.yaml down");

    // A container that outlasted this would keep the keys, but not their blocks.
    assert!(
        !reader
            .run("docker compose down --volumes >/dev/null 2>&1; docker volume ls --filter name=timecoin")
            .contains("cluster-keys")
    );
    reader.run(README.split('`').find(|code| code.starts_with("docker compose") && code.ends_with("down")).unwrap());
    assert_eq!(reader.run("docker ps --all --quiet --filter name=timecoin"), "");
    assert!(reader.run("! docker/compose cluster renew").contains("node-1 is not running"));
}

#[test]
#[ignore = "needs a container engine; .ci/run runs it"]
fn plain_compose_continues_a_cluster_of_the_script_with_its_settings() {
    let reader = Reader::new();
    reader.run("printf 'TIMED_LOG__FORMAT=json\\nCOMPOSE_PROFILES=monitoring\\n' > docker/.env");
    reader.run("echo COMPOSE_PROJECT_NAME=timecoin-ignored >> docker/.env; docker/compose cluster up -d");
    let state = || reader.run(&format!("docker compose {KEYS}; docker ps --quiet --filter name=timecoin"));
    let before = state();
    reader.run("docker compose up -d --wait");
    assert_eq!(state(), before);
    assert!(reader.run("docker compose logs node-1").contains("\"level\":"));
    reader.run("docker compose down");
    assert_eq!(reader.run("docker ps --all --quiet --filter name=timecoin"), "");
}

#[test]
#[ignore = "needs a container engine; .ci/run runs it"]
fn the_keys_of_the_first_version_are_kept_by_naming_their_project() {
    let reader = Reader::new();
    reader.run("docker compose -p timecoin-old up -d node-1");
    let keys = reader.run(&format!("docker compose -p timecoin-old {KEYS}"));
    reader.run("docker compose -p timecoin-old down");
    assert!(reader.run("! docker/compose cluster up -d").contains("set COMPOSE_PROJECT_NAME="));
    reader.run("! docker volume inspect timecoin-cluster_cluster-keys");

    // The script of 0.7.0 ran the old volumes under the usual project.
    let mapped = "{volumes: {cluster-keys: {name: timecoin-old_cluster-keys}}}";
    let as_released = "docker compose -p timecoin-cluster -f docker/cluster.yaml -f mapped.yaml create node-1";
    reader.run(&format!("echo '{mapped}' > mapped.yaml; {as_released}"));
    let named = "COMPOSE_PROJECT_NAME=timecoin-old docker/compose cluster";
    assert!(reader.run(&format!("! {named} up -d")).contains("Remove them first"));

    let (_, section) = DOCKER_PAGE.split_once("## Volumes of version 0.1").unwrap();
    let step = blocks(section).next().unwrap().replace("NAME=docker", "NAME=timecoin-old");
    let upgrade = || {
        reader.run(&step);
        assert_eq!(reader.run(&format!("{named} {KEYS}")), keys);
        reader.run(&format!("{named} down"));
    };
    upgrade();
    // Plain Compose makes new keys, and spares the old ones.
    reader.run("docker compose up -d node-1");
    assert_ne!(reader.run(&format!("docker compose {KEYS}")), keys);
    upgrade();
}
