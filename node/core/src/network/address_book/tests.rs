use super::backoff::pause;
use super::*;
use crate::bounds::{REDIAL_FIRST_MS, REDIAL_MAX_MS};
use std::time::Duration;

fn bootstrap(peer: PeerId) -> Vec<Multiaddr> {
    vec![format!("/ip4/127.0.0.1/tcp/4000/p2p/{peer}").parse().unwrap()]
}

fn later(now: Instant, ms: u64) -> Instant {
    now + Duration::from_millis(ms)
}

#[test]
fn bootstrap_peers_are_dialled_at_once_and_one_dial_has_all_their_addresses() {
    let (peer, now) = (PeerId::random(), Instant::now());
    let mut addresses = bootstrap(peer);
    addresses.push(format!("/ip4/127.0.0.1/udp/4000/quic-v1/p2p/{peer}").parse().unwrap());
    let mut book = AddressBook::new(&addresses, PeerId::random(), now);
    let dials = book.due(now, |_| false);
    assert_eq!(dials.len(), 1);
    assert_eq!(dials[0].addresses.len(), 2);
    assert!(book.due(now, |_| false).is_empty(), "a dial on the way is not repeated");
}

#[test]
fn a_node_does_not_dial_itself() {
    let (own, now) = (PeerId::random(), Instant::now());
    assert!(AddressBook::new(&bootstrap(own), own, now).due(now, |_| false).is_empty());
}

#[test]
fn a_lost_peer_is_dialled_again_within_a_fraction_of_a_second() {
    let (peer, now) = (PeerId::random(), Instant::now());
    let mut book = AddressBook::new(&[], PeerId::random(), now);
    book.connected(peer, vec!["/ip4/127.0.0.1/tcp/4000".parse().unwrap()]);
    assert!(book.due(later(now, 60_000), |_| false).is_empty());
    book.lost(peer, now, 1.0);
    assert_eq!(book.due(later(now, 200), |_| false).len(), 1);
}

#[test]
fn a_node_that_takes_part_again_may_dial_everybody_it_knew_at_once() {
    let (peer, other, now) = (PeerId::random(), PeerId::random(), Instant::now());
    let mut book = AddressBook::new(&bootstrap(peer), PeerId::random(), now);
    book.connected(other, vec!["/ip4/127.0.0.1/tcp/4001".parse().unwrap()]);
    book.due(now, |_| false);
    book.failed(&Target::Peer(peer), false, now, 0.5);
    book.refused(other, false, now, 0.5);
    assert!(book.due(now, |_| false).is_empty());
    book.awake(now);
    assert_eq!(book.due(now, |_| false).len(), 1);
    assert!(book.is_backoff_over(&other, false, now));
    assert!(book.due(later(now, 60_000), |_| false).is_empty(), "once");
}

#[test]
fn pauses_grow_up_to_a_limit() {
    assert_eq!(pause(0, 0.5), Duration::from_millis(REDIAL_FIRST_MS));
    assert_eq!(pause(3, 0.5), Duration::from_millis(8 * REDIAL_FIRST_MS));
    assert_eq!(pause(u32::MAX, 0.5), Duration::from_millis(REDIAL_MAX_MS));
    assert!(pause(3, 0.0) < pause(3, 1.0));
}

#[test]
fn a_bootstrap_peer_is_never_given_up_and_another_one_is() {
    let (peer, other, mut now) = (PeerId::random(), PeerId::random(), Instant::now());
    let mut book = AddressBook::new(&bootstrap(peer), PeerId::random(), now);
    book.connected(other, vec!["/ip4/127.0.0.1/tcp/4001".parse().unwrap()]);
    book.lost(other, now, 0.0);
    let mut dialled = Vec::new();
    for _ in 0..(REDIALS_MAX + 5) {
        now = later(now, 2 * REDIAL_MAX_MS);
        dialled = book.due(now, |_| false);
        for dial in &dialled {
            book.failed(&dial.target, false, now, 0.5);
        }
    }
    assert_eq!(dialled.into_iter().map(|dial| dial.target).collect::<Vec<_>>(), vec![Target::Peer(peer)]);
}

#[test]
fn what_a_peer_tells_replaces_what_it_told_before_but_not_what_the_operator_gave() {
    let (peer, now) = (PeerId::random(), Instant::now());
    let mut book = AddressBook::new(&bootstrap(peer), PeerId::random(), now);
    for port in 5_000..5_020 {
        book.connected(peer, vec![format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap()]);
    }
    book.connected(peer, Vec::new());
    book.lost(peer, now, 0.0);
    let dials = book.due(later(now, 1_000), |_| false);
    let expected = ["/ip4/127.0.0.1/tcp/4000", "/ip4/127.0.0.1/tcp/5019"].map(|text| text.parse().unwrap());
    assert_eq!(dials[0].addresses, expected);
}

/// Regression test: the name stood for a seed of another network until the node's restart.
#[test]
fn a_name_is_looked_up_anew_with_a_growing_pause_when_its_peer_fails_n_18() {
    let address: Multiaddr = "/dnsaddr/seeds.test".parse().unwrap();
    let name = Target::Address(address.clone());
    let mut now = Instant::now();
    let mut book = AddressBook::new(std::slice::from_ref(&address), PeerId::random(), now);
    for failures in 1..=REDIALS_MAX + 5 {
        assert_eq!(book.due(now, |_| false), [Dial { target: name.clone(), addresses: vec![address.clone()] }]);
        let stale = PeerId::random();
        book.resolved(&address, stale);
        book.explain(&Target::Peer(stale), &address, "another network");
        book.failed(&Target::Peer(stale), true, now, 0.5);
        assert_eq!(book.bootstrap(|_| false)[0].error.as_deref(), Some("another network"));
        now += pause(failures, 0.5);
        assert_eq!(book.next(), Some(now));
    }
}

