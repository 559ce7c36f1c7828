//! Old mainnets and forks (`SPEC.md` T-2 to T-4).

use super::site::{LONG, Site, command_in, days_ago_ms, time, toml_block, word_after};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::genesis::Genesis;
use timecoin_testkit::{bond, devnet};

/// Adds a checkpoint to the configuration of a node, with the line from the page.
fn add_checkpoint(site: &Site, node: &str, checkpoint: &str) {
    let line = toml_block(include_str!("../../../docs/CHECKPOINTS.md")).replace("HEIGHT:HASH:TIME_MS", checkpoint);
    site.paste(node, "[network]", &line);
}

fn checkpoint_of(site: &mut Site, node: &str) -> String {
    site.ask(node, "getblockchaininfo")["checkpoint"].as_str().unwrap().to_owned()
}

#[test]
fn a_mainnet_that_stood_still_goes_on_and_new_nodes_join_it_t_3() {
    let validators = ["first", "second", "third"];
    let mut site = Site::of(&validators);
    let bonds = validators.map(|node| bond(site.key(node), time(1_000)));
    site.launch(
        &validators,
        Genesis { network: NetworkKind::Mainnet, time_ms: days_ago_ms(), ..devnet("old", LONG, bonds) },
    );
    for node in validators {
        let said = site.refused(&format!("timed --config {node}/config.toml"), 2, &["hours old"]);
        add_checkpoint(&site, node, word_after(&said, "agree on the last block, add "));
        site.start(node);
    }
    site.await_present("first");

    site.add_follower("follower");
    let said = site.refused("timed --config follower/config.toml", 2, &["hours old"]);
    site.run(&format!("TIME_CLI_COOKIE=first/data/rpc.cookie {}", command_in(&said, "time-cli")));
    add_checkpoint(&site, "follower", site.ran.json()["checkpoint"].as_str().unwrap());
    site.works("follower");

    // The first validators are too old to prove the block of a snapshot.
    let file = site.ask("first", "exportsnapshot")["file"].as_str().unwrap().to_owned();
    site.add_follower("by-hash");
    site.add_follower("by-checkpoint");
    let import = |node| format!("timed snapshot import --config {node}/config.toml {file}");
    let said = site.refused(&import("by-hash"), 2, &["is not known to be on the chain"]);
    let hash = word_after(&said, "pass --block ");
    assert_eq!(site.output(&format!("TIME_CLI_COOKIE=first/data/rpc.cookie {}", command_in(&said, "time-cli"))), hash);
    site.run(&format!("{} --block {hash}", import("by-hash")));
    add_checkpoint(&site, "by-checkpoint", word_after(&said, ", or add "));
    site.run(&import("by-checkpoint"));
    site.works("by-hash");
    site.works("by-checkpoint");
}

#[test]
fn nodes_on_two_histories_come_together_on_the_one_of_the_checkpoint_t_4() {
    let mut site = Site::solo();
    // The only validator runs on two machines that cannot reach each other.
    site.run("cp -a my-node twin; rm twin/node.key");
    site.add_follower("follower");
    site.start("twin");
    let fork = site.ask("twin", "getblockcount").as_u64().unwrap() + 3;
    site.start("follower");
    site.await_height("follower", fork);
    site.stop("follower");
    site.stop("twin");
    site.start("my-node");
    site.await_height("my-node", fork);
    let right = checkpoint_of(&mut site, "my-node");
    site.stop("my-node");

    site.start_with("my-node", "2> my-node.log");
    site.start_with("follower", "2> follower.log");
    site.until("cat my-node.log follower.log", |log| log.contains("there are two histories"));
    site.kill("my-node");
    site.kill("follower");

    add_checkpoint(&site, "my-node", &right);
    add_checkpoint(&site, "follower", &right);
    site.run("rm -r follower/data");
    site.start("my-node");
    site.start("follower");
    let [height, hash, _] = right.split(':').collect::<Vec<_>>()[..] else { panic!("{right}") };
    site.await_height("follower", height.parse::<u64>().unwrap() + 2);
    assert_eq!(site.ask("follower", &format!("getblockhash {height}")), hash);
}

#[test]
fn a_node_that_contradicts_a_checkpoint_starts_after_either_remedy_t_2() {
    let mut site = Site::solo();
    // Without the way back to its original, as on another machine.
    site.run("cp -a my-node twin; rm twin/node.key twin/data/last.signed twin/data/role.json");
    site.start("my-node");
    site.await_blocks("my-node");
    site.await_blocks("my-node");
    let right = checkpoint_of(&mut site, "my-node");
    let height = right.split(':').next().unwrap().parse().unwrap();
    site.stop("my-node");
    site.start("twin");
    site.await_height("twin", height);
    let wrong = format!("{height}:{}:1", site.ask("twin", &format!("getblockhash {height}")).as_str().unwrap());
    site.stop("twin");

    add_checkpoint(&site, "my-node", &wrong);
    site.refused(super::site::START, 2, &["but the checkpoint", "else correct it"]);
    site.set("my-node", "network.checkpoints", vec![right.clone()]);
    site.start("my-node");

    add_checkpoint(&site, "twin", &right);
    site.set("twin", "validator.key_file", "");
    site.refused("timed --config twin/config.toml", 2, &["but the checkpoint", "delete the data directory"]);
    site.run("rm -r twin/data");
    site.start("twin");
    site.await_height("twin", height + 2);
}
