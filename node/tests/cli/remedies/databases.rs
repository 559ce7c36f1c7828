//! Damaged databases, and files that only look damaged (`SPEC.md` D-22).

use super::site::{SHORT, START, Site, command_in};
use crate::page::section;

const VERIFY: &str = "timed db verify --config my-node/config.toml";

/// Regression test: the recommended command lacked `--config`, and found no node.
#[test]
fn the_command_in_the_message_repairs_each_file_of_a_follower() {
    let mut site = Site::solo();
    site.start("my-node");
    site.add_follower("follower");
    site.works("follower");
    for (file, spared) in [("ledger.redb", 4_096), ("blocks.redb", 4_096), ("journal.log", 0)] {
        for finder in ["timed", "timed db verify"] {
            site.damage(&format!("follower/data/{file}"), spared);
            let said = site.refused(&format!("{finder} --config follower/config.toml"), 4, &[file, "is damaged"]);
            site.run(&command_in(&said, "timed db repair"));
            site.works("follower");
        }
    }
}

#[test]
fn a_validator_votes_again_after_the_repair_of_either_database() {
    let mut site = Site::pair(SHORT);
    site.stop("my-node");
    site.damage("my-node/data/ledger.redb", 4_096);
    // `verify` ends with 4 here, and the reader goes on to the next line.
    let page = section(include_str!("../../../docs/TROUBLESHOOTING.md"), "A damaged database")
        .replace("```sh\n", "```sh\nset +e\n");
    site.follow(&page, |_, step| panic!("{step}"));
    assert!(site.ran.out.ends_with("the node can start\n"), "{}", site.ran.out);
    site.start("my-node");
    site.await_votes("my-node");

    site.stop("my-node");
    site.damage("my-node/data/blocks.redb", 4_096);
    let said = site.refused(START, 4, &["blocks.redb is damaged"]);
    site.run(&command_in(&said, "timed db repair"));
    site.start("my-node");
    site.await_votes("my-node");
}

/// Regression test: `verify` recommended `repair`, which deleted a ledger that it could not rebuild.
#[test]
fn no_repair_is_recommended_or_made_with_a_wrong_genesis_or_a_history_in_use() {
    let mut site = Site::solo();
    site.run("timed init --output other; cp -a my-node/data copy");
    site.start("my-node");
    let in_use = "--data-dir copy";
    let wrong = "--data-dir copy --genesis other/genesis.toml --validator-key=";
    let cases = [(in_use, 3, "is in use"), (wrong, 2, "belongs to the network")];
    for (flags, code, cause) in cases {
        let said = site.refused(&format!("{VERIFY} {flags}"), code, &[cause]);
        assert!(!said.contains("repair"), "{said}");
    }
    site.damage("copy/ledger.redb", 4_096);
    site.run("cp copy/ledger.redb before");
    for (flags, code, cause) in cases {
        site.refused(&format!("timed db repair --delete-blocks --config my-node/config.toml {flags}"), code, &[cause]);
        site.run("cmp copy/ledger.redb before");
    }
}

/// Regression test: `stats` showed the files of another network without a word.
#[test]
fn stats_warns_of_a_wrong_or_missing_genesis_file() {
    let mut site = Site::solo();
    site.run("timed init --output other");
    let stats = "timed db stats --config my-node/config.toml";
    assert!(site.output(stats).contains("\ngenesis ") && site.ran.err.is_empty(), "{}", site.ran.err);
    for (genesis, warning) in [("other/genesis.toml", "belongs to the network"), ("typo", "was not checked")] {
        site.run(&format!("{stats} --genesis {genesis}"));
        assert!(site.ran.err.contains(warning), "{}", site.ran.err);
        site.run(&format!("{stats} --genesis {genesis} --json"));
        assert!(site.ran.json()["warning"].as_str().unwrap().contains(warning));
    }
}

#[test]
fn the_command_in_the_message_replaces_files_of_a_layout_that_is_too_old() {
    let mut site = Site::solo();
    site.start("my-node");
    site.add_follower("follower");
    site.works("follower");
    // Journals were databases once.
    site.run("rm follower/data/journal.log");
    for file in ["journal.log", "blocks.redb"] {
        site.make_outdated(&format!("follower/data/{file}"));
        let said = site.refused("timed --config follower/config.toml", 2, &[&format!("{file} has layout version")]);
        site.run(&command_in(&said, "timed db repair"));
        site.works("follower");
    }
}
