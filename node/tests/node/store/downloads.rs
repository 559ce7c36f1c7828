//! The snapshots that a start finds: a finished download, and those for peers (`SPEC.md` D-21, D-28).

use super::support::edit_database;
use super::support::solo::Stopped;
use std::path::Path;
use std::sync::Arc;
use timecoin_core::store::{KeptSnapshots, Maintenance, Store, export_snapshot};
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::SnapshotRequest;

/// Puts a snapshot of `source` where a download ends, after `change` has seen its bytes.
fn download(source: &Stopped, data: &Path, change: impl FnOnce(&mut [u8])) {
    let file = data.join("next/download");
    std::fs::create_dir(data.join("next")).unwrap();
    export_snapshot(&source.data, &source.solo.genesis, &file).unwrap();
    let mut bytes = std::fs::read(&file).unwrap();
    change(&mut bytes);
    std::fs::write(file, bytes).unwrap();
}

#[test]
fn a_start_adopts_the_download_of_a_new_or_a_returning_node_d_21() {
    let (source, returning, new) = (Stopped::at(22), Stopped::at(7), tempfile::tempdir().unwrap());
    let genesis = &source.solo.genesis;
    drop(Store::open(new.path(), genesis).unwrap());
    for (data, had_blocks) in [(new.path(), false), (&returning.data, true)] {
        download(&source, data, |_| {});
        // An interrupted load of another snapshot has left a row.
        edit_database(&data.join("ledger.redb"), |transaction| {
            let staged = redb::TableDefinition::<&[u8; 36], &[u8]>::new("next_utxos");
            transaction.open_table(staged).unwrap().insert(&[1; 36], [2].as_slice()).unwrap();
        });
        let opened = Store::open(data, genesis).unwrap();
        assert_eq!(opened.state, source.state);
        assert_eq!(opened.reader.transaction(&returning.paid[0]).unwrap().is_some(), had_blocks);
        drop(opened);
        let faults = Maintenance::of(data, None).unwrap().verify(genesis, true, &|_| {}).faults;
        assert!(faults.is_empty() && !data.join("next").exists(), "{faults:?}");
    }
}

#[test]
fn a_damaged_or_outdated_download_is_dropped_and_changes_nothing_d_21() {
    let (source, node) = (Stopped::at(22), Stopped::at(7));
    let assert_unchanged = || {
        let opened = node.open().unwrap();
        assert_eq!((&opened.state, opened.past.doubt, opened.reader.first_block()), (&node.state, None, Height(1)));
        assert!(!node.data.join("next").exists());
    };
    for tenth in 0..10 {
        download(&source, &node.data, |bytes| bytes[bytes.len() * tenth / 10] ^= 1);
        assert_unchanged();
    }
    download(&Stopped::at(3), &node.data, |_| {});
    assert_unchanged();
}

/// Regression test: the download was deleted, although its block could be in place.
#[test]
fn a_download_outlasts_a_failure_of_storage_d_30() {
    let (source, node) = (Stopped::at(22), Stopped::at(7));
    download(&source, &node.data, |_| {});
    let intact = std::fs::read(node.ledger()).unwrap();
    std::fs::write(node.ledger(), [1; 9_000]).unwrap();
    assert!(node.open().is_err());
    timecoin_core::store::remove_unfinished(&node.data).unwrap();
    std::fs::write(node.ledger(), intact).unwrap();
    assert_eq!(node.open().unwrap().state, source.state);
}

/// Regression test: on a large ledger, it served none for the minutes in which it hashed them all.
#[test]
fn a_restarted_node_offers_its_snapshot_before_it_has_checked_the_outputs_d_21() {
    let node = Stopped::at(22);
    let restart = || KeptSnapshots::new(node.open().unwrap().reader, Arc::clone(&node.solo.genesis));
    restart().keep(node.state.height).unwrap();
    let snapshots = restart();
    snapshots.stop(); // ends the check before its first piece
    snapshots.find();
    assert!(snapshots.answer(SnapshotRequest::Latest).is_some());
}
