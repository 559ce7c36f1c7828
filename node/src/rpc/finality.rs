//! Methods that report a payment's status and wait for its finality.

use super::args::Args;
use super::bounds::{WAIT_MS_DEFAULT, WAIT_MS_MAX};
use super::context::Context;
use super::error::{RpcError, code};
use super::progress::explain_transaction;
use super::receipts::receipt;
use super::rejection;
use super::shape;
use super::table::{Access, Answer, Handler, Method, Param, optional, required};
use super::vote_fee::{Shortfall, WAITING_HINT};
use super::waiters::is_terminal;
use crate::view::Outcome;
use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::engine::{Fallback, Path, Status};
use timecoin_protocol::hash::Txid;

/// The parameter that includes the receipt in the response.
const RECEIPT: Param = optional("receipt", "boolean", "true: include the receipt that proves finality (default false)");

/// The methods in this module.
pub const METHODS: &[Method] = &[
    Method {
        name: "gettransactionfinality",
        about: "Returns the status of a transaction: pending, contested, prepared, final, \
                committed or rejected. The field `final` is true for final and committed, which \
                are irreversible. A rejected transaction can still become final unless \
                `never_final` is true.",
        params: &[required("txid", "string", "the transaction"), RECEIPT],
        result: "object: txid, status, final, path (votes or block), path_reason (of a block: \
                 certified, contested, silent or unseen; both null if it became final before this \
                 node started), conflict, height, reason, never_final, hint, admitted_ms, final_ms, \
                 finality_ms (from admission to finality at this node), receipt (as in \
                 getreceipt; null if it is not final)",
        errors: &[code::NOT_FOUND],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000", true]"#,
        access: Access::Read,
        handler: Handler::Waiting(transaction_finality),
    },
    Method {
        name: "waittransactionfinality",
        about: "Waits until a transaction is final, in a block, or rejected. Also waits for a \
                transaction that is not known yet. In a batch, it delays the following requests.",
        params: &[
            required("txid", "string", "the transaction"),
            optional("timeout_ms", "integer", "timeout in milliseconds (default 30000, maximum 600000)"),
            RECEIPT,
        ],
        result: "object as in gettransactionfinality; status is final, committed or rejected",
        errors: &[code::MISC, code::NOT_FOUND, code::INVALID_PARAMETER, code::IN_WARMUP],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000", 5000]"#,
        access: Access::Read,
        handler: Handler::Waiting(wait_transaction_finality),
    },
    Method {
        name: "explaintransaction",
        about: "Returns a transaction's progress towards finality, with the causes of any delay \
                and their remedies.",
        params: &[required("txid", "string", "the transaction")],
        result: "object: summary (a sentence), steps (received, voted, certified, final, \
                 committed; each with done, text, time_ms and after_ms, both null if this node \
                 did not see it), causes (none if it is final; each with reason, text, hint, txid \
                 (a related transaction, or null), validators (keys of the missing validators)), \
                 and the fields of gettransactionfinality without receipt. Reasons: votes, \
                 validators, syncing, conflict, parent, unknown-parent, fee, epoch, restarting; \
                 for a rejected transaction as in gettransactionfinality",
        errors: &[code::NOT_FOUND],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000"]"#,
        access: Access::Read,
        handler: Handler::Waiting(explain_transaction),
    },
];

/// Returns the API name of a status.
#[must_use]
pub const fn status_name(status: &Status) -> &'static str {
    match status {
        Status::Pending => "pending",
        Status::Contested(_) => "contested",
        Status::Prepared => "prepared",
        Status::Final(_) => "final",
        Status::Committed(_) => "committed",
        Status::Rejected(_) => "rejected",
    }
}

/// Returns the JSON fields of a status.
#[must_use]
pub fn status(status: &Status) -> Value {
    let mut fields = json!({
        "status": status_name(status),
        "final": matches!(status, Status::Final(_) | Status::Committed(_)),
    });
    let more = match status {
        Status::Pending | Status::Prepared => json!({}),
        Status::Contested(other) => json!({
            "conflict": other,
            "hint": "another transaction spends the same money; at most one of them becomes final",
        }),
        Status::Final(path) => json!({"path": path_name(*path), "path_reason": path_reason(*path)}),
        Status::Committed(height) => json!({"height": height}),
        Status::Rejected(reason) => rejection::fields(reason),
    };
    shape::extend(&mut fields, more);
    fields
}

