//! The money of a set of addresses. It is the node's word.

use crate::funded::Recheck;
use crate::rpc::View;
use crate::{Chain, Error, RpcFailure};
use serde::Serialize;
use std::path::PathBuf;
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
    /// Money of a group that the network's rules do not let it spend yet.
    pub frozen: u64,
    /// Whether the node knows the latest payments.
    pub current: bool,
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
            ..self
        }
    }
}

/// A node's statement about a list of addresses.
#[derive(Clone, Debug)]
pub(crate) struct Survey {
    pub(crate) balance: Balance,
    /// The spendable units of each address, or `None` if it has no money of any kind.
    pub(crate) spendable: Vec<Option<u64>>,
    /// The lowest tip that a part was read at.
    pub(crate) height: u64,
    /// Number of addresses up to and including the last one that has been used.
    pub(crate) used: usize,
    /// The first block whose transactions the node knows, if it says. An address that was emptied before that block
    /// looks unused, so `used` may be too low.
    pub(crate) known_from: Option<u64>,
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
        match self.ensure_recent(&survey.view) {
            Err(behind) if survey.balance.is_empty() => Err(behind),
            recent => Ok(Balance { current: recent.is_ok(), ..survey.balance }),
        }
    }

    /// Asks a node that is up to date, or else the one that lags least.
    pub(crate) async fn survey(&self, owners: &[Owner]) -> Result<Survey, Error> {
        self.survey_wallet(None, owners, Recheck::All).await
    }

    /// Asks as [`survey`](Self::survey) does, with a wallet's [cache](crate::funded).
    pub(crate) async fn survey_wallet(
        &self,
        cache: Option<PathBuf>,
        owners: &[Owner],
        recheck: Recheck,
    ) -> Result<Survey, Error> {
        let ask = || Box::pin(self.survey_cached(cache.clone(), owners, recheck));
        let mut turn = self.client().turn();
        let mut best = ask().await?;
        for _ in 1..self.client().node_count() {
            if self.ensure_recent(&best.view).is_ok() {
                break;
            }
            self.client().leave(turn);
            turn = self.client().turn();
            let next = ask().await.ok();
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
}
