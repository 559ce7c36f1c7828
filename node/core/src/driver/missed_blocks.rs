//! Notices that this validator misses blocks and their rewards, and finds the likely cause.
//!
//! A block rewards the precommits for its parent that reached the proposer in time (B-6). A precommit leaves only after
//! several disk syncs, and needs a processor and the network on its way. The writer's thread does those syncs, and
//! the system counts how long that thread waits for a processor. So two of the three causes can be measured, and
//! the network is the one that remains.

use crate::platform::processor_waits;
use crate::store::SyncTimes;
use crate::view::View;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::Signing;
use timecoin_protocol::validator::ValidatorSet;

/// Minimum number of blocks over which a validator's misses are assessed.
const MISSED_BLOCKS_PERIOD_BLOCKS_MIN: u64 = 12;
/// Minimum time over which a validator's misses are assessed, in milliseconds.
const MISSED_BLOCKS_PERIOD_MS_MIN: u64 = 15_000;
/// Share of missed blocks from which the operator is warned: one in this many.
const MISSED_BLOCKS_DIVISOR: u64 = 4;
/// Age of a block at which this node counts as behind, in milliseconds.
const BEHIND_MS_MIN: u64 = 15_000;
/// Threshold of slowness: one part in this many of the block interval for a write, and of all time for processor waits.
const SLOW_DIVISOR: u32 = 20;

/// The totals of the writer's thread at one time.
#[derive(Clone, Copy, Debug)]
struct Totals {
    at: Instant,
    syncs: u64,
    syncing: Duration,
    /// Time without a processor, if the system tells it.
    waiting: Option<Duration>,
}

/// The likely cause of late precommits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    Disk { mean_sync: Duration },
    Processor { waiting_percent: u128 },
    Network,
    ProcessorOrNetwork,
}

impl Cause {
    fn between(before: &Totals, after: &Totals, block_interval: Duration) -> Self {
        let length = after.at.saturating_duration_since(before.at);
        let waiting = after.waiting.zip(before.waiting).map(|(after, before)| after.saturating_sub(before));
        // Sync times include waits for a processor. Subtract those, or a busy processor would look like a slow disk.
        let on_disk = after.syncing.saturating_sub(before.syncing).saturating_sub(waiting.unwrap_or_default());
        let syncs = u32::try_from(after.syncs.saturating_sub(before.syncs)).unwrap_or(u32::MAX);
        let mean_sync = on_disk.checked_div(syncs).unwrap_or_default();
        match waiting {
            _ if mean_sync >= block_interval / SLOW_DIVISOR && Some(on_disk) >= waiting => Self::Disk { mean_sync },
            Some(waiting) if waiting >= length / SLOW_DIVISOR => {
                Self::Processor { waiting_percent: waiting.as_millis() * 100 / length.as_millis().max(1) }
            }
            Some(_) => Self::Network,
            None => Self::ProcessorOrNetwork,
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disk { mean_sync } => write!(
                f,
                "its disk is slow: saving a vote or block takes {} ms. Put the vote history and the data directory \
                 on a local SSD without other heavy writers",
                mean_sync.as_millis()
            ),
            Self::Processor { waiting_percent } => write!(
                f,
                "it lacks processor time: it waits for a core {waiting_percent} % of the time. Remove its CPU limit, or \
                 other load from the machine"
            ),
            Self::Network => f.write_str(
                "its disk and processor are fast enough, so the likely cause is the network. Round trips to other \
                 validators must stay well below the block interval; the RPC method getpeerinfo shows them",
            ),
            Self::ProcessorOrNetwork => f.write_str("its disk is fast enough, so check its processor and network"),
        }
    }
}

/// A run of blocks that are assessed together.
#[derive(Debug)]
struct Period {
    begin: Totals,
    blocks: u64,
    missed: u64,
    /// The age of the first block when it arrived, in milliseconds.
    first_age_ms: u64,
    /// The age of the last block when it arrived, in milliseconds.
    last_age_ms: u64,
    /// Whether the node was behind at any of the blocks, as it is after the machine has slept.
    was_behind: bool,
}

/// The watch over this validator's precommits. It runs on the writer's thread.
#[derive(Debug, Default)]
pub(super) struct MissedBlocks {
    pub(super) syncs: Arc<SyncTimes>,
    period: Option<Period>,
    /// The date from which this node has been running and signing, in milliseconds since 1970 UTC.
    present_since_ms: Option<u64>,
    /// The thread's total wait for a processor at the last block.
    waiting: Option<Duration>,
    /// The cause in the last warning, while blocks are being missed.
    cause: Option<Cause>,
}

