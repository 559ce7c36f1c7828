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
use timecoin_protocol::trust::Checkpoint;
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

/// The start of a receipt's path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// Genesis. On a mainnet, whose first validators expire, the block of the proof.
    Usual,
    /// The block of this height.
    Checkpoint(Height),
    /// The block of the proof or its parent, for a reader that follows the validators itself.
    Short,
}

/// Returns a payment's receipt, or `None` if it is not final. It may be too long for its readers, but never because
/// of the genesis description, which is then left out.
///
/// # Errors
/// Storage failed, or there is no such checkpoint.
pub async fn receipt(
    reader: &Reader,
    txid: Txid,
    with_description: bool,
    start: Start,
) -> Result<Option<Issued>, RpcError> {
    // Read the pool before the chain, so that a payment committed in between is still found.
    let pooled = reader.view.payments().pooled(&txid).map(|entry| entry.transaction.body.clone());
    let certified = match pooled {
        Some(body) => reader.driver.certificate(txid).await.map(|certificate| (body, certificate)),
        None => None,
    };
    reader.blocking(move |reader| build(reader, txid, certified.as_ref(), with_description, start)).await
}

/// Returns the receipt that needs the least knowledge of its reader, among those that fit.
pub(crate) async fn fullest_receipt(reader: &Reader, txid: Txid) -> Result<Option<Issued>, RpcError> {
    match receipt(reader, txid, true, Start::Usual).await? {
        Some(issued) if !issued.receipt.fits() => receipt(reader, txid, true, Start::Short).await,
        usual => Ok(usual),
    }
}

/// Adds a payment's receipt to its status, if `is_wanted`.
pub(crate) async fn with_receipt(
    reader: &Reader,
    finality: Finality,
    is_wanted: bool,
) -> Result<FinalityWithReceipt, RpcError> {
    let is_due = is_wanted && finality.status.is_final;
    let issued = if is_due { fullest_receipt(reader, finality.txid).await? } else { None };
    let receipt = is_wanted.then(|| issued.map(|issued| issued.receipt.text()));
    Ok(FinalityWithReceipt { finality, receipt })
}

/// Adds a payment's short receipt to its status.
pub(crate) async fn with_short_receipt(reader: &Reader, finality: Finality) -> Result<FinalityWithReceipt, RpcError> {
    let issued =
        if finality.status.is_final { receipt(reader, finality.txid, false, Start::Short).await? } else { None };
    Ok(FinalityWithReceipt { finality, receipt: Some(issued.map(|issued| issued.receipt.text())) })
}

/// Returns the first height of a short path to `last`. It is the parent if a wallet could probably not skip to `last`
/// itself, and would need another round trip: a closing header does not name its signers, and the tip has no child
/// whose commit could make up for new validators (T-5).
fn short_start(reader: &Reader, last: Height) -> Result<Height, RpcError> {
    let Pinned { state, chain, .. } = &*reader.pinned();
    let is_bare = last == state.height && state.validators != reader.view.first_set.validators;
    let needs_parent = is_bare || chain.block(last)?.is_some_and(|block| block.block.header.closes_epoch());
    let parent = Height(last.0.saturating_sub(1));
    Ok(if needs_parent && matches!(chain.block(parent), Ok(Some(_))) { parent } else { last })
}

fn build(
    reader: &Reader,
    txid: Txid,
    certified: Option<&(TransactionBody, Certificate)>,
    with_description: bool,
    start: Start,
) -> Result<Option<Issued>, RpcError> {
    let view = &reader.view;
    let Pinned { state, chain, .. } = &*reader.pinned();
    let (payment, proof, height) = match (chain.transaction(&txid)?, certified) {
        (Some(stored), _) => {
            let path =
                chain.merkle_path(&stored).ok_or_else(|| RpcError::internal("the block has no such position"))?;
            (stored.transaction.body.clone(), ReceiptProof::Block(path), Some(stored.height))
        }
        (None, Some((body, certificate))) if certificate.epoch == state.epoch => {
            (body.clone(), ReceiptProof::Votes(certificate.votes.clone()), None)
        }
        (None, _) => return Ok(None),
    };
    // The last block names the validators whose votes count now.
    let last = height.unwrap_or(state.height);
    let checkpoint = match start {
        Start::Checkpoint(height) if height > last => {
            return Err(RpcError::out_of_range("checkpoint", &format!("a height up to {last}, that of the proof")));
        }
        Start::Checkpoint(height) => height,
        Start::Usual if view.genesis.network == NetworkKind::Mainnet => last,
        Start::Usual => Height(0),
        Start::Short => short_start(reader, last)?,
    };
    let checkpoint = Some(checkpoint).filter(|checkpoint| checkpoint.0 > 0);
    if let Some(checkpoint) = checkpoint
        && chain.block(checkpoint)?.is_none()
    {
        return Err(RpcError::block_not_stored());
    }
    let path = chain.path_to(last, &view.first_set, checkpoint);
    // The blocks may have just been pruned, or a gap may lie between them.
    let from = checkpoint.unwrap_or(last);
    if from > Height(0) && chain.kept().range_with(from).is_none_or(|run| *run.end() < last) {
        return Err(RpcError::block_not_stored());
    }
    let path = path?;
    let checkpoint = checkpoint.and(path.first()).map(|signed| Checkpoint::of_header(&signed.header));
    let mut receipt = Receipt::new(ReceiptNetwork::Hash(view.genesis_hash), payment, proof, &view.first_set, path);
    if with_description {
        receipt.describe(&view.genesis);
    }
    Ok(Some(Issued { receipt, height, checkpoint }))
}
