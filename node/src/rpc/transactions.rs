//! Single transactions: look up, decode, build, send.

use super::args::{Args, HexBytes, Verbosity, describe};
use super::bounds::{SENT_AT_ONCE_MAX, SENT_TRANSACTIONS_MAX, TESTED_TRANSACTIONS_MAX};
use super::build;
use super::context::Context;
use super::error::{RpcError, code, submit_reason};
use super::finality;
use super::pool::fee_rate;
use super::shape;
use super::table::{Access, Answer, Handler, Method, Param, optional, required};
use super::vote_fee::Shortfall;
use crate::view::SubmitError;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use serde_json::{Value, json};
use std::collections::HashSet;
use std::sync::Arc;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::TRANSACTION_BYTES_MAX;
use timecoin_protocol::codec::{decode, encode};
use timecoin_protocol::engine::Refusal;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::Signature;
use timecoin_protocol::ledger::{fee_at, fee_ceiling};
use timecoin_protocol::transaction::Transaction;

const FEE_TOO_HIGH: &str = "fee-too-high";
const MAX_FEE: Param = optional(
    "maxfee",
    "integer|string",
    "highest fee per transaction, in units; by default ten times the required fee, and at least 0.1 TIME",
);
const NO_WAIT: Param = optional(
    "nowait",
    "boolean",
    "true: refuse a payment that would have to wait in a nearly full pool (default false)",
);

/// The methods in this module.
pub const METHODS: &[Method] = &[
    Method {
        name: "getrawtransaction",
        about: "Returns a transaction from the pool or a block.",
        params: &[
            required("txid", "string", "the transaction"),
            optional("verbose", "boolean|integer", "false (default): canonical bytes in hexadecimal; true: object"),
        ],
        result: "text, or object: txid, size, vin, vout, fee, memo, memo_text, signatures (list of key and signature), hex, status, blockhash, height, \
                 confirmations, time_ms",
        errors: &[code::NOT_FOUND],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000", true]"#,
        access: Access::Read,
        handler: Handler::Storage(raw_transaction),
    },
    Method {
        name: "gettransaction",
        about: "Returns a transaction with its status and the owners of its inputs.",
        params: &[required("txid", "string", "the transaction")],
        result: "object: the fields of getrawtransaction and gettransactionfinality; each input \
                 also has address and lock",
        errors: &[code::NOT_FOUND],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000"]"#,
        access: Access::Read,
        handler: Handler::Storage(transaction),
    },
    Method {
        name: "decoderawtransaction",
        about: "Decodes a transaction, which need not be signed or valid.",
        params: &[required("hex", "string", "canonical bytes in hexadecimal")],
        result: "object: txid, size, vin (txid, vout and the amount that the transaction states), vout, fee (null if vout \
                 holds more than vin), memo, memo_text, signatures, hex",
        errors: &[code::DESERIALIZATION],
        example: r#"["00000000"]"#,
        access: Access::Read,
        handler: Handler::Memory(decode_raw_transaction),
    },
    Method {
        name: "createrawtransaction",
        about: "Builds an unsigned transaction. The fee is the sum of the inputs minus the sum of \
                the outputs.",
        params: &[
            required(
                "inputs",
                "array",
                "outputs to spend: [{\"txid\": hash, \"vout\": integer, \"amount\": units}, …]; \
                 the node looks up omitted amounts",
            ),
            required(
                "outputs",
                "array|object",
                "{address: units, …}, or a list of {address: units} or {\"amount\": units, \"address\": address} \
                 or {\"amount\": units, \"bond\" | \"unbonding\": {\"validator\": key, \"owner\": address}}",
            ),
            required(
                "signers",
                "array",
                "public keys in hexadecimal: one for each input owner, and the validator key of \
                 each new bond",
            ),
            optional(
                "memo",
                "string|object",
                "a note of up to 80 bytes (256 from rule set 2 on): a text, or {\"hex\": bytes}",
            ),
        ],
        result: "text: canonical bytes in hexadecimal, ending with 64 zero bytes for each \
                 signature, in ascending key order",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: r#"[[], {}, []]"#,
        access: Access::Read,
        handler: Handler::Storage(create_raw_transaction),
    },
    Method {
        name: "sendrawtransaction",
        about: "Submits a signed transaction and returns once this node has accepted it. Use \
                waittransactionfinality to wait for finality. Resending is safe.",
        params: &[required("hex", "string", "canonical bytes in hexadecimal"), MAX_FEE, NO_WAIT],
        result: "txid",
        errors: &[
            code::MISC,
            code::DESERIALIZATION,
            code::VERIFY,
            code::VERIFY_REJECTED,
            code::ALREADY_IN_CHAIN,
            code::IN_WARMUP,
        ],
        example: r#"["00000000"]"#,
        access: Access::Send,
        handler: Handler::Waiting(send_raw_transaction),
    },
    Method {
        name: "sendrawtransactions",
        about: "Submits several signed transactions, each as by sendrawtransaction. Parents must \
                precede their children.",
        params: &[required("rawtxs", "array", "canonical bytes in hexadecimal, up to 1,000 of them"), MAX_FEE, NO_WAIT],
        result: "list in the same order: txid, or an object: error (code, message, data)",
        errors: &[code::DESERIALIZATION, code::INVALID_PARAMETER],
        example: r#"[["00000000"]]"#,
        access: Access::Send,
        handler: Handler::Waiting(send_raw_transactions),
    },
    Method {
        name: "testmempoolaccept",
        about: "Returns whether each transaction would be accepted on its own, without submitting \
                it.",
        params: &[required("rawtxs", "array", "canonical bytes in hexadecimal, up to 25 of them"), MAX_FEE],
        result: "list of objects: txid, allowed, fee, size, conflict; or txid, allowed, reject-reason, reject-details",
        errors: &[code::MISC, code::DESERIALIZATION, code::INVALID_PARAMETER],
        example: r#"[["00000000"]]"#,
        access: Access::Read,
        handler: Handler::Waiting(test_mempool_accept),
    },
];

