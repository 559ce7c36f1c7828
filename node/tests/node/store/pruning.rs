//! Tests of pruning old blocks (`SPEC.md` D-24).

use crate::store::support::disk::Disk;
use crate::store::support::solo::{MEMO, Solo, Stopped};
use crate::store::support::{Choices, flatten};
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};
use std::sync::Arc;
use timecoin_core::config::Retention;
use timecoin_core::store::{ChainReader, Disks, KeptSnapshots, Maintenance, Store};
use timecoin_protocol::address::Owner;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::trust::TrustedSet;
use timecoin_protocol::validator::{Epoch, Height};

/// Epochs that the nodes keep.
const KEPT: u64 = 12;
/// Length of the chain, which exceeds the number of blocks kept.
const BLOCKS: u64 = 90;

const TRANSACTIONS: TableDefinition<'static, &[u8; 32], (u64, u32)> = TableDefinition::new("transactions");
const HISTORY: TableDefinition<'static, &[u8; 32], &[u8; 32]> = TableDefinition::new("history");
const MEMOS: TableDefinition<'static, &[u8; 32], ()> = TableDefinition::new("memos");
const BLOCK_HASHES: TableDefinition<'static, &[u8; 32], u64> = TableDefinition::new("block_hashes");

/// Returns the first of the blocks that are kept.
fn kept_from(chain: &ChainReader, epoch: Epoch) -> Height {
    chain.epoch(Epoch(epoch.0 - KEPT)).unwrap().unwrap().first
}

/// Checks that the blocks start at `first`, and that each still has a header path from genesis.
fn begins_at(chain: &ChainReader, genesis: &Genesis, first: Height) {
    assert_eq!(chain.first_block(), first);
    assert!(chain.block(Height(first.0 - 1)).unwrap().is_none());
    for height in (first.0..=chain.tip().0).map(Height) {
        assert!(chain.block(height).unwrap().is_some(), "block {height}");
        let begin = TrustedSet::of_genesis(genesis);
        let path = chain.path_to(height, &begin, None).unwrap();
        let lead = |set: TrustedSet, header| set.follow(header, &genesis.hash(), &genesis.params, None);
        assert_eq!(path.iter().try_fold(begin, lead).unwrap().height, height);
    }
}

#[test]
fn old_blocks_and_their_payments_are_removed_and_the_node_goes_on_d_24() {
    let node = Stopped::at(BLOCKS);
    let genesis = &node.solo.genesis;
    let opened = node.open().unwrap();
    let chain = Arc::clone(&opened.reader);
    let first = kept_from(&chain, node.state.epoch);
    assert!(chain.transaction(&node.paid[0]).unwrap().is_some());

    let snapshots = KeptSnapshots::new(Arc::clone(&chain), Arc::clone(genesis));
    snapshots.prune(Retention::Epochs(KEPT), None).unwrap();
    begins_at(&chain, genesis, first);
    assert!(chain.transaction(&node.paid[0]).unwrap().is_none());
    let owner = Owner::from(&node.solo.key.public());
    let history = chain.history_of(&owner, None, usize::MAX).unwrap();
    assert!(!history.is_empty() && history.iter().all(|(height, ..)| *height >= first), "{history:?}");
    // A query from an earlier height still reveals that pruned payments existed.
    assert!(chain.next_block_of(&owner, Height(1)).unwrap().unwrap() < first);

    let mut running = node.solo.start(opened).unwrap();
    let paid = running.pay(50).unwrap();
    running.run_to(BLOCKS + 20).unwrap();
    let stored = chain.transaction(&paid).unwrap().unwrap();
    let with_memo = chain.history_with_memo(&owner, MEMO.as_bytes(), None, usize::MAX).unwrap();
    assert_eq!(with_memo, Some(vec![(stored.height, stored.position, paid)]));
    snapshots.prune(Retention::Epochs(KEPT), None).unwrap();
    let first = kept_from(&chain, running.consensus.engine().chain_state().epoch);
    begins_at(&chain, genesis, first);
    running.consensus.close().unwrap();
    drop((running.reader, snapshots, chain));

    begins_at(&node.open().unwrap().reader, genesis, first);
    let report = Maintenance::of(&node.data, Some(node.history.path.clone())).unwrap().verify(genesis, true, &|_| {});
    assert!(report.faults.is_empty(), "{:?}", report.faults);

    // No rows of pruned blocks remain.
    flatten(&node.ledger());
    let database = Database::open(node.ledger()).unwrap();
    let tables = database.begin_read().unwrap();
    let transactions = tables.open_table(TRANSACTIONS).unwrap();
    assert!(transactions.iter().unwrap().all(|row| row.unwrap().1.value().0 >= first.0));
    let hashes = tables.open_table(BLOCK_HASHES).unwrap();
    assert!(hashes.iter().unwrap().all(|row| row.unwrap().1.value() >= first.0));
    let memos = tables.open_table(MEMOS).unwrap();
    assert!(memos.iter().unwrap().all(|row| row.unwrap().0.value()[20..28] >= first.0.to_be_bytes()[..]));
    let summaries = tables.open_table(TableDefinition::<&[u8; 12], &[u8]>::new("summaries")).unwrap();
    assert!(summaries.first().unwrap().unwrap().0.value()[..8] >= first.0.to_be_bytes()[..]);
    let history = tables.open_table(HISTORY).unwrap();
    let txids = history.iter().unwrap().map(|row| *row.unwrap().1.value());
    let removed = txids.filter(|txid| transactions.get(txid).unwrap().is_none()).count();
    assert_eq!(removed, 1, "the last entry of the only owner");
}

