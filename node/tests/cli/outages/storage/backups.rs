//! `timed db backup`, and nodes that are restored from it (D-31).

use super::{Chain, Layout, flip};
use crate::page::{scripts, section};
use crate::remedies::site::command_in;
use serde_json::{Value, json};
use timecoin_harness::{EPOCH_BLOCKS, Node, can_mount, run, until};

const NAME: &str = "node-1";
const BACK_UP: &str = "timed db backup ../backup";
/// The recipe in the manual of 7590b2e.
const COPY: &str = "mkdir -p -m 700 backup
    cp -Rpu my-node/data/LOCK my-node/data/blocks* backup/
    timed db verify --config my-node/config.toml --data-dir backup --validator-key=";

/// Returns a script of the manual.
fn page(part: usize) -> &'static str {
    let page = section(include_str!("../../../../docs/BACKUP.md"), "Back up an archive");
    scripts(page)[part]
}

fn back_up(chain: &Chain, code: i32) -> Value {
    serde_json::from_str(&chain.script(NAME, &format!("{BACK_UP} --json"), code)).unwrap()
}

/// Restores the backup as `new-node`, which must know all payments without a peer.
fn restore(chain: &Chain, height: u64) {
    let said = chain.script("", &format!("rm -rf new-node; {}", page(1)), 0);
    assert!(!said.contains("old copy"), "the new key has no other history: {said}");
    let restored = Node::start(&mut chain.archive("new-node"));
    restored.await_height(height);
    assert!((0..chain.paid.len()).all(|payment| chain.height_of("new-node", &restored, payment) > 0));
    restored.stop("-TERM");
    chain.script("new-node", "timed db verify --signatures", 0);
}

#[test]
fn a_running_node_is_backed_up_and_restored_as_the_page_says_and_by_the_released_recipe_d_31() {
    let mut chain = Chain::new(Layout::Segments);
    let validator = Node::start(&mut chain.validator());
    chain.script("", "timed init --dir my-node --genesis genesis.toml", 0);
    for scripts in [[page(0); 3], [COPY, COPY, page(0)]] {
        let archive = validator.join(chain.archive("my-node"));
        for script in scripts {
            chain.pay(NAME, &validator, 1);
            let height = validator.height();
            archive.await_height(height);
            chain.script("", script, 0);
            restore(&chain, height);
        }
        archive.stop("-TERM");
        chain.script("", "rm -r backup", 0);
    }
}

#[test]
fn a_later_run_copies_only_what_is_new_or_damaged_and_no_damage_of_the_node() {
    let chain = Chain::stopped(Layout::Segments);
    chain.script(NAME, "mv data/blocks disk; ln -s ../disk data/blocks", 0);
    let last = back_up(&chain, 0)["copied"][0]["last"].as_u64().unwrap();
    assert_eq!(back_up(&chain, 0)["copied"], json!([]));
    chain.export_later();
    assert_eq!(back_up(&chain, 0)["copied"][0]["first"], last + 1);
    // Regression test: `cp -u` skipped the files that a full disk had cut off.
    chain.script("backup", "truncate --size 60000 blocks/*.blocks; truncate --size 5000 blocks.redb", 0);
    assert!(back_up(&chain, 0)["copied"][0]["first"].as_u64() > Some(20));

    let (file, offsets) = chain.place_of(NAME, 1);
    flip(&file, offsets);
    assert_eq!(back_up(&chain, 0)["copied"], json!([]));
    restore(&chain, last);

    let said = chain.script(NAME, &format!("rm -r ../backup; {BACK_UP}"), 4);
    assert!(said.contains("the backup lacks block ") && !said.contains("is checked"), "{said}");
    chain.script(NAME, &command_in(&said, "timed db repair"), 0);
    let validator = Node::start(&mut chain.validator());
    let _peer = validator.join(chain.archive("new-node"));
    until("the mended block", || validator.metric("timecoin_mended_blocks_total") > 0);
    assert_eq!(back_up(&chain, 0)["missing"], json!([]));
}

/// Regression test: the message blamed the node, and advised a repair that changed nothing.
#[test]
fn damage_in_unused_slots_of_a_backup_is_not_blamed_on_the_node() {
    let chain = Chain::stopped(Layout::Segments);
    back_up(&chain, 0);
    // A segment begins with an index of 32 bytes for each of its 1,024 blocks.
    let segment = chain.last_block() / 1_024 * 1_024;
    let last_slot = 32 * 1_023;
    let noise = format!("printf '%032d' 7 | dd of=blocks/{segment:010}.blocks bs=1 seek={last_slot} conv=notrunc");
    chain.script("backup", &noise, 0);
    let said = chain.script(NAME, BACK_UP, 4);
    assert!(said.contains("back up to a new directory") && !said.contains("db repair"), "{said}");
    chain.script(NAME, "timed db backup ../new", 0);
}

