//! Tests of the repository's configuration files, and of the errors for invalid ones.

use std::path::PathBuf;
use timecoin_core::config::{DEFAULT_FILE, KEYS, NodeConfig, Override, Retention, Sources, load, parse};
use timecoin_protocol::engine::Tuning;

fn file_with(text: &str) -> (tempfile::TempDir, Sources) {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("config.toml");
    std::fs::write(&file, text).unwrap();
    (directory, Sources { file: Some(file), ..Sources::default() })
}

fn problems(text: &str) -> String {
    let (_directory, sources) = file_with(text);
    match load(&sources).and_then(|effective| parse(&effective)) {
        Ok(_) => String::new(),
        Err(error) => error.to_string(),
    }
}

fn flag(key: &str, text: &str) -> Override {
    Override { key: key.into(), text: text.into(), flag: format!("--{key}") }
}

#[test]
fn the_default_file_says_what_the_code_does() {
    let config = NodeConfig::default();
    assert_eq!(format!("{:?}", config.tuning), format!("{:?}", Tuning::default()));
    assert_eq!(config.peers_max, timecoin_core::bounds::PEERS_MAX);
}

#[test]
fn the_default_file_has_every_key_and_a_comment_for_each_section() {
    let (_directory, sources) = file_with(DEFAULT_FILE);
    let effective = load(&sources).unwrap();
    for key in KEYS {
        assert!(effective.origin(key.name).to_string().contains("config.toml:"), "{} is not in default.toml", key.name);
    }
}

#[test]
fn every_key_has_a_default() {
    let values = load(&Sources::default()).unwrap().values();
    assert!(values.len() == KEYS.len() && values.iter().all(|(_, value, _)| !value.is_null()), "{values:?}");
}

#[test]
fn the_default_file_is_valid_and_names_no_bootstrap_nodes() {
    let (_directory, sources) = file_with(DEFAULT_FILE);
    assert!(parse(&load(&sources).unwrap()).unwrap().bootstrap.is_empty());
}

#[test]
fn flags_win_over_the_environment_which_wins_over_the_file_which_wins_over_defaults() {
    let (_directory, mut sources) =
        file_with("[consensus]\nvote_interval_ms = 30\npropose_timeout_ms = 600\nvote_timeout_ms = 100\n");
    sources.environment = vec![
        ("TIMED_CONSENSUS__PROPOSE_TIMEOUT_MS".into(), "700".into()),
        ("TIMED_CONSENSUS__VOTE_TIMEOUT_MS".into(), "200".into()),
        ("PATH".into(), "/bin".into()),
    ];
    sources.flags = vec![flag("consensus.vote_timeout_ms", "300")];
    let effective = load(&sources).unwrap();
    let consensus = parse(&effective).unwrap().tuning;
    let timeouts = (consensus.propose_timeout_ms, consensus.vote_timeout_ms);
    assert_eq!((consensus.vote_interval_ms, timeouts), (30, (700, 300)));
    assert_eq!(consensus.pool_transactions_max, 10_000);
    assert!(effective.origin("consensus.vote_interval_ms").to_string().ends_with("config.toml:2"));
    assert!(
        effective.origin("consensus.propose_timeout_ms").to_string().contains("TIMED_CONSENSUS__PROPOSE_TIMEOUT_MS")
    );
    assert!(effective.origin("consensus.vote_timeout_ms").to_string().contains("--consensus.vote_timeout_ms"));
    assert_eq!(effective.origin("mempool.transactions_max").to_string(), "default");
}

#[test]
fn lists_and_switches_come_from_the_environment_too() {
    let sources = Sources {
        environment: vec![
            ("TIMED_NETWORK__LISTEN".into(), "/ip4/127.0.0.1/tcp/1, /ip4/127.0.0.1/udp/1/quic-v1".into()),
            ("TIMED_METRICS__ENABLED".into(), "false".into()),
        ],
        ..Sources::default()
    };
    let config = parse(&load(&sources).unwrap()).unwrap();
    assert_eq!((config.listen.len(), config.metrics), (2, None));
}

