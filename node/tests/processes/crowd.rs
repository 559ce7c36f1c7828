//! Full nodes and relays, with real processes (`SPEC.md` N-19, N-36, N-46, P-10). Slow blocks hide no fault.
#![cfg(unix)]

use crate::denials::{SHOP, ask, pay, start, vouches_only_for};
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use serde_json::json;
use std::sync::Arc;
use timecoin_core::config::read_genesis;
use timecoin_core::network::{Command, Event, NetworkConfig, listen};
use timecoin_harness::{NetworkDirectory, Node, Port, command, run, until};
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

const BLOCK_MS: u64 = 30_000;
const TCP: &str = "/ip4/127.0.0.1/tcp/0";
const FINAL_BY_VOTES: &str = "timecoin_transactions_final_total{path=\"votes\"}";

/// Peers with a node's network layer, and nothing behind it. They offer to relay, and never do.
struct LightPeers {
    addresses: Vec<String>,
    _runtime: Runtime,
}

impl LightPeers {
    fn start(network: &NetworkDirectory, validator: &Node, count: usize, is_public: bool) -> Self {
        timecoin_core::platform::allow_many_files();
        let runtime = Runtime::new().unwrap();
        let genesis = read_genesis(&network.path("genesis.toml")).unwrap().hash();
        let id: PeerId = validator.ready["peer_id"].as_str().unwrap().parse().unwrap();
        let start = async || {
            let mut config = NetworkConfig::new(genesis, Keypair::generate_ed25519());
            config.bootstrap = vec![validator.address().parse().unwrap()];
            config.listen = Vec::from_iter(is_public.then(|| TCP.parse::<Multiaddr>().unwrap()));
            config.discovery = false;
            config.validators.store(Arc::new([id].into()));
            let peer = listen(config, &mut Default::default()).await.unwrap();
            let address = peer.listening.first().map(|it| it.clone().with(Protocol::P2p(peer.peer_id)).to_string());
            let commands = peer.commands.clone();
            let refuse = move |event| {
                if let Event::Request { id, .. } = event {
                    let _ = commands.try_send(Command::Refuse(id));
                }
            };
            peer.run(refuse, CancellationToken::new());
            address
        };
        Self { addresses: (0..count).filter_map(|_| runtime.block_on(start())).collect(), _runtime: runtime }
    }
}

/// Starts a follower that connects only to the given addresses.
fn behind(network: &NetworkDirectory, relays: &[&str]) -> Node {
    start(network, "shop", &[], &[&format!("network.reserved={}", relays.join(",")), "network.reserved_only=true"])
}

fn await_free_places(node: &Node, count: u64) {
    until("the free places", || node.metric("timecoin_peer_places_free") == count);
}

/// Waits until a node stops vouching for its answers, which it must do before the next block is due.
fn await_doubt(node: &Node, validator: &Node) {
    let height = validator.height();
    until("a gap", || ask(node, "getbalance", json!([SHOP]))["current"] == false);
    assert_eq!(validator.height(), height);
}

#[test]
#[ignore = "in the full tier"]
fn a_seed_that_300_peers_have_filled_says_so_and_lets_newcomers_in_n_19() {
    let _turn = timecoin_harness::heavy();
    let network = NetworkDirectory::with_blocks(1, 1_000, 600);
    let seed = start(&network, "node-1", &[], &[&format!("network.listen={TCP}")]);
    let _crowd = LightPeers::start(&network, &seed, 300, false);
    seed.await_health("[-] places: this node is full: all 256 places");
    network.await_log("node-1", "this node is full");
    until("a referral", || seed.metric("timecoin_peers_turned_away_total") > 0);
    for number in 0..20 {
        let mut init = command(env!("CARGO_BIN_EXE_timed"));
        run(init.args(["init", "--bootstrap", seed.address(), "--dir"]).arg(network.path(&format!("new-{number}"))))
            .ok();
    }
    let join = |name: &str, flags: &[&str]| {
        Node::start(network.timed(name).env_remove("TIMED_NODE__GENESIS").arg("--config=config.toml").args(flags))
    };
    let public = join("new-0", &[]);
    public.await_ready();
    let closed = Port::reserve();
    join("new-1", &[&format!("--set=network.external={}", closed.listen())]).await_ready();
    assert!(seed.is_ready() && seed.metric("timecoin_peer_places_free") == 0);
}

