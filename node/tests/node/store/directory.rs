//! Tests of data directory ownership and locking (`SPEC.md` D-8).

use crate::store::support::{Chain, edit_database, genesis, owner};
use timecoin_common::exit::Exit;
use timecoin_core::store::{Store, StoreError, StoreFile};
use timecoin_protocol::engine::{Journal, Ledger, Record};
use timecoin_protocol::validator::Height;

/// Covers the checks on opening a directory (D-8).
#[test]
fn two_nodes_cannot_share_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    let opened = Store::open(dir.path(), &genesis()).unwrap();
    let error = Store::open(dir.path(), &genesis()).unwrap_err();
    assert!(matches!(&error, StoreError::InUse { dir: found } if found == dir.path()));
    assert!(error.to_string().contains(dir.path().to_str().unwrap()), "{error}");

    // The lock is held until the last handle is dropped, since a reader may outlive the driver.
    let reader = std::sync::Arc::clone(&opened.reader);
    drop(opened);
    assert!(matches!(Store::open(dir.path(), &genesis()), Err(StoreError::InUse { .. })));
    drop(reader);
    Store::open(dir.path(), &genesis()).unwrap();
}

/// Covers the checks on opening a directory (D-8).
#[test]
fn a_directory_of_something_else_is_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("holiday.jpg"), "sea").unwrap();
    let error = Store::open(dir.path(), &genesis()).unwrap_err();
    assert!(matches!(&error, StoreError::Foreign { found, .. } if found == "holiday.jpg"), "{error}");
    assert!(error.to_string().contains("choose an empty or new directory"), "{error}");
    let left: Vec<_> = std::fs::read_dir(dir.path()).unwrap().collect();
    assert_eq!(left.len(), 1);
}

/// Regression test (D-8): a damaged page stopped the node with "entered unreachable code", naming
/// neither the file nor a remedy.
#[test]
fn a_damaged_page_is_an_error_that_names_its_file_and_what_to_do() {
    let (dir, mut chain) = (tempfile::tempdir().unwrap(), Chain::new());
    let mut opened = Store::open(dir.path(), &chain.genesis).unwrap();
    for _ in 0..20 {
        let grown = chain.grow(5, 1);
        opened.journal.append(&[Record::Block(grown.block)]).unwrap();
        opened.ledger.push(&grown.delta);
        opened.ledger.publish().unwrap();
    }
    opened.ledger.checkpoint().unwrap();
    drop(opened);
    let whole = [StoreFile::Blocks, StoreFile::Ledger].map(|file| {
        let path = dir.path().join(file.name());
        (file, std::fs::read(&path).unwrap(), path)
    });
    let mut errors = [0, 0];
    for (at, (file, bytes, damaged)) in whole.iter().enumerate() {
        for page in 0..bytes.len() / 4_096 {
            whole.iter().for_each(|(_, bytes, path)| std::fs::write(path, bytes).unwrap());
            let mut bytes = bytes.clone();
            bytes[page * 4_096..][..4_096].iter_mut().zip(0_u32..).for_each(|(byte, at)| *byte = (at * 167 + 13) as u8);
            std::fs::write(damaged, bytes).unwrap();
            let read = Store::open(dir.path(), &chain.genesis).and_then(|opened| {
                opened.reader.utxos_of(&owner(0), None, usize::MAX)?;
                (1..=20).try_for_each(|height| opened.reader.block(Height(height)).map(drop))
            });
            if let Err(error) = read {
                assert!(error.to_string().contains(file.name()), "{error}");
                assert_eq!(error.exit(), Exit::Database, "{error}");
                errors[at] += 1;
            }
        }
    }
    assert!(errors.iter().all(|errors| *errors > 3), "{errors:?} pages were missed");
}

#[test]
fn keys_and_settings_may_be_there_first() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["node.key", "timed.toml", "genesis.json", ".cookie"] {
        std::fs::write(dir.path().join(name), "x").unwrap();
    }
    Store::open(dir.path(), &genesis()).unwrap();
}

#[test]
#[cfg(unix)]
fn a_new_directory_is_its_owners_alone() {
    use std::os::unix::fs::PermissionsExt;
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("a/b");
    Store::open(&dir, &genesis()).unwrap();
    assert_eq!(std::fs::metadata(dir).unwrap().permissions().mode() & 0o777, 0o700);
}

