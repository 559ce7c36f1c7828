//! Prefetches receipts in batches, so that a watcher's backlog does not cost a round trip per payment.

use crate::chain::Proof;
use crate::chain::history::PROOFS_AT_ONCE;
use crate::rpc::Each;
use crate::{Chain, Error, RpcFailure};
use std::time::Duration;
use timecoin_protocol::hash::Txid;

/// Maximum age of a prefetched receipt. A receiver may be down for days, and a mainnet's receipts expire.
const PREFETCHED_AGE_MAX: Duration = Duration::from_secs(60);

/// The transactions that a pass expects to prove, with unchecked receipts of the next ones.
pub(super) struct Backlog {
    /// The transactions that are not proven yet, with the next one last.
    txids: Vec<Txid>,
    checkpoint: Option<u64>,
    /// The answers for the last of them, in the same order.
    prefetched: Each<String>,
    /// The host's uptime when the last batch arrived.
    fetched_at: Duration,
}

impl Backlog {
    /// Returns a backlog of `txids`, which will be proven from the last to the first.
    pub(super) const fn new(txids: Vec<Txid>, checkpoint: Option<u64>) -> Self {
        Self { txids, checkpoint, prefetched: Vec::new(), fetched_at: Duration::ZERO }
    }

    /// Returns a checked receipt, as [`Chain::receipt`] does.
    pub(super) async fn receipt(&mut self, chain: &Chain, txid: Txid) -> Result<Proof, Error> {
        let age = chain.host().uptime().saturating_sub(self.fetched_at);
        if age > PREFETCHED_AGE_MAX || self.prefetched.is_empty() {
            self.prefetch(chain).await;
        }
        let answer = match self.txids.pop_if(|next| *next == txid).and_then(|_| self.prefetched.pop()) {
            None => chain.prefetch_receipts(&[txid], self.checkpoint).await?.pop(),
            prefetched => prefetched,
        };
        let answer = answer.ok_or(RpcFailure::NO_RECEIPT)?;
        chain.finish_receipt(txid, answer, self.checkpoint).await
    }

    /// Fetches the next batch of receipts, if more than one is left.
    async fn prefetch(&mut self, chain: &Chain) {
        self.prefetched.clear();
        let next = self.txids.rchunks(PROOFS_AT_ONCE).next().unwrap_or_default();
        if next.len() < 2 {
            return;
        }
        match chain.prefetch_receipts(next, self.checkpoint).await {
            Ok(answers) => self.prefetched = answers,
            // A batch may time out on a narrow link, so the rest of the pass asks for single receipts.
            Err(_) => self.txids.clear(),
        }
        self.fetched_at = chain.host().uptime();
    }
}
