//! `timed init`: the files it creates, and that it never overwrites any.

use crate::timed::{private, timed};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use timecoin_core::config::{GenesisFile, Sources, load, parse};
use timecoin_harness::{Process, command, text};

/// Returns the content of all files in a directory.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(self::files(&path));
        } else {
            files.insert(path.clone(), std::fs::read(path).unwrap());
        }
    }
    files
}

#[test]
fn init_founds_a_network_of_four_separate_nodes() {
    let directory = tempfile::tempdir().unwrap();
    let output = directory.path().join("devnet");
    let arguments = ["--json", "init", "--network", "devnet", "--validators", "4", "--output", text(&output)];
    let founded = timed(&[arguments.as_slice(), &["--base-port", "40000"]].concat());
    assert_eq!(founded.code, 0, "{}", founded.err);
    let told = founded.json();
    assert_eq!(told["addresses"].as_array().unwrap().len(), 10);
    let genesis = std::fs::read(output.join("genesis.toml")).unwrap();
    let peer_id = |number: u16| {
        let config = output.join(format!("node-{number}/config.toml"));
        timed(&["--json", "keys", "--config", text(&config)]).json()["peer_id"].as_str().unwrap().to_owned()
    };
    let bootstrap = |number: u16| format!("/ip4/127.0.0.1/tcp/{}/p2p/{}", 40_000 + 10 * (number - 1), peer_id(number));
    let network = GenesisFile::read(&output.join("genesis.toml")).unwrap();
    let found: Vec<String> = network.bootstrap.iter().map(ToString::to_string).collect();
    assert_eq!(found, [1, 2, 3, 4].map(bootstrap), "no node is needed by all others");
    for number in 1..=4 {
        let node = output.join(format!("node-{number}"));
        assert_eq!(std::fs::read(node.join("genesis.toml")).unwrap(), genesis);
        let config = node.join("config.toml");
        assert_eq!(timed(&["config", "check", "--files", text(&config)]).code, 0, "node {number}");
        let shown = timed(&["--json", "config", "show", "--config", text(&config)]).json();
        let port = 40_000 + 10 * (number - 1);
        assert_eq!(shown["network.listen"]["value"][0], format!("/ip4/127.0.0.1/tcp/{port}"));
        assert_eq!(shown["rpc.listen"]["value"], format!("127.0.0.1:{}", port + 1));
        assert_eq!(shown["metrics.listen"]["value"], format!("127.0.0.1:{}", port + 2));
        assert_eq!(shown["web.listen"]["value"], format!("127.0.0.1:{}", port + 3));
        private(&node.join("node.key"));
        private(&node.join("validator.key"));
    }
    private(&output.join("mnemonic.txt"));
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        let mode = std::fs::metadata(output.join("genesis.toml")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o644, "a genesis file is for everybody, also for the user of a container");
    }
}

#[test]
fn the_same_command_again_changes_nothing_and_ends_well() {
    let directory = tempfile::tempdir().unwrap();
    let (network, node) = (directory.path().join("devnet"), directory.path().join("node"));
    let genesis = network.join("genesis.toml");
    let found = ["init", "--validators", "2", "--output", text(&network)];
    let create = ["init", "--dir", text(&node), "--genesis", text(&genesis)];
    for arguments in [found, create] {
        let first = timed(&[&["--json"], arguments.as_slice()].concat()).json();
        assert_eq!(first["created"], true);
        let before = files(directory.path());
        let again = timed(&arguments);
        assert_eq!((again.code, again.err.as_str(), again.out.lines().count()), (0, "", 1), "{}", again.out);
        assert!(again.out.ends_with("nothing was changed\n"), "{}", again.out);
        let mut described = timed(&[&["--json"], arguments.as_slice()].concat()).json();
        assert_eq!(described["created"].take(), false);
        described["created"] = true.into();
        assert_eq!(described, first);
        assert_eq!(files(directory.path()), before);
    }
}

#[test]
fn a_directory_with_something_else_is_refused_with_the_difference() {
    let directory = tempfile::tempdir().unwrap();
    let [network, other, node] = ["devnet", "other", "node"].map(|name| directory.path().join(name));
    for output in [&network, &other] {
        assert_eq!(timed(&["init", "--validators", "2", "--output", text(output)]).code, 0);
    }
    let genesis = [&network, &other].map(|output| output.join("genesis.toml"));
    assert_eq!(timed(&["init", "--dir", text(&node), "--genesis", text(&genesis[0])]).code, 0);
    let stray = directory.path().join("stray");
    std::fs::create_dir(&stray).unwrap();
    std::fs::write(stray.join("mnemonic.txt"), "precious").unwrap();
    let before = files(directory.path());
    for (arguments, difference) in [
        (["--output", text(&network), "--validators", "4"], "--validators is 4, but the network in"),
        (["--output", text(&network), "--block-time", "500"], "--block-time is 500, but the network in"),
        (["--dir", text(&node), "--genesis", text(&genesis[1])], "holds a node of a different network"),
        (["--output", text(&stray), "--validators", "2"], "would be overwritten: mnemonic.txt."),
    ] {
        let ran = timed(&[&["init"], arguments.as_slice()].concat());
        assert_eq!(ran.code, 2, "{arguments:?}");
        assert!(ran.err.contains(difference), "{}", ran.err);
    }
    assert_eq!(files(directory.path()), before);
}

