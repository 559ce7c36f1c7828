//! Validator keys and vote histories that are missing, damaged, retired or those of another.

use super::site::{SHORT, START, Site, command_in};
use crate::page::section;

#[test]
fn a_validator_is_restored_from_the_backup_of_its_key() {
    let mut site = Site::pair(SHORT);
    site.kill("my-node");
    site.run("mkdir backup; cp my-node/validator.key backup/; rm -r my-node");
    site.follow(section(include_str!("../../../docs/BACKUP.md"), "Restore a validator"), |_, step| panic!("{step}"));
    assert_eq!(site.ask("new-node", "masternodestatus")["validator"], site.key("backup").to_string());
}

/// Regression test: the message named no remedy, and `--generate` left a key that could not start.
#[test]
fn each_remedy_for_a_missing_validator_key_works() {
    let mut site = Site::solo();
    site.run("mv my-node/validator.key backup.key");
    let said = site.refused(START, 2, &["validator.key does not exist", "from its backup", "empty validator.key_file"]);
    let generate = command_in(&said, "timed keys");
    site.refused(&generate, 2, &["no key was created", "move the history away"]);
    assert!(!site.path("my-node/validator.key").exists());
    site.run("cp -a my-node new-node; cp -a my-node follower; cp backup.key my-node/validator.key");
    site.start("my-node");
    site.await_blocks("my-node");

    site.run("rm new-node/node.key follower/node.key; mv new-node/validator.key.history away");
    let said = site.refused("timed --config new-node/config.toml", 2, &[]);
    site.run(&command_in(&said, "timed keys"));
    site.works("new-node");
    site.set("follower", "validator.key_file", "");
    site.works("follower");
}

#[test]
fn each_remedy_for_a_retired_history_works() {
    let mut site = Site::pair(SHORT);
    site.stop("my-node");
    site.run("cp -a my-node new-node; rm new-node/validator.key.history");
    site.run("timed history export --config my-node/config.toml moved");
    site.run("timed history import --config new-node/config.toml moved");
    site.works("new-node");

    let said = site.refused(START, 2, &["was exported and ended", "export it there"]);
    site.run("timed history export --config new-node/config.toml back");
    site.run(&command_in(&said, "timed history import").replace("FILE", "back"));
    site.start("my-node");
    site.await_votes("my-node");
    site.stop("my-node");

    site.refused("timed --config new-node/config.toml", 2, &["empty validator.key_file", "remove this file"]);
    site.set("new-node", "validator.key_file", "");
    site.works("new-node");
    site.set("new-node", "validator.key_file", "validator.key");
    // That remedy is for a key without any history.
    site.run("rm new-node/validator.key.history my-node/validator.key.history");
    site.start("new-node");
    site.await_votes("new-node");
}

#[test]
fn a_validator_votes_again_after_its_damaged_history_is_removed() {
    let mut site = Site::pair(SHORT);
    site.stop("my-node");
    site.damage("my-node/validator.key.history", 0);
    site.refused(START, 4, &["is damaged", "remove the file"]);
    let said = site.refused("timed db verify --config my-node/config.toml", 4, &["remove the file"]);
    assert!(!said.contains("repair"), "no repair touches a history: {said}");
    site.run("rm my-node/validator.key.history");
    site.start("my-node");
    site.await_votes("my-node");
}

#[test]
fn each_remedy_for_the_history_of_another_key_works() {
    let mut site = Site::solo();
    let said = site.refused("timed history create --never-signed --config my-node/config.toml", 2, &[]);
    assert!(site.output(&command_in(&said, "timed history show")).contains("last epoch voted in"));

    site.run("timed init --dir other; cp my-node/validator.key right.key; cp other/validator.key my-node/");
    site.refused(START, 2, &["copy the validator key that belongs to it", "set validator.history_file"]);
    site.run("cp -a my-node new-node; rm new-node/node.key; cp right.key my-node/validator.key");
    site.start("my-node");
    site.await_blocks("my-node");
    site.set("new-node", "validator.history_file", "another.history");
    site.works("new-node");
}

#[test]
fn each_remedy_for_a_history_in_place_of_the_journal_works() {
    let mut site = Site::solo();
    site.run("mv my-node/validator.key.history my-node/data/journal.log");
    site.set("my-node", "validator.key_file", "");
    site.refused(START, 2, &["set validator.key_file and validator.history_file", "else move the file away"]);
    site.run("cp -a my-node follower; rm follower/node.key; mv follower/data/journal.log away");
    site.set("my-node", "validator.key_file", "validator.key");
    site.set("my-node", "validator.history_file", "data/journal.log");
    site.start("my-node");
    site.await_blocks("my-node");
    site.works("follower");
}