fn decoded(bytes: &HexBytes) -> Result<Transaction, RpcError> {
    Ok(decode(&bytes.0, TRANSACTION_BYTES_MAX)?)
}

/// Looks up a transaction in the pool or a block, and returns it with its JSON form and location.
fn found(context: &Context, txid: &Txid) -> Result<(Transaction, Value), RpcError> {
    if let Some(entry) = context.view.pool.get(txid) {
        let transaction = entry.transaction.as_ref().clone();
        let mut shape = shape::transaction(&transaction, context.network(), false);
        let status = finality::status_name(&entry.status);
        shape::extend(&mut shape, json!({"status": status, "confirmations": 0}));
        return Ok((transaction, shape));
    }
    let stored = context.view.chain.transaction(txid)?.ok_or_else(finality::unknown)?;
    let mut shape = shape::transaction(&stored.transaction, context.network(), stored.position == 0);
    let header = &stored.block.block.header;
    shape::extend(
        &mut shape,
        json!({
            "status": "committed",
            "blockhash": stored.block.commit.block,
            "height": stored.height,
            "position": stored.position,
            "confirmations": context.confirmations(stored.height.0),
            "time": header.time_ms / 1_000,
            "time_ms": header.time_ms,
        }),
    );
    Ok((stored.transaction, shape))
}

fn raw_transaction(context: &Context, args: &Args) -> Answer {
    let verbose = args.optional::<Verbosity>("verbose")?.unwrap_or(Verbosity(0));
    let (transaction, shape) = found(context, &args.required("txid")?)?;
    Ok(if verbose == Verbosity(0) { json!(hex::encode(encode(&transaction))) } else { shape })
}

