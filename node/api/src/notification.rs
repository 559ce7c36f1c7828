//! The notifications of subscriptions. That of `subscribefinality` is [`crate::FinalityWithReceipt`].

use crate::chain::Header;
use crate::status::Status;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::validator::{Height, Round};

results! {
    /// A committed block.
    #[schemars(inline)]
    pub struct NewBlock {
        /// Its header.
        #[serde(flatten)]
        pub header: Header,
        /// The round that decided it.
        pub round: Round,
        /// Number of transactions, the coinbase included.
        #[serde(rename = "nTx")]
        pub transaction_count: usize,
        /// The sum of their fees.
        pub fees: Amount,
    }

    /// A transaction that pays to or spends from an address.
    pub struct Movement {
        /// The transaction.
        pub txid: Txid,
        /// Its status.
        #[serde(flatten)]
        pub status: Status,
        /// Money paid to the address, without bonds.
        pub received: Amount,
        /// Whether it spends from the address.
        pub spends: bool,
    }

    /// The progress of a subscription with `from`.
    pub struct ResumeHeight {
        /// All blocks below this height have been reported.
        pub next: Height,
    }
}

/// A notification of `subscribeaddress`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
#[non_exhaustive]
pub enum AddressNews {
    /// A transaction entered the pool, changed its status or was committed.
    Movement(Box<Movement>),
    /// A new block begins.
    Resume(ResumeHeight),
}
