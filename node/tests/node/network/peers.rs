//! Peer connections: discovery, restarts, bans and foreign networks.

use crate::network::cluster::{Node, QUIC, TCP, config, join, join_only, pair};
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol as Part;
use prometheus_client::encoding::text::encode;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_core::network::{Command, Event, NetworkConfig, NetworkError, OutboundId, RequestKind};
use timecoin_harness::within;
use timecoin_protocol::engine::Offence;
use timecoin_protocol::hash::GenesisHash;

#[tokio::test]
async fn a_node_of_another_network_is_disconnected_and_never_ready() {
    // Covers peer identification (N-10).
    let mut other = config(TCP);
    other.genesis_hash = GenesisHash([8; 32]);
    let stranger = Node::start(other).await;
    let friend = Node::start(config(TCP)).await;
    let mut node = join(TCP, &[&stranger, &friend]).await;
    node.expect_ready(&friend.network).await;

    let peer = stranger.network.peer_id;
    node.tell(Command::Request { id: OutboundId(1), peer, kind: RequestKind::Status, body: vec![1] }).await;
    node.expect("failure", |event| matches!(event, Event::RequestFailed { .. }).then_some(())).await;
    let peers = node.network.peers.clone();
    let only_friend = friend.network.peer_id.to_base58();
    within("alone with the friend", async || {
        matches!(&peers.load()[..], [peer] if peer.peer_id == only_friend).then_some(())
    })
    .await;
    assert!(!node.has_seen(|event| matches!(event, Event::PeerReady(who) if *who == peer)));
}

#[tokio::test]
async fn offences_lead_to_a_block_that_ends_by_itself() {
    // Covers penalties (N-17).
    let mut settings = config(TCP);
    settings.ban = Duration::from_millis(1_500);
    let mut observer = Node::start(settings).await;
    let mut offender = join(TCP, &[&observer]).await;
    observer.expect_ready(&offender.network).await;
    offender.expect_ready(&observer.network).await;

    let peer = offender.network.peer_id;
    observer.tell(Command::Penalize(peer, Offence::InvalidVote)).await;
    let peers = observer.network.peers.clone();
    within("penalized", async || matches!(&peers.load()[..], [peer] if peer.penalty == 50).then_some(())).await;
    assert!(!observer.has_seen(|event| matches!(event, Event::PeerGone(_))), "one offence is not enough");

    let blocked = Instant::now();
    observer.tell(Command::Penalize(peer, Offence::InvalidBlock)).await;
    observer.expect_gone(&offender.network).await;
    offender.expect_gone(&observer.network).await;
    observer.expect_ready(&offender.network).await;
    assert!(blocked.elapsed() >= Duration::from_millis(1_500));
    assert_eq!(observer.network.counters.bans.get(), 1);
}

#[tokio::test]
async fn an_operators_ban_lasts_until_it_is_lifted() {
    // Covers penalties (N-17).
    let (mut one, mut two) = pair(TCP).await;
    let peer = two.network.peer_id;
    one.tell(Command::Ban(peer)).await;
    one.expect_gone(&two.network).await;
    two.expect_gone(&one.network).await;
    one.tell(Command::Dial(peer, vec![two.address()])).await;
    one.tell(Command::Request { id: OutboundId(1), peer, kind: RequestKind::Status, body: vec![1] }).await;
    one.expect("failure", |event| matches!(event, Event::RequestFailed { .. }).then_some(())).await;
    assert!(!one.has_seen(|event| matches!(event, Event::PeerReady(_))));

    one.tell(Command::Unban(peer)).await;
    one.tell(Command::Dial(peer, vec![two.address()])).await;
    one.expect_ready(&two.network).await;
    two.expect_ready(&one.network).await;
}

#[tokio::test]
async fn a_node_that_restarts_on_another_port_is_found_again() {
    // Covers dialling and discovery (N-18).
    let mut first = Node::start(config(TCP)).await;
    let mut settings = config(TCP);
    settings.bootstrap = vec![first.address()];
    let second = Node::start(settings.clone()).await;
    first.expect_ready(&second.network).await;
    let old = second.address();
    second.stop().await;
    // Hold the old port, or the OS may assign it again.
    let port = old.iter().find_map(|part| if let Part::Tcp(port) = part { Some(port) } else { None }).unwrap();
    let _taken = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let second = Node::start(settings).await;
    first.expect_gone(&second.network).await;
    first.expect_ready(&second.network).await;
    assert_ne!(old, second.address());
}

#[tokio::test]
async fn a_bootstrap_node_that_restarts_is_dialled_again_within_seconds() {
    // Covers dialling and discovery (N-18).
    for listen in [TCP, QUIC] {
        let mut settings = config(listen);
        let bootstrap = Node::start(settings.clone()).await;
        settings.listen = bootstrap.network.listening.clone();
        let mut node = join(listen, &[&bootstrap]).await;
        node.expect_ready(&bootstrap.network).await;
        bootstrap.stop().await;
        let bootstrap = Node::start_again(settings).await;
        let restarted = Instant::now();
        node.expect_gone(&bootstrap.network).await;
        node.expect_ready(&bootstrap.network).await;
        assert!(restarted.elapsed() < Duration::from_secs(20), "{:?}", restarted.elapsed());
    }
}

