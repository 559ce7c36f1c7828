//! Accidents at several validators at once, and the remedies of `node/docs/RECOVERY.md`.
//!
//! Operators apply a remedy only after the faults have ended and blocks have stopped. Blocks must
//! resume then.

use super::{Happening, WARM_UP_MS, World};
use crate::sim::disk::{FileName, Loss};
use crate::sim::report::Fault;
use timecoin_protocol::validator::Height;

/// The files of the data directory.
pub(super) const DATA: [FileName; 3] = [FileName::Ledger, FileName::Blocks, FileName::FollowerJournal];
/// Sizes of a wrong date, in milliseconds: a year or two hours ahead, and two hours behind.
const STEPS_MS: [i64; 3] = [365 * 86_400_000, 7_200_000, -7_200_000];
/// Maximum duration of a wrong date, in milliseconds.
const WRONG_DATE_MS_MAX: u64 = 4_000;
/// Time before the launch at which no clock has reached it, in milliseconds.
const LAUNCH_MARGIN_MS: u64 = 2_000;
/// Time without a block after which operators apply remedies, in milliseconds.
const OPERATOR_TIMEOUT_MS: u64 = 10_000;
/// Smallest pool, in transactions.
const POOL_TRANSACTIONS_MIN: u64 = 2;

/// An accident of one node, or a step of the operators.
#[derive(Clone, Copy, Debug)]
pub(super) enum Accident {
    /// The node restarts with an empty data directory.
    DataLost(usize),
    /// The node restarts without its vote history.
    HistoryLeftBehind(usize),
    /// The node's date is wrong by this many milliseconds from now on.
    DateSet(usize, i64),
    /// The launch is near, so there must be no block yet.
    BeforeLaunch,
    /// The operators look whether the chain has passed this height.
    Watched(Height),
}

impl World {
    pub(super) fn plan_accidents(&mut self) {
        if let Some(most) = self.accidents.pool_transactions_max {
            for node in &mut self.nodes {
                let range = most.saturating_sub(POOL_TRANSACTIONS_MIN) + 1;
                node.limit_pool(
                    usize::try_from(POOL_TRANSACTIONS_MIN + self.chance.below(range)).unwrap_or(usize::MAX),
                );
            }
        }
        for _ in 0..self.accidents.lost_data {
            let (at_ms, victims) = self.moment_and_victims();
            victims.into_iter().for_each(|node| self.plan_accident(at_ms, Accident::DataLost(node)));
        }
        // Spare validators may lose their history for good, which would leave two sets of files.
        let spare = self.scenario.spare();
        for _ in 0..self.accidents.histories_left_behind {
            let (at_ms, victims) = self.moment_and_victims();
            let needed = victims.into_iter().filter(|node| !spare.contains(node));
            needed.for_each(|node| self.plan_accident(at_ms, Accident::HistoryLeftBehind(node)));
        }
        for _ in 0..self.accidents.date_steps {
            let (at_ms, victims) = self.moment_and_victims();
            let step_ms = STEPS_MS[self.chance.index(STEPS_MS.len())];
            let end_ms = (at_ms + 1 + self.chance.below(WRONG_DATE_MS_MAX)).min(WARM_UP_MS + self.scenario.faulty_ms);
            for node in victims {
                self.plan_accident(at_ms, Accident::DateSet(node, step_ms));
                self.plan_accident(end_ms, Accident::DateSet(node, 0));
            }
        }
    }

    /// Plans the time from now to the launch.
    pub(super) fn plan_wait(&mut self, wait_ms: u64) {
        let Some(end_ms) = wait_ms.checked_sub(LAUNCH_MARGIN_MS) else { return };
        for node in 0..self.nodes.len() {
            self.plan_accident(end_ms / 2, Accident::DateSet(node, STEPS_MS[0]));
            self.plan_accident(end_ms.min(end_ms / 2 + WRONG_DATE_MS_MAX), Accident::DateSet(node, 0));
        }
        self.plan_accident(end_ms, Accident::BeforeLaunch);
    }

