//! Blocks and the chain as a whole.

use crate::transaction::Transaction;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::{BlockHash, GenesisHash, Hash, MerkleRoot, Txid};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{Epoch, Height, Round, Weight};

results! {
    /// The state of the chain.
    #[schemars(inline)]
    pub struct ChainInfo {
        /// `mainnet`, `testnet` or `devnet`.
        pub chain: NetworkKind,
        /// The network's name.
        pub name: String,
        /// The hash that identifies the network. Every signature covers it.
        pub genesis_hash: GenesisHash,
        /// Height of the last block.
        pub blocks: Height,
        /// The height from which this node has all blocks.
        #[serde(default)]
        pub first_block: Height,
        /// Ranges of blocks that this node lacks, although it has older ones. Normally empty.
        #[serde(default)]
        pub gaps: Vec<Gap>,
        /// Hash of the last block.
        pub bestblockhash: BlockHash,
        /// Time of the last block, in seconds.
        pub time: u64,
        /// Time of the last block, in milliseconds.
        pub time_ms: u64,
        /// The last block, in the format of `network.checkpoints`.
        pub checkpoint: String,
        /// Epoch of the next block.
        pub epoch: Epoch,
        /// Number of validators, seats included.
        pub validators: usize,
        /// Commitment to the unspent outputs.
        pub utxo_set: Hash,
        /// Number of unspent outputs.
        pub txouts: u64,
        /// All money, unpaid rewards included.
        pub supply: Amount,
        /// Whether this node is behind the network, or has lost all peers.
        pub initialblockdownload: bool,
        /// `following`, `fetching_blocks`, `fetching_snapshot` or `holding`.
        #[serde(default)]
        pub sync: String,
        /// A snapshot download in progress.
        pub snapshot: Option<Fetching>,
        /// The rules of the next block.
        pub rules: Rules,
        /// A coming rule set.
        pub upgrade: Option<Upgrade>,
        /// Reasons why this node may be out of date, as in `/readyz`. Normally empty.
        #[serde(default)]
        pub warnings: Vec<String>,
        /// The present time by this node's clock, in milliseconds. Wallets check deadlines against it.
        pub now_ms: u64,
    }

    /// A range of blocks that a node lacks.
    pub struct Gap {
        /// The first missing height.
        pub first: Height,
        /// The last missing height.
        pub last: Height,
    }

    /// The limits and prices of a rule set on this network.
    pub struct Rules {
        /// Number of the rule set.
        pub set: u32,
        /// Target time between blocks.
        pub block_interval_ms: u64,
        /// New money per block.
        pub block_reward_units: Amount,
        /// Length of an epoch in blocks.
        pub epoch_blocks: u64,
        /// Number of blocks for which a withdrawn bond stays locked.
        pub unbonding_blocks: u64,
        /// Maximum size of a transaction.
        pub transaction_bytes_max: usize,
        /// Maximum number of inputs of a transaction.
        pub inputs_max: usize,
        /// Maximum number of outputs of a transaction.
        pub outputs_max: usize,
        /// Maximum size of a memo.
        pub memo_bytes_max: usize,
        /// Smallest output.
        pub dust_units: Amount,
        /// Minimum size for the fee, in bytes. A smaller transaction pays as if it had this size.
        pub priced_bytes_min: u64,
        /// Bytes charged for each output beyond the number of inputs.
        pub priced_bytes_per_new_output: u64,
        /// Lowest fee per byte.
        pub fee_rate_min: Amount,
        /// Average block size above which the fee rate rises in the next epoch.
        pub busy_block_bytes: u64,
        /// Average block size below which the fee rate falls in the next epoch.
        pub calm_block_bytes: u64,
        /// Smallest bond.
        pub bond_units_min: Amount,
        /// Smallest withdrawn bond.
        pub unbonding_units_min: Amount,
        /// A validator that double-signs loses its bond divided by this.
        pub burn_divisor: u64,
        /// Maximum number of transactions in a block.
        pub block_transactions_max: usize,
        /// Maximum size of a block.
        pub block_bytes_max: usize,
    }

    /// A coming change of the rules.
    pub struct Upgrade {
        /// Number of the rule set.
        pub set: u32,
        /// Whether this node is ready for it.
        pub known: bool,
        /// Time at which this node noticed it.
        pub since_ms: u64,
        /// Earliest time of the change.
        pub first_date_ms: u64,
        /// Connected validators that are ready for it.
        pub ready: Vec<PublicKey>,
        /// Their voting weight.
        pub ready_weight: Weight,
        /// The voting weight of all validators.
        pub total_weight: Weight,
    }

    /// The progress of a snapshot download.
    pub struct Fetching {
        /// Height of the snapshot's block.
        pub height: Height,
        /// Number of parts.
        pub parts: usize,
        /// Number of parts received.
        pub fetched: usize,
        /// Bytes received.
        pub bytes: u64,
    }

    /// An exported snapshot.
    #[schemars(inline)]
    pub struct Snapshot {
        /// Path of the file on the node's machine.
        pub file: String,
        /// Height of its block.
        pub height: Height,
        /// Hash of its block.
        pub block: BlockHash,
        /// Its block, in the format of `network.checkpoints`.
        pub checkpoint: String,
        /// Number of unspent outputs.
        pub outputs: u64,
    }

    /// The unspent outputs after the last block.
    #[schemars(inline)]
    pub struct OutputSet {
        /// Height of the last block.
        pub height: Height,
        /// Hash of the last block.
        pub bestblock: BlockHash,
        /// Commitment to the unspent outputs.
        pub utxo_set: Hash,
        /// Their number.
        pub txouts: u64,
        /// Their sum.
        pub total_amount: Amount,
        /// Unpaid rewards. The supply is `total_amount` plus `rewards_due`.
        pub rewards_due: Amount,
    }

    /// A block header.
    pub struct Header {
        /// Hash of the block.
        pub hash: BlockHash,
        /// Its height.
        pub height: Height,
        /// Its epoch.
        pub epoch: Epoch,
        /// Its time, in seconds.
        pub time: u64,
        /// Its time, in milliseconds.
        pub time_ms: u64,
        /// The validator that made it.
        pub proposer: PublicKey,
        /// Hash of the block before it.
        pub previousblockhash: BlockHash,
        /// Merkle root of its transactions.
        pub merkleroot: MerkleRoot,
        /// Commitment to the unspent outputs after it.
        pub utxo_set: Hash,
        /// Hash of the validators of the next height.
        pub next_validators: Hash,
        /// Hash of the remaining chain state after it.
        pub state: Hash,
        /// Hash of the commit for the block before it.
        pub parent_commit: Hash,
        /// Hash of the seals if the block closes an epoch, otherwise zeros.
        pub closing: Hash,
    }

    /// A header with its place in the chain.
    pub struct ChainHeader {
        /// The header.
        #[serde(flatten)]
        pub header: Header,
        /// Number of blocks from this one to the last, inclusive.
        pub confirmations: u64,
        /// Hash of the block after it, if this node has that.
        pub nextblockhash: Option<BlockHash>,
    }

    /// A block with its commit.
    pub struct Block {
        /// Its header.
        #[serde(flatten)]
        pub header: ChainHeader,
        /// The round that decided it.
        pub round: Round,
        /// Number of signatures in its commit.
        pub commit_signatures: usize,
        /// Encoded size of block and commit, in bytes.
        pub size: usize,
        /// Number of transactions, the coinbase included.
        #[serde(rename = "nTx")]
        pub transaction_count: usize,
        /// Its transactions, the coinbase first.
        pub tx: BlockTransactions,
    }

    /// The start of the chain, which has outputs but no header, proposer or commit.
    pub struct Genesis {
        /// The genesis hash.
        pub hash: GenesisHash,
        /// Always 0.
        pub height: Height,
        /// Always true.
        pub genesis: bool,
        /// The network's name.
        pub name: String,
        /// The network's start time, in seconds.
        pub time: u64,
        /// The network's start time, in milliseconds.
        pub time_ms: u64,
        /// Always 0.
        #[serde(rename = "nTx")]
        pub transaction_count: usize,
        /// Always empty.
        pub tx: Vec<Txid>,
        /// Number of outputs that the network starts with.
        pub outputs: usize,
        /// Height of the last block, plus 1.
        pub confirmations: u64,
        /// Hash of block 1, if this node has that.
        pub nextblockhash: Option<BlockHash>,
    }

    /// A header with its commit, as canonical bytes in hexadecimal.
    pub struct SignedHeader {
        /// Its height.
        pub height: Height,
        /// Its hash.
        pub hash: BlockHash,
        /// The header.
        pub header: String,
        /// Its commit.
        pub commit: String,
        /// The validators of the next height if the block closes an epoch, or is part of a path. Otherwise null, as
        /// they stay the same.
        pub next_validators: Option<String>,
    }
}

/// The transactions of a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
#[non_exhaustive]
pub enum BlockTransactions {
    /// Their ids.
    Txids(Vec<Txid>),
    /// Their contents.
    Whole(Vec<Transaction>),
}

/// A block or header, in the form that the caller chose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
#[non_exhaustive]
pub enum AtHeight<T> {
    /// Canonical bytes, in hexadecimal.
    Hex(String),
    /// The decoded block or header.
    Decoded(Box<T>),
    /// Genesis, at height 0.
    Genesis(Box<Genesis>),
}
