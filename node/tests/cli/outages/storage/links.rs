//! Parts of a data directory on other disks (D-8, D-23).

use super::{Chain, Layout, SHORT, START, flip};
use crate::relaunch::stopped::Stopped;
use crate::remedies::site::command_in;
use timecoin_harness::{Node, can_mount, until};

const NAME: &str = "node-1";

/// Regression test: `--delete-blocks` deleted a validator key, and the start emptied `snapshots/`.
#[test]
fn upkeep_keeps_the_links_and_all_other_files_of_a_disk_d_8() {
    let chain = Chain::stopped(Layout::Segments);
    let prepare = "mv data/blocks disk; mv data/*.redb disk/; rm -rf data/snapshots
        ln -s ../disk data/blocks; ln -s ../disk data/snapshots; ln -s ../disk/{blocks,ledger}.redb data/
        mkdir disk/backup; for copy in backup/validator.key notes.part 7.blocks; do cp validator.key disk/$copy; done";
    let check = "for copy in backup/validator.key notes.part 7.blocks; do cmp validator.key disk/$copy; done
        for link in blocks snapshots blocks.redb ledger.redb; do test -L data/$link; done";
    chain.script(NAME, &format!("{prepare}; echo > disk/chain-1.part"), 0);
    let validator = Node::start(&mut chain.validator());
    until("the start's cleanup", || !chain.data(NAME).join("snapshots/chain-1.part").exists());
    validator.stop("-TERM");

    for file in ["ledger.redb", "blocks.redb"] {
        flip(&chain.data(NAME).join(file), [0]);
        let said = chain.script(NAME, &format!("timed db repair; timed db verify; {check}"), 0);
        assert!(said.contains(&format!("disk/{file}.saved-1")), "{said}");
    }
    chain.script(NAME, "timed db prune --keep-epochs 12", 0);
    flip(&chain.data(NAME).join("blocks.redb"), [0]);
    chain.script(NAME, "timed db repair --delete-blocks; test ! -e disk/0000000000.blocks", 0);
    assert_eq!(Node::start(&mut chain.validator()).height(), 0);
    chain.script(NAME, check, 0);
}

/// Regression test: the databases of the snapshot replaced the links.
#[test]
fn a_new_node_adopts_a_snapshot_into_its_linked_databases() {
    let chain = Chain::stopped(Layout::Segments);
    chain.export_later();
    // The second run resumes after a kill between the copy of the blocks and its renaming.
    for (name, progress) in [("new", ""), ("killed", "mv data/next/blocks.redb disk/blocks.next")] {
        Node::start(&mut chain.network.timed(name)).stop("-TERM");
        let link = "mkdir disk; mv data/*.redb disk/; ln -s ../disk/{blocks,ledger}.redb data/";
        chain.script(
            name,
            &format!("{link}; timed snapshot import --data-dir data/next ../{NAME}/snapshot; {progress}"),
            0,
        );
        assert!(Node::start(&mut chain.network.timed(name)).height() > SHORT);
        chain.script(name, "test -L data/blocks.redb; test -L data/ledger.redb; timed db verify", 0);
    }
}

/// Regression test: an empty database replaced the link.
#[test]
fn a_link_to_a_disk_that_is_not_mounted_is_refused() {
    let chain = Chain::stopped(Layout::Segments);
    for name in ["blocks.redb", "ledger.redb", "blocks"] {
        chain.script(NAME, &format!("mv data/{name} away; ln -s ../{name} data/"), 0);
        for command in [START, "timed db verify", "timed db repair --delete-blocks", "timed db backup backup"] {
            let said = chain.script(NAME, &format!("exec {command}"), 4);
            assert!(said.contains("is its disk mounted?"), "{said}");
        }
        chain.script(NAME, &format!("mv away {name}; timed db verify"), 0);
    }
}

/// Regression test: the validator wrote its next blocks under the mount point.
#[test]
fn a_bare_mount_point_is_refused_until_a_repair_accepts_the_loss() {
    let chain = Chain::stopped(Layout::Segments);
    let said = chain.script(NAME, &format!("rm data/blocks/*; exec {START}"), 4);
    assert!(said.contains("is its disk mounted?"), "{said}");
    chain.script(NAME, &command_in(&said, "timed db repair"), 0);
    Node::start(&mut chain.validator()).await_blocks(2);
}

/// Regression test: a copied link passed as a backup, and two nodes wrote to the same segments.
#[test]
fn a_second_directory_cannot_use_the_segments_of_a_running_node() {
    let chain = Chain::new(Layout::Segments);
    // The first run creates the folder, and the second one finds it.
    for _ in 0..2 {
        let validator = Node::start(&mut chain.validator());
        Layout::Segments.await_at(&validator);
        validator.await_blocks(2);
        chain.script(NAME, "rm -rf copy; mkdir copy; cp data/{LOCK,blocks.redb} copy/; ln -s ../data/blocks copy/", 0);
        for command in [START, "timed db verify", "timed db repair"] {
            assert!(chain.script(NAME, &format!("exec {command} --data-dir copy"), 3).contains("not a copy"));
        }
        validator.stop("-TERM");
    }
    assert!(chain.script(NAME, "timed db verify --data-dir copy", 0).contains("not a copy"));
    assert!(chain.script(NAME, "timed db backup copy", 2).contains("has a link"));
}

/// Regression test: health reported the disk of `data/` until the node stopped.
#[test]
fn health_and_the_stop_follow_the_fullest_disk_d_23() {
    if !can_mount() {
        return;
    }
    let chain = Chain::new(Layout::Segments);
    let start_on = |size: &str, prepare: &str| {
        let script = format!("mount -t tmpfs -o size={size} disk disk; {prepare}; exec \"$0\" \"$@\"");
        chain.network.wrapped(&["unshare", "--mount", "sh", "-ec", &script], NAME)
    };
    chain.script(NAME, "mkdir disk", 0);
    let mut node = Node::start(&mut start_on("260m", "mkdir data; touch data/LOCK; ln -s ../disk data/blocks"));
    node.await_health(" MB are left for data/blocks; free some space");
    until("the metric", || node.get("/metrics").contains("\ntimecoin_disk_free_bytes 27"));
    chain.script(NAME, &format!("head -c 5M /dev/zero > /proc/{}/cwd/disk/other", node.process.id()), 0);
    assert_eq!(node.process.wait().code(), Some(4));
    chain.network.await_log(NAME, "MB are left on the disk with data/blocks");

    let node = Node::start(start_on("50m", "rm -r data").arg("--set=validator.history_file=disk/history"));
    node.await_health(" MB are left for the vote history");
}

#[test]
fn a_relaunch_leaves_the_blocks_of_both_chains_on_their_disk() {
    let mut net = Stopped::new();
    net.build();
    net.run(
        "timed db backup @1 net/node-1/disk; cd net/node-1; rm data/blocks.redb; echo > disk/blocks/notes
        ln -s ../disk/blocks ../disk/blocks.redb data/",
    );
    let said = net.run("timed relaunch switch @1; timed db verify --config net/node-1/data/old-chain/config.toml");
    assert!(said.contains("blocks 1 to 43,"), "{said}");
    net.run("test -L net/node-1/data/blocks; test -e net/node-1/data/blocks/notes; timed db verify @1");
}
