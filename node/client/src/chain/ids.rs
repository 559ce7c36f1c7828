//! Reads id coins, and proves their spenders (`SPEC.md` L-14).
//!
//! Every node knows whether a coin is spent. Only the spender's receipt tells whether that paid or cancelled, and it
//! needs a node with the block.

use super::history::{PROOFS_AT_ONCE, payers};
use crate::rpc::Presence;
use crate::{Chain, Error, Paid};
use std::sync::Arc;
use timecoin_api::IdSpend;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{OutPoint, TransactionBody};

/// Memo of a transaction that spends the coins of ids which were used without them.
pub(crate) const PUBLICATION_MEMO: &[u8] = b"ids";

/// The state of an id coin.
#[derive(Clone, Debug)]
pub(crate) enum IdUse {
    /// The node knows no spender. It may lag or lie, and a signed file may be about.
    Unspent,
    /// This transaction spends it, and is not final.
    Pending(Txid),
    /// A receipt proves the payment or the cancellation that has spent it.
    Final(Arc<Paid>),
    /// It is spent, in the block of this height, and the outcome is unknown.
    Unknown(Option<u64>),
}

/// Returns whether a transaction has this memo, and only returns money to its payer.
pub(crate) fn pays_nobody(body: &TransactionBody, memo: &[u8]) -> bool {
    body.memo == memo && matches!(&body.outputs[..], [only] if payers(body).contains(only.lock.owner()))
}

impl Chain {
    /// Returns the spend of each coin, according to a node.
    pub(crate) async fn id_spends(&self, coins: &[OutPoint]) -> Result<Vec<Option<IdSpend>>, Error> {
        let (view, spends) = self.client().id_spends(coins).await?;
        self.ensure_same_network(&view)?;
        Ok(spends)
    }

    /// Returns the state of each coin, from the first node that can prove all spenders, or else from the last.
    pub(crate) async fn id_uses(&self, coins: &[OutPoint]) -> Result<Vec<IdUse>, Error> {
        let client = self.client();
        let mut nodes_left = client.node_count();
        loop {
            let uses = client.at_any_node(|| self.id_uses_at_one_node(coins)).await?;
            nodes_left -= 1;
            if nodes_left == 0 || !uses.iter().any(|used| matches!(used, IdUse::Unknown(_))) {
                return Ok(uses);
            }
            client.leave(client.turn());
        }
    }

    async fn id_uses_at_one_node(&self, coins: &[OutPoint]) -> Result<Vec<IdUse>, Error> {
        let spends = self.id_spends(coins).await?;
        let finals = spends.iter().flatten().filter(|spend| spend.status.is_final());
        let mut spenders = Vec::from_iter(finals.filter_map(|spend| spend.txid));
        spenders.sort_unstable();
        spenders.dedup();
        // The coins come from the receipts, since the node may have named any final transaction.
        let mut proven = Vec::new();
        for txids in spenders.chunks(PROOFS_AT_ONCE) {
            for (body, proof) in self.prove_all(txids, Presence::Expected).await?.into_iter().flatten() {
                let paid = Arc::new(Paid::earlier(body, proof));
                // A publication does not say whether an id was paid or cancelled.
                if !pays_nobody(&paid.body, PUBLICATION_MEMO) {
                    proven.extend(paid.body.outpoints().map(|coin| (*coin, Arc::clone(&paid))));
                }
            }
        }
        proven.sort_unstable_by_key(|(coin, _)| *coin);
        let spender = |coin: &OutPoint| proven.get(proven.binary_search_by_key(coin, |(coin, _)| *coin).ok()?);
        let state = |(coin, spend): (&OutPoint, Option<IdSpend>)| match (spender(coin), spend) {
            (Some((_, paid)), _) => IdUse::Final(Arc::clone(paid)),
            (None, None) => IdUse::Unspent,
            (None, Some(IdSpend { status, txid: Some(txid), .. })) if !status.is_final() => IdUse::Pending(txid),
            (None, Some(spend)) => IdUse::Unknown(spend.height.map(|height| height.0)),
        };
        Ok(coins.iter().zip(spends).map(state).collect())
    }
}
