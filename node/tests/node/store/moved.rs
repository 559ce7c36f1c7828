//! A vote history meets blocks that are older or newer than itself (`SPEC.md` D-16, D-19, D-21).

use crate::store::support::solo::{Running, Stopped};
use std::fs;
use timecoin_core::store::{HistoryAt, Store, Trust, export_history, export_snapshot, import_history, import_snapshot};
use timecoin_protocol::engine::{Cause, Journal, Record, Signing};
use timecoin_protocol::validator::Height;

fn start(stopped: &Stopped) -> Running {
    stopped.solo.start(stopped.open().unwrap()).unwrap()
}

fn run_to(stopped: &Stopped, height: u64) {
    let mut running = start(stopped);
    running.run_to(height).unwrap();
    running.consensus.close().unwrap();
}

/// Regression test: one start without the data directory erased the records.
#[test]
fn a_history_stays_untouched_while_its_blocks_are_missing_d_16() {
    let stopped = Stopped::at(6);
    let mut running = start(&stopped);
    let paid = running.pay(50).unwrap();
    drop(running);
    let (history, unmounted) = (fs::read(&stopped.history.path).unwrap(), stopped.data.with_extension("unmounted"));
    fs::rename(&stopped.data, &unmounted).unwrap();
    for stops_cleanly in [false, true] {
        let running = start(&stopped);
        assert_eq!((running.consensus.engine().awaited_tip().is_some(), running.told.votes.len()), (true, 0));
        if stops_cleanly {
            running.consensus.close().unwrap();
        }
    }
    assert!(fs::read(&stopped.history.path).unwrap() == history);

    fs::remove_dir_all(&stopped.data).unwrap();
    fs::rename(&unmounted, &stopped.data).unwrap();
    let mut running = start(&stopped);
    running.run_to(9).unwrap();
    assert!(running.reader.transaction(&paid).unwrap().is_some());
}

#[test]
fn a_history_stays_untouched_by_a_snapshot_below_its_tip_d_16_d_21() {
    let stopped = Stopped::at(7);
    let (genesis, file) = (&stopped.solo.genesis, stopped.data.with_extension("snapshot"));
    export_snapshot(&stopped.data, genesis, &file).unwrap();
    run_to(&stopped, 12);
    let history = fs::read(&stopped.history.path).unwrap();
    fs::remove_dir_all(&stopped.data).unwrap();
    import_snapshot(&stopped.data, genesis, &file, Trust { block: None, checkpoints: &[], known: None, now_ms: 0 })
        .unwrap();
    let running = start(&stopped);
    let engine = running.consensus.engine();
    assert_eq!((engine.chain_state().height, engine.awaited_tip()), (Height(7), Some(Height(12))));
    running.consensus.close().unwrap();
    assert!(fs::read(&stopped.history.path).unwrap() == history);
}

#[test]
fn an_export_is_stale_if_a_later_block_has_a_precommit_of_its_key_d_16() {
    let stopped = Stopped::at(3);
    let copy = HistoryAt { path: stopped.data.with_extension("history"), ..stopped.history.clone() };
    fs::copy(&stopped.history.path, &copy.path).unwrap();
    let file = stopped.data.with_extension("export");
    export_history(&copy, &file).unwrap();
    run_to(&stopped, 6);
    fs::remove_file(&stopped.history.path).unwrap();
    import_history(&stopped.history, stopped.solo.genesis.hash(), &file).unwrap();
    let signing = start(&stopped).consensus.engine().signing();
    assert!(matches!(signing, Signing::Disabled(found) if found.cause == Cause::OlderThanBlocks), "{signing:?}");
}

/// Regression test: only the height was compared, and a sole validator asks no peer (D-33).
#[test]
fn a_copy_that_lacks_the_votes_of_one_payment_or_block_does_not_sign_d_33() {
    for has_block in [false, true] {
        let stopped = Stopped::at(3);
        let mut running = start(&stopped);
        let (copy, height) = (fs::read(&stopped.history.path).unwrap(), running.reader.tip());
        let paid = running.pay(50).unwrap();
        assert_eq!(running.reader.tip(), height);
        running.run_to(height.0 + u64::from(has_block)).unwrap();
        drop(running); // a crash
        let real = fs::read(&stopped.history.path).unwrap();

        fs::write(&stopped.history.path, copy).unwrap();
        let signing = start(&stopped).consensus.engine().signing();
        assert!(matches!(signing, Signing::Disabled(found) if found.cause == Cause::OlderThanBlocks), "{signing:?}");

        fs::write(&stopped.history.path, real).unwrap();
        let mut running = start(&stopped);
        running.run_to(height.0 + 3).unwrap();
        assert!(running.reader.transaction(&paid).unwrap().is_some());
    }
}