/// A partial network could be neither started nor recreated, since keys are never overwritten.
#[test]
fn init_that_is_killed_leaves_a_complete_network_or_none() {
    let directory = tempfile::tempdir().unwrap();
    let output = directory.path().join("devnet");
    let arguments = ["init", "--validators", "100", "--output", text(&output)];
    let mut init = Process::start(command(env!("CARGO_BIN_EXE_timed")).args(arguments));
    // Wait until it starts writing.
    while std::fs::read_dir(directory.path()).unwrap().next().is_none() {
        std::thread::yield_now();
    }
    init.kill();
    assert_eq!(output.exists(), output.join("genesis.toml").exists());
    assert_eq!(timed(&arguments).code, 0);
    assert!(output.join("node-100/config.toml").exists());
}

#[test]
fn nodes_on_separate_hosts_find_one_another_by_name() {
    let directory = tempfile::tempdir().unwrap();
    let output = directory.path().join("devnet");
    let arguments = ["init", "--validators", "20", "--output", text(&output), "--separate-hosts"];
    assert_eq!(timed(&arguments).code, 0);
    let shown = timed(&["--json", "config", "show", "--config", text(&output.join("node-20/config.toml"))]).json();
    assert_eq!(shown["network.listen"]["value"][0], "/ip4/0.0.0.0/tcp/24100");
    assert_eq!(shown["rpc.listen"]["value"], "127.0.0.1:24101", "RPC is open to other hosts only if somebody says so");
    let network = GenesisFile::read(&output.join("node-20/genesis.toml")).unwrap();
    assert_eq!(network.bootstrap.len(), 8, "the first few suffice");
    assert!(network.bootstrap[7].to_string().starts_with("/dns/node-8/tcp/24100/p2p/"), "{network:?}");
}

#[test]
fn compose_prints_the_file_of_the_repository() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docker/cluster.yaml");
    assert_eq!(timed(&["init", "--compose"]).out, std::fs::read_to_string(file).unwrap());
}

#[test]
fn init_makes_the_directory_of_one_node_and_says_what_is_missing() {
    let directory = tempfile::tempdir().unwrap();
    let node = directory.path().join("node");
    let made = timed(&["init", "--dir", text(&node)]);
    assert_eq!(made.code, 0, "{}", made.err);
    assert!(made.err.contains("put the network's genesis file at"), "{}", made.err);
    let shown = timed(&["--json", "config", "show", "--config", text(&node.join("config.toml"))]).json();
    assert_eq!(shown["rpc.listen"]["value"], "127.0.0.1:24101");
}

#[test]
fn init_and_the_configuration_take_a_pasted_list_of_peers() {
    let directory = tempfile::tempdir().unwrap();
    let (network, node) = (directory.path().join("network"), directory.path().join("node"));
    assert_eq!(timed(&["init", "--validators", "1", "--output", text(&network)]).code, 0);
    let id = libp2p::PeerId::random();
    let list = format!("{id}@192.0.2.1:1\n/dnsaddr/seed.test/");
    let genesis = network.join("genesis.toml");
    let made = timed(&["init", "--dir", text(&node), "--genesis", text(&genesis), "--bootstrap", &list]);
    assert_eq!(made.code, 0, "{}", made.err);
    let written = GenesisFile::read(&node.join("genesis.toml")).unwrap().bootstrap;
    let added: Vec<String> = written[1..].iter().map(ToString::to_string).collect();
    assert_eq!(added, [format!("/ip4/192.0.2.1/tcp/1/p2p/{id}"), "/dnsaddr/seed.test".to_owned()]);

    let environment = vec![("TIMED_NETWORK__BOOTSTRAP".to_owned(), list)];
    let effective = load(&Sources { environment, ..Sources::default() }).unwrap();
    assert_eq!(parse(&effective).unwrap().bootstrap, written[1..]);
}

#[test]
fn an_unknown_network_is_refused_with_what_to_do_instead() {
    let directory = tempfile::tempdir().unwrap();
    let node = directory.path().join("node");
    for arguments in
        [["run", "--network", "testnet"].as_slice(), &["init", "--dir", text(&node), "--network", "testnet"]]
    {
        let ran = timed(arguments);
        assert_eq!(ran.code, 2, "{arguments:?}");
        for advice in ["no network is public yet", "--genesis FILE", "timed genesis", "timed dev"] {
            assert!(ran.err.contains(advice), "{}", ran.err);
        }
    }
    assert!(!node.exists());
}

#[test]
fn ports_beyond_the_last_one_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let output = directory.path().join("devnet");
    let ran = timed(&["init", "--output", text(&output), "--base-port", "65520"]);
    assert_eq!(ran.code, 2);
    assert!(ran.err.contains("--base-port") && !output.exists(), "{}", ran.err);
}

#[test]
fn one_node_may_have_ports_of_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let node = directory.path().join("node");
    assert_eq!(timed(&["init", "--dir", text(&node), "--base-port", "41000"]).code, 0);
    let shown = timed(&["--json", "config", "show", "--config", text(&node.join("config.toml"))]).json();
    assert_eq!(shown["rpc.listen"]["value"], "127.0.0.1:41001");
}