fn transaction(context: &Context, args: &Args) -> Answer {
    let txid: Txid = args.required("txid")?;
    let (transaction, mut shape) = found(context, &txid)?;
    let is_coinbase = shape.get("position").is_some_and(|position| position == 0);
    if !is_coinbase {
        add_owners(context, &transaction, &mut shape)?;
    }
    let outcome = context.view.outcome(&txid).ok_or_else(finality::unknown)?;
    shape::extend(&mut shape, finality::current(context, &txid, &outcome));
    Ok(shape)
}

/// Adds the owners and locks of the outputs that are spent.
fn add_owners(context: &Context, transaction: &Transaction, shape: &mut Value) -> Result<(), RpcError> {
    let vin = shape.get_mut("vin").and_then(Value::as_array_mut);
    for (shown, input) in vin.into_iter().flatten().zip(transaction.body.outpoints()) {
        if let Some(output) = context.output(input)? {
            shape::extend(shown, Value::Object(shape::output(&output, context.network())));
        }
    }
    Ok(())
}

fn decode_raw_transaction(context: &Context, args: &Args) -> Answer {
    Ok(shape::transaction(&decoded(&args.required("hex")?)?, context.network(), false))
}

fn create_raw_transaction(context: &Context, args: &Args) -> Answer {
    let body = build::body(args, context)?;
    let signatures = vec![Signature([0; 64]); body.signers.len()];
    Ok(json!(hex::encode(encode(&Transaction::new(body, signatures)))))
}

fn send_raw_transaction(context: Arc<Context>, args: Args) -> BoxFuture<'static, Answer> {
    async move { send(&context, decoded(&args.required("hex")?)?, Terms::of(&args)?).await }.boxed()
}

/// Returns the highest fee that is accepted for a transaction.
fn fee_limit(context: &Context, transaction: &Transaction, max_fee: Option<Amount>) -> Amount {
    let required = || fee_at(fee_rate(context), transaction.encoded_len(), transaction.body.new_outputs());
    max_fee.unwrap_or_else(|| fee_ceiling(required()))
}

fn fee_too_high(fee: Amount, limit: Amount) -> RpcError {
    let message = format!("the fee of {} units is above the limit of {}", fee.units(), limit.units());
    let hint = "nothing was sent; check for a missing change output, or allow the fee with `maxfee`";
    RpcError::new(code::VERIFY_REJECTED, message, FEE_TOO_HIGH, hint)
}

/// A caller's conditions for sending a transaction.
#[derive(Clone, Copy)]
struct Terms {
    max_fee: Option<Amount>,
    no_wait: bool,
}

impl Terms {
    fn of(args: &Args) -> Result<Self, RpcError> {
        Ok(Self { max_fee: args.optional("maxfee")?, no_wait: args.optional("nowait")?.unwrap_or(false) })
    }

    /// Fails if `fee` is too high or too low for the caller.
    fn check(self, context: &Context, transaction: &Transaction, fee: Amount) -> Result<(), RpcError> {
        let limit = fee_limit(context, transaction, self.max_fee);
        if fee > limit {
            return Err(fee_too_high(fee, limit));
        }
        let shortfall = self.no_wait.then(|| Shortfall::of(&context.view, transaction, fee)).flatten();
        shortfall.map_or(Ok(()), |shortfall| Err(shortfall.refusal()))
    }
}

