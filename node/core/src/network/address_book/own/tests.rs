use super::*;
use libp2p::multiaddr::Protocol;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

fn parse(texts: &[&str]) -> Vec<Multiaddr> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

fn at(ip: &str) -> Multiaddr {
    Multiaddr::from(ip.parse::<IpAddr>().unwrap()).with(Protocol::Tcp(24_100))
}

fn all_at(ips: &[&str]) -> Vec<Multiaddr> {
    ips.iter().copied().map(at).collect()
}

fn listening_at(ips: &[&str]) -> LocalAddresses {
    let mut own = LocalAddresses::default();
    ips.iter().for_each(|ip| own.listen(at(ip)));
    own
}

fn seen(own: &mut LocalAddresses, from: &str, observed: &str) -> PeerId {
    let peer = PeerId::random();
    own.observe(peer, &at(from), &at(observed));
    peer
}

fn hearsay(own: &LocalAddresses, ips: &[&str]) -> Vec<Multiaddr> {
    own.believed(PeerId::random(), all_at(ips), None)
}

#[test]
fn only_addresses_that_can_be_dialled_are_kept() {
    let good = parse(&["/ip4/10.0.0.7/tcp/4001", "/ip6/2001:db8::1/udp/4001/quic-v1", "/dns4/node.example/tcp/1"]);
    let bad = parse(&[
        "/ip4/0.0.0.0/tcp/1",
        "/ip4/10.0.0.7/tcp/0",
        "/ip4/10.0.0.7/udp/9",
        "/ip4/10.0.0.7/tcp/1/ws",
        "/ip4/127.0.0.1/tcp/4001",
        "/unix/socket",
    ]);
    let claimed = bad.into_iter().chain(good.clone()).collect();
    assert_eq!(LocalAddresses::default().believed(PeerId::random(), claimed, Some(&at("10.0.0.7"))), good);
}

#[test]
fn loopback_is_kept_from_a_peer_on_this_machine() {
    let claimed = parse(&["/ip4/127.0.0.1/tcp/4001"]);
    assert_eq!(LocalAddresses::default().believed(PeerId::random(), claimed.clone(), Some(&at("127.0.0.1"))), claimed);
}

#[test]
fn addresses_of_another_peer_and_repetitions_are_dropped() {
    let (peer, plain) = (PeerId::random(), at("10.0.0.7"));
    let own = plain.clone().with(Protocol::P2p(peer));
    let foreign = at("10.0.0.8").with(Protocol::P2p(PeerId::random()));
    assert_eq!(LocalAddresses::default().believed(peer, vec![own, foreign, plain.clone()], None), [plain]);
}

#[test]
fn a_long_list_is_cut_off() {
    let claimed = (1..100_u16).map(|port| format!("/ip4/10.0.0.7/tcp/{port}").parse().unwrap()).collect();
    assert_eq!(LocalAddresses::default().believed(PeerId::random(), claimed, None).len(), ADDRESSES_PER_PEER_MAX);
}

/// Regression test: servers dialled the private addresses of their peers, which providers take for a scan.
#[test]
fn private_addresses_count_only_in_the_ranges_of_peers_and_of_the_configuration_n_18() {
    let claimed = ["10.1.1.1", "172.18.0.1", "192.168.0.9", "198.18.9.2"];
    let mut own = listening_at(&["198.18.1.2", "172.17.0.1"]);
    assert_eq!(hearsay(&own, &claimed), all_at(&["198.18.9.2"]));
    seen(&mut own, "198.18.9.2", "172.17.0.1");
    seen(&mut own, "172.17.0.1", "198.18.1.2");
    assert_eq!(hearsay(&own, &claimed), all_at(&["198.18.9.2"]), "neither a liar nor a gateway is a neighbour");
    seen(&mut own, "172.17.0.5", "172.17.0.1");
    assert_eq!(hearsay(&own, &claimed), all_at(&["172.18.0.1", "198.18.9.2"]));

    let configured = LocalAddresses::new(&[], &all_at(&["198.18.2.2", "10.0.0.1"]));
    assert_eq!(hearsay(&configured, &claimed), all_at(&["10.1.1.1", "198.18.9.2"]));
    assert_eq!(hearsay(&listening_at(&["10.0.0.2"]), &claimed), all_at(&claimed), "a closed network");
}

