//! Completing the index of memos from stored blocks (`FORMATS.md` D-29).

use crate::store::support::solo::{MEMO, Stopped};
use crate::store::support::{Chain, edit_database, flatten};
use redb::TableDefinition;
use std::path::Path;
use timecoin_core::store::Store;
use timecoin_protocol::address::Owner;
use timecoin_protocol::engine::{Journal, Ledger, Record};

/// Empties the index and sets its end, as if an earlier program had written the blocks above it.
fn cut_index(ledger: &Path, end: u64) {
    flatten(ledger);
    edit_database(ledger, |transaction| {
        transaction.delete_table(TableDefinition::<&[u8; 32], ()>::new("memos")).unwrap();
        let mut meta = transaction.open_table(TableDefinition::<&str, &[u8]>::new("meta")).unwrap();
        meta.insert("memos", end.to_le_bytes().as_slice()).unwrap();
    });
}

#[test]
fn indexing_goes_on_after_a_restart_and_omits_no_block_between_batches() {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new();
    let mut opened = Store::open(dir.path(), &chain.genesis).unwrap();
    for _ in 0..42 {
        chain.utxos.clear(); // the model copies them for each block
        let grown: Vec<_> = (0..100).map(|_| chain.grow(0, 1)).collect();
        grown.iter().for_each(|grown| opened.ledger.push(&grown.delta));
        opened.journal.append(&Vec::from_iter(grown.into_iter().map(|grown| Record::Block(grown.block)))).unwrap();
        opened.ledger.publish().unwrap();
    }
    opened.ledger.checkpoint().unwrap();
    drop(opened);
    cut_index(&dir.path().join("ledger.redb"), 10);
    let open = || Store::open(dir.path(), &chain.genesis).unwrap().reader;
    assert_eq!([(); 3].map(|()| open().index_memos().unwrap()), [true, true, false]);
    let reader = open();
    for (owner, height, position, txid) in &chain.history[10..] {
        let found = reader.history_with_memo(owner, &height.0.to_le_bytes(), None, 2).unwrap();
        assert_eq!(found, Some(vec![(*height, *position, *txid)]));
    }
}

#[test]
fn the_index_stays_incomplete_until_a_damaged_block_is_mended() {
    let node = Stopped::new();
    let block = node.open().unwrap().reader.transaction(&node.paid[0]).unwrap().unwrap().block;
    cut_index(&node.ledger(), 0);
    node.edit_blocks(|transaction| {
        let mut blocks = transaction.open_table(TableDefinition::<u64, &[u8]>::new("blocks")).unwrap();
        blocks.insert(block.block.header.height.0, b"rot".as_slice()).unwrap();
    });
    let reader = node.open().unwrap().reader;
    let owner = Owner::from(&node.solo.key.public());
    let found = || reader.history_with_memo(&owner, MEMO.as_bytes(), None, 50).unwrap().map(|found| found.len());
    assert!(reader.index_memos().is_err());
    assert_eq!(found(), None);
    assert_eq!(reader.mend(&node.solo.genesis, &[block]).unwrap(), 1);
    assert!(reader.index_memos().unwrap());
    assert_eq!(found(), Some(node.paid.len()));
}
