//! Injects scheduled faults, and heals them at the end of the run.

use super::accidents::DATA;
use super::{Happening, START_MS, World};
use crate::sim::disk::{Backup, FileName, Loss};
use crate::sim::network::Cut;
use crate::sim::node::LocalClock;
use crate::sim::report::Fault;
use std::collections::BTreeSet;
use timecoin_core::driver::consensus::TurnError;
use timecoin_protocol::engine::Time;

/// Maximum downtime after a crash, in milliseconds.
const DOWN_MS_MAX: u64 = 3_000;
/// Maximum age of the image used in a rollback, in milliseconds.
const SET_BACK_MS_MAX: u64 = 1_500;
/// Maximum downtime for a rollback, in milliseconds.
const SET_BACK_DOWN_MS_MAX: u64 = 300;
/// Maximum time a disk stays full or slow, in milliseconds.
const DISK_MS_MAX: u64 = 2_000;
/// Maximum sync time of a slow disk, in microseconds.
const SLOW_SYNC_US_MAX: u64 = 120_000;
/// Maximum downtime after a clean stop, in milliseconds.
const STOPPED_MS_MAX: u64 = 1_000;
/// Maximum number of writes and syncs before a power failure during a clean stop.
const STOP_OPERATIONS_MAX: u64 = 40;
/// Maximum delay from a start to a quick stop, in milliseconds. Often ends before signing resumes.
const QUICK_STOP_MS_MAX: u64 = 500;
/// Maximum delay of a quick stop while signing is disabled, in milliseconds.
const SILENT_STOP_MS_MAX: u64 = 3_000;

/// A fault of a node.
#[derive(Debug)]
pub(super) enum NodeFault {
    /// The power fails after this many writes and syncs.
    Power(u64),
    /// The power fails while a slow disk keeps several turns in flight.
    PowerInFlight,
    /// The process is killed at once.
    Kill,
    /// The process stops cleanly.
    Stop,
    /// The process is killed after releasing this many effects of a turn.
    KillSending(usize),
    /// A backup is taken for a later rollback.
    Backup(SetBack),
    /// The node crashes and restarts with files from the backup.
    OldImage {
        backup: Box<Backup>,
        of: SetBack,
        statements: usize,
    },
    /// The node crashes and loses its history, and optionally its blocks and ledger.
    HistoryLost(bool),
    Full,
    Slow,
}

/// The files that a rollback restores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SetBack {
    /// The ledger.
    Ledger,
    /// The data disk: ledger and blocks.
    Data,
    /// The machine: the vote history as well.
    Machine,
}

impl SetBack {
    const fn files(self) -> &'static [FileName] {
        match self {
            Self::Ledger => &[FileName::Ledger],
            Self::Data => &DATA,
            Self::Machine => &FileName::ALL,
        }
    }

    const fn fault(self) -> Fault {
        match self {
            Self::Ledger => Fault::OldLedger,
            Self::Data => Fault::OldImage,
            Self::Machine => Fault::OldMachine,
        }
    }
}

