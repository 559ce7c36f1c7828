use super::*;
use crate::cli::failure::launch::DeclarationError;
use std::collections::BTreeSet;
use timecoin_protocol::keys::SecretKey;

const NOW_MS: u64 = 1_800_000_000_000;

fn terms() -> Terms {
    let params = Params { block_interval_ms: 1_000, block_reward_units: 5, unbonding_blocks: 180, epoch_blocks: 60 };
    Terms {
        bond: parse_amount("10000").unwrap(),
        funds: Vec::new(),
        start: Start::default(),
        rules: RuleSet::FIRST,
        params,
    }
}

fn payout(kind: NetworkKind) -> String {
    address_text(&Owner([9; 20]), kind)
}

/// Returns a declaration for the testnet "riverside" by the operator with this number.
fn declared(number: u8) -> Declaration {
    sign(number, "riverside", &payout(NetworkKind::Testnet), &format!("node-{number}.example.org"), number)
}

fn sign(key: u8, network: &str, payout: &str, host: &str, node_key: u8) -> Declaration {
    let peer_id = keypair(&SecretKey::from_seed(&[node_key; 32])).unwrap().public().to_peer_id();
    let node =
        Multiaddr::empty().with(host_part(host).unwrap()).with(Protocol::Tcp(24_100)).with(Protocol::P2p(peer_id));
    Declaration::sign(&SecretKey::from_seed(&[key; 32]), network, payout, &node, NOW_MS + u64::from(key))
}

/// Writes declarations into files named by their position, and builds the network.
fn build(declarations: &[Declaration], terms: &Terms) -> Result<GenesisFile, String> {
    let directory = tempfile::tempdir().unwrap();
    let write = |(number, declaration): (usize, &Declaration)| {
        let path = directory.path().join(format!("{number}.toml"));
        std::fs::write(&path, toml::to_string(declaration).unwrap()).unwrap();
        path
    };
    let paths: Vec<PathBuf> = declarations.iter().enumerate().map(write).collect();
    let prefix = format!("{}/", directory.path().display());
    let built = read(&paths, NOW_MS).and_then(|founders| assemble(founders, terms));
    built.map_err(|problems| problems.to_string().replace(&prefix, ""))
}

#[test]
fn the_order_of_declarations_does_not_change_a_byte() {
    let texts: BTreeSet<String> = [[1, 2, 3, 4], [4, 3, 2, 1], [3, 1, 4, 2]]
        .map(|order| build(&order.map(declared), &terms()).unwrap().to_toml().unwrap())
        .into();
    assert_eq!(texts.len(), 1);
    let file = GenesisFile::from_toml(texts.first().unwrap()).unwrap();
    assert_eq!((file.genesis.time_ms, file.bootstrap.len()), (NOW_MS + 4, 4));
    let state = timecoin_protocol::ledger::genesis_state(&file.genesis).unwrap();
    assert_eq!(state.validators.len(), 4);
}

#[test]
fn funds_are_sorted_and_must_be_for_this_network() {
    let all = [1, 2, 3].map(declared);
    let fund = |byte: u8, kind| (Owner([byte; 20]), kind, Amount(1_000 + u64::from(byte)));
    let with = |funds: Vec<_>| build(&all, &Terms { funds, ..terms() });
    let (first, second) = (fund(1, NetworkKind::Testnet), fund(2, NetworkKind::Testnet));
    assert_eq!(with(vec![first, second]), with(vec![second, first]));
    let error = with(vec![fund(1, NetworkKind::Mainnet)]).unwrap_err();
    assert_eq!(error, "--fund: this address is for Mainnet, this network is Testnet");
}

#[test]
fn a_declaration_that_was_changed_is_refused() {
    let text = toml::to_string(&declared(1)).unwrap();
    for (from, to) in [("riverside", "riverbank"), ("node-1", "node-9"), ("time_ms = 18", "time_ms = 17")] {
        let changed: Declaration = toml::from_str(&text.replace(from, to)).unwrap();
        assert_eq!(changed.check(NOW_MS), Err(DeclarationError::Signature), "{from}");
    }
    let other = payout(NetworkKind::Mainnet);
    let changed: Declaration = toml::from_str(&text.replace(&payout(NetworkKind::Testnet), &other)).unwrap();
    assert_eq!(changed.check(NOW_MS), Err(DeclarationError::Signature));
}

