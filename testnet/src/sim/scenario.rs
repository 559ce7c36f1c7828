//! The parameters of a simulation run.

use super::chance::mix;
use super::{Accidents, strangers};

/// The parameters of a run. The seed determines everything else.
#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    /// The random seed.
    pub seed: u64,
    /// Weight of each validator, in minimum bonds: first joiners, then leavers, then permanent
    /// members.
    pub weights: Vec<u64>,
    /// Number of validators that start without a bond and make one during the faults.
    pub joiners: usize,
    /// Number of validators that withdraw their bond during the faults.
    pub leavers: usize,
    /// Number of liars, taken from the end of `weights`. They hold less than a third of the
    /// permanent members' weight.
    pub byzantine: usize,
    /// Network and clock faults.
    pub network: NetworkFaults,
    /// Disk and process faults.
    pub disks: DiskFaults,
    /// Minimum number of blocks per epoch.
    pub epoch_blocks: u64,
    /// Number of payments.
    pub payments: usize,
    /// Number of double spends: two payments of one coin, sent to different nodes.
    pub double_spends: usize,
    /// Maximum delay between the two sides of a double spend, in milliseconds. Half of the pairs
    /// are simultaneous.
    pub late_half_ms: u64,
    /// Longest chain of payments on top of each side of a double spend.
    pub chain_max: u64,
    /// Start delay of one non-essential validator, in milliseconds, which forces it to fetch many
    /// blocks.
    pub late_start_ms: u64,
    /// Time within which nodes with an older program upgrade, in milliseconds. With 0, no node lists
    /// its rules and they do not change, unless the run has strangers.
    pub upgrade_ms: u64,
    /// Duration of faults and new payments, in milliseconds. Everything heals afterwards.
    pub faulty_ms: u64,
    /// Time allowed for settling after the faults, in milliseconds.
    pub settle_ms: u64,
}

/// Network and clock faults.
#[derive(Clone, Debug, PartialEq)]
pub struct NetworkFaults {
    /// Number of regions; 1 is a single data centre.
    pub regions: usize,
    /// Share of messages that are lost.
    pub loss: f64,
    /// Share of messages that arrive twice.
    pub duplication: f64,
    /// Share of messages delayed by up to `LATE_MS_MAX`.
    pub late: f64,
    /// Number of partitions, which may be total, one-way or flapping.
    pub partitions: u32,
    /// Maximum clock offset from the slowest node, in milliseconds. Redrawn on each start.
    pub skew_ms: u64,
    /// Maximum clock drift from the slowest node, in parts per million.
    pub drift_ppm: u64,
    /// Extra delay of every message during the whole run, in milliseconds.
    pub delay_ms: u64,
    /// Whether silent peers fill the gossip mesh during the whole run. No proposal or transaction
    /// arrives by gossip then, and half of the requests to any peer get no answer (N-22).
    pub silent_mesh: bool,
    /// Number of lying validators that never start.
    pub absent: usize,
}

/// Disk and process faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskFaults {
    /// Duration of a sync, in microseconds.
    pub sync_us: u64,
    /// Whether syncs succeed without persisting anything. Such runs are expected to fail.
    pub forgets_syncs: bool,
    /// Number of crashes of honest nodes.
    pub crashes: u32,
    /// Number of clean restarts of honest nodes. If nonzero, some nodes are also stopped right
    /// after starting.
    pub stops: u32,
    /// Number of rollbacks: an old data disk, an old machine image, or a lost history. They hit
    /// only validators that the network can do without.
    pub set_backs: u32,
    /// Whether nodes treat every history as complete and skip signature recovery. Runs with
    /// rollbacks are then expected to fail.
    pub believes_all: bool,
    /// Number of times a disk is temporarily full.
    pub full: u32,
    /// Number of times a disk is temporarily slow.
    pub slow: u32,
    /// Interval in blocks between forced compactions and checkpoints, in addition to the automatic
    /// ones.
    pub tidy_blocks: u64,
}

