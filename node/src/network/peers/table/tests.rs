use super::*;

fn inbound() -> ConnectedPoint {
    let address: Multiaddr = "/ip4/10.0.0.1/tcp/1".parse().unwrap();
    ConnectedPoint::Listener { local_addr: address.clone(), send_back_addr: address }
}

#[test]
fn a_peer_is_ready_once_when_identified_and_subscribed_to_every_topic() {
    // A peer must identify itself to become ready (N-10).
    let (mut peers, peer, now) = (Peers::default(), PeerId::random(), Instant::now());
    peers.identified(&peer, "too early", false);
    peers.connected(peer, ConnectionId::new_unchecked(1), &inbound(), now);
    for _ in Topic::ALL {
        assert!(!peers.becomes_ready(&peer));
        peers.subscribed(&peer);
    }
    assert!(!peers.becomes_ready(&peer));
    peers.identified(&peer, "now", false);
    assert!(peers.becomes_ready(&peer));
    assert!(!peers.becomes_ready(&peer));
}

#[test]
fn a_peer_without_gossip_is_ready_after_a_while() {
    // A peer must identify itself to become ready (N-10).
    let (mut peers, peer, now) = (Peers::default(), PeerId::random(), Instant::now());
    peers.connected(peer, ConnectionId::new_unchecked(1), &inbound(), now);
    let later = now + Duration::from_millis(SUBSCRIBE_TIMEOUT_MS + 1);
    assert!(peers.ready_without_gossip(later).is_empty(), "it has not said who it is");
    peers.identified(&peer, "agent", false);
    assert!(peers.ready_without_gossip(now).is_empty());
    assert_eq!(peers.ready_without_gossip(later), vec![peer]);
    assert!(peers.ready_without_gossip(later).is_empty());
}

#[test]
fn the_name_of_a_peer_is_cleaned_and_cut_off() {
    let (mut peers, peer) = (Peers::default(), PeerId::random());
    peers.connected(peer, ConnectionId::new_unchecked(1), &inbound(), Instant::now());
    peers.identified(&peer, &format!("bad\nname{}", "x".repeat(1_000)), false);
    let infos = peers.snapshot(false, |_| 7);
    assert_eq!((infos[0].agent.chars().count(), infos[0].penalty), (AGENT_CHARS_MAX, 7));
    assert!(infos[0].agent.starts_with("badname"));
}

#[test]
fn a_peer_that_does_not_say_who_it_is_is_silent_after_a_while() {
    let (mut peers, peer, now) = (Peers::default(), PeerId::random(), Instant::now());
    peers.connected(peer, ConnectionId::new_unchecked(1), &inbound(), now);
    assert!(peers.silent(now).is_empty());
    assert_eq!(peers.silent(now + Duration::from_millis(IDENTIFY_TIMEOUT_MS + 1)), vec![peer]);
}

#[test]
fn only_a_peer_that_offers_gossip_is_expected_to_subscribe_n_38() {
    let (mut peers, now) = (Peers::default(), Instant::now());
    let [node, _] = [true, false].map(|has_gossip| {
        let peer = PeerId::random();
        peers.connected(peer, ConnectionId::new_unchecked(1), &inbound(), now);
        peers.identified(&peer, "agent", has_gossip);
        peer
    });
    let later = now + Duration::from_millis(MUTE_TIMEOUT_MS + 1);
    assert_eq!((peers.mute(now), peers.mute(later)), (vec![], vec![(node, false)]));
    Topic::ALL.iter().for_each(|_| peers.subscribed(&node));
    assert_eq!(peers.mute(later), []);
}

/// Regression test: `getpeerinfo` named a relay that was no longer in use.
#[test]
fn a_relayed_peer_has_the_address_of_a_circuit_that_is_open_n_39() {
    let (mut peers, peer, now) = (Peers::default(), PeerId::random(), Instant::now());
    let circuit = |relay: usize| format!("/ip4/192.0.2.{relay}/tcp/1/p2p-circuit").parse::<Multiaddr>().unwrap();
    for relay in [1, 2] {
        let endpoint = ConnectedPoint::Listener { local_addr: circuit(relay), send_back_addr: Multiaddr::empty() };
        peers.connected(peer, ConnectionId::new_unchecked(relay), &endpoint, now);
    }
    assert_eq!(peers.peer(&peer).unwrap().address, circuit(1));
    peers.closed(&peer, ConnectionId::new_unchecked(1));
    assert_eq!(peers.peer(&peer).unwrap().address, circuit(2));
}
