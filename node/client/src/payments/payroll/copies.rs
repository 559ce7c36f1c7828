//! The parts of a list that a copy of the wallet may have paid.
//!
//! The chain has no ids, and last month's list may have had the same rows. So only the user can tell whether equal
//! payments were for this list. The user names the first that was. The later ones then count too, until one that
//! equals the named payment shows that another list has begun.

use super::Progress;
use crate::chain::history::PROOFS_AT_ONCE;
use crate::payments::payer::Copies;
use crate::rpc::Presence;
use crate::text::date;
use crate::{Error, Order};
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::hash::Txid;

/// Number of payments that a message names.
const NAMED_MAX: usize = 5;

/// The payments of copies that equal unpaid parts.
pub(crate) struct Copied {
    by_part: BTreeMap<usize, Vec<Txid>>,
    /// All payments of copies, by the keys of the orders that they fit.
    by_key: BTreeMap<String, Vec<Txid>>,
    /// The reason why there may be more.
    pub(crate) doubt: Option<Error>,
}

/// The place of a final transaction in the chain.
#[derive(Clone, Copy)]
struct Place {
    /// Its block. One that is in no block yet comes after all others.
    height: u64,
    time_ms: u64,
    /// The transaction that made its first coin, which for a part is mostly the part before.
    parent: Option<Txid>,
}

/// Returns the payments that belong to the list which began with `first`. Other lists began with the `rivals`.
///
/// Blocks do not tell the order of payments within them, so the change that one part leaves to the next decides first.
fn payments_since(first: Txid, rivals: &BTreeSet<Txid>, places: &BTreeMap<Txid, Place>) -> BTreeSet<Txid> {
    let height = |txid: &Txid| places.get(txid).map_or(u64::MAX, |place| place.height);
    let since = height(&first);
    let until = rivals.iter().map(height).filter(|height| *height >= since).min();
    let mut children: BTreeMap<Txid, Vec<Txid>> = BTreeMap::new();
    for (txid, place) in places.iter().filter(|(txid, _)| **txid != first && !rivals.contains(txid)) {
        place.parent.into_iter().for_each(|parent| children.entry(parent).or_default().push(*txid));
    }
    let line_of = |mut unvisited: Vec<Txid>| {
        let mut line = BTreeSet::new();
        while let Some(txid) = unvisited.pop() {
            line.insert(txid);
            unvisited.extend(children.get(&txid).into_iter().flatten());
        }
        line
    };
    let foreign = line_of(rivals.iter().copied().collect());
    let is_between = |txid: &&Txid| {
        let is_later = height(txid) > since || height(txid) == since && rivals.is_empty();
        is_later && until.is_none_or(|until| height(txid) < until) && !foreign.contains(txid)
    };
    line_of(vec![first]).into_iter().chain(places.keys().filter(is_between).copied()).collect()
}