#[tokio::test]
async fn bootstrap_addresses_that_lead_nowhere_isolate_nobody() {
    // Covers dialling and discovery (N-18).
    let mut friend = Node::start(config(TCP)).await;
    let nobody = Keypair::generate_ed25519().public().to_peer_id();
    let mut settings = config(TCP);
    settings.bootstrap = vec![
        format!("/dns4/no-such-name.invalid/tcp/4000/p2p/{nobody}").parse().unwrap(),
        format!("/ip4/127.0.0.1/tcp/1/p2p/{nobody}").parse().unwrap(),
        "/dns4/no-such-name.invalid/tcp/4000".parse().unwrap(),
        friend.address(),
    ];
    let mut node = Node::start(settings).await;
    node.expect_ready(&friend.network).await;
    friend.expect_ready(&node.network).await;
}

/// Regression test: a dead address, a wrong peer id and a wrong genesis all showed as "No known
/// peers".
#[tokio::test]
async fn each_bootstrap_address_that_leads_nowhere_has_its_reason() {
    // Covers peer identification (N-10) and dialling and discovery (N-18).
    let [nobody, somebody] = [(), ()].map(|()| Keypair::generate_ed25519().public().to_peer_id());
    let mut other = config(TCP);
    other.genesis_hash = GenesisHash([8; 32]);
    let (stranger, friend) = (Node::start(other).await, Node::start(config(TCP)).await);
    let mut settings = config(TCP);
    settings.bootstrap = vec![
        format!("/ip4/127.0.0.1/tcp/1/p2p/{nobody}").parse().unwrap(),
        friend.network.listening[0].clone().with(libp2p::multiaddr::Protocol::P2p(somebody)),
        stranger.address(),
    ];
    let (addresses, state) = (settings.bootstrap.clone(), Arc::clone(&settings.bootstrap_state));
    let _node = Node::start(settings).await;
    let expected = [
        "Connection refused".to_owned(),
        format!("has the peer id {}", friend.network.peer_id),
        format!("belongs to the network /timecoin/3/{}", GenesisHash([8; 32])),
    ];
    for (address, expected) in addresses.iter().zip(expected) {
        let is_explained = || {
            let state = state.load();
            let info = state.iter().find(|info| info.address == address.to_string());
            info.is_some_and(|info| {
                !info.connected && info.error.as_ref().is_some_and(|error| error.contains(&expected))
            })
        };
        within(&format!("{address}: {expected}"), async || is_explained().then_some(())).await;
    }
}

/// Regression test: the connection with the wrong node ended the whole dial, each time.
#[tokio::test]
async fn an_address_of_another_node_does_not_hide_a_slower_right_one_n_18() {
    // A QUIC dial starts later than a TCP dial.
    let (other, friend) = (Node::start(config(TCP)).await, Node::start(config(QUIC)).await);
    let wrong = other.network.listening[0].clone().with(libp2p::multiaddr::Protocol::P2p(friend.network.peer_id));
    let bootstrap = vec![wrong, friend.address()];
    let mut node = Node::start(NetworkConfig { bootstrap, discovery: false, ..config(TCP) }).await;
    node.expect_ready(&friend.network).await;
}

#[tokio::test]
async fn a_bootstrap_address_without_a_peer_id_leads_to_whoever_answers() {
    let friend = Node::start(config(TCP)).await;
    let mut settings = config(TCP);
    settings.bootstrap = friend.network.listening.clone();
    let mut node = Node::start(settings).await;
    node.expect_ready(&friend.network).await;
}

#[tokio::test]
async fn a_quic_dial_leaves_tcp_a_head_start() {
    let node = Node::start(config(QUIC)).await;
    let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = format!("/ip4/127.0.0.1/udp/{}/quic-v1", socket.local_addr().unwrap().port());
    let begin = std::time::Instant::now();
    node.tell(Command::Dial(libp2p::PeerId::random(), vec![address.parse().unwrap()])).await;
    tokio::time::timeout(timecoin_harness::WAIT_TIMEOUT, socket.peek_sender()).await.unwrap().unwrap();
    assert!(begin.elapsed().as_millis() >= 200);
}

