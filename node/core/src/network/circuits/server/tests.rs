use super::*;
use crate::network::on_demand::OnDemand;
use crate::network::swarm_config;
use crate::network::transport::{transport, with_circuits};
use futures::StreamExt;
use libp2p::Swarm;
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::SwarmEvent;
use std::sync::Arc;
use timecoin_harness::soon;
use timecoin_protocol::hash::GenesisHash;

fn client() -> Swarm<OnDemand<libp2p_relay::client::Behaviour>> {
    let key = Keypair::generate_ed25519();
    let id = key.public().to_peer_id();
    let (circuits, behaviour) = libp2p_relay::client::new(id);
    Swarm::new(with_circuits(&key, circuits).unwrap(), OnDemand::new(behaviour), id, swarm_config())
}

/// Regression test: the relay lost all after the tenth, and their target took one per ping.
#[tokio::test]
async fn thirty_circuits_at_once_all_reach_their_target_n_39() {
    let config = NetworkConfig::new(GenesisHash([7; 32]), Keypair::generate_ed25519());
    let id = config.keypair.public().to_peer_id();
    let mut relay = Swarm::new(transport(&config.keypair).unwrap(), Server::new(&config, true), id, swarm_config());
    let mut target = client();
    let sources: Vec<_> = (0..30).map(|_| client()).collect();
    config.validators.store(Arc::new(sources.iter().chain([&target]).map(|swarm| *swarm.local_peer_id()).collect()));
    relay.listen_on("/ip4/127.0.0.1/tcp/0".parse().unwrap()).unwrap();
    let SwarmEvent::NewListenAddr { address, .. } = relay.select_next_some().await else { panic!("no listener") };
    tokio::spawn(relay.count());
    let circuit = address.with(Protocol::P2p(id)).with(Protocol::P2pCircuit);
    target.listen_on(circuit.clone()).unwrap();
    while !matches!(soon("a reservation", target.select_next_some()).await, SwarmEvent::NewListenAddr { .. }) {}

    for mut source in sources {
        source.dial(circuit.clone().with(Protocol::P2p(*target.local_peer_id()))).unwrap();
        tokio::spawn(source.count());
    }
    let arrivals = target.filter(|event| std::future::ready(matches!(event, SwarmEvent::IncomingConnection { .. })));
    assert_eq!(soon("all circuits", arrivals.take(30).count()).await, 30);
}
