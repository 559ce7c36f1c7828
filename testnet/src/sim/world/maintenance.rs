//! Operators who prune, back up, restore and run a validator without its key.
//!
//! Halts tend to come from two ordinary events in a row. So each job begins with an outage, and one or two
//! commands follow before the node starts again. It hits from one to all validators at once. No vote history is
//! touched, so the chain must go on without a remedy, as long as some node has the state.

use super::accidents::DATA;
use super::faults::NodeFault;
use super::{Happening, WARM_UP_MS, World};
use crate::sim::chance::{Chance, mix};
use crate::sim::disk::{FileName, Loss};
use crate::sim::node::Node;
use crate::sim::workbench::{Done, Workbench};
use timecoin_protocol::bounds::REQUEST_BLOCKS_MAX;
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::BlocksRequest;

/// Interval at which nodes look for a snapshot that they need, in milliseconds.
const SNAPSHOT_INTERVAL_MS: u64 = 2_000;

/// The event that takes a node down.
#[derive(Clone, Copy, Debug)]
pub(super) enum Outage {
    Stop,
    Kill,
    /// The power fails between a block and its journal entry (D-3).
    AfterBlock,
    DataLost,
    /// The data directory is replaced with the node's last backup.
    Restore,
}

/// The last two lose blocks, so only runs with `Accidents::lost_data` draw them.
const OUTAGES: [Outage; 5] = [Outage::Stop, Outage::Kill, Outage::AfterBlock, Outage::DataLost, Outage::Restore];

/// A command for a node that is down.
#[derive(Clone, Copy, Debug)]
pub(super) enum Command {
    Prune,
    BackUp,
    /// A run without the key, which fetches all blocks that a peer has, and then stops cleanly or is killed.
    Follow {
        stops: bool,
    },
}

const COMMANDS: [Command; 5] = [
    Command::Prune,
    Command::Prune,
    Command::BackUp,
    Command::Follow { stops: true },
    Command::Follow { stops: false },
];

impl World {
    pub(super) fn plan_maintenance(&mut self) {
        // A generator of its own leaves all other draws of a seed as they are.
        let mut chance = Chance::new(mix(self.scenario.seed, 209));
        let honest = self.scenario.honest();
        let outages = if self.accidents.lost_data > 0 { OUTAGES.len() } else { OUTAGES.len() - 2 };
        for _ in 0..self.accidents.upkeep_jobs {
            let at_ms = WARM_UP_MS + chance.below(self.scenario.faulty_ms);
            let (first, count) = (chance.index(honest), 1 + chance.index(honest));
            for node in (0..honest).cycle().skip(first).take(count) {
                let outage = OUTAGES[chance.index(outages)];
                let commands = (0..=chance.below(2)).map(|_| COMMANDS[chance.index(COMMANDS.len())]).collect();
                self.after_ms(at_ms, Happening::Maintenance(node, outage, commands));
            }
        }
        if self.accidents.has_full_disks() {
            self.plan_full_disks(&mut chance);
        }
        if self.accidents.upkeep_jobs > 0 {
            self.after_ms(SNAPSHOT_INTERVAL_MS, Happening::SnapshotSearch);
        }
    }

    /// Lets all operators make room at once: some delete their data, and the others prune. A node then needs a
    /// snapshot, since no peer has its next block. Independent jobs almost never come together like this.
    fn plan_full_disks(&mut self, chance: &mut Chance) {
        // Only a chain of several epochs has blocks to remove, so this comes late.
        let faulty_ms = self.scenario.faulty_ms;
        let at_ms = WARM_UP_MS + faulty_ms - 1 - chance.below(faulty_ms / 4);
        let honest = self.scenario.honest();
        let first = chance.index(honest);
        let deleting = 1 + chance.index(honest.div_ceil(2));
        for (place, node) in (0..honest).cycle().skip(first).take(honest).enumerate() {
            let outage = if place < deleting { Outage::DataLost } else { Outage::Stop };
            self.after_ms(at_ms, Happening::Maintenance(node, outage, vec![Command::Prune]));
        }
    }

    /// Takes a node down, unless it is already, and leaves `commands` for the time before its next start.
    pub(super) fn begin_maintenance(
        &mut self,
        index: usize,
        outage: Outage,
        commands: Vec<Command>,
    ) -> Result<(), String> {
        self.trace.note(self.now, index, || format!("n{index} has an outage, {outage:?}, and then runs {commands:?}"));
        self.commands.entry(index).or_default().extend(commands);
        if !self.nodes[index].is_up() {
            return Ok(());
        }
        match outage {
            Outage::Stop => return self.strike(index, NodeFault::Stop),
            Outage::Kill => return self.strike(index, NodeFault::Kill),
            Outage::AfterBlock => self.nodes[index].disk.fail_power_after_block(),
            Outage::DataLost => self.lose_data(index),
            Outage::Restore => {
                let Some(backup) = self.nodes[index].last_backup.take() else { return Ok(()) };
                self.lose_data(index);
                self.nodes[index].disk.restore(&backup, &DATA);
                self.checks.sets.figures.restores += 1;
            }
        }
        Ok(())
    }

