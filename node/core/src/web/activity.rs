//! Recent final payments and their finality times, for the overview page.

use super::bounds::{
    BEAT_MS, BEAT_MS_PER_BROWSER, GATHER_MS, RECALLED_BLOCKS_MAX, RECENT_PAYMENTS_MAX, SPAN_SAMPLES_MAX,
};
use crate::mutex::lock;
use crate::view::{Outcome, Subscription, View, ViewEvent};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::engine::{Status, Time};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// Length of a span of the plot, in microseconds.
pub(crate) const SPAN_MICROS: u64 = 5_000_000;
/// Number of spans in the plot, covering five minutes.
pub(crate) const SPANS: usize = 60;

/// A recent final payment.
#[derive(Clone, Debug)]
pub struct FinalPayment {
    /// Sequence number, starting at 1.
    pub number: u64,
    /// Its id.
    pub txid: Txid,
    /// The payment; `None` until the block that finalized it has been seen.
    pub transaction: Option<Arc<Transaction>>,
    /// Time from its arrival to its finality, in microseconds; `None` if it came with its block.
    pub micros: Option<u64>,
}

/// The finality times in one time span.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Span {
    /// Index of the span: microseconds since 1970, divided by [`SPAN_MICROS`].
    pub number: u64,
    /// Number of payments that became final.
    pub payments: u64,
    /// Their finality times, in microseconds, or a random sample of them.
    pub micros: Vec<u64>,
}

/// Payments and finality times of the last minutes.
#[derive(Debug, Default)]
struct Memory {
    count: u64,
    payments: VecDeque<FinalPayment>,
    spans: VecDeque<Span>,
}

impl Memory {
    fn note(&mut self, txid: Txid, transaction: Option<Arc<Transaction>>, at: Time, admitted_at: Option<Time>) {
        // After a restart, a recalled payment can be reported once more. Newer payments soon push all recalled
        // ones out of the list, and the search for a duplicate is then needless.
        if self.count < 2 * RECENT_PAYMENTS_MAX as u64 {
            self.payments.retain(|payment| payment.txid != txid);
        }
        self.count += 1;
        let micros = admitted_at.map(|admitted| at.micros_since(admitted));
        self.payments.push_front(FinalPayment { number: self.count, txid, transaction, micros });
        self.payments.truncate(RECENT_PAYMENTS_MAX);
        if let Some(micros) = micros {
            self.measure(at.0 / SPAN_MICROS, micros);
        }
    }

    /// Applies an event. Returns whether pages show it.
    fn apply(&mut self, event: &ViewEvent) -> bool {
        match event {
            ViewEvent::Status {
                txid,
                outcome: Outcome { status: Status::Final(_), final_at: Some(at), admitted_at, .. },
                ..
            } => self.note(*txid, None, *at, *admitted_at),
            ViewEvent::Block(block, delta) => self.complete(&delta.txids, &block.block.transactions),
            _ => return false,
        }
        true
    }

    fn measure(&mut self, number: u64, micros: u64) {
        if self.spans.back().is_none_or(|last| last.number < number) {
            self.spans.push_back(Span { number, ..Span::default() });
            if self.spans.len() > SPANS {
                self.spans.pop_front();
            }
        }
        let Some(span) = self.spans.back_mut() else { return };
        span.payments += 1;
        if span.micros.len() < SPAN_SAMPLES_MAX {
            return span.micros.push(micros);
        }
        // Reservoir sampling: each payment is equally likely to be in the sample.
        let place = usize::try_from(rand::random_range(0..span.payments)).unwrap_or(usize::MAX);
        if let Some(sample) = span.micros.get_mut(place) {
            *sample = micros;
        }
    }

    /// Fills in payments that came with a block.
    fn complete(&mut self, txids: &[Txid], transactions: &[Transaction]) {
        for payment in self.payments.iter_mut().filter(|payment| payment.transaction.is_none()) {
            let place = txids.iter().position(|txid| *txid == payment.txid);
            payment.transaction = place.and_then(|place| transactions.get(place)).cloned().map(Arc::new);
        }
    }
}

/// Recent activity, with a notification on each change.
#[derive(Debug)]
pub struct Activity {
    memory: Mutex<Memory>,
    beats: watch::Sender<u64>,
}

impl Default for Activity {
    fn default() -> Self {
        Self { memory: Mutex::default(), beats: watch::Sender::new(0) }
    }
}

impl Activity {
    /// Subscribes to notifications of final payments and new blocks. Rapid changes are coalesced.
    pub fn beats(&self) -> watch::Receiver<u64> {
        self.beats.subscribe()
    }

    /// Returns the number of payments that have become final since the start.
    pub fn count(&self) -> u64 {
        lock(&self.memory).count
    }

    /// Returns the payments that became final last, newest first.
    pub fn payments(&self, limit: usize) -> Vec<FinalPayment> {
        lock(&self.memory).payments.iter().take(limit).cloned().collect()
    }

