//! Copies of damaged blocks are stored only if they are proven (`SPEC.md` D-27).

use crate::store::support::solo::Stopped;
use std::sync::Arc;
use timecoin_core::store::Maintenance;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::codec::encode;
use timecoin_protocol::keys::Signature;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;

const BLOCKS: u64 = 40;

fn blocks_of(node: &Stopped) -> Vec<Arc<CommittedBlock>> {
    let reader = node.open().unwrap().reader;
    (1..=BLOCKS).map(|height| reader.block(Height(height)).unwrap().unwrap()).collect()
}

/// Returns a validator that has its ledger and no block, and the blocks that it had.
fn without_blocks() -> (Stopped, Vec<Arc<CommittedBlock>>) {
    let node = Stopped::at(BLOCKS);
    let blocks = blocks_of(&node);
    std::fs::remove_file(node.data.join("blocks.redb")).unwrap();
    std::fs::remove_dir_all(node.data.join("blocks")).unwrap();
    let maintenance = Maintenance::of(&node.data, Some(node.history.path.clone())).unwrap();
    let repair = maintenance.repair_blocks(&node.solo.genesis, &|_| {}).unwrap();
    assert!(repair.faults.is_empty() && repair.to_fetch.len() == BLOCKS, "{repair:?}");
    drop(maintenance);
    (node, blocks)
}

#[test]
fn a_validator_without_any_block_goes_on_from_its_ledger_and_takes_them_all_back_d_27() {
    let (node, blocks) = without_blocks();
    let opened = node.open().unwrap();
    assert_eq!((&opened.state, opened.past.doubt), (&node.state, None));
    let mut running = node.solo.start(opened).unwrap();
    running.pay(50).unwrap();
    running.run_to(BLOCKS + 10).unwrap();
    assert_eq!(running.reader.mend(&node.solo.genesis, &blocks).unwrap(), BLOCKS);
    assert!(running.reader.damaged_blocks().is_empty());
    running.run_to(BLOCKS + 20).unwrap();
    running.consensus.close().unwrap();
    drop(running.reader);
    assert_eq!(blocks_of(&node), blocks);
    let maintenance = Maintenance::of(&node.data, Some(node.history.path.clone())).unwrap();
    assert!(maintenance.verify(&node.solo.genesis, true, &|_| {}).faults.is_empty());
}

#[test]
fn a_copy_that_differs_in_any_part_is_refused_d_27() {
    let (node, blocks) = without_blocks();
    let reader = node.open().unwrap().reader;
    let mend = |copy: CommittedBlock| reader.mend(&node.solo.genesis, &[Arc::new(copy)]).unwrap();
    let forgeries: [fn(&mut CommittedBlock); 7] = [
        |copy| copy.block.header.time_ms += 1,
        |copy| copy.block.coinbase.memo.push(0),
        |copy| copy.commit.signatures.clear(),
        |copy| copy.commit.signatures[0].signature = Signature([1; 64]),
        |copy| copy.block.listed.push(Default::default()),
        |copy| copy.block.listed.iter_mut().for_each(|listed| *listed = [0].into_iter().collect()),
        |copy| {
            for payment in &mut copy.block.transactions {
                *payment = Transaction::new(payment.body.clone(), vec![Signature([1; 64])]);
            }
        },
    ];
    let mut refused = [0; 7];
    for block in &blocks {
        for (forge, refused) in forgeries.iter().zip(&mut refused) {
            let mut copy = CommittedBlock::clone(block);
            forge(&mut copy);
            if copy != **block {
                assert_eq!(mend(copy), 0);
                *refused += 1;
            }
        }
        assert_eq!(mend(CommittedBlock::clone(block)), 1);
        assert_eq!(mend(CommittedBlock::clone(block)), 0, "an intact block is never replaced (D-3)");
    }
    assert!(refused.iter().all(|count| *count > 0), "{refused:?}");
}

