//! The operator adds, drops and bans peers over RPC while the node runs (N-17).

use crate::cluster::Cluster;
use libp2p::identity::Keypair;
use libp2p::{Multiaddr, PeerId};
use serde_json::{Value, json};
use tempfile::TempDir;
use timecoin_core::config::{GenesisFile, Sources, load};
use timecoin_core::network::PeerInfo;
use timecoin_core::node::{Node, NodeBuilder};
use timecoin_harness::http::post;
use timecoin_harness::within;
use timecoin_protocol::validator::Height;

/// A follower with RPC.
struct Operated {
    node: Node,
    _home: TempDir,
}

impl Operated {
    /// Starts a follower that allows unsafe methods, with further lines in its configuration.
    async fn start(cluster: &Cluster, further: &str) -> Self {
        Self::configured(cluster, &format!("rpc.unsafe_methods = true\n{further}")).await
    }

    async fn configured(cluster: &Cluster, further: &str) -> Self {
        let home = TempDir::new().unwrap();
        let file = home.path().join("config.toml");
        let servers = "network.listen = ['/ip4/127.0.0.1/tcp/0']\nrpc.listen = '127.0.0.1:0'\nrpc.cookie_file = ''\n\
                       web.enabled = false\nmetrics.listen = '127.0.0.1:0'";
        std::fs::write(&file, format!("{servers}\n{further}")).unwrap();
        let effective = load(&Sources { file: Some(file), ..Sources::default() }).unwrap();
        let network = GenesisFile::new((*cluster.genesis).clone());
        std::fs::write(home.path().join("genesis.toml"), network.to_toml().unwrap()).unwrap();
        let node = NodeBuilder::from_config(&effective).unwrap().start().await.unwrap();
        Self { node, _home: home }
    }

    async fn answer(&self, method: &str, params: Value) -> Value {
        let call = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        post(self.node.rpc.unwrap(), &call.to_string()).await.json()
    }

    async fn call(&self, method: &str, params: Value) -> Value {
        let answer = self.answer(method, params).await;
        assert!(answer["error"].is_null(), "{method}: {answer}");
        answer["result"].clone()
    }

    async fn refuses(&self, method: &str, params: Value, code: i64, cause: &str) {
        let error = self.answer(method, params).await["error"].clone();
        assert_eq!(error["code"], code, "{method}: {error}");
        assert!(error["message"].as_str().unwrap().contains(cause), "{method}: {error}");
    }

    fn connection(&self, peer: &str) -> Option<PeerInfo> {
        self.node.view.peers.load().iter().find(|info| info.peer_id == peer).cloned()
    }

    async fn connects_to(&self, peer: &str) {
        within("a connection", async || self.connection(peer)).await;
    }

    async fn loses(&self, peer: &str) {
        within("the end of a connection", async || self.connection(peer).is_none().then_some(())).await;
    }
}

fn id(node: &Node) -> String {
    node.view.peer_id.to_string()
}

fn tcp_address(node: &Node) -> &Multiaddr {
    node.addresses.iter().find(|address| address.to_string().contains("/tcp/")).unwrap()
}

fn stranger() -> PeerId {
    Keypair::generate_ed25519().public().to_peer_id()
}

fn height(node: &Node) -> Height {
    node.view.state.load().height
}

