//! Receipts: payments with the proof that they are final (`SPEC.md` T-7).

use super::error::RpcError;
use super::reader::Reader;
use crate::view::Pinned;
use timecoin_api::{Finality, FinalityWithReceipt};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::finality::Certificate;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::{Receipt, ReceiptNetwork, ReceiptProof};
use timecoin_protocol::transaction::TransactionBody;
use timecoin_protocol::trust::{Checkpoint, TrustedSet};
use timecoin_protocol::validator::Height;

/// A receipt with its metadata.
#[derive(Debug)]
pub struct Issued {
    /// The receipt.
    pub receipt: Receipt,
    /// Height of the payment's block; `None` for a proof by votes.
    pub height: Option<Height>,
    /// Checkpoint that the reader must know; `None` if the proof starts at genesis.
    pub checkpoint: Option<Checkpoint>,
}

/// Returns a payment's receipt, or `None` if it is not final. The proof starts at genesis or at a
/// checkpoint. The reader needs the genesis description unless the receipt includes it.
///
/// # Errors
/// Storage failed, or there is no such checkpoint.
pub async fn receipt(
    reader: &Reader,
    txid: Txid,
    with_description: bool,
    checkpoint: Option<Height>,
) -> Result<Option<Issued>, RpcError> {
    // Read the pool before the chain, so that a payment committed in between is still found.
    let pooled = reader.view.pool.get(&txid).map(|entry| entry.transaction.body.clone());
    let certified = match pooled {
        Some(body) => reader.certificate(txid).await.map(|certificate| (body, certificate)),
        None => None,
    };
    reader.blocking(move |reader| build(reader, txid, certified.as_ref(), with_description, checkpoint)).await
}

/// Adds a payment's receipt to its status, if `is_wanted`.
pub async fn with_receipt(
    reader: &Reader,
    finality: Finality,
    is_wanted: bool,
) -> Result<FinalityWithReceipt, RpcError> {
    let is_due = is_wanted && finality.status.is_final;
    let issued = if is_due { receipt(reader, finality.txid, true, None).await? } else { None };
    let receipt = is_wanted.then(|| issued.map(|issued| issued.receipt.text()));
    Ok(FinalityWithReceipt { finality, receipt, _more: () })
}

fn build(
    reader: &Reader,
    txid: Txid,
    certified: Option<&(TransactionBody, Certificate)>,
    with_description: bool,
    checkpoint: Option<Height>,
) -> Result<Option<Issued>, RpcError> {
    let view = &reader.view;
    let Pinned { state, chain, .. } = &*reader.pinned();
    let (payment, proof, height) = match (chain.transaction(&txid)?, certified) {
        (Some(stored), _) => {
            let path = stored.path().ok_or_else(|| RpcError::internal("the block has no such position"))?;
            (stored.transaction.body.clone(), ReceiptProof::Block(path), Some(stored.height))
        }
        (None, Some((body, certificate))) if certificate.epoch == state.epoch => {
            (body.clone(), ReceiptProof::Votes(certificate.votes.clone()), None)
        }
        (None, _) => return Ok(None),
    };
    // The last block names the validators whose votes count now.
    let last = height.unwrap_or(state.height);
    if checkpoint.is_some_and(|checkpoint| checkpoint > last) {
        return Err(RpcError::out_of_range("checkpoint", &format!("a height up to {last}, that of the proof")));
    }
    let is_mainnet = view.genesis.network == NetworkKind::Mainnet;
    let checkpoint = checkpoint.or(is_mainnet.then_some(last)).filter(|checkpoint| checkpoint.0 > 0);
    if let Some(checkpoint) = checkpoint
        && chain.block(checkpoint)?.is_none()
    {
        return Err(RpcError::block_not_stored());
    }
    let first = TrustedSet::of_genesis(&view.genesis);
    let path = chain.path_to(last, &first, checkpoint);
    // The blocks may have just been pruned, or a gap may lie between them.
    let from = checkpoint.unwrap_or(last);
    if from > Height(0) && chain.kept().range_with(from).is_none_or(|run| *run.end() < last) {
        return Err(RpcError::block_not_stored());
    }
    let network = if with_description {
        ReceiptNetwork::Description((*view.genesis).clone())
    } else {
        ReceiptNetwork::Hash(view.genesis_hash)
    };
    let path = path?;
    let checkpoint = checkpoint.and(path.first()).map(|signed| Checkpoint::of_header(&signed.header));
    Ok(Some(Issued { receipt: Receipt::new(network, payment, proof, &first, path), height, checkpoint }))
}
