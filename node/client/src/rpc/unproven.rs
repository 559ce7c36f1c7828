//! Typed calls to a node. Their answers are the node's word; [`Chain`](crate::Chain) checks proofs.

use crate::keys::Coin;
use crate::rpc::{ChainInfo, Unspent};
use crate::{Client, RpcFailure};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::rules::{Limits, RuleSet};

/// Maximum number of outputs read per address, the largest first.
const OUTPUTS_MAX: usize = 1_000_000;
/// Number of outputs requested per page.
const PAGE_OUTPUTS: usize = 1_000;
/// Number of outputs on the first page if only large ones are wanted, which are usually few.
const FIRST_PAGE_OUTPUTS: usize = 50;

/// The network of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network {
    /// Kind of network.
    pub kind: NetworkKind,
    /// Genesis hash, which every signature covers.
    pub genesis_hash: GenesisHash,
    /// Height of the last block.
    pub blocks: u64,
    /// Whether the node is still catching up. In a [`Chain`](crate::Chain), also whether it is cut off.
    pub is_behind: bool,
}

impl Network {
    pub(crate) const fn of(info: &ChainInfo) -> Self {
        let is_behind = info.initialblockdownload;
        Self { kind: info.chain, genesis_hash: info.genesis_hash, blocks: info.blocks.0, is_behind }
    }
}

/// Asks a node for its network.
pub async fn network(client: &Client) -> Result<Network, RpcFailure> {
    Ok(Network::of(&client.chain_info().await?))
}

/// Returns all unspent outputs of an owner.
pub(crate) async fn unspent(client: &Client, owner: &Owner, network: NetworkKind) -> Result<Vec<Unspent>, RpcFailure> {
    largest_unspent(client, &address_text(owner, network), 0).await
}

/// Returns the largest unspent outputs of an address, which include all of at least `units_min`.
pub(crate) async fn largest_unspent(
    client: &Client,
    address: &str,
    units_min: u64,
) -> Result<Vec<Unspent>, RpcFailure> {
    let mut all: Vec<Unspent> = Vec::new();
    loop {
        let limit = if units_min > 0 && all.is_empty() { FIRST_PAGE_OUTPUTS } else { PAGE_OUTPUTS };
        let page = client.outputs(address, all.last().map(Unspent::input), limit).await?;
        let last = page.len() < limit || page.last().is_some_and(|output| output.input().amount.units() < units_min);
        all.extend(page);
        if last || all.len() >= OUTPUTS_MAX {
            return Ok(all);
        }
    }
}

/// Returns the coins that `keys` can spend.
pub async fn coins(client: &Client, keys: &[SecretKey], network: NetworkKind) -> Result<Vec<Coin>, RpcFailure> {
    let mut coins = Vec::new();
    for key in keys {
        let owner = Owner::from(&key.public());
        let outputs = unspent(client, &owner, network).await?;
        coins.extend(outputs.iter().filter_map(|output| output.coin(owner)));
    }
    Ok(coins)
}

/// Returns the current minimum fee rate, in units per byte (L-11).
pub async fn fee_rate(client: &Client) -> Result<u64, RpcFailure> {
    client.fee_rate().await
}

/// Returns the limits and prices in force, as a node states them.
pub(crate) fn limits(ChainInfo { rules, .. }: &ChainInfo) -> Limits {
    let mut limits = *RuleSet::FIRST.limits();
    limits.transaction_bytes_max = rules.transaction_bytes_max;
    limits.inputs_max = rules.inputs_max;
    limits.outputs_max = rules.outputs_max;
    limits.memo_bytes_max = rules.memo_bytes_max;
    limits.dust_units = rules.dust_units.units();
    limits.priced_bytes_min = rules.priced_bytes_min;
    limits.priced_bytes_per_new_output = rules.priced_bytes_per_new_output;
    limits.bond_units_min = rules.bond_units_min.units();
    limits.unbonding_units_min = rules.unbonding_units_min.units();
    limits
}
