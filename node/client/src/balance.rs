//! The money of a set of addresses, and the search for a wallet's addresses. Both are the node's word.

use crate::host::{Host, lock};
use crate::rpc::View;
use crate::safeguard::{Safeguard, is_removed};
use crate::{Chain, Error, RpcFailure};
use serde::Serialize;
use std::path::{Path, PathBuf};
use timecoin_api as api;
use timecoin_protocol::address::Owner;

/// Maximum number of addresses per wallet.
pub(crate) const ADDRESSES_MAX: usize = 10_000;
/// Number of addresses beyond the last used one that each search covers.
pub(crate) const GAP: usize = 100;

/// The summed balances of several addresses, in units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Balance {
    /// Money that can be spent now.
    pub spendable: u64,
    #[serde(skip)]
    settled: u64,
    /// Incoming money that is not final yet.
    pub pending: u64,
    /// Money in bonds.
    pub bonded: u64,
    /// Money in withdrawn bonds that are still locked.
    pub unbonding: u64,
    /// First height at which all unbonding outputs can be spent.
    pub unbonding_until: Option<u64>,
    /// Unpaid validator rewards.
    pub rewards: u64,
    /// Height of the first block that can pay the rewards.
    pub rewards_from: Option<u64>,
}

impl Balance {
    /// Returns the money after all final transactions, with bonds.
    #[must_use]
    pub const fn total(self) -> u64 {
        self.settled.saturating_add(self.bonded).saturating_add(self.unbonding)
    }

    pub(crate) fn is_empty(self) -> bool {
        self == Self::default()
    }

    pub(crate) fn plus(self, other: api::Balance) -> Self {
        Self {
            spendable: self.spendable.saturating_add(other.spendable.units()),
            settled: self.settled.saturating_add(other.settled.units()),
            pending: self.pending.saturating_add(other.pending.units()),
            bonded: self.bonded.saturating_add(other.bonded.units()),
            unbonding: self.unbonding.saturating_add(other.unbonding.units()),
            unbonding_until: self.unbonding_until.max(other.unbonding_until),
            rewards: self.rewards.saturating_add(other.rewards.units()),
            rewards_from: self.rewards_from.max(other.rewards_from),
        }
    }
}

/// A node's statement about a list of addresses.
#[derive(Clone, Debug)]
pub(crate) struct Survey {
    pub(crate) balance: Balance,
    /// The spendable units of each address.
    pub(crate) spendable: Vec<u64>,
    /// Number of addresses up to and including the last one that has been used.
    pub(crate) used: usize,
    pub(crate) view: View,
}

impl Chain {
    /// Returns the money of several addresses together. It needs no keys.
    ///
    /// # Errors
    /// No node answers, or [`Error::Behind`] if only nodes that lag do, and find no money.
    pub async fn balance(&self, owners: &[Owner]) -> Result<Balance, Error> {
        self.stated_balance(&self.survey(owners).await?)
    }

    /// Returns the money in a survey, unless a node that lags has found none.
    pub(crate) fn stated_balance(&self, survey: &Survey) -> Result<Balance, Error> {
        if survey.balance.is_empty() {
            self.ensure_recent(&survey.view)?;
        }
        Ok(survey.balance)
    }

    /// Asks a node that is up to date, or else the one that lags least.
    pub(crate) async fn survey(&self, owners: &[Owner]) -> Result<Survey, Error> {
        let mut turn = self.client().turn();
        let mut best = self.survey_once(owners).await?;
        for _ in 1..self.client().node_count() {
            if self.ensure_recent(&best.view).is_ok() {
                break;
            }
            self.client().leave(turn);
            turn = self.client().turn();
            let next = self.survey_once(owners).await.ok();
            let is_better =
                |next: &Survey| next.view.info.blocks > best.view.info.blocks || self.ensure_recent(&next.view).is_ok();
            best = next.filter(is_better).unwrap_or(best);
        }
        Ok(best)
    }

