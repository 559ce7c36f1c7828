//! Receipts: payments with the proof that they are final (`SPEC.md` T-7).

use super::define::{cost, methods};
use crate::query::{Issued, RpcError, code, receipt};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, optional, required};
use std::sync::Arc;
use timecoin_api::Receipt;
use timecoin_protocol::bounds::RECEIPT_BYTES_MAX;
use timecoin_protocol::codec::encoded_len;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::validator::Height;

methods![Method {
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
    result: "the receipt",
    errors: &[code::MISC, code::NOT_FOUND, code::INVALID_PARAMETER],
    example: r#"["0000000000000000000000000000000000000000000000000000000000000000"]"#,
    access: Access::Read,
    public: Some(cost::READ),
    handler: Async(get_receipt),
},];

async fn get_receipt(context: Arc<Context>, args: Args) -> Result<Receipt, RpcError> {
    let txid: Txid = args.required("txid")?;
    let whole = args.optional("genesis")?.unwrap_or(true);
    let checkpoint: Option<Height> = args.optional("checkpoint")?;
    let not_final = || {
        RpcError::not_found(
            "receipt",
            "the transaction is unknown, not final yet, or in a block that this node does not have: \
             gettransactionfinality says which, if it can",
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
    Ok(Receipt { txid, receipt: receipt.text(), height, checkpoint, _more: () })
}
