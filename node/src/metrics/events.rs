//! Counters and histograms fed by the node's events.

use super::own::OwnValidator;
use crate::bounds::NEWS_COUNT_INTERVAL_MS;
use crate::rpc::{fallback_name, path_name, reject_kind};
use crate::view::{News, Outcome, View};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use timecoin_protocol::engine::{Path, Status};
use timecoin_protocol::ledger::BlockDelta;
use tokio::sync::broadcast::Receiver;

/// Upper bounds of the latency buckets, in seconds: 1 ms to 10 s.
const LATENCY_SECONDS: [f64; 13] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
/// Upper bounds of the block interval buckets, in seconds.
const INTERVAL_SECONDS: [f64; 10] = [0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 30.0, 45.0, 60.0, 120.0];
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

/// Feeds [`Events`] at intervals and before each scrape.
#[derive(Clone, Debug)]
pub struct Feed {
    state: Arc<Mutex<(Events, Receiver<News>)>>,
    view: Weak<View>,
}

impl Feed {
    pub fn new(events: Events, view: &Arc<View>) -> Self {
        Self { state: Arc::new(Mutex::new((events, view.subscribe()))), view: Arc::downgrade(view) }
    }

    /// Counts the events of the view until it is dropped.
    pub async fn run(self) {
        while self.view.strong_count() > 0 {
            self.count();
            tokio::time::sleep(Duration::from_millis(NEWS_COUNT_INTERVAL_MS)).await;
        }
    }

    fn count(&self) {
        let (events, news) = &mut *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let lost = News::drain(news, |news| events.observe(news));
        if let Some(view) = self.view.upgrade() {
            view.overload.news.add(lost);
        }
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
    pub fn register(registry: &mut Registry, last_block_ms: u64, own: Option<OwnValidator>) -> Self {
        let events = Self {
            admitted: Counter::default(),
            finalized: labelled("path", &PATHS),
            fallback: labelled("reason", &FALLBACKS),
            rejected: labelled("reason", &REJECTIONS),
            committed: Counter::default(),
            lost: Counter::default(),
            finality: Histogram::new(LATENCY_SECONDS),
            block_interval: Histogram::new(INTERVAL_SECONDS),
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
        let about = "Payments that became final by a block and not by votes before it, by reason";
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

    fn observe(&mut self, news: &News) {
        match news {
            News::Admitted(..) => {
                self.admitted.inc();
            }
            News::Status { outcome, .. } => self.observe_status(outcome),
            News::Block(block, delta) => {
                self.observe_block(delta);
                if let Some(own) = &mut self.own {
                    own.observe(block, &delta.state);
                }
            }
            News::FinalityLost => {
                self.lost.inc();
            }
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
            self.block_interval.observe(seconds(interval_ms.saturating_mul(1_000)));
        }
        self.last_block_ms = delta.state.time_ms;
    }
}

fn seconds(micros: u64) -> f64 {
    Duration::from_micros(micros).as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;
    use prometheus_client::encoding::text::encode;
    use std::sync::Arc;
    use timecoin_protocol::engine::{Fallback, RejectReason, Time};
    use timecoin_protocol::hash::Txid;

    fn text(registry: &Registry) -> String {
        let mut text = String::new();
        encode(&mut text, registry).unwrap();
        text
    }

    fn news(outcome: Outcome) -> News {
        News::Status { txid: Txid([1; 32]), outcome, text: Arc::default() }
    }

    #[test]
    fn finality_is_counted_by_path_and_timed_from_admission() {
        let mut registry = Registry::default();
        let mut events = Events::register(registry.sub_registry_with_prefix("timecoin"), 0, None);
        let unseen = Outcome { final_at: Some(Time(1_240_000)), ..Outcome::new(Status::Final(Path::Votes)) };
        events.observe(&news(Outcome { admitted_at: Some(Time(1_000_000)), ..unseen.clone() }));
        events.observe(&news(unseen));
        let text = text(&registry);
        assert!(text.contains("timecoin_transactions_final_total{path=\"votes\"} 2"), "{text}");
        assert!(text.contains("timecoin_transaction_finality_seconds_bucket{le=\"0.25\"} 1"), "{text}");
        assert!(text.contains("timecoin_transaction_finality_seconds_sum 0.24"), "{text}");
        assert!(text.contains("timecoin_transaction_finality_seconds_count 1"), "{text}");
    }

    #[test]
    fn finality_by_blocks_is_counted_by_reason() {
        let mut registry = Registry::default();
        let mut events = Events::register(&mut registry, 0, None);
        for fallback in [Fallback::Contested, Fallback::Silent, Fallback::Contested] {
            let status = Status::Final(Path::Block(fallback));
            events.observe(&news(Outcome::new(status)));
        }
        let text = text(&registry);
        assert!(text.contains("transactions_final_by_block_total{reason=\"contested\"} 2"), "{text}");
        assert!(text.contains("transactions_final_total{path=\"block\"} 3"), "{text}");
    }

    #[test]
    fn lost_finality_is_counted_e_8() {
        let mut registry = Registry::default();
        let mut events = Events::register(&mut registry, 0, None);
        assert!(text(&registry).contains("finality_lost_total 0"));
        events.observe(&News::FinalityLost);
        assert!(text(&registry).contains("finality_lost_total 1"));
    }

    #[test]
    fn rejections_are_counted_by_reason() {
        let mut registry = Registry::default();
        let mut events = Events::register(&mut registry, 0, None);
        let status = Status::Rejected(RejectReason::Conflict(Txid([2; 32])));
        events.observe(&news(Outcome::new(status)));
        assert!(text(&registry).contains("transactions_rejected_total{reason=\"conflict\"} 1"));
    }

    /// Without initial zeros, a dashboard shows no data and misses the first event.
    #[test]
    fn every_reason_is_shown_before_it_happens_under_the_name_that_it_has_then() {
        let mut registry = Registry::default();
        let mut events = Events::register(&mut registry, 0, None);
        let names = text(&registry).lines().count();
        let invalid = RejectReason::Invalid(timecoin_protocol::ledger::TransactionError::InputCount(0));
        let conflict = RejectReason::Conflict(Txid([2; 32]));
        let others = [RejectReason::Ancestor(Txid([2; 32])), RejectReason::Evicted, RejectReason::Expired];
        let rejected = [invalid, conflict].into_iter().chain(others).map(Status::Rejected);
        let fallbacks = [Fallback::Certified, Fallback::Contested, Fallback::Silent, Fallback::Unseen];
        let finals = fallbacks.map(Path::Block).into_iter().chain([Path::Votes]).map(Status::Final);
        for status in rejected.chain(finals) {
            events.observe(&news(Outcome::new(status)));
        }
        assert_eq!(text(&registry).lines().count(), names, "{}", text(&registry));
    }
}