/// Whichever unsynced writes survive, the node has all blocks from some height on, and prunes the
/// rest next time.
#[test]
fn a_power_failure_while_blocks_are_removed_costs_nothing_d_24() {
    let solo = Solo::new(5);
    let disks = solo.disks();
    let open = |disks: &Disks<Disk>| Store::open_on(disks.clone(), None, &solo.genesis, Some(solo.key.public()));
    let mut running = solo.start_on(&disks).unwrap();
    running.pay_some(0, 4).unwrap();
    running.run_to(BLOCKS).unwrap();
    let epoch = running.consensus.engine().chain_state().epoch;
    running.consensus.close().unwrap();
    let first = kept_from(&running.reader, epoch);
    drop(running.reader);
    let [journal, blocks, ledger] = [&disks.journal, &disks.blocks, &disks.ledger].map(Disk::bytes);

    let mut luck = Choices(1);
    let (mut begun, mut operations, mut completed) = (0, 0, 0);
    // Alternate between failing the block disk and the ledger disk.
    while completed < 2 {
        let disks = Disks {
            journal: Disk::of(journal.clone()),
            blocks: Disk::of(blocks.clone()),
            ledger: Disk::of(ledger.clone()),
        };
        let chain = open(&disks).unwrap().reader;
        let failing = if operations % 2 == 0 { &disks.ledger } else { &disks.blocks };
        failing.fail_after(operations / 2);
        let pruned =
            KeptSnapshots::new(Arc::clone(&chain), Arc::clone(&solo.genesis)).prune(Retention::Epochs(KEPT), None);
        drop(chain);
        let mut restored = |disk: &Disk| disk.after_power_loss(|| luck.below(2) == 0);
        let disks = Disks {
            journal: restored(&disks.journal),
            blocks: restored(&disks.blocks),
            ledger: restored(&disks.ledger),
        };
        let chain = open(&disks).unwrap().reader;
        if chain.first_block() == Height(1) {
            assert!(chain.block(Height(1)).unwrap().is_some(), "nothing was removed");
        } else {
            begins_at(&chain, &solo.genesis, first);
            begun += 1;
        }
        KeptSnapshots::new(Arc::clone(&chain), Arc::clone(&solo.genesis)).prune(Retention::Epochs(KEPT), None).unwrap();
        begins_at(&chain, &solo.genesis, first);
        completed = if pruned.is_ok() { completed + 1 } else { 0 };
        operations += 1;
    }
    assert!(begun > 1 && operations > 10, "{begun} of {operations} failures came when removing had begun");
}