    /// Asks the present node.
    pub(crate) async fn survey_once(&self, owners: &[Owner]) -> Result<Survey, RpcFailure> {
        self.client().survey(&self.addresses(owners), |view| self.ensure_same_network(view)).await
    }

    /// Returns the addresses that a wallet has in use, and their money.
    ///
    /// `derive` returns the wallet's first addresses, as many of the wanted number as it can. The
    /// search covers `extent` of them, and at least [`GAP`] beyond the last used one.
    pub(crate) async fn search(
        &self,
        counter: &Counter,
        listed: usize,
        extent: usize,
        mut derive: impl FnMut(usize) -> Vec<Owner>,
    ) -> Result<(Vec<Owner>, Survey), Error> {
        let noted = counter.read(self.host()).await?;
        let mut used = listed.max(noted.unwrap_or_default());
        let mut wanted = if is_removed(Safeguard::FullSearch) { used + GAP } else { extent.max(used + GAP) };
        loop {
            let mut owners = derive(wanted.min(ADDRESSES_MAX));
            let survey = self.survey(&owners).await?;
            used = used.max(survey.used);
            if owners.len() >= wanted && owners.len() < (used + GAP).min(ADDRESSES_MAX) {
                wanted = 2 * used + GAP;
                continue;
            }
            // A first search that finds nothing is repeated, since the node may have been wrong.
            let is_new = noted.map_or(survey.used > 0, |noted| used > noted);
            if is_new && self.ensure_recent(&survey.view).is_ok() {
                // The note only saves time, and the directory may be read-only.
                let _ = counter.raise(self.host(), |_| used).await;
            }
            owners.truncate(used);
            return Ok((owners, survey));
        }
    }
}

/// The file that counts the addresses which a wallet has handed out or found in use. Without it,
/// the wallet may be a restored one.
///
/// Counts are appended as lines that end with `;`, so that a torn one is not read as a smaller one.
#[derive(Clone, Debug)]
pub(crate) struct Counter(Option<PathBuf>);

impl Counter {
    /// Returns the counter of the wallet with this first address.
    pub(crate) fn new(state: Option<&Path>, home: Owner) -> Self {
        Self(state.map(|state| state.join(format!("{home}.used"))))
    }

    pub(crate) async fn read(&self, host: &dyn Host) -> Result<Option<usize>, Error> {
        let Some(file) = self.0.clone() else { return Ok(None) };
        let text = host.read(file).await?.unwrap_or_default();
        let counts = text.lines().filter_map(|line| line.trim().strip_suffix(';')?.parse().ok());
        Ok(counts.max().map(|count: usize| count.min(ADDRESSES_MAX)))
    }

    /// Raises the count to what `next` makes of the present one, and returns that.
    pub(crate) async fn raise(&self, host: &dyn Host, next: impl FnOnce(usize) -> usize) -> Result<usize, Error> {
        let Some(file) = self.0.clone() else { return Ok(next(0)) };
        let claim = lock(host, file).await?;
        let count = next(self.read(host).await?.unwrap_or_default());
        claim.append(format!("\n{count};")).await?;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::System;

    /// Regression test: the beginning of 126 was read as 12, and a restored wallet missed its money.
    #[tokio::test]
    async fn a_torn_count_is_no_count() {
        let (state, host) = (tempfile::tempdir().unwrap(), &System::without_nodes());
        let counter = Counter::new(Some(state.path()), Owner([1; 20]));
        counter.raise(host, |_| 126).await.unwrap();
        let file = counter.0.as_ref().unwrap();
        let text = std::fs::read_to_string(file).unwrap();
        assert_eq!((text.as_str(), counter.read(host).await.unwrap()), ("\n126;", Some(126)));
        for length in (0..text.len()).rev() {
            std::fs::write(file, &text[..length]).unwrap();
            assert_eq!(counter.read(host).await.unwrap(), None);
        }
    }
}
