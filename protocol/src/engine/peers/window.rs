//! Decides how much of a long download is requested from one peer at a time (`SPEC.md` N-45).
//!
//! A line is full only while a round trip's worth of bytes is in flight (the bandwidth-delay product). Much more
//! than that waits in a queue, ahead of votes and pings, and is at the mercy of one peer. So, as in TCP's BBR, we
//! measure the two properties of a path apart. The shortest round trip is its latency. The bytes that arrive while a
//! request is in flight give its rate. The window is what arrives at that rate within a *target time* of a few
//! round trips:
//!
//! ```text
//! the line has room ─► an answer takes one round trip, less than the target ─► the window grows
//! the line is full  ─► answers queue up until they take the target time     ─► the window stays
//! ```

use crate::engine::Time;

/// Time that an answer may take besides its round trips, in microseconds.
const QUEUE_US: u64 = 1_000_000;
/// Longest round trip that counts, in microseconds. A peer can feign any distance to gain time.
const ROUND_TRIP_US_MAX: u64 = 2_000_000;
/// Size of an answer that passes in one round trip, in bytes. A yamux stream starts with a credit of 256 KiB, and
/// doubles it with each round trip.
const PROMPT_BYTES: u64 = 192 * 1024;
/// Largest factor by which the window grows in a round trip. A slow line may pass a short burst quickly.
const GROWTH_MAX: u64 = 4;
/// Smallest window, in bytes: about that of a new TCP connection.
const BYTES_MIN: u64 = 16 * 1024;
/// Size to which the window also grows with slightly late answers, in bytes. On a very lossy path, all are late.
const LOSSY_BYTES: u64 = 64 * 1024;
/// Largest window, in bytes. It fills 50 Mbit/s at a round trip of a second.
const BYTES_MAX: u64 = 8 * 1024 * 1024;
/// Number of answers that make up for a refusal. A peer may refuse requests beyond its quota (N-16).
const ANSWERS_PER_REFUSAL: u64 = 8;

/// The requests in flight to one peer, and their limit. An *item* is a block, or a piece of a snapshot.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Window {
    requests_max: u64,
    /// Answers that are needed until `requests_max` applies again.
    debt: u64,
    round_trip_us: Option<u64>,
    /// Bytes that should be in flight.
    bytes: u64,
    /// Mean size of the items in the last answer, or 0 before the first.
    item_bytes: u64,
    requests: u64,
    items: u64,
    /// Bytes of all answers so far.
    delivered: u64,
}

/// The state of a [`Window`] at the start of a request.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Ticket {
    pub(super) at: Time,
    items: u64,
    delivered: u64,
}

impl Window {
    /// Number of items for a request while their size is unknown.
    pub const FIRST_ITEMS: u64 = 8;

    /// Creates a window that allows one request until the first answer.
    #[must_use]
    pub const fn new(requests_max: u64) -> Self {
        Self {
            requests_max,
            debt: 0,
            round_trip_us: None,
            bytes: 0,
            item_bytes: 0,
            requests: 0,
            items: 0,
            delivered: 0,
        }
    }

    /// Notes the duration of an exchange of short messages.
    pub fn note_round_trip(&mut self, took_us: u64) {
        self.round_trip_us = Some(self.round_trip_us.unwrap_or(ROUND_TRIP_US_MAX).min(took_us));
    }

    /// Returns the shortest round trip in milliseconds, or 0 while it is unknown.
    pub(super) fn round_trip_ms(&self) -> u64 {
        self.round_trip_us.unwrap_or_default() / 1_000
    }

    /// Returns the bytes per second that the window stands for.
    pub(super) fn rate(&self) -> u64 {
        self.bytes * 1_000_000 / self.target_us(0)
    }

    fn target_us(&self, answer_bytes: u64) -> u64 {
        let doublings = (2 * answer_bytes / PROMPT_BYTES).checked_ilog2().unwrap_or_default();
        QUEUE_US + self.round_trip_us.unwrap_or_default() * u64::from(2 + doublings)
    }

    const fn requests_allowed(&self) -> u64 {
        self.requests_max - self.debt.div_ceil(ANSWERS_PER_REFUSAL)
    }

    /// Returns whether another request may start.
    #[must_use]
    pub fn has_room(&self) -> bool {
        // Items as large as the window must overlap too: the line idles while one is checked and the next gains speed.
        let margin = if self.bytes > PROMPT_BYTES { (2 * self.item_bytes).min(3 * self.bytes) } else { 0 };
        let fits = self.items * self.item_bytes < BYTES_MAX.min(self.bytes + margin);
        self.requests == 0 || (self.requests < self.requests_allowed() && fits)
    }

    /// Returns the number of items for the next request, or `None` while their size is unknown.
    #[must_use]
    pub fn request_items(&self) -> Option<u64> {
        // A small window goes into one request. Answers that share a slow line could all miss their least rate (N-14).
        let bytes = self.bytes.min(PROMPT_BYTES).max(self.bytes / self.requests_allowed());
        (self.item_bytes > 0).then(|| bytes.div_ceil(self.item_bytes))
    }

    /// Notes the start of a request.
    pub const fn begin(&mut self, items: u64, now: Time) -> Ticket {
        self.requests += 1;
        self.items += items;
        Ticket { at: now, items, delivered: self.delivered }
    }

    const fn end(&mut self, ticket: Ticket) {
        self.requests -= 1;
        self.items -= ticket.items;
    }