#[test]
fn what_no_node_could_use_is_refused_although_it_is_signed() {
    let testnet = payout(NetworkKind::Testnet);
    let check = |payout: &str, host: &str| sign(1, "riverside", payout, host, 1).check(NOW_MS).unwrap_err().to_string();
    assert!(check(&payout(NetworkKind::Mainnet), "127.0.0.1").contains("is reachable only from its own machine"));
    assert!(check(&testnet, "0.0.0.0").contains("is reachable only from its own machine"));
    assert!(check("ttime1oops", "node.example.org").contains("payout: not a valid address"));
    for kind in [NetworkKind::Devnet, NetworkKind::Testnet] {
        assert!(sign(1, "riverside", &payout(kind), "127.0.0.1", 1).check(NOW_MS).is_ok());
    }
    let early = declared(1).check(NOW_MS - 3_600_000);
    assert_eq!(early, Err(DeclarationError::Future(3_600)));
}

#[test]
fn a_host_is_an_ip_address_or_a_name_without_a_port() {
    for (host, part) in [("192.0.2.1", "/ip4/192.0.2.1"), ("2001:db8::1", "/ip6/2001:db8::1"), ("a-b.c", "/dns/a-b.c")]
    {
        assert_eq!(Multiaddr::empty().with(host_part(host).unwrap()).to_string(), part);
    }
    for host in ["", "a/b", "a:24100", "192.0.2.1:24100", "a b"] {
        assert_eq!(host_part(host), Err(Misuse::Host(host.to_owned())));
    }
}

#[test]
fn every_problem_is_named_with_its_files() {
    let testnet = payout(NetworkKind::Testnet);
    let cases = [
        (sign(1, "riverside", &testnet, "node-9.example.org", 9), "have the same validator key; keep one of them"),
        (sign(4, "riverside", &testnet, "node-9.example.org", 1), "have the same peer id; keep one of them"),
        (sign(4, "hillside", &testnet, "node-4.example.org", 4), "is for network \"hillside\" (Testnet)"),
        (sign(4, "riverside", &payout(NetworkKind::Mainnet), "a.example.org", 4), "\"riverside\" (Mainnet)"),
    ];
    for (odd, expected) in cases {
        let error = build(&[declared(1), declared(2), declared(3), odd], &terms()).unwrap_err();
        assert!(error.contains(expected) && error.contains(".toml"), "{error}");
    }
    let few = build(&[declared(1), declared(2)], &terms()).unwrap_err();
    assert!(few.contains("bonds of 2 validators, a Testnet network needs at least 3"), "{few}");
}

/// Regression test: hidden founders who declared their common sentry were refused.
#[test]
fn founders_may_share_an_address() {
    let shared =
        [1, 2, 3].map(|number| sign(number, "riverside", &payout(NetworkKind::Testnet), "a.example.org", number));
    assert_eq!(build(&shared, &terms()).unwrap().bootstrap.len(), 3);
}

#[test]
fn the_start_time_is_the_genesis_time_unless_it_precedes_a_declaration() {
    let from =
        |start_ms| build(&[1, 2, 3].map(declared), &Terms { start: Start { start_ms: Some(start_ms) }, ..terms() });
    assert_eq!(from(NOW_MS + 7_200_000).unwrap().genesis.time_ms, NOW_MS + 7_200_000);
    assert_eq!(
        from(NOW_MS - 60_000).unwrap_err(),
        "--start Fri, 15 Jan 2027 07:59:00 GMT is in the past: the latest declaration was made at Fri, 15 Jan 2027 \
         08:00:00 GMT"
    );
}

#[test]
fn a_set_that_one_absence_stops_and_short_epochs_are_warned_of_v_8() {
    assert_eq!(warnings(4, &terms().params), [""; 0]);
    let both = warnings(3, &Params { epoch_blocks: 59, ..terms().params });
    assert!(both[0].starts_with("one absent validator stops") && both[1].contains("--epoch-blocks 60"), "{both:?}");
}