#[test]
fn an_empty_variable_empties_a_list_of_the_file() {
    let (_directory, mut sources) = file_with("[rpc]\nallowed_hosts = [\"a\", \"b\"]\n");
    sources.environment = vec![("TIMED_RPC__ALLOWED_HOSTS".into(), "c".into())];
    assert_eq!(
        parse(&load(&sources).unwrap()).unwrap().rpc.unwrap().allowed_hosts,
        ["c"],
        "lists are replaced, not joined"
    );
    sources.environment = vec![("TIMED_RPC__ALLOWED_HOSTS".into(), String::new())];
    assert!(parse(&load(&sources).unwrap()).unwrap().rpc.unwrap().allowed_hosts.is_empty());
}

#[test]
fn an_unknown_key_names_its_line_and_what_was_probably_meant() {
    let said = problems("[network]\n\nlistn = []\n");
    assert!(said.ends_with("config.toml:3: unknown key network.listn; did you mean network.listen?"), "{said}");
    let said = problems("[consensu]\nvote_interval_ms = 15\n");
    assert!(said.contains("unknown key consensu.vote_interval_ms; did you mean consensus.vote_interval_ms?"), "{said}");
    let said = problems("listen = 5\n");
    assert!(said.contains("config.toml:1: unknown key listen"), "{said}");
}

#[test]
fn an_unknown_variable_of_the_environment_is_an_error_and_not_ignored() {
    let sources = Sources { environment: vec![("TIMED_RPC__LISTN".into(), "x".into())], ..Sources::default() };
    let said = load(&sources).unwrap_err().to_string();
    assert_eq!(said, "environment variable TIMED_RPC__LISTN: unknown key rpc.listn; did you mean rpc.listen?");
}

#[test]
fn all_problems_of_a_file_are_told_at_once() {
    let said = problems(
        "[consensus]\nvote_timeout_ms = 49\nvote_interval_ms = \"many\"\nbeta = 3\n[rpc]\nenabled = 1\n[mempool]\nbytes_max = -1\n",
    );
    for expected in [
        "config.toml:2: consensus.vote_timeout_ms must be from 50 to 60000, not 49",
        "config.toml:3: consensus.vote_interval_ms must be a whole number, not \"many\"",
        "config.toml:4: unknown key consensus.beta",
        "config.toml:6: rpc.enabled must be true or false, not 1",
        "config.toml:8: mempool.bytes_max must be a whole number, not -1",
    ] {
        assert!(said.contains(expected), "{expected} is not in:\n{said}");
    }
    assert_eq!(said.lines().count(), 5);
}

#[test]
fn values_that_do_not_fit_together_are_told_at_once() {
    let said = problems(
        "[network]\nlisten = [\"/ip4/127.0.0.1\", \"here\"]\nbootstrap = [\"/ip4/1.2.3.4/tcp/5\"]\n\
         [rpc]\nlisten = \"0.0.0.0:1\"\ncookie_file = \"\"\n[log]\nlevel = \"loud\"\nformat = \"xml\"\n",
    );
    for expected in [
        "network.listen: \"/ip4/127.0.0.1\" is neither TCP",
        "network.listen: \"here\" is not a multiaddr",
        "network.bootstrap: \"/ip4/1.2.3.4/tcp/5\" must end with the peer's id",
        "rpc.listen: 0.0.0.0:1 is not a loopback address",
        "log.level: \"loud\" is not a log level",
        "log.format: \"xml\" must be text or json",
    ] {
        assert!(said.contains(expected), "{expected} is not in:\n{said}");
    }
}

#[test]
fn reserved_peers_need_an_id_and_the_mode_with_only_them_needs_one_of_them() {
    let said = problems("[network]\nreserved_only = true\n");
    assert!(
        said.ends_with("config.toml:2: network.reserved (needed for network.reserved_only): must not be empty"),
        "{said}"
    );
    let said = problems("[network]\nreserved_only = true\nreserved = [\"10.0.0.1:24100\"]\n");
    assert!(said.contains("must end with the peer's id") && said.lines().count() == 1, "{said}");
    assert!(problems("[network]\npeers_max = 7\n").ends_with("must be from 8 to 2000, not 7"));
}

#[test]
fn blocks_that_others_need_or_the_node_fetches_are_not_removed() {
    let said = problems("[node]\nkeep_epochs = 11\n");
    assert!(said.contains("node.keep_epochs: 11 is too few: other nodes need the last 12 epochs"), "{said}");
    let said = problems("[node]\narchive = true\nkeep_epochs = 12\n");
    assert!(said.contains("node.keep_epochs: node.archive asks for all blocks"), "{said}");
    for (lines, cause) in [
        ("[node]\nprune = \"5000\"", "node.prune must be a size with a unit"),
        ("[validator]\nname = \"a\\u001b[2J\"", "validator.name must be one line of at most 64 bytes"),
    ] {
        let said = problems(lines);
        assert!(said.contains(cause) && !said.contains('\u{1b}'), "{said}");
    }
    let (_directory, sources) = file_with("[node]\nkeep_epochs = 12\n");
    assert_eq!(parse(&load(&sources).unwrap()).unwrap().retention, Some(Retention::Epochs(12)));
}