/// Returns a transaction's status with its times.
#[must_use]
pub fn outcome(txid: &Txid, outcome: &Outcome) -> Value {
    let mut fields = status(&outcome.status);
    let micros = outcome.admitted_at.zip(outcome.final_at).map(|(admitted, at)| at.micros_since(admitted));
    shape::extend(
        &mut fields,
        json!({
            "txid": txid,
            "path": outcome.path.map(path_name),
            "path_reason": outcome.path.and_then(path_reason),
            "admitted_ms": outcome.admitted_at.map(|at| at.millis()),
            "final_ms": outcome.final_at.map(|at| at.millis()),
            "finality_ms": micros.map(|micros| micros / 1_000),
        }),
    );
    fields
}

/// Advice for a payment that [`is_restarting`].
pub(super) const RESTARTING_HINT: &str = "wait, and do not pay again: it may have been final before the restart";

/// Returns whether a restart may have hidden a payment's finality. The votes of others are not
/// always durable (D-12), and must arrive again.
pub(super) fn is_restarting(context: &Context, txid: &Txid, status: &Status) -> bool {
    !is_terminal(status) && context.view.restored.contains(txid)
}

/// Like [`outcome`], with the fate of a rejected ancestor, and the reason `restarting` or `fee`
/// where one applies.
pub(super) fn current(context: &Context, txid: &Txid, found: &Outcome) -> Value {
    let mut fields = outcome(txid, found);
    rejection::trace_ancestor(&context.view, &mut fields);
    if is_restarting(context, txid, &found.status) {
        shape::extend(&mut fields, json!({"reason": "restarting", "hint": RESTARTING_HINT}));
    } else if found.status == Status::Pending
        && let Some(shortfall) = Shortfall::in_pool(&context.view, txid)
    {
        shape::extend(
            &mut fields,
            json!({"reason": "fee", "reason_text": shortfall.to_string(), "hint": WAITING_HINT}),
        );
    }
    fields
}

/// Returns the API name of a finality path.
#[must_use]
pub const fn path_name(path: Path) -> &'static str {
    match path {
        Path::Votes => "votes",
        Path::Block(_) => "block",
    }
}

/// Returns the API name of a fallback reason.
#[must_use]
pub const fn fallback_name(fallback: Fallback) -> &'static str {
    match fallback {
        Fallback::Certified => "certified",
        Fallback::Contested => "contested",
        Fallback::Silent => "silent",
        Fallback::Unseen => "unseen",
    }
}

/// Returns the fallback reason, if a block finalized the transaction.
const fn path_reason(path: Path) -> Option<Fallback> {
    match path {
        Path::Votes => None,
        Path::Block(fallback) => Some(fallback),
    }
}

/// Returns the error for an unknown transaction.
pub fn unknown() -> RpcError {
    let hint = "it may never have been sent, was rejected and forgotten, or is in a block that this node does not have";
    RpcError::not_found("transaction", hint)
}

/// Returns a transaction's status, from memory if possible.
pub async fn look_up(context: &Arc<Context>, txid: Txid) -> Result<Option<Outcome>, RpcError> {
    match context.recent_outcome(&txid) {
        Some(outcome) => Ok(Some(outcome)),
        None => context.blocking(move |context| Ok(context.view.outcome(&txid))).await,
    }
}

fn transaction_finality(context: Arc<Context>, args: Args) -> BoxFuture<'static, Answer> {
    async move {
        let txid: Txid = args.required("txid")?;
        let found = look_up(&context, txid).await?.ok_or_else(unknown)?;
        with_receipt(&context, &args, current(&context, &txid, &found)).await
    }
    .boxed()
}

/// Adds the receipt to an answer, if the caller wants it.
async fn with_receipt(context: &Arc<Context>, args: &Args, mut fields: Value) -> Answer {
    if args.optional("receipt")?.unwrap_or(false) {
        add_receipt(context, &mut fields).await?;
    }
    Ok(fields)
}

/// Adds a payment's receipt to its status fields.
///
/// # Errors
/// Storage failed.
pub async fn add_receipt(context: &Arc<Context>, fields: &mut Value) -> Result<(), RpcError> {
    let txid = fields["txid"].as_str().and_then(|txid| txid.parse().ok());
    let found = match txid.filter(|_| fields["final"] == true) {
        Some(txid) => receipt(context, txid, true, None).await?,
        None => None,
    };
    shape::extend(fields, json!({"receipt": found.map(|found| found.receipt.text())}));
    Ok(())
}

