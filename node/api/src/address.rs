//! The money and the history of addresses.

use crate::chain::Gap;
use crate::status::{Status, StatusName};
use crate::transaction::Output;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::{BlockHash, GenesisHash, Txid};
use timecoin_protocol::validator::Height;

results! {
    /// The validity of an address.
    #[schemars(inline)]
    pub struct AddressCheck {
        /// Whether the text is an address of this network.
        pub isvalid: bool,
        /// The kind of network that the address is for.
        pub network: Option<NetworkKind>,
        /// A valid address, in its canonical form.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub address: Option<String>,
        /// The hash of the owner's key, in a valid address.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub owner: Option<Owner>,
        /// The reason why it is invalid, as in errors.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub reason: Option<String>,
        /// The reason why it is invalid, for people.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub error: Option<String>,
    }

    /// The money of an address.
    #[derive(Copy, Default)]
    #[schemars(inline)]
    pub struct Balance {
        /// Money that can be spent now: it is final, it is not locked, and no transaction in the pool spends
        /// it.
        pub spendable: Amount,
        /// The balance once all final transactions are in blocks.
        #[serde(rename = "final")]
        pub settled: Amount,
        /// The balance after the last block.
        pub committed: Amount,
        /// Incoming money of transactions that are neither final nor contested.
        pub pending: Amount,
        /// Money in bonds. Like all sums, it excludes the tenth that slashed stake has lost.
        pub bonded: Amount,
        /// Money in withdrawn bonds that are still locked.
        pub unbonding: Amount,
        /// Height of the first block that can spend all withdrawn bonds.
        pub unbonding_until: Option<u64>,
        /// Rewards that validators have earned for the address, and that are not paid yet.
        pub rewards: Amount,
        /// Height of the first block that can pay them.
        pub rewards_from: Option<u64>,
        /// Number of unspent outputs after the last block.
        pub outputs: u64,
    }

    /// The money of one of several addresses.
    pub struct AddressBalance {
        /// The address, in its canonical form.
        pub address: String,
        /// Its money.
        #[serde(flatten)]
        pub balance: Balance,
        /// Whether the address has ever had a transaction or an output. Null if this node has found none,
        /// but lacks older blocks.
        pub used: Option<bool>,
    }

    /// The money of several addresses.
    #[schemars(inline)]
    pub struct Balances {
        /// The height from which this node knows all transactions.
        pub known_from: Height,
        /// One entry for each address, in the order of the request.
        pub addresses: Vec<AddressBalance>,
    }

    /// The money of many addresses, added up.
    #[schemars(inline)]
    pub struct BalanceSum {
        /// The height from which this node knows all transactions.
        pub known_from: Height,
        /// The fields of `getbalance`, added up, with the highest `unbonding_until` and `rewards_from`. An
        /// address that is listed twice counts once.
        pub total: Balance,
        /// The spendable money of each address, in the order of the request.
        pub spendable: Vec<Amount>,
        /// Number of addresses up to and including the last one that has money, or a transaction that this
        /// node knows.
        pub used: usize,
        /// The positions, from 0, of the addresses that have money of any kind or a transaction in the pool.
        pub funded: Vec<usize>,
        /// Height of the last block of the state that the sum was read from.
        pub height: Height,
    }

    /// An unspent output with its origin.
    pub struct Coin {
        /// Its amount and lock.
        #[serde(flatten)]
        pub output: Output,
        /// Status of the transaction that created it.
        pub status: StatusName,
        /// Height of that transaction's block.
        pub height: Option<u64>,
        /// Number of blocks from that one to the last, inclusive.
        pub confirmations: u64,
        /// Whether it is a reward.
        pub coinbase: bool,
    }

    /// An unspent output, as of a block.
    pub struct TxOut {
        /// The output.
        #[serde(flatten)]
        pub coin: Coin,
        /// Hash of the last block.
        pub bestblock: BlockHash,
    }

    /// An unspent output of an address.
    pub struct Unspent {
        /// The transaction that created it.
        pub txid: Txid,
        /// Its position, from 0.
        pub vout: u32,
        /// The output.
        #[serde(flatten)]
        pub coin: Coin,
        /// Whether a payment may spend it now.
        pub spendable: bool,
        /// The amount that is burned when this output is spent, because it was bonded for a validator that
        /// double-signed. Otherwise 0.
        pub burns: Amount,
    }

    /// Coins for a payment.
    #[schemars(inline)]
    pub struct Selection {
        /// Spendable outputs, largest first.
        pub coins: Vec<Unspent>,
        /// Their sum, without what spending them burns.
        pub total: Amount,
        /// Whether `total` covers the amount. If false, `coins` is the most that one transaction can spend.
        pub enough: bool,
    }

    /// A page of transactions, newest first.
    #[schemars(inline)]
    pub struct History {
        /// Transactions that are not yet in a block. Empty if `before` is given.
        pub pool: Vec<HistoryEntry>,
        /// Transactions in blocks.
        pub transactions: Vec<HistoryEntry>,
        /// The `before` of the next page. Null at the end.
        pub next: Option<Position>,
        /// The height from which this node knows all transactions. Above 1, older ones may be missing.
        pub known_from: Height,
        /// A time in milliseconds: this node knows all transactions in blocks with a later time. 0 if it has
        /// all blocks, and null if it cannot tell.
        pub known_from_ms: Option<u64>,
        /// As in `getblockchaininfo`, if there are any. The list ends at a gap.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub gaps: Option<Vec<Gap>>,
        /// The value of `before` that continues below the gap that ends this page. Only present with `gaps`.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-nullable" = true))]
        pub earlier: Option<Option<Position>>,
        /// The last block of the state that this page was read from: its `height` and `time_ms`, the `genesis_hash`, and on
        /// request the `total` of the addresses after it, with bonds. Only present with `tip` or `total`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub tip: Option<Tip>,
    }

    /// The last block of a state.
    #[schemars(inline)]
    pub struct Tip {
        /// The hash that identifies the network.
        pub genesis_hash: GenesisHash,
        /// Height of the block.
        pub height: Height,
        /// Time of the block, in milliseconds.
        pub time_ms: u64,
        /// The sum of the addresses' unspent outputs after the block, with bonds. Only present with `total`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub total: Option<Amount>,
    }

    /// The addresses of recent transactions.
    #[schemars(inline)]
    pub struct Activity {
        /// The first 4 bytes of each address's `owner`, joined, in hexadecimal. They are in no order, and may repeat.
        pub prefixes: String,
        /// Whether these are all. False if there are more than `limit`, if this node lacks one of the blocks, or if a version
        /// up to 0.5.0 has stored one.
        pub complete: bool,
        /// The last block that is covered, as in `getaddresshistory`.
        pub tip: Tip,
    }

    /// A transaction's effect on the requested addresses.
    pub struct HistoryEntry {
        /// The transaction.
        pub txid: Txid,
        /// Its status.
        #[serde(flatten)]
        pub status: Status,
        /// Money paid to the addresses.
        pub received: Amount,
        /// Money spent from them. Null if this node cannot tell who owned an input.
        pub spent: Option<Amount>,
        /// `received` minus `spent`.
        #[schemars(with = "Option<Amount>")]
        pub net: Option<i64>,
        /// Its memo, in hexadecimal.
        #[schemars(with = "String")]
        pub memo: Option<String>,
        /// Its memo as text, if that is printable.
        pub memo_text: Option<String>,
        /// Time of admission, while it is in the pool.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub admitted_ms: Option<u64>,
        /// Position in its block.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub position: Option<u32>,
        /// Whether it is its block's coinbase.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub coinbase: Option<bool>,
        /// Time of its block, in seconds.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub time: Option<u64>,
        /// Time of its block, in milliseconds.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub time_ms: Option<u64>,
    }

    /// A place in the chain.
    #[derive(Copy, PartialOrd, Ord)]
    pub struct Position {
        /// Height of a block.
        pub height: Height,
        /// Position in the block.
        pub position: u32,
    }
}
