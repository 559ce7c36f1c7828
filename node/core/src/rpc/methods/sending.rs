//! Submits signed transactions, or tests whether they would be accepted.

use super::finality::{WORK_GRACE, deadline, in_time, too_slow, wait};
use super::pool::fee_rate;
use super::receipts::SHORT;
use crate::query::{RpcError, Shortfall, code, current_finality, submit_reason, with_receipt, with_short_receipt};
use crate::rpc::bounds::{AWAITED_AT_ONCE_MAX, SENT_AT_ONCE_MAX, SENT_TRANSACTIONS_MAX, TESTED_TRANSACTIONS_MAX};
use crate::rpc::context::Context;
use crate::rpc::method::Args;
use crate::rpc::params::{FromParam, HexBytes, describe};
use crate::store::Pressure;
use crate::sync::SyncState;
use crate::view::{Outcome, SubmitError, View};
use futures::future::join_all;
use futures::{StreamExt, stream};
use serde_json::Value;
use std::collections::{BTreeMap, HashSet};
use std::pin::pin;
use std::sync::Arc;
use timecoin_api::{Failure, FinalityWithReceipt, Settlement, Submission, Verdict};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::TRANSACTION_BYTES_MAX;
use timecoin_protocol::codec::decode;
use timecoin_protocol::engine::{Refusal, Status};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::fee_ceiling;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;
use tokio::time::{Instant, timeout_at};

const FEE_TOO_HIGH: &str = "fee-too-high";

pub(super) fn decoded(bytes: &HexBytes) -> Result<Transaction, RpcError> {
    Ok(decode(&bytes.0, TRANSACTION_BYTES_MAX)?)
}

pub(super) async fn send_raw_transaction(context: Arc<Context>, args: Args) -> Result<Txid, RpcError> {
    send(&context, decoded(&args.required("hex")?)?, Terms::of(&args)?).await.map_err(NotSent::into_error)
}

pub(super) async fn send_and_wait(context: Arc<Context>, args: Args) -> Result<FinalityWithReceipt, RpcError> {
    let transaction = decoded(&args.required("hex")?)?;
    let wait = Wait::of(&args)?;
    let terms = Terms::of(&args)?;
    let txid = transaction.txid();
    let answer = async { wait.for_outcome(&context, txid, send(&context, transaction, terms).await).await };
    in_time(&context, txid, wait.deadline, pin!(answer)).await
}

pub(super) async fn send_all_and_wait(context: Arc<Context>, args: Args) -> Result<Vec<Settlement>, RpcError> {
    let transactions = several(&args, SENT_TRANSACTIONS_MAX)?;
    let wait = Wait::of(&args)?;
    let context = &*context;
    let sending = timeout_at(wait.deadline + WORK_GRACE, send_all(context, transactions, Terms::of(&args)?));
    let sent = sending.await.map_err(|_| too_slow(context))?;
    let settle = |(at, (txid, sent))| async move {
        (at, in_time(context, txid, wait.deadline, pin!(wait.for_outcome(context, txid, sent))).await)
    };
    // Out of order, so that a payment which is stuck does not leave the later receipts to the last moment.
    let mut settling = stream::iter(sent.into_iter().enumerate()).map(settle).buffer_unordered(AWAITED_AT_ONCE_MAX);
    let mut response = context.begin_response();
    let mut answers = BTreeMap::new();
    while let Some((at, answer)) = settling.next().await {
        let receipt = answer.as_ref().ok().and_then(|status| status.receipt.as_ref()?.as_ref());
        response.add(receipt.map_or(0, String::len))?;
        let failed = |error| Settlement::Failed(failure(context, error));
        answers.insert(at, answer.map_or_else(failed, |status| Settlement::Status(Box::new(status))));
    }
    Ok(answers.into_values().collect())
}

/// A caller's wait for the outcome of its transactions.
#[derive(Clone, Copy)]
struct Wait {
    deadline: Instant,
    /// Whether it wants short receipts.
    is_short: bool,
}

impl Wait {
    fn of(args: &Args) -> Result<Self, RpcError> {
        Ok(Self { deadline: deadline(args)?, is_short: args.optional(SHORT.name)?.unwrap_or(false) })
    }