impl MissedBlocks {
    /// Notes a new block. `parent_signers` are the validators of its parent.
    pub(super) fn note(&mut self, view: &View, block: &CommittedBlock, parent_signers: &ValidatorSet) {
        let date_ms = crate::clock::date().millis().saturating_sub_signed(view.clock_ahead_ms.load(Ordering::Relaxed));
        let block_ms = block.block.header.time_ms;
        let age_ms = date_ms.saturating_sub(block_ms);
        // Measure this thread's waits for a processor, unless the block is old and predates our start. The measurement
        // asks the OS and takes time, which would add up over the many old blocks of a catch-up.
        if block_ms >= view.started_at.millis() || age_ms < BEHIND_MS_MIN {
            self.count_waits(view);
        }
        let is_signing = matches!(view.standing.load().gauges.signing, Signing::Enabled);
        let index = if is_signing { view.validator.and_then(|key| parent_signers.index_of(&key)) } else { None };
        let Some((index, commit)) = index.zip(block.block.parent_commit.as_ref()) else {
            (self.period, self.present_since_ms, self.cause) = (None, None, None);
            return view.own_votes.missed_blocks.store(None);
        };
        if block_ms < *self.present_since_ms.get_or_insert(date_ms) {
            return;
        }
        let now = self.totals();
        let begun =
            Period { begin: now, blocks: 0, missed: 0, first_age_ms: age_ms, last_age_ms: age_ms, was_behind: false };
        let period = self.period.get_or_insert(begun);
        period.blocks += 1;
        period.missed += u64::from(commit.signatures.iter().all(|signature| signature.validator != index));
        period.last_age_ms = age_ms;
        period.was_behind |= age_ms >= BEHIND_MS_MIN;
        // End the measuring period after a minimum time and a minimum number of blocks. Waive the number if blocks
        // arrive very late: an overloaded node may need minutes for that many, which would delay the warning.
        let is_over = |period: &mut Period| {
            (period.blocks >= MISSED_BLOCKS_PERIOD_BLOCKS_MIN || age_ms >= BEHIND_MS_MIN)
                && period.begin.at.elapsed() >= Duration::from_millis(MISSED_BLOCKS_PERIOD_MS_MIN)
        };
        if let Some(period) = self.period.take_if(is_over) {
            self.assess(view, &period, &now);
        }
    }

    fn count_waits(&mut self, view: &View) {
        let total = processor_waits().map(|waits| waits.total);
        if let Some((total, before)) = total.zip(std::mem::replace(&mut self.waiting, total)) {
            view.work.writer_waits.inc_by(total.saturating_sub(before).as_secs_f64());
        }
    }

    fn totals(&self) -> Totals {
        let (buckets, syncing) = self.syncs.snapshot();
        let syncs = buckets.iter().map(|(_, count)| count).sum();
        Totals { at: Instant::now(), syncs, syncing, waiting: self.waiting }
    }

    /// Publishes the result of a period. It logs only changes, since a slow machine stays slow.
    fn assess(&mut self, view: &View, period: &Period, end: &Totals) {
        let Period { begin, blocks, missed, first_age_ms, last_age_ms, was_behind } = *period;
        let interval = Duration::from_millis(view.genesis.params.block_interval_ms);
        let cause = (missed * MISSED_BLOCKS_DIVISOR >= blocks).then(|| Cause::between(&begin, end, interval));
        // If the node was behind in this period, warn only if its disk or processor is slow and the delay of blocks has
        // not shrunk. A node that is catching up misses blocks even on a good machine, and a lost connection is
        // reported by other checks.
        let is_slow_machine = matches!(cause, Some(Cause::Disk { .. } | Cause::Processor { .. }));
        if was_behind && (last_age_ms < first_age_ms || !is_slow_machine) {
            return;
        }
        let warning = cause.map(|cause| {
            format!("this validator missed {missed} of the last {blocks} blocks, and their rewards; {cause}")
        });
        let kind = |cause: Option<Cause>| cause.as_ref().map(std::mem::discriminant);
        match &warning {
            _ if kind(cause) == kind(self.cause) => {}
            Some(warning) => tracing::warn!("{warning}"),
            None => tracing::info!(missed, blocks, "this validator signs in time again"),
        }
        self.cause = cause;
        view.own_votes.missed_blocks.store(warning.map(Arc::new));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the cause for 20 s with blocks of a second.
    fn cause(syncs: u64, syncing_ms: u64, waiting_ms: Option<u64>) -> Cause {
        let before = Totals { at: Instant::now(), syncs: 0, syncing: Duration::ZERO, waiting: Some(Duration::ZERO) };
        let at = before.at + Duration::from_secs(20);
        let after = Totals {
            at,
            syncs,
            syncing: Duration::from_millis(syncing_ms),
            waiting: waiting_ms.map(Duration::from_millis),
        };
        Cause::between(&before, &after, Duration::from_secs(1))
    }

    #[test]
    fn only_time_that_is_spent_on_the_disk_blames_the_disk() {
        assert_eq!(cause(30, 18_000, Some(0)), Cause::Disk { mean_sync: Duration::from_millis(600) });
        assert_eq!(cause(60, 6_000, Some(8_000)), Cause::Processor { waiting_percent: 40 });
        assert_eq!(cause(9_000, 18_000, Some(100)), Cause::Network, "a fast disk under load is always busy");
        assert_eq!(cause(60, 120, None), Cause::ProcessorOrNetwork);
    }
}
