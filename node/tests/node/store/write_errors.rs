//! Fails each write and sync once, and checks that nothing acknowledged is lost
//! (`SPEC.md` D-1, D-11, D-13).

use crate::store::support::disk::Disk;
use crate::store::support::solo::{Running, Solo, Told};
use std::collections::BTreeMap;
use timecoin_core::driver::consensus::TurnError;
use timecoin_core::store::Disks;
use timecoin_protocol::engine::Signing;
use timecoin_protocol::wire::Vote;

/// Length of the run in blocks, enough to end an epoch and spread payments over several blocks.
const HEIGHT: u64 = 7;

/// Pays, decides blocks, compacts the log and makes checkpoints, until something fails.
fn run(running: &mut Running) -> Result<(), TurnError> {
    for height in 1..=HEIGHT {
        running.pay(height as usize)?;
        running.run_to(height)?;
        match height % 3 {
            0 => running.consensus.compact()?,
            1 => running.consensus.checkpoint()?,
            _ => {}
        }
    }
    Ok(())
}

/// Asserts that there is only one vote per round and phase, and per output.
fn assert_no_contradiction(votes: &[Vote]) {
    let mut cast = BTreeMap::new();
    for vote in votes {
        if let Vote::Block(vote) = vote {
            let place = (vote.height, vote.round, format!("{:?}", vote.phase));
            assert_eq!(*cast.entry(place).or_insert(vote.block), vote.block, "{vote:?}");
        }
    }
    assert!(!cast.is_empty());
}

/// Asserts that the node restarts from `disks`, remembers everything it sent, and continues.
fn assert_remembers(solo: &Solo, disks: &Disks<Disk>, told: &Told, context: &str) {
    let mut again = solo.start_on(disks).unwrap_or_else(|error| panic!("{context}: {error}"));
    for (height, block) in &told.blocks {
        assert_eq!(again.reader.block(*height).unwrap().as_ref(), Some(block), "{context}");
    }
    assert_eq!(again.consensus.engine().signing(), Signing::Enabled, "{context}");
    again.run_to(HEIGHT + 2).unwrap_or_else(|error| panic!("{context}: {error}"));
    for txid in &told.finals {
        assert!(again.reader.transaction(txid).unwrap().is_some(), "{context}: {txid} was final and is in no block");
    }
    assert_no_contradiction(&[told.votes.clone(), again.told.votes].concat());
}

#[test]
#[ignore = "in the full tier"]
fn a_write_that_fails_loses_nothing_that_was_told() {
    let solo = Solo::new(5);
    for file in ["journal", "blocks", "ledger"] {
        let mut failures = 0;
        for number in 0.. {
            let disks = solo.disks();
            // Create the files first, since a real node renames them into place atomically.
            for disk in [&disks.blocks, &disks.ledger] {
                drop(redb::Builder::new().create_with_backend(disk.clone()).unwrap());
            }
            let failing = match file {
                "journal" => &disks.journal,
                "blocks" => &disks.blocks,
                _ => &disks.ledger,
            };
            failing.fail_once_after(number);
            let mut told = Told::default();
            let outcome = solo.start_on(&disks).and_then(|mut running| {
                let outcome = run(&mut running);
                told = running.told;
                outcome
            });
            let context = format!("operation {number} of {file}");
            if !failing.has_failed_once() {
                outcome.unwrap_or_else(|error| panic!("{context} did not fail: {error}"));
                break;
            }
            failures += 1;
            // Test both a process crash and a power failure.
            let without_power = Disks {
                journal: disks.journal.after_power_loss(|| false),
                blocks: disks.blocks.after_power_loss(|| false),
                ledger: disks.ledger.after_power_loss(|| false),
            };
            assert_remembers(&solo, &disks, &told, &context);
            assert_remembers(&solo, &without_power, &told, &format!("{context}, and the power failed"));
        }
        assert!(failures > 20, "{file}: {failures}");
    }
}