impl Progress<'_> {
    /// Searches for the payments of copies, once for all unpaid parts.
    pub(crate) async fn copied(&self) -> Result<Copied, Error> {
        let Copies { finals, doubt, .. } = self.wallet().payments_of_copies(&self.payroll.id, None).await?;
        let fits = |part| Some((part, finals.get(&self.payroll.key(part)).filter(|txids| !txids.is_empty())?.clone()));
        Ok(Copied { by_part: self.unpaid().filter_map(fits).collect(), by_key: finals, doubt })
    }

    async fn places(&self, txids: &[Txid]) -> Result<BTreeMap<Txid, Place>, Error> {
        let mut places = BTreeMap::new();
        for some in txids.chunks(PROOFS_AT_ONCE) {
            for proof in self.wallet().chain().prove_all(some, Presence::Expected).await? {
                let (body, proven) = proof?;
                let height = proven.height.map_or(u64::MAX, |height| height.0);
                let parent = body.outpoints().next().map(|coin| coin.txid);
                places.insert(proven.txid, Place { height, time_ms: proven.time_ms, parent });
            }
        }
        Ok(places)
    }

    /// Describes the payments of copies, and names those that equal the earliest part. Returns `None` if there are none.
    pub(crate) async fn describe(&self, copied: &Copied) -> Result<Option<String>, Error> {
        let Some(txids) = copied.by_part.values().next() else { return Ok(None) };
        let mut places = Vec::from_iter(self.places(txids).await?);
        places.sort_by_key(|(_, place)| std::cmp::Reverse(place.height));
        let named = places.iter().take(NAMED_MAX).map(|(txid, place)| format!("{txid} of {}", date(place.time_ms)));
        Ok(Some(format!(
            "a copy of this wallet has made payments that equal {} of the list's {} parts, beginning with {}",
            copied.by_part.len(),
            self.payroll.part_count(),
            named.collect::<Vec<_>>().join(", and also with ")
        )))
    }

    /// Records `first`, and the payments of copies that followed it in one list, as those of the parts that they equal.
    pub(crate) async fn adopt(&mut self, copied: &Copied, first: Txid, options: &Order) -> Result<(), Error> {
        // An interrupted command may have recorded it.
        let recorded = self.payments().iter().find(|(_, payment)| payment.txid == first).map(|(part, _)| part);
        let unpaid = copied.by_part.iter().find(|(_, fits)| fits.contains(&first)).map(|(part, _)| part);
        let Some(&part) = recorded.or(unpaid) else {
            return Err(Error::input(format!(
                "{first} is no payment by a copy of this wallet for a part of this list"
            )));
        };
        let mut rivals: BTreeSet<Txid> =
            copied.by_key.get(&self.payroll.key(part)).into_iter().flatten().copied().collect();
        rivals.remove(&first);
        let txids: BTreeSet<Txid> = copied.by_part.values().flatten().chain(&rivals).chain([&first]).copied().collect();
        let places = self.places(&Vec::from_iter(txids)).await?;
        let mut own = payments_since(first, &rivals, &places);
        self.save().await?;
        for (part, fits) in &copied.by_part {
            let fits = fits.iter().filter(|txid| own.contains(txid));
            let Some(&txid) = fits.min_by_key(|txid| places.get(txid).map(|place| place.height)) else { continue };
            // Two parts may be equal, and one payment is not that of both.
            own.remove(&txid);
            let order = self.payroll.order(*part, options);
            self.wallet().adopt(&order, txid).await?;
            let done = self.wallet().journal.peek().await?.payment_of_id(&self.payroll.part_id(*part)).await?;
            done.iter().for_each(|done| self.note(*part, &done.paid));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    /// Regression test: a list took the later parts of the next month, or those of another list in its first block.
    #[test]
    fn a_list_takes_no_payment_of_an_equal_one_and_all_that_follow_its_change() {
        for seed in 0..500 {
            let mut rng = StdRng::seed_from_u64(seed);
            let is_chained = rng.random_bool(0.5);
            let (mut places, mut lists) = (BTreeMap::new(), Vec::new());
            let (mut height, mut last) = (1, None);
            for _ in 0..rng.random_range(1..5) {
                let mut list = Vec::new();
                for _ in 0..rng.random_range(1..6) {
                    let txid = Txid(rng.random());
                    height += u64::from(rng.random_bool(0.3));
                    let parent = if is_chained || rng.random_bool(0.5) { last } else { None };
                    places.insert(txid, Place { height, time_ms: 0, parent });
                    last = Some(txid);
                    list.push(txid);
                }
                lists.push(list);
            }
            for list in &lists {
                let rivals = lists.iter().map(|other| other[0]).filter(|first| *first != list[0]).collect();
                let found = payments_since(list[0], &rivals, &places);
                let own = BTreeSet::from_iter(list.iter().copied());
                assert!(found.is_subset(&own), "seed {seed}");
                assert!(found == own || !is_chained && lists.len() > 1, "seed {seed}");
            }
        }
    }
}
