//! The signing state of this node's validator key in words, for logs, health checks, RPC and the
//! command line (`SPEC.md` D-15, D-18).

use std::time::{Duration, UNIX_EPOCH};
use timecoin_protocol::engine::{Cause, Signing, Suspension};

/// Returns the name of the state as RPC and metrics use it.
#[must_use]
pub const fn word(signing: &Signing) -> &'static str {
    match signing {
        Signing::NoKey => "no_key",
        Signing::Enabled => "enabled",
        Signing::Recovering { .. } => "recovering",
        Signing::Disabled(_) => "disabled",
    }
}

/// Returns why signing is not enabled and when it will be; `None` if it is, or if there is no
/// validator key.
#[must_use]
pub fn reason(signing: &Signing) -> Option<String> {
    match signing {
        Signing::NoKey | Signing::Enabled => None,
        Signing::Recovering { heard, total } => Some(format!(
            "waiting for other validators to report what this key has signed: {} % of the voting weight has answered, more \
             than two thirds are needed",
            u128::from(heard.0) * 100 / u128::from(total.0.max(1))
        )),
        Signing::Disabled(suspension) => Some(format!("{}; {}", why(suspension.cause), until(suspension))),
    }
}

/// Returns what the operator has to do while signing is not enabled.
#[must_use]
pub const fn remedy(signing: &Signing) -> &'static str {
    match signing {
        Signing::Disabled(Suspension { cause: Cause::OwnSignature, .. }) => {
            "Stop every other node that has this key; if there is none, nothing needs to be done."
        }
        _ => "Nothing needs to be done.",
    }
}

/// Returns why signing was disabled.
#[must_use]
pub const fn why(cause: Cause) -> &'static str {
    match cause {
        Cause::Missing => "there was no vote history for this key, which may have voted elsewhere",
        Cause::OlderThanBlocks => "the vote history is older than the blocks: the key may have voted since",
        Cause::NewerThanBlocks => "the blocks are older than the vote history and are fetched again",
        Cause::OwnSignature => {
            "another validator holds a signature of this key that is not in its vote history: the history is old, or \
             the key is in use on another node, which must be stopped"
        }
    }
}

/// Returns when signing resumes.
#[must_use]
pub fn until(suspension: &Suspension) -> String {
    let epoch = suspension.after_epoch.next();
    match UNIX_EPOCH.checked_add(Duration::from_millis(suspension.after_ms)) {
        Some(moment) if suspension.after_ms > 0 => format!(
            "signing resumes with the first epoch from {epoch} on that begins after {}",
            httpdate::fmt_http_date(moment)
        ),
        _ => format!("signing resumes when epoch {epoch} begins"),
    }
}
