//! The table of validators, which tells an operator whom to call.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Weight;

results! {
    /// The validators as one node sees them, with totals by weight.
    #[schemars(inline)]
    pub struct ValidatorTable {
        /// The current and upcoming validators, heaviest first.
        pub validators: Vec<ValidatorRow>,
        /// The weight of all.
        pub total_weight: Weight,
        /// The weight that a quorum needs.
        pub quorum_weight: Weight,
        /// The weight whose `presence` is `online`.
        pub online_weight: Weight,
        /// The weight whose `presence` is `unknown`.
        pub unknown_weight: Weight,
        /// The later rule sets, in order: those that this node is ready for, and those that a third of the weight is.
        pub coming: Vec<ComingRules>,
    }

    /// A validator as one node sees it.
    pub struct ValidatorRow {
        /// Its key.
        pub key: PublicKey,
        /// The name that its node claims. Anyone can claim any name, so show it beside the key.
        pub name: Option<String>,
        /// The contact that its node claims.
        pub contact: Option<String>,
        /// Its voting weight in this epoch.
        pub weight: Weight,
        /// Its share of the total weight, in millionths.
        pub share_ppm: u64,
        /// `online`, `not_voting` (online, but its votes have stopped), `offline`, or `unknown` while this node is not
        /// in sync.
        #[schemars(with = "String")]
        pub presence: Presence,
        /// The version that its node claims. Null unless that is this node, or connected to it.
        pub version: Option<String>,
        /// The newest rule set that it is ready for. Null unless its node is this one, or connected to it.
        pub rule_set: Option<u32>,
    }

    /// The readiness of the validators for a later rule set.
    pub struct ComingRules {
        /// Number of the set.
        pub set: u32,
        /// Whether this node is ready for it.
        pub known: bool,
        /// Earliest time of the change.
        pub first_date_ms: u64,
        /// The weight that is ready for it.
        pub ready_weight: Weight,
        /// The weight that this node is not connected to, and which may be ready too.
        pub unknown_weight: Weight,
    }
}

/// A validator's part in the network, as far as one node can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Presence {
    /// Its node runs, and votes if it has a vote.
    Online,
    /// Its node runs, but its votes have stopped.
    NotVoting,
    /// Nothing is heard of its node.
    Offline,
    /// The observer is not in sync, and so may be the one that is cut off.
    #[serde(other)]
    Unknown,
}

impl Presence {
    /// Returns its name for people.
    #[must_use]
    pub const fn words(self) -> &'static str {
        match self {
            Self::Online => "online",
            Self::NotVoting => "not voting",
            Self::Offline => "offline",
            Self::Unknown => "unknown",
        }
    }
}
