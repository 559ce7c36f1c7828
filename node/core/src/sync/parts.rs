//! Tracks the missing parts of a snapshot download, and the pieces that each peer has sent of them.

use crate::bounds::{SNAPSHOT_PIECES_MAX, SNAPSHOT_SILENCE_MS_MAX};
use crate::mutex::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// The missing parts, each with the number of peers fetching it. A part goes to a second peer only
/// when no unassigned part is left, so a slow peer delays only its own share.
#[derive(Debug)]
pub(super) struct Missing {
    parts: Mutex<BTreeMap<u8, usize>>,
    /// The most pieces that any peer has sent of one part.
    depth: AtomicU32,
}

impl Missing {
    pub(super) fn new(parts: impl Iterator<Item = u8>) -> Self {
        Self { parts: Mutex::new(parts.map(|part| (part, 0)).collect()), depth: AtomicU32::new(0) }
    }

    /// Returns the number of missing parts.
    pub(super) fn count(&self) -> usize {
        lock(&self.parts).len()
    }

    /// Returns a value that changes whenever the download advances. The part with a large genesis takes minutes on a
    /// slow link, so pieces count too. They are unchecked, so only a new maximum does.
    pub(super) fn stage(&self) -> (usize, u32) {
        (self.count(), self.depth.load(Ordering::Relaxed))
    }

    /// Returns the next part to fetch, if any. Only an idle peer gets that of another, since copies share our link.
    fn begin(&self, is_idle: bool) -> Option<u8> {
        let mut missing = lock(&self.parts);
        let (part, fetched_by) = missing
            .iter_mut()
            .filter(|(_, fetched_by)| is_idle || **fetched_by == 0)
            .min_by_key(|(_, fetched_by)| **fetched_by)?;
        *fetched_by += 1;
        Some(*part)
    }

    /// Records that a peer failed to deliver a part.
    fn give_up(&self, part: u8) {
        if let Some(fetched_by) = lock(&self.parts).get_mut(&part) {
            *fetched_by = fetched_by.saturating_sub(1);
        }
    }

    /// Records that a part has arrived.
    fn arrived(&self, part: u8) {
        lock(&self.parts).remove(&part);
    }
}

/// The parts that one peer is asked for, with a `T` for the pieces of each. Dropping it leaves the incomplete ones to
/// other peers.
#[derive(Debug)]
pub(super) struct Share<'a, T> {
    missing: &'a Missing,
    open: BTreeMap<u8, OpenPart<T>>,
}

#[derive(Debug)]
struct OpenPart<T> {
    pieces: Option<T>,
    /// Number of received pieces, all of them full.
    received: u32,
    /// Number of the next piece to request.
    next: u32,
}

impl<'a, T> Share<'a, T> {
    pub(super) const fn new(missing: &'a Missing) -> Self {
        Self { missing, open: BTreeMap::new() }
    }

    /// Returns the part and the piece to request next, `elapsed` after the first request.
    pub(super) fn next_piece(&mut self, elapsed: Duration) -> Option<(u8, u32)> {
        // Stop asking this peer for parts that another peer has completed. Otherwise, if this peer is dishonest, it
        // could keep sending pieces of such a part forever.
        self.open.retain(|part, _| lock(&self.missing.parts).contains_key(part));
        // A part can be verified only when it is complete. To limit unverified data, stop spreading requests over parts
        // once this peer has sent `SNAPSHOT_PIECES_MAX` such pieces, and finish the part of which we have the most.
        let has_room = self.open.values().map(|open| open.received).sum::<u32>() < SNAPSHOT_PIECES_MAX;
        let number = has_room.then(|| self.waiting_part()).flatten().or_else(|| self.longest_part(elapsed))?;
        let open = self.open.entry(number).or_insert(OpenPart { pieces: None, received: 0, next: 0 });
        open.next += 1;
        Some((number, open.next - 1))
    }

    /// Returns a part of which no piece is in flight.
    fn waiting_part(&self) -> Option<u8> {
        let open = self.open.iter().find(|(_, open)| open.next == open.received);
        open.map(|(number, _)| *number).or_else(|| self.missing.begin(self.open.is_empty()))
    }

    /// Returns the part with the most pieces, unless enough of it is in flight. Only its last piece shows its length,
    /// so we guess three times what has arrived. The outputs of a large genesis are all in one part.
    fn longest_part(&self, elapsed: Duration) -> Option<u8> {
        let (number, open) = self.open.iter().max_by_key(|(_, open)| open.received)?;
        // Request another piece only if all pieces in flight will still arrive within half the download's timeout. They
        // share the link, so each further one delays the rest. The general limit on requests in flight (`Pipeline`) is
        // not enough: it may have been measured on short pieces, and then allows too many full-size ones.
        let in_flight = open.next.saturating_sub(open.received);
        let piece_time = elapsed.checked_div(open.received)?;
        let ends_in_time =
            in_flight == 0 || piece_time * (in_flight + 1) <= Duration::from_millis(SNAPSHOT_SILENCE_MS_MAX / 2);
        (ends_in_time && open.next < 3 * open.received).then_some(*number)
    }

