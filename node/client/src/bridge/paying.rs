//! The calls that pay, and those about unfinished payments.

use super::failure::Failure;
use super::session::Session;
use super::values::{Arguments, amount, date, memo, object, payees, required, text};
use crate::keys::BuildError;
use crate::payments::payer::{PayFailure, Witness};
use crate::{Address, Error, Invoice, Order, Paid, Wallet};
use futures::future::{FutureExt, join};
use serde_json::{Value, json};
use std::time::Duration;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// Default of the longest wait for a cancellation.
const CANCEL_WAIT: Duration = Duration::from_secs(60);

/// Returns the longest wait for finality. It is never zero, so a result is always proven.
fn timeout(arguments: &mut Arguments) -> Result<Option<Duration>, Error> {
    Ok(arguments.count("timeoutMs")?.map(|ms| Duration::from_millis(ms.max(1))))
}

/// Returns the request in the argument `link`, which must be for the wallet's network.
fn request(wallet: &Wallet, arguments: &mut Arguments) -> Result<Invoice, Error> {
    let invoice: Invoice = arguments.parsed("link")?;
    Address::new(invoice.request.to, invoice.request.network).on(wallet.chain().network().kind)?;
    Ok(invoice)
}

fn request_order(wallet: &Wallet, arguments: &mut Arguments) -> Result<Order, Error> {
    Order::for_request(&request(wallet, arguments)?, arguments.amount("amount")?)
}

fn plain_order(wallet: &Wallet, arguments: &mut Arguments) -> Result<Order, Error> {
    let to = arguments.parsed::<Address>("to")?.on(wallet.chain().network().kind)?;
    let order = match arguments.is_word("amount", "all") {
        true => Order::everything(to),
        false => Order::new(to, required("amount", arguments.amount("amount")?)?),
    };
    Ok(order.with_memo(arguments.optional_text("memo")?.unwrap_or_default()))
}

fn with_options(mut order: Order, arguments: &mut Arguments) -> Result<Order, Error> {
    order.id = arguments.optional_text("id")?;
    order.fee_rate = arguments.count("feeRate")?;
    order.max_fee = arguments.amount("maxFee")?;
    order.wait = timeout(arguments)?.unwrap_or(order.wait);
    order.again = arguments.flag("again")?;
    order.rest = arguments.flag("rest")?;
    Ok(order)
}

/// Makes the payment of `pay`, `payRequest` or `refund`.
pub(super) async fn pay<const IS_WHOLE: bool>(
    session: &Session,
    method: &str,
    mut arguments: Arguments,
) -> Result<Value, Failure> {
    let wallet = session.wallet(&mut arguments)?;
    let order = match method {
        "pay" if IS_WHOLE => plain_order(&wallet, &mut arguments)?,
        "refund" if IS_WHOLE => {
            wallet.refund(arguments.parsed("txid")?, arguments.amount("amount")?).boxed_local().await?
        }
        _ => request_order(&wallet, &mut arguments)?,
    };
    let order = with_options(order, &mut arguments)?;
    let paid_by: Option<Txid> = if IS_WHOLE { arguments.optional("paidBy")? } else { None };
    arguments.finish()?;
    // A crash can lose the result after it counts as reported. Only an id then makes the retry safe.
    if order.id.is_none() && (!order.is_once() || order.again || paid_by.is_some()) {
        return Err(Error::input("`id` is missing; it names this payment, so that a repeated call pays once").into());
    }
    if IS_WHOLE && let Some(txid) = paid_by {
        wallet.adopt(&order, txid).boxed_local().await?;
    }
    let mut witness = Witness::default();
    let PayFailure { error, cause, txid } = match wallet.pay_keeping_cause(&order, &mut witness).await {
        Ok(paid) => return Ok(result(&paid, witness.warnings)),
        Err(failure) => failure,
    };
    let error = match (error, witness.earlier) {
        (Error::AlreadyPaid(txid), Some(earlier)) if earlier.rest() > Amount::ZERO => {
            Error::PartlyPaid { txid, paid: earlier.paid, rest: earlier.rest() }
        }
        // An error has no field for warnings, and they may say that an option was not applied.
        (Error::NotFinal { txid, reason, was_accepted }, _) => {
            witness.warnings.push(reason);
            Error::NotFinal { txid, reason: witness.warnings.join("; "), was_accepted }
        }
        (error, _) => error,
    };
    let txid = txid.filter(|_| matches!(error, Error::IdInUse(_)));
    let failure = Failure::from(error).caused_by(cause.as_deref());
    Err(match txid {
        Some(txid) => failure.about(txid),
        None => failure,
    })
}

