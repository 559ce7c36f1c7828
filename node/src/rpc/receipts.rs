//! Receipts: payments with the proof that they are final (`SPEC.md` T-7).

use super::args::Args;
use super::context::Context;
use super::error::{RpcError, code};
use super::headers::not_here;
use super::table::{Access, Answer, Handler, Method, optional, required};
use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::json;
use std::sync::Arc;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::bounds::RECEIPT_BYTES_MAX;
use timecoin_protocol::codec::encoded_len;
use timecoin_protocol::finality::Certificate;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::receipt::{Receipt, ReceiptNetwork, ReceiptProof};
use timecoin_protocol::transaction::TransactionBody;
use timecoin_protocol::trust::{Checkpoint, TrustedSet};
use timecoin_protocol::validator::Height;

/// The methods in this module.
pub const METHODS: &[Method] = &[Method {
    name: "getreceipt",
    about: "Returns a receipt: a payment and its proof of finality, as one text that can be \
            verified offline (`time-cli verify`). The receipt is smaller once the payment is in a \
            block.",
    params: &[
        required("txid", "string", "the payment"),
        optional(
            "genesis",
            "boolean",
            "true (default): include the genesis description, for verifiers that know only the \
             genesis hash; false: omit it, for verifiers that have it and for QR codes",
        ),
        optional(
            "checkpoint",
            "integer",
            "height of a block that the verifier trusts, where the proof starts. The default is \
             genesis (0); on a mainnet, where trust in the genesis validators expires, it is the \
             payment's block",
        ),
    ],
    result: "object: txid, receipt (text), height (of its block; null if votes prove it), \
             checkpoint (the block that the verifier must trust, in the format of `time-cli \
             verify --checkpoint`; null for genesis)",
    errors: &[code::MISC, code::NOT_FOUND, code::INVALID_PARAMETER],
    example: r#"["0000000000000000000000000000000000000000000000000000000000000000"]"#,
    access: Access::Read,
    handler: Handler::Waiting(get_receipt),
}];

fn get_receipt(context: Arc<Context>, args: Args) -> BoxFuture<'static, Answer> {
    async move {
        let txid: Txid = args.required("txid")?;
        let whole = args.optional("genesis")?.unwrap_or(true);
        let checkpoint: Option<Height> = args.optional("checkpoint")?;
        let not_final = || {
            RpcError::not_found(
                "receipt",
                "the transaction is unknown, or not final yet: gettransactionfinality says which",
            )
        };
        let Issued { receipt, height, checkpoint } =
            receipt(&context, txid, whole, checkpoint).await?.ok_or_else(not_final)?;
        if encoded_len(&receipt) > RECEIPT_BYTES_MAX {
            let hint = "the validators have changed too often since genesis: pass a `checkpoint` that \
                 the verifier trusts";
            return Err(RpcError::new(code::MISC, "the receipt is too long", "too-long", hint));
        }
        let checkpoint = checkpoint.map(|checkpoint| checkpoint.to_string());
        Ok(json!({"txid": txid, "receipt": receipt.text(), "height": height, "checkpoint": checkpoint}))
    }
    .boxed()
}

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
    context: &Arc<Context>,
    txid: Txid,
    with_description: bool,
    checkpoint: Option<Height>,
) -> Result<Option<Issued>, RpcError> {
    // Read the pool before the chain, so that a payment committed in between is still found.
    let pooled = context.view.pool.get(&txid).map(|entry| entry.transaction.body.clone());
    let certified = match pooled {
        Some(body) => context.view.certificate(txid).await.map(|certificate| (body, certificate)),
        None => None,
    };
    context
        .blocking(move |context| {
            context.at_one_height(|state| build(context, state, txid, certified.as_ref(), with_description, checkpoint))
        })
        .await
}

fn build(
    context: &Context,
    state: &ChainState,
    txid: Txid,
    certified: Option<&(TransactionBody, Certificate)>,
    with_description: bool,
    checkpoint: Option<Height>,
) -> Result<Option<Issued>, RpcError> {
    let view = &context.view;
    let (payment, proof, height) = match (view.chain.transaction(&txid)?, certified) {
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
        && view.chain.block(checkpoint)?.is_none()
    {
        return Err(not_here());
    }
    let first = TrustedSet::of_genesis(&view.genesis);
    let path = view.chain.path_to(last, &first, checkpoint);
    // The blocks may have just been pruned, or a gap may lie between them.
    let from = checkpoint.unwrap_or(last);
    if from > Height(0) && view.chain.kept().range_with(from).is_none_or(|run| *run.end() < last) {
        return Err(not_here());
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
