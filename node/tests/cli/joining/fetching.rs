//! `timed init --bootstrap`, with real nodes and with peers that misbehave (N-44).

use super::stranger::{PIECE_BYTES, PROTOCOL, Reply, Stranger, description, framed, piece};
use crate::remedies::site::{LONG, START, Site, time};
use libp2p::PeerId;
use std::time::Duration;
use timecoin_core::config::{GenesisFile, read_genesis};
use timecoin_harness::{NetworkDirectory, Node, Port};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::PublicKey;
use timecoin_testkit::{bond, coin, devnet};

const INIT: &str = "timed init --dir my-node --bootstrap";

fn network(name: &str) -> Genesis {
    devnet(name, LONG, [1, 2, 3].map(|byte| bond(PublicKey([byte; 32]), time(1_000))))
}

/// Returns a network whose description takes several pieces.
fn large(founder: PublicKey) -> Genesis {
    let coins = std::iter::repeat_n(coin(&founder, time(1)), 8_000);
    devnet("large", LONG, coins.chain([bond(founder, time(1_000))]))
}

fn describing(genesis: &Genesis) -> Stranger {
    Stranger::sending(description(genesis, &[]))
}

/// Asserts that `init` fails without creating a file.
fn refused(arguments: &str, code: i32, parts: &[&str]) -> String {
    let mut site = Site::of(&[]);
    let said = site.refused(&format!("{INIT} {arguments}"), code, parts);
    assert_eq!(site.output("ls -A"), "passphrase");
    said
}

#[test]
fn a_node_follows_the_network_of_its_bootstrap_peer_n_44() {
    let mut site = Site::of(&["founder", "container"]);
    site.launch(&["founder"], large(site.key("founder")));
    let hash = read_genesis(&site.path("genesis.toml")).unwrap().hash();
    let closed = Port::reserve();
    let [public, hidden, private] = [(); 3].map(|()| format!("{}/p2p/{}", closed.listen(), PeerId::random()));
    let listed = format!("bootstrap = ['{public}', '{hidden}']\ncheckpoints = ['0:{hash}:0']");
    site.run(&format!("echo \"{listed}\" | cat - genesis.toml > founder/genesis.toml"));
    site.start_with("founder", &format!("--set network.reserved={hidden} --bootstrap {private}"));
    let address = site.address("founder").to_owned();

    let said = site.output(&format!("{INIT} {address}"));
    let trusted = format!("You have trusted {}", address.rsplit('/').next().unwrap());
    assert!(["large (devnet)", &hash.to_string(), &trusted].iter().all(|part| said.contains(part)), "{said}");
    let file = GenesisFile::read(&site.path("my-node/genesis.toml")).unwrap();
    assert_eq!(file.bootstrap, [address.parse().unwrap(), public.parse().unwrap()]);
    assert_eq!(file.checkpoints, []);
    site.works("my-node");

    site.refused("timed --config container/config.toml", 2, &["--fetch-genesis --bootstrap"]);
    site.start_with("container", "--fetch-genesis");
    site.await_blocks("container");
    ["container", "founder"].into_iter().for_each(|node| site.stop(node));
    site.start_with("container", &format!("--fetch-genesis --genesis-hash {hash}"));
    assert!(site.output(&format!("{INIT} {address} --genesis-hash {hash}")).ends_with("nothing was changed"));
    site.refused(&format!("{START} --genesis-hash {}", "0".repeat(64)), 2, &["but --genesis-hash is"]);
    let other = describing(&network("other"));
    site.refused(&format!("{INIT} {}", other.address), 2, &["a different network"]);
}

#[test]
fn a_transfer_goes_on_after_each_hangup_and_beside_a_dead_peer() {
    let genesis = large(PublicKey([1; 32]));
    let whole = description(&genesis, &[]);
    let mut seen = std::collections::HashSet::new();
    let full = Stranger::start(
        PROTOCOL,
        move |offset| if seen.insert(offset) { Reply::HangUp } else { piece(&whole, offset) },
    );
    let (mut site, closed) = (Site::of(&[]), Port::reserve());
    site.run(&format!("{INIT} {}/p2p/{},{}", closed.listen(), PeerId::random(), full.address));
    assert!(site.ran.err.contains("cannot connect"), "{}", site.ran.err);
    assert_eq!(read_genesis(&site.path("my-node/genesis.toml")).unwrap(), genesis);
}

/// A paused node refuses at the same point as one that is at a limit of its handshakes.
#[test]
fn a_refused_newcomer_says_that_it_tries_again_and_gets_in_n_44() {
    for listen in ["/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/udp/0/quic-v1"] {
        let network = NetworkDirectory::new(1);
        let flags = ["--set=rpc.cookie_file=", "--set=rpc.unsafe_methods=true", "--listen", listen];
        let seed = Node::start(network.timed("node-1").args(flags));
        let switch = format!("time-cli --rpc {} rpc setnetworkactive", seed.rpc());
        Site::of(&[]).run(&format!(
            "{switch} false; {INIT} {} 2> said &
             until grep -s 'may be full.*trying again for a minute' said; do kill -0 $! || exec cat said /; sleep 0.1; done
             {switch} true; wait $!; test -f my-node/genesis.toml",
            seed.address()
        ));
    }
}

#[test]
fn a_peer_that_always_hangs_up_or_ends_no_handshake_is_given_up_after_a_minute_n_44() {
    let full = Stranger::start(PROTOCOL, |_| Reply::HangUp);
    let overloaded = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = overloaded.local_addr().unwrap().port();
    std::thread::scope(|scope| {
        for address in [full.address.clone(), format!("{}@127.0.0.1:{port}", PeerId::random())] {
            scope.spawn(move || refused(&address, 5, &["trying again for a minute", "nothing was written"]));
        }
    });
}

