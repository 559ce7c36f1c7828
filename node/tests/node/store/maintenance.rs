//! Faults that `timed db` finds and repairs (`SPEC.md` D-22).

use crate::store::support::solo::Stopped;
use crate::store::support::{Choices, edit_database, flatten};
use redb::{ReadableTable, TableDefinition, WriteTransaction};
use std::path::PathBuf;
use timecoin_core::store::{Maintenance, MaintenanceReport, Remedy, StoreFile};

const BLOCKS: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("blocks");
const UTXOS: TableDefinition<'static, &[u8; 36], &[u8]> = TableDefinition::new("utxos");
const OWNER_UTXOS: TableDefinition<'static, &[u8; 64], &[u8]> = TableDefinition::new("owner_utxos");
const TRANSACTIONS: TableDefinition<'static, &[u8; 32], (u64, u32)> = TableDefinition::new("transactions");
const HISTORY: TableDefinition<'static, &[u8; 32], &[u8; 32]> = TableDefinition::new("history");
const MEMOS: TableDefinition<'static, &[u8; 32], ()> = TableDefinition::new("memos");

fn maintenance(node: &Stopped) -> Maintenance {
    Maintenance::of(&node.data, Some(node.history.path.clone())).unwrap()
}

fn verify(node: &Stopped) -> MaintenanceReport {
    maintenance(node).verify(&node.solo.genesis, true, &|_| {})
}

/// Returns all faults as text.
fn faults(node: &Stopped) -> String {
    verify(node).faults.iter().map(|fault| format!("{fault}\n")).collect()
}

fn repair(node: &Stopped) -> Vec<Remedy> {
    let report = verify(node);
    let maintenance = maintenance(node);
    let (remedies, left) = maintenance.remedies(report.faults);
    assert!(left.is_empty(), "{left:?}");
    remedies.iter().for_each(|remedy| maintenance.apply(*remedy, &node.solo.genesis).unwrap());
    remedies
}

fn files(node: &Stopped) -> Vec<(PathBuf, Vec<u8>)> {
    let files = [node.data.join("blocks.redb"), node.ledger(), node.history.path.clone()];
    files.into_iter().map(|path| (path.clone(), std::fs::read(path).unwrap())).collect()
}

#[test]
fn a_sound_node_is_found_sound_and_no_file_changes() {
    let node = Stopped::new();
    let before = files(&node);
    let report = verify(&node);
    assert!(report.faults.is_empty(), "{:?}", report.faults);
    let blocks = report.sound.iter().find(|text| text.starts_with("blocks.redb")).unwrap();
    assert!(blocks.contains("blocks 1 to 12") && blocks.contains("signatures of 12 checked"), "{blocks}");
    let statistics = maintenance(&node).statistics().unwrap();
    assert_eq!(statistics.blocks.map(|(first, last)| (first.0, last.0)), Some((1, 12)));
    assert!(files(&node) == before);
    assert_eq!(repair(&node), []);
}

/// Valid checksums do not prove that the rows belong to the chain.
#[test]
fn rows_that_belong_to_no_chain_are_found_although_their_checksums_are_right() {
    let blocks = |change_blocks: fn(&WriteTransaction)| {
        let node = Stopped::new();
        node.edit_blocks(change_blocks);
        faults(&node)
    };
    let found = blocks(|transaction| drop(transaction.open_table(BLOCKS).unwrap().remove(4).unwrap()));
    assert!(found.contains("block 4 is damaged (it is missing)"), "{found}");
    let found = blocks(|transaction| {
        let mut blocks = transaction.open_table(BLOCKS).unwrap();
        let other = blocks.get(5).unwrap().unwrap().value().to_vec();
        blocks.insert(4, other.as_slice()).unwrap();
    });
    assert!(found.contains("block 4 is damaged (it has a different height in its header)"), "{found}");
    let found = blocks(|transaction| {
        let mut blocks = transaction.open_table(BLOCKS).unwrap();
        let mut block = blocks.get(4).unwrap().unwrap().value().to_vec();
        *block.last_mut().unwrap() ^= 1; // the signature of its commit
        blocks.insert(4, block.as_slice()).unwrap();
    });
    assert!(found.contains("block 4 is damaged (") && found.contains("signature"), "{found}");

    let ledger = |change_ledger: fn(&WriteTransaction)| {
        let node = Stopped::new();
        flatten(&node.ledger());
        edit_database(&node.ledger(), change_ledger);
        let found = faults(&node);
        assert_eq!(repair(&node), [Remedy::RebuildLedger], "{found}");
        assert_eq!(faults(&node), "");
        let opened = node.open().unwrap();
        assert_eq!((&opened.state, opened.past.doubt), (&node.state, None));
        found
    };
    let found = ledger(|transaction| drop(transaction.open_table(UTXOS).unwrap().pop_last().unwrap()));
    assert!(found.contains("the set of unspent outputs after block 12"), "{found}");
    let found = ledger(|transaction| drop(transaction.open_table(OWNER_UTXOS).unwrap().pop_first().unwrap()));
    assert!(found.contains("the index of outputs by owner"), "{found}");
    let found = ledger(|transaction| drop(transaction.open_table(TRANSACTIONS).unwrap().pop_first().unwrap()));
    assert!(found.contains("its indexes lack transaction"), "{found}");
    let found = ledger(|transaction| drop(transaction.open_table(HISTORY).unwrap().pop_first().unwrap()));
    assert!(found.contains("its indexes lack a payment"), "{found}");
    let found = ledger(|transaction| drop(transaction.open_table(MEMOS).unwrap().pop_first().unwrap()));
    assert!(found.contains("its indexes lack a memo"), "{found}");
    let found = ledger(|transaction| {
        let mut summaries = transaction.open_table(TableDefinition::<&[u8; 12], &[u8]>::new("summaries")).unwrap();
        let key = *summaries.first().unwrap().unwrap().0.value();
        summaries.insert(&key, [0, 0, 0].as_slice()).unwrap();
    });
    assert!(found.contains("its summary of transaction"), "{found}");
}

/// Regression test: a node with a flipped ledger bit ran until that output was spent, then
/// disagreed with all others.
#[test]
fn a_wrong_bit_is_found_and_repaired_wherever_it_is() {
    let node = Stopped::new();
    // Remove unused pages, in which damage has no effect.
    for file in [StoreFile::Blocks, StoreFile::Ledger] {
        maintenance(&node).compact(file).unwrap().unwrap();
    }
    let whole = files(&node);
    let mut choices = Choices(3);
    for (at, file) in [StoreFile::Blocks, StoreFile::Ledger].into_iter().enumerate() {
        let (path, bytes) = &whole[at];
        let used: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
        let mut found = 0;
        for _ in 0..40 {
            whole.iter().for_each(|(path, bytes)| std::fs::write(path, bytes).unwrap());
            let mut bytes = bytes.clone();
            let place = used[choices.below(used.len())];
            bytes[place] ^= 1 << choices.below(8);
            std::fs::write(path, bytes).unwrap();
            found += usize::from(!repair(&node).is_empty());
            assert_eq!(faults(&node), "", "byte {place} of {file}");
            assert!(std::fs::read(&node.history.path).unwrap() == whole[2].1, "the vote history stays as it is");
            // The node must start either way, and lose nothing if no fault was found.
            node.open().unwrap_or_else(|error| panic!("byte {place} of {file}: {error}"));
        }
        assert!(found > 3, "{file}: {found} of 40");
    }
}