#[test]
fn a_file_that_is_not_toml_names_the_line() {
    let said = problems("[rpc]\nlisten = \n");
    assert!(said.contains("config.toml:2: not valid TOML"), "{said}");
}

#[test]
fn relative_paths_of_a_file_start_where_the_file_is_and_those_of_flags_do_not() {
    let (directory, mut sources) = file_with("[node]\ndata_dir = \"db\"\n[validator]\nkey_file = \"v.key\"\n");
    sources.flags = vec![flag("node.genesis", "g.toml")];
    let config = parse(&load(&sources).unwrap()).unwrap();
    assert_eq!(config.data_dir, directory.path().join("db"));
    assert_eq!(config.validator_key_file, Some(directory.path().join("v.key")));
    assert_eq!(config.rpc.unwrap().cookie, Some(directory.path().join("db/rpc.cookie")));
    assert_eq!(config.genesis, PathBuf::from("g.toml"));
}

#[test]
fn the_consensus_section_becomes_the_tuning_of_the_engine() {
    let (_directory, sources) = file_with(
        "[consensus]\nvote_interval_ms = 5\n\
         propose_timeout_ms = 400\nvote_timeout_ms = 200\n\
         [mempool]\ntransactions_max = 1000\nbytes_max = 2000000\n",
    );
    let tuning = parse(&load(&sources).unwrap()).unwrap().tuning;
    assert_eq!((tuning.vote_interval_ms, tuning.propose_timeout_ms, tuning.vote_timeout_ms), (5, 400, 200));
    assert_eq!((tuning.pool_transactions_max, tuning.pool_bytes_max), (1_000, 2_000_000));
}

/// Returns whether an SPDX expression can be met with these licences alone.
fn is_allowed(expression: &str, allowed: &[String]) -> bool {
    let expression = expression.trim();
    // Splits outside of parentheses.
    let split = |word: &str| -> Vec<String> {
        let (mut parts, mut depth) = (vec![String::new()], 0);
        for token in expression.replace('(', " ( ").replace(')', " ) ").split_whitespace() {
            depth += i32::from(token == "(") - i32::from(token == ")");
            match token == word && depth == 0 {
                true => parts.push(String::new()),
                false => parts.last_mut().unwrap().extend([token, " "]),
            }
        }
        parts
    };
    match (split("OR"), split("AND")) {
        (any, _) if any.len() > 1 => any.iter().any(|part| is_allowed(part, allowed)),
        (_, all) if all.len() > 1 => all.iter().all(|part| is_allowed(part, allowed)),
        _ => match expression.strip_prefix('(').and_then(|inner| inner.strip_suffix(')')) {
            Some(inner) => is_allowed(inner, allowed),
            None => allowed.iter().any(|licence| licence == expression),
        },
    }
}