    async fn for_outcome(
        self,
        context: &Context,
        txid: Txid,
        sent: Result<Txid, NotSent>,
    ) -> Result<FinalityWithReceipt, RpcError> {
        let naming_txid = |error: RpcError| error.with("txid", txid.to_string());
        let outcome = match sent {
            Ok(_) => wait(context, txid, self.deadline).await.map_err(naming_txid)?,
            // The block may be pruned, so that waiting would find nothing.
            Err(NotSent::Committed(height, _)) => {
                context.recent_outcome(&txid).unwrap_or(Outcome::new(Status::Committed(height)))
            }
            Err(not_sent) => return Err(not_sent.into_error()),
        };
        let finality = current_finality(context, txid, &outcome);
        let answer = if self.is_short {
            with_short_receipt(context, finality).await
        } else {
            with_receipt(context, finality, true).await
        };
        answer.map_err(naming_txid)
    }
}

/// Returns the highest fee that is accepted for a transaction.
fn fee_limit(context: &Context, transaction: &Transaction, max_fee: Option<Amount>) -> Amount {
    let limits = context.view.state.load().rules.limits();
    let required = || limits.fee_at(fee_rate(context), transaction.encoded_len(), transaction.body.new_outputs());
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

/// The reason for which a transaction was not admitted, with the caller's error.
enum NotSent {
    /// It was not checked, and may be sent again (P-8).
    Busy(RpcError),
    /// It is in the block of this height already.
    Committed(Height, RpcError),
    Refused(RpcError),
}

impl NotSent {
    fn into_error(self) -> RpcError {
        let (Self::Busy(error) | Self::Committed(_, error) | Self::Refused(error)) = self;
        error
    }
}

impl From<RpcError> for NotSent {
    fn from(error: RpcError) -> Self {
        Self::Refused(error)
    }
}

/// Fails if the node takes no transactions, because it holds (N-24) or cannot write.
fn check_admitting(view: &View) -> Result<(), RpcError> {
    match SyncState::of(view) {
        holding @ SyncState::Holding(_) => {
            Err(RpcError::new(code::IN_WARMUP, format!("this node is {holding}"), "holding", "use another node"))
        }
        stuck if view.storage_stall().is_some() => {
            let hint = "try again later, or use another node";
            Err(RpcError::new(code::IN_WARMUP, format!("this node is {stuck}"), "syncing", hint))
        }
        _ => Ok(()),
    }
}

/// Counts a refusal as busy, and returns it.
fn busy(context: &Context, txid: Txid) -> NotSent {
    context.view.work.busy_refusals.inc();
    NotSent::Busy(RpcError::refused(&SubmitError::Busy, context.synced()).with("txid", txid.to_string()))
}

async fn send(context: &Context, transaction: Transaction, terms: Terms) -> Result<Txid, NotSent> {
    let txid = transaction.txid();
    check_admitting(&context.view)?;
    let view = &context.view;
    let body = &transaction.body;
    let fee_rate = view.state.load().rules.limits().fee_rate_milli(
        body.fee().unwrap_or_default(),
        transaction.encoded_len(),
        body.new_outputs(),
    );
    // A payment that was accepted before gets the same answer under load (P-8).
    let reservation = match view.chain.pressure() {
        Pressure::Low => view.backlog.enter(&context.caller_group, fee_rate, context.router.lag(), view.now()),
        Pressure::Behind | Pressure::Stalled => None, // a higher fee does not make the ledger faster
    };
    if reservation.is_none() && view.payments().outcome(&txid).is_none() {
        return Err(busy(context, txid));
    }
    let check = |fee| terms.check(context, &transaction, fee).map_err(|error| error.with("txid", txid.to_string()));
    let submitted = if transaction.body.fee().is_some_and(|surplus| check(surplus).is_err()) {
        // A trial detects a resent payment, and finds the fee without burned money (L-12).
        match context.driver.submit(transaction.clone(), true).await {
            Ok(trial) => {
                check(trial.fee)?;
                context.driver.submit(transaction, false).await
            }
            // It was accepted before, and may need to be gossiped again (P-7).
            Err(SubmitError::Refused(Refusal::Known)) => context.driver.submit(transaction, false).await,
            refused => refused,
        }
    } else {
        context.driver.submit(transaction, false).await
    };
    match submitted {
        // Clients resend to be safe, so this is not an error (as in Bitcoin).
        Ok(_) | Err(SubmitError::Refused(Refusal::Known)) => Ok(txid),
        Err(_) if context.stop.is_cancelled() => Err(RpcError::stopping().into()),
        Err(SubmitError::Busy) => Err(busy(context, txid)),
        Err(cause) => {
            let error = RpcError::refused(&cause, context.is_caught_up()).with("txid", txid.to_string());
            Err(match cause {
                SubmitError::Refused(Refusal::Committed(height)) => NotSent::Committed(height, error),
                _ => NotSent::Refused(error),
            })
        }
    }
}

pub(super) async fn send_raw_transactions(context: Arc<Context>, args: Args) -> Result<Vec<Submission>, RpcError> {
    let transactions = several(&args, SENT_TRANSACTIONS_MAX)?;
    let sent = send_all(&context, transactions, Terms::of(&args)?).await;
    let refused = |not_sent: NotSent| Submission::Refused(failure(&context, not_sent.into_error()));
    Ok(sent.into_iter().map(|(_, answer)| answer.map_or_else(refused, Submission::Accepted)).collect())
}

/// Returns an error as the entry of a list.
fn failure(context: &Context, error: RpcError) -> Failure {
    Failure { error: error.naming_blocks(&context.view.chain).to_api() }
}

/// Submits transactions together, but each after its parents. Returns their answers in order.
async fn send_all(
    context: &Context,
    transactions: Vec<Transaction>,
    terms: Terms,
) -> Vec<(Txid, Result<Txid, NotSent>)> {
    let mut answers = Vec::with_capacity(transactions.len());
    let mut sending = Vec::new();
    let mut parents = HashSet::new();
    let mut postponed = HashSet::new();
    for transaction in transactions {
        let spends = |txids: &HashSet<Txid>| transaction.body.parents().any(|parent| txids.contains(&parent));
        if spends(&parents) || sending.len() >= SENT_AT_ONCE_MAX {
            let sent: Vec<(Txid, Result<Txid, NotSent>)> = join_all(std::mem::take(&mut sending)).await;
            let refused = sent.iter().filter(|(_, answer)| matches!(answer, Err(NotSent::Busy(_))));
            postponed.extend(refused.map(|(txid, _)| *txid));
            answers.extend(sent);
            parents.clear();
        }
        // The child of a payment that must be sent again would fail as if its input did not exist.
        let is_postponed = spends(&postponed);
        let txid = transaction.txid();
        parents.insert(txid);
        sending.push(async move {
            (txid, if is_postponed { Err(busy(context, txid)) } else { send(context, transaction, terms).await })
        });
    }
    answers.extend(join_all(sending).await);
    answers
}

/// Returns the transactions of the parameter `rawtxs`.
fn several(args: &Args, max: usize) -> Result<Vec<Transaction>, RpcError> {
    let list: Vec<Value> = args.required("rawtxs")?;
    if list.len() > max {
        return Err(RpcError::out_of_range("rawtxs", &format!("up to {max} transactions")));
    }
    let transaction = |item: &Value| {
        let bytes = HexBytes::from_param(item);
        decoded(
            &bytes.ok_or_else(|| RpcError::bad_parameter("rawtxs", "a list of hexadecimal texts", &describe(item)))?,
        )
    };
    list.iter().map(transaction).collect()
}

pub(super) async fn test_mempool_accept(context: Arc<Context>, args: Args) -> Result<Vec<Verdict>, RpcError> {
    let transactions = several(&args, TESTED_TRANSACTIONS_MAX)?;
    let max_fee = args.optional("maxfee")?;
    let mut verdicts = Vec::new();
    for transaction in transactions {
        verdicts.push(verdict(&context, transaction, max_fee).await?);
    }
    Ok(verdicts)
}

async fn verdict(context: &Context, transaction: Transaction, max_fee: Option<Amount>) -> Result<Verdict, RpcError> {
    let txid = transaction.txid();
    check_admitting(&context.view)?;
    let limit = fee_limit(context, &transaction, max_fee);
    let (admitted, refusal) = match context.driver.submit(transaction, true).await {
        Ok(admitted) if admitted.fee > limit => {
            (None, Some((FEE_TOO_HIGH.to_owned(), fee_too_high(admitted.fee, limit).message)))
        }
        Ok(admitted) => (Some(admitted), None),
        Err(error @ SubmitError::Busy) => return Err(RpcError::refused(&error, context.synced())),
        Err(error) => (None, Some((submit_reason(&error), error.to_string()))),
    };
    let (reject_reason, reject_details) = refusal.unzip();
    Ok(Verdict {
        txid,
        allowed: admitted.is_some(),
        fee: admitted.as_ref().map(|admitted| admitted.fee),
        size: admitted.as_ref().map(|admitted| admitted.bytes),
        conflict: admitted.map(|admitted| admitted.conflict),
        reject_reason,
        reject_details,
    })
}
