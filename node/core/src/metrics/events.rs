//! Counters and histograms fed by the node's events.

use super::own::OwnValidator;
use super::replay::Replay;
use crate::bounds::{EVENT_COUNT_INTERVAL_MS, latency_buckets};
use crate::mutex::lock;
use crate::query::{fallback_name, path_name, reject_kind};
use crate::view::{Outcome, Subscription, View, ViewEvent};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use timecoin_protocol::engine::{Path, Status};
use timecoin_protocol::ledger::BlockDelta;

/// Upper bounds of the block interval buckets on every network, in milliseconds.
const INTERVAL_MS: [u64; 10] = [500, 1_000, 2_000, 5_000, 10_000, 20_000, 30_000, 45_000, 60_000, 120_000];
/// Further bounds, in percent of the network's block time. Healthy blocks come just after 100.
const INTERVAL_PERCENT: [u64; 10] = [95, 100, 105, 110, 125, 150, 175, 200, 225, 300];
/// Label values for finality paths, fallback reasons and rejection reasons. All are exported from
/// startup, so that the first event shows as a rise from 0.
const PATHS: [&str; 2] = ["votes", "block"];
const FALLBACKS: [&str; 4] = ["certified", "contested", "silent", "unseen"];
const REJECTIONS: [&str; 5] = ["conflict", "ancestor", "evicted", "expired", "invalid"];