#[test]
fn a_directory_of_another_network_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    drop(Store::open(dir.path(), &genesis()).unwrap());
    let other = timecoin_protocol::genesis::Genesis { name: "other".to_owned(), ..genesis() };
    let error = Store::open(dir.path(), &other).unwrap_err();
    assert!(matches!(
        error,
        StoreError::OtherGenesis { found, expected, .. } if found == genesis().hash() && expected == other.hash()
    ));
    Store::open(dir.path(), &genesis()).unwrap();
}

/// Covers the file layout (D-6) and the checks on opening a directory (D-8).
#[test]
fn a_directory_of_another_layout_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    drop(Store::open(dir.path(), &genesis()).unwrap());
    edit_database(&dir.path().join("blocks.redb"), |transaction| {
        let table = redb::TableDefinition::<&str, &[u8]>::new("meta");
        transaction.open_table(table).unwrap().insert("schema", [99, 0, 0, 0].as_slice()).unwrap();
    });
    let error = Store::open(dir.path(), &genesis()).unwrap_err();
    assert!(matches!(error, StoreError::OtherVersion { file: StoreFile::Blocks, found: 99, .. }), "{error}");
}

/// D-6: until version 6 a journal was a database.
#[test]
fn a_journal_of_an_earlier_version_is_named_as_such() {
    let dir = tempfile::tempdir().unwrap();
    drop(Store::open(dir.path(), &genesis()).unwrap());
    std::fs::remove_file(dir.path().join("journal.log")).unwrap();
    drop(redb::Database::create(dir.path().join("journal.log")).unwrap());
    let error = Store::open(dir.path(), &genesis()).unwrap_err();
    assert!(matches!(error, StoreError::OtherVersion { file: StoreFile::Journal, found: 6, .. }), "{error}");
}

#[test]
fn a_damaged_file_is_named_with_advice() {
    let files = [
        ("journal.log", "`timed db repair`"),
        ("blocks.redb", "`timed db repair`"),
        ("ledger.redb", "`timed db repair`"),
    ];
    for (file, advice) in files {
        let dir = tempfile::tempdir().unwrap();
        drop(Store::open(dir.path(), &genesis()).unwrap());
        std::fs::write(dir.path().join(file), vec![0x55; 100_000]).unwrap();
        let error = Store::open(dir.path(), &genesis()).unwrap_err();
        assert!(matches!(&error, StoreError::Corrupt { file: found, .. } if found.name() == file), "{error:?}");
        assert!(error.to_string().contains(file) && error.to_string().contains(advice), "{error}");
    }
}

fn add_checkpointed_block(dir: &std::path::Path, chain: &mut Chain) {
    let mut opened = Store::open(dir, &chain.genesis).unwrap();
    let grown = chain.grow(1, 1);
    opened.ledger.push(&grown.delta);
    opened.journal.append(&[Record::Block(grown.block)]).unwrap();
    opened.ledger.publish().unwrap();
    opened.ledger.checkpoint().unwrap();
}

/// A follower discards an outdated journal and continues from its blocks (D-8, D-16).
#[test]
fn an_old_journal_of_a_follower_begins_anew_with_the_blocks() {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new();
    drop(Store::open(dir.path(), &chain.genesis).unwrap());
    let journal = dir.path().join("journal.log");
    let old = std::fs::read(&journal).unwrap();

    add_checkpointed_block(dir.path(), &mut chain);

    std::fs::write(&journal, old).unwrap();
    let opened = Store::open(dir.path(), &chain.genesis).unwrap();
    assert_eq!((opened.reader.tip(), opened.state.height), (Height(1), Height(1)));
}

/// A ledger built from missing blocks does not belong with the other files (D-8).
#[test]
fn a_ledger_ahead_of_the_blocks_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new();
    add_checkpointed_block(dir.path(), &mut chain);
    std::fs::remove_file(dir.path().join("blocks.redb")).unwrap();
    let error = Store::open(dir.path(), &chain.genesis).unwrap_err();
    assert!(matches!(error, StoreError::Corrupt { file: StoreFile::Blocks, .. }), "{error}");
    assert!(error.to_string().contains("from different points in time"), "{error}");
}
