//! The engine's configuration and gauges.

use crate::genesis::Genesis;
use crate::hash::BlockHash;
use crate::keys::SecretKey;
use crate::rules::RuleSet;
use crate::snow::Sampling;
use alloc::sync::Arc;

/// Local timeouts and limits. None of them affects safety.
#[derive(Clone, Debug)]
pub struct Tuning {
    /// Maximum number of transactions in the pool that are not final (P-5).
    pub pool_transactions_max: usize,
    /// Maximum total size of the transactions in the pool, in bytes.
    pub pool_bytes_max: usize,
    /// Cap on the time that votes are held for batching, in milliseconds (F-6). A payment can meet it in both
    /// phases, so the default of 40 adds at most 80 ms to finality. Sets of fewer than 20 validators stay below
    /// that default, and sets of over 200 may exceed it.
    pub vote_interval_ms: u64,
    /// Sampling parameters for contested transactions in large validator sets (S-7).
    pub sampling: Sampling,
    /// First timeout of the propose step, in milliseconds.
    pub propose_timeout_ms: u64,
    /// First timeout of the prevote and precommit steps, in milliseconds.
    pub vote_timeout_ms: u64,
    /// Latest rule set that this node changes to. It holds at a change to a later one (U-5).
    pub rules_max: RuleSet,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            pool_transactions_max: 10_000,
            pool_bytes_max: 300_000_000,
            vote_interval_ms: 40,
            sampling: Sampling::default(),
            propose_timeout_ms: 1_000,
            vote_timeout_ms: 500,
            rules_max: RuleSet::NEWEST,
        }
    }
}

/// Configuration of the engine.
#[derive(Clone, Debug)]
pub struct Config {
    /// The network.
    pub genesis: Arc<Genesis>,
    /// The validator key; `None` for a node that only follows.
    pub key: Option<SecretKey>,
    /// Local timeouts and limits.
    pub tuning: Tuning,
    /// State of the key's vote history (D-14).
    pub past: super::Past,
    /// Seed of all randomness: from the operating system in a node, from the run's seed in a
    /// simulation.
    pub seed: [u8; 32],
}

/// Numbers for gauges and status lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gauges {
    /// Transactions in the pool, including final ones.
    pub pool_transactions: usize,
    /// Total size of the transactions in the pool, in bytes.
    pub pool_bytes: usize,
    /// Transactions that are final but not yet in a block.
    pub pool_final: usize,
    /// Transactions in the pool that have a conflict.
    pub pool_contested: usize,
    /// Fee rate that a payment needs for a vote now (P-6); `None` if there is no room for any.
    pub vote_rate: Option<u64>,
    /// Transactions waiting for unknown inputs.
    pub orphans: usize,
    /// Polls in flight.
    pub polls: usize,
    /// Last committed height.
    pub height: u64,
    /// Hash of the last committed block.
    pub tip: Option<BlockHash>,
    /// Round of the current height.
    pub round: u32,
    /// Current epoch.
    pub epoch: u64,
    /// Whether this node signs, and if not, why.
    pub signing: super::Signing,
}