    /// Counts a piece, if it is the next of its part, and returns the place of that part's pieces.
    pub(super) fn add(&mut self, part: u8, piece: u32) -> Option<&mut Option<T>> {
        let open = self.open.get_mut(&part).filter(|open| open.received == piece)?;
        open.received += 1;
        self.missing.depth.fetch_max(open.received, Ordering::Relaxed);
        Some(&mut open.pieces)
    }

    /// Notes that a part is complete and checked.
    pub(super) fn finish(&mut self, part: u8) {
        self.open.remove(&part);
        self.missing.arrived(part);
    }

    /// Notes that a piece did not arrive. It is requested again, together with those behind it.
    pub(super) fn retry(&mut self, part: u8, piece: u32) {
        if let Some(open) = self.open.get_mut(&part).filter(|open| open.received == piece) {
            open.next = piece;
        }
    }
}

impl<T> Drop for Share<'_, T> {
    fn drop(&mut self) {
        self.open.keys().for_each(|part| self.missing.give_up(*part));
    }
}

#[cfg(test)]
mod tests {
    //! Tests of assigning snapshot parts to peers (D-21).

    use super::*;

    fn requests(share: &mut Share<'_, u32>) -> Vec<(u8, u32)> {
        std::iter::from_fn(|| share.next_piece(Duration::ZERO)).collect()
    }

    #[test]
    fn the_pieces_of_a_long_part_are_requested_side_by_side_and_joined_in_order_d_21() {
        let missing = Missing::new([3, 5].into_iter());
        let mut share = Share::<u32>::new(&missing);
        assert_eq!(requests(&mut share), [(3, 0), (5, 0)]);
        *share.add(3, 0).unwrap() = Some(7);
        assert_eq!(requests(&mut share), [(3, 1), (3, 2)]);
        share.retry(3, 1);
        assert_eq!(share.add(3, 2), None);
        assert_eq!(requests(&mut share), [(3, 1), (3, 2)]);
        assert_eq!(share.add(3, 1), Some(&mut Some(7)));
        missing.arrived(3);
        assert_eq!(requests(&mut share), [], "a part ends with any peer's copy");
        drop(share);
        assert_eq!(missing.begin(false), Some(5), "another peer takes over");
    }

    /// Regression test: a part that took over a minute was abandoned each time.
    #[test]
    fn each_piece_of_a_long_part_is_progress_but_only_once_d_21() {
        let missing = Missing::new([3].into_iter());
        for is_first_try in [true, false] {
            let mut share = Share::<u32>::new(&missing);
            for _ in 0..5 {
                let before = missing.stage();
                let (part, piece) = share.next_piece(Duration::ZERO).unwrap();
                share.add(part, piece);
                assert_eq!(missing.stage() != before, is_first_try);
            }
        }
    }

    /// Regression test: two pieces of 35 s each were requested together, so none arrived for over a minute.
    #[test]
    fn a_slow_line_gets_one_long_piece_at_a_time_d_21() {
        let missing = Missing::new([3].into_iter());
        let mut share = Share::<u32>::new(&missing);
        assert_eq!(requests(&mut share), [(3, 0)]);
        share.add(3, 0);
        assert_eq!([(); 2].map(|()| share.next_piece(Duration::from_secs(35))), [Some((3, 1)), None]);
    }

    #[test]
    fn a_peer_that_ends_no_part_is_soon_asked_for_only_one_d_21() {
        let missing = Missing::new(0..=u8::MAX);
        let mut share = Share::<u32>::new(&missing);
        let first: Vec<_> = (0..SNAPSHOT_PIECES_MAX).filter_map(|_| share.next_piece(Duration::ZERO)).collect();
        for (part, piece) in first {
            share.add(part, piece);
        }
        assert_eq!(requests(&mut share), [(15, 1), (15, 2)]);
    }

    #[test]
    fn a_part_is_fetched_twice_only_when_no_other_is_left_d_21() {
        let missing = Missing::new([3, 5, 8].into_iter());
        let begun: Vec<_> = (0..4).filter_map(|_| missing.begin(true)).collect();
        assert_eq!(begun, [3, 5, 8, 3]);
        missing.give_up(5);
        assert_eq!(missing.begin(true), Some(5), "it is no longer being fetched");
        missing.arrived(3);
        assert_eq!(missing.count(), 2);
        [3, 5, 8].into_iter().for_each(|part| missing.arrived(part));
        assert_eq!(missing.begin(true), None);
    }
}
