//! The calls that need no node and no storage.

use super::failure::Failure;
use super::host::now_ms;
use super::values::{self, Arguments, date, incoming, object, payee, payer_addresses, text};
use crate::chain::history::income;
use crate::chain::watch::signature;
use crate::keys::{ACCOUNT, ADDRESSES_MAX, PaymentRequest, Phrase};
use crate::networks::refuse_dev_wallet;
use crate::text::{clean_text, is_blank};
use crate::{Address, Error, Invoice};
use qrcodegen::{QrCode, QrCodeEcc};
use serde_json::Value;
use std::time::Duration;
use timecoin_common::amount::read_amount;
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::receipt::{Proven, Receipt, ReceiptError, ReceiptNetwork};
use timecoin_protocol::trust::Checkpoint;

/// Largest difference between the date of a webhook and this machine's, in seconds.
const WEBHOOK_AGE_SECONDS_MAX: u64 = 300;

pub(super) fn amount(mut arguments: Arguments) -> Result<Value, Error> {
    Ok(values::amount(read_amount(&arguments.text("text")?)?))
}

/// Returns the request that the arguments describe, and its lifetime.
pub(super) fn request_of(mut arguments: Arguments) -> Result<(PaymentRequest, Option<Duration>), Error> {
    let (to, network) = arguments.parsed::<Address>("to")?.into();
    let amount = arguments.amount("amount")?;
    let reference = arguments.optional_text("reference")?.unwrap_or_default();
    let label = arguments.optional_text("label")?.unwrap_or_default();
    let lifetime = arguments.count("lifetimeSeconds")?.map(Duration::from_secs);
    arguments.finish()?;
    let request = PaymentRequest { to, network, amount, reference, label };
    request.uri()?;
    Ok((request, lifetime))
}

pub(super) fn create_request(arguments: Arguments) -> Result<Value, Error> {
    let (request, lifetime) = request_of(arguments)?;
    Ok(text(Invoice::issued_at(request, now_ms(), lifetime)))
}

pub(super) fn parse_request(mut arguments: Arguments) -> Result<Value, Error> {
    let invoice: Invoice = arguments.parsed("link")?;
    let expires = invoice.period.is_some().then(|| date(invoice.deadline_ms()));
    let PaymentRequest { to, network, amount, reference, label } = invoice.request;
    Ok(object([
        ("to", address_text(&to, network).into()),
        ("network", values::network(network)),
        ("amount", amount.map(values::amount).into()),
        ("reference", reference.into()),
        ("label", label.into()),
        ("expires", expires.into()),
    ]))
}

pub(super) fn addresses(mut arguments: Arguments) -> Result<Value, Error> {
    let phrase = Phrase::parse(&arguments.text("phrase")?)?;
    let kind = match arguments.text("network")?.as_str() {
        "mainnet" => NetworkKind::Mainnet,
        "testnet" => NetworkKind::Testnet,
        "devnet" => NetworkKind::Devnet,
        _ => return Err(Error::input("`network` must be mainnet, testnet or devnet")),
    };
    let count = arguments.count("count")?.unwrap_or(1);
    arguments.finish()?;
    if count > ADDRESSES_MAX as u64 {
        return Err(Error::input(format!("a wallet has {ADDRESSES_MAX} addresses")));
    }
    let keys = phrase.keys(kind, ACCOUNT, 0..count as u32);
    keys.first().map_or(Ok(()), |key| refuse_dev_wallet(Owner::from(&key.public()), kind))?;
    Ok(keys.iter().map(|key| address_text(&Owner::from(&key.public()), kind)).collect())
}

pub(super) fn qr_code(mut arguments: Arguments) -> Result<Value, Error> {
    let code = QrCode::encode_binary(arguments.text("text")?.as_bytes(), QrCodeEcc::Low);
    let code = code.map_err(|_| Error::input("the text is too long for a QR code"))?;
    let row = |y| (0..code.size()).map(|x| code.get_module(x, y)).collect::<Value>();
    Ok((0..code.size()).map(row).collect())
}

pub(super) fn check_receipt(mut arguments: Arguments) -> Result<Value, Failure> {
    // Mail programs break long lines.
    let compact = clean_text(&arguments.text("receipt")?).replace(is_blank, "");
    let hash: GenesisHash = arguments.parsed("genesis")?;
    let checkpoints: Vec<Checkpoint> = arguments.list("checkpoints")?;
    arguments.finish()?;
    let receipt = Receipt::parse(&compact).map_err(Error::from)?;
    if receipt.network.hash() != hash {
        return Err(Error::from(ReceiptError::OtherNetwork(receipt.network.hash())).into());
    }
    let ReceiptNetwork::Description(genesis) = &receipt.network else {
        return Err(Failure::new(
            "invalid-receipt",
            "the receipt does not describe its network; ask for the whole one, or, if the genesis is too large for that, \
             check it with `time-cli verify --genesis FILE`",
        ));
    };
    let proven = receipt.check(genesis, &checkpoints, now_ms()).map_err(Error::from)?;
    Ok(facts(&receipt, genesis, proven, None))
}

/// Returns the facts of a checked receipt. Its payees are those with an income: neither change nor bonds count.
pub(super) fn facts(receipt: &Receipt, genesis: &Genesis, proven: Proven, checkpoint: Option<Checkpoint>) -> Value {
    let body = &receipt.payment;
    let mut owners: Vec<Owner> = body.outputs.iter().map(|output| *output.lock.owner()).collect();
    owners.sort();
    owners.dedup();
    let incomes = owners.iter().map(|owner| (owner, income(body, *owner))).filter(|(_, paid)| *paid > Amount::ZERO);
    let reference = if body.signers.is_empty() { None } else { str::from_utf8(&body.memo).ok() };
    object([
        ("txid", text(proven.txid)),
        ("height", proven.height.map(|height| height.0).into()),
        ("date", date(proven.time_ms)),
        ("reference", reference.into()),
        ("payees", incomes.map(|(owner, paid)| payee(address_text(owner, genesis.network), paid)).collect()),
        ("payers", payer_addresses(body, genesis.network)),
        ("text", receipt.text().into()),
        ("checkpoint", checkpoint.map(text).into()),
    ])
}

pub(super) fn check_webhook(mut arguments: Arguments) -> Result<Value, Failure> {
    let secret = signature::decode(&arguments.text("secret")?);
    let secret = secret.ok_or_else(|| Error::input(format!("`secret` must be {}", signature::SECRET_FORM)))?;
    let body = arguments.text("body")?;
    let refusal = |why: &str| Failure::new("invalid-webhook", why);
    let mut header = |name: &str| {
        arguments.optional_text(name)?.ok_or_else(|| refusal(&format!("the request has no header {name}")))
    };
    let id = header("webhook-id")?;
    let timestamp = header("webhook-timestamp")?;
    let signatures = header("webhook-signature")?;
    let timestamp: u64 = timestamp.parse().map_err(|_| refusal("the webhook's timestamp is not a number"))?;
    if !signature::is_signed(&secret, &id, timestamp, &body, &signatures) {
        return Err(refusal("the webhook's signature is wrong; check the secret, and pass the body unchanged"));
    }
    if timestamp.abs_diff(now_ms() / 1_000) > WEBHOOK_AGE_SECONDS_MAX {
        return Err(refusal("the webhook's date is over five minutes off; it is a replay, or a clock is wrong"));
    }
    Ok(incoming(crate::json::parse(&body).ok_or_else(|| refusal("the webhook's body is not a payment"))?))
}
