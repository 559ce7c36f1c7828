//! Spares a wallet with thousands of addresses the question about each of them.
//!
//! A public endpoint charges for every address in a call, so that one pass over 10,000 takes four seconds of a client's
//! rate, and an upload of 0.5 MB. But the money of an address changes only with a transaction, and a node can name the
//! addresses of all recent transactions in a few bytes each, much like the block filters of BIP 158. So the wallet
//! caches which of its addresses were funded at some block, and asks only about those that have been active since.
//!
//! The cache only saves time. Without it, or if the node cannot name all activity since, every address is asked about.
//! It holds a node's word like any balance, so a thorough search bypasses it, and so does a payment that is about to
//! fail for lack of money.

use crate::codec::from_hex;
use crate::rpc::{Backoff, Survey, Tip, View, prefix};
use crate::{Chain, Error};
use std::path::PathBuf;
use timecoin_protocol::address::Owner;
use timecoin_protocol::codec::encode;

/// Number of addresses up to which a call names them all. That costs less than a further round trip.
pub(crate) const FEW_ADDRESSES: usize = 128;
/// Number of active addresses that are worth reading to avoid the question about one own.
const ACTIVE_PER_ADDRESS: usize = 20;

/// The addresses that a survey asks about although the cache has them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recheck {
    /// Only active ones. The survey's amounts then serve to rank addresses, and its balance is partial.
    Active,
    /// Also those with money, which gives the whole balance.
    Funded,
    All,
}

/// An address in the cache: its prefix, the first block that the row may not reflect, and its spendable units if it
/// has money of any kind.
type Row = (u64, u64, Option<u64>);

/// The file of the cache: the height and time of a block that the rows do not go beyond, and the rows.
///
/// The block tells whether they are of the node's chain. A genesis hash could not, since a testnet may be reset with the
/// same genesis.
type Cache = (u64, u64, Vec<Row>);

/// The addresses of a list that may have a transaction in the pool or in recent blocks.
pub(crate) struct Active {
    /// A flag for each address of the list.
    pub(crate) flags: Vec<bool>,
    /// The block up to which the other addresses have none.
    pub(crate) tip: Tip,
    pub(crate) view: View,
}

/// Returns the owners whose flags are set.
pub(crate) fn flagged(owners: &[Owner], flags: &[bool]) -> Vec<Owner> {
    owners.iter().zip(flags).filter(|(_, flag)| **flag).map(|(owner, _)| *owner).collect()
}

impl Chain {
    /// Returns the owners that have been active from the block `from` on, according to a node that has reached
    /// `tip_min`. Returns `None` if the node cannot tell, or if asking about all of them costs less.
    pub(crate) async fn active(&self, owners: &[Owner], from: u64, tip_min: u64) -> Result<Option<Active>, Error> {
        if owners.len() <= FEW_ADDRESSES || from == 0 {
            return Ok(None);
        }
        let mut backoff = Backoff::new(self.host());
        loop {
            let activity = self.client().activity(from, owners.len() * ACTIVE_PER_ADDRESS).await?;
            let Some((view, tip, prefixes)) = activity else { return Ok(None) };
            let view = tip.view(view);
            self.ensure_same_network(&view)?;
            if tip.height >= tip_min {
                // The first address always counts, so that the next call has a subject, and names its node's state.
                let others = owners.iter().skip(1).map(|owner| prefixes.binary_search(&prefix(&owner.0)).is_ok());
                return Ok(Some(Active { flags: std::iter::once(true).chain(others).collect(), tip, view }));
            }
            if !backoff.pause().await {
                return Err(view.behind());
            }
        }
    }

    /// Asks the present node for the money of a wallet's first addresses, with the help of the file `cache`.
    pub(crate) async fn survey_cached(
        &self,
        cache: Option<PathBuf>,
        owners: &[Owner],
        recheck: Recheck,
    ) -> Result<Survey, Error> {
        let file = match cache {
            Some(file) if owners.len() > FEW_ADDRESSES => file,
            _ => return Ok(self.survey_once(owners).await?),
        };
        let stored = self.cached_rows(file.clone(), owners).await;
        let from = if recheck == Recheck::All { 0 } else { first_block(stored.iter().take(owners.len())) };
        let active = self.active(owners, from, 0).await?;
        let mut asked = active.as_ref().map_or_else(|| vec![true; owners.len()], |active| active.flags.clone());
        for (is_asked, (_, next, units)) in asked.iter_mut().zip(&stored) {
            // Money that is unbonding, or spent in the pool, can become spendable without a transaction.
            *is_asked |= *next < from || *units == Some(0) || units.is_some() && recheck == Recheck::Funded;
        }
        let mut survey = self.survey_once(&flagged(owners, &asked)).await?;
        if let Some(Active { tip, view, .. }) = active {
            survey.known_from = None;
            survey.view = survey.view.merge(view);
            survey.height = survey.height.min(tip.height);
        }
        let mut rows = stored.clone();
        survey.spread(&asked, &mut rows);
        // An invented height would hide later payments for good.
        if rows != stored && self.reach(survey.height).await.is_ok() {
            let block = self.trusted();
            let cache: Cache = (block.height.0, block.time_ms, rows);
            // The directory may be read-only.
            let _ = self.host().write(file, hex::encode(encode(&cache))).await;
        }
        Ok(survey)
    }

    /// Reads the cache. Owners that it lacks get a row that reflects no block.
    async fn cached_rows(&self, file: PathBuf, owners: &[Owner]) -> Vec<Row> {
        let text = self.host().read(file).await.ok().flatten().unwrap_or_default();
        let fits = |(_, _, rows): &Cache| rows.iter().zip(owners).all(|(row, owner)| row.0 == prefix(&owner.0));
        let mut rows = match from_hex(&text).filter(fits) {
            Some((height, time_ms, rows)) if self.client().has_block(height, time_ms).await => rows,
            _ => Vec::new(),
        };
        rows.extend(owners.iter().skip(rows.len()).map(|owner| (prefix(&owner.0), 0, None)));
        rows
    }
}

/// Returns the block from which to ask for activity, or 0 if no row reflects one.
///
/// A payment renews fewer rows than a search does, so the last rows may be much older. A few are better asked about.
fn first_block<'a>(rows: impl DoubleEndedIterator<Item = &'a Row>) -> u64 {
    let known = rows.rev().map(|(_, next, _)| *next).filter(|next| *next > 0);
    known.skip(FEW_ADDRESSES).min().unwrap_or_default()
}

impl Survey {
    /// Enters the survey of the `asked` addresses into their rows, and extends it to all addresses.
    fn spread(&mut self, asked: &[bool], rows: &mut [Row]) {
        let mut answers = (1..).zip(std::mem::take(&mut self.spendable));
        let used_of_asked = self.used;
        for (at, ((_, next, units), is_asked)) in rows.iter_mut().zip(asked).enumerate() {
            if *is_asked && let Some((count, answer)) = answers.next() {
                *units = answer;
                if count == used_of_asked {
                    self.used = at + 1;
                }
            } else if units.is_some() {
                self.used = at + 1;
            }
            *next = self.height.saturating_add(1);
            self.spendable.push(*units);
        }
    }
}
