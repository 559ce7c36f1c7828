//! Counts of the work that payments cause. Unlike times, they hardly depend on the machine.

use crate::bounds::latency_buckets;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use std::sync::atomic::AtomicU64;

/// The work since the start.
#[derive(Debug)]
pub(crate) struct Work {
    pub(crate) signature_checks: Counter,
    pub(crate) signature_batches: Counter,
    pub(crate) admissions: Counter,
    pub(crate) busy_refusals: Counter,
    pub(crate) turns: Histogram,
    pub(crate) turns_cpu: Histogram,
    pub(crate) writer_waits: Counter<f64, AtomicU64>,
}

impl Default for Work {
    fn default() -> Self {
        let released_us: Vec<u32> = (0..12).map(|doublings| 1_000 << doublings).collect();
        let seconds = || Histogram::new(latency_buckets(&released_us));
        Self {
            signature_checks: Counter::default(),
            signature_batches: Counter::default(),
            admissions: Counter::default(),
            busy_refusals: Counter::default(),
            turns: seconds(),
            turns_cpu: seconds(),
            writer_waits: Counter::default(),
        }
    }
}

impl Work {
    pub(crate) fn register(&self, registry: &mut Registry) {
        let about = "Signatures of incoming messages that were checked, without those in the cache";
        registry.register("signature_checks", about, self.signature_checks.clone());
        let about = "Batches in which the signatures of incoming messages were checked";
        registry.register("signature_batches", about, self.signature_batches.clone());
        let about = "Payments from callers and peers that were offered to the pool, including copies";
        registry.register("admission_attempts", about, self.admissions.clone());
        registry.register("busy_refusals", "Payments of callers that were refused as busy", self.busy_refusals.clone());
        let about = "Duration of the turns of the consensus thread, including its waits for a full queue of the writer";
        registry.register_with_unit("driver_turn", about, Unit::Seconds, self.turns.clone());
        let about = "CPU time of the turns of the consensus thread, except on Windows";
        registry.register_with_unit("driver_turn_cpu", about, Unit::Seconds, self.turns_cpu.clone());
        let about = "Time that the thread that writes votes has waited for a processor, on Linux";
        registry.register_with_unit("writer_cpu_wait", about, Unit::Seconds, self.writer_waits.clone());
    }
}