#[test]
fn a_node_with_a_gap_is_backed_up_with_its_ledger_and_pruning_takes_nothing_from_the_backup() {
    let mut chain = Chain::stopped(Layout::Segments);
    chain.script(NAME, "timed db backup ../earlier", 0);
    chain.prepare_gap();
    let validator = Node::start(&mut chain.validator());
    assert!(chain.script(NAME, "timed db backup ../earlier", 2).contains("new directory"));
    assert_eq!(back_up(&chain, 0)["blocks"].as_array().unwrap().len(), 2);
    chain.pay(NAME, &validator, 1);
    validator.await_blocks(80);
    let height = validator.height();
    validator.stop("-TERM");
    let said = chain.script(NAME, &format!("{BACK_UP}; timed db prune --keep-epochs 12; {BACK_UP}"), 0);
    assert!(said.contains("removed blocks 1 to"), "{said}");
    restore(&chain, height);
}

/// Regression test: the node took a snapshot at once, and did not know the payments after the damage.
#[test]
fn a_node_with_a_damaged_backup_fetches_blocks_instead_of_a_snapshot_d_21() {
    let chain = Chain::stopped(Layout::Segments);
    back_up(&chain, 0);
    let validator = Node::start(&mut chain.validator());
    let has_snapshot = || run(&mut chain.shell(NAME, "ls data/snapshots/*.snapshot")).code == 0;
    until("a snapshot", has_snapshot);
    for block in [1, 10] {
        chain.script("", &format!("rm -rf new-node; {}", page(1)), 0);
        flip(&chain.data("new-node").join("blocks/0000000000.blocks"), [32 * block + 20]);
        let restored = validator.join(chain.network.timed("new-node"));
        restored.await_height(validator.height());
        assert!((0..chain.paid.len()).all(|payment| chain.height_of("new-node", &restored, payment) > 0));
    }
}

/// Regression test: storing the fetched block dropped the later ones of its segment.
#[test]
fn a_peer_that_is_behind_mends_a_restored_backup_without_loss() {
    let chain = Chain::stopped(Layout::Segments);
    chain.script(NAME, "mkdir ../peer; cp -r data ../peer/", 0);
    chain.export_later();
    let last = back_up(&chain, 0)["blocks"][0]["last"].as_u64().unwrap();
    chain.script("", page(1), 0);
    flip(&chain.data("new-node").join("blocks/0000000000.blocks"), [32 * 40 + 20]);
    let peer = Node::start(&mut chain.archive("peer"));
    let restored = peer.join(chain.archive("new-node"));
    chain.network.await_log("new-node", "restart the node then");
    restored.await_height(peer.height());
    restored.stop("-TERM");
    Node::start(&mut chain.archive("new-node")).await_height(last);
}

#[test]
fn a_pruned_node_without_its_ledger_still_adds_to_its_backup() {
    let chain = Chain::stopped(Layout::Table);
    let backed_up = back_up(&chain, 0)["copied"][0]["last"].as_u64().unwrap();
    chain.export_later();
    // Pruning must spare the blocks that the backup lacks, however many the validator has added.
    let epochs = 12 + (chain.last_block() - backed_up) / EPOCH_BLOCKS;
    chain.script(NAME, &format!("timed db prune --keep-epochs {epochs}; rm data/ledger.redb"), 0);
    assert!(chain.script(NAME, "timed db verify", 4).contains("restore a backup"));
    assert!(chain.script(NAME, "timed db backup new", 4).contains("the backup lacks blocks 1 to"));
    restore(&chain, back_up(&chain, 0)["copied"][0]["last"].as_u64().unwrap());
}

#[test]
fn a_wrong_place_is_refused_with_its_cause() {
    let chain = Chain::new(Layout::Segments);
    let other = Chain::new(Layout::Segments);
    chain.script("", "cp -a node-1 node-2; mkdir home; touch home/notes.txt", 0);
    for (chain, name) in [(&chain, NAME), (&chain, "node-2"), (&other, NAME)] {
        let node = Node::start(&mut chain.network.timed(name));
        node.await_height(3);
        node.stop("-TERM");
        chain.script(name, "timed db backup own", 0);
    }
    for (place, cause) in [
        ("data", "inside the node's data directory"),
        ("data/backup", "inside the node's data directory"),
        ("../node-2/data", "a node has run on"),
        ("../node-2/own", "another history"),
        (other.network.path("node-1/own").to_str().unwrap(), "another network"),
        ("../home", "notes.txt"),
        ("../unmounted/backup", "is its disk mounted?"),
    ] {
        let said = chain.script(NAME, &format!("timed db backup {place}"), 2);
        assert!(said.contains(cause), "{said}");
    }
    let mounted = |script| format!("unshare --mount sh -ec 'mount -t tmpfs -o size=400m disk ../home; {script}'");
    if !can_mount() {
        return;
    }
    let beside = mounted("cp -r data ../home/; cd ../home; timed db backup backup");
    assert!(chain.script(NAME, &beside, 4).contains("a disk that the node needs"));
    chain.script(NAME, &mounted("timed db backup ../home"), 0);
}