/// Replaces `cargo deny`, which takes minutes to build and needs network access to its advisory
/// database.
#[test]
fn all_dependencies_have_licences_that_deny_toml_allows() {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..");
    let rules: toml::Table = toml::from_str(&std::fs::read_to_string(root.join("deny.toml")).unwrap()).unwrap();
    let allowed: Vec<String> = rules["licenses"]["allow"].clone().try_into().unwrap();
    assert!(is_allowed("(MIT OR Apache-2.0) AND ISC", &allowed) && is_allowed("GPL-3.0 OR MIT", &allowed));
    assert!(!is_allowed("MIT AND GPL-3.0", &allowed) && !is_allowed("(GPL-3.0 OR AGPL-3.0) AND MIT", &allowed));

    let cargo = |arguments: &[&str]| {
        let output = timecoin_harness::command("cargo").current_dir(&root).args(arguments).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    // Packages for other systems need not be on this machine.
    let version = cargo(&["-vV"]);
    let host = version.lines().find_map(|line| line.strip_prefix("host: ")).unwrap();
    let metadata = ["metadata", "--format-version", "1", "--offline", "--locked", "--filter-platform", host];
    let metadata: serde_json::Value = serde_json::from_str(&cargo(&metadata)).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    let licence = |package: &serde_json::Value| package["license"].as_str().unwrap_or("none").replace('/', " OR ");
    let refused = packages.iter().filter(|package| !is_allowed(&licence(package), &allowed));
    let refused: Vec<String> = refused.map(|package| format!("{}: {}", package["name"], licence(package))).collect();
    assert!(
        packages.len() > 100 && refused.is_empty(),
        "look at these licences, and add them to deny.toml: {refused:?}"
    );
}

#[test]
fn variables_that_kubernetes_sets_are_ignored_and_similar_mistakes_are_not() {
    let loads = |variable: &str| {
        let (name, value) = variable.split_once('=').unwrap();
        load(&Sources { environment: vec![(name.into(), value.into())], ..Sources::default() }).is_ok()
    };
    for variable in [
        "TIMED_PORT=tcp://10.96.0.12:24101",
        "TIMED_PORT_24100_UDP=udp://[fd00::1]:24100",
        "TIMED_PORT_24101_TCP_PROTO=tcp",
        "TIMED_PORT_24101_TCP_PORT=24101",
        "TIMED_PORT_24101_TCP_ADDR=10.96.0.12",
        "TIMED_SERVICE_HOST=10.96.0.12",
        "TIMED_SERVICE_PORT=24101",
        "TIMED_SERVICE_PORT_JSON_RPC=24101",
        "TIMED_RPC_PORT=tcp://10.96.0.13:24101",
    ] {
        assert!(loads(variable), "{variable}");
    }
    for variable in ["TIMED_PORT=24101", "TIMED_RPC_PORT=1", "TIMED_RPC__PORT=tcp://10.0.0.1:1", "TIMED_HOST=10.0.0.1"]
    {
        assert!(!loads(variable), "{variable}");
    }
}

#[test]
fn allowed_hosts_that_can_never_match_are_refused() {
    for section in ["rpc", "web"] {
        let said = |host| problems(&format!("[{section}]\nallowed_hosts = [\"{host}\"]"));
        for host in
            ["*", "*.example.org", ".example.org", "https://a.example", "a.example:443", "a.example/", "a, b", ""]
        {
            assert!(said(host).contains("is not a host name"), "{section} {host}");
        }
        for host in ["Node.example.org", "node_1", "192.0.2.1", "[2001:db8::1]", "2001:db8::1"] {
            assert_eq!(said(host), "");
        }
    }
    let (_directory, sources) = file_with("[rpc]\nallowed_origins = [\"https://a.example:443\"]");
    assert_eq!(parse(&load(&sources).unwrap()).unwrap().rpc.unwrap().allowed_origins, ["https://a.example"]);
}

#[test]
fn two_servers_on_one_port_are_both_named() {
    let said = |address| problems(&format!("[metrics]\nlisten = \"{address}\""));
    for (address, other) in [("127.0.0.1:24101", "rpc"), ("[::]:24101", "rpc"), ("127.0.0.1:24100", "network")] {
        let expected = format!("metrics.listen: {address} overlaps with an address of {other}.listen");
        assert!(said(address).contains(&expected), "{}", said(address));
    }
    assert_eq!([said("127.0.0.2:24101"), said("[::1]:24100")], ["", ""]);
}

#[test]
fn watched_validators_need_a_unique_name_and_key() {
    let said = |list: &str| {
        let list = list.replace("K1", &"11".repeat(32)).replace("K2", &"22".repeat(32));
        problems(&format!("[metrics]\nwatch = [{list}]"))
    };
    assert_eq!(said("'a = K1', 'b=K2'"), "");
    assert!(["'K1'", "'=K1'", "'a=12'"].iter().all(|list| said(list).contains("is not NAME=KEY")));
    assert!(["'a=K1', 'a=K2'", "'a=K1', 'b=K1'"].iter().all(|list| said(list).contains("listed twice")));
}

/// CI compiles with the version in `Cargo.toml`.
#[test]
fn documents_and_image_name_the_rust_version_of_the_manifest() {
    let version = env!("CARGO_PKG_RUST_VERSION");
    assert!(include_str!("../../../README.md").contains(&format!("Rust {version} or later")));
    assert!(include_str!("../../../CONTRIBUTING.md").contains(&format!("Rust {version} or later")));
    assert!(include_str!("../../../docker/Dockerfile").contains(&format!("FROM rust:{version}-slim-")));
}