impl World {
    /// Injects a fault into a node, if it is running.
    pub(super) fn strike(&mut self, index: usize, fault: NodeFault) -> Result<(), String> {
        if !self.nodes[index].is_up() || self.network.healed {
            return Ok(());
        }
        self.trace.note(self.now, index, || match &fault {
            NodeFault::OldImage { of, .. } => format!("n{index} is set back to an old image: {of:?}"),
            fault => format!("n{index} suffers {fault:?}"),
        });
        match fault {
            NodeFault::PowerInFlight => {
                self.nodes[index].fails_in_flight = true;
                self.nodes[index].sync_us = self.chance.below(SLOW_SYNC_US_MAX);
                self.after_ms(DISK_MS_MAX, Happening::DiskAgain(index));
            }
            NodeFault::Power(operations) => self.nodes[index].disk.fail_power_after(operations),
            NodeFault::Kill => {
                self.checks.report.fault(Fault::Killed);
                self.crash(index, Loss::Nothing);
            }
            NodeFault::Stop => return self.stop(index),
            NodeFault::KillSending(effects) => self.nodes[index].dies_after = Some(effects),
            NodeFault::Backup(of) => {
                let backup = Box::new(self.nodes[index].disk.backup());
                // Forgotten votes matter most during the height and epoch in which they were cast.
                let wait_ms = match of {
                    SetBack::Ledger => 200 + self.chance.below(self.scenario.faulty_ms / 2),
                    SetBack::Data | SetBack::Machine => 10 + self.chance.below(SET_BACK_MS_MAX),
                };
                let fault = NodeFault::OldImage { backup, of, statements: self.checks.statements() };
                self.after_ms(wait_ms, Happening::Strike(index, fault));
            }
            // Skip this after another rollback: a ledger that is ahead of its blocks is
            // refused (D-8).
            NodeFault::OldImage { of: SetBack::Ledger, .. } if self.nodes[index].has_lost_blocks => {}
            // Weights may have moved since the plan chose this node.
            NodeFault::OldImage { of: SetBack::Data | SetBack::Machine, .. } | NodeFault::HistoryLost(_)
                if !self.can_spare(index) => {}
            NodeFault::OldImage { backup, of, statements } => {
                self.checks.report.fault(of.fault());
                if of == SetBack::Ledger {
                    self.crash(index, Loss::Nothing);
                } else {
                    self.set_back(index);
                }
                if of == SetBack::Machine {
                    self.history_set_back(index, Some(statements));
                }
                self.nodes[index].disk.restore(&backup, of.files());
            }
            NodeFault::HistoryLost(all) => {
                self.checks.report.fault(Fault::HistoryLost);
                self.set_back(index);
                self.nodes[index].disk.lose(if all { &FileName::ALL } else { &[FileName::Journal] });
                self.nodes[index].is_bare = true;
                self.history_set_back(index, None);
            }
            NodeFault::Full => {
                self.checks.report.fault(Fault::DiskFull);
                self.nodes[index].disk.set_full(true);
                let length_ms = self.chance.below(DISK_MS_MAX);
                self.after_ms(length_ms, Happening::DiskAgain(index));
            }
            NodeFault::Slow => {
                self.checks.report.fault(Fault::DiskSlow);
                self.nodes[index].sync_us = self.chance.below(SLOW_SYNC_US_MAX);
                let length_ms = self.chance.below(DISK_MS_MAX);
                self.after_ms(length_ms, Happening::DiskAgain(index));
            }
        }
        Ok(())
    }

    /// Stops a node cleanly. The next start must find exactly what it left, unless the power fails
    /// meanwhile.
    fn stop(&mut self, index: usize) -> Result<(), String> {
        let speaks = self.nodes[index].speaks();
        self.checks.report.fault(if speaks { Fault::Stopped } else { Fault::StoppedQuiet });
        self.checks.compacted(index, &self.nodes[index])?;
        if self.chance.below(4) == 0 {
            self.nodes[index].disk.fail_power_after(self.chance.below(STOP_OPERATIONS_MAX));
        }
        match self.nodes[index].stop() {
            Ok(()) => {
                let down_ms = 1 + self.chance.below(STOPPED_MS_MAX);
                self.crash_for(index, Loss::Nothing, down_ms);
                Ok(())
            }
            Err(error) => self.stopped(index, &error.into()),
        }
    }

    /// Sometimes schedules a stop shortly after a start.
    fn plan_quick_stop(&mut self, index: usize) {
        if self.scenario.disks.stops == 0 || self.network.healed || !self.is_honest(index) || self.chance.below(4) > 0 {
            return;
        }
        let most = if self.nodes[index].is_set_back { SILENT_STOP_MS_MAX } else { QUICK_STOP_MS_MAX };
        let after_ms = self.chance.below(most);
        self.after_ms(after_ms, Happening::Strike(index, NodeFault::Stop));
    }

    /// Records that the node's data was rolled back.
    fn set_back(&mut self, index: usize) {
        let down_ms = 1 + self.chance.below(SET_BACK_DOWN_MS_MAX);
        self.crash_for(index, Loss::Nothing, down_ms);
        self.nodes[index].has_lost_blocks = true;
        self.checks.set_back(index);
    }

    /// Records that the vote history went back to `backup`, or was lost. The node must recover its
    /// signatures (D-18), and cannot report those of others.
    pub(super) fn history_set_back(&mut self, index: usize, backup: Option<usize>) {
        self.nodes[index].is_set_back = true;
        self.checks.history_set_back(index, backup);
        self.note_stop(index);
    }

    /// Tells the checks that a node has lost its memory.
    fn note_stop(&mut self, index: usize) {
        let set = self.checks.sets.now.set.clone();
        let total: u64 = set.values().sum();
        let weight = |node: &usize| self.nodes[*node].key().and_then(|key| set.get(&key.public()));
        let is_missed = |hearers: &BTreeSet<usize>| 3 * hearers.iter().filter_map(weight).sum::<u64>() < total;
        self.checks.stopped(index, is_missed);
    }

    pub(super) fn cut(&mut self, cut: Cut) {
        if !self.network.healed {
            self.checks.report.fault(cut.fault());
            self.network.cut = Some(cut);
            self.trace.note(self.now, cut.side, || format!("the network is cut: {cut:?}"));
        }
    }

