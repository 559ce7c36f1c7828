//! The kinds of a node's refusals.

use super::{Cause, Rejection, RpcFailure};
use serde_json::Value;
use std::time::Duration;

/// JSON-RPC's error code for an unknown method.
const METHOD_NOT_FOUND: i32 = -32_601;
/// Error code of a call beyond the rate of a public client.
const RATE_LIMITED: i32 = -32_005;

/// The reason of a refusal, as far as a wallet acts on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The node does not offer the method.
    UnknownMethod,
    /// A parameter is malformed. A node refuses parameters that are too new for it so.
    BadParameter,
    /// The client has exceeded its rate at a public endpoint.
    RateLimited {
        retry_after: Duration,
    },
    /// The node does not know the transaction or the height, perhaps because it lags.
    NotFound,
    /// The node has pruned the block, or never had it.
    MissingBlock,
    /// No reader would accept a receipt of this length.
    TooLong,
    /// The node has too many payments in progress (P-8).
    Busy {
        retry_after: Duration,
    },
    /// The node cannot take the payment for another reason that time alone cures.
    Temporary,
    /// A coin of the payment is unknown, or spent in a block.
    MissingInput,
    /// A final transaction that is in no block yet has spent a coin of the payment.
    SpentByFinal,
    /// An id coin of the payment is spent (L-14).
    IdUsed,
    /// The payment did not become final within the wait. A node whose disk hangs has not even admitted it by then.
    Timeout {
        is_admitted: bool,
    },
    Other,
}

impl Refusal {
    /// Reads the `data` of an error, or the status of a rejected transaction.
    pub(super) fn of(data: &Value) -> Self {
        match data.get("reason").and_then(Value::as_str).unwrap_or_default() {
            "bad-parameter" => Self::BadParameter,
            "unknown-receipt" | "unknown-transaction" | "out-of-range" => Self::NotFound,
            "unknown-block" => Self::MissingBlock,
            "too-long" => Self::TooLong,
            "busy" => Self::Busy { retry_after: retry_after(data) },
            "pool-full" | "syncing" | "stopping" | "restarting" | "chain-too-long" | "too-many-conflicts"
            | "committed" => Self::Temporary,
            "missing-input" => Self::MissingInput,
            "spent-by-final" => Self::SpentByFinal,
            "id-used" => Self::IdUsed,
            "timeout" => Self::Timeout { is_admitted: data.get("status").is_none_or(|status| status != "unknown") },
            _ => Self::Other,
        }
    }
}

fn retry_after(data: &Value) -> Duration {
    Duration::from_secs(data.get("retry_after").and_then(Value::as_u64).unwrap_or_default())
}

impl Rejection {
    pub(crate) fn refusal(&self) -> Refusal {
        match self.code {
            METHOD_NOT_FOUND => Refusal::UnknownMethod,
            RATE_LIMITED => Refusal::RateLimited { retry_after: retry_after(&self.data) },
            _ => Refusal::of(&self.data),
        }
    }
}

impl RpcFailure {
    /// Returns whether a method may be too new for the node, or for a gateway that lets only known methods pass. Such a
    /// gateway may answer with any error.
    pub(super) fn may_lack_method(&self) -> bool {
        match self {
            Self::Refused(rejection) => !matches!(rejection.refusal(), Refusal::RateLimited { .. }),
            Self::Access { .. } | Self::Forbidden { .. } => true,
            Self::Unusable { cause: Cause::Status(status), .. } => *status != 429,
            _ => false,
        }
    }

    /// Returns whether a node has refused the call for this reason.
    pub(crate) fn is(&self, refusal: Refusal) -> bool {
        matches!(self, Self::Refused(rejection) if rejection.refusal() == refusal)
    }
}
