//! Messages name the true cause of a failure.
#![cfg(target_os = "linux")]

use super::{LONG_EPOCH, shell};
use crate::remedies::site::{START, Site};
use timecoin_harness::{NetworkDirectory, Node, can_mount, run, until};

/// Regression test: the node was said to be catching up.
#[test]
fn a_payer_is_told_of_a_halt() {
    let network = NetworkDirectory::with_epochs(3, LONG_EPOCH);
    let first = Node::start(&mut network.timed("node-1"));
    let [_second, third] = ["node-2", "node-3"].map(|name| first.join(network.timed(name)));
    first.await_blocks(2);
    third.stop("-TERM");
    first.await_health("[!] quorum");
    let send = "time-cli --cookie node-1/data/rpc.cookie --mnemonic-file mnemonic.txt --state-dir state \
                send dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3 5 --wait 1";
    let said = run(shell(&network, "", send).env("TIME_CLI_RPC", first.rpc())).err;
    assert!(said.contains("hears too few validators") && !said.contains("catching up"), "{said}");
}

#[test]
fn a_disk_without_inodes_or_space_is_named_with_its_remedy_d_23() {
    if !can_mount() {
        return;
    }
    let network = NetworkDirectory::with_blocks(1, 100, LONG_EPOCH);
    // The second start finds the same disk, with space.
    let script = r#"mkdir disk; mount -t tmpfs -o size=80m,nr_inodes=20 disk disk; mv validator.key.history disk/votes
        "$0" "$@" --stop-with-stdin || echo "exit code $?" >&2; rm disk/full; exec "$0" "$@""#;
    let mut timed = network.wrapped(&["unshare", "--mount", "sh", "-ec", script], "node-1");
    let mut node = Node::start(timed.arg("--history-file=disk/votes").stdin(std::process::Stdio::piped()));
    let disk = format!("/proc/{}/cwd/disk", node.process.id());
    let on_disk = |script: &str| run(&mut shell(&network, "", &format!("cd {disk}; {script}")));
    on_disk("touch other-{1..20}").fails_with("No space");
    node.await_health("run out of inodes");
    on_disk("rm other-*").ok();
    until("free inodes", || !node.get("/healthz?verbose").contains("inodes"));

    // A write or the monitor meets it first, with the same remedy.
    on_disk("cat /dev/zero >full").fails_with("No space");
    network.await_log("node-1", "exit code 4");
    assert!(network.log("node-1").contains("No file is damaged: free some space"));
    node.ready = serde_json::from_str(
        &std::iter::from_fn(|| node.process.line()).find(|line| line.contains("peer_id")).unwrap(),
    )
    .unwrap();
    node.await_blocks(2);
}

/// Regression test: a stopped node was called ready.
#[test]
fn the_health_check_does_not_believe_another_node_on_its_port() {
    let network = NetworkDirectory::new(1);
    let node = Node::start(
        Node::command(&network.path("node-1"))
            .arg("--set=node.key_file=".to_owned() + timecoin_harness::text(&network.path("new.key"))),
    );
    node.await_ready();
    let port = node.ready["metrics"].as_str().unwrap().split('/').nth(2).unwrap();
    let check = |script| run(shell(&network, "", script).env("TIMED_METRICS__LISTEN", port));
    check("timed healthcheck --config node-1/config.toml").ok();
    let other = check("timed init --dir other; timed healthcheck --config other/config.toml");
    assert!(other.code == 1 && other.out.contains("not ready: another node, 12D3"), "{}{}", other.out, other.err);
}

/// Regression test: the advice was to choose a new directory.
#[test]
fn a_data_directory_is_known_and_guarded_without_its_lock_file_d_8() {
    let mut site = Site::solo();
    for command in ["verify", "stats", "backup backup", "repair"] {
        site.run(&format!("rm -f my-node/data/LOCK; timed db {command} --config my-node/config.toml"));
    }
    site.run("rm -f my-node/data/LOCK");
    site.start("my-node");
    for script in ["rm my-node/data/LOCK", "touch my-node/data/LOCK"] {
        site.run(script);
        for command in [START, "timed db repair --config my-node/config.toml"] {
            site.refused(command, 3, &["in use by another node"]);
        }
    }
    // A node whose directory is deleted while it writes a snapshot leaves this.
    site.add_follower("follower");
    site.run("mkdir -p follower/data/snapshots; touch follower/data/snapshots/chain-61.snapshot");
    site.works("follower");
}

/// The first word of BLAKE3's IV is changed wherever the program has it, as a bad download or a compiler might.
#[test]
fn a_program_that_hashes_wrongly_does_not_start() {
    let mut site = Site::solo();
    let mut program = std::fs::read(env!("CARGO_BIN_EXE_timed")).unwrap();
    let word = 0x6a09_e667_u32.to_le_bytes();
    let places: Vec<usize> =
        program.windows(4).enumerate().filter(|(_, found)| *found == word).map(|(at, _)| at).collect();
    places.into_iter().for_each(|at| program[at] ^= 1);
    std::fs::write(site.path("bytes"), program).unwrap();
    site.run("install bytes wrong; cp -a my-node before");
    site.refused("./wrong --config my-node/config.toml", 2, &["the self-test has failed", "computes hashes wrongly"]);
    site.run("diff -r my-node before");
}
