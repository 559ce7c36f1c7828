//! Validators ("masternodes") and consensus.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::EvidenceKind;
use timecoin_protocol::hash::Hash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{Epoch, Height, Round, Tier, ValidatorIndex, Weight};

results! {
    /// A member of a validator set.
    pub struct Validator {
        /// Its key.
        pub key: PublicKey,
        /// Its voting weight. A seat has 1.
        pub weight: Weight,
        /// The address for its rewards.
        pub payout: String,
    }

    /// The validator set of an epoch.
    #[schemars(inline)]
    pub struct Validators {
        /// The requested height.
        pub height: Height,
        /// Its epoch.
        pub epoch: Epoch,
        /// First height of the epoch.
        pub first_height: Height,
        /// Last height of the epoch. Null for the current one.
        pub last_height: Option<Height>,
        /// Hash of the set, which is `next_validators` of the previous block.
        pub hash: Hash,
        /// The weight of all members.
        pub total_weight: Weight,
        /// The weight that a quorum needs.
        pub quorum_weight: Weight,
        /// The members, in index order.
        pub validators: Vec<Validator>,
        /// Canonical bytes of the set, in hexadecimal.
        pub hex: String,
    }

    /// A current or upcoming validator.
    pub struct Masternode {
        /// Its key, weight and payout address.
        #[serde(flatten)]
        pub validator: Validator,
        /// Its position in the set. Null before its first epoch.
        pub index: Option<ValidatorIndex>,
        /// A label for the size of its bond: `bronze` from 1,000 TIME, `silver` from 10,000, `gold` from
        /// 100,000, otherwise `free`. It affects neither votes nor rewards.
        pub tier: Tier,
        /// Its share of the total weight, in millionths.
        pub share_ppm: u64,
        /// Its weight in the next epoch.
        pub next_weight: Weight,
        /// Its projected voting weight two epochs from now; 0 if it will have only a seat. For the sum of its
        /// bonds, see `bond`.
        pub bonded: Weight,
        /// The sum of its bonds.
        #[schemars(with = "Weight")]
        pub bond: Option<Weight>,
        /// `waiting`, `seat`, `gaining`, `full` or `fading`. Null if it leaves or was removed.
        pub vote: Option<String>,
        /// The epoch from which its weight equals its bond, if it keeps signing.
        pub full_vote_epoch: Option<u64>,
        /// `active`, `joining`, `leaving` or `removed`.
        pub status: Option<String>,
        /// The epoch in which it gains or loses its vote. Null while that depends on the lottery for seats, or
        /// on another key getting weight.
        pub since_epoch: Option<u64>,
        /// Its offence, if it double-signed.
        pub offender: Option<Offender>,
        /// Its signatures in recent blocks, if it is a current validator.
        pub participation: Option<Participation>,
        /// The peer id that it announced. Null on the public endpoint.
        pub peer_id: Option<String>,
        /// The addresses that it announced. Empty on the public endpoint.
        pub addresses: Vec<String>,
        /// Time of the announcement.
        pub announced_ms: Option<u64>,
        /// Whether it is this node, or connected to it.
        pub connected: bool,
        /// Whether it is a current validator whose votes have stopped arriving.
        pub silent: bool,
        /// The part of `bond` that transactions in the pool withdraw.
        pub withdrawing: Weight,
        /// The name that its node claims, if this node knows one. Anyone can claim any name, so show it beside the key.
        pub name: Option<String>,
        /// The contact that its node claims, if this node knows one.
        pub contact: Option<String>,
    }

    /// A validator's offence.
    pub struct Offender {
        /// `double_prevote`, `double_precommit`, `double_proposal`, `double_prepare`, `double_commit` or
        /// `double_seal`.
        pub kind: EvidenceKind,
        /// Height of the block that removed it. Null while the evidence is pending.
        pub height: Option<Height>,
    }

    /// A validator's signatures in the recent blocks that this node has seen since its start.
    pub struct Participation {
        /// Number of blocks.
        pub blocks: u32,
        /// Number of those that it signed.
        pub signed: u32,
        /// Their ratio, in millionths.
        pub share_ppm: u64,
    }

    /// The role of this node.
    #[schemars(inline)]
    pub struct MasternodeStatus {
        /// Its validator key.
        pub validator: Option<PublicKey>,
        /// Whether the key is in this epoch's set, if only in a seat.
        pub active: bool,
        /// A sentence: whether it votes, and if not, why not and what to do next.
        pub status: String,
        /// Whether this node is in sync.
        pub synced: bool,
        /// This node's peer id.
        pub peer_id: String,
        /// `no_key`, `enabled`, `disabled` or `recovering`. After a start, a node is recovering until other
        /// validators have reported what its key has signed.
        pub signing: String,
        /// The reason why signing is not enabled, and when it will be.
        pub signing_reason: Option<String>,
        /// While signing is disabled: signing resumes in an epoch that is later than this one and begins after
        /// `signing_after_ms`.
        pub signing_after_epoch: Option<Epoch>,
        /// While signing is disabled: see `signing_after_epoch`.
        pub signing_after_ms: Option<u64>,
        /// With a key: the sum of its bonds.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub bond: Option<Weight>,
        /// With a key: as in `masternodelist`.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-nullable" = true))]
        pub vote: Option<Option<String>>,
        /// With a key: as in `masternodelist`.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-nullable" = true))]
        pub full_vote_epoch: Option<Option<u64>>,
        /// If active: the key.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub key: Option<PublicKey>,
        /// If active: its position in the set.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub index: Option<ValidatorIndex>,
        /// If active: its voting weight.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub weight: Option<Weight>,
        /// If active: as in `masternodelist`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub tier: Option<Tier>,
        /// If active: its share of the total weight, in millionths.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub share_ppm: Option<u64>,
        /// If active: the address for its rewards.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub payout: Option<String>,
        /// If active: the unpaid rewards of that address.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub rewards: Option<Amount>,
        /// If active: height of the first block that can pay them.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub rewards_from: Option<Height>,
        /// If active: whether it signed the last block. Null if it had no vote then.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-nullable" = true))]
        pub signed_last_block: Option<Option<bool>>,
        /// Whether the next step towards a vote is to bond money for its key, which has none.
        pub needs_bond: bool,
        /// The text of `status` without its general advice to bond, for a caller that has its own; null unless `needs_bond`.
        pub status_without_advice: Option<String>,
        /// The name that its node claims, if this node knows one. Anyone can claim any name, so show it beside the key.
        pub name: Option<String>,
        /// The contact that its node claims, if this node knows one.
        pub contact: Option<String>,
        /// The height from which on this node has all blocks; null while its disk does not answer.
        pub first_block: Option<Height>,
        /// The time of that block, or of the network's start for block 1, in milliseconds.
        pub first_block_ms: Option<u64>,
        /// The room for blocks and their index rows (`node.prune`), in bytes; null if there is no such limit.
        pub prune_bytes: Option<u64>,
        /// The estimated part of that room in use. The last 12 epochs can exceed it.
        pub prune_used_bytes: Option<u64>,
        /// The reason why this node might not start again if it were stopped now, such as a missing file.
        pub start_obstacle: Option<String>,
    }

    /// The state of consensus, and the network's fixed parameters.
    #[schemars(inline)]
    pub struct ConsensusInfo {
        /// Height of the next block.
        pub height: Height,
        /// Its current round.
        pub round: Round,
        /// Its epoch.
        pub epoch: Epoch,
        /// The proposer of that round.
        pub proposer: Option<PublicKey>,
        /// Number of validators, seats included.
        pub validators: usize,
        /// Their number in the next epoch.
        pub next_validators: usize,
        /// Their weight.
        pub total_weight: Weight,
        /// The weight that a quorum needs.
        pub quorum_weight: Weight,
        /// Time of the last block.
        pub last_block_time_ms: u64,
        /// Number of open sampling polls.
        pub polls: usize,
        /// Whether the epoch is closing. New payments then wait for the next epoch.
        pub sealing: bool,
        /// First height of this epoch.
        pub epoch_start: Height,
        /// Length of an epoch in blocks.
        pub epoch_blocks: u64,
        /// Target time between blocks.
        pub block_interval_ms: u64,
        /// New money per block.
        pub block_reward_units: Amount,
        /// Number of blocks for which a withdrawn bond stays locked.
        pub unbonding_blocks: u64,
    }
}
