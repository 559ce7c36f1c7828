//! Prefetches receipts in batches, so that a watcher's backlog does not cost a round trip per payment.

use crate::chain::Proof;
use crate::client::Answer;
use crate::history::PROOFS_AT_ONCE;
use crate::{Chain, Error, RpcFailure};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use timecoin_protocol::hash::Txid;

/// Maximum age of a prefetched receipt. A receiver may be down for days, and a mainnet's receipts expire.
const PREFETCHED_AGE_MAX: Duration = Duration::from_secs(60);

/// The transactions that a pass expects to prove, with unchecked receipts of the next ones.
pub(super) struct Backlog {
    txids: VecDeque<Txid>,
    checkpoint: Option<u64>,
    prefetched: BTreeMap<Txid, Answer>,
    /// The host's uptime when the last batch arrived.
    fetched_at: Duration,
}

impl Backlog {
    /// Returns a backlog of `txids`, in the order in which they will be proven.
    pub(super) const fn new(txids: VecDeque<Txid>, checkpoint: Option<u64>) -> Self {
        Self { txids, checkpoint, prefetched: BTreeMap::new(), fetched_at: Duration::ZERO }
    }

    /// Returns a checked receipt, as [`Chain::receipt`] does.
    pub(super) async fn receipt(&mut self, chain: &Chain, txid: Txid) -> Result<Proof, Error> {
        let age = chain.host().uptime().saturating_sub(self.fetched_at);
        if age > PREFETCHED_AGE_MAX || !self.prefetched.contains_key(&txid) {
            self.prefetch(chain, txid).await;
        }
        let answer = match self.prefetched.remove(&txid) {
            None => chain.prefetch_receipts(&[txid], self.checkpoint).await?.pop(),
            prefetched => prefetched,
        };
        let answer = answer.ok_or(RpcFailure::Answer { method: "getreceipt", what: "the receipt" })?;
        chain.finish_receipt(txid, answer, self.checkpoint).await
    }

    /// Fetches a batch of receipts that begins at `first`, if other transactions follow that one.
    async fn prefetch(&mut self, chain: &Chain, first: Txid) {
        self.prefetched.clear();
        self.txids.drain(..self.txids.iter().take_while(|txid| **txid != first).count());
        let next: Vec<Txid> = self.txids.iter().copied().take(PROOFS_AT_ONCE).collect();
        if next.len() < 2 {
            return;
        }
        match chain.prefetch_receipts(&next, self.checkpoint).await {
            Ok(answers) => self.prefetched.extend(next.into_iter().zip(answers)),
            // A batch may time out on a narrow link, so the rest of the pass asks for single receipts.
            Err(_) => self.txids.clear(),
        }
        self.fetched_at = chain.host().uptime();
    }
}
