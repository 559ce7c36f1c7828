//! A node in the swarm of another program.

use crate::cluster::Cluster;
use futures::StreamExt;
use libp2p::identity::Keypair;
use libp2p::kad::{self, store::MemoryStore};
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{Multiaddr, PeerId, StreamProtocol, Swarm, identify};
use std::sync::Arc;
use tempfile::TempDir;
use timecoin_core::network::{self, swarm_config, transport};
use timecoin_core::node::{NodeBuilder, NodeEvent, NodeHandle};
use timecoin_core::view::ViewEvent;
use timecoin_harness::{WAIT_TIMEOUT, within};
use timecoin_protocol::engine::Status;
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::SnapshotRequest;

#[derive(NetworkBehaviour)]
struct Host {
    timecoin: network::Behaviour,
    dht: kad::Behaviour<MemoryStore>,
}

/// A program that has only the host's own protocol.
#[derive(NetworkBehaviour)]
struct Guest {
    identify: identify::Behaviour,
    dht: kad::Behaviour<MemoryStore>,
}

fn dht(id: PeerId) -> kad::Behaviour<MemoryStore> {
    let config = kad::Config::new(StreamProtocol::new("/host/kad"));
    let mut dht = kad::Behaviour::with_config(id, MemoryStore::new(id), config);
    dht.set_mode(Some(kad::Mode::Server));
    dht
}

fn builder(cluster: &Cluster, directory: &TempDir) -> NodeBuilder {
    let key = Keypair::generate_ed25519();
    let mut builder = NodeBuilder::local(Arc::clone(&cluster.genesis), directory.path().to_owned(), key);
    builder.config.bootstrap.clone_from(&cluster.node(0).addresses);
    builder
}

/// Runs a host that first dials `guest`, and returns the handle of its node.
async fn host(builder: &NodeBuilder, guest: Option<Multiaddr>) -> NodeHandle {
    let (mut timecoin, handle) = builder.embed().await.unwrap();
    let id = builder.keypair().public().to_peer_id();
    let transport = timecoin.transport().unwrap();
    let mut swarm = Box::new(Swarm::new(transport, Host { timecoin, dht: dht(id) }, id, swarm_config()));
    guest.into_iter().for_each(|address| swarm.dial(address).unwrap());
    tokio::spawn(swarm.for_each(async |_| {}));
    handle
}

async fn guest() -> (Box<Swarm<Guest>>, Multiaddr) {
    let key = Keypair::generate_ed25519();
    let id = key.public().to_peer_id();
    let identify = identify::Behaviour::new(identify::Config::new("/another/network".to_owned(), key.public()));
    let mut swarm =
        Box::new(Swarm::new(transport(&key).unwrap(), Guest { identify, dht: dht(id) }, id, swarm_config()));
    swarm.listen_on("/ip4/127.0.0.1/tcp/0".parse().unwrap()).unwrap();
    let SwarmEvent::NewListenAddr { address, .. } = swarm.select_next_some().await else { panic!("no address") };
    (swarm, address)
}

async fn until(guest: &mut Swarm<Guest>, is_wanted: impl Fn(&SwarmEvent<GuestEvent>) -> bool) {
    let search = async { while !is_wanted(&guest.select_next_some().await) {} };
    tokio::time::timeout(WAIT_TIMEOUT, search).await.unwrap();
}

fn is_closed(event: &SwarmEvent<GuestEvent>) -> bool {
    matches!(event, SwarmEvent::ConnectionClosed { num_established: 0, .. })
}

async fn reaches(handle: &NodeHandle, height: Height) {
    within("the node's height", async || handle.view().filter(|view| view.state.load().height >= height).map(drop))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn it_joins_by_snapshot_without_a_restart_by_its_caller_and_reports_payments_d_21() {
    let (mut cluster, directory) = (Cluster::start_with_epochs(1, 2).await, TempDir::new().unwrap());
    within("a snapshot", async || cluster.node(0).view.snapshots.answer(SnapshotRequest::Latest)).await;
    let builder = builder(&cluster, &directory);
    let mut handle = host(&builder, None).await;
    reaches(&handle, cluster.node(0).view.state.load().height.next()).await;
    assert!(handle.view().unwrap().chain.block(Height(1)).unwrap().is_none(), "it has no older blocks");

    let payment = cluster.payment(0, "through the embedded node");
    let own = payment.txid();
    handle.view().unwrap().submit(payment, false).await.unwrap();
    let is_final = |event| match event {
        NodeEvent::News(ViewEvent::Status { txid, outcome, .. }) => {
            txid == own && matches!(outcome.status, Status::Final(_))
        }
        _ => false,
    };
    tokio::time::timeout(WAIT_TIMEOUT, async { while !is_final(handle.next_event().await.unwrap()) {} }).await.unwrap();

    assert!(handle.stop().await);
    within("the peer's end", async || cluster.node(0).view.peers.load().is_empty().then_some(())).await;
    assert!(builder.start().await.unwrap().stop(WAIT_TIMEOUT).await, "its files are free");
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "in the full tier"]
async fn a_peer_of_another_network_stays_only_on_request_and_a_ban_covers_it_n_10() {
    let (mut cluster, directory) = (Cluster::start(1).await, TempDir::new().unwrap());
    let (mut other, address) = guest().await;
    let builder = builder(&cluster, &directory);
    let id = builder.keypair().public().to_peer_id();
    let handle = host(&builder, Some(address)).await;
    until(&mut other, is_closed).await;
    assert!(handle.stop().await);

    let (mut other, address) = guest().await;
    let other_id = *other.local_peer_id();
    let handle = host(&builder.keep_other_peers(), Some(address)).await;
    until(&mut other, |event| {
        matches!(event, SwarmEvent::Behaviour(GuestEvent::Identify(identify::Event::Sent { .. })))
    })
    .await;
    // 40 blocks take longer than the time for identifying.
    let later = Height(cluster.node(0).view.state.load().height.0 + 40);
    tokio::select! {
        () = until(&mut other, is_closed) => panic!("the peer was disconnected"),
        () = reaches(&handle, later) => {}
    }
    assert_eq!(handle.view().unwrap().peers.load().len(), 1, "it is no peer of the node");
    let entrance = handle.view().unwrap().listening.load()[0].clone();
    other.behaviour_mut().dht.add_address(&id, entrance.clone());
    other.behaviour_mut().dht.get_closest_peers(id);
    until(&mut other, |event| match event {
        SwarmEvent::Behaviour(GuestEvent::Dht(kad::Event::OutboundQueryProgressed { stats, .. })) => {
            stats.num_successes() > 0
        }
        _ => false,
    })
    .await;

    handle.ban_peer(other_id).await;
    until(&mut other, is_closed).await;
    other.dial(entrance.clone()).unwrap();
    until(&mut other, |event| is_closed(event) || matches!(event, SwarmEvent::OutgoingConnectionError { .. })).await;
    handle.unban_peer(other_id).await;
    handle.add_peer(other_id, other.listeners().cloned().collect()).await;
    until(&mut other, |event| {
        matches!(event, SwarmEvent::Behaviour(GuestEvent::Identify(identify::Event::Received { .. })))
    })
    .await;
    handle.drop_peer(other_id);
    until(&mut other, is_closed).await;
    assert!(handle.stop().await);
    cluster.stop_all().await;
}
