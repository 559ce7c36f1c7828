//! Id coins.

use crate::address::Tip;
use crate::status::StatusName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::validator::Height;

results! {
    /// The state of some id coins.
    #[schemars(inline)]
    pub struct Ids {
        /// For each coin, in order, its spend. Null if this node knows none.
        pub spends: Vec<Option<IdSpend>>,
        /// Whether this node is current. If not, it may lack a spend.
        pub current: bool,
        /// The last block that is covered, as in `getaddresshistory`.
        pub tip: Tip,
    }

    /// The transaction that spends an id coin.
    pub struct IdSpend {
        /// Its status. The id is used once that is `final` or `committed`; until then, a rival may still win.
        pub status: StatusName,
        /// The first 20 bytes of its txid, in hexadecimal. Every node has them for ever.
        pub spender: String,
        /// Its txid. Null if this node lacks the block.
        pub txid: Option<Txid>,
        /// Height of its block, if it is in one.
        pub height: Option<Height>,
    }
}