#[test]
fn nodes_behind_one_nat_find_each_other_and_not_themselves_n_18() {
    let mut own = listening_at(&["10.0.0.2", "172.17.0.1"]);
    seen(&mut own, "198.18.9.2", "198.18.1.2");
    assert_eq!(hearsay(&own, &["198.18.1.2", "10.0.0.3", "172.17.0.1"]), all_at(&["10.0.0.3"]));
    assert_eq!(hearsay(&own, &["198.18.2.2", "10.0.0.3"]), all_at(&["198.18.2.2"]));
}

#[test]
fn a_node_behind_nat_announces_the_address_that_most_subnets_report_n_34() {
    let mut own = listening_at(&["127.0.0.1", "10.0.0.2"]);
    let first = seen(&mut own, "198.18.8.2", "198.18.1.2");
    assert_eq!(own.announced(), all_at(&["198.18.1.2", "10.0.0.2"]));
    let second = seen(&mut own, "198.18.9.2", "198.18.1.2");
    (0..20).for_each(|host| _ = seen(&mut own, &format!("198.18.66.{host}"), "198.18.66.66"));
    assert_eq!(own.announced(), all_at(&["198.18.1.2", "10.0.0.2"]), "a subnet has one vote");
    own.forget_report(&first);
    assert_eq!(own.announced(), all_at(&["10.0.0.2"]));
    own.forget_report(&second);
    seen(&mut own, "198.18.8.2", "198.18.1.10");
    seen(&mut own, "198.18.9.2", "198.18.1.10");
    assert_eq!(own.announced(), all_at(&["198.18.1.10", "10.0.0.2"]));
}

/// Regression test: a node announced four lost addresses, and not its new one.
#[test]
fn a_server_announces_its_present_addresses_and_not_its_bridges_n_34() {
    let mut own = listening_at(&["127.0.0.1", "172.17.0.1", "198.18.1.2"]);
    own.listen(at("198.18.1.3"));
    own.expire(&at("198.18.1.2"));
    assert_eq!(own.announced(), all_at(&["198.18.1.3"]));
    assert_eq!(own.identified(), all_at(&["198.18.1.3", "127.0.0.1"]));
}

#[test]
fn loopback_addresses_are_announced_only_for_want_of_others_n_34() {
    let mixed = parse(&["/ip4/127.0.0.1/tcp/1", "/ip4/192.0.2.7/tcp/1", "/dns4/a.example/tcp/1"]);
    assert_eq!(LocalAddresses::new(&mixed, &[]).announced(), mixed[1..]);
    assert_eq!(listening_at(&["127.0.0.1", "::1"]).announced(), all_at(&["127.0.0.1", "::1"]));
}

#[test]
fn external_addresses_replace_all_others_unless_they_cannot_be_dialled_n_34() {
    for (external, announced) in [("192.0.2.7", "192.0.2.7"), ("0.0.0.0", "10.0.0.2")] {
        let mut own = LocalAddresses::new(&[at(external).with(Protocol::P2p(PeerId::random()))], &[]);
        own.listen(at("10.0.0.2"));
        assert_eq!(own.announced(), [at(announced)]);
    }
}

