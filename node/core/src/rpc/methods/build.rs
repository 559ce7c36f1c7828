//! Builds a transaction body from the parameters of `createrawtransaction`.

use crate::query::RpcError;
use crate::rpc::context::Context;
use crate::rpc::method::Args;
use crate::rpc::params::{FromParam, describe};
use serde_json::{Map, Value};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{INPUTS_MAX, OUTPUTS_MAX};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, TransactionBody};

/// Returns the body that the parameters `inputs`, `outputs`, `signers` and `memo` describe.
///
/// # Errors
/// A parameter is malformed or exceeds a transaction limit (L-2).
pub fn body(args: &Args, context: &Context) -> Result<TransactionBody, RpcError> {
    let inputs: Vec<Value> = args.required("inputs")?;
    if inputs.len() > INPUTS_MAX {
        return Err(RpcError::out_of_range("inputs", &format!("up to {INPUTS_MAX} inputs")));
    }
    let inputs = inputs.iter().map(|value| input(value, context)).collect::<Result<_, _>>()?;
    let outputs = outputs(args.value("outputs"), context)?;
    if outputs.len() > OUTPUTS_MAX {
        return Err(RpcError::out_of_range("outputs", &format!("up to {OUTPUTS_MAX} outputs")));
    }
    let memo = memo(args.value("memo"), context.view.state.load().rules.limits().memo_bytes_max)?;
    Ok(TransactionBody { inputs, outputs, memo, signers: signers(args)? })
}

/// Returns the signers' keys, sorted (L-6).
fn signers(args: &Args) -> Result<Vec<PublicKey>, RpcError> {
    let wrong =
        |value: &Value| RpcError::bad_parameter("signers", "public keys of 64 hexadecimal digits", &describe(value));
    let listed: Vec<Value> = args.required("signers")?;
    let key = |value: &Value| value.as_str().and_then(|text| text.parse().ok()).ok_or_else(|| wrong(value));
    let mut signers = listed.iter().map(key).collect::<Result<Vec<PublicKey>, _>>()?;
    signers.sort_unstable();
    signers.dedup();
    Ok(signers)
}

/// Parses an input: `{"txid": hash, "vout": integer, "amount": units}`. Without an amount, the node
/// looks it up.
fn input(value: &Value, context: &Context) -> Result<Input, RpcError> {
    let expected = "objects {\"txid\": hash, \"vout\": integer, \"amount\": units}";
    let wrong = || RpcError::bad_parameter("inputs", expected, &value.to_string());
    let outpoint = outpoint(value).ok_or_else(wrong)?;
    let amount = match stated_amount(value) {
        Some(stated) => Amount::from_param(stated).ok_or_else(wrong)?,
        None => context.output(&outpoint)?.ok_or_else(|| unknown(&outpoint))?.amount,
    };
    Ok(Input { outpoint, amount })
}

/// Returns the amount of a `listunspent` entry that a client passed back. The text takes
/// precedence, since the client may have rounded the number.
pub(super) fn stated_amount(entry: &Value) -> Option<&Value> {
    ["amount_text", "amount"].into_iter().find_map(|name| entry.get(name).filter(|amount| !amount.is_null()))
}

fn unknown(outpoint: &OutPoint) -> RpcError {
    RpcError::not_found(
        "output",
        "it is spent, was never made, or its transaction is not here yet; in that last case state the amount",
    )
    .with("outpoint", outpoint.to_string())
}

/// Parses an outpoint given as `{"txid": hash, "vout": integer}` or as the text `txid:vout`.
#[must_use]
pub fn outpoint(value: &Value) -> Option<OutPoint> {
    if let Some((txid, index)) = value.as_str().and_then(|text| text.split_once(':')) {
        return Some(OutPoint { txid: txid.parse().ok()?, index: index.parse().ok()? });
    }
    let txid = value.get("txid")?.as_str()?.parse().ok()?;
    let index = value.get("vout")?.as_u64()?.try_into().ok()?;
    Some(OutPoint { txid, index })
}

fn outputs(value: Option<&Value>, context: &Context) -> Result<Vec<Output>, RpcError> {
    match value {
        Some(Value::Array(list)) => {
            let made: Result<Vec<Vec<Output>>, RpcError> = list
                .iter()
                .map(|item| match item {
                    Value::Object(fields) if fields.contains_key("amount") => Ok(vec![long_output(fields, context)?]),
                    Value::Object(fields) => short_outputs(fields, context),
                    other => Err(not_output(other)),
                })
                .collect();
            Ok(made?.concat())
        }
        Some(Value::Object(fields)) => short_outputs(fields, context),
        Some(other) => Err(not_output(other)),
        None => Err(RpcError::bad_parameter("outputs", "a list or an object", "nothing")),
    }
}

fn not_output(value: &Value) -> RpcError {
    RpcError::bad_parameter("outputs", "{address: units}, see help createrawtransaction", &describe(value))
}

fn units(value: &Value) -> Result<Amount, RpcError> {
    Amount::from_param(value).ok_or_else(|| RpcError::bad_parameter("outputs", Amount::EXPECTED, &describe(value)))
}

/// Parses outputs given as `{address: units, …}`.
fn short_outputs(fields: &Map<String, Value>, context: &Context) -> Result<Vec<Output>, RpcError> {
    let one = |(address, amount): (&String, &Value)| {
        Ok(Output { amount: units(amount)?, lock: Lock::Address(context.owner(address)?) })
    };
    fields.iter().map(one).collect()
}

/// Parses an output: `{"amount": units, "address": address}`, or `"bond"` or `"unbonding"` with
/// `{"validator": key, "owner": address}`.
fn long_output(fields: &Map<String, Value>, context: &Context) -> Result<Output, RpcError> {
    let amount = units(fields.get("amount").unwrap_or(&Value::Null))?;
    let wrong = || not_output(&Value::Object(fields.clone()));
    let mut kinds = fields.iter().filter(|(name, _)| name.as_str() != "amount");
    let (Some((kind, value)), None) = (kinds.next(), kinds.next()) else { return Err(wrong()) };
    let lock = match kind.as_str() {
        "address" => Lock::Address(context.owner(value.as_str().ok_or_else(wrong)?)?),
        "bond" | "unbonding" => {
            let text = |name: &str| value.get(name).and_then(Value::as_str).ok_or_else(wrong);
            let expected = "the validator's public key in 64 hexadecimal digits";
            let validator: PublicKey = text("validator")?
                .parse()
                .map_err(|_| RpcError::bad_parameter("outputs", expected, &describe(value)))?;
            let owner = context.owner(text("owner")?)?;
            if kind == "bond" { Lock::Bond { validator, owner } } else { Lock::Unbonding { validator, owner } }
        }
        _ => return Err(wrong()),
    };
    Ok(Output { amount, lock })
}

fn memo(value: Option<&Value>, bytes_max: usize) -> Result<Vec<u8>, RpcError> {
    let memo = match value {
        None => Vec::new(),
        Some(Value::String(text)) => text.clone().into_bytes(),
        Some(other) => {
            let bytes = other.get("hex").and_then(Value::as_str).and_then(|text| hex::decode(text).ok());
            bytes.ok_or_else(|| RpcError::bad_parameter("memo", "a text or {\"hex\": bytes}", &describe(other)))?
        }
    };
    if memo.len() > bytes_max {
        return Err(RpcError::out_of_range("memo", &format!("up to {bytes_max} bytes")));
    }
    Ok(memo)
}
