//! Counts and times RPC calls. Labels are limited to known methods and four outcomes, so callers
//! cannot create time series.

use crate::bounds::latency_buckets;
use crate::query::{RpcError, code};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use std::time::Duration;

/// The labels of a finished call. Unlike a list of pairs, a struct spares each call the hashing of their names.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Finished {
    method: &'static str,
    outcome: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Timed {
    method: &'static str,
}

/// Finished calls by method and outcome, and how long they took.
#[derive(Clone, Debug)]
pub struct Calls {
    finished: Family<Finished, Counter>,
    durations: Family<Timed, Histogram, fn() -> Histogram>,
}

impl Default for Calls {
    fn default() -> Self {
        let histogram: fn() -> Histogram = || Histogram::new(latency_buckets(&[]));
        Self { finished: Family::default(), durations: Family::new_with_constructor(histogram) }
    }
}

impl Calls {
    /// Creates the counters and registers them under `timecoin_rpc_`.
    #[must_use]
    pub fn registered(registry: &mut Registry) -> Self {
        let calls = Self::default();
        let registry = registry.sub_registry_with_prefix("timecoin_rpc");
        let about = "Calls over JSON-RPC by method and outcome: ok, refused (the caller's mistake, or a rule), busy, or failed \
                     (the node's fault)";
        registry.register("calls", about, calls.finished.clone());
        let about = "Time in which calls over JSON-RPC were answered, by method";
        registry.register_with_unit("call_duration", about, Unit::Seconds, calls.durations.clone());
        calls
    }

    /// Counts one finished call.
    pub(super) fn note(&self, method: &'static str, error: Option<&RpcError>, time: Duration) {
        let outcome = error.map_or("ok", outcome);
        self.finished.get_or_create(&Finished { method, outcome }).inc();
        self.durations.get_or_create(&Timed { method }).observe(time.as_secs_f64());
    }
}

/// Returns the outcome label of an error, which names the side at fault.
fn outcome(error: &RpcError) -> &'static str {
    match error.code {
        code::INTERNAL => "failed",
        code::IN_WARMUP | code::RATE_LIMITED => "busy",
        _ if error.reason() == "busy" => "busy",
        _ => "refused",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outcome_names_the_side_at_fault() {
        assert_eq!(outcome(&RpcError::internal("the disk failed")), "failed");
        assert_eq!(outcome(&RpcError::stopping()), "busy");
        assert_eq!(outcome(&RpcError::refused(&crate::view::SubmitError::Busy, true)), "busy");
        assert_eq!(outcome(&RpcError::bad_parameter("txid", "a string", "5")), "refused");
    }
}
