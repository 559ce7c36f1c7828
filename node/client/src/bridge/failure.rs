//! Errors as JavaScript gets them: a stable code, and a message with advice in the package's terms.

use super::values::{object, text};
use crate::keys::{BuildError, SelectionError};
use crate::{Cause, Error, Remedy, RpcFailure};
use serde_json::Value;
use timecoin_protocol::hash::Txid;

pub(super) struct Failure {
    code: &'static str,
    /// A finer word, for the few errors that callers handle unlike others of their code.
    reason: Option<&'static str>,
    message: String,
    /// The payment that the error is about.
    txid: Option<Txid>,
}

impl Failure {
    pub(super) fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self { code, reason: None, message: message.into(), txid: None }
    }

    pub(super) fn about(self, txid: Txid) -> Self {
        Self { txid: Some(txid), ..self }
    }

    /// Takes the code of the error that has ended a retry, if that code leaves the outcome open too.
    pub(super) fn caused_by(self, cause: Option<&Error>) -> Self {
        match cause.map(classify) {
            Some((code @ ("unreachable" | "busy" | "behind" | "storage"), _)) => {
                Self { code, reason: cause.and_then(reason), ..self }
            }
            _ => self,
        }
    }

    pub(super) fn to_json(&self) -> Value {
        object([
            ("code", self.code.into()),
            ("reason", self.reason.into()),
            ("message", text(&self.message)),
            ("txid", self.txid.map(text).into()),
        ])
    }
}

/// Returns the code of an error, and advice.
const fn classify(error: &Error) -> (&'static str, &'static str) {
    match error {
        Error::Build(BuildError::Coins(SelectionError::Insufficient { .. })) => ("insufficient-funds", ""),
        Error::Build(BuildError::FeeTooHigh { .. }) => ("fee-too-high", "; only `maxFee` raises it"),
        Error::Input(_) | Error::Build(_) | Error::Limit(_) => ("invalid-input", ""),
        Error::Usage { remedy, .. } => ("invalid-input", advice(*remedy)),
        Error::Io { .. } => ("storage", ""),
        Error::Receipt(_) => ("invalid-receipt", ""),
        Error::Rpc(RpcFailure::Access { .. }) => (
            "access-denied",
            "; name its cookie file in `cookie`, with USER@ in a remote `rpc`, or use its public endpoint",
        ),
        Error::Rpc(RpcFailure::Forbidden { .. }) => ("access-denied", ""),
        Error::Rpc(RpcFailure::Refused(_) | RpcFailure::Answer { .. } | RpcFailure::Outdated(_)) => ("refused", ""),
        Error::Rpc(_) => ("unreachable", ""),
        Error::Unproven { .. } => ("unproven", "; add another node to `rpc`"),
        Error::OtherNetwork { .. } => {
            ("other-network", ". Check `rpc`; to change the network on purpose, connect with its `genesis`")
        }
        Error::TrustExpired => ("trust-expired", "; connect with a recent block in `checkpoints`"),
        Error::AlreadyPaid(_) => ("already-paid", ""),
        Error::Busy => ("busy", ""),
        Error::NotFinal { .. } => ("not-final", ". Repeat the call; only one try can succeed"),
        Error::Rejected { .. } => ("rejected", "; nothing was paid, and the call can be repeated"),
        Error::MissingBlocks { .. } => ("missing-blocks", "; add an archive node to `rpc`"),
        Error::Incomplete { .. } => ("missing-blocks", "; add an archive node to `rpc`, or begin later, with `since`"),
        Error::UnknownAddresses => {
            ("missing-blocks", "; add an archive node to `rpc`, or give their number in `after`")
        }
        Error::Behind { .. } => ("behind", "; try again later, or check this machine's clock"),
        Error::IdInUse(_) => ("id-in-use", ""),
        Error::Unfinished { .. } => ("unfinished", ". Repeat its call, or cancel() it"),
        Error::PartlyPaid { .. } => ("partly-paid", ". With `rest`, the call pays the remainder"),
        Error::PaidByCopy(_) => (
            "paid-by-copy",
            ". If it was for this id, repeat the call with its txid in `paidBy`, and otherwise with `again`",
        ),
        Error::Unaccounted(_) => {
            ("missing-blocks", ". Add an archive node to `rpc`, or `again` if these records have all paid ids")
        }
        Error::Cancelled(_) => ("id-cancelled", ""),
        Error::IdUsed { .. } => ("id-used", "; do not pay it under another id, and add an archive node to `rpc`"),
    }
}

const fn advice(remedy: Remedy) -> &'static str {
    match remedy {
        Remedy::PayRequest => "; pay it with payRequest()",
        Remedy::GiveAmount | Remedy::GiveRefundAmount => "; give `amount`",
        Remedy::DeleteRecord => "; look for it in history(), then delete the file",
        Remedy::GiveFirstBlock => "; start again with the height of the first block to report, such as `from: 1`",
        Remedy::RenameProgress => "; give another `name`",
        Remedy::RestartProgress => "; check `rpc` and `genesis`, or give another `name` and `from: 1`",
        Remedy::SkipBlocksBelow(_) => "; add an archive node to `rpc`, or give that height in `from`",
        _ => "",
    }
}

const fn reason(error: &Error) -> Option<&'static str> {
    match error {
        Error::Build(BuildError::Coins(SelectionError::TooManyPieces { .. })) => Some("too-many-coins"),
        Error::Rpc(RpcFailure::Unusable { cause: Cause::NetworkReplaced, .. }) => Some("network-replaced"),
        _ => None,
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let (code, advice) = classify(&error);
        let message = format!("{error}{advice}");
        let txid = match error {
            Error::AlreadyPaid(txid)
            | Error::PaidByCopy(txid)
            | Error::Cancelled(txid)
            | Error::NotFinal { txid, .. }
            | Error::Rejected { txid, .. }
            | Error::Unfinished { txid, .. }
            | Error::PartlyPaid { txid, .. } => Some(txid),
            _ => None,
        };
        Self { code, reason: reason(&error), message, txid }
    }
}