fn wait_transaction_finality(context: Arc<Context>, args: Args) -> BoxFuture<'static, Answer> {
    async move {
        let txid: Txid = args.required("txid")?;
        let timeout_ms = args.optional("timeout_ms")?.unwrap_or(WAIT_MS_DEFAULT);
        if timeout_ms > WAIT_MS_MAX {
            return Err(RpcError::out_of_range("timeout_ms", &format!("up to {WAIT_MS_MAX} milliseconds")));
        }
        let fields = wait(&context, txid, Duration::from_millis(timeout_ms)).await?;
        with_receipt(&context, &args, fields).await
    }
    .boxed()
}

async fn wait(context: &Arc<Context>, txid: Txid, timeout: Duration) -> Answer {
    // Register before the lookup, so that no event is missed in between.
    let mut place = context.waiters.join(txid).ok_or_else(too_many)?;
    if let Some(found) = look_up(context, txid).await?.filter(|found| is_terminal(&found.status)) {
        return Ok(current(context, &txid, &found));
    }
    tokio::select! {
        () = context.stop.cancelled() => Err(RpcError::stopping()),
        told = &mut place.outcome => match told {
            Ok(found) => Ok(current(context, &txid, &found)),
            Err(_) => Err(RpcError::stopping()),
        },
        () = tokio::time::sleep(timeout) => match look_up(context, txid).await? {
            Some(found) if is_terminal(&found.status) => Ok(current(context, &txid, &found)),
            Some(found) => Err(timed_out(&found.status)),
            None => Err(unknown()),
        },
    }
}

fn too_many() -> RpcError {
    RpcError::new(code::MISC, "too many clients wait for finality", "busy", "try again, or poll gettransactionfinality")
}

fn timed_out(at: &Status) -> RpcError {
    let name = status_name(at);
    let error = RpcError::new(
        code::MISC,
        format!("not final yet: the transaction is {name}"),
        "timeout",
        "it may still become final: wait again",
    );
    error.with("status", name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::engine::{RejectReason, Time};
    use timecoin_protocol::validator::Height;

    const TXID: Txid = Txid([1; 32]);

    #[test]
    fn a_final_transaction_says_how_and_how_fast_it_became_so() {
        let found = Outcome {
            admitted_at: Some(Time(1_000_000)),
            final_at: Some(Time(1_250_900)),
            ..Outcome::new(Status::Final(Path::Votes))
        };
        assert_eq!(
            outcome(&TXID, &found),
            json!({
                "txid": TXID, "status": "final", "final": true, "path": "votes", "path_reason": null,
                "admitted_ms": 1_000, "final_ms": 1_250, "finality_ms": 250,
            })
        );
    }

    #[test]
    fn a_committed_transaction_is_final_and_has_a_height() {
        let found =
            Outcome { path: Some(Path::Block(Fallback::Contested)), ..Outcome::new(Status::Committed(Height(9))) };
        let shape = outcome(&TXID, &found);
        assert_eq!(
            (&shape["status"], &shape["final"], &shape["height"]),
            (&json!("committed"), &json!(true), &json!(9))
        );
        assert_eq!(shape["finality_ms"], Value::Null);
        assert_eq!((&shape["path"], &shape["path_reason"]), (&json!("block"), &json!("contested")));
    }

    #[test]
    fn every_rejection_has_a_reason_a_text_and_a_hint() {
        let other = Txid([2; 32]);
        for (reason, slug) in [
            (RejectReason::Conflict(other), "conflict"),
            (RejectReason::Ancestor(other), "ancestor"),
            (RejectReason::Evicted, "evicted"),
            (RejectReason::Expired, "expired"),
        ] {
            let shape = status(&Status::Rejected(reason));
            assert_eq!(
                (&shape["status"], &shape["final"], &shape["reason"]),
                (&json!("rejected"), &json!(false), &json!(slug))
            );
            assert!(shape["reason_text"].is_string() && shape["hint"].is_string());
        }
        let conflict = status(&Status::Rejected(RejectReason::Conflict(other)));
        assert_eq!(conflict["conflict"], json!(other));
    }

    #[test]
    fn a_contested_transaction_names_its_rival() {
        assert_eq!(status(&Status::Contested(TXID))["conflict"], json!(TXID));
    }
}
