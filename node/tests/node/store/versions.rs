//! Databases of earlier versions (`SPEC.md` D-8).

use crate::store::support::solo::Stopped;
use crate::store::support::{edit_database, flatten};
use redb::{Database, ReadableDatabase, TableDefinition, TableHandle};
use std::path::Path;
use timecoin_core::store::{StoreError, StoreFile};
use timecoin_protocol::engine::Ledger;

const META: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("meta");
const BLOCKS: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("blocks");

/// A table that only the previous version had.
const GONE: TableDefinition<'static, u64, u64> = TableDefinition::new("gone");

/// Downgrades a ledger to a version without a migration, adding an obsolete table and removing a new one.
fn make_older(ledger: &Path) {
    flatten(ledger);
    edit_database(ledger, |transaction| {
        let mut meta = transaction.open_table(META).unwrap();
        meta.insert("schema", 9_u32.to_le_bytes().as_slice()).unwrap();
        transaction.open_table(GONE).unwrap().insert(1, 1).unwrap();
        transaction.delete_table(TableDefinition::<&[u8; 32], &[u8; 32]>::new("history")).unwrap();
    });
}

/// Regression test (D-8): adding a ledger table forced a refetch of the whole chain, and stopped a
/// validator from voting until the next epoch.
#[test]
fn a_ledger_of_an_earlier_version_is_made_anew_from_the_blocks() {
    let node = Stopped::new();
    make_older(&node.ledger());
    let opened = node.open().unwrap();
    assert_eq!((&opened.state, opened.past.doubt), (&node.state, None));
    for txid in &node.paid {
        assert!(opened.ledger.committed_at(txid).unwrap().is_some());
    }
    drop(opened);
    let ledger = Database::open(node.ledger()).unwrap();
    let read = ledger.begin_read().unwrap();
    let tables: Vec<String> = read.list_tables().unwrap().map(|table| table.name().to_owned()).collect();
    assert!(
        tables.iter().any(|name| name.starts_with("history")) && !tables.contains(&"gone".to_owned()),
        "{tables:?}"
    );
}

/// A ledger that started from a snapshot cannot be rebuilt from the blocks (D-20). If an upgrade
/// dropped it on all nodes, the money would be gone.
#[test]
fn a_ledger_that_began_with_a_snapshot_is_not_dropped_for_its_version() {
    let node = Stopped::new();
    make_older(&node.ledger());
    node.edit_blocks(|transaction| drop(transaction.open_table(BLOCKS).unwrap().remove(1).unwrap()));
    let error = node.open().unwrap_err();
    assert!(matches!(error, StoreError::OtherVersion { file: StoreFile::Ledger, .. }), "{error}");
    edit_database(&node.ledger(), |transaction| assert!(transaction.delete_table(GONE).unwrap(), "it is as it was"));
}

/// Blocks cannot be rebuilt from other files.
#[test]
fn blocks_of_a_version_from_which_no_step_leads_on_are_refused() {
    let node = Stopped::new();
    edit_database(&node.data.join("blocks.redb"), |transaction| {
        transaction.open_table(META).unwrap().insert("schema", 1_u32.to_le_bytes().as_slice()).unwrap();
    });
    let error = node.open().unwrap_err();
    assert!(matches!(error, StoreError::OtherVersion { file: StoreFile::Blocks, found: 1, .. }), "{error}");
    assert!(error.to_string().contains("timed db repair --delete-blocks"), "{error}");
}
