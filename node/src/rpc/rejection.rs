//! Describes a rejected payment, and whether it can still become final.
//!
//! Only a conflict with a final payment is for good. Any other rejection concerns this node's pool
//! alone: other nodes may hold the payment, and anyone may send it again.

use super::error::reject_reason;
use super::shape;
use crate::view::View;
use serde_json::{Value, json};
use timecoin_protocol::engine::{RejectReason, Status};
use timecoin_protocol::hash::Txid;

/// Advice for a payment that was only dropped here.
const DROPPED_HINT: &str = "it can still become final, so do not pay with other coins: send it again later, or replace \
                            it with a payment that spends the same coins and pays a higher fee";
/// Advice for a payment whose ancestor conflicts with a final payment.
const LOST_ANCESTOR_HINT: &str = "a transaction that it builds on lost a conflict; build a new one with other inputs";

/// Returns whether a payment or its ancestor is known to conflict with a final payment.
pub(super) fn is_never_final(view: &View, reason: &RejectReason) -> bool {
    match reason {
        RejectReason::Conflict(_) => true,
        RejectReason::Ancestor(ancestor) => has_lost(view, ancestor),
        RejectReason::Evicted | RejectReason::Expired | RejectReason::Invalid(_) => false,
    }
}

fn has_lost(view: &View, txid: &Txid) -> bool {
    view.outcomes.get(txid).is_some_and(|outcome| matches!(outcome.status, Status::Rejected(RejectReason::Conflict(_))))
}

/// Returns why a transaction was rejected.
pub(super) fn text(reason: &RejectReason) -> String {
    match reason {
        RejectReason::Conflict(other) => format!("its money was spent by {other}"),
        RejectReason::Ancestor(other) => format!("its ancestor {other} was rejected"),
        RejectReason::Evicted => "pushed out of a full pool".to_owned(),
        RejectReason::Expired => "waited too long for an unknown input".to_owned(),
        RejectReason::Invalid(error) => error.to_string(),
    }
}

/// Returns advice for a wallet about a rejection.
pub(super) const fn hint(reason: &RejectReason, is_never_final: bool) -> &'static str {
    match reason {
        RejectReason::Conflict(_) => "another transaction spent the same money; build a new one with other inputs",
        RejectReason::Ancestor(_) if is_never_final => LOST_ANCESTOR_HINT,
        RejectReason::Ancestor(_) | RejectReason::Expired => {
            "it can still become final, so do not pay with other coins: send its parent first, then send it again"
        }
        RejectReason::Evicted | RejectReason::Invalid(_) => DROPPED_HINT,
    }
}

/// Returns the JSON fields of a rejection. [`trace_ancestor`] completes them.
pub(super) fn fields(reason: &RejectReason) -> Value {
    let conflict = if let RejectReason::Conflict(other) = reason { Some(other) } else { None };
    json!({
        "reason": reject_reason(reason),
        "reason_text": text(reason),
        "never_final": conflict.is_some(),
        "hint": hint(reason, conflict.is_some()),
        "conflict": conflict,
        "ancestor": if let RejectReason::Ancestor(other) = reason { Some(other) } else { None },
    })
}

/// Sets `never_final` in the fields of a status if its rejected ancestor has lost a conflict.
pub(super) fn trace_ancestor(view: &View, status: &mut Value) {
    let ancestor = status.get("ancestor").and_then(Value::as_str).and_then(|txid| txid.parse().ok());
    if ancestor.is_some_and(|ancestor| has_lost(view, &ancestor)) {
        shape::extend(status, json!({"never_final": true, "hint": LOST_ANCESTOR_HINT}));
    }
}
