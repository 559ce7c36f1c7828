//! Receipts: payments with the proof that they are final (`SPEC.md` T-7).

use super::define::{cost, methods};
use crate::query::{Issued, RpcError, Start, code, receipt};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, Param, optional, required};
use std::sync::Arc;
use timecoin_api::Receipt;
use timecoin_protocol::hash::Txid;

/// The parameter that leaves the path from genesis out of a receipt.
pub(super) const SHORT: Param = optional(
    "short",
    "boolean",
    "true: the receipt has only its last one or two headers, and by default no genesis description, for clients \
     that follow the validators with `getheaderpath` (default false)",
);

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
            "true (default): include the genesis description if it fits, for verifiers that know only the \
             genesis hash; false: omit it, for verifiers that have it and for QR codes",
        ),
        optional(
            "checkpoint",
            "integer",
            "height of a block that the verifier trusts, where the proof starts. The default is \
             genesis (0); on a mainnet, where trust in the genesis validators expires, it is the \
             payment's block",
        ),
        SHORT,
    ],
    result: "the receipt",
    errors: &[code::MISC, code::NOT_FOUND, code::INVALID_PARAMETER],
    example: r#"["0000000000000000000000000000000000000000000000000000000000000000"]"#,
    access: Access::Read,
    public: Some(cost::READ),
    about_money: true,
    handler: Async(get_receipt),
},];

async fn get_receipt(context: Arc<Context>, args: Args) -> Result<Receipt, RpcError> {
    let txid: Txid = args.required("txid")?;
    let start = match (args.optional("checkpoint")?, args.optional(SHORT.name)?.unwrap_or(false)) {
        (None, false) => Start::Usual,
        (None, true) => Start::Short,
        (Some(height), false) => Start::Checkpoint(height),
        (Some(_), true) => return Err(RpcError::out_of_range("checkpoint", "none, since the receipt is to be short")),
    };
    let whole = args.optional("genesis")?.unwrap_or(start != Start::Short);
    let not_final = || {
        RpcError::not_found(
            "receipt",
            "the transaction is unknown, not final yet, or in a block that this node does not have: \
             gettransactionfinality says which, if it can",
        )
    };
    let Issued { receipt, height, checkpoint } = receipt(&context, txid, whole, start).await?.ok_or_else(not_final)?;
    if !receipt.fits() {
        let hint = "the validators have changed too often since genesis: pass a `checkpoint` that \
                 the verifier trusts, or `short`";
        return Err(RpcError::new(code::MISC, "the receipt is too long", "too-long", hint));
    }
    let checkpoint = checkpoint.map(|checkpoint| checkpoint.to_string());
    Ok(Receipt { txid, receipt: receipt.text(), height, checkpoint })
}