type Labelled = Family<[(&'static str, String); 1], Counter>;

/// Returns a family that has a counter for each of these values of a label.
fn labelled(label: &'static str, values: &[&str]) -> Labelled {
    let family = Labelled::default();
    for value in values {
        drop(family.get_or_create(&[(label, (*value).to_owned())]));
    }
    family
}

/// Returns the upper bounds of the block interval buckets, in seconds.
fn interval_bounds(block_interval_ms: u64) -> impl Iterator<Item = f64> {
    let near = INTERVAL_PERCENT.map(|percent| block_interval_ms.saturating_mul(percent) / 100);
    let all_ms: BTreeSet<u64> = INTERVAL_MS.into_iter().chain(near).collect();
    all_ms.into_iter().map(ms_as_seconds)
}

/// Feeds [`Events`] at intervals and before each scrape.
#[derive(Clone, Debug)]
pub struct Feed {
    state: Arc<Mutex<(Events, Replay, Subscription)>>,
    view: Weak<View>,
}

impl Feed {
    pub fn new(events: Events, view: &Arc<View>) -> Self {
        Self { state: Arc::new(Mutex::new((events, Replay::default(), view.follow()))), view: Arc::downgrade(view) }
    }

    /// Counts the events of the view until it is dropped.
    pub async fn run(self) {
        while self.view.strong_count() > 0 {
            self.count();
            tokio::time::sleep(Duration::from_millis(EVENT_COUNT_INTERVAL_MS)).await;
        }
    }

    fn count(&self) {
        let Some(view) = self.view.upgrade() else { return };
        let (events, replay, subscription) = &mut *lock(&self.state);
        let lost = subscription.drain(|event| {
            if replay.includes(&view, event) { events.observe_replayed(event) } else { events.observe(event) }
        });
        view.overload.news.add(lost);
    }
}

/// Exports nothing. A registry runs its collectors before it encodes its sub-registries.
impl Collector for Feed {
    fn encode(&self, _: DescriptorEncoder<'_>) -> std::fmt::Result {
        self.count();
        Ok(())
    }
}

/// Counters and histograms fed by events.
#[derive(Debug)]
pub struct Events {
    admitted: Counter,
    finalized: Labelled,
    fallback: Labelled,
    rejected: Labelled,
    committed: Counter,
    lost: Counter,
    finality: Histogram,
    block_interval: Histogram,
    last_block_ms: u64,
    own: Option<OwnValidator>,
}

impl Events {
    /// Registers the metrics. The next block's interval is measured from `last_block_ms`.
    pub fn register(
        registry: &mut Registry,
        last_block_ms: u64,
        block_interval_ms: u64,
        own: Option<OwnValidator>,
    ) -> Self {
        let events = Self {
            admitted: Counter::default(),
            finalized: labelled("path", &PATHS),
            fallback: labelled("reason", &FALLBACKS),
            rejected: labelled("reason", &REJECTIONS),
            committed: Counter::default(),
            lost: Counter::default(),
            finality: Histogram::new(latency_buckets(&[])),
            block_interval: Histogram::new(interval_bounds(block_interval_ms)),
            last_block_ms,
            own,
        };
        events.register_counters(registry);
        events.register_histograms(registry);
        events
    }

    fn register_counters(&self, registry: &mut Registry) {
        registry.register("transactions_admitted", "Payments that entered the pool", self.admitted.clone());
        let about = "Payments that became final, by votes or by a block";
        registry.register("transactions_final", about, self.finalized.clone());
        let about = "Payments that became final only with their block, by reason";
        registry.register("transactions_final_by_block", about, self.fallback.clone());
        registry.register("transactions_rejected", "Payments that were rejected, by reason", self.rejected.clone());
        registry.register("transactions_committed", "Payments in blocks", self.committed.clone());
        let about = "Final payments that were in no block when their epoch ended; anything above 0 proves that validators \
                     with a third of the weight broke the rules";
        registry.register("finality_lost", about, self.lost.clone());
    }

    fn register_histograms(&self, registry: &mut Registry) {
        let seconds = || Unit::Seconds;
        let about = "Time from a payment's admission to its finality at this node";
        registry.register_with_unit("transaction_finality", about, seconds(), self.finality.clone());
        registry.register_with_unit(
            "block_interval",
            "Time between two blocks",
            seconds(),
            self.block_interval.clone(),
        );
    }

    fn observe(&mut self, event: &ViewEvent) {
        match event {
            ViewEvent::Admitted(..) => {
                self.admitted.inc();
            }
            ViewEvent::Status { outcome, .. } => self.observe_status(outcome),
            ViewEvent::Block(block, delta) => {
                self.observe_block(delta);
                if let Some(own) = &mut self.own {
                    own.observe(block, &delta.state);
                }
            }
            ViewEvent::FinalityLost => {
                self.lost.inc();
            }
        }
    }

    /// Follows the chain through its history, which counts in no rate of the network.
    fn observe_replayed(&mut self, event: &ViewEvent) {
        let ViewEvent::Block(block, delta) = event else { return };
        self.last_block_ms = delta.state.time_ms;
        if let Some(own) = &mut self.own {
            own.observe_replayed(block, &delta.state);
        }
    }

    fn observe_status(&self, outcome: &Outcome) {
        match &outcome.status {
            Status::Final(path) => {
                self.finalized.get_or_create(&[("path", path_name(*path).to_owned())]).inc();
                if let Path::Block(fallback) = path {
                    self.fallback.get_or_create(&[("reason", fallback_name(*fallback).to_owned())]).inc();
                }
                if let Some((admitted_at, final_at)) = outcome.admitted_at.zip(outcome.final_at) {
                    self.finality.observe(seconds(final_at.micros_since(admitted_at)));
                }
            }
            Status::Rejected(reason) => {
                self.rejected.get_or_create(&[("reason", reject_kind(reason).to_owned())]).inc();
            }
            _ => {}
        }
    }

    fn observe_block(&mut self, delta: &BlockDelta) {
        self.committed.inc_by(u64::try_from(delta.txids.len()).unwrap_or(u64::MAX));
        let interval_ms = delta.state.time_ms.saturating_sub(self.last_block_ms);
        // The first block's interval would count from genesis, which may be long ago.
        if delta.state.height.0 > 1 {
            self.block_interval.observe(ms_as_seconds(interval_ms));
        }
        self.last_block_ms = delta.state.time_ms;
    }
}

fn seconds(micros: u64) -> f64 {
    Duration::from_micros(micros).as_secs_f64()
}

/// Divides once, so that a bound prints as 1.14 and not as 1.1400000000000001.
fn ms_as_seconds(ms: u64) -> f64 {
    ms as f64 / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;
    use prometheus_client::encoding::text::encode;
    use timecoin_protocol::engine::{Fallback, RejectReason, Time};
    use timecoin_protocol::hash::Txid;

    fn text(registry: &Registry) -> String {
        let mut text = String::new();
        encode(&mut text, registry).unwrap();
        text
    }

    fn event(outcome: Outcome) -> ViewEvent {
        ViewEvent::Status { txid: Txid([1; 32]), outcome, text: std::sync::OnceLock::new() }
    }

    #[test]
    fn finality_is_counted_by_path_and_timed_from_admission() {
        let mut registry = Registry::default();
        let mut events = Events::register(registry.sub_registry_with_prefix("timecoin"), 0, 1_000, None);
        let unseen = Outcome { final_at: Some(Time(1_240_000)), ..Outcome::new(Status::Final(Path::Votes)) };
        events.observe(&event(Outcome { admitted_at: Some(Time(1_000_000)), ..unseen.clone() }));
        events.observe(&event(unseen));
        let text = text(&registry);
        assert!(text.contains("timecoin_transactions_final_total{path=\"votes\"} 2"), "{text}");
        assert!(text.contains("timecoin_transaction_finality_seconds_bucket{le=\"0.25\"} 1"), "{text}");
        assert!(text.contains("timecoin_transaction_finality_seconds_sum 0.24"), "{text}");
        assert!(text.contains("timecoin_transaction_finality_seconds_count 1"), "{text}");
    }

    #[test]
    fn interval_buckets_keep_their_released_bounds_and_are_narrow_where_values_lie() {
        let released = [0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 30.0, 45.0, 60.0, 120.0];
        for (block_interval_ms, near) in
            [(200, [0.19, 0.2, 0.21]), (1_000, [0.95, 1.0, 1.05]), (30_000, [28.5, 30.0, 31.5])]
        {
            let bounds: Vec<f64> = interval_bounds(block_interval_ms).collect();
            assert!(released.iter().chain(&near).all(|bound| bounds.contains(bound)), "{bounds:?}");
            assert!(bounds.is_sorted_by(|lower, upper| lower < upper), "{bounds:?}");
        }
    }

    #[test]
    fn finality_by_blocks_is_counted_by_reason() {
        let mut registry = Registry::default();
        let mut events = Events::register(&mut registry, 0, 1_000, None);
        for fallback in [Fallback::Contested, Fallback::Silent, Fallback::Contested] {
            let status = Status::Final(Path::Block(fallback));
            events.observe(&event(Outcome::new(status)));
        }
        let text = text(&registry);
        assert!(text.contains("transactions_final_by_block_total{reason=\"contested\"} 2"), "{text}");
        assert!(text.contains("transactions_final_total{path=\"block\"} 3"), "{text}");
    }

    #[test]
    fn lost_finality_is_counted_e_8() {
        let mut registry = Registry::default();
        let mut events = Events::register(&mut registry, 0, 1_000, None);
        assert!(text(&registry).contains("finality_lost_total 0"));
        events.observe(&ViewEvent::FinalityLost);
        assert!(text(&registry).contains("finality_lost_total 1"));
    }

    #[test]
    fn rejections_are_counted_by_reason() {
        let mut registry = Registry::default();
        let mut events = Events::register(&mut registry, 0, 1_000, None);
        let status = Status::Rejected(RejectReason::Conflict(Txid([2; 32])));
        events.observe(&event(Outcome::new(status)));
        assert!(text(&registry).contains("transactions_rejected_total{reason=\"conflict\"} 1"));
    }

    /// Without initial zeros, a dashboard shows no data and misses the first event.
    #[test]
    fn every_reason_is_shown_before_it_happens_under_the_name_that_it_has_then() {
        let mut registry = Registry::default();
        let mut events = Events::register(&mut registry, 0, 1_000, None);
        let names = text(&registry).lines().count();
        let invalid = RejectReason::Invalid(timecoin_protocol::ledger::TransactionError::InputCount(0));
        let conflict = RejectReason::Conflict(Txid([2; 32]));
        let others = [RejectReason::Ancestor(Txid([2; 32])), RejectReason::Evicted, RejectReason::Expired];
        let rejected = [invalid, conflict].into_iter().chain(others).map(Status::Rejected);
        let fallbacks = [Fallback::Certified, Fallback::Contested, Fallback::Silent, Fallback::Unseen];
        let finals = fallbacks.map(Path::Block).into_iter().chain([Path::Votes]).map(Status::Final);
        for status in rejected.chain(finals) {
            events.observe(&event(Outcome::new(status)));
        }
        assert_eq!(text(&registry).lines().count(), names, "{}", text(&registry));
    }
}
