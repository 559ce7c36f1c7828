//! Tables as runs, and checkpoints in steps (`FORMATS.md` D-9, D-34).

use crate::store::support::disk::Disk;
use crate::store::support::{Chain, Choices, flatten};
use redb::{Database, ReadableDatabase, TableDefinition, TableHandle};
use std::path::Path;
use timecoin_core::store::{Disks, Opened, Store};
use timecoin_protocol::engine::{Journal, Ledger, Record};

/// Adds a block to the model and to the layers.
fn grow(opened: &mut Opened, chain: &mut Chain, payments: usize) {
    let grown = chain.grow(payments, 1);
    opened.ledger.push(&grown.delta);
    opened.journal.append(&[Record::Block(grown.block)]).unwrap();
    opened.ledger.publish().unwrap();
}

/// Returns a ledger's version, and whether any index has more than a plain table.
fn layout(ledger: &Path) -> (u8, bool) {
    let database = Database::open(ledger).unwrap();
    let read = database.begin_read().unwrap();
    let meta = read.open_table(TableDefinition::<&str, &[u8]>::new("meta")).unwrap();
    (meta.get("schema").unwrap().unwrap().value()[0], read.list_tables().unwrap().any(|it| it.name().contains('.')))
}

#[test]
fn a_ledger_of_version_10_gets_runs_and_their_version_and_answers_the_same_d_34() {
    let dir = tempfile::tempdir().unwrap();
    let ledger = dir.path().join("ledger.redb");
    let mut chain = Chain::new();
    drop(Store::open(dir.path(), &chain.genesis).unwrap());
    assert_eq!(layout(&ledger), (12, true));
    for _ in 0..2 {
        flatten(&ledger);
        assert_eq!(layout(&ledger), (10, false));
        let mut opened = Store::open(dir.path(), &chain.genesis).unwrap();
        for payments in [40, 1, 3, 0, 2, 1, 20, 2, 2, 1] {
            grow(&mut opened, &mut chain, payments);
            opened.ledger.checkpoint().unwrap();
            chain.assert_same(&opened.reader, &opened.ledger);
        }
        drop(opened);
        assert_eq!(layout(&ledger), (12, true));
    }
}

/// Small checkpoints follow large ones, so that merges last for many.
#[test]
#[ignore = "in the full tier"]
fn power_failures_during_merges_lose_and_revive_no_row_d_34() {
    for seed in 0..6 {
        let mut luck = Choices(seed);
        let mut chain = Chain::new();
        let mut disks = Disks { journal: Disk::default(), blocks: Disk::default(), ledger: Disk::default() };
        let mut opened = Store::open_on(disks.clone(), None, &chain.genesis, None).unwrap();
        let mut failures = 0;
        for _ in 0..40 {
            let before = chain.clone();
            let most = if luck.below(5) == 0 { 200 } else { 6 };
            let payments = luck.below(most);
            grow(&mut opened, &mut chain, payments);
            disks.ledger.fail_after(luck.below(100) as _);
            let is_written = opened.ledger.checkpoint().is_ok();
            failures += usize::from(!is_written);
            drop(opened);
            disks.ledger = disks.ledger.after_power_loss(|| luck.below(2) == 0);
            opened = Store::open_on(disks.clone(), None, &chain.genesis, None).unwrap();
            if opened.state.height != chain.state.height {
                assert!(!is_written, "seed {seed}");
                before.assert_same(&opened.reader, &opened.ledger);
                opened.ledger.push(&chain.blocks.last().unwrap().delta);
                opened.ledger.publish().unwrap();
                opened.ledger.checkpoint().unwrap();
            }
            chain.assert_same(&opened.reader, &opened.ledger);
        }
        assert!((5..35).contains(&failures), "seed {seed}: {failures}");
    }
}

/// The checkpoint has thousands of rows in each table, so it takes many steps, and merges.
#[test]
#[ignore = "in the full tier"]
fn a_power_failure_leaves_all_of_a_large_checkpoint_or_nothing_d_9() {
    let mut before = Chain::new();
    let disks = Disks { journal: Disk::default(), blocks: Disk::default(), ledger: Disk::default() };
    let mut opened = Store::open_on(disks.clone(), None, &before.genesis, None).unwrap();
    grow(&mut opened, &mut before, 1_000);
    opened.ledger.checkpoint().unwrap();
    drop(opened);
    let images = [&disks.journal, &disks.blocks, &disks.ledger].map(Disk::bytes);
    let mut after = before.clone();
    let grown = after.grow(2_500, 1);

    let mut luck = Choices(1);
    let mut failures = 0;
    for operations in (0..).step_by(23) {
        let [journal, blocks, ledger] = images.clone().map(Disk::of);
        let disks = Disks { journal, blocks, ledger };
        let mut opened = Store::open_on(disks.clone(), None, &before.genesis, None).unwrap();
        opened.ledger.push(&grown.delta);
        opened.journal.append(&[Record::Block(grown.block.clone())]).unwrap();
        opened.ledger.publish().unwrap();
        disks.ledger.fail_after(operations);
        let is_written = opened.ledger.checkpoint().is_ok();
        drop(opened);

        let ledger = disks.ledger.after_power_loss(|| luck.below(2) == 0);
        let opened = Store::open_on(Disks { ledger, ..disks }, None, &before.genesis, None).unwrap();
        let expected = if is_written || opened.state.height == after.state.height { &after } else { &before };
        expected.assert_same(&opened.reader, &opened.ledger);
        if is_written {
            break;
        }
        failures += 1;
    }
    assert!(failures > 5, "{failures}");
}
