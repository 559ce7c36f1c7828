//! Storage on a disk that loses its power at any write or sync (`SPEC.md` D-1, D-5).

use crate::store::support::disk::Disk;
use crate::store::support::{Chain, Choices};
use proptest::prelude::*;
use timecoin_core::store::{Disks, Opened, Store, StoreError};
use timecoin_protocol::engine::{Journal, Ledger, Record};
use timecoin_protocol::validator::{Height, Round};

/// Returns records tagged with their turn, to reveal a torn turn.
fn turn(number: u64) -> Vec<Record> {
    (0..=number % 4).map(|part| Record::Round(Height(number), Round(u32::try_from(part).unwrap()))).collect()
}

/// Runs turns until the disk fails; every third one decides a block, and after every fifth the log
/// is compacted. Returns how many succeeded.
fn run(opened: &mut Opened, chain: &mut Chain, turns: u64, seed: u64) -> Result<(), (u64, StoreError)> {
    for number in 0..turns {
        let mut records = turn(number);
        if number % 3 == 2 {
            let grown = chain.grow(4, seed);
            opened.ledger.push(&grown.delta);
            records.push(Record::Block(grown.block));
        }
        opened.journal.append(&records).map_err(|error| (number, error))?;
        // The turn is acknowledged from here on.
        let after = number + 1;
        opened.ledger.publish().map_err(|error| (after, error))?;
        if number % 5 == 4 {
            let live: Vec<Record> = (0..after).flat_map(turn).collect();
            opened.journal.compact(&live).map_err(|error| (after, error))?;
        }
        if number % 7 == 6 {
            opened.ledger.checkpoint().map_err(|error| (after, error))?;
        }
    }
    Ok(())
}

const TURNS: u64 = 24;

fn disks() -> Disks<Disk> {
    Disks { journal: Disk::default(), blocks: Disk::default(), ledger: Disk::default() }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    /// Whichever unsynced writes survive, all acknowledged turns are present, complete and in
    /// order. At most the turn in progress is added (D-1, D-5).
    #[test]
    fn a_turn_that_returned_survives_and_none_is_torn(
        journal_operations in 0_u64..90,
        block_operations in 0_u64..300,
        ledger_operations in 0_u64..200,
        seed: u64,
    ) {
        let mut chain = Chain::new();
        let disks = disks();
        let mut opened = Store::open_on(disks.clone(), None, &chain.genesis, None).unwrap();
        disks.journal.fail_after(journal_operations);
        disks.blocks.fail_after(block_operations);
        disks.ledger.fail_after(ledger_operations);
        let returned = run(&mut opened, &mut chain, TURNS, seed).map_or_else(|(returned, _)| returned, |()| TURNS);

        let mut luck = Choices(seed);
        let mut restored = |disk: &Disk| disk.after_power_loss(|| luck.below(2) == 0);
        let disks = Disks {
            journal: restored(&disks.journal),
            blocks: restored(&disks.blocks),
            ledger: restored(&disks.ledger),
        };
        drop(opened);
        let mut opened = Store::open_on(disks, None, &chain.genesis, None).unwrap();

        let (blocks, rounds): (Vec<_>, Vec<_>) =
            opened.records.iter().cloned().partition(|record| matches!(record, Record::Block(_)));
        let survived = (returned..=returned + 1).find(|turns| (0..*turns).flat_map(turn).eq(rounds.iter().cloned()));
        prop_assert!(survived.is_some(), "{returned} turns returned, and this is left: {rounds:?}");

        let decided = usize::try_from(survived.unwrap() / 3).unwrap();
        let checkpoint = usize::try_from(opened.state.height.0).unwrap();
        prop_assert!(checkpoint <= decided);
        let mut expected = Chain::new();
        for number in 0..decided {
            let grown = expected.grow(4, seed);
            if number >= checkpoint {
                prop_assert_eq!(&blocks[number - checkpoint], &Record::Block(grown.block));
                opened.ledger.push(&grown.delta);
            }
        }
        prop_assert_eq!(blocks.len(), decided - checkpoint);
        opened.ledger.publish().unwrap();
        expected.assert_same(&opened.reader, &opened.ledger);
    }
}

