//! Read-only mounts and mount points, as containers have them.

use super::site::{LONG, START, Site, time, word_after};
use crate::support::{Process, skip};
use timecoin_testkit::{bond, devnet};

/// Returns a site with the new validator `my-node`, unless this machine cannot mount.
fn site() -> Option<Site> {
    let mut site = Site::of(&["my-node"]);
    site.launch(&["my-node"], devnet("solo", LONG, [bond(site.key("my-node"), time(1_000))]));
    if site.attempt(&mounted("ro", "my-node", "true")).code != 0 {
        skip("a directory cannot be mounted");
        return None;
    }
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
fn init_works_in_the_directory_that_it_names_inside_a_mount_point() {
    let Some(mut site) = site() else { return };
    site.run("mkdir volume");
    let init =
        |directory: &str| mounted("rw", "volume", &format!("timed init --dir {directory} --genesis genesis.toml"));
    let said = site.refused(&init("volume"), 2, &["cannot be replaced"]);
    let directory = word_after(&said, "name a new directory in it: ");
    site.run(&init(directory));
    site.start(directory);
}
