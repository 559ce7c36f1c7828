use super::*;
use crate::bounds::BANNED_PEERS_MAX;
use crate::network::{Counters, NetworkConfig};
use libp2p::identity::Keypair;
use timecoin_protocol::engine::Offence;
use timecoin_protocol::hash::GenesisHash;

const DAY: Duration = Duration::from_secs(86_400);

/// Returns an address that these tests never dial, since the manager has no I/O.
fn address(port: usize) -> Multiaddr {
    format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap()
}

fn config() -> NetworkConfig {
    NetworkConfig::new(GenesisHash([7; 32]), Keypair::generate_ed25519())
}

fn manager(config: NetworkConfig) -> PeerManager {
    PeerManager::new(&config, Counters::default(), Instant::now())
}

fn misbehave(manager: &mut PeerManager, peer: PeerId, now: Instant) {
    (0..2).for_each(|_| manager.penalize(peer, Offence::InvalidVote, now));
}

#[test]
fn the_operator_lifts_an_automatic_ban_n_17() {
    let (mut manager, peer) = (manager(config()), PeerId::random());
    misbehave(&mut manager, peer, Instant::now());
    assert!(manager.penalties.bans()[0].1.is_automatic);
    assert!(manager.unban_peer(peer).unwrap().is_banned);
    assert!(!manager.is_refused(&peer));
    assert!(manager.actions.iter().any(|action| matches!(action, Action::Unblock(id) if *id == peer)));
}

#[test]
fn automatic_bans_never_displace_the_operators_n_17() {
    let (mut manager, now) = (manager(config()), Instant::now());
    let peer = PeerId::random();
    manager.ban_peer(peer, Duration::from_secs(1), now).unwrap();
    (0..BANNED_PEERS_MAX + 5).for_each(|_| misbehave(&mut manager, PeerId::random(), now));
    assert!(manager.is_refused(&peer));
    assert_eq!(manager.penalties.bans().len(), BANNED_PEERS_MAX);
}

#[test]
fn full_tables_refuse_new_entries_and_accept_known_ones() {
    let (mut manager, now) = (manager(config()), Instant::now());
    let banned: Vec<PeerId> = (0..OPERATOR_BANS_MAX).map(|_| PeerId::random()).collect();
    assert!(banned.iter().all(|peer| manager.ban_peer(*peer, DAY, now).is_ok()));
    assert_eq!(manager.ban_peer(PeerId::random(), DAY, now), Err(PeerError::TooManyBans));
    assert!(manager.ban_peer(banned[0], 2 * DAY, now).unwrap().is_banned);

    let peer = PeerId::random();
    assert!((1..=ADDED_ADDRESSES_MAX).all(|port| manager.add_peer(peer, address(port), now).is_ok()));
    assert_eq!(manager.add_peer(PeerId::random(), address(1), now), Err(PeerError::TooManyAddresses));
    assert!(manager.add_peer(peer, address(1), now).is_ok());
    manager.remove_peer(peer).unwrap();
    assert!(manager.add_peer(PeerId::random(), address(1), now).is_ok());
}

#[test]
fn a_dropped_bootstrap_peer_keeps_only_its_configured_address() {
    let peer = PeerId::random();
    let mut manager = manager(NetworkConfig { bootstrap: vec![address(1).with(Protocol::P2p(peer))], ..config() });
    for port in [1, 2] {
        manager.add_peer(peer, address(port), Instant::now()).unwrap();
    }
    let before = manager.remove_peer(peer).unwrap();
    assert!(before.is_added && before.is_configured);
    assert_eq!(manager.book.addresses(peer), [address(1)]);
}

#[test]
fn a_hidden_node_adds_only_its_reserved_peers_n_41() {
    let sentry = PeerId::random();
    let mut manager = manager(NetworkConfig { is_reserved_only: true, reserved: [sentry].into(), ..config() });
    assert_eq!(manager.add_peer(PeerId::random(), address(1), Instant::now()), Err(PeerError::NotReserved));
    assert!(manager.add_peer(sentry, address(1), Instant::now()).is_ok());
}

#[tokio::test]
async fn an_order_without_an_answer_fails_and_has_no_later_effect() {
    let (control, peer) = (PeerControl::default(), PeerId::random());
    assert_eq!(control.ban(peer, DAY).await, Err(PeerError::NoNetwork));
    let mut orders = control.open();
    assert_eq!(control.ban(peer, DAY).await, Err(PeerError::Timeout));
    let mut manager = manager(config());
    orders.try_recv().unwrap()(&mut manager, Instant::now());
    assert!(!manager.is_refused(&peer));
    drop(orders);
    assert_eq!(control.ban(peer, DAY).await, Err(PeerError::NoNetwork));
}
