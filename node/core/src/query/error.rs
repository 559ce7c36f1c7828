//! Errors of queries and RPC calls. They use Bitcoin's codes, with a machine-readable reason and a hint in `data`.

use crate::store::{ChainReader, StoreError};
use crate::view::SubmitError;
use jsonrpsee::types::ErrorObjectOwned;
use serde_json::{Map, Value, json};
use timecoin_protocol::address::AddressError;
use timecoin_protocol::codec::DecodeError;
use timecoin_protocol::engine::{Refusal, RejectReason};
use timecoin_protocol::ledger::TransactionError;

/// The advice for a payment that conflicts with a final one. The winner may be another try, which only the id stops.
pub(super) const LOST_HINT: &str =
    "a final transaction spent one of its inputs; build a transaction with other inputs, but keep any id coin";
/// The advice for a payment whose id coin is spent. Other inputs would pay a second time.
const ID_USED_HINT: &str = "do not pay again without this id: `getids` names the transaction that has used it";

/// Error codes, with Bitcoin's meanings where Bitcoin has them.
pub mod code {
    /// Anything that has no code of its own.
    pub(crate) const MISC: i32 = -1;
    /// An address is invalid, or the requested item does not exist.
    pub(crate) const NOT_FOUND: i32 = -5;
    /// A parameter of the right type is out of range or makes no sense.
    pub(crate) const INVALID_PARAMETER: i32 = -8;
    /// Bytes cannot be decoded.
    pub(crate) const DESERIALIZATION: i32 = -22;
    /// A transaction spends an unknown output.
    pub const VERIFY: i32 = -25;
    /// A transaction is refused by the rules or by the pool.
    pub(crate) const VERIFY_REJECTED: i32 = -26;
    /// A transaction is in a block already.
    pub(crate) const ALREADY_IN_CHAIN: i32 = -27;
    /// The node is starting, catching up, or stopping.
    pub(crate) const IN_WARMUP: i32 = -28;
    /// JSON-RPC: parameters of the wrong type, missing, or unknown.
    pub(crate) const INVALID_PARAMS: i32 = -32602;
    /// JSON-RPC: the node failed.
    pub(crate) const INTERNAL: i32 = -32603;
    /// JSON-RPC: no such method, or not allowed here.
    pub(crate) const METHOD_NOT_FOUND: i32 = -32601;
    pub(crate) const INVALID_REQUEST: i32 = -32600;
    pub(crate) const PARSE: i32 = -32700;
    pub(crate) const RATE_LIMITED: i32 = -32005;
    pub(crate) const TOO_MANY_SUBSCRIPTIONS: i32 = -32006;
    pub(crate) const REQUEST_TOO_LARGE: i32 = -32007;
    pub(crate) const RESPONSE_TOO_LARGE: i32 = -32008;
    pub(crate) const BATCH_TOO_LONG: i32 = -32010;
    pub(crate) const BATCH_RESPONSE_TOO_LARGE: i32 = -32011;

    /// Returns a short description of a code.
    pub(crate) const fn meaning(code: i32) -> &'static str {
        match code {
            MISC => "the call cannot be completed now",
            NOT_FOUND => "an address is invalid, or the requested item does not exist",
            INVALID_PARAMETER => "a parameter is out of range",
            DESERIALIZATION => "bytes cannot be decoded",
            VERIFY => "a transaction spends an unknown output",
            VERIFY_REJECTED => "a transaction is refused by the rules or by the pool",
            ALREADY_IN_CHAIN => "a transaction is in a block already",
            IN_WARMUP => "the node is starting, catching up or stopping",
            METHOD_NOT_FOUND => "no such method, or it is not allowed",
            INVALID_PARAMS => "a parameter is missing, unknown or of the wrong type",
            _ => "the node failed",
        }
    }
}

/// An error returned to an RPC client.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{message}")]
pub struct RpcError {
    /// One of [`code`].
    pub code: i32,
    /// Human-readable message.
    pub message: String,
    /// `reason` (a machine-readable slug), `hint` (advice), and reason-specific fields.
    pub data: Map<String, Value>,
}

impl RpcError {
    /// Creates an error with a reason slug and a hint.
    #[must_use]
    pub fn new(code: i32, message: impl Into<String>, reason: impl Into<String>, hint: &str) -> Self {
        let mut data = Map::new();
        data.insert("reason".to_owned(), Value::String(reason.into()));
        data.insert("hint".to_owned(), json!(hint));
        Self { code, message: message.into(), data }
    }

