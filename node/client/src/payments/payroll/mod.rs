//! Pays a list that needs several transactions exactly once.
//!
//! A transaction has one memo and at most 255 payees. So a list is cut into *parts*, and each part is an ordinary order
//! with an id of its own, which the journal pays once. The cut depends only on the set of rows, so a retry, a list in
//! another order and a wallet that was restored from its phrase all arrive at the same parts.
//!
//! ```text
//! "wages"              "wages [list part 2 of 3]"    "wages [list part 3 of 3]"
//! 255 rows, change ──▶ 255 rows, change ───────────▶ 90 rows, change
//! ```
//!
//! The first part has the list's own id, so that no other payment can take that, even with an earlier release.
//!
//! For offline signing, one file holds many parts. Each spends the change of the one before, so none can be final before
//! its predecessor, and the journal needs a record only for the first unpaid one.
//!
//! # Invariants
//!
//! - The rows are saved before the first part is signed, and other rows under their id are refused.
//! - A drafted transaction enters the journal before its part is paid in any other way, so both spend the same coin.
//! - A list that was stopped pays no further part, since its unpaid rows may have gone into another list.
//!
//! `files` keeps a list in the state directory, `progress` follows its parts, and `copies` finds those that a copy of the
//! wallet has paid. `paying` decides whether the rest may be paid, and `stopping` rules it out.

mod copies;
mod files;
mod paying;
mod progress;
mod stopping;

pub(crate) use files::{ListFiles, inherit_lists};
pub(crate) use paying::sum;
pub(crate) use progress::Progress;
pub(crate) use stopping::{Ending, find_list, stop_list};

use crate::Order;
use crate::keys::PAYEES_MAX;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;

/// Maximum length of a list's id, in bytes. It leaves room for the number of a part.
pub(crate) const ID_BYTES_MAX: usize = 170;
/// The text between a list's id and the number of a part.
const PART: &str = " [list part ";

/// A payment in a list. The order of the fields decides the parts, so it must never change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) memo: String,
    pub(crate) to: Owner,
    pub(crate) amount: Amount,
}

/// A list, cut into parts.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Payroll {
    pub(crate) id: String,
    /// The sorted rows.
    rows: Vec<Row>,
    parts: Vec<Range<usize>>,
}

/// Returns the id of the list to which the id of a part belongs. Any other id is returned as it is.
pub(crate) fn list_id(id: &str) -> &str {
    let is_number = |text: &str| text.parse::<usize>().is_ok();
    let is_count =
        |text: &str| text.split_once(" of ").is_some_and(|(part, parts)| is_number(part) && is_number(parts));
    match id.strip_suffix(']').and_then(|rest| rest.rsplit_once(PART)) {
        Some((list, count)) if is_count(count) => list,
        _ => id,
    }
}

impl Payroll {
    /// Sorts the rows, and begins a new part at each new memo, and whenever one is full.
    pub(crate) fn new(id: &str, mut rows: Vec<Row>) -> Self {
        rows.sort_unstable();
        let mut parts: Vec<Range<usize>> = Vec::new();
        for part in rows.chunk_by(|a, b| a.memo == b.memo).flat_map(|rows| rows.chunks(PAYEES_MAX)) {
            let start = parts.last().map_or(0, |last| last.end);
            parts.push(start..start + part.len());
        }
        Self { id: id.to_owned(), rows, parts }
    }

    pub(crate) const fn part_count(&self) -> usize {
        self.parts.len()
    }