impl Scenario {
    /// Returns a scenario with four honest validators in one data centre, fast disks and no faults.
    #[must_use]
    pub fn calm(seed: u64) -> Self {
        Self {
            seed,
            weights: vec![1; 4],
            joiners: 0,
            leavers: 0,
            byzantine: 0,
            network: NetworkFaults {
                regions: 1,
                loss: 0.0,
                duplication: 0.0,
                late: 0.0,
                partitions: 0,
                skew_ms: 0,
                drift_ppm: 0,
                delay_ms: 0,
                silent_mesh: false,
                absent: 0,
            },
            disks: DiskFaults {
                sync_us: 200,
                forgets_syncs: false,
                crashes: 0,
                stops: 0,
                set_backs: 0,
                believes_all: false,
                full: 0,
                slow: 0,
                tidy_blocks: 3,
            },
            epoch_blocks: 3,
            payments: 40,
            double_spends: 0,
            late_half_ms: 0,
            chain_max: 0,
            late_start_ms: 0,
            upgrade_ms: 0,
            faulty_ms: 4_000,
            settle_ms: 20_000,
        }
    }

    /// Draws a scenario from its seed: four to seven validators, often of unequal weight, with
    /// liars, a joiner, a leaver and all kinds of faults.
    #[must_use]
    pub fn from_seed(seed: u64) -> Self {
        let drawn = Self::draw(seed);
        if strangers::come_in(seed) {
            // The faults last until weights have moved, and founders outweigh the smaller strangers.
            let weights = drawn.weights.iter().map(|weight| weight * 10).collect();
            return Self { weights, upgrade_ms: drawn.upgrade_ms.min(4_000), ..drawn.over_several_epochs() };
        }
        // Pruning needs old epochs. The other half of these seeds keep their denser faults.
        let needs_old_blocks = Accidents::from_seed(seed).has_full_disks() && mix(seed, 210).is_multiple_of(2);
        if needs_old_blocks { drawn.over_several_epochs() } else { drawn }
    }

    /// Shortens the epochs, and lets the faults last for several of them.
    fn over_several_epochs(self) -> Self {
        let epoch_blocks = 2 + self.epoch_blocks % 3;
        Self { epoch_blocks, late_half_ms: 2_000 * epoch_blocks, faulty_ms: 8_000 * epoch_blocks, ..self }
    }

    fn draw(seed: u64) -> Self {
        let pick = |salt: u64, range: u64| mix(seed, salt) % range;
        let small = |salt: u64, range: u64| u32::try_from(pick(salt, range)).unwrap_or_default();
        let (joiners, leavers) = one_of([(0, 0), (1, 0), (0, 1), (1, 1)], pick(17, 4));
        let count = 4 + pick(1, 4) + joiners + leavers;
        let weights: Vec<u64> = match pick(10, 2) {
            0 => (0..count).map(|_| 1).collect(),
            _ => (0..count).map(|index| 1 + pick(100 + index, 4)).collect(),
        };
        let [joiners, leavers] = [joiners, leavers].map(|count| usize::try_from(count).unwrap_or_default());
        let epoch_blocks = 2 + pick(16, 5);
        let most = liars_max(weights.get(joiners + leavers..).unwrap_or_default());
        let byzantine = usize::try_from(pick(2, 2)).unwrap_or_default() * most;
        let delay_ms = one_of([400, 1_100, 0], pick(21, 16));
        let silent_mesh = pick(22, 12) == 0;
        Self {
            seed,
            byzantine,
            joiners,
            leavers,
            weights,
            network: NetworkFaults {
                regions: one_of([1, 2, 4, 10], pick(3, 4)),
                loss: one_of([0.0, 0.01, 0.05, 0.15], pick(4, 4)),
                duplication: one_of([0.0, 0.02, 0.2], pick(7, 3)),
                late: one_of([0.0, 0.02, 0.1], pick(11, 3)),
                partitions: small(5, 4),
                skew_ms: one_of([0, 50, 1_500], pick(8, 3)),
                drift_ppm: one_of([0, 50, 2_000], pick(12, 3)),
                delay_ms,
                silent_mesh,
                // The first liar has a part in the workload.
                absent: if pick(23, 4) == 0 { byzantine.saturating_sub(leavers) } else { 0 },
            },
            disks: DiskFaults {
                sync_us: one_of([0, 200, 1_000, 6_000], pick(13, 4)),
                forgets_syncs: false,
                crashes: small(6, 6),
                stops: small(18, 4),
                set_backs: small(17, 4),
                believes_all: false,
                full: small(14, 2),
                slow: small(15, 3),
                tidy_blocks: one_of([1, 2, 3, 4, 1_000], pick(9, 5)),
            },
            epoch_blocks,
            payments: 32,
            double_spends: 6,
            // Blocks take at least a second, so the two sides may fall in the same, adjacent or
            // distant epochs.
            late_half_ms: 2_000 * epoch_blocks,
            chain_max: 4,
            late_start_ms: one_of([0, 0, 0, 20_000], pick(19, 4)),
            upgrade_ms: one_of([0, 4_000, 12_000, 24_000], pick(20, 4)),
            faulty_ms: 8_000,
            // Slow links and a silent mesh outlast the faults.
            settle_ms: if delay_ms > 0 || silent_mesh { 600_000 } else { 60_000 },
        }
    }