    /// Adds a field to `data`.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.data.insert(name.to_owned(), value.into());
        self
    }

    /// Returns the reason slug.
    pub(crate) fn reason(&self) -> &str {
        self.data.get("reason").and_then(Value::as_str).unwrap_or_default()
    }

    /// Adds the blocks that the node has to an error about an item that may be in another one (D-28).
    pub(crate) fn naming_blocks(mut self, chain: &ChainReader) -> Self {
        if !matches!(self.reason(), "unknown-block" | "unknown-transaction" | "unknown-receipt" | "missing-input") {
            return self;
        }
        let gaps = chain.gaps();
        if self.code == code::NOT_FOUND && !gaps.is_empty() {
            self.message = format!("{}, which lacks {gaps}", self.message);
            self = self.with("gaps", json!(gaps));
        }
        self.with("known_from", chain.known_from().0)
    }

    /// Returns the error as it appears in a response.
    pub(crate) fn to_api(&self) -> timecoin_api::Error {
        timecoin_api::Error { code: self.code, message: self.message.clone(), data: self.data.clone() }
    }

    /// Creates the error for a transaction that this node does not know.
    pub(crate) fn unknown_transaction() -> Self {
        let hint = "it may never have been sent, was rejected and forgotten, or is in a block that this node does not \
                    have; a node that is not current may also have missed it";
        Self::not_found("transaction", hint)
    }

    /// Creates the error for a block of the chain that this node does not store.
    pub(crate) fn block_not_stored() -> Self {
        let hint = "this node does not store that block (see `first_block` and `gaps` in getblockchaininfo); \
                    ask another node";
        Self::not_found("block", hint)
    }

    /// Creates the error for a request that the public endpoint does not serve.
    pub(crate) fn not_public(what: &str, hint: &str) -> Self {
        Self::new(code::METHOD_NOT_FOUND, format!("{what} is not offered on the public endpoint"), "not-public", hint)
    }

    /// Creates the error for exceeding a limit of the transport.
    pub(crate) fn over_limit(code: i32, limit: impl std::fmt::Display, what: &str) -> Self {
        Self::new(code, format!("the limit is {limit} {what}"), "over-limit", "ask for less at once")
    }

    /// Creates the error for an item that does not exist.
    #[must_use]
    pub(crate) fn not_found(what: &str, hint: &str) -> Self {
        let reason = format!("unknown-{what}");
        Self::new(code::NOT_FOUND, format!("no such {what} is known to this node"), reason, hint)
    }

    /// Creates the error for a well-typed parameter that is out of range.
    #[must_use]
    pub(crate) fn out_of_range(name: &str, expected: &str) -> Self {
        let message = format!("parameter `{name}` is out of range: expected {expected}");
        Self::new(code::INVALID_PARAMETER, message, "out-of-range", "see `help METHOD` (`time-cli rpc help METHOD`)")
            .with("parameter", name)
    }

    /// Creates the error for a missing or mistyped parameter.
    #[must_use]
    pub(crate) fn bad_parameter(name: &str, expected: &str, found: &str) -> Self {
        let message = format!("parameter `{name}`: expected {expected}, found {found}");
        Self::new(code::INVALID_PARAMS, message, "bad-parameter", "see `help METHOD` (`time-cli rpc help METHOD`)")
            .with("parameter", name)
    }

    /// Creates the error for a call interrupted by shutdown.
    #[must_use]
    pub fn stopping() -> Self {
        Self::new(code::IN_WARMUP, "the node is stopping", "stopping", "ask again once it has started")
    }

    /// Creates the error for an internal failure, whose details are in the log.
    #[must_use]
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(code::INTERNAL, message, "internal", "see the node's log")
    }

    /// Creates the error for a refused transaction. `synced` is whether the node is in sync.
    #[must_use]
    pub fn refused(error: &SubmitError, synced: bool) -> Self {
        let message = error.to_string();
        let plain = |code, hint| Self::new(code, message.clone(), submit_reason(error), hint);
        match error {
            SubmitError::Signature => plain(code::VERIFY_REJECTED, "sign it again, for this network and with the keys of its inputs; the bytes of a group's payment must be fetched \
                 with `entries`"),
            SubmitError::Busy => {
                plain(code::MISC, "the transaction was not checked; send the same one again in a moment").with("retry_after", 1)
            }
            SubmitError::Refused(refusal) => match refusal {
                Refusal::Invalid(TransactionError::WrongAmount { .. }) => plain(
                    code::VERIFY_REJECTED,
                    "nothing was paid; the wallet was given a wrong input amount: ask another \
                     node for the outputs",
                ),
                // Rules, fees and the release of bonds depend on the height.
                Refusal::Invalid(_) if !synced => plain(
                    code::VERIFY_REJECTED,
                    "this node is not current, and may judge by outdated rules; ask a current node before you change the \
                     transaction",
                ),
                Refusal::Invalid(TransactionError::GroupNotAllowed(_) | TransactionError::IdNotAllowed { .. }) => plain(
                    code::VERIFY_REJECTED,
                    "nothing was paid yet; if `getblockchaininfo` shows earlier `rules`, send it again once they have changed",
                ),
                Refusal::Invalid(_) => plain(code::VERIFY_REJECTED, "the transaction must be changed; it cannot become valid by waiting"),
                Refusal::MissingInput(outpoint) if !synced => Self::new(
                    code::IN_WARMUP,
                    format!("{message}; this node is still catching up"),
                    "syncing",
                    "wait until `getblockchaininfo` shows `initialblockdownload: false`, then send it again",
                )
                .with("outpoint", outpoint.to_string()),
                Refusal::MissingInput(outpoint) => plain(
                    code::VERIFY,
                    "if its parent was sent elsewhere a moment ago, try again; else the output does not exist or is spent, perhaps by this very transaction in a block \
                     that this node does not have",
                )
                .with("outpoint", outpoint.to_string()),
                Refusal::IdUsed(outpoint) => plain(code::VERIFY_REJECTED, ID_USED_HINT).with("outpoint", outpoint.to_string()),
                Refusal::SpentByFinal { outpoint, by } => {
                    plain(code::VERIFY_REJECTED, if outpoint.is_id() { ID_USED_HINT } else { LOST_HINT })
                        .with("outpoint", outpoint.to_string())
                        .with("conflict", by.to_string())
                }
                Refusal::TooManyConflicts(outpoint) => plain(
                    code::VERIFY_REJECTED,
                    "wait until one of the conflicting transactions wins; `getrawmempool true` shows them",
                )
                .with("outpoint", outpoint.to_string()),
                Refusal::ChainTooLong { max } => {
                    plain(code::VERIFY_REJECTED, "wait until its parents are final, then send it again").with("max", *max)
                }
                Refusal::PoolFull { needed_milli } => {
                    plain(code::VERIFY_REJECTED, "pay a higher fee, or send it again later")
                        .with("needed_milliunits_per_byte", *needed_milli)
                }
                Refusal::Known => plain(code::ALREADY_IN_CHAIN, "nothing to do: `gettransactionfinality` returns its status"),
                Refusal::Committed(height) => {
                    plain(code::ALREADY_IN_CHAIN, "nothing to do: it is in a block").with("height", height.0)
                }
            },
        }
    }
}

