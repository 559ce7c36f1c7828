//! The stake of validators that have signed twice.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;

results! {
    /// The slashed stake after one block.
    #[schemars(inline)]
    pub struct SlashedStake {
        /// Height of that block.
        pub height: Height,
        /// All slashings up to there.
        pub slashings: Vec<Slashing>,
        /// Keys against which this node has evidence that is in no block yet.
        pub accused: Vec<PublicKey>,
    }

    /// The removal of a validator that has signed twice.
    pub struct Slashing {
        /// Its key.
        pub validator: PublicKey,
        /// Height of the block that removed it.
        pub height: Height,
        /// Its unspent bonds and unbonding outputs. The pool is ignored.
        pub outputs: Vec<SlashedOutput>,
    }

    /// An output of which a tenth burns when the money is released.
    pub struct SlashedOutput {
        /// The transaction that created it.
        pub txid: Txid,
        /// Its position, from 0.
        pub vout: u32,
        /// Height of that transaction's block.
        pub height: Height,
        /// Its owner.
        pub owner: Owner,
        /// Its amount, with the part that burns.
        pub amount: Amount,
    }
}