#[test]
fn a_mainnet_needs_its_hash_and_without_one_peers_must_agree() {
    let genesis = Genesis { network: NetworkKind::Mainnet, ..network("real") };
    let hash = genesis.hash().to_string();
    let (right, wrong) = (describing(&genesis), describing(&network("fake")));
    assert!(!refused(&right.address, 2, &["is a mainnet", "--genesis-hash"]).contains(&hash));
    refused(&format!("{} --genesis-hash {hash}", wrong.address), 2, &["the devnet fake", "but --genesis-hash is"]);
    refused(&format!("{},{}", right.address, wrong.address), 2, &["disagree", "fake", "real", "add --genesis-hash"]);
    refused(&format!("{} --genesis {hash}", right.address), 2, &["pass a hash with --genesis-hash"]);
    refused(&format!("{} --genesis-hash ''", right.address), 2, &["64 hexadecimal digits"]);
    let said = Site::of(&[]).output(&format!("{INIT} {} --genesis-hash ' {} '", right.address, hash.to_uppercase()));
    assert!(said.contains("pinned hash") && said.contains("network.checkpoints"), "{said}");
}

/// Regression test: it was refused, with the advice to ask for the hash.
#[test]
fn with_a_pin_one_matching_peer_is_enough_n_44() {
    let genesis = network("Bob's shop (test)");
    let (new, old) = (describing(&genesis), describing(&network("before the reset")));
    for peers in [[&old, &new], [&new, &old]] {
        let mut site = Site::of(&[]);
        site.run(&format!("{INIT} {},{} --genesis-hash {}", peers[0].address, peers[1].address, genesis.hash()));
        assert!(site.ran.err.contains("before the reset") && site.ran.err.contains("left out"), "{}", site.ran.err);
        let file = GenesisFile::read(&site.path("my-node/genesis.toml")).unwrap();
        assert_eq!((&file.genesis, file.bootstrap), (&genesis, vec![new.address.parse().unwrap()]));
    }
}

#[test]
fn a_wrong_endless_or_missing_description_is_named() {
    let always = |bytes: Vec<u8>| Stranger::start(PROTOCOL, move |_| Reply::After(Duration::ZERO, bytes.clone()));
    let cases = [
        (Stranger::start("/other", |_| Reply::HangUp), 2, "earlier release"),
        (Stranger::sending(b"<html>".to_vec()), 2, "description is malformed"),
        (Stranger::sending(Vec::new()), 2, "description is malformed"),
        (describing(&Genesis { outputs: Vec::new(), ..network("empty") }), 2, "its network is invalid"),
        (describing(&network("\x1b[2Jmainnet")), 2, "unusual characters"),
        (describing(&network("\u{202e}tenniam")), 2, "unusual characters"),
        (always(framed(usize::MAX, &[0; PIECE_BYTES])), 2, "above the limit of 4 MiB"),
        (always(vec![0xff; 1 << 20]), 2, "answer is malformed"),
        (always(framed(100, &[])), 2, "answer is malformed"),
        (Stranger::start(PROTOCOL, |_| Reply::After(Duration::from_secs(3_600), Vec::new())), 5, "silent"),
    ];
    for (stranger, code, reason) in &cases {
        assert!(!refused(&stranger.address, *code, &[reason, "--genesis"]).contains('\x1b'));
    }
    let place = cases[0].0.address.rsplit_once('/').unwrap().0;
    refused(&format!("{place}/{}", PeerId::random()), 5, &["the node there has the peer id"]);
    refused("''", 2, &["--bootstrap names 0"]);
}

#[test]
fn a_description_that_trickles_is_given_up() {
    // The line carries two pieces a second, however many are requested.
    let mut line_free = std::time::Instant::now();
    let slow = Stranger::start(PROTOCOL, move |_| {
        let now = std::time::Instant::now();
        line_free = line_free.max(now) + Duration::from_millis(500);
        Reply::After(line_free - now, framed(4 << 20, &[0; PIECE_BYTES]))
    });
    refused(&slow.address, 2, &["did not arrive within 20 s"]);
}

/// No node is started, so none of these addresses is dialled.
#[test]
fn only_plain_text_and_believable_addresses_reach_the_files() {
    let at = |host: &str| ("bootstrap", format!("{host}/tcp/1/p2p/{}", PeerId::random()));
    let hosts = [
        "/ip4/10.0.0.1",
        "/dns/10.0.0.1",
        "/ip6/::ffff:10.0.0.1",
        "/ip4/0.0.0.0",
        "/dns/a'\"$(id).invalid",
        "/dns/a\nb",
    ];
    let mut texts = hosts.map(at).to_vec();
    texts.extend([("faucet", "http://faucet.invalid/$(id)".to_owned()), ("later", "unknown".to_owned())]);
    texts.extend((0..100).map(|_| at("/dns4/seed.invalid")));
    let stranger = Stranger::sending(description(&network("plain"), &texts));
    let mut site = Site::of(&[]);
    site.run(&format!("{INIT} {}; ! grep faucet my-node/genesis.toml", stranger.address));
    let kept = GenesisFile::read(&site.path("my-node/genesis.toml")).unwrap().bootstrap;
    assert_eq!(kept.len(), 17);
    assert!(kept[1..].iter().all(|address| address.to_string().starts_with("/dns4/seed.invalid/")), "{kept:?}");
}