    pub(super) fn heal(&mut self) {
        self.network.cut = None;
        self.trace.note(self.now, "mend", || "the network is whole".into());
    }

    pub(super) fn disk_again(&mut self, node: usize) {
        self.nodes[node].sync_us = self.scenario.disks.sync_us;
        self.nodes[node].disk.set_full(false);
    }

    /// Ends all faults and restarts the nodes that are down.
    pub(super) fn heal_all(&mut self) {
        self.network.healed = true;
        self.checks.healed(self.now);
        self.start_watching();
        self.trace.note(self.now, "heal", || "faults are over".into());
        for node in 0..self.nodes.len() {
            self.disk_again(node);
            self.nodes[node].disk.keep_power();
            self.nodes[node].dies_after = None;
            self.nodes[node].fails_in_flight = false;
        }
    }

    /// Crashes a node and schedules its restart.
    pub(super) fn crash(&mut self, index: usize, loss: Loss) {
        let down_ms = 100 + self.chance.below(DOWN_MS_MAX);
        self.crash_for(index, loss, down_ms);
    }

    fn crash_for(&mut self, index: usize, loss: Loss, down_ms: u64) {
        self.checks.sets.figures.turns_lost += self.nodes[index].pending_turns() as u64;
        self.nodes[index].kill();
        self.note_stop(index);
        self.open.retain(|(node, _), _| *node != index);
        self.asked.retain(|(node, _), _| *node != index);
        let (chance, node) = (&mut self.chance, &self.nodes[index]);
        node.disk.recover(loss, |limit| chance.below(limit));
        self.after_ms(down_ms, Happening::Start(index));
    }

    /// Handles a failed turn, which is a violation unless the power failed or the disk is full.
    pub(super) fn stopped(&mut self, index: usize, error: &TurnError) -> Result<(), String> {
        self.trace.note(self.now, index, || format!("n{index} stops: {error}"));
        if self.nodes[index].disk.is_without_power() {
            self.checks.report.fault(Fault::PowerLost);
            let loss = if self.chance.below(4) == 0 { Loss::Everything } else { Loss::Torn };
            self.crash(index, loss);
            return Ok(());
        }
        if self.nodes[index].disk.is_full() {
            self.crash(index, Loss::Nothing);
            return Ok(());
        }
        Err(format!("node {index} cannot go on: {error}"))
    }

    pub(super) fn start(&mut self, index: usize) -> Result<(), String> {
        if self.nodes[index].is_up() || !self.online.contains(&index) {
            return Ok(());
        }
        self.run_commands(index)?;
        let faults = &self.scenario.network;
        let (skew_us, drift_ppm) = (faults.skew_ms * 1_000, faults.drift_ppm);
        let clock = LocalClock {
            started: Time(START_MS * 1_000),
            ahead_us: self.chance.below(skew_us + 1),
            drift_ppm: self.chance.below(drift_ppm + 1),
        };
        let again = self.nodes[index].starts > 0;
        // Do not fail while files are being created. A real node renames them atomically; here a
        // torn file would look damaged.
        let fails = again && !self.network.healed && self.chance.below(4) == 0 && !self.nodes[index].is_bare;
        let node = &mut self.nodes[index];
        node.clock = clock;
        if fails {
            node.disk.fail_power_after(self.chance.below(40));
        }
        let syncs = node.disk.syncs();
        let outcome = node.start(self.now);
        // A start that fails, as on a full disk, leaves the files to be created by the next.
        node.is_bare &= outcome.is_err();
        let syncs = node.disk.syncs() - syncs;
        match outcome {
            Ok((effects, history)) => {
                self.trace.note(self.now, (index, syncs), || format!("n{index} runs, at {}", history.height));
                self.await_sync(index, syncs, effects);
                self.plan_next_turn(index);
                self.identify();
                self.plan_quick_stop(index);
                if self.is_honest(index) {
                    if history.lacks_what_was_left {
                        return Err(format!(
                            "node {index} stopped cleanly, and its log is another one at the next start"
                        ));
                    }
                    self.checks.opens_gap(index, self.now);
                    // Check the blocks first, since the node may have crashed before reporting one.
                    self.checks.catch_up(index, &self.nodes[index])?;
                    if !self.nodes[index].is_set_back && self.nodes[index].awaited_tip().is_none() {
                        self.checks.remembers(index, &history)?;
                    }
                    self.checks.stands(index, &self.nodes[index])?;
                }
                Ok(())
            }
            Err(_) if self.nodes[index].disk.is_without_power() => {
                self.checks.report.fault(Fault::PowerLostAtStart);
                self.crash(index, Loss::Torn);
                Ok(())
            }
            Err(error) => self.stopped(index, &error),
        }
    }
}
