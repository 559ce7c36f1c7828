//! Grows the ledger of a running network, for runs that meet a large one.
//!
//! The outputs come from real transactions, so any release can be measured. Each round pays random addresses from one
//! narrow range. The result is as random as a real ledger, but a checkpoint changes only a few pages of the indexes by
//! owner, so ten million outputs take minutes instead of hours.

use super::funding::{fee_rate, fund_owners};
use super::sign::account_keys;
use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::rpc::NodeClient;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha12Rng;
use serde_json::json;
use std::sync::Arc;
use timecoin_api::OutputSet;
use timecoin_core::bounds::CHECKPOINT_ROWS;
use timecoin_protocol::address::Owner;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::Input;

/// Number of outputs in one round. It makes the nodes write all earlier ones to their disks (D-10).
const ROUND_OUTPUTS: usize = CHECKPOINT_ROWS;

/// Coins that the nodes have only on their disks, each with a key of its own.
pub(super) struct OldCoins {
    pub keys: Vec<SecretKey>,
    pub coins: Vec<Input>,
    /// The fee rate for which they were made.
    pub fee_rate: u64,
}

/// Brings the ledger to at least `outputs` outputs, and returns `count` of them in random order.
pub(super) async fn grow(
    clients: &[Arc<NodeClient>],
    endpoints: &Endpoints,
    outputs: usize,
    count: usize,
    seed: u64,
) -> Result<OldCoins, Failure> {
    let mut rng = ChaCha12Rng::seed_from_u64(seed);
    rng.set_stream(2); // the plan and the keys have the same seed
    let first = clients.first().ok_or(Failure::Funds { found: 0, needed: count })?;
    let present = first.call::<OutputSet>("gettxoutsetinfo", json!([])).await?.txouts as usize;
    let early = outputs.saturating_sub(present + count + ROUND_OUTPUTS);
    let rounds = early.div_ceil(ROUND_OUTPUTS);
    for round in 0..rounds {
        eprintln!("growing the ledger: {} of {outputs} outputs", present + round * early / rounds);
        let owners = strangers(early.div_ceil(rounds), round, rounds, &mut rng);
        fund_owners(clients, endpoints, &owners, owners.len(), lasting_fee_rate(clients).await?).await?;
    }

    let fee_rate = lasting_fee_rate(clients).await?;
    let owner = |key: &SecretKey| Owner::from(&key.public());
    let mut keys = account_keys(seed, count);
    keys.sort_by_cached_key(owner);
    let mut coins = Vec::new();
    for owners in keys.iter().map(owner).collect::<Vec<_>>().chunks(ROUND_OUTPUTS) {
        coins.extend(fund_owners(clients, endpoints, owners, owners.len(), fee_rate).await?);
    }
    let last = strangers(ROUND_OUTPUTS, 0, outputs.div_ceil(ROUND_OUTPUTS), &mut rng);
    fund_owners(clients, endpoints, &last, last.len(), fee_rate).await?;

    let mut owned: Vec<_> = keys.into_iter().zip(coins).collect();
    owned.shuffle(&mut rng);
    let (keys, coins) = owned.into_iter().unzip();
    Ok(OldCoins { keys, coins, fee_rate })
}

/// Returns a fee rate that still suffices in the next epoch. The large blocks of a growing ledger can double it (L-11).
async fn lasting_fee_rate(clients: &[Arc<NodeClient>]) -> Result<u64, Failure> {
    Ok(fee_rate(clients).await?.saturating_mul(2))
}

/// Returns `count` random addresses from one of `ranges` equal ranges.
fn strangers(count: usize, range: usize, ranges: usize, rng: &mut ChaCha12Rng) -> Vec<Owner> {
    let width = u64::MAX / ranges.max(1) as u64;
    let stranger = |_| {
        let mut owner = Owner(rng.random());
        owner.0[..8].copy_from_slice(&(range as u64 * width + rng.random_range(0..width)).to_be_bytes());
        owner
    };
    (0..count).map(stranger).collect()
}