/// Returns the reason slug of a refusal.
#[must_use]
pub(crate) fn submit_reason(error: &SubmitError) -> String {
    let slug = match error {
        SubmitError::Refused(refusal) => match refusal {
            Refusal::Invalid(error) => return rule_slug(error),
            Refusal::MissingInput(_) => "missing-input",
            Refusal::SpentByFinal { outpoint, .. } if !outpoint.is_id() => "spent-by-final",
            Refusal::SpentByFinal { .. } | Refusal::IdUsed(_) => "id-used",
            Refusal::TooManyConflicts(_) => "too-many-conflicts",
            Refusal::ChainTooLong { .. } => "chain-too-long",
            Refusal::PoolFull { .. } => "pool-full",
            Refusal::Known => "known",
            Refusal::Committed(_) => "committed",
        },
        SubmitError::Signature => "bad-signature",
        SubmitError::Busy => "busy",
    };
    slug.to_owned()
}

/// Returns the reason slug of a rejection. For a broken rule, this is the rule's name.
#[must_use]
pub(crate) fn reject_reason(reason: &RejectReason) -> String {
    match reason {
        RejectReason::Invalid(error) => rule_slug(error),
        other => reject_kind(other).to_owned(),
    }
}

/// Returns the kind of a rejection as a metric label.
#[must_use]
pub(crate) const fn reject_kind(reason: &RejectReason) -> &'static str {
    match reason {
        RejectReason::Conflict(_) => "conflict",
        RejectReason::Ancestor(_) => "ancestor",
        RejectReason::Evicted => "evicted",
        RejectReason::Expired => "expired",
        RejectReason::Invalid(_) => "invalid",
    }
}

