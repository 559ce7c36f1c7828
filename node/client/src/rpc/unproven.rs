//! Typed calls to a node. Their answers are the node's word; [`Chain`](crate::Chain) checks proofs.

use crate::keys::Coin;
use crate::rpc::{ChainInfo, ListedOutput};
use crate::{Client, Error, RpcFailure};
use serde::Deserialize;
use std::time::Duration;
use timecoin_api::{self as api, LockKind};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::rules::{Limits, RuleSet};
use timecoin_protocol::transaction::{Input, OutPoint, Transaction};

/// Maximum number of outputs read per address, the largest first.
const OUTPUTS_MAX: usize = 1_000_000;
/// Number of outputs requested per page.
const PAGE_OUTPUTS: usize = 1_000;

/// The network of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct Network {
    /// Kind of network.
    #[serde(rename = "chain")]
    pub kind: NetworkKind,
    /// Genesis hash, which every signature covers.
    pub genesis_hash: GenesisHash,
    /// Height of the last block.
    pub blocks: u64,
    /// Whether the node is still catching up. In a [`Chain`](crate::Chain), also whether it is cut off.
    #[serde(rename = "initialblockdownload")]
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

/// The lock of an output.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum LockShape {
    /// Spendable at any time.
    Address {},
    /// Bonded.
    Bond {
        /// The validator that the bond backs.
        validator: PublicKey,
    },
    /// Withdrawn from a bond.
    Unbonding {},
}

/// An unspent output.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Unspent {
    txid: Txid,
    vout: u32,
    /// The amount.
    pub amount: Amount,
    /// Its lock.
    pub lock: LockShape,
    /// Whether a payment may spend it now.
    pub spendable: bool,
    /// Part of the amount that is lost when it is spent.
    burns: Amount,
}

impl Unspent {
    /// Converts an entry of `listunspent`, unless its kind of lock is unknown.
    pub(crate) fn of(ListedOutput { txid, vout, amount, lock, spendable, burns }: ListedOutput) -> Option<Self> {
        let lock = match lock.kind {
            LockKind::Address => LockShape::Address {},
            LockKind::Bond => LockShape::Bond { validator: lock.validator? },
            LockKind::Unbonding => LockShape::Unbonding {},
            _ => return None,
        };
        Some(Self { txid, vout, amount, lock, spendable, burns })
    }

    /// Returns it as a coin of `owner`, if a payment may spend it now.
    pub(crate) fn coin(&self, owner: Owner) -> Option<Coin> {
        let Input { outpoint, amount } = self.input();
        self.spendable.then_some(Coin { outpoint, amount, burns: self.burns, owner })
    }

    /// Returns the input that spends it, with the amount that the node says it holds.
    pub const fn input(&self) -> Input {
        Input { outpoint: OutPoint { txid: self.txid, index: self.vout }, amount: self.amount }
    }
}

/// Returns all unspent outputs of an owner.
pub async fn unspent(client: &Client, owner: &Owner, network: NetworkKind) -> Result<Vec<Unspent>, RpcFailure> {
    let address = address_text(owner, network);
    let mut all: Vec<Unspent> = Vec::new();
    loop {
        let page = client.outputs(&address, all.last().map(Unspent::input), PAGE_OUTPUTS).await?;
        let last = page.len() < PAGE_OUTPUTS;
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

/// Submits a transaction to a node.
pub async fn submit(client: &Client, transaction: &Transaction) -> Result<(), RpcFailure> {
    client.submit(transaction, None).await
}

/// The status of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Finality {
    /// `pending`, `contested`, `prepared`, `final`, `committed`, `rejected`.
    pub status: String,
    /// Height of its block.
    pub height: Option<u64>,
    /// Time from admission to finality at the node, in milliseconds.
    pub finality_ms: Option<u64>,
    /// Human-readable reason for a rejection.
    reason_text: Option<String>,
    /// Whether a rejection is for good.
    never_final: Option<bool>,
}

impl Finality {
    fn of(api::Finality { status, times, .. }: api::Finality) -> Self {
        Self {
            status: status.status.as_str().to_owned(),
            height: status.height.map(|height| height.0),
            finality_ms: times.finality_ms,
            reason_text: status.reason_text,
            never_final: status.never_final,
        }
    }
}

/// Waits until a transaction is final.
///
/// # Errors
/// [`Error::Rejected`] if the node says that it can never be final, [`Error::NotFinal`] if the node
/// only dropped it, and [`Error::Rpc`] if nothing was decided within `wait`.
pub async fn wait_final(client: &Client, txid: &Txid, wait: Duration) -> Result<Finality, Error> {
    rejected(Finality::of(client.awaited_finality(txid, wait).await?), txid)
}

fn rejected(finality: Finality, txid: &Txid) -> Result<Finality, Error> {
    if finality.status != "rejected" {
        return Ok(finality);
    }
    let reason = finality.reason_text.unwrap_or_else(|| "no reason given".to_owned());
    if finality.never_final == Some(true) {
        return Err(Error::Rejected { txid: *txid, reason });
    }
    // This node dropped the payment, but others may still have it.
    Err(Error::NotFinal { txid: *txid, reason, was_accepted: true })
}

/// Returns the current status of a transaction.
pub async fn finality(client: &Client, txid: &Txid) -> Result<Finality, Error> {
    rejected(Finality::of(client.finality(txid).await?), txid)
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

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Regression test: a payment that one node dropped with its ancestor, or for the fees of a new
    /// epoch, was reported as one that will never be final.
    #[test]
    fn only_a_payment_that_can_never_be_final_has_failed() {
        let cases = [
            ("conflict", Some(true), true),
            ("ancestor", Some(true), true),
            ("ancestor", Some(false), false),
            ("evicted", Some(false), false),
            ("ancestor", None, false),
            ("fee-too-low", None, false),
            ("expired", None, false),
        ];
        for (reason, never_final, has_failed) in cases {
            let mut answer = json!({"status": "rejected", "reason": reason});
            never_final.into_iter().for_each(|never_final| answer["never_final"] = json!(never_final));
            match rejected(serde_json::from_value(answer).unwrap(), &Txid([1; 32])) {
                Err(Error::Rejected { .. }) if has_failed => {}
                Err(Error::NotFinal { .. }) if !has_failed => {}
                other => panic!("{reason}, {never_final:?}: {other:?}"),
            }
        }
    }
}