    /// Cuts the power of all nodes if it is time, and `index` alone has the last block. No remedy
    /// brings its data back.
    pub(super) fn lose_tip_if_due(&mut self, index: usize) {
        let (accidents, scenario) = (&self.accidents, &self.scenario);
        let has_other_losses = accidents.lost_data + accidents.histories_left_behind + scenario.disks.set_backs > 0;
        if !accidents.lost_tip || has_other_losses || scenario.byzantine > 0 || !accidents.strangers.is_empty() {
            return;
        }
        let height = self.nodes[index].height();
        let is_alone = self.nodes.iter().filter(|node| !node.is_up() || node.height() >= height).count() == 1;
        let is_heaviest = scenario.weights.get(index) == scenario.weights.iter().max();
        if !is_alone || !is_heaviest || height.0 <= scenario.seed % scenario.epoch_blocks {
            return;
        }
        self.accidents.lost_tip = false;
        self.trace.note(self.now, index, || format!("the power fails, and n{index} loses block {height} for good"));
        (0..self.nodes.len()).filter(|other| *other != index).for_each(|other| self.crash(other, Loss::Everything));
        self.lose_data(index);
        self.nodes[index].unmounted_data = None;
        self.remedied = self.now;
    }

    fn plan_accident(&mut self, after_ms: u64, accident: Accident) {
        self.after_ms(after_ms, Happening::Accident(accident));
    }

    /// Draws a moment, and from one to all of the honest nodes.
    fn moment_and_victims(&mut self) -> (u64, Vec<usize>) {
        let honest = self.scenario.honest();
        let (first, count) = (self.chance.index(honest), 1 + self.chance.index(honest));
        (self.faulty_moment(), (0..honest).cycle().skip(first).take(count).collect())
    }

    pub(super) fn suffer(&mut self, accident: Accident) -> Result<(), String> {
        self.trace.note(self.now, "accident", || format!("{accident:?}"));
        match accident {
            Accident::DataLost(index) if self.nodes[index].is_up() => self.lose_data(index),
            Accident::HistoryLeftBehind(index) if self.nodes[index].speaks() => self.leave_history_behind(index),
            Accident::DataLost(_) | Accident::HistoryLeftBehind(_) => {}
            Accident::DateSet(index, offset_ms) => {
                self.nodes[index].set_date_offset(self.now, offset_ms);
                self.receive(index, timecoin_protocol::engine::Input::Wake);
            }
            Accident::BeforeLaunch if self.checks.report.blocks > 0 => {
                return Err("a block precedes the launch".to_owned());
            }
            Accident::BeforeLaunch => {}
            Accident::Watched(height) => self.watch(height),
        }
        Ok(())
    }

    pub(super) fn lose_data(&mut self, index: usize) {
        self.checks.report.fault(Fault::OldImage);
        // Without its history, a node cannot tell that the data which it has lost before had more blocks.
        let has_better_copy = self.nodes[index].real_history.is_some() && self.nodes[index].unmounted_data.is_some();
        let is_whole = self.nodes[index].awaited_tip().is_none() && !has_better_copy;
        self.crash(index, Loss::Nothing);
        self.checks.set_back(index);
        let node = &mut self.nodes[index];
        if is_whole {
            node.unmounted_data = Some(Box::new(node.disk.backup()));
        }
        node.disk.lose(&DATA);
        (node.is_bare, node.has_lost_blocks) = (true, true);
    }

    fn leave_history_behind(&mut self, index: usize) {
        self.checks.report.fault(Fault::HistoryLost);
        self.crash(index, Loss::Nothing);
        self.checks.set_back(index);
        let node = &mut self.nodes[index];
        node.real_history = Some(Box::new(node.disk.backup()));
        node.disk.lose(&[FileName::Journal]);
        node.is_bare = true;
        self.history_set_back(index, None);
    }

    /// Lets the operators watch the chain from now on.
    pub(super) fn start_watching(&mut self) {
        self.plan_accident(OPERATOR_TIMEOUT_MS, Accident::Watched(Height(self.checks.report.blocks)));
    }

    /// Applies the remedies if no block has come since `height`.
    fn watch(&mut self, height: Height) {
        self.start_watching();
        if self.checks.report.blocks > height.0 {
            return;
        }
        let highest = self.nodes.iter().take(self.scenario.honest()).map(|node| node.height()).max();
        for index in 0..self.scenario.honest() {
            let node = &mut self.nodes[index];
            // A node whose blocks a peer has gets no help: it must fetch them.
            if node.awaited_tip() > highest
                && let Some(data) = node.unmounted_data.take()
            {
                self.trace.note(self.now, index, || format!("n{index} gets its data directory back"));
                self.crash(index, Loss::Nothing);
                self.checks.set_back(index);
                self.nodes[index].disk.restore(&data, &DATA);
                self.remedied = self.now;
            } else if let Some(history) = self.nodes[index].real_history.take() {
                self.trace.note(self.now, index, || format!("n{index} imports its real history"));
                self.crash(index, Loss::Nothing);
                self.checks.set_back(index);
                self.remedied = self.now;
                self.nodes[index].disk.restore(&history, &[FileName::Journal]);
            }
        }
    }
}
