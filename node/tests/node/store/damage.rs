//! Tests of databases with a single flipped bit (`SPEC.md` D-8, D-22).

use crate::store::support::disk::Disk;
use crate::store::support::solo::Solo;
use crate::store::support::{Choices, solo};
use std::panic::{AssertUnwindSafe, catch_unwind};
use timecoin_core::driver::consensus::TurnError;
use timecoin_core::store::{Disks, StoreError};

const HEIGHT: u64 = 30;

/// Returns the disks of a validator that has stopped cleanly.
fn stopped(solo: &Solo) -> Disks<Disk> {
    let disks = solo.disks();
    let mut running = solo.start_on(&disks).unwrap();
    for height in 1..=HEIGHT {
        running.pay_some(height as usize * 4, 4).unwrap();
        running.run_to(height).unwrap();
    }
    running.consensus.close().unwrap();
    drop(running.reader);
    // Remove unused pages, in which damage has no effect.
    for disk in [&disks.blocks, &disks.ledger] {
        redb::Builder::new().create_with_backend(disk.clone()).unwrap().compact().unwrap();
    }
    disks
}

/// Starts, pays, runs for an epoch, and stops.
fn live(solo: &Solo, disks: &Disks<Disk>) -> Result<(), TurnError> {
    let mut running = solo.start_on(disks)?;
    running.pay_some(solo::PAYMENTS_MAX - 8, 8)?;
    running.run_to(HEIGHT + 6)?;
    Ok(running.consensus.close()?)
}

/// Regression test: the database panicked again while closing, so the process exited without naming
/// the file or a remedy.
#[test]
#[ignore = "in the full tier"]
fn a_wrong_bit_never_ends_the_process_by_a_panic() {
    let solo = Solo::new(5);
    let whole = stopped(&solo);
    let (mut choices, mut errors) = (Choices(7), 0);
    for file in ["blocks.redb", "ledger.redb"] {
        let bytes = if file == "blocks.redb" { whole.blocks.bytes() } else { whole.ledger.bytes() };
        let used: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
        for number in 0..200 {
            let mut bytes = bytes.clone();
            // Half of the damage hits the first pages, which point to all others.
            let place = used[choices.below(used.len() / if number % 2 == 0 { 20 } else { 1 })];
            bytes[place] ^= 1 << choices.below(8);
            let [journal, blocks, ledger] =
                [&whole.journal, &whole.blocks, &whole.ledger].map(|disk| Disk::of(disk.bytes()));
            let disks = match file {
                "blocks.redb" => Disks { journal, blocks: Disk::of(bytes), ledger },
                _ => Disks { journal, blocks, ledger: Disk::of(bytes) },
            };
            let outcome = catch_unwind(AssertUnwindSafe(|| live(&solo, &disks)));
            match outcome.unwrap_or_else(|_| panic!("byte {place} of {file}")) {
                Ok(()) | Err(TurnError::Store(StoreError::OtherGenesis { .. })) => {}
                Err(error) => {
                    let text = error.to_string();
                    assert!(text.contains(file) && text.contains("`timed db repair"), "byte {place}: {text}");
                    errors += 1;
                }
            }
        }
    }
    assert!(errors > 3, "{errors} errors: the damage hit nothing");
}
