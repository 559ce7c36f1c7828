//! A cluster of any release is stopped, upgraded as a whole, and goes on with its data (U-7).

use super::wallets::{PAYEE, program};
use crate::support::options;
use serde_json::{Value, json};
use timecoin_harness::{command, installed_path, run, within};
use timecoin_protocol::rules::RuleSet;
use timecoin_testnet::cluster::{Cluster, ClusterOptions};
use timecoin_testnet::rpc::NodeClient;

const NODES: usize = 4;
const EPOCH_BLOCKS: u64 = 5;

async fn ask(cluster: &Cluster, node: usize, method: &'static str, params: Value) -> Value {
    let client = NodeClient::connect(cluster.endpoints().nodes[node].ws.as_ref().unwrap()).await.unwrap();
    client.call(method, params).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the programs of a release: testnet/upgrade-test"]
async fn a_stopped_cluster_of_a_release_goes_on_with_the_new_program_u_7() {
    let home = tempfile::tempdir().unwrap();
    let [old, new] = ["TIMECOIN_OLD_PROGRAMS", "TIMECOIN_NEW_PROGRAMS"].map(|variable| ClusterOptions {
        program: program(variable, "timed"),
        ..options(NODES, &home.path().join("net"), EPOCH_BLOCKS, None)
    });
    let cli = |release: &ClusterOptions, cluster: &Cluster, line: &str| {
        let mut cli = command(release.program.with_file_name("time-cli"));
        cli.env_clear().env("HOME", home.path()).env("PATH", installed_path()).current_dir(&home);
        let url = cluster.endpoints().nodes[0].rpc.as_ref().unwrap();
        run(cli.args(["--rpc", url, "--mnemonic-file", "net/mnemonic.txt"]).args(line.split(' '))).ok()
    };
    let height = async |cluster: &Cluster| ask(cluster, 0, "getblockcount", json!([])).await.as_u64().unwrap();

    let cluster = Cluster::start(&old).await.unwrap();
    let sent = cli(&old, &cluster, &format!("--json send {PAYEE} 1.25")).json();
    cli(&old, &cluster, &format!("receipt {} --output receipt.txt", sent["txid"].as_str().unwrap()));
    let last = height(&cluster).await + 2 * EPOCH_BLOCKS;
    within("two epochs", async || (height(&cluster).await > last).then_some(())).await;
    let hash = ask(&cluster, 0, "getblockhash", json!([last])).await;
    let genesis = cluster.endpoints().genesis_hash;
    assert!(cluster.stop().await);

    for node in 1..=NODES {
        let config = new.directory.join(format!("node-{node}/config.toml"));
        run(command(&new.program).args(["db", "verify", "--config"]).arg(config)).ok();
    }
    let cluster = Cluster::start(&new).await.unwrap();
    for node in 0..NODES {
        assert_eq!(ask(&cluster, node, "getblockhash", json!([last])).await, hash);
    }
    let rules = async || ask(&cluster, 0, "getblockchaininfo", json!([])).await["rules"]["set"].clone();
    within("the newest rule set", async || (rules().await == RuleSet::NEWEST.number()).then_some(())).await;
    assert!(cli(&new, &cluster, &format!("verify receipt.txt --genesis {genesis}")).out.contains(PAYEE));
    cli(&new, &cluster, &format!("send {PAYEE} 2"));
    assert!(cli(&new, &cluster, &format!("balance {PAYEE}")).out.contains("3.25"));
    assert!(cluster.stop().await);
}