#[tokio::test(flavor = "multi_thread")]
async fn an_added_peer_is_dialled_until_it_is_dropped() {
    let cluster = Cluster::start(1).await;
    let (own, other) = (Operated::start(&cluster, "").await, Operated::start(&cluster, "").await);
    let (peer, address) = (id(&other.node), tcp_address(&other.node).to_string());
    let port = address.split('/').nth(4).unwrap();
    other.call("setnetworkactive", json!([false])).await;

    let added = own.call("addpeer", json!([format!(" \"{peer}@127.0.0.1:{port}\"\n")])).await;
    assert_eq!(added, json!({"peer_id": peer, "address": address, "was_connected": false}));
    let listed = async || own.call("getnetworkinfo", json!([])).await["bootstrap"].clone();
    assert_eq!(listed().await[0]["address"], address);
    within("a failed dial", async || listed().await[0]["error"].is_string().then_some(())).await;
    other.call("setnetworkactive", json!([true])).await;
    within("a ready peer", async || (listed().await[0]["connected"] == true).then_some(())).await;
    assert_eq!(own.call("addpeer", json!([address])).await["was_connected"], true);
    assert_eq!(listed().await.as_array().unwrap().len(), 1);

    let dropped = own.call("droppeer", json!([peer])).await;
    assert_eq!(dropped, json!({"was_connected": true, "was_added": true, "configured": false}));
    assert_eq!(listed().await, json!([]));
    // The other node has few peers, so it may dial back.
    let is_closed = || own.connection(&peer).is_none_or(|connection| connection.inbound);
    within("the end of the dialled connection", async || is_closed().then_some(())).await;
    let unknown = own.call("droppeer", json!([stranger().to_string()])).await;
    assert_eq!(unknown, json!({"was_connected": false, "was_added": false, "configured": false}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ban_holds_for_a_reserved_validator_until_it_is_lifted_n_17() {
    let cluster = Cluster::start(1).await;
    let (validator, peer) = (cluster.node(0), id(cluster.node(0)));
    let own = Operated::start(&cluster, &format!("network.reserved = ['{}']", tcp_address(validator))).await;
    own.connects_to(&peer).await;
    within("a block", async || (height(&own.node) > Height(0)).then_some(())).await;

    let banned = own.call("banpeer", json!([peer])).await;
    assert_eq!(banned, json!({"seconds": 86_400, "was_connected": true, "was_banned": false}));
    own.loses(&peer).await;
    let last = height(validator);
    // Longer than the longest pause between two dials.
    cluster.reaches(0, Height(last.0 + 14)).await;
    assert!(own.connection(&peer).is_none() && height(&own.node) <= last);
    let bans = own.call("listbanned", json!([])).await;
    assert_eq!((&bans[0]["peer_id"], &bans[0]["automatic"]), (&json!(peer), &json!(false)));
    assert!((86_000..86_400).contains(&bans[0]["seconds_left"].as_u64().unwrap()), "{bans}");
    own.refuses("addpeer", json!([tcp_address(validator).to_string()]), -1, "is banned").await;

    assert_eq!(own.call("unbanpeer", json!([peer])).await, json!({"was_banned": true}));
    assert_eq!(own.call("unbanpeer", json!([peer])).await, json!({"was_banned": false}));
    assert_eq!(own.call("listbanned", json!([])).await, json!([]));
    within("new blocks", async || (height(&own.node) > last).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_banned_peer_cannot_dial_in_until_its_ban_ends_n_17() {
    let cluster = Cluster::start(1).await;
    let (own, other) = (Operated::start(&cluster, "").await, Operated::start(&cluster, "").await);
    let peer = id(&other.node);
    assert_eq!(own.call("banpeer", json!([peer, 3_600])).await["was_connected"], false);
    other.call("addpeer", json!([tcp_address(&own.node).to_string()])).await;
    within("a refused dial", async || other.node.view.bootstrap.load()[0].error.clone()).await;

    let shortened = own.call("banpeer", json!({"peer_id": peer, "seconds": 1})).await;
    assert_eq!(shortened, json!({"seconds": 1, "was_connected": false, "was_banned": true}));
    own.connects_to(&peer).await;
    assert_eq!(own.call("listbanned", json!([])).await, json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_input_is_refused_with_its_cause() {
    let cluster = Cluster::start(1).await;
    let own = Operated::start(&cluster, "").await;
    // A wrongly accepted address must not be dialled.
    own.call("setnetworkactive", json!([false])).await;
    let peer = stranger().to_string();
    for (address, cause) in [
        ("/ip4/127.0.0.1/tcp/1".to_owned(), "must end with the peer's id"),
        (format!("/ip4/127.0.0.1/tcp/1/p2p/{}", &peer[..20]), "cut off"),
        (format!("{peer}@127.0.0.1"), "the port is missing"),
        (format!("{peer}@127.0.0.1:0"), "port 0"),
        (format!("{peer}@0.0.0.0:1"), "for listening"),
        (format!("{peer}@{}test:1", "a.".repeat(100)), "too long"),
        (tcp_address(&own.node).to_string(), "own peer id"),
    ] {
        own.refuses("addpeer", json!([address]), -8, cause).await;
    }
    for method in ["droppeer", "banpeer", "unbanpeer"] {
        own.refuses(method, json!([&peer[..20]]), -8, "not a peer id").await;
        own.refuses(method, json!([id(&own.node)]), -8, "own peer id").await;
        own.refuses(method, json!([]), -32_602, "peer_id").await;
    }
    for seconds in [0, 365 * 86_400 + 1, u64::MAX] {
        own.refuses("banpeer", json!([peer, seconds]), -8, "seconds").await;
    }
    own.refuses("banpeer", json!([peer, -1]), -32_602, "seconds").await;
    assert_eq!(own.call("listbanned", json!([])).await, json!([]));
    assert_eq!(own.call("getnetworkinfo", json!([])).await["bootstrap"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_change_only_with_unsafe_methods_and_an_embedded_node_does_not_own_the_log() {
    let cluster = Cluster::start(1).await;
    let own = Operated::configured(&cluster, "").await;
    for method in ["addpeer", "droppeer", "banpeer", "unbanpeer"] {
        own.refuses(method, json!([stranger().to_string()]), -32_601, "unsafe method").await;
    }
    assert_eq!(own.call("listbanned", json!([])).await, json!([]));
    own.refuses("setloglevel", json!(["debug"]), -1, "owns the log").await;
}