/// Regression test: it left the validators before its relays counted, and was not current until the next block.
#[test]
#[ignore = "in the full tier"]
fn a_follower_of_nine_validators_stays_current_while_it_leaves_all_but_two_p_10() {
    timecoin_harness::await_room_for_cluster();
    let network = NetworkDirectory::with_blocks(9, 10_000, 600);
    let mut validators = vec![start(&network, "node-1", &[], &[])];
    (2..=9).for_each(|number| validators.push(start(&network, &format!("node-{number}"), &[&validators[0]], &[])));
    validators.iter().for_each(|validator| validator.await_height(1));
    let closed = Port::reserve();
    let at_home = format!("network.external={}", closed.listen());
    let shop = start(&network, "shop", &Vec::from_iter(&validators), &[&at_home]);
    let outbound = || shop.metric("timecoin_peers{direction=\"outbound\"}");
    until("all validators", || outbound() > 2);
    vouches_only_for(&shop, 0);
    until("two validators", || {
        let has_left = outbound() == 2;
        assert_eq!(ask(&shop, "getbalance", json!([SHOP]))["current"], true);
        has_left
    });
    pay(&network, &shop, "1");
}

/// Regression test: the follower kept its connection, and so vouched for a balance without the payment.
#[test]
#[ignore = "in the full tier"]
fn the_outage_of_a_relay_opens_a_gap_at_its_followers_n_46_p_10() {
    let network = NetworkDirectory::with_blocks(1, BLOCK_MS, 600);
    let validator = start(&network, "node-1", &[], &[]);
    let relay = start(&network, "relay", &[&validator], &[]);
    let shop = behind(&network, &[relay.address()]);
    vouches_only_for(&shop, 0);
    ask(&relay, "banpeer", json!([validator.ready["peer_id"], 600]));
    await_doubt(&shop, &validator);
    shop.await_health("[-] relays: no peer relays votes");
    pay(&network, &validator, "1");
    ask(&relay, "unbanpeer", json!([validator.ready["peer_id"]]));
    vouches_only_for(&shop, 1);
}

#[test]
#[ignore = "in the full tier"]
fn a_relay_that_withholds_votes_hides_no_payment_also_while_the_other_restarts_p_10() {
    let network = NetworkDirectory::with_blocks(1, BLOCK_MS, 600);
    let validator = start(&network, "node-1", &[], &[]);
    let port = Port::reserve();
    let start_relay = || start(&network, "relay", &[&validator], &[&format!("network.listen={}", port.listen())]);
    let relay = start_relay();
    let liar = LightPeers::start(&network, &validator, 1, true);
    let shop = behind(&network, &[relay.address(), &liar.addresses[0]]);
    vouches_only_for(&shop, 0);
    pay(&network, &validator, "1");
    until("finality by votes", || shop.metric(FINAL_BY_VOTES) == 1);
    relay.stop("-TERM");
    await_doubt(&shop, &validator);
    pay(&network, &validator, "2");
    let _relay = start_relay();
    vouches_only_for(&shop, 3);
}

#[test]
#[ignore = "in the full tier"]
fn an_evicted_follower_vouches_for_nothing_that_it_has_missed_and_returns_to_a_larger_node_p_10() {
    let network = NetworkDirectory::with_blocks(1, BLOCK_MS, 600);
    let [port, closed] = [(); 2].map(|()| Port::reserve());
    let listen = format!("network.listen={}", port.listen());
    let validator = start(&network, "node-1", &[], &[&listen, "network.peers_max=8"]);
    let _early = LightPeers::start(&network, &validator, 7, false);
    await_free_places(&validator, 1);
    let shop = start(&network, "shop", &[&validator], &[&format!("network.external={}", closed.listen())]);
    vouches_only_for(&shop, 0);
    let _public = LightPeers::start(&network, &validator, 4, true);
    await_doubt(&shop, &validator);
    pay(&network, &validator, "1");
    vouches_only_for(&shop, 1);

    validator.stop("-TERM");
    let validator = start(&network, "node-1", &[], &[&listen, "network.peers_max=16"]);
    await_free_places(&validator, 4);
    vouches_only_for(&shop, 1);
}