fn result(paid: &Paid, warnings: Vec<String>) -> Value {
    object([
        ("txid", text(paid.txid)),
        ("amount", amount(paid.body.outputs.first().map_or(Amount::ZERO, |output| output.amount))),
        ("fee", amount(paid.body.fee().unwrap_or_default())),
        ("earlier", paid.earlier.into()),
        ("warnings", warnings.into()),
    ])
}

pub(super) async fn estimate_fee(session: &Session, mut arguments: Arguments) -> Result<Value, Error> {
    let wallet = session.wallet(&mut arguments)?;
    let order = if arguments.is_word("amount", "all") {
        let request = request(&wallet, &mut arguments)?.request;
        Order::everything(request.to).with_memo(request.reference)
    } else {
        request_order(&wallet, &mut arguments)?
    };
    let order = with_options(order, &mut arguments)?;
    arguments.finish()?;
    // The payment will need these keys, and deriving them takes as long as the round trip.
    let derive = async {
        session.chain.host().sleep(Duration::ZERO).await;
        wallet.owners_ahead().await
    };
    join(wallet.quote(&order), derive).await.0.map(amount)
}

pub(super) async fn voucher_amount(session: &Session, mut arguments: Arguments) -> Result<Value, Error> {
    let wallet = session.wallet(&mut arguments)?;
    let voucher = arguments.text("link")?.parse()?;
    arguments.finish()?;
    wallet.worth(&voucher).await.map(amount)
}

pub(super) async fn redeem(session: &Session, mut arguments: Arguments) -> Result<Value, Failure> {
    let wallet = session.wallet(&mut arguments)?;
    let voucher = arguments.text("link")?.parse()?;
    arguments.finish()?;
    let empty = "the voucher has no money: it was redeemed or taken back, or is for another network";
    let paid = wallet.redeem(&voucher).await?.ok_or_else(|| Failure::new("insufficient-funds", empty))?;
    Ok(result(&paid, Vec::new()))
}

pub(super) async fn unfinished(session: &Session, mut arguments: Arguments) -> Result<Value, Error> {
    let wallet = session.wallet(&mut arguments)?;
    arguments.finish()?;
    let payments = wallet.unfinished().await?.into_iter().map(|payment| {
        object([
            ("id", payment.id.into()),
            ("txid", text(payment.txid)),
            ("stage", json!(payment.stage)),
            ("payees", payees(&payment.outputs, session.chain.network().kind)),
            ("memo", memo(&payment.memo)),
            ("date", payment.tried_ms.map(date).into()),
            ("running", payment.is_running.into()),
        ])
    });
    Ok(payments.collect())
}

pub(super) async fn cancel(session: &Session, mut arguments: Arguments) -> Result<Value, Failure> {
    let wallet = session.wallet(&mut arguments)?;
    let txid: Txid = arguments.parsed("txid")?;
    let wait = timeout(&mut arguments)?.unwrap_or(CANCEL_WAIT);
    arguments.finish()?;
    match wallet.cancel(txid, None, wait).await {
        Ok(_) => Ok(Value::Null),
        Err(Error::AlreadyPaid(paid)) => {
            Err(Failure::new("already-paid", format!("too late: the payment is final as {paid}")).about(paid))
        }
        Err(Error::NotFinal { reason, .. }) => {
            Err(Failure::new("not-final", format!("{reason}; {txid} is not cancelled yet. Repeat the call"))
                .about(txid))
        }
        Err(error) => Err(error.into()),
    }
}

/// Publishes the wallet's old ids. The caller has to allow the fee, which the first refusal names.
pub(super) async fn publish(session: &Session, mut arguments: Arguments) -> Result<Value, Error> {
    let wallet = session.wallet(&mut arguments)?;
    let max = arguments.amount("maxFee")?.unwrap_or_default();
    let mut options = Order::many([]);
    options.fee_rate = arguments.count("feeRate")?;
    options.wait = timeout(&mut arguments)?.unwrap_or(options.wait);
    options.again = arguments.flag("again")?;
    arguments.finish()?;
    let mut witness = Witness::default();
    let plan = wallet.plan_publication(&options, &mut witness).boxed_local().await?;
    if plan.fee > max {
        return Err(BuildError::FeeTooHigh { paid: Amount::ZERO, fee: plan.fee, max }.into());
    }
    wallet.publish(&plan, &mut witness).boxed_local().await?;
    Ok(object([("ids", plan.ids.into()), ("fee", amount(plan.fee))]))
}

pub(super) async fn forget(session: &Session, mut arguments: Arguments) -> Result<Value, Error> {
    let wallet = session.wallet(&mut arguments)?;
    let txid: Txid = arguments.parsed("txid")?;
    arguments.finish()?;
    match wallet.forget_record(txid).await? {
        true => Ok(Value::Null),
        false => Err(Error::input(format!("{txid} is not an unfinished payment, or a call is working on it"))),
    }
}