/// After a failed append, `Turn::commit` releases nothing, the turn's block stays invisible, and
/// later turns fail too (D-1).
#[test]
fn a_failed_append_shows_and_releases_nothing() {
    let mut chain = Chain::new();
    let disks = disks();
    let mut opened = Store::open_on(disks.clone(), None, &chain.genesis, None).unwrap();
    let before = chain.clone();
    let grown = chain.grow(3, 1);
    opened.ledger.push(&grown.delta);

    disks.journal.fail_after(0);
    let error = opened.journal.append(&[Record::Block(grown.block)]).unwrap_err();
    assert!(matches!(error, StoreError::Database { .. }), "{error}");
    assert!(error.to_string().contains("journal.log"), "{error}");
    assert!(matches!(opened.ledger.publish(), Err(StoreError::NotDurable(Height(1)))));
    assert_eq!(opened.reader.tip(), before.state.height);
    assert_eq!(opened.reader.utxo(&grown.delta.created[0].0).unwrap(), None);

    disks.journal.fail_after(u64::MAX); // the disk works again, but its content is unknown
    opened.journal.append(&turn(0)).unwrap_err();
}

/// Regression test (D-1): the OS reports a failed sync only once. Votes that a restart read from
/// the page cache were lost in a later power failure, as was everything after an unsynced log head.
#[test]
fn votes_that_a_restart_finds_survive_although_their_sync_failed() {
    // Fail the sync of an append, then a compaction's entry and each copy of its head.
    for (compacts, sync) in [(false, 0), (true, 0), (true, 1), (true, 2)] {
        let genesis = Chain::new().genesis;
        let disks = disks();
        let mut opened = Store::open_on(disks.clone(), None, &genesis, None).unwrap();
        opened.journal.append(&turn(1)).unwrap();
        disks.journal.fail_sync_after(sync);
        let failed = if compacts { opened.journal.compact(&turn(2)) } else { opened.journal.append(&turn(2)) };
        failed.unwrap_err();
        drop(opened);

        let mut opened = Store::open_on(disks.clone(), None, &genesis, None).unwrap();
        let known = [opened.records.clone(), turn(3)].concat();
        opened.journal.append(&turn(3)).unwrap();
        drop(opened);
        let disks = Disks { journal: disks.journal.after_power_loss(|| false), ..disks };
        assert_eq!(Store::open_on(disks, None, &genesis, None).unwrap().records, known, "{compacts} {sync}");
    }
}

/// The block was written but its turn was not, so another block takes the height (D-3).
#[test]
fn a_block_whose_turn_was_never_completed_does_not_count() {
    let mut chain = Chain::new();
    let disks = disks();
    let mut opened = Store::open_on(disks.clone(), None, &chain.genesis, None).unwrap();
    let mut other = chain.clone();
    let lost = chain.grow(3, 1);
    disks.journal.fail_after(0);
    opened.ledger.push(&lost.delta);
    opened.journal.append(&[Record::Block(lost.block)]).unwrap_err();
    assert!(matches!(opened.ledger.publish(), Err(StoreError::NotDurable(Height(1)))));

    let disks = Disks { journal: disks.journal.after_power_loss(|| false), ..disks };
    drop(opened);
    let mut opened = Store::open_on(disks.clone(), None, &chain.genesis, None).unwrap();
    assert_eq!(opened.records, []);
    let decided = other.grow(3, 2);
    opened.ledger.push(&decided.delta);
    opened.journal.append(&[Record::Block(decided.block)]).unwrap();
    opened.ledger.publish().unwrap();
    other.assert_same(&opened.reader, &opened.ledger);
}

/// D-11: a failed checkpoint loses nothing, and the driver learns of it.
#[test]
fn a_failed_checkpoint_is_told_and_leaves_readers_as_they_were() {
    let mut chain = Chain::new();
    let disks = disks();
    let mut opened = Store::open_on(disks.clone(), None, &chain.genesis, None).unwrap();
    run(&mut opened, &mut chain, 6, 1).unwrap();
    disks.ledger.fail_after(0);
    let error = opened.ledger.checkpoint().unwrap_err();
    assert!(error.to_string().contains("ledger.redb"), "{error}");
    assert_eq!(opened.reader.tip(), chain.state.height);
    assert!(opened.reader.block(chain.state.height).unwrap().is_some());
}
