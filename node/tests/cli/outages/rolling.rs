//! A rolling restart that relies on `timed validator wait-to-stop` alone.

use super::{LONG_EPOCH, key_of};
use crate::page::{scripts, section};
use timecoin_harness::{NetworkDirectory, Node, Port, Ran, run};

const UPGRADES: &str = include_str!("../../../docs/UPGRADES.md");

/// A network whose validators keep their RPC ports over a restart.
struct Cluster {
    network: NetworkDirectory,
    ports: Vec<Port>,
    nodes: Vec<Option<Node>>,
}

impl Cluster {
    fn start(validators: u8) -> Self {
        let mut cluster = Self {
            network: NetworkDirectory::with_epochs(validators, LONG_EPOCH),
            ports: (0..validators).map(|_| Port::reserve()).collect(),
            nodes: (0..validators).map(|_| None).collect(),
        };
        (0..usize::from(validators)).for_each(|number| cluster.start_node(number));
        cluster
    }

    fn start_node(&mut self, number: usize) {
        let mut timed = self.network.timed(&format!("node-{}", number + 1));
        timed.env("TIMED_RPC__LISTEN", self.ports[number].address().to_string());
        self.nodes[number] = Some(match self.nodes.iter().flatten().next() {
            Some(peer) => peer.join(timed),
            None => Node::start(&mut timed),
        });
    }

    fn stop_node(&mut self, number: usize) {
        self.nodes[number].take().unwrap().stop("-TERM");
    }

    /// Runs the manual's command, with `more` at its end.
    fn wait_to_stop(&self, number: usize, more: &str) -> Ran {
        let script = scripts(section(UPGRADES, "Rolling upgrade"))[0].replace("--config my-node/config.toml", "");
        let name = format!("node-{}", number + 1);
        let mut shell = super::shell(&self.network, &name, &format!("{} {more}", script.trim_end()));
        run(shell.env("TIMED_RPC__LISTEN", self.ports[number].address().to_string()))
    }
}

/// Regression test: with one of four off, `healthcheck` and `validator status` exited with 0.
#[test]
fn each_of_four_validators_may_stop_in_turn_but_none_while_another_is_off() {
    let mut cluster = Cluster::start(4);
    for number in 0..4 {
        let said = cluster.wait_to_stop(number, "").ok().out;
        assert!(said.contains("It can stop now"), "{said}");
        cluster.stop_node(number);
        // The last votes of the stopped validator are still fresh here.
        let next = (number + 1) % 4;
        let refused = cluster.wait_to_stop(next, "--timeout 3");
        assert!(refused.code == 1 && refused.out.starts_with("Do not stop"), "{}{}", refused.out, refused.err);
        cluster.nodes[next].as_ref().unwrap().await_blocks(2);
        cluster.start_node(number);
    }

    cluster.wait_to_stop(3, "").ok();
    cluster.stop_node(3);
    let key = key_of(&cluster.network, "node-4");
    timecoin_harness::until("the absent validator's key", || {
        cluster.wait_to_stop(0, "--timeout 3").out.contains(&format!("not voting: {}.", &key[..12]))
    });
    let stopped = cluster.wait_to_stop(3, "--timeout 1 --json");
    assert_eq!((stopped.code, stopped.json()["can_stop"].as_bool()), (1, Some(false)));

    // Without a quorum, no block shows who votes.
    cluster.stop_node(2);
    timecoin_harness::until("the keys of those that are off", || {
        let said = cluster.wait_to_stop(0, "--timeout 2").out;
        said.split_once("not connected: ").is_some_and(|(_, keys)| keys.contains(&key[..12]))
    });
}

#[test]
fn a_validator_that_the_network_needs_is_told_so_without_waiting() {
    // The harness ends a command that runs for as long as this timeout.
    let mut pair = Cluster::start(2);
    pair.stop_node(1);
    for cluster in [Cluster::start(3), pair] {
        let refused = cluster.wait_to_stop(0, "--timeout 86400");
        assert!(refused.code == 2 && refused.err.contains("a third of the voting weight"), "{}", refused.err);
    }
}