#[tokio::test]
async fn a_node_dials_whom_it_is_told_to() {
    let mut one = Node::start(config(QUIC)).await;
    let two = Node::start(config(QUIC)).await;
    one.tell(Command::Dial(two.network.peer_id, vec![two.address()])).await;
    one.expect_ready(&two.network).await;
    let peers = one.network.peers.clone();
    within("listed", async || {
        peers.load().iter().any(|peer| !peer.inbound && peer.agent.starts_with("timed/")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_port_in_use_is_an_error_that_names_the_address() {
    for listen in [TCP, QUIC] {
        let first = Node::start(config(listen)).await;
        let taken = first.network.listening[0].clone();
        let mut settings = config(listen);
        settings.listen = vec![taken.clone()];
        let error = Node::try_start(settings).await.err();
        let Some(NetworkError::Listen { address, source }) = error else { panic!("it listens twice") };
        assert_eq!((address, source.kind()), (taken, ErrorKind::AddrInUse));
    }
}

#[tokio::test]
async fn the_bytes_of_connections_are_counted_by_direction() {
    let (one, _two) = pair(TCP).await;
    let mut text = String::new();
    encode(&mut text, &one.metrics).unwrap();
    for direction in ["Inbound", "Outbound"] {
        let counted = |line: &str| {
            line.starts_with("libp2p_bandwidth_bytes_total{") && line.contains(direction) && !line.ends_with(" 0")
        };
        assert!(text.lines().any(counted), "{direction} is missing in:\n{text}");
    }
}

#[tokio::test]
async fn a_node_that_takes_no_part_has_no_peer_and_finds_all_of_them_when_it_does_again() {
    let mut hub = Node::start(config(TCP)).await;
    let mut settings = config(TCP);
    settings.bootstrap = vec![hub.address()];
    let active = tokio::sync::watch::Sender::new(true);
    settings.active = active.subscribe();
    let mut node = Node::start(settings).await;
    node.expect_ready(&hub.network).await;
    hub.expect_ready(&node.network).await;

    active.send_replace(false);
    node.expect_gone(&hub.network).await;
    hub.expect_gone(&node.network).await;
    // The hub redials the lost node, and a new peer dials it too.
    let mut stranger = join_only(TCP, &[&node]).await;
    let peers = node.network.peers.clone();
    within("alone", async || peers.load().is_empty().then_some(())).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    for other in [&mut hub, &mut stranger] {
        other.take_all();
        assert!(!other.has_seen(|event| matches!(event, Event::PeerReady(who) if *who == node.network.peer_id)));
    }
    let id = OutboundId(7);
    let peer = hub.network.peer_id;
    node.tell(Command::Request { id, peer, kind: RequestKind::Status, body: vec![1] }).await;
    node.expect("failure", |event| matches!(event, Event::RequestFailed { .. }).then_some(())).await;

    active.send_replace(true);
    node.expect_ready(&hub.network).await;
    hub.expect_ready(&node.network).await;
    stranger.expect_ready(&node.network).await;
}

/// Regression test: a full bootstrap peer hung up at once, so a new node never found another.
#[tokio::test]
async fn a_full_node_names_its_peers_to_a_newcomer_before_it_hangs_up_n_19() {
    let mut hub = Node::start(NetworkConfig { peers_max: 1, ..config(TCP) }).await;
    let resident = join_only(TCP, &[&hub]).await;
    hub.expect_ready(&resident.network).await;
    let mut newcomer = Node::start(NetworkConfig { bootstrap: vec![hub.address()], ..config(TCP) }).await;
    newcomer.expect_ready(&resident.network).await;
    let id = newcomer.network.peer_id;
    hub.expect("the end of the visit", |event| matches!(event, Event::PeerGone(who) if *who == id).then_some(())).await;
    assert!(!hub.has_seen(|event| matches!(event, Event::PeerReady(who) if *who == id)));
}

/// Regression test: validators counted towards the limit of 256 peers (N-19). In larger sets, polls
/// missed some validators, and with 400, signature recovery (D-18) never reached a quorum.
#[tokio::test]
async fn nodes_of_validators_take_nobodys_place_and_lose_theirs_to_nobody_n_19() {
    let mut settings = config(TCP);
    settings.peers_max = 1;
    let (validators, keys) = (settings.validators.clone(), [(); 3].map(|()| Keypair::generate_ed25519()));
    validators.store(Arc::new(keys.iter().map(|key| key.public().to_peer_id()).collect()));
    let mut hub = Node::start(settings).await;
    let bootstrap = vec![hub.address()];
    let member = |key: &Keypair| NetworkConfig {
        keypair: key.clone(),
        bootstrap: bootstrap.clone(),
        discovery: false,
        ..config(TCP)
    };
    let first = Node::start(member(&keys[0])).await;
    hub.expect_ready(&first.network).await;
    let second = Node::start(member(&keys[1])).await;
    hub.expect_ready(&second.network).await;
    let other = join_only(TCP, &[&hub]).await;
    hub.expect_ready(&other.network).await;
    // There is room for one non-validator and any number of validators.
    let too_many = join_only(TCP, &[&hub]).await;
    let third = Node::start(member(&keys[2])).await;
    hub.expect_ready(&third.network).await;
    let refused = too_many.network.peer_id;
    assert!(!hub.has_seen(|event| matches!(event, Event::PeerReady(who) if *who == refused)));
    let is_gone = |event: &Event| matches!(event, Event::PeerGone(who) if *who != refused);
    assert!(!hub.has_seen(is_gone), "nobody had to go");
    // Former validators count towards the limit.
    validators.store(Arc::default());
    for _ in 0..3 {
        hub.expect("PeerGone", |event| is_gone(event).then_some(())).await;
    }
}
