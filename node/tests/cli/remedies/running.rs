//! Ports, peers, passwords and the files of a release.

use super::site::{Site, command_in, toml_block, word_after};
use crate::page::{scripts, section};
use std::net::TcpListener;
use timecoin_harness::has_programs;

const MONITORING: &str = include_str!("../../../../docker/monitoring/README.md");
const UPGRADES: &str = include_str!("../../../docs/UPGRADES.md");

#[test]
fn the_flag_in_the_message_moves_a_server_off_a_port_in_use() {
    let mut site = Site::solo();
    let other_program = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = other_program.local_addr().unwrap().port();
    for (section, address) in
        [("NETWORK", "/ip4/127.0.0.1/tcp/"), ("RPC", "127.0.0.1:"), ("METRICS", "127.0.0.1:"), ("WEB", "127.0.0.1:")]
    {
        let variable = format!("TIMED_{section}__LISTEN");
        site.environment.insert(variable.clone(), format!("{address}{port}"));
        let said = site.refused(super::site::START, 3, &["another program uses this port"]);
        let flag = word_after(&said, ".listen (").trim_end_matches([';', ')']);
        site.start_with("my-node", &format!("{flag} {address}0"));
        site.stop("my-node");
        site.environment.remove(&variable);
    }
}

#[test]
fn the_cookie_in_the_message_gives_access_also_after_a_restart() {
    let mut site = Site::solo();
    site.start("my-node");
    site.run("cp my-node/data/rpc.cookie stale.cookie");
    site.stop("my-node");
    site.start("my-node");
    for given in ["", "--cookie stale.cookie"] {
        let said = site.refused(&format!("time-cli {given} getblockcount"), 2, &["refuses access"]);
        let cookie = word_after(&said, "--cookie ").trim_end_matches(';').replace("DATA_DIR", "my-node/data");
        site.run(&format!("time-cli --cookie {cookie} getblockcount; TIME_CLI_COOKIE={cookie} time-cli getblockcount"));
    }
}

#[test]
fn a_node_without_peers_joins_through_the_current_address() {
    let mut site = Site::solo();
    site.start("my-node");
    let outdated = site.address("my-node").to_owned();
    site.stop("my-node");
    site.run("rm my-node/node.key");
    site.start("my-node");

    site.add_follower("follower");
    site.start_with("follower", &format!("--bootstrap {outdated}"));
    let health = "timed healthcheck --config follower/config.toml";
    site.until(health, |said| said.contains("peers: none") && said.contains("the node there has the peer id"));
    site.stop("follower");
    let current = site.address("my-node").to_owned();
    site.start_with("follower", &format!("--bootstrap {current}"));
    site.until(health, |said| said == "ready: ok");
}

/// Regression test: pasted into the file from `timed init`, the example repeated a heading.
#[test]
fn the_example_for_watched_validators_can_be_pasted() {
    let mut site = Site::of(&["my-node", "partner"]);
    let line = toml_block(section(MONITORING, "Watching validators by name"));
    let keys = ["my-node", "partner"].map(|node| format!("={}", site.key(node)));
    site.paste("my-node", "[metrics]", &line.replacen("=KEY", &keys[0], 1).replacen("=KEY", &keys[1], 1));
    assert!(site.output("timed config show --config my-node/config.toml").contains(&format!("partner{}", keys[1])));
}

/// Regression test: the recipe scraped another machine, whose node listened on loopback only.
#[cfg(target_os = "linux")]
#[test]
fn the_recipe_for_prometheus_opens_the_metrics_to_other_addresses() {
    let (mut site, port) = (Site::with_wallet(super::site::LONG), timecoin_harness::Port::reserve());
    let page = section(MONITORING, "With your own Prometheus and Grafana");
    let port = port.address().port().to_string();
    let setting = toml_block(page).replace("24102", &port).replace([' ', '"'], "");
    site.stop("my-node");
    site.start_with("my-node", &format!("--set metrics.{setting}"));
    let metrics = timecoin_harness::http::get(format!("127.0.0.2:{port}").parse().unwrap(), "/metrics");
    assert!(timecoin_harness::block_on(metrics).body.contains("timecoin_build_info"));
}

#[test]
fn the_commands_for_a_release_accept_only_its_signed_files() {
    if !has_programs(&["ssh-keygen", "sha256sum"]) {
        return;
    }
    let mut site = Site::of(&[]);
    let script = scripts(section(include_str!("../../../docs/INSTALL.md"), "Check a release"))[0].trim_end();
    site.environment.insert("FILE".to_owned(), "download".to_owned());
    site.run("ssh-keygen -q -t ed25519 -N '' -f releaser; echo program | tee NOTES.md download > other-download");
    site.run("sha256sum NOTES.md download other-download > SHA256SUMS; rm other-download");
    site.run("ssh-keygen -Y sign -q -n timecoin-release -f releaser SHA256SUMS");
    assert!(site.output(script).ends_with("\ndownload: OK"));

    // `sha256sum --ignore-missing` would skip a renamed file, and succeed because the notes are intact.
    site.run("mv download 'download (1)'");
    for name in ["download (1)", "download"] {
        site.environment.insert("FILE".to_owned(), name.to_owned());
        assert_ne!(site.attempt(script).code, 0, "{name}");
    }

    for forgery in ["echo forged > download", "sha256sum download > SHA256SUMS"] {
        site.run(forgery);
        // An interactive shell goes on after a failed command, so no later one may print a success.
        // The colon matters: about one fingerprint in a hundred has the letters "OK".
        let ran = site.attempt(&format!("set +e\n{script}"));
        assert!(ran.code != 0 && !ran.out.contains(": OK"), "{forgery}: {}", ran.out);
    }
}

#[test]
fn the_command_for_an_upgrade_replaces_a_running_program() {
    let mut site = Site::of(&[]);
    let unpack = command_in(section(UPGRADES, "Rolling upgrade"), "tar ").replace("/usr/local/bin", "bin");
    site.environment.insert("FILE".to_owned(), "new.tar.gz".to_owned());
    site.run("mkdir new bin; echo new | tee new/timed > new/time-cli; tar -czf new.tar.gz -C new .");
    // A shell takes the old program's place, so that it is sure to be running while it is replaced.
    site.run(&format!("cp \"$(command -v bash)\" bin/timed; bin/timed -c '{unpack}; exit $?'"));
    assert_eq!(site.output("cat bin/timed bin/time-cli"), "new\nnew");
}

#[test]
fn a_server_that_is_off_answers_after_the_setting_in_the_message() {
    let mut site = Site::solo();
    for (key, command) in [("metrics.enabled", "healthcheck"), ("rpc.enabled", "validator status")] {
        let command = format!("timed {command} --config my-node/config.toml");
        site.set("my-node", key, false);
        let said = site.refused(&command, 2, &[]);
        site.set("my-node", word_after(&said, "; set "), true);
        site.start("my-node");
        site.until(&command, |said| said == "ready: ok" || said.starts_with("This node votes"));
        site.stop("my-node");
    }
}
