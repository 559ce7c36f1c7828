//! The money of a set of addresses. It is the node's word.

use crate::chain::balance_cache::Recheck;
use crate::rpc::{Balance, Survey};
use crate::{Chain, Error, RpcFailure};
use std::path::PathBuf;
use timecoin_protocol::address::Owner;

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

    /// Asks as [`survey`](Self::survey) does, with a wallet's [cache](crate::chain::balance_cache).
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

    /// Asks the present node, or the next if that is too old.
    pub(crate) async fn survey_once(&self, owners: &[Owner]) -> Result<Survey, RpcFailure> {
        let client = self.client();
        let last = client.turn() + client.node_count() - 1;
        loop {
            let turn = client.turn();
            match client.survey(&self.addresses(owners), |view| self.ensure_same_network(view)).await {
                Err(RpcFailure::Outdated(_)) if turn < last => client.leave(turn),
                survey => return survey,
            }
        }
    }
}
