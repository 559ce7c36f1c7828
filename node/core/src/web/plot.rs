//! The plot of finality times on the overview: a bar for each span of five seconds.

use super::activity::{SPAN_MICROS, SPANS, Span, quantile};
use crate::query::duration;
use std::fmt::Write as _;
use timecoin_protocol::engine::Time;

/// Width of a span in the drawing.
const SPAN_WIDTH: u64 = 10;
/// Height of the drawing.
const HEIGHT: u64 = 100;

/// Finality times of the last five minutes.
#[derive(Debug)]
pub struct Plot {
    /// Number of payments.
    pub payments: u64,
    /// Median finality time.
    pub half: String,
    /// 95th percentile of the finality time.
    pub slow: String,
    /// The time at the upper edge.
    pub top: String,
    /// SVG path of the bars up to the median of each span.
    pub half_bars: String,
    /// SVG path of the bars up to the 95th percentile of each span.
    pub slow_bars: String,
}

impl Plot {
    /// Draws these spans; `None` if nothing became final in them.
    pub fn new(mut spans: Vec<Span>, now: Time) -> Option<Self> {
        let first = (now.0 / SPAN_MICROS).saturating_sub(SPANS as u64 - 1);
        let mut all: Vec<u64> = spans.iter().flat_map(|span| span.micros.iter().copied()).collect();
        let half = quantile(&mut all, 50)?;
        let slow = quantile(&mut all, 95)?;
        let bars: Vec<(u64, u64, u64)> = spans
            .iter_mut()
            .filter_map(|span| Some((span.number, quantile(&mut span.micros, 50)?, quantile(&mut span.micros, 95)?)))
            .collect();
        // Clip outliers, so that they do not flatten the other bars.
        let top = round_up(slow);
        let mut plot = Self {
            payments: spans.iter().map(|span| span.payments).sum(),
            half: duration(half),
            slow: duration(slow),
            top: duration(top),
            half_bars: String::new(),
            slow_bars: String::new(),
        };
        for (number, half, slow) in bars {
            let left = number.saturating_sub(first) * SPAN_WIDTH + 2;
            for (path, micros) in [(&mut plot.half_bars, half), (&mut plot.slow_bars, slow)] {
                // Keep even the shortest bar visible.
                let height = (micros * HEIGHT / top).clamp(2, HEIGHT);
                let _ = write!(path, "M{left} {HEIGHT}v-{height}h{}v{height}z", SPAN_WIDTH - 4);
            }
        }
        Some(plot)
    }
}

/// Rounds up to 1, 2 or 5 times a power of ten, and to at least 1 ms.
fn round_up(micros: u64) -> u64 {
    let steps = (3..18).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
    steps.into_iter().find(|step| *step >= micros).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_span_has_a_bar_at_its_place_and_height() {
        let span = Span { number: 100, payments: 2, micros: vec![10_000, 20_000] };
        let plot = Plot::new(vec![span], Time(100 * SPAN_MICROS + 1)).unwrap();
        assert_eq!((plot.half.as_str(), plot.slow.as_str(), plot.top.as_str()), ("10 ms", "20 ms", "20 ms"));
        assert_eq!((plot.half_bars.as_str(), plot.slow_bars.as_str()), ("M592 100v-50h6v50z", "M592 100v-100h6v100z"));
    }

    #[test]
    fn one_slow_payment_does_not_set_the_scale() {
        let span = |number, micros| Span { number, payments: 1, micros: vec![micros] };
        let spans = (41..100).map(|number| span(number, 14_000)).chain([span(100, 900_000)]);
        let plot = Plot::new(spans.collect(), Time(100 * SPAN_MICROS)).unwrap();
        assert_eq!(plot.top, "20 ms");
    }

    #[test]
    fn without_payments_there_is_no_plot() {
        assert!(Plot::new(Vec::new(), Time(0)).is_none());
    }

    #[test]
    fn the_scale_ends_at_a_round_number() {
        assert_eq!([0, 1_001, 14_000, 50_000, 50_001].map(round_up), [1_000, 2_000, 20_000, 50_000, 100_000]);
    }
}
