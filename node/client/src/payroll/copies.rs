//! The parts of a list that a copy of the wallet may have paid.
//!
//! The chain has no ids, and last month's list may have had the same rows. So only the user can tell whether equal
//! payments were for this list. The user names the first that was, and all later ones then count too.

use super::Progress;
use crate::history::{PROOFS_AT_ONCE, date};
use crate::payer::Copies;
use crate::rpc::Presence;
use crate::{Error, Order};
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::hash::Txid;

/// Number of payments that a message names.
const NAMED_MAX: usize = 5;

/// The payments of copies that equal unpaid parts.
pub(crate) struct Copied {
    by_part: BTreeMap<usize, Vec<Txid>>,
    /// The reason why there may be more.
    pub(crate) doubt: Option<Error>,
}

impl Progress<'_> {
    /// Searches for the payments of copies, once for all unpaid parts.
    pub(crate) async fn copied(&self) -> Result<Copied, Error> {
        let Copies { finals, doubt, .. } = self.wallet().payments_of_copies(&self.payroll.id, None).await?;
        let fits = |part| Some((part, finals.get(&self.payroll.key(part)).filter(|txids| !txids.is_empty())?.clone()));
        Ok(Copied { by_part: self.unpaid().filter_map(fits).collect(), doubt })
    }

    /// Returns the block and the date of final transactions. One that is in no block yet comes after all others.
    async fn places(&self, txids: &[Txid]) -> Result<BTreeMap<Txid, (u64, u64)>, Error> {
        let mut places = BTreeMap::new();
        for some in txids.chunks(PROOFS_AT_ONCE) {
            for proof in self.wallet().chain().prove_all(some, Presence::Expected).await? {
                let (_, proven) = proof?;
                places.insert(proven.txid, (proven.height.map_or(u64::MAX, |height| height.0), proven.time_ms));
            }
        }
        Ok(places)
    }

    /// Describes the payments of copies, and names those that equal the earliest part. Returns `None` if there are none.
    pub(crate) async fn describe(&self, copied: &Copied) -> Result<Option<String>, Error> {
        let Some(txids) = copied.by_part.values().next() else { return Ok(None) };
        let mut places = Vec::from_iter(self.places(txids).await?);
        places.sort_by_key(|(_, place)| std::cmp::Reverse(*place));
        let named = places.iter().take(NAMED_MAX).map(|(txid, (_, time_ms))| format!("{txid} of {}", date(*time_ms)));
        Ok(Some(format!(
            "a copy of this wallet has made payments that equal {} of the list's {} parts, beginning with {}",
            copied.by_part.len(),
            self.payroll.part_count(),
            named.collect::<Vec<_>>().join(", and also with ")
        )))
    }

    /// Records the payments of copies from `first` on as those of the parts that they equal.
    pub(crate) async fn adopt(&mut self, copied: &Copied, first: Txid, options: &Order) -> Result<(), Error> {
        let mut txids: BTreeSet<Txid> = copied.by_part.values().flatten().copied().collect();
        // An interrupted command may have recorded it.
        if !txids.contains(&first) && !self.payments().values().any(|payment| payment.txid == first) {
            return Err(Error::input(format!(
                "{first} is no payment by a copy of this wallet for a part of this list"
            )));
        }
        txids.insert(first);
        let mut places = self.places(&Vec::from_iter(txids)).await?;
        let since = places.get(&first).map_or(u64::MAX, |(height, _)| *height);
        self.save().await?;
        for (part, fits) in &copied.by_part {
            let later = fits.iter().filter_map(|txid| Some((places.get(txid)?.0, *txid)));
            let Some((_, txid)) = later.filter(|(height, _)| *height >= since).min() else { continue };
            // Two parts may be equal, and one payment is not that of both.
            places.remove(&txid);
            let order = self.payroll.order(*part, options);
            self.wallet().adopt(&order, txid).await?;
            let done = self.wallet().journal.peek().await?.payment_of_id(&self.payroll.part_id(*part)).await?;
            done.iter().for_each(|done| self.note(*part, &done.paid));
        }
        Ok(())
    }
}
