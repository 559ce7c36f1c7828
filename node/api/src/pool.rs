//! The pool of transactions that are not yet in a block, and its fees.

use crate::status::Status;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

results! {
    /// The lowest fees for a payment that is sent now. They can change with the epoch, and rise while the
    /// pool fills.
    pub struct MinimumFees {
        /// Lowest fee of any transaction.
        pub minfee: Amount,
        /// Lowest fee for each byte.
        pub minfee_per_byte: Amount,
        /// Additional fee for each output beyond the number of inputs.
        pub minfee_per_new_output: Amount,
    }

    /// The size of the pool.
    #[schemars(inline)]
    pub struct PoolInfo {
        /// Number of transactions.
        pub size: usize,
        /// Their encoded size.
        pub bytes: usize,
        /// Number of final transactions, which only wait for a block.
        #[serde(rename = "final")]
        pub final_count: usize,
        /// Number of transactions that conflict with another one.
        pub contested: usize,
        /// Number of transactions that wait for unknown inputs. They do not count in `size`.
        pub orphans: usize,
        /// The lowest fees.
        #[serde(flatten)]
        pub fees: MinimumFees,
    }

    /// A transaction in the pool.
    pub struct PoolEntry {
        /// Its status.
        #[serde(flatten)]
        pub status: Status,
        /// Its encoded size in bytes.
        pub size: usize,
        /// Its fee.
        pub fee: Amount,
        /// Time of admission, in seconds.
        pub time: u64,
        /// Time of admission, in milliseconds.
        pub time_ms: u64,
        /// Its parents in the pool.
        pub depends: Vec<Txid>,
    }

    /// The fee for a transaction with one output more than inputs.
    #[schemars(inline)]
    pub struct FeeEstimate {
        /// The fee that gets it into the next block.
        pub fee: Amount,
        /// The lowest fee that is accepted.
        pub minimum: Amount,
        /// The rate of `fee`, in thousandths of a unit per byte. An output beyond the number of inputs
        /// counts as 10,000 bytes.
        pub fee_per_byte_milli: Amount,
        /// The size that was assumed.
        pub bytes: u64,
    }
}

/// The pool, in the form that the caller chose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
#[non_exhaustive]
pub enum Pool {
    /// The sorted txids.
    Txids(Vec<Txid>),
    /// The entries by txid.
    Entries(BTreeMap<String, PoolEntry>),
}