    /// Runs the commands that wait for a node that is down.
    pub(super) fn run_commands(&mut self, index: usize) -> Result<(), String> {
        for command in self.commands.remove(&index).unwrap_or_default() {
            let node = &self.nodes[index];
            // The real commands refuse a directory that no node has filled, and say so.
            let needs_files = !matches!(command, Command::Follow { .. });
            if node.is_set_back || node.disk.is_full() || node.starts == 0 || (needs_files && node.is_bare) {
                continue;
            }
            self.trace.note(self.now, index, || format!("n{index} runs {command:?}"));
            self.nodes[index].forget_clean_stop();
            let done = match command {
                Command::Prune => self.prune(index),
                Command::BackUp => self.back_up(index),
                Command::Follow { stops } => self.follow(index, stops),
            };
            done.map_err(|error| format!("node {index}, {command:?}: {error}"))?;
        }
        Ok(())
    }

    fn workbench(&self, index: usize) -> Done<Workbench> {
        let node = &self.nodes[index];
        Workbench::new(&node.disk.backup(), node.key().ok_or("it has no key")?.public(), &self.genesis)
    }

    fn prune(&mut self, index: usize) -> Done<()> {
        let bench = self.workbench(index)?;
        let has_removed = bench.prune()?;
        let node = &mut self.nodes[index];
        node.disk.restore(&bench.files()?, &DATA);
        node.has_lost_blocks |= has_removed;
        self.checks.sets.figures.prunes += u64::from(has_removed);
        Ok(())
    }

    /// Makes a backup, which must have exactly the blocks that the node has recorded (D-3, D-31).
    fn back_up(&mut self, index: usize) -> Done<()> {
        let (backup, last) = self.workbench(index)?.back_up()?;
        let node = &mut self.nodes[index];
        let recorded = node.recorded_tip()?;
        if !(recorded..=recorded.max(node.followed_to)).contains(&last) {
            return Err(format!("the backup ends at block {last}, and the node's record at {recorded}").into());
        }
        node.last_backup = Some(Box::new(backup));
        self.checks.sets.figures.backups += 1;
        Ok(())
    }

    /// Runs a node without its key. It must not offer a block that its vote history lacks (D-3).
    fn follow(&mut self, index: usize, stops: bool) -> Done<()> {
        let peer = self.nodes.iter().take(self.scenario.honest()).max_by_key(|node| node.height());
        let fetch = |from| peer.map_or(Ok(Vec::new()), |peer| peer.blocks(blocks_from(from)));
        let node = &self.nodes[index];
        let recorded = node.recorded_tip()?.max(node.followed_to);
        let (offered, last) = node.follow(fetch, stops)?;
        if offered > recorded {
            return Err(format!("it offers block {offered}, and its record ends at {recorded}").into());
        }
        self.nodes[index].followed_to = last.max(recorded);
        self.checks.sets.figures.keyless_runs += 1;
        Ok(())
    }

    /// Gives a snapshot to each node whose next block no peer has any more (D-21). This stands in for the
    /// download; the snapshot is written, checked and adopted by the node's own code.
    pub(super) fn search_snapshots(&mut self) -> Result<(), String> {
        self.after_ms(SNAPSHOT_INTERVAL_MS, Happening::SnapshotSearch);
        for index in 0..self.nodes.len() {
            let Some(source) = self.snapshot_source(index) else { continue };
            self.trace.note(self.now, index, || format!("n{index} fetches a snapshot from n{source}"));
            self.crash(index, Loss::Nothing);
            self.fetch_snapshot(index, source).map_err(|error| format!("node {index}, from {source}: {error}"))?;
        }
        Ok(())
    }

    /// Returns a peer that is ahead of a node, if none of the honest ones has its next block.
    fn snapshot_source(&self, index: usize) -> Option<usize> {
        let node = &self.nodes[index];
        let is_ahead = |peer: &(usize, &Node)| self.is_honest(peer.0) && peer.1.height() > node.height();
        let ahead: Vec<_> = self.nodes.iter().enumerate().filter(is_ahead).collect();
        let lacks_next = |(_, peer): &(usize, &Node)| matches!(peer.block(node.height().next()), Ok(None));
        // A program that lacks the peer's rules cannot use its snapshot, and waits for its upgrade.
        let knows_rules =
            |peer: &Node| peer.engine().is_some_and(|engine| engine.chain_state().rules <= node.program());
        let is_stuck = node.is_up() && !node.disk.is_full() && ahead.iter().all(lacks_next);
        ahead.into_iter().find(|(_, peer)| is_stuck && knows_rules(peer)).map(|(source, _)| source)
    }

    fn fetch_snapshot(&mut self, index: usize, source: usize) -> Done<()> {
        let (peer, own) = (self.workbench(source)?, self.workbench(index)?);
        own.adopt(&peer.offer_snapshot()?)?;
        let node = &mut self.nodes[index];
        node.disk.restore(&own.files()?, &FileName::ALL);
        node.has_lost_blocks = true;
        self.checks.sets.figures.snapshots += 1;
        Ok(())
    }
}

fn blocks_from(from: Height) -> BlocksRequest {
    BlocksRequest { from, count: REQUEST_BLOCKS_MAX.try_into().unwrap_or_default() }
}
