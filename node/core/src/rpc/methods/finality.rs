//! Methods that report a payment's status and wait for its finality.

use super::define::{cost, methods};
use crate::query::{Progress, RpcError, code, current_finality, is_terminal, status_name, with_receipt};
use crate::rpc::bounds::{WAIT_MS_DEFAULT, WAIT_MS_MAX};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, Param, optional, required};
use crate::view::Outcome;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use timecoin_api::{Explanation, FinalityWithReceipt};
use timecoin_protocol::engine::Status;
use timecoin_protocol::hash::Txid;
use tokio::time::{Instant, sleep_until, timeout_at};

/// Time for which a call may exceed its timeout, so that one with a timeout of 0 is still carried out.
pub(super) const WORK_GRACE: Duration = Duration::from_secs(2);

/// The parameter that includes the receipt in the response.
const RECEIPT: Param = optional("receipt", "boolean", "true: include the receipt that proves finality (default false)");
pub(super) const TIMEOUT: Param =
    optional("timeout_ms", "integer", "timeout in milliseconds (default 30000, maximum 600000)");

methods![
    Method {
        name: "gettransactionfinality",
        about: "Returns the status of a transaction: pending, contested, prepared, final, \
                committed or rejected. The field `final` is true for final and committed, which \
                are irreversible. A rejected transaction can still become final unless \
                `never_final` is true.",
        params: &[required("txid", "string", "the transaction"), RECEIPT],
        result: "the status",
        errors: &[code::NOT_FOUND],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000", true]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: true,
        handler: Async(transaction_finality),
    },
    Method {
        name: "waittransactionfinality",
        about: "Waits until a transaction is final, in a block, or rejected. Also waits for a \
                transaction that is not known yet. In a batch, it delays the following requests.",
        params: &[required("txid", "string", "the transaction"), TIMEOUT, RECEIPT,],
        result: "the status, which is final, committed or rejected",
        errors: &[code::MISC, code::NOT_FOUND, code::INVALID_PARAMETER, code::IN_WARMUP],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000", 5000]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: true,
        handler: Waiting(wait_transaction_finality),
    },
    Method {
        name: "explaintransaction",
        about: "Returns a transaction's progress towards finality, with the causes of any delay \
                and their remedies.",
        params: &[required("txid", "string", "the transaction")],
        result: "the status, its stages and the causes of any delay",
        errors: &[code::NOT_FOUND],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000"]"#,
        access: Access::Read,
        public: Some(cost::SEND),
        about_money: true,
        handler: Async(explain_transaction),
    },
];

async fn transaction_finality(context: Arc<Context>, args: Args) -> Result<FinalityWithReceipt, RpcError> {
    let txid: Txid = args.required("txid")?;
    let wants_receipt = args.optional("receipt")?.unwrap_or(false);
    let outcome = context.look_up(txid).await?.ok_or_else(RpcError::unknown_transaction)?;
    with_receipt(&context, current_finality(&context, txid, &outcome), wants_receipt).await
}

async fn wait_transaction_finality(context: Arc<Context>, args: Args) -> Result<FinalityWithReceipt, RpcError> {
    let txid: Txid = args.required("txid")?;
    let deadline = deadline(&args)?;
    let wants_receipt = args.optional("receipt")?.unwrap_or(false);
    let answer = async {
        let outcome = wait(&context, txid, deadline).await?;
        with_receipt(&context, current_finality(&context, txid, &outcome), wants_receipt).await
    };
    in_time(&context, txid, deadline, pin!(answer)).await
}

/// Returns the end of the time in the parameter [`TIMEOUT`].
pub(super) fn deadline(args: &Args) -> Result<Instant, RpcError> {
    match args.optional(TIMEOUT.name)?.unwrap_or(WAIT_MS_DEFAULT) {
        timeout_ms @ ..=WAIT_MS_MAX => Ok(Instant::now() + Duration::from_millis(timeout_ms)),
        _ => Err(RpcError::out_of_range(TIMEOUT.name, &format!("up to {WAIT_MS_MAX} milliseconds"))),
    }
}

/// Ends a call shortly after its `deadline`, whatever it waits for. Admissions, lookups and receipts need the disk.
pub(super) async fn in_time<T>(
    context: &Context,
    txid: Txid,
    deadline: Instant,
    answer: impl Future<Output = Result<T, RpcError>> + Unpin,
) -> Result<T, RpcError> {
    timeout_at(deadline + WORK_GRACE, answer).await.unwrap_or_else(|_| {
        let status = context.recent_outcome(&txid).map_or("unknown", |outcome| status_name(&outcome.status).as_str());
        Err(too_slow(context).with("status", status).with("txid", txid.to_string()))
    })
}

/// Returns the error of a call that has outlasted its deadline and the [`WORK_GRACE`].
pub(super) fn too_slow(context: &Context) -> RpcError {
    let cause = context.view.storage_stall().unwrap_or("its disk or its processor is slow");
    // Not "busy", which would promise that nothing was sent.
    let hint = "the transaction may be or become final: repeat the call, here or at another node";
    RpcError::new(code::MISC, format!("the node did not finish in time: {cause}"), "timeout", hint)
}

/// Waits until a transaction is final or rejected.
pub(super) async fn wait(context: &Context, txid: Txid, deadline: Instant) -> Result<Outcome, RpcError> {
    // Register before the lookup, so that no event is missed in between.
    let mut waiting = context.waiters.join(txid).ok_or_else(too_many)?;
    if let Some(outcome) = context.look_up(txid).await?.filter(|outcome| is_terminal(&outcome.status)) {
        return Ok(outcome);
    }
    tokio::select! {
        () = context.stop.cancelled() => Err(RpcError::stopping()),
        outcome = &mut waiting.outcome => outcome.map_err(|_| RpcError::stopping()),
        () = sleep_until(deadline) => match context.look_up(txid).await? {
            Some(outcome) if is_terminal(&outcome.status) => Ok(outcome),
            Some(outcome) => Err(timed_out(&outcome.status)),
            None => Err(RpcError::unknown_transaction()),
        },
    }
}

fn too_many() -> RpcError {
    RpcError::new(code::MISC, "too many clients wait for finality", "busy", "try again, or poll gettransactionfinality")
}

fn timed_out(at: &Status) -> RpcError {
    let name = status_name(at).as_str();
    let error = RpcError::new(
        code::MISC,
        format!("not final yet: the transaction is {name}"),
        "timeout",
        "it may still become final: wait again",
    );
    error.with("status", name)
}

async fn explain_transaction(context: Arc<Context>, args: Args) -> Result<Explanation, RpcError> {
    let txid: Txid = args.required("txid")?;
    let progress = Progress::of(&context, txid).await?.ok_or_else(RpcError::unknown_transaction)?;
    Ok(Explanation {
        finality: current_finality(&context, txid, &progress.outcome),
        summary: progress.summary(),
        steps: progress.steps.into(),
        causes: progress.causes,
    })
}
