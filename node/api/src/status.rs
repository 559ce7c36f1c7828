//! The status of a transaction, and its proof.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;

results! {
    /// A transaction's status.
    pub struct Status {
        /// The stage that the transaction has reached.
        pub status: StatusName,
        /// True for `final` and `committed`, which are irreversible.
        #[serde(rename = "final")]
        pub is_final: bool,
        /// Height of its block, once it is committed.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub height: Option<Height>,
        /// A transaction that spends the same money.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-nullable" = true))]
        pub conflict: Option<Option<Txid>>,
        /// A rejected transaction that it builds on.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-nullable" = true))]
        pub ancestor: Option<Option<Txid>>,
        /// The way it became final: `votes` or `block`. Null if this node did not see that.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-nullable" = true))]
        pub path: Option<Option<String>>,
        /// The reason why a block made it final: `certified`, `contested`, `silent` or `unseen`.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-nullable" = true))]
        pub path_reason: Option<Option<String>>,
        /// The reason for a rejection, or for a delay (`fee`, `restarting`), as a stable word for programs.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub reason: Option<String>,
        /// The reason for a rejection or for the delay `fee`, as a sentence for people. It may change
        /// between versions.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub reason_text: Option<String>,
        /// Whether a rejection is for good. If false, the transaction can still become final.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub never_final: Option<bool>,
        /// Advice for people.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub hint: Option<String>,
    }

    /// The times at which this node saw a transaction advance. They are null if it did not.
    pub struct Times {
        /// Time of admission to this node's pool.
        pub admitted_ms: Option<u64>,
        /// Time at which it became final here.
        pub final_ms: Option<u64>,
        /// Milliseconds from admission to finality.
        pub finality_ms: Option<u64>,
    }

    /// A transaction's status, with its times.
    pub struct Finality {
        /// The transaction.
        pub txid: Txid,
        /// Its status.
        #[serde(flatten)]
        pub status: Status,
        /// Its times.
        #[serde(flatten)]
        pub times: Times,
    }

    /// A transaction's status, with its receipt on request.
    pub struct FinalityWithReceipt {
        /// Its status and times.
        #[serde(flatten)]
        pub finality: Finality,
        /// The receipt, as in `getreceipt`. Null if the transaction is not final.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-nullable" = true))]
        pub receipt: Option<Option<String>>,
    }

    /// A transaction's progress towards finality.
    #[schemars(inline)]
    pub struct Explanation {
        /// Its status and times.
        #[serde(flatten)]
        pub finality: Finality,
        /// The status and its main cause, in one sentence.
        pub summary: String,
        /// All stages in order, including those not yet reached.
        pub steps: Vec<Step>,
        /// The reasons why it is not final. Empty if it is.
        pub causes: Vec<Cause>,
    }

    /// One stage of a payment.
    pub struct Step {
        /// `received`, `voted`, `certified`, `final` or `committed`.
        pub step: String,
        /// Whether the payment has reached the stage.
        pub done: bool,
        /// Time at which it did, if this node saw that.
        pub time_ms: Option<u64>,
        /// Milliseconds since this node received the payment.
        pub after_ms: Option<u64>,
        /// A description for people.
        pub text: String,
    }

    /// A reason why a payment is not final.
    pub struct Cause {
        /// `votes`, `validators`, `syncing`, `conflict`, `parent`, `unknown-parent`, `fee`, `epoch`,
        /// `restarting`, or the reason for a rejection.
        pub reason: String,
        /// The reason, for people.
        pub text: String,
        /// A remedy.
        pub hint: String,
        /// A related payment.
        pub txid: Option<Txid>,
        /// Keys of the missing validators.
        pub validators: Vec<PublicKey>,
    }

    /// A payment's proof of finality.
    #[schemars(inline)]
    pub struct Receipt {
        /// The payment.
        pub txid: Txid,
        /// The payment and its proof, as text.
        pub receipt: String,
        /// Height of its block. Null if votes prove it.
        pub height: Option<Height>,
        /// The block that the verifier must trust, in the format of `time-cli verify --checkpoint`. Null
        /// for genesis.
        pub checkpoint: Option<String>,
    }
}

/// The stages of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
#[expect(missing_docs, reason = "documented variants would turn the schema's `enum` into `oneOf`")]
pub enum StatusName {
    Pending,
    Contested,
    Prepared,
    Final,
    Committed,
    Rejected,
}

impl StatusName {
    /// Returns whether the payee may rely on the transaction.
    #[must_use]
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Final | Self::Committed)
    }

    /// Returns the name as it appears in JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Contested => "contested",
            Self::Prepared => "prepared",
            Self::Final => "final",
            Self::Committed => "committed",
            Self::Rejected => "rejected",
        }
    }
}

impl Status {
    /// Returns a status without details.
    #[must_use]
    pub const fn new(status: StatusName) -> Self {
        Self {
            status,
            is_final: status.is_final(),
            height: None,
            conflict: None,
            ancestor: None,
            path: None,
            path_reason: None,
            reason: None,
            reason_text: None,
            never_final: None,
            hint: None,
        }
    }
}
