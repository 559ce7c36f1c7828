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
            network: NetworkDirectory::with_blocks(validators, 100, LONG_EPOCH),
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
        let script = scripts(section(UPGRADES, "Rolling upgrade"))[0].replace("my-node/config.toml", "config.toml");
        let name = format!("node-{}", number + 1);
        let mut shell = super::shell(&self.network, &name, &format!("{} {more}", script.trim_end()));
        run(shell.env("TIMED_RPC__LISTEN", self.ports[number].address().to_string()))
    }
}

/// Regression test: with one of four off, `healthcheck` and `validator status` exited with 0.
#[test]
#[ignore = "takes minutes; `.ci/long endurance` runs it"]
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
        assert!(refused.code == 8 && refused.out.contains("a third of the voting weight"), "{}", refused.out);
    }
}

/// Regression test: a validator that had missed a change of the rules was told "Do not stop".
#[test]
fn a_node_that_holds_or_has_no_vote_can_stop_unless_it_would_not_start_again() {
    let network = NetworkDirectory::with_flags("--validators 7 --block-time 100 --epoch-blocks 10 --rules 4");
    let gate = |name: &str, node: &Node| {
        let mut shell = super::shell(&network, name, "timed validator wait-to-stop --timeout 2");
        let Ran { code, out, .. } = run(shell.env("TIMED_RPC__LISTEN", node.rpc().trim_start_matches("http://")));
        (code, out)
    };
    let first = Node::start(&mut network.timed("node-1"));
    let _others = [2, 3, 4, 5, 6].map(|number| first.join(network.timed(&format!("node-{number}"))));
    let mut timed = network.timed("node-7");
    timed.env("TIMED_CONSENSUS__RULES_MAX", "4");
    let late = first.join(timed);
    late.await_health("holding");
    assert_eq!(
        gate("node-7", &late),
        (0, "This node holds at rules that it lacks, and signs nothing. It can stop now.\n".into())
    );
    let follower = first.join(network.timed("follower"));
    assert_eq!(gate("follower", &follower), (0, "This node has no validator key. It can stop now.\n".into()));

    std::fs::remove_file(network.path("node-7/validator.key")).unwrap();
    timecoin_harness::until("the missing key", || {
        let (code, out) = gate("node-7", &late);
        code == 1 && out.contains("might not start again") && out.contains("validator.key")
    });
}