    /// Notes an answer, and resizes the window.
    pub fn note_answer(&mut self, ticket: Ticket, items: u64, bytes: u64, now: Time) {
        self.end(ticket);
        self.debt = self.debt.saturating_sub(1);
        self.delivered += bytes;
        self.item_bytes = bytes.div_ceil(items.max(1));
        let arrived = self.delivered - ticket.delivered;
        let took_us = now.micros_since(ticket.at).max(1);
        let target_us = self.target_us(bytes);
        let within = |time_us: u64| (arrived.saturating_mul(time_us) / took_us).min(arrived * GROWTH_MAX);
        // Lost packets delay an answer by whole round trips on an empty line, so a slightly late one shrinks nothing.
        let tolerated_us = target_us + 2 * self.round_trip_us.unwrap_or_default();
        let grown = within(target_us).max(within(tolerated_us).min(LOSSY_BYTES));
        let fitting = if took_us <= tolerated_us { self.bytes.max(grown) } else { within(tolerated_us) };
        self.bytes = fitting.clamp(BYTES_MIN, BYTES_MAX);
    }

    /// Notes a request without an answer. Returns whether other requests overlapped it, which excuses the peer.
    pub fn note_failure(&mut self, ticket: Ticket) -> bool {
        self.end(ticket);
        self.debt = (self.debt + ANSWERS_PER_REFUSAL).min((self.requests_max - 1) * ANSWERS_PER_REFUSAL);
        self.requests > 0 || self.delivered > ticket.delivered
    }

    /// Forgets the requests in flight and the rate. The distance and the refusals stay known.
    pub(super) const fn restart(&mut self) {
        *self = Self { debt: self.debt, round_trip_us: self.round_trip_us, ..Self::new(self.requests_max) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::VecDeque;

    #[test]
    fn a_refusal_allows_one_request_less_until_enough_answers_have_come_n_16() {
        let mut window = Window::new(2);
        let answer = |window: &mut Window, ticket| window.note_answer(ticket, 1, 100, Time(1));
        let first = window.begin(1, Time(0));
        answer(&mut window, first);
        let [mut open, refused] = [(); 2].map(|()| window.begin(1, Time(0)));
        assert!(window.note_failure(refused), "the overlap excuses the peer");
        for _ in 0..ANSWERS_PER_REFUSAL {
            assert!(!window.has_room());
            answer(&mut window, open);
            open = window.begin(1, Time(0));
        }
        assert!(window.has_room());
    }

    /// Downloads for five minutes. Returns the percentage of the line that was used, and the longest time for an answer.
    fn download(bytes_per_ms: u64, round_trip_ms: u64, item_bytes: u64) -> (u64, u64) {
        let mut window = Window::new(16);
        window.note_round_trip(round_trip_ms * 1_000);
        let mut in_flight = VecDeque::new();
        let (mut now, mut line_free) = (Time(0), Time(0));
        let mut longest_ms = 0;
        while now.millis() < 300_000 {
            while window.has_room() {
                let ticket = window.begin(window.request_items().unwrap_or(1), now);
                line_free = line_free.max(now.plus_ms(round_trip_ms)).plus_ms(ticket.items * item_bytes / bytes_per_ms);
                in_flight.push_back((line_free, ticket));
            }
            let (arrival, ticket) = in_flight.pop_front().unwrap();
            now = arrival;
            longest_ms = longest_ms.max(now.micros_since(ticket.at) / 1_000);
            window.note_answer(ticket, ticket.items, ticket.items * item_bytes, now);
        }
        (100 * window.delivered / (bytes_per_ms * now.millis()), longest_ms)
    }

    #[test]
    fn a_line_of_any_length_is_filled_and_no_answer_waits_until_its_timeout_n_45() {
        for round_trip_ms in [1, 50, 600, 1_500] {
            for (bytes_per_ms, item_bytes) in [(125, 1_000), (1_250, 1_000), (1_250, 100_000), (1_250, 2_000_000)] {
                let (percent, longest_ms) = download(bytes_per_ms, round_trip_ms, item_bytes);
                let case = (round_trip_ms, bytes_per_ms, item_bytes);
                assert!(percent >= 90 && longest_ms < 10_000, "{case:?}: {percent} %, {longest_ms} ms");
            }
        }
    }

    /// Regression test: a dozen answers shared 256 kbit/s, and all of them timed out.
    #[test]
    fn a_slow_line_carries_one_answer_at_a_time_and_is_still_mostly_busy_n_45() {
        for item_bytes in [500, 20_000, 400_000] {
            let mut window = Window::new(16);
            let first = window.begin(8, Time(0));
            let now = Time(0).plus_ms(8 * item_bytes / 32);
            window.note_answer(first, 8, 8 * item_bytes, now);
            window.begin(window.request_items().unwrap(), now);
            assert!(!window.has_room(), "{window:?}");
        }
        assert!(download(8, 1_500, 1_000).0 >= 60);
    }

    #[test]
    fn only_requests_that_overlap_are_excused_and_then_fewer_do_n_45() {
        let mut window = Window::new(2);
        let now = Time(0);
        let [first, second, third] = [1; 3].map(|items| window.begin(items, now));
        assert!(window.note_failure(second));
        window.note_answer(first, 1, 1_000, now);
        assert!(window.note_failure(third));
        let lone = window.begin(1, now);
        assert!(!window.has_room());
        assert!(!window.note_failure(lone));
    }
}
