//! Files and directories that keep a node from starting.

use super::site::{START, Site, command_in, word_after};
use timecoin_harness::{Process, can_mount, has_programs, skip};

#[test]
fn a_node_starts_once_its_files_are_as_the_message_says() {
    let mut site = Site::solo();
    site.run("timed init --output other");
    let restore = "cp genesis.toml my-node/";
    for (accident, advice, remedy) in [
        ("rm my-node/genesis.toml", "get it from the network's operators", Some(restore)),
        ("cp other/genesis.toml my-node/", "choose the right genesis file", Some(restore)),
        ("chmod 644 my-node/validator.key", "run `chmod", None),
    ] {
        site.run(accident);
        let said = site.refused(START, 2, &[advice]);
        site.run(&remedy.map_or_else(|| command_in(&said, "chmod"), str::to_owned));
        site.works("my-node");
    }

    site.run("mkdir disk; mv my-node/data disk/; ln -s ../disk/data my-node/data; mv disk unmounted");
    site.refused(START, 4, &["is its disk mounted?"]);
    site.run("mv unmounted disk");
    site.works("my-node");

    site.run("cp my-node/validator.key 'old key'; chmod 644 'old key'");
    let keys = "timed keys --validator-key 'old key'";
    let said = site.refused(keys, 2, &["is readable by others"]);
    site.run(&format!("{}; {keys}", command_in(&said, "chmod")));

    site.set("my-node", "node.archiv", true);
    site.refused(START, 2, &["unknown key"]);
    let said = site.refused("timed config check my-node/config.toml", 2, &[]);
    let meant = word_after(&said, "did you mean node.").trim_end_matches('?');
    site.run(&format!("sed -i.old s/archiv/{meant}/ my-node/config.toml"));
    site.works("my-node");
}

/// Regression test: a validator was told to use another data directory, and was refused again.
#[test]
fn a_validator_that_changes_its_network_is_led_to_a_start() {
    let mut site = Site::solo();
    site.run("timed init --output other --validators 1");
    site.run("sed -i.old '/^bootstrap/d' other/genesis.toml; cp other/genesis.toml my-node/");
    site.refused(START, 2, &["or another data directory"]);
    site.set("my-node", "node.data_dir", "other-data");
    // `manual::recovery` follows that section.
    site.refused(START, 2, &["the vote history belongs", "A testnet is reset"]);
    site.run("cp genesis.toml my-node/");
    site.set("my-node", "node.data_dir", "data");
    site.works("my-node");
}

#[test]
fn a_directory_that_is_foreign_or_in_use_is_replaced_by_another() {
    let mut site = Site::solo();
    site.start("my-node");
    site.add_follower("follower");
    site.run("mkdir photos; touch photos/cat.jpg");
    for (directory, code, advice) in [
        ("../photos", 2, "choose an empty or new directory"),
        ("../my-node/data", 3, "give this one another directory"),
    ] {
        site.set("follower", "node.data_dir", directory);
        site.refused("timed --config follower/config.toml", code, &[advice]);
        site.set("follower", "node.data_dir", "data");
        site.works("follower");
    }
}

#[test]
fn a_validator_goes_on_with_its_data_in_another_place() {
    let mut site = Site::solo();
    let stats = "timed --json db stats --config my-node/config.toml";
    site.run(stats);
    let height = site.ran.json()["last_block"].as_u64().unwrap();
    site.run("mkdir disk; cp -r my-node/data disk/; rm -r my-node/data");
    site.set("my-node", "node.data_dir", site.path("disk/data").to_str().unwrap());
    site.start("my-node");
    site.await_votes("my-node");
    site.until("timed healthcheck --config my-node/config.toml", |said| said == "ready: ok");
    site.stop("my-node");
    site.run(stats);
    assert!(site.ran.json()["last_block"].as_u64() >= Some(height) && !site.path("my-node/data").exists());
}

#[test]
fn the_suggested_chown_or_chmod_gives_a_node_its_files() {
    let mut site = Site::solo();
    if site.output("id -u") != "0" {
        return skip("needs root, to give files to another user");
    }
    if !has_programs(&["setpriv"]) {
        return;
    }
    // Without these capabilities, root is refused like any other user.
    let plain = "setpriv --bounding-set=-dac_override,-dac_read_search --inh-caps=-all";
    let verify = format!("{plain} timed db verify --config my-node/config.toml");
    for (accident, code, remedy) in [
        ("chown -R 54321 my-node", 2, "sudo chown"),
        ("chown -R 54321 my-node/data", 4, "sudo chown"),
        ("chown 54321 my-node/data/ledger.redb; chmod 644 my-node/data/ledger.redb", 4, "sudo chown"),
        ("chown 54321 my-node/validator.key", 2, "sudo chown"),
        ("chown 54321 my-node/validator.key.history", 4, "sudo chown"),
        ("chmod 400 my-node/data/blocks.redb", 4, "chmod"),
        ("chmod 000 my-node/data", 4, "chmod"),
    ] {
        site.run(accident);
        let said = site.refused(&format!("{plain} {START}"), code, &["Permission denied"]);
        if code == 4 {
            site.refused(&verify, code, &["Permission denied"]);
        }
        site.run(&command_in(&said, remedy).replace("sudo ", "").replace("NODE_DIRECTORY", "my-node"));
        site.run(&format!("{verify}; test -z \"$(find my-node ! -user 0 -o ! -perm -u+rw)\""));
    }
}

#[test]
fn a_node_goes_on_once_its_disk_has_room_d_23() {
    if !can_mount() {
        return;
    }
    let mut site = Site::solo();
    site.run("mkdir disk");
    site.set("my-node", "node.data_dir", "../disk/data");
    // The disk exists only for these commands.
    let script = format!(
        "mount -t tmpfs -o size=300m disk disk; cp -a my-node/data disk/; fallocate -l 100m disk/filler
        timeout 100 {START} 2> said || echo $? > code; rm disk/filler; exec {START}"
    );
    let _node = Process::start(&mut site.shell(&format!("exec unshare --mount sh -ec '{script}'")));
    site.until("timed healthcheck --config my-node/config.toml", |said| said == "ready: ok");
    assert_eq!(site.output("cat code"), "4");
    assert!(site.output("cat said").contains("free some space and start it again"));
}

#[test]
fn init_works_in_the_directory_that_its_refusal_asks_for() {
    let mut site = Site::solo();
    site.run("timed init --output other; mkdir photos; touch photos/node.key");
    let init = |directory| format!("timed init --genesis other/genesis.toml --dir {directory}");
    site.refused(&init("my-node"), 2, &["choose another directory"]);
    site.run(&init("new-node"));
    site.refused(&init("photos"), 2, &["move them away"]);
    site.run(&format!("mv photos/node.key away; {}", init("photos")));
}
