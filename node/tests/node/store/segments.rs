//! Blocks in segments (`FORMATS.md` D-26).

use crate::store::support::Choices;
use crate::store::support::disk::{Disk, Folder};
use crate::store::support::solo::{Running, Solo};
use timecoin_core::driver::consensus::TurnError;
use timecoin_core::store::{Disks, Store};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::validator::Height;

/// The files of a validator.
struct Machine {
    disks: Disks<Disk>,
    folder: Folder,
}

impl Machine {
    fn start(&self, solo: &Solo) -> Result<Running, TurnError> {
        let key = Some(solo.key.public());
        solo.start(Store::open_on(self.disks.clone(), Some(Box::new(self.folder.clone())), &solo.genesis, key)?)
    }

    fn after_power_loss(&self, luck: &mut Choices) -> Self {
        let Disks { journal, blocks, ledger } = &self.disks;
        let [journal, blocks, ledger] =
            [journal, blocks, ledger].map(|disk| disk.after_power_loss(|| luck.below(2) == 0));
        Self { disks: Disks { journal, blocks, ledger }, folder: self.folder.after_power_loss(|| luck.below(2) == 0) }
    }

    fn version(&self) -> u32 {
        use redb::ReadableDatabase;
        let database = redb::Builder::new().create_with_backend(Disk::of(self.disks.blocks.bytes())).unwrap();
        let meta = database.begin_read().unwrap().open_table(redb::TableDefinition::<&str, &[u8]>::new("meta"));
        u32::from_le_bytes(meta.unwrap().get("schema").unwrap().unwrap().value().try_into().unwrap())
    }
}

/// Returns a validator that has stopped after the block at `height`.
fn stopped_at(solo: &Solo, height: u64) -> Machine {
    let machine = Machine { disks: solo.disks(), folder: Folder::default() };
    let mut running = machine.start(solo).unwrap();
    running.pay_some(0, 4).unwrap();
    running.run_to(height).unwrap();
    running.consensus.close().unwrap();
    machine
}

/// Returns the height of the first block after which rule set 3 holds.
fn change_of_rules(solo: &Solo) -> u64 {
    let running = stopped_at(solo, 40).start(solo).unwrap();
    let rules = |height| RuleSet::after(&running.reader.block(Height(height)).unwrap().unwrap().block.coinbase);
    (1..=40).find(|height| rules(*height) == Some(RuleSet::PRESENCE)).unwrap()
}

#[test]
fn the_blocks_of_the_first_rule_sets_go_to_segments_too_d_26() {
    let machine = stopped_at(&Solo::new(5), 1);
    assert_eq!((machine.folder.0.lock().unwrap().len(), machine.version()), (1, 12));
}

#[test]
fn the_first_block_of_rule_sets_4_and_5_raises_the_version_u_7() {
    let solo = Solo::new(5);
    let mut versions = Vec::new();
    for height in change_of_rules(&solo)..change_of_rules(&solo) + 13 {
        let machine = stopped_at(&solo, height);
        let version = machine.version();
        let reader = machine.start(&solo).unwrap().reader;
        let rules = RuleSet::after(&reader.block(reader.tip()).unwrap().unwrap().block.coinbase);
        assert_eq!(version, 9 + rules.unwrap().number(), "{height}");
        versions.push(version);
    }
    assert!([12, 13, 14].iter().all(|version| versions.contains(version)));
}

/// Covers the rise of the version with rule set 4, and the step from one segment to the next.
#[test]
#[ignore = "in the full tier"]
fn a_power_failure_at_any_write_loses_no_block_that_was_announced_d_26() {
    let solo = Solo::new(5);
    let mut luck = Choices(5);
    for height in [change_of_rules(&solo) + 3, 1_022] {
        let stopped = stopped_at(&solo, height);
        let mut failures = 0;
        for (failing, operations) in (0..3).flat_map(|failing| (0..40).map(move |operations| (failing, operations))) {
            let machine = stopped.after_power_loss(&mut luck);
            let mut running = machine.start(&solo).unwrap();
            [machine.disks.blocks.clone(), machine.folder.disk(0), machine.folder.disk(1)][failing]
                .fail_after(operations);
            failures += usize::from(running.run_to(height + 4).is_err());

            let mut again = machine.after_power_loss(&mut luck).start(&solo).unwrap();
            again.run_to(height + 8).unwrap();
            for (height, block) in &running.told.blocks {
                assert_eq!(again.reader.block(*height).unwrap().as_ref(), Some(block), "{failing} {operations}");
            }
            assert!(
                (1..=height + 8).rev().take(40).all(|height| again.reader.block(Height(height)).unwrap().is_some())
            );
        }
        assert!(failures > 20, "{failures} failures");
    }
}

/// Regression test: each block rewrote the allocator's state, which grows with the file.
#[test]
fn a_block_writes_two_pages_and_leaves_the_table_alone_d_26() {
    let solo = Solo::new(5);
    let machine = stopped_at(&solo, 1_030);
    let mut running = machine.start(&solo).unwrap();
    running.run_to(1_040).unwrap();
    let written = || [&machine.disks.blocks, &machine.folder.disk(0), &machine.folder.disk(1)].map(Disk::written_bytes);
    let before = written();
    running.run_to(1_540).unwrap();
    let after = written();
    assert_eq!(before[..2], after[..2]);
    assert!((after[2] - before[2]) / 500 < 10_000, "{} bytes for each block", (after[2] - before[2]) / 500);
}
