//! Calls about the network and its blocks.

use super::client::INFO;
use super::{ChainInfo, Client, RpcFailure, View, decoded};
use crate::keys::read_page_url;
use serde_json::{Value, json};
use std::sync::Arc;
use timecoin_api as api;
use timecoin_protocol::block::{Commit, Header};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::trust::SignedHeader;
use timecoin_protocol::validator::{Height, ValidatorSet};

pub(super) const HEADERS: &str = "getheaders";
const BLOCK: &str = "getblock";

/// A header with its commit, which is decoded only if it is needed.
pub(crate) struct CommittedHeader {
    pub(crate) header: Header,
    commit: String,
}

impl CommittedHeader {
    pub(super) fn of(entry: api::SignedHeader) -> Result<Self, RpcFailure> {
        Ok(Self { header: decoded(HEADERS, &entry.header)?, commit: entry.commit })
    }

    pub(crate) fn commit(&self) -> Result<Commit, RpcFailure> {
        decoded(HEADERS, &self.commit)
    }
}

impl Client {
    /// Returns the URL of the network's wallet page, if the node names one.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn wallet_page(&self) -> Result<Option<String>, RpcFailure> {
        match self.ask::<Option<String>>("getwalletpage", json!([])).await {
            // A gateway may allow only some methods.
            Err(RpcFailure::Refused(_)) => Ok(None),
            answer => Ok(answer?.and_then(|url| read_page_url(&url).ok())),
        }
    }

    pub(crate) async fn chain_info(&self) -> Result<ChainInfo, RpcFailure> {
        self.ask(INFO, json!([])).await
    }

    /// Returns the state of the present node, and sets the network's time by its clock.
    pub(crate) async fn view(&self) -> Result<View, RpcFailure> {
        Ok(self.batch(Vec::new()).await?.0)
    }

    /// Turns from the node of `view` to one of the same network that `suits`, and returns its state. Stays if this one
    /// does, or if none does.
    pub(crate) async fn prefer(&self, view: View, suits: &(dyn Fn(&View) -> bool + Sync)) -> View {
        if suits(&view) {
            return view;
        }
        let first = self.node();
        for _ in 1..self.node_count() {
            self.leave(self.turn());
            if let Ok(next) = self.view().await
                && next.info.genesis_hash == view.info.genesis_hash
                && suits(&next)
            {
                return next;
            }
        }
        while self.node() != first {
            self.leave(self.turn());
        }
        view
    }

    /// Returns the state of the present node, and the description of its network.
    pub(crate) async fn genesis(&self) -> Result<(View, Genesis), RpcFailure> {
        let method = "getblockheader";
        let (view, mut answers) = self.batch(vec![(method, json!([0, false]))]).await?;
        let text: String = answers.pop().ok_or(RpcFailure::Answer { method, what: "the description" })?.parse()?;
        Ok((view, decoded(method, &text)?))
    }

    /// Returns up to `count` headers, beginning at a height that should exist.
    pub(crate) async fn headers(&self, first: Height, count: u64) -> Result<Vec<CommittedHeader>, RpcFailure> {
        let page: Vec<api::SignedHeader> = self.ask_expecting(HEADERS, json!([first, count])).await?;
        page.into_iter().map(CommittedHeader::of).collect()
    }

    /// Returns the header at a height that should exist.
    pub(crate) async fn header(&self, height: Height) -> Result<CommittedHeader, RpcFailure> {
        self.headers(height, 1).await?.pop().ok_or(RpcFailure::Answer { method: HEADERS, what: "a field" })
    }

    /// Returns the time of a block, if the node has it.
    pub(crate) async fn block_time_ms(&self, height: u64) -> Option<u64> {
        let [entry] = self.ask(HEADERS, json!([height, 1])).await.ok()?;
        Some(CommittedHeader::of(entry).ok()?.header.time_ms)
    }

    /// Returns whether the node has a block of this height and time. A node that lags gets a moment to catch up.
    pub(crate) async fn has_block(&self, height: u64, time_ms: u64) -> bool {
        let answer = self.ask_expecting(HEADERS, json!([height, 1])).await;
        answer.and_then(|[entry]: [_; 1]| CommittedHeader::of(entry)).is_ok_and(|entry| entry.header.time_ms == time_ms)
    }

    /// Returns the next headers on the way from a trusted height to `goal`. A node may suggest none.
    pub(crate) async fn header_path(&self, trusted: Height, goal: Height) -> Result<Vec<SignedHeader>, RpcFailure> {
        let method = "getheaderpath";
        let piece: Vec<api::SignedHeader> = match self.ask_expecting(method, json!([trusted, goal])).await {
            Err(RpcFailure::Refused(_)) => Vec::new(),
            answer => answer?,
        };
        let signed = |entry: api::SignedHeader| {
            Ok(SignedHeader {
                header: decoded(method, &entry.header)?,
                commit: decoded(method, &entry.commit)?,
                next_validators: decoded(method, &entry.next_validators.unwrap_or_default())?,
            })
        };
        piece.into_iter().map(signed).collect()
    }

    /// Returns the validators that sign the block at a height.
    pub(crate) async fn validator_set(&self, height: Height) -> Result<Arc<ValidatorSet>, RpcFailure> {
        let method = "getvalidators";
        let hex: String = self.answer_expecting(method, json!([height])).await?.into_field("hex")?;
        decoded(method, &hex)
    }

    /// Returns the first transaction of a block that should exist.
    pub(crate) async fn coinbase(&self, height: u64) -> Result<Txid, RpcFailure> {
        let block: Value = self.ask_expecting(BLOCK, json!([height, 1])).await?;
        block
            .pointer("/tx/0")
            .and_then(crate::json::read)
            .ok_or(RpcFailure::Answer { method: BLOCK, what: "the coinbase" })
    }
}