#[cfg(unix)]
#[test]
fn a_vote_that_follows_the_deletion_of_its_history_survives_a_crash_d_32() {
    let stopped = Stopped::at(3);
    let mut running = start(&stopped);
    let link = HistoryAt { path: stopped.data.with_extension("link"), ..stopped.history.clone() };
    fs::hard_link(&stopped.history.path, &link.path).unwrap();
    fs::remove_file(&stopped.history.path).unwrap();
    let paid = running.pay(50).unwrap();
    drop(running);
    assert!(timecoin_core::store::show_history(&link).unwrap().unwrap().head.is_retired);
    let mut running = start(&stopped);
    running.run_to(8).unwrap();
    assert!(running.reader.transaction(&paid).unwrap().is_some());
}

/// Version 0.5.0 counted its rescues from 1, and left links that dangle once their remedy was followed.
#[cfg(unix)]
#[test]
fn a_start_takes_the_further_one_of_a_history_and_its_rescue_d_32() {
    let stopped = Stopped::at(3);
    let path = &stopped.history.path;
    let rescued = |number: u8| format!("{}.rescued-{number}", path.display());
    let old = fs::read(path).unwrap();
    run_to(&stopped, 6);
    fs::write(rescued(1), &old).unwrap();
    std::os::unix::fs::symlink("moved-back", rescued(2)).unwrap();
    run_to(&stopped, 9);
    fs::rename(path, rescued(1)).unwrap();
    fs::write(path, &old).unwrap();
    run_to(&stopped, 12);
    assert!(!path.exists(), "the stale copy must not outlive the rescue");
}

/// Regression test: the second rescue of a second took the name of the first, and removed it as its predecessor.
#[cfg(unix)]
#[test]
fn a_history_survives_the_deletion_of_its_rescues_d_32() {
    let stopped = Stopped::at(3);
    let mut running = start(&stopped);
    for _ in 0..6 {
        let files = stopped.history.path.parent().unwrap().read_dir().unwrap().map(|file| file.unwrap().path());
        let mut histories =
            files.filter(|file| file.to_str().unwrap().starts_with(stopped.history.path.to_str().unwrap()));
        fs::remove_file(histories.next().unwrap()).unwrap();
        running.run_to(running.reader.tip().0 + 1).unwrap();
    }
    let tip = running.reader.tip();
    drop(running);
    run_to(&stopped, tip.0 + 3);
}

/// Regression test: reads pushed the latest blocks out of the cache, from which they are saved.
#[test]
fn the_latest_blocks_stay_in_memory_while_old_ones_are_read_d_32() {
    let stopped = Stopped::at(3);
    let mut running = start(&stopped);
    running.run_to(170).unwrap();
    let read = |height| running.reader.block(Height(height)).unwrap().unwrap();
    let latest = read(165);
    (1..=138).for_each(|height| drop(read(height)));
    assert!(std::sync::Arc::ptr_eq(&latest, &read(165)));
}

#[test]
fn a_rescue_that_was_cut_short_disables_signing_at_every_start_d_32() {
    let stopped = Stopped::at(3);
    fs::write(format!("{}.rescued-7", stopped.history.path.display()), "").unwrap();
    for _ in 0..2 {
        let signing = start(&stopped).consensus.engine().signing();
        assert!(matches!(signing, Signing::Disabled(_)), "{signing:?}");
    }
}

/// Returns a data directory that has got the blocks of `stopped` without a key.
fn follower_of(stopped: &Stopped) -> std::path::PathBuf {
    let (dir, source) = (stopped.data.with_extension("follower"), start(stopped).reader);
    let blocks = (1..=source.tip().0).map(|height| Record::Block(source.block(Height(height)).unwrap().unwrap()));
    let mut journal = Store::open(&dir, &stopped.solo.genesis).unwrap().journal;
    blocks.for_each(|block| journal.append(&[block]).unwrap());
    dir
}

#[test]
fn a_follower_that_gets_a_key_keeps_its_blocks_and_signs_unless_they_show_that_key_d_16() {
    for (number, doubt) in [(1, None), (0, Some(Cause::OlderThanBlocks))] {
        let stopped = Stopped::at(3);
        let key = timecoin_testkit::key(1, number).public();
        let history = HistoryAt { path: stopped.data.with_extension("history"), key };
        timecoin_core::store::create_history(&history).unwrap();
        let opened = Store::open_with(&follower_of(&stopped), &stopped.solo.genesis, Some(&history)).unwrap();
        assert_eq!((opened.past.doubt, opened.reader.tip()), (doubt, Height(3)));
    }
}
