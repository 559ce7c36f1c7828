//! Read-only mounts and mount points, as containers have them.

use super::site::{LONG, START, Site, time, word_after};
use timecoin_harness::{NetworkDirectory, Node, Process, can_mount};
use timecoin_testkit::{bond, devnet};

/// Returns a site with the new validator `my-node`, unless this machine cannot mount.
fn site() -> Option<Site> {
    if !can_mount() {
        return None;
    }
    let site = Site::of(&["my-node"]);
    site.launch(&["my-node"], devnet("solo", LONG, [bond(site.key("my-node"), time(1_000))]));
    Some(site)
}

/// Returns a script that runs `command` with a mount that exists only for it.
fn mounted(option: &str, directory: &str, command: &str) -> String {
    // The last blank lets the reader recognize a final `config.toml`.
    format!("unshare --mount sh -ec 'mount -o bind,{option} {directory} {directory}; exec {command} '")
}

#[test]
fn a_node_on_a_read_only_mount_runs_with_its_files_in_a_writable_place() {
    let Some(mut site) = site() else { return };
    site.run("mkdir volume");
    let start = mounted("ro", "my-node", START);
    site.refused(&start, 4, &["my-node/data", "use a writable place"]);
    site.set("my-node", "node.data_dir", "../volume/data");
    site.refused(&start, 4, &["validator.key.history", "use a writable place"]);
    site.run("mv my-node/validator.key.history volume/");
    site.set("my-node", "validator.history_file", "../volume/validator.key.history");
    let _node = Process::start(&mut site.shell(&format!("exec {start}")));
    site.await_votes("my-node");

    let init = |directory| mounted("ro", "my-node", &format!("timed init --dir {directory}"));
    site.refused(&init("my-node/new"), 1, &["use a writable place"]);
    site.run(&format!("{}; test -f volume/new/config.toml", init("volume/new")));
}

#[test]
fn a_key_on_a_read_only_mount_is_used_with_either_mode_of_the_message() {
    let Some(mut site) = site() else { return };
    let keys = mounted("ro", "my-node", "timed keys --config my-node/config.toml");
    for before in ["Set mode ", "0400 or "] {
        site.run("chmod 444 my-node/validator.key");
        let said = site.refused(&keys, 2, &["on a read-only mount", "chmod on the host"]);
        site.run(&format!("chmod {} my-node/validator.key", word_after(&said, before)));
        let shown = site.output(&keys);
        site.run("chmod 600 my-node/validator.key");
        assert!(shown.contains(&site.key("my-node").to_string()), "{shown}");
    }
}

#[test]
fn init_works_in_a_mount_point_with_lost_and_found() {
    let Some(mut site) = site() else { return };
    site.run("mkdir -p volume/lost+found");
    site.run(&mounted("rw", "volume", "timed init --dir volume --genesis genesis.toml"));
    site.start("volume");
}

/// Regression test: Kubernetes adds `g+rw` to a volume's files at each mount under `fsGroup`, and the
/// second start failed with "mode 660; run chmod".
#[test]
fn the_modes_of_fs_group_are_accepted_in_a_pod_and_nowhere_else() {
    let Some(mut site) = site() else { return };
    let in_pod = format!("env KUBERNETES_SERVICE_HOST=127.0.0.1 {START}");
    site.works("my-node");
    site.run("chmod -R g+rwX my-node; find my-node -type d -exec chmod g+s {} +");
    site.refused(&format!("env -u KUBERNETES_SERVICE_HOST {START}"), 2, &["mode 660", "chmod 600"]);
    for mode in ["664", "666", "640"] {
        site.run(&format!("chmod {mode} my-node/validator.key"));
        site.refused(&in_pod, 2, &["validator.key is readable by others", mode]);
    }
    site.run("chmod 660 my-node/validator.key; chgrp 54321 my-node/validator.key");
    site.refused(&in_pod, 2, &["validator.key is readable by others (mode 660)"]);

    site.run("chgrp $(id -g) my-node/validator.key");
    let _node = Process::start(&mut site.shell(&format!("exec {in_pod}")));
    site.await_votes("my-node");
}

/// Regression test: a volume of 200 MB was refused for a vote history of 1.6 MB.
#[test]
fn a_small_volume_holds_the_vote_history_but_not_the_data() {
    let Some(mut site) = site() else { return };
    let start_on = |size: &str| {
        let mount = format!("mount -t tmpfs -o size={size} volume volume; cp my-node/validator.key.history volume/");
        format!("unshare --mount sh -ec '{mount}; exec {START} '")
    };
    site.run("mkdir volume");
    site.set("my-node", "node.data_dir", "../volume");
    site.refused(&start_on("200m"), 4, &["MB are left on the disk", "269 MB for its data"]);
    site.set("my-node", "node.data_dir", "data");
    site.set("my-node", "validator.history_file", "../volume/validator.key.history");
    site.refused(&start_on("30m"), 4, &["volume/validator.key.history", "34 MB for a vote history"]);

    let _node = Process::start(&mut site.shell(&format!("exec {}", start_on("200m"))));
    site.await_votes("my-node");
}

/// Regression test: a regular snapshot did not look at the free space. A disk of its own needs a smaller reserve.
#[test]
fn a_regular_snapshot_is_written_only_where_it_leaves_room_d_23() {
    if !can_mount() {
        return;
    }
    for (size, line) in [("20m", "no storage space: 20 MB are free"), ("100m", "wrote a snapshot")] {
        let network = NetworkDirectory::with_blocks(1, 100, 2);
        let script = format!("mkdir -p data/snapshots; mount -t tmpfs -o size={size} none data/snapshots; exec \"$@\"");
        let mut timed = network.wrapped(&["unshare", "--mount", "sh", "-ec", &script, "sh"], "node-1");
        let node = Node::start(timed.args(["--log-level", "timecoin_node::sync=debug"]));
        network.await_log("node-1", line);
        node.await_blocks(1);
    }
}