async fn send(context: &Context, transaction: Transaction, terms: Terms) -> Answer {
    let txid = transaction.txid();
    context.check_not_holding()?;
    let check = |fee| terms.check(context, &transaction, fee).map_err(|error| error.with("txid", txid.to_string()));
    let submitted = if transaction.body.fee().is_some_and(|surplus| check(surplus).is_err()) {
        // A trial detects a resent payment, and finds the fee without burned money (L-12).
        match context.view.submit(transaction.clone(), true).await {
            Ok(trial) => {
                check(trial.fee)?;
                context.view.submit(transaction, false).await
            }
            // It was accepted before, and may need to be gossiped again (P-7).
            Err(SubmitError::Refused(Refusal::Known)) => context.view.submit(transaction, false).await,
            refused => refused,
        }
    } else {
        context.view.submit(transaction, false).await
    };
    match submitted {
        // Clients resend to be safe, so this is not an error (as in Bitcoin).
        Ok(_) | Err(SubmitError::Refused(Refusal::Known)) => Ok(json!(txid)),
        Err(_) if context.stop.is_cancelled() => Err(RpcError::stopping()),
        Err(error) => Err(RpcError::refused(&error, context.synced()).with("txid", txid.to_string())),
    }
}

fn send_raw_transactions(context: Arc<Context>, args: Args) -> BoxFuture<'static, Answer> {
    async move {
        let transactions = several(&args, SENT_TRANSACTIONS_MAX)?;
        let terms = Terms::of(&args)?;
        let (mut answers, mut sending, mut parents) =
            (Vec::with_capacity(transactions.len()), Vec::new(), HashSet::new());
        for transaction in transactions {
            let waits = transaction.body.outpoints().any(|input| parents.contains(&input.txid));
            if waits || sending.len() >= SENT_AT_ONCE_MAX {
                answers.extend(join_all(std::mem::take(&mut sending)).await);
                parents.clear();
            }
            parents.insert(transaction.txid());
            sending.push(send(&context, transaction, terms));
        }
        answers.extend(join_all(sending).await);
        let shown = |answer: Answer| answer.unwrap_or_else(|error| json!({"error": error.to_json()}));
        Ok(answers.into_iter().map(shown).collect())
    }
    .boxed()
}

/// Returns the transactions of the parameter `rawtxs`.
fn several(args: &Args, max: usize) -> Result<Vec<Transaction>, RpcError> {
    let list: Vec<Value> = args.required("rawtxs")?;
    if list.len() > max {
        return Err(RpcError::out_of_range("rawtxs", &format!("up to {max} transactions")));
    }
    let transaction = |item: &Value| {
        let bytes = item.as_str().and_then(|text| hex::decode(text).ok()).map(HexBytes);
        decoded(
            &bytes.ok_or_else(|| RpcError::bad_parameter("rawtxs", "a list of hexadecimal texts", &describe(item)))?,
        )
    };
    list.iter().map(transaction).collect()
}

fn test_mempool_accept(context: Arc<Context>, args: Args) -> BoxFuture<'static, Answer> {
    async move {
        let (transactions, max_fee) = (several(&args, TESTED_TRANSACTIONS_MAX)?, args.optional("maxfee")?);
        let mut verdicts = Vec::new();
        for transaction in transactions {
            verdicts.push(verdict(&context, transaction, max_fee).await?);
        }
        Ok(Value::Array(verdicts))
    }
    .boxed()
}

async fn verdict(context: &Context, transaction: Transaction, max_fee: Option<Amount>) -> Answer {
    let txid = transaction.txid();
    context.check_not_holding()?;
    let limit = fee_limit(context, &transaction, max_fee);
    match context.view.submit(transaction, true).await {
        Ok(admitted) if admitted.fee > limit => Ok(json!({
            "txid": txid,
            "allowed": false,
            "reject-reason": FEE_TOO_HIGH,
            "reject-details": fee_too_high(admitted.fee, limit).message,
        })),
        Ok(admitted) => Ok(json!({
            "txid": txid,
            "allowed": true,
            "fee": admitted.fee,
            "size": admitted.bytes,
            "conflict": admitted.conflict,
        })),
        Err(error @ SubmitError::Busy) => Err(RpcError::refused(&error, context.synced())),
        Err(error) => Ok(json!({
            "txid": txid,
            "allowed": false,
            "reject-reason": submit_reason(&error),
            "reject-details": error.to_string(),
        })),
    }
}