/// Returns the reason slug of an address error.
#[must_use]
pub(crate) const fn address_reason(error: &AddressError) -> &'static str {
    match error {
        AddressError::Checksum => "address-checksum",
        AddressError::Prefix => "address-prefix",
        AddressError::Network { .. } => "address-network",
        AddressError::Version => "address-version",
    }
}

/// Returns the name of a broken ledger rule, as a slug.
fn rule_slug(error: &TransactionError) -> String {
    error.code().replace('_', "-")
}

impl From<StoreError> for RpcError {
    fn from(error: StoreError) -> Self {
        Self::internal(format!("the database cannot be read: {error}")).with("reason", "storage")
    }
}

impl From<DecodeError> for RpcError {
    fn from(error: DecodeError) -> Self {
        let reason = match error {
            DecodeError::TooLong { .. } => "too-long",
            DecodeError::Malformed => "malformed",
            DecodeError::NotCanonical => "not-canonical",
        };
        Self::new(
            code::DESERIALIZATION,
            format!("not a transaction: {error}"),
            reason,
            "give the whole transaction in hexadecimal, as `createrawtransaction` or a wallet made it",
        )
    }
}

impl From<RpcError> for ErrorObjectOwned {
    fn from(error: RpcError) -> Self {
        Self::owned(error.code, error.message, Some(Value::Object(error.data)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::hash::Txid;
    use timecoin_protocol::transaction::OutPoint;
    use timecoin_protocol::validator::Height;

    fn outpoint() -> OutPoint {
        OutPoint { txid: Txid([7; 32]), index: 3 }
    }

    fn refused(refusal: Refusal) -> RpcError {
        RpcError::refused(&SubmitError::Refused(refusal), true)
    }

    #[test]
    fn every_refusal_has_its_reason_and_the_code_that_bitcoin_gives_it() {
        let spent = Refusal::SpentByFinal { outpoint: outpoint(), by: Txid([9; 32]) };
        for (refusal, code, reason) in [
            (Refusal::MissingInput(outpoint()), code::VERIFY, "missing-input"),
            (spent, code::VERIFY_REJECTED, "spent-by-final"),
            (Refusal::TooManyConflicts(outpoint()), code::VERIFY_REJECTED, "too-many-conflicts"),
            (Refusal::ChainTooLong { max: 25 }, code::VERIFY_REJECTED, "chain-too-long"),
            (Refusal::PoolFull { needed_milli: 1 }, code::VERIFY_REJECTED, "pool-full"),
            (Refusal::Known, code::ALREADY_IN_CHAIN, "known"),
            (Refusal::Committed(Height(4)), code::ALREADY_IN_CHAIN, "committed"),
        ] {
            let error = refused(refusal.clone());
            assert_eq!(error.code, code, "{refusal:?}");
            assert_eq!(error.message, refusal.to_string());
            assert_eq!(error.data["reason"], reason);
            assert!(error.data["hint"].as_str().is_some_and(|hint| hint.len() > 10));
        }
    }

    #[test]
    fn a_broken_rule_is_named_by_its_stable_name() {
        let error = refused(Refusal::Invalid(TransactionError::MemoTooLong(81)));
        assert_eq!((error.code, &error.data["reason"]), (code::VERIFY_REJECTED, &json!("memo-too-long")));
    }

    #[test]
    fn an_unknown_input_on_a_node_that_is_behind_blames_the_node() {
        let error = RpcError::refused(&SubmitError::Refused(Refusal::MissingInput(outpoint())), false);
        assert_eq!((error.code, &error.data["reason"]), (code::IN_WARMUP, &json!("syncing")));
    }

    #[test]
    fn a_conflict_names_the_transaction_that_won() {
        let error = refused(Refusal::SpentByFinal { outpoint: outpoint(), by: Txid([9; 32]) });
        assert_eq!(error.data["conflict"], "09".repeat(32));
    }
}
