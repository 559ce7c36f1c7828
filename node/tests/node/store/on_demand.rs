//! Snapshots that a node without old blocks writes when a peer asks for one (`SPEC.md` D-21).

use super::support::solo::Solo;
use std::sync::Arc;
use timecoin_core::config::Retention;
use timecoin_core::store::{KeptSnapshots, Maintenance, Store, Trust, import_snapshot};
use timecoin_protocol::validator::Height;

const EPOCH_BLOCKS: u64 = 4;

/// A halted chain may stand at any block, and one that closes an epoch can have no snapshot itself.
#[test]
fn a_pruned_node_has_a_snapshot_to_offer_at_every_height_of_an_epoch_d_21() {
    let (solo, home) = (Solo::new(EPOCH_BLOCKS), tempfile::tempdir().unwrap());
    let (dir, history) = (home.path().join("data"), solo.history(home.path()));
    let open = || Store::open_with(&dir, &solo.genesis, Some(&history)).unwrap();
    let (mut tip, mut closing_blocks) = (3 * EPOCH_BLOCKS, 0);
    for round in 0..4 {
        let mut running = solo.start(open()).unwrap();
        running.pay_some(5 * round, 5).unwrap();
        running.run_to(tip + 1).unwrap();
        tip = running.reader.tip().0;
        let block = running.reader.block(Height(tip)).unwrap().unwrap();
        let closes = block.block.header.closes_epoch();
        closing_blocks += u64::from(closes);
        running.consensus.close().unwrap();
        drop(running.reader);

        let keep_one = || {
            let snapshots = KeptSnapshots::new(open().reader, Arc::clone(&solo.genesis));
            let height = snapshots.keep_one().unwrap();
            assert_eq!(snapshots.keep_one().unwrap(), None, "one is enough");
            height
        };
        if round == 0 {
            assert_eq!(keep_one(), None, "it has all blocks");
        }
        Maintenance::of(&dir, Some(history.path.clone())).unwrap().prune(&solo.genesis, Retention::Epochs(1)).unwrap();
        let height = keep_one().unwrap();
        assert_eq!(height, Height(tip - u64::from(closes)));

        let file = dir.join(format!("snapshots/chain-{height}.snapshot"));
        let trust = Trust { block: None, checkpoints: &[], known: None, now_ms: 0 };
        let imported = import_snapshot(&home.path().join(format!("peer-{tip}")), &solo.genesis, &file, trust).unwrap();
        assert_eq!(imported.block.hash, if closes { block.block.header.parent } else { block.commit.block });
    }
    assert!((1..4).contains(&closing_blocks), "{closing_blocks}");
}
