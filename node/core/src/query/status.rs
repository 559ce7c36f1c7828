//! A transaction's status in the terms of the API.

use super::reader::Reader;
use super::rejection;
use super::vote_fee::{Shortfall, WAITING_HINT};
use crate::status::liveness::Liveness;
use crate::view::Outcome;
use timecoin_api::{self as api, Finality, StatusName, Times};
use timecoin_protocol::engine::{Fallback, Path, Status, Time};
use timecoin_protocol::hash::Txid;

/// Advice for a payment that [`is_restarting`].
pub(super) const RESTARTING_HINT: &str = "wait, and do not pay again: it may have been final before the restart";
/// Advice for a payment that needs a block while none is coming.
pub(super) const STALLED_HINT: &str =
    "it needs a new block, and this node sees none; `timed healthcheck` on the node names the cause";

/// Returns a hint that advises waiting for a block, unless none is coming.
pub(super) const fn unless_stalled(is_stalled: bool, hint: &'static str) -> &'static str {
    if is_stalled { STALLED_HINT } else { hint }
}

/// Returns the API name of a status.
pub(crate) const fn status_name(status: &Status) -> StatusName {
    match status {
        Status::Pending => StatusName::Pending,
        Status::Contested(_) => StatusName::Contested,
        Status::Prepared => StatusName::Prepared,
        Status::Final(_) => StatusName::Final,
        Status::Committed(_) => StatusName::Committed,
        Status::Rejected(_) => StatusName::Rejected,
    }
}

/// Returns whether a status ends a wait for finality.
pub const fn is_terminal(status: &Status) -> bool {
    matches!(status, Status::Final(_) | Status::Committed(_) | Status::Rejected(_))
}

/// Returns a status with its details.
pub(crate) fn status_of(status: &Status) -> api::Status {
    let plain = api::Status::new(status_name(status));
    match status {
        Status::Pending | Status::Prepared => plain,
        Status::Contested(other) => {
            let hint = "another transaction spends the same money; at most one of them becomes final";
            api::Status { conflict: Some(Some(*other)), hint: Some(hint.to_owned()), ..plain }
        }
        Status::Final(path) => with_path(plain, Some(*path)),
        Status::Committed(height) => api::Status { height: Some(*height), ..plain },
        Status::Rejected(reason) => rejection::status(reason),
    }
}

fn with_path(status: api::Status, path: Option<Path>) -> api::Status {
    let fallback = if let Some(Path::Block(fallback)) = path { Some(fallback) } else { None };
    api::Status {
        path: Some(path.map(|path| path_name(path).to_owned())),
        path_reason: Some(fallback.map(|fallback| fallback_name(fallback).to_owned())),
        ..status
    }
}

/// Returns a transaction's status with its times.
pub(crate) fn finality_of(txid: Txid, outcome: &Outcome) -> Finality {
    let micros = outcome.admitted_at.zip(outcome.final_at).map(|(admitted, at)| at.micros_since(admitted));
    let times = Times {
        admitted_ms: outcome.admitted_at.map(Time::millis),
        final_ms: outcome.final_at.map(Time::millis),
        finality_ms: micros.map(|micros| micros / 1_000),
    };
    Finality { txid, status: with_path(status_of(&outcome.status), outcome.path), times }
}

/// Returns whether a restart may have hidden a payment's finality. The votes of others are not
/// always durable (D-12), and must arrive again.
pub(super) fn is_restarting(reader: &Reader, txid: &Txid, status: &Status) -> bool {
    !is_terminal(status) && reader.view.restored.contains(txid)
}

/// Like [`finality_of`], with the fate of a rejected ancestor, and the reason `restarting` or `fee`
/// where one applies.
pub(crate) fn current_finality(reader: &Reader, txid: Txid, outcome: &Outcome) -> Finality {
    let mut finality = finality_of(txid, outcome);
    let status = &mut finality.status;
    rejection::trace_ancestor(&reader.view, status);
    if is_restarting(reader, &txid, &outcome.status) {
        status.reason = Some("restarting".to_owned());
        status.hint = Some(RESTARTING_HINT.to_owned());
    } else if outcome.status == Status::Pending
        && let Some(shortfall) = Shortfall::in_pool(&reader.view, &txid)
    {
        status.reason = Some("fee".to_owned());
        status.reason_text = Some(shortfall.to_string());
        let is_stalled = Liveness::of(&reader.view) == Liveness::Stalled;
        status.hint = Some(unless_stalled(is_stalled, WAITING_HINT).to_owned());
    }
    finality
}

/// Returns the API name of a finality path.
#[must_use]
pub(crate) const fn path_name(path: Path) -> &'static str {
    match path {
        Path::Votes => "votes",
        Path::Block(_) => "block",
    }
}

/// Returns the API name of a fallback reason.
#[must_use]
pub(crate) const fn fallback_name(fallback: Fallback) -> &'static str {
    match fallback {
        Fallback::Certified => "certified",
        Fallback::Contested => "contested",
        Fallback::Silent => "silent",
        Fallback::Unseen => "unseen",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};
    use timecoin_protocol::engine::RejectReason;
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
            json!(finality_of(TXID, &found)),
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
        let shape = json!(finality_of(TXID, &found));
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
            let shape = json!(status_of(&Status::Rejected(reason)));
            assert_eq!(
                (&shape["status"], &shape["final"], &shape["reason"]),
                (&json!("rejected"), &json!(false), &json!(slug))
            );
            assert!(shape["reason_text"].is_string() && shape["hint"].is_string());
        }
        let conflict = json!(status_of(&Status::Rejected(RejectReason::Conflict(other))));
        assert_eq!(conflict["conflict"], json!(other));
    }

    #[test]
    fn a_contested_transaction_names_the_conflicting_one() {
        assert_eq!(json!(status_of(&Status::Contested(TXID)))["conflict"], json!(TXID));
    }
}