#[test]
fn whoever_answers_at_a_bootstrap_address_becomes_a_bootstrap_peer() {
    let (peer, now) = (PeerId::random(), Instant::now());
    let address: Multiaddr = "/ip4/127.0.0.1/tcp/4000".parse().unwrap();
    let mut book = AddressBook::new(std::slice::from_ref(&address), PeerId::random(), now);
    assert_eq!(book.due(now, |_| false)[0].target, Target::Address(address.clone()));
    book.resolved(&address, peer);
    assert!(book.is_bootstrap(&peer));
    book.lost(peer, now, 0.0);
    assert_eq!(book.due(later(now, 1_000), |_| false)[0].target, Target::Peer(peer));
}

/// Regression test: a validator dialled every second had the same error logged every second.
#[test]
fn a_lasting_reason_is_reported_once_also_for_a_peer_that_is_wanted() {
    let (peer, now) = (PeerId::random(), Instant::now());
    let addresses = bootstrap(peer);
    let (plain, _) = split_peer(addresses[0].clone());
    let mut book = AddressBook::new(&addresses, PeerId::random(), now);
    let mut reports = Vec::new();
    for attempt in 0..REPORTED_FAILURES + 3 {
        book.wanted(peer, vec![plain.clone()], now);
        if book.explain(&Target::Peer(peer), &plain, "refused") {
            reports.push(attempt);
        }
        book.failed(&Target::Peer(peer), false, now, 0.5);
    }
    assert_eq!(reports, [REPORTED_FAILURES]);
    assert_eq!(book.bootstrap(|_| false)[0].error.as_deref(), Some("refused"));
    assert!(book.explain(&Target::Peer(peer), &plain, "timeout"), "another reason");
}

#[test]
fn peers_that_are_connected_or_blocked_are_not_dialled() {
    let (peer, now) = (PeerId::random(), Instant::now());
    let mut book = AddressBook::new(&bootstrap(peer), PeerId::random(), now);
    assert!(book.due(now, |each| *each == peer).is_empty());
}

/// Regression test: a node whose link came up late had forgotten all saved peers by then.
#[test]
fn a_node_without_peers_forgets_none_n_18() {
    let (peer, now) = (PeerId::random(), Instant::now());
    let mut book = AddressBook::new(&[], PeerId::random(), now);
    book.wanted(peer, vec!["/ip4/127.0.0.1/tcp/4000".parse().unwrap()], now);
    (0..10 * REDIALS_MAX).for_each(|_| book.failed(&Target::Peer(peer), true, now, 0.5));
    assert_eq!(book.due(later(now, REDIAL_MAX_MS), |_| false).len(), 1);
}

/// Regression test: followers dialled former validators for ever.
#[test]
fn a_dead_validator_is_kept_only_while_an_announcement_names_it_n_18() {
    let ([present, former], now) = ([(); 2].map(|()| PeerId::random()), Instant::now());
    let mut book = AddressBook::new(&[], PeerId::random(), now);
    for peer in [present, former] {
        book.announced(peer, vec!["/ip4/127.0.0.1/tcp/4000".parse().unwrap()], 7, true);
    }
    book.keep_announced(&[present].into());
    for peer in [present, former] {
        (0..REDIALS_MAX).for_each(|_| book.failed(&Target::Peer(peer), false, now, 0.5));
    }
    assert_eq!(book.candidates().map(|candidate| candidate.peer).collect::<Vec<_>>(), [present]);
}

/// Regression test: after a new address or a kill, the log blamed a copied key.
#[test]
fn only_a_peer_that_stays_mute_after_its_old_connection_has_ended_counts_n_38() {
    let (peer, now) = (PeerId::random(), Instant::now());
    let mut book = AddressBook::new(&bootstrap(peer), PeerId::random(), now);
    (1..MUTE_CONNECTIONS_MIN).for_each(|_| book.note_gossip(&peer, false));
    assert_eq!(book.always_mute(), 0);
    book.note_gossip(&peer, false);
    assert_eq!(book.always_mute(), 1);
    book.note_gossip(&peer, true);
    assert_eq!(book.always_mute(), 0);
}

/// Regression test: on a link that drops large TCP packets, every new connection was TCP again.
#[test]
fn the_transport_of_a_stalled_connection_is_avoided_until_a_dial_fails_n_18() {
    let (peer, now) = (PeerId::random(), Instant::now());
    let [tcp, quic]: [Multiaddr; 2] =
        ["/ip4/192.0.2.1/tcp/1", "/ip4/192.0.2.1/udp/1/quic-v1"].map(|text| text.parse().unwrap());
    let both = vec![tcp.clone(), quic.clone()];
    let mut book = AddressBook::new(&[], PeerId::random(), now);
    book.connected(peer, vec![tcp.clone()]);
    book.stalled(peer, tcp.clone());
    assert_eq!(book.addresses(peer), [tcp], "there is no other");
    book.connected(peer, both.clone());
    assert_eq!((book.addresses(peer), book.hearsay(peer, both.clone())), (vec![quic.clone()], vec![quic]));
    book.failed(&Target::Peer(peer), false, now, 0.5);
    assert_eq!(book.addresses(peer), both);
}