    /// Returns permanent honest validators that can all be absent, along with the liars, without
    /// halting the network while weights equal bonds.
    #[must_use]
    pub fn spare(&self) -> Vec<usize> {
        let movers = self.joiners + self.leavers;
        let staying = self.weights.get(movers..).unwrap_or_default();
        let spared = spare(staying, self.honest().saturating_sub(movers));
        spared.into_iter().map(|index| index + movers).collect()
    }

    /// Returns the number of honest nodes, which come first.
    #[must_use]
    pub const fn honest(&self) -> usize {
        self.weights.len().saturating_sub(self.byzantine)
    }
}

/// Returns honest validators that, together with the liars, have less than a third of the weight.
fn spare(weights: &[u64], honest: usize) -> Vec<usize> {
    let total: u64 = weights.iter().sum();
    let mut taken: u64 = weights.iter().skip(honest).sum();
    let mut spared = Vec::new();
    for (index, weight) in weights.iter().enumerate().take(honest) {
        if (taken + weight) * 3 < total {
            taken += weight;
            spared.push(index);
        }
    }
    spared
}

/// Returns how many of the last validators together have less than a third of the weight.
fn liars_max(weights: &[u64]) -> usize {
    let total: u64 = weights.iter().sum();
    let weight_of = |count: usize| weights.iter().rev().take(count).sum::<u64>();
    (0..weights.len()).take_while(|count| weight_of(*count) * 3 < total).last().unwrap_or_default()
}

/// Returns the choice at `index`, or the last one if it is out of range.
fn one_of<T: Copy + Default, const N: usize>(choices: [T; N], index: u64) -> T {
    let at = usize::try_from(index).unwrap_or(usize::MAX);
    choices.get(at).or(choices.last()).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn liars_have_less_than_a_third_of_the_weight() {
        assert_eq!(liars_max(&[1; 4]), 1);
        assert_eq!(liars_max(&[1; 6]), 1);
        assert_eq!(liars_max(&[1; 7]), 2);
        assert_eq!(liars_max(&[1, 1, 1, 2]), 0);
        assert_eq!(liars_max(&[4, 4, 4, 1, 1, 1]), 3);
        for seed in 0..500 {
            let scenario = Scenario::from_seed(seed);
            let lying: u64 = scenario.weights.iter().skip(scenario.honest()).sum();
            let staying: u64 = scenario.weights.iter().skip(scenario.joiners + scenario.leavers).sum();
            let spare: u64 = scenario.spare().iter().map(|index| scenario.weights[*index]).sum();
            assert!((lying + spare) * 3 < staying, "{scenario:?}");
        }
    }
}