    /// Returns the sequence number of the last payment to `owner`, or 0 if none is remembered.
    pub(crate) fn last_to(&self, owner: &Owner) -> u64 {
        let memory = lock(&self.memory);
        let pays = |payment: &&FinalPayment| {
            let outputs = payment.transaction.iter().flat_map(|transaction| &transaction.body.outputs);
            outputs.into_iter().any(|output| output.lock.owner() == owner)
        };
        memory.payments.iter().find(pays).map_or(0, |payment| payment.number)
    }

    /// Returns the spans of the last five minutes in which payments became final, oldest first.
    pub fn spans(&self, now: Time) -> Vec<Span> {
        let first = (now.0 / SPAN_MICROS).saturating_sub(SPANS as u64 - 1);
        lock(&self.memory).spans.iter().filter(|span| span.number >= first).cloned().collect()
    }

    /// Returns the delay before the next notification.
    fn pause(&self) -> Duration {
        let browsers = u64::try_from(self.beats.receiver_count()).unwrap_or(u64::MAX);
        Duration::from_millis(browsers.saturating_mul(BEAT_MS_PER_BROWSER).max(BEAT_MS))
    }

    /// Processes events until `stop`.
    pub(crate) async fn follow(self: Arc<Self>, view: Weak<View>, subscription: Subscription, stop: CancellationToken) {
        let Some(reader) = view.upgrade() else { return };
        let stored = tokio::task::spawn_blocking(move || stored_payments(&reader)).await;
        for transaction in stored.unwrap_or_default().into_iter().rev() {
            lock(&self.memory).note(transaction.txid(), Some(Arc::new(transaction)), Time(0), None);
        }
        let mut has_changed = true;
        let mut next = Instant::now();
        loop {
            if has_changed && Instant::now() >= next {
                self.beats.send_modify(|beats| *beats = beats.wrapping_add(1));
                (has_changed, next) = (false, Instant::now() + self.pause());
            }
            // Events gather for a moment, so that they share a wake-up.
            let gather = async {
                if !has_changed {
                    subscription.ready().await;
                }
                sleep(Duration::from_millis(GATHER_MS)).await;
            };
            let (Some(()), Some(view)) = (stop.run_until_cancelled(gather).await, view.upgrade()) else { return };
            // Missed events affect only the overview.
            let mut memory = lock(&self.memory);
            let lost = subscription.drain(|event| has_changed |= memory.apply(event));
            has_changed |= lost > 0;
            for payment in memory.payments.iter_mut().filter(|payment| payment.transaction.is_none()) {
                payment.transaction = view.payments().pooled(&payment.txid).map(|entry| Arc::clone(&entry.transaction));
            }
        }
    }
}

/// Returns the last payments in the latest stored blocks, newest first.
fn stored_payments(view: &View) -> Vec<Transaction> {
    let heights = (1..=view.state.load().height.0).rev().take(RECALLED_BLOCKS_MAX);
    let blocks = heights.map_while(|height| view.chain.block(Height(height)).ok().flatten());
    let payments = blocks.flat_map(|found| found.block.transactions.clone().into_iter().rev());
    payments.take(RECENT_PAYMENTS_MAX).collect()
}

/// Returns the given percentile of the finality times.
pub fn quantile(micros: &mut [u64], percent: usize) -> Option<u64> {
    micros.sort_unstable();
    let place = (micros.len() * percent).div_ceil(100).saturating_sub(1);
    micros.get(place).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_older_than_five_minutes_are_gone() {
        let activity = Activity::default();
        for second in [0, 3, 7, 400] {
            let at = Time(second * 1_000_000 + 14_000);
            lock(&activity.memory).note(Txid([1; 32]), None, at, Some(Time(second * 1_000_000)));
        }
        let spans = activity.spans(Time(9_000_000));
        assert_eq!(
            spans.iter().map(|span| (span.number, span.payments)).collect::<Vec<_>>(),
            [(0, 2), (1, 1), (80, 1)]
        );
        assert_eq!(activity.spans(Time(400_000_000)).len(), 1);
        assert_eq!((activity.count(), activity.payments(2)[0].number), (4, 4));
    }

    #[test]
    fn a_flood_of_payments_is_sampled_and_counted_whole() {
        let mut memory = Memory::default();
        for micros in 0..10_000 {
            memory.measure(1, micros);
        }
        let span = &mut memory.spans[0];
        assert_eq!((span.payments, span.micros.len()), (10_000, SPAN_SAMPLES_MAX));
        let median = quantile(&mut span.micros, 50).unwrap();
        assert!((2_500..7_500).contains(&median), "{median}");
    }

    #[test]
    fn the_more_browsers_wait_the_less_often_they_hear() {
        let activity = Activity::default();
        let waiting: Vec<_> = (0..100).map(|_| activity.beats()).collect();
        assert_eq!(activity.pause(), Duration::from_millis(200));
        drop(waiting);
        assert_eq!(activity.pause(), Duration::from_millis(BEAT_MS));
    }

    #[test]
    fn quantiles_are_values_that_occurred() {
        assert_eq!(quantile(&mut [30, 10, 20, 40], 50), Some(20));
        assert_eq!(quantile(&mut [30, 10, 20, 40], 95), Some(40));
        assert_eq!(quantile(&mut [], 50), None);
    }
}