/// A restart needs the blocks above the checkpoint, so the chain ends below a damaged one.
#[test]
fn a_damaged_block_above_the_checkpoint_is_awaited_like_a_lost_one_d_16() {
    let node = Stopped::at(BLOCKS);
    let mut running = node.solo.start(node.open().unwrap()).unwrap();
    running.run_to(BLOCKS + 5).unwrap();
    let damaged = encode(&*running.reader.block(Height(BLOCKS + 3)).unwrap().unwrap());
    drop(running);
    let path = node.data.join("blocks/0000000000.blocks");
    let mut bytes = std::fs::read(&path).unwrap();
    let at = bytes.windows(damaged.len()).position(|window| window == damaged).unwrap();
    bytes[at] ^= 1;
    std::fs::write(path, bytes).unwrap();
    let running = node.solo.start(node.open().unwrap()).unwrap();
    let engine = running.consensus.engine();
    assert_eq!((engine.chain_state().height.0, engine.awaited_tip()), (BLOCKS + 2, Some(Height(BLOCKS + 5))));
}

/// Returns the faults that `timed db verify` finds.
fn faults(node: &Stopped) -> String {
    let report = Maintenance::of(&node.data, None).unwrap().verify(&node.solo.genesis, false, &|_| {});
    report.faults.iter().map(|fault| format!("{fault}\n")).collect()
}

/// Regression test: such a backup was "in order", and the first start deleted all its segments.
#[test]
fn a_backup_without_its_first_blocks_is_a_fault_and_a_start_deletes_nothing_d_8() {
    // Its first blocks are in the table, as after an upgrade.
    let mut node = Stopped::at(8);
    crate::store::support::table::move_to_table(&node.data, 10);
    let mut running = node.solo.start(node.open().unwrap()).unwrap();
    running.run_to(BLOCKS).unwrap();
    node.state = running.consensus.engine().chain_state().clone();
    running.consensus.close().unwrap();
    drop(running.reader);
    std::fs::remove_file(node.ledger()).unwrap();
    assert_eq!(faults(&node), "");
    let table = std::fs::read(node.data.join("blocks.redb")).unwrap();
    std::fs::remove_file(node.data.join("blocks.redb")).unwrap();
    assert!(faults(&node).contains("blocks.redb is damaged (it is missing"), "{}", faults(&node));
    assert_eq!(node.open().unwrap().state.height, Height(0));
    assert!(faults(&node).contains("block 1 is damaged (it is missing)"), "{}", faults(&node));
    std::fs::write(node.data.join("blocks.redb"), table).unwrap();
    let running = node.solo.start(node.open().unwrap()).unwrap();
    assert_eq!(running.reader.tip(), node.state.height);
}

/// Regression test: the check ended at the cut, and called all files in order.
#[test]
fn a_backup_with_a_segment_that_was_cut_short_is_a_fault_d_22() {
    let node = Stopped::at(BLOCKS);
    std::fs::remove_file(node.ledger()).unwrap();
    let segment = std::fs::File::options().write(true).open(node.data.join("blocks/0000000000.blocks"));
    segment.unwrap().set_len(40_000).unwrap();
    assert!(faults(&node).contains(&format!(" to {BLOCKS} are damaged")), "{}", faults(&node));
}

/// Regression test: the repair listed all blocks as lost.
#[test]
#[cfg(unix)]
fn a_link_to_a_disk_that_is_not_mounted_is_no_loss_of_blocks_d_8() {
    let node = Stopped::at(BLOCKS);
    std::fs::remove_dir_all(node.data.join("blocks")).unwrap();
    std::os::unix::fs::symlink("unmounted", node.data.join("blocks")).unwrap();
    for error in [node.open().unwrap_err(), Maintenance::of(&node.data, None).unwrap_err()] {
        assert!(error.to_string().contains("cannot read the directory"), "{error}");
    }
}
