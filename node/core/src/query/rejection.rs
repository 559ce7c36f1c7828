//! Describes a rejected payment, and whether it can still become final.
//!
//! Only a conflict with a final payment is for good. Any other rejection concerns this node's pool
//! alone: other nodes may hold the payment, and anyone may send it again.

use super::error::{LOST_HINT, reject_reason};
use crate::view::View;
use timecoin_api::{self as api, StatusName};
use timecoin_protocol::engine::{RejectReason, Status};
use timecoin_protocol::hash::Txid;

/// Advice for a payment that was only dropped here.
const DROPPED_HINT: &str = "it can still become final, so do not pay with other coins: send it again later, or replace \
                            it with a payment that spends the same coins and pays a higher fee";
/// Advice for a payment whose ancestor conflicts with a final payment.
const LOST_ANCESTOR_HINT: &str =
    "a transaction that it builds on lost a conflict; build a transaction with other inputs, but keep any id coin";

/// Returns whether a payment or its ancestor is known to conflict with a final payment.
pub(super) fn is_never_final(view: &View, reason: &RejectReason) -> bool {
    match reason {
        RejectReason::Conflict(_) => true,
        RejectReason::Ancestor(ancestor) => has_lost(view, ancestor),
        RejectReason::Evicted | RejectReason::Expired | RejectReason::Invalid(_) => false,
    }
}

fn has_lost(view: &View, txid: &Txid) -> bool {
    view.payments()
        .left_with(txid)
        .is_some_and(|outcome| matches!(outcome.status, Status::Rejected(RejectReason::Conflict(_))))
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
        RejectReason::Conflict(_) => LOST_HINT,
        RejectReason::Ancestor(_) if is_never_final => LOST_ANCESTOR_HINT,
        RejectReason::Expired => {
            "it can still become final, or be in a block that this node does not have, so do not pay with other coins: \
             send its parent first, then send it again"
        }
        RejectReason::Ancestor(_) => {
            "it can still become final, so do not pay with other coins: send its parent first, then send it again"
        }
        RejectReason::Evicted | RejectReason::Invalid(_) => DROPPED_HINT,
    }
}

/// Returns the status of a rejected payment. [`trace_ancestor`] completes it.
pub(super) fn status(reason: &RejectReason) -> api::Status {
    let conflict = if let RejectReason::Conflict(other) = reason { Some(*other) } else { None };
    let ancestor = if let RejectReason::Ancestor(other) = reason { Some(*other) } else { None };
    api::Status {
        reason: Some(reject_reason(reason)),
        reason_text: Some(text(reason)),
        never_final: Some(conflict.is_some()),
        hint: Some(hint(reason, conflict.is_some()).to_owned()),
        conflict: Some(conflict),
        ancestor: Some(ancestor),
        ..api::Status::new(StatusName::Rejected)
    }
}

/// Sets `never_final` in a status if its rejected ancestor has lost a conflict.
pub(crate) fn trace_ancestor(view: &View, status: &mut api::Status) {
    if status.ancestor.flatten().is_some_and(|ancestor| has_lost(view, &ancestor)) {
        status.never_final = Some(true);
        status.hint = Some(LOST_ANCESTOR_HINT.to_owned());
    }
}
