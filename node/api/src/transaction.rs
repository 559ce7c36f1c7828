//! Transactions, and the results of sending them.

use crate::status::{FinalityWithReceipt, Status, StatusName, Times};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::keys::{self, PublicKey};
use timecoin_protocol::validator::Height;

results! {
    /// A decoded transaction.
    pub struct Transaction {
        /// Its id.
        pub txid: Txid,
        /// Its encoded size in bytes, with the entries of groups.
        pub size: usize,
        /// Its inputs.
        pub vin: Inputs,
        /// Its outputs.
        pub vout: Vec<NumberedOutput>,
        /// The inputs minus the outputs. Null for a coinbase, and if the outputs hold more than the inputs.
        pub fee: Option<Amount>,
        /// Its memo, in hexadecimal.
        pub memo: String,
        /// Its memo as text, if that is printable.
        pub memo_text: Option<String>,
        /// Its signatures, in the order of the keys. That of a group key is zeros.
        #[serde(default)]
        pub signatures: Vec<Signature>,
        /// Its canonical bytes, in hexadecimal. Unless the call asks for `entries`, a group has 64 zeros for its entry.
        pub hex: String,
    }

    /// A signer for which some of several keys sign.
    pub struct Group {
        /// The group key.
        pub key: PublicKey,
        /// Number of members that must sign.
        pub need: usize,
        /// The members, in ascending order.
        pub members: Vec<GroupMember>,
    }

    /// A member of a group.
    pub struct GroupMember {
        /// Its public key.
        pub key: PublicKey,
        /// Its signature, or null. Another node may have the same transaction with those of other members.
        pub signature: Option<keys::Signature>,
    }

    /// An input of a payment.
    pub struct Input {
        /// The transaction that created the spent output, or else the id coin.
        pub txid: Txid,
        /// Position of that output, from 0.
        pub vout: u32,
        /// The amount that the input states.
        pub amount: Amount,
        /// Present, and true, for an id coin. It holds no money, and no transaction has made it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub id: Option<bool>,
        /// Owner of the spent output. Only in `gettransaction`, and only if this node has the output.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub address: Option<String>,
        /// Lock of the spent output, where `address` is present.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub lock: Option<Lock>,
    }

    /// The only input of a coinbase.
    pub struct CoinbaseInput {
        /// The coinbase's memo, in hexadecimal.
        pub coinbase: String,
    }

    /// The condition for spending an output.
    pub struct Lock {
        /// The kind of lock.
        #[serde(rename = "type")]
        pub kind: LockKind,
        /// The owner.
        pub address: String,
        /// The validator of a bond, or of a withdrawn bond.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub validator: Option<PublicKey>,
    }

    /// An amount with its lock.
    pub struct Output {
        /// The amount.
        pub amount: Amount,
        /// The owner.
        pub address: String,
        /// The condition for spending it.
        pub lock: Lock,
    }

    /// An output of a transaction.
    pub struct NumberedOutput {
        /// Its position, from 0.
        pub n: u32,
        /// Its amount and lock.
        #[serde(flatten)]
        pub output: Output,
    }

    /// A signature with its key.
    pub struct Signature {
        /// The signer's public key.
        pub key: PublicKey,
        /// The Ed25519 signature.
        pub signature: keys::Signature,
    }

    /// A transaction's place in the chain.
    pub struct Location {
        /// Number of blocks from its block to the last one, inclusive. 0 in the pool.
        pub confirmations: u64,
        /// Hash of its block.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub blockhash: Option<BlockHash>,
        /// Position in its block. The coinbase has 0.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub position: Option<u32>,
        /// Time of its block, in seconds.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub time: Option<u64>,
        /// Time of its block, in milliseconds.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub time_ms: Option<u64>,
    }

    /// A transaction from the pool or a block.
    pub struct KnownTransaction {
        /// Its contents.
        #[serde(flatten)]
        pub transaction: Transaction,
        /// The stage that it has reached.
        pub status: StatusName,
        /// Height of its block.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub height: Option<Height>,
        /// Its place in the chain.
        #[serde(flatten)]
        pub location: Location,
    }

    /// A transaction with its status, the owners of its inputs, and the groups that sign it.
    #[schemars(inline)]
    pub struct TransactionDetails {
        /// Its contents.
        #[serde(flatten)]
        pub transaction: Transaction,
        /// Its place in the chain.
        #[serde(flatten)]
        pub location: Location,
        /// Its status.
        #[serde(flatten)]
        pub status: Status,
        /// Its times.
        #[serde(flatten)]
        pub times: Times,
        /// The groups among its signers. Absent if there are none.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub groups: Vec<Group>,
    }

    /// A transaction that was not accepted.
    pub struct Failure {
        /// The error that `sendrawtransaction` would return.
        pub error: Error,
    }

    /// A JSON-RPC error.
    #[schemars(rename = "RpcError")]
    pub struct Error {
        /// The error code.
        pub code: i32,
        /// The cause, for people.
        pub message: String,
        /// `reason`, `hint`, and details that depend on the reason.
        pub data: Map<String, Value>,
    }

    /// The result of a trial submission.
    pub struct Verdict {
        /// The transaction.
        pub txid: Txid,
        /// Whether it would be accepted.
        pub allowed: bool,
        /// Its fee, if it is allowed.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub fee: Option<Amount>,
        /// Its encoded size in bytes, if it is allowed.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub size: Option<usize>,
        /// A transaction in the pool that spends the same money. Only present if the tested transaction would
        /// be accepted.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-nullable" = true))]
        pub conflict: Option<Option<Txid>>,
        /// The reason for a refusal, as in errors.
        #[serde(rename = "reject-reason", skip_serializing_if = "Option::is_none")]
        pub reject_reason: Option<String>,
        /// The reason for a refusal, for people.
        #[serde(rename = "reject-details", skip_serializing_if = "Option::is_none")]
        pub reject_details: Option<String>,
    }
}

/// The kinds of lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
#[non_exhaustive]
#[expect(missing_docs, reason = "documented variants would turn the schema's `enum` into `oneOf`")]
pub enum LockKind {
    Address,
    Bond,
    Unbonding,
}

/// The inputs of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
#[non_exhaustive]
pub enum Inputs {
    /// The inputs of a payment.
    Payment(Vec<Input>),
    /// The input of a coinbase.
    Coinbase(Vec<CoinbaseInput>),
}

/// A transaction, in the form that the caller chose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
#[non_exhaustive]
pub enum RawTransaction {
    /// Canonical bytes, in hexadecimal.
    Hex(String),
    /// The decoded transaction.
    Decoded(Box<KnownTransaction>),
}

/// The result of submitting one of several transactions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[non_exhaustive]
pub enum Submission {
    /// The id of an accepted transaction.
    Accepted(Txid),
    /// The reason for a refusal.
    Refused(Failure),
}

/// The result of submitting one of several transactions, and waiting for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[non_exhaustive]
pub enum Settlement {
    /// The status, which is final, committed or rejected.
    Status(Box<FinalityWithReceipt>),
    /// The reason for a refusal or a timeout.
    Failed(Failure),
}