fn any_address() -> impl Strategy<Value = Multiaddr> {
    let starts = ["198.18.1.", "198.18.2.", "10.0.0.", "172.17.0.", "192.168.1.", "127.0.0.", "2001:db8::", "fd00::"];
    (proptest::sample::select(starts.to_vec()), 0..6).prop_map(|(start, host)| at(&format!("{start}{host}")))
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(34), ..ProptestConfig::default() })]

    #[test]
    fn announcements_are_short_and_name_only_present_or_confirmed_addresses(
        changes in vec((any::<bool>(), any_address()), 0..200),
        reports in vec((any_address(), any_address()), 0..20),
    ) {
        let (mut own, mut present) = (LocalAddresses::default(), BTreeSet::new());
        for (is_new, address) in changes {
            if is_new {
                own.listen(address.clone());
                present.insert(address);
            } else {
                own.expire(&address);
                present.remove(&address);
            }
        }
        reports.iter().for_each(|(remote, observed)| own.observe(PeerId::random(), remote, observed));
        let announced = own.announced();
        prop_assert!(announced.len() <= ANNOUNCED_ADDRESSES_MAX && own.identified().len() <= 2 * ANNOUNCED_ADDRESSES_MAX);
        prop_assert_eq!(announced.is_empty(), present.is_empty());
        for address in announced.iter().filter(|address| !present.contains(*address)) {
            prop_assert!(is_public(ip(address).unwrap()) && reports.iter().any(|(_, observed)| observed == address));
        }
        prop_assert_eq!(own.believed(PeerId::random(), announced, None), [], "a node never dials itself");
    }

    #[test]
    fn public_peers_cannot_make_a_server_dial_a_private_address(
        reports in vec((0..=255_u8, any_address()), 0..20),
        mut claimed in vec(any_address(), 0..20),
    ) {
        let mut own = listening_at(&["198.18.200.2"]);
        for (subnet, observed) in &reports {
            own.observe(PeerId::random(), &at(&format!("198.19.{subnet}.2")), observed);
        }
        claimed.extend(reports.into_iter().map(|(_, observed)| observed));
        claimed.push(at("198.18.200.2"));
        let believed = own.believed(PeerId::random(), claimed, Some(&at("198.19.0.2")));
        prop_assert!(believed.iter().filter_map(ip).all(is_public), "{believed:?}");
    }
}

fn through(ip: &str, relay: PeerId) -> Multiaddr {
    at(ip).with(Protocol::P2p(relay)).with(Protocol::P2pCircuit)
}

#[test]
fn circuits_are_announced_only_by_an_unreachable_node_and_never_in_identify_n_39() {
    let mut own = listening_at(&["192.0.2.1"]);
    own.circuits = vec![through("192.0.2.2", PeerId::random())];
    assert_eq!((own.announced(), own.warning()), (all_at(&["192.0.2.1"]), None));
    own.reach = Reach::Unreachable;
    assert_eq!(own.announced(), [own.circuits[0].clone(), at("192.0.2.1")]);
    assert_eq!(own.identified(), all_at(&["192.0.2.1"]));
    assert!(own.warning().unwrap().contains("at /ip4/192.0.2.1/tcp/24100,"));
}

#[test]
fn a_circuit_is_believed_like_the_address_of_its_relay_and_shows_no_public_address_n_39() {
    let mut own = listening_at(&["192.0.2.1"]);
    let claimed = ["10.0.0.1", "192.0.2.1", "0.0.0.0", "192.0.2.2"].map(|ip| through(ip, PeerId::random()));
    assert_eq!(own.believed(PeerId::random(), claimed.to_vec(), None), claimed[3..]);
    own = listening_at(&["10.0.0.2"]);
    own.observe(PeerId::random(), &claimed[3], &claimed[3]);
    assert_eq!(own.announced(), all_at(&["10.0.0.2"]));
}

#[test]
fn the_address_to_share_is_the_public_one_unless_the_node_is_hidden() {
    let mut own = LocalAddresses::new(&[], &all_at(&["10.0.0.2"]));
    ["127.0.0.1", "10.0.0.3", "192.0.2.1"].into_iter().for_each(|ip| own.listen(at(ip)));
    assert_eq!(own.to_share(), all_at(&["192.0.2.1", "10.0.0.3"]));
    own.hide_behind([PeerId::random()].into());
    assert_eq!(own.to_share(), all_at(&["10.0.0.3", "192.0.2.1", "127.0.0.1"]));
}

#[test]
fn a_hidden_node_shows_no_address_and_dials_only_its_sentries_or_through_them_n_41() {
    let sentry = PeerId::random();
    let mut own = listening_at(&["127.0.0.1", "192.0.2.1"]);
    own.hide_behind([sentry].into());
    own.circuits = vec![through("192.0.2.2", sentry)];
    assert_eq!((own.announced(), own.identified()), (own.circuits.clone(), Vec::new()));
    let claimed = vec![at("192.0.2.3"), through("192.0.2.4", PeerId::random()), through("192.0.2.2", sentry)];
    assert_eq!(own.believed(PeerId::random(), claimed, None), own.circuits);
    assert_eq!(own.believed(sentry, all_at(&["192.0.2.2"]), None), all_at(&["192.0.2.2"]));
}
