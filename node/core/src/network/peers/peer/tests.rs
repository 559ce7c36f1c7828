use super::*;
use crate::bounds::{AGENT_CHARS_MAX, IDENTIFY_TIMEOUT_MS};
use crate::network::names::LINK_STATE;
use crate::network::peers::{Action, MUTE_TIMEOUT_MS, PeerManager};
use crate::network::{Counters, Event, NetworkConfig};
use libp2p::identity::Keypair;
use libp2p::{StreamProtocol, identify};
use timecoin_protocol::hash::GenesisHash;

/// A manager with one inbound peer.
struct Fixture {
    manager: PeerManager,
    key: Keypair,
    id: PeerId,
    start: Instant,
}

impl Fixture {
    fn new() -> Self {
        let config = NetworkConfig::new(GenesisHash([7; 32]), Keypair::generate_ed25519());
        let (key, start) = (Keypair::generate_ed25519(), Instant::now());
        let mut manager = PeerManager::new(&config, Counters::default(), start);
        let id = key.public().to_peer_id();
        let address: Multiaddr = "/ip4/10.0.0.1/tcp/1".parse().unwrap();
        let endpoint = ConnectedPoint::Listener { local_addr: address.clone(), send_back_addr: address };
        manager.on_connected(id, ConnectionId::new_unchecked(1), &endpoint, start);
        Self { manager, key, id, start }
    }

    fn identify(&mut self, agent: &str, protocols: &[StreamProtocol]) {
        let info = identify::Info {
            public_key: self.key.public(),
            protocol_version: self.manager.version.clone(),
            agent_version: agent.to_owned(),
            listen_addrs: Vec::new(),
            protocols: protocols.to_vec(),
            observed_addr: Multiaddr::empty(),
            signed_peer_record: None,
        };
        self.manager.on_identified(self.id, &info, self.start);
    }

    fn subscribe(&mut self) {
        Topic::ALL.iter().for_each(|_| self.manager.on_subscribed(self.id, self.start));
    }

    /// Runs a tick at some time after the start, and returns how often the peer was reported ready and was disconnected.
    fn tick(&mut self, ms: u64) -> (usize, usize) {
        self.manager.on_tick(self.start + Duration::from_millis(ms));
        let actions = std::mem::take(&mut self.manager.actions);
        let ready = actions.iter().filter(|action| matches!(action, Action::Report(Event::PeerReady(_)))).count();
        (ready, actions.iter().filter(|action| matches!(action, Action::Disconnect(_))).count())
    }
}

#[test]
fn a_peer_is_ready_once_when_identified_and_subscribed_to_every_topic_n_10() {
    let mut fixture = Fixture::new();
    fixture.subscribe();
    assert_eq!(fixture.tick(0), (0, 0));
    fixture.identify("agent", &[]);
    assert_eq!([fixture.tick(0), fixture.tick(0)], [(1, 0), (0, 0)]);
}

#[test]
fn a_peer_without_gossip_is_ready_after_a_while_n_10() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.tick(SUBSCRIBE_TIMEOUT_MS), (0, 0), "it has not said who it is");
    fixture.identify("agent", &[]);
    let ticks = [0, SUBSCRIBE_TIMEOUT_MS, MUTE_TIMEOUT_MS + IDENTIFY_TIMEOUT_MS].map(|ms| fixture.tick(ms));
    assert_eq!(ticks, [(0, 0), (1, 0), (0, 0)]);
}

#[test]
fn the_name_of_a_peer_is_cleaned_and_cut_off() {
    let mut fixture = Fixture::new();
    fixture.identify(&format!("bad\nname{}", "x".repeat(1_000)), &[]);
    let agent = fixture.manager.config.peers.load()[0].agent.clone();
    assert!(agent.chars().count() == AGENT_CHARS_MAX && agent.starts_with("badname"), "{agent}");
}

#[test]
fn a_peer_that_does_not_say_who_it_is_is_disconnected_after_a_while() {
    let mut fixture = Fixture::new();
    assert_eq!([fixture.tick(0), fixture.tick(IDENTIFY_TIMEOUT_MS)], [(0, 0), (0, 1)]);
}

#[test]
fn a_peer_that_offers_gossip_is_expected_to_subscribe_n_38() {
    let mut fixture = Fixture::new();
    fixture.identify("agent", &[LINK_STATE]);
    assert_eq!([fixture.tick(0).1, fixture.tick(MUTE_TIMEOUT_MS).1], [0, 1]);
    fixture.subscribe();
    assert_eq!(fixture.tick(MUTE_TIMEOUT_MS).1, 0);
}

/// Regression test: `getpeerinfo` named a relay that was no longer in use.
#[test]
fn a_relayed_peer_has_the_address_of_a_circuit_that_is_open_n_39() {
    let circuit = |relay: usize| format!("/ip4/192.0.2.{relay}/tcp/1/p2p-circuit").parse::<Multiaddr>().unwrap();
    let endpoint = |relay| ConnectedPoint::Listener { local_addr: circuit(relay), send_back_addr: Multiaddr::empty() };
    let mut peer = Peer::new(&endpoint(1), Role::Validator, 0, Instant::now());
    for relay in [1, 2] {
        peer.add_link(ConnectionId::new_unchecked(relay), &endpoint(relay), Instant::now());
    }
    assert_eq!(peer.address, circuit(1));
    peer.remove_link(ConnectionId::new_unchecked(1));
    assert_eq!(peer.address, circuit(2));
}

#[test]
fn a_peer_has_few_connections_and_none_is_made_while_networking_is_disabled_n_19() {
    let Fixture { mut manager, id, start, .. } = Fixture::new();
    assert!(!manager.has_room_for(&PeerId::random()));
    manager.set_active(true, start);
    let endpoint = ConnectedPoint::Listener { local_addr: Multiaddr::empty(), send_back_addr: Multiaddr::empty() };
    for link in 2..=crate::bounds::CONNECTIONS_PER_PEER_MAX {
        assert!(manager.has_room_for(&id));
        manager.on_connected(id, ConnectionId::new_unchecked(link), &endpoint, start);
    }
    assert!(!manager.has_room_for(&id) && manager.has_room_for(&PeerId::random()));
}