    pub(crate) const fn row_count(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn rows(&self, part: usize) -> &[Row] {
        self.parts.get(part).and_then(|range| self.rows.get(range.clone())).unwrap_or_default()
    }

    pub(crate) fn part_id(&self, part: usize) -> String {
        if part == 0 { self.id.clone() } else { format!("{}{PART}{} of {}]", self.id, part + 1, self.part_count()) }
    }

    /// Returns the order of a part, with the fees and the waiting time of `options`.
    pub(crate) fn order(&self, part: usize, options: &Order) -> Order {
        let rows = self.rows(part);
        let outputs = Order::many(rows.iter().map(|row| (row.to, row.amount))).outputs;
        let memo = rows.first().map(|row| row.memo.as_str()).unwrap_or_default();
        Order { outputs, ..options.clone() }.with_id(self.part_id(part)).with_memo(memo)
    }

    /// Returns the journal's key for the contents of a part.
    pub(crate) fn key(&self, part: usize) -> String {
        self.order(part, &Order::many([])).key()
    }

    /// Returns the part of each row of the list, in the order in which the rows were given.
    pub(crate) fn parts_of(&self, given: &[Row]) -> Vec<usize> {
        let mut sorted: Vec<(&Row, usize)> = given.iter().zip(0..).collect();
        sorted.sort_unstable();
        let parts = self.parts.iter().enumerate().flat_map(|(part, range)| range.clone().map(move |_| part));
        let mut placed: Vec<(usize, usize)> = sorted.into_iter().map(|(_, place)| place).zip(parts).collect();
        placed.sort_unstable();
        placed.into_iter().map(|(_, part)| part).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn row(memo: &str, payee: u16, units: u64) -> Row {
        let mut to = [0; 20];
        to[..2].copy_from_slice(&payee.to_be_bytes());
        Row { memo: memo.to_owned(), to: Owner(to), amount: Amount(units) }
    }

    /// With another cut, a restored wallet would not recognize the parts that an earlier release has paid.
    #[test]
    fn rows_are_cut_in_the_order_of_memo_payee_and_amount() {
        let plain = (0..300).rev().map(|payee| row("", payee, 9_000 - u64::from(payee)));
        let rows = [row("b", 1, 700), row("a", 2, 900), row("a", 2, 800)].into_iter().chain(plain).collect();
        let payroll = Payroll::new("wages", rows);
        assert_eq!(payroll.parts, [0..255, 255..300, 300..302, 302..303]);
        assert_eq!(payroll.rows(1)[0], row("", 255, 8_745));
        assert_eq!(payroll.rows(2), [row("a", 2, 800), row("a", 2, 900)]);
        assert_eq!([0, 3].map(|part| payroll.part_id(part)), ["wages", "wages [list part 4 of 4]"]);
    }

    #[test]
    fn the_id_of_a_part_names_its_list_and_fits_the_journal() {
        let ids =
            ["wages [list part 2 of 40]", "wages", "wages (part 1 of 2)", "a [list part 1 of 2] [list part 2 of 3]"];
        assert_eq!(ids.map(list_id), ["wages", "wages", "wages (part 1 of 2)", "a [list part 1 of 2]"]);
        let longest = format!("{}{PART}100000 of 100000]", "x".repeat(ID_BYTES_MAX));
        Order::many([]).with_id(longest).check().unwrap();
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 32, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn each_row_is_in_one_part_whatever_the_order_of_the_list(
            drawn in prop::collection::vec(("a?", 0..3_u16, 600..602_u64), 1..1_500),
            turn in 0..1_500_usize,
        ) {
            let rows: Vec<Row> = drawn.iter().map(|(memo, payee, units)| row(memo, *payee, *units)).collect();
            let mut turned = rows.clone();
            turned.rotate_left(turn % rows.len());
            let payroll = Payroll::new("id", rows.clone());
            prop_assert_eq!(&payroll, &Payroll::new("id", turned));
            let parts = payroll.parts_of(&rows);
            for part in 0..payroll.part_count() {
                let mut placed = Vec::from_iter(rows.iter().zip(&parts).filter(|(_, at)| **at == part).map(|(row, _)| row.clone()));
                placed.sort();
                prop_assert_eq!(&placed[..], payroll.rows(part));
                prop_assert!(placed.len() <= PAYEES_MAX && placed.iter().all(|row| row.memo == placed[0].memo));
            }
            prop_assert_eq!(parts.len(), rows.len());
        }
    }
}
