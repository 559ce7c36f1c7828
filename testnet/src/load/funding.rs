//! Splits the funded accounts' money into one coin per payment, using two layers of transactions
//! that are committed before the run.

use super::sign::COIN_UNITS;
use super::watch::standing;
use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::rpc::{CallError, NodeClient, PoolInfo};
use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_api::StatusName;
use timecoin_client::{Chain, Error, Trust, unproven};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{DUST_UNITS, FEE_RATE_MIN, TRANSACTION_BYTES_MAX};
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::ledger::priced_bytes;
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, Transaction, TransactionBody};

/// Number of outputs per funding transaction, excluding change.
const FAN_OUT: usize = 250;
/// Fee of every fan-out, in units at a fee rate of 1: enough for the largest transaction with as
/// many outputs (L-5).
const FAN_OUT_FEE_UNITS: u64 = priced_bytes(TRANSACTION_BYTES_MAX, FAN_OUT);
/// Maximum number of funding transactions in flight.
const AT_ONCE: usize = 32;
/// Longest that a transaction may take to become final.
const FINAL_TIMEOUT: Duration = Duration::from_secs(40);
/// Longest that a node may refuse a transaction as busy. On a large ledger it does so for a whole checkpoint (D-10).
const BUSY_TIMEOUT: Duration = Duration::from_secs(300);
/// Time allowed for the pools to drain.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);
/// Polling interval while the pools drain.
const DRAIN_PERIOD: Duration = Duration::from_millis(100);

const _: () = assert!(FAN_OUT < timecoin_protocol::bounds::OUTPUTS_MAX, "the change has room");

/// A coin of a funded account.
struct Purse {
    key: SecretKey,
    coin: Input,
    /// The node that receives all its transactions, so that it always knows their parents.
    chain: Chain,
}

/// One transaction of the second layer: coins `first..first + count`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Batch {
    first: usize,
    count: usize,
}

impl Batch {
    /// Returns the money that its input must hold, in units at a fee rate of 1.
    const fn units(self) -> u64 {
        self.count as u64 * COIN_UNITS + FAN_OUT_FEE_UNITS
    }
}

/// Returns the current minimum fee rate (L-11).
///
/// # Errors
/// The first node does not answer.
pub async fn fee_rate(clients: &[Arc<NodeClient>]) -> Result<u64, Failure> {
    let Some(client) = clients.first() else { return Ok(FEE_RATE_MIN) };
    Ok(unproven::fee_rate(client.node()).await.map_err(CallError::from)?)
}

/// Makes `count` coins for payments at `fee_rate`; coin `k` belongs to key `k % keys`. Returns when
/// all nodes have them in blocks, and empty pools.
///
/// # Errors
/// The funded accounts are too poor, or a node refuses or does not finish a transaction.
pub async fn fund(
    clients: &[Arc<NodeClient>],
    endpoints: &Endpoints,
    keys: &[SecretKey],
    count: usize,
    fee_rate: u64,
) -> Result<Vec<Input>, Failure> {
    let owners: Vec<Owner> = keys.iter().map(|key| Owner::from(&key.public())).collect();
    fund_owners(clients, endpoints, &owners, count, fee_rate).await
}

/// Like [`fund`], for addresses.
pub(super) async fn fund_owners(
    clients: &[Arc<NodeClient>],
    endpoints: &Endpoints,
    owners: &[Owner],
    count: usize,
    fee_rate: u64,
) -> Result<Vec<Input>, Failure> {
    let purses = purses(clients, endpoints).await?;
    let shares = shares(count, purses.len())?;
    let work = purses.iter().zip(&shares).filter(|(_, share)| !share.is_empty());
    let genesis = &endpoints.genesis_hash;
    let made: Vec<Vec<(Batch, Txid)>> = futures::stream::iter(work)
        .map(|(purse, share)| spread(purse, share, owners, (genesis, fee_rate)))
        .buffer_unordered(AT_ONCE)
        .try_collect()
        .await?;
    let mut made: Vec<(Batch, Txid)> = made.into_iter().flatten().collect();
    // Empty pools alone would not show it: a node may have yet to hear of a transaction.
    let committed = tokio::time::timeout(DRAIN_TIMEOUT, committed(clients, &made)).await;
    committed.map_err(|_| Failure::Timeout { what: "a block with the coins", seconds: DRAIN_TIMEOUT.as_secs() })??;
    drained(clients, Instant::now() + DRAIN_TIMEOUT).await?;
    made.sort_by_key(|(batch, _)| batch.first);
    let coin = Amount(COIN_UNITS.saturating_mul(fee_rate));
    let coins = made.iter().flat_map(|(batch, txid)| {
        let indices = 0..u32::try_from(batch.count).unwrap_or(u32::MAX);
        indices.map(|index| Input { outpoint: OutPoint { txid: *txid, index }, amount: coin })
    });
    Ok(coins.collect())
}

/// Waits until all nodes have the funding transactions in blocks.
async fn committed(clients: &[Arc<NodeClient>], made: &[(Batch, Txid)]) -> Result<(), CallError> {
    for client in clients {
        for (_, txid) in made {
            while standing(client, txid).await?.is_none_or(|standing| standing.status != StatusName::Committed) {
                tokio::time::sleep(DRAIN_PERIOD).await;
            }
        }
    }
    Ok(())
}

/// Returns the largest coin of each funded account.
async fn purses(clients: &[Arc<NodeClient>], endpoints: &Endpoints) -> Result<Vec<Purse>, Failure> {
    let trust = Trust { genesis: Some(endpoints.genesis_hash), ..Trust::default() };
    let mut purses = Vec::new();
    for (account, client) in endpoints.accounts.iter().zip(clients.iter().cycle()) {
        let Some(key) = account.key() else { continue };
        let chain = Chain::connect(client.node().clone(), trust.clone()).await?;
        let coins = unproven::coins(chain.client(), std::slice::from_ref(&key), chain.network().kind)
            .await
            .map_err(timecoin_client::Error::from)?;
        let largest = coins.into_iter().max_by_key(|coin| coin.amount);
        purses.extend(largest.map(|coin| Purse {
            key,
            coin: Input { outpoint: coin.outpoint, amount: coin.amount },
            chain,
        }));
    }
    Ok(purses)
}

/// Distributes the coins to create among the accounts.
fn shares(count: usize, purses: usize) -> Result<Vec<Vec<Batch>>, Failure> {
    let mut shares = vec![Vec::new(); purses];
    let batches = (0..count).step_by(FAN_OUT).map(|first| Batch { first, count: FAN_OUT.min(count - first) });
    for (at, batch) in batches.enumerate() {
        let share = shares.get_mut(at % purses.max(1)).filter(|share| share.len() < FAN_OUT);
        share.ok_or(Failure::Funds { found: purses, needed: count.div_ceil(FAN_OUT * FAN_OUT) })?.push(batch);
    }
    Ok(shares)
}

/// Sends both layers of one account's funding transactions.
async fn spread(
    purse: &Purse,
    share: &[Batch],
    owners: &[Owner],
    (genesis, fee_rate): (&GenesisHash, u64),
) -> Result<Vec<(Batch, Txid)>, Failure> {
    let own = Owner::from(&purse.key.public());
    let at_rate = |units: u64| units.saturating_mul(fee_rate);
    let mut outputs: Vec<Output> = share.iter().map(|batch| output(at_rate(batch.units()), own)).collect();
    let spent: u64 = share.iter().map(|batch| batch.units()).sum::<u64>() + FAN_OUT_FEE_UNITS;
    let poor = Failure::Funds { found: 0, needed: share.len() };
    let change = purse.coin.amount.units().checked_sub(at_rate(spent)).ok_or(poor)?;
    if change >= DUST_UNITS {
        outputs.push(output(change, own));
    }
    let parent = finish(purse, purse.coin, outputs, None, genesis).await?;
    let children = share.iter().zip(0..).map(|(batch, index)| async move {
        let owner = |coin: usize| owners.get(coin % owners.len().max(1)).copied().unwrap_or(own);
        let outputs =
            (batch.first..batch.first + batch.count).map(|coin| output(at_rate(COIN_UNITS), owner(coin))).collect();
        let input = Input { outpoint: OutPoint { txid: parent, index }, amount: Amount(at_rate(batch.units())) };
        let txid = finish(purse, input, outputs, None, genesis).await?;
        Ok((*batch, txid))
    });
    futures::stream::iter(children).buffer_unordered(AT_ONCE).try_collect().await
}

const fn output(units: u64, owner: Owner) -> Output {
    Output { amount: Amount(units), lock: Lock::Address(owner) }
}

/// Bonds `amount` of the richest funded account for `validator`, and waits until that is final.
pub(crate) async fn bond(
    client: Arc<NodeClient>,
    endpoints: &Endpoints,
    validator: &SecretKey,
    amount: Amount,
) -> Result<(), Failure> {
    let clients = [client];
    let fee = FAN_OUT_FEE_UNITS.saturating_mul(fee_rate(&clients).await?);
    let purses = purses(&clients, endpoints).await?;
    let poor = || Failure::Funds { found: 0, needed: 1 };
    let purse = purses.iter().max_by_key(|purse| purse.coin.amount).ok_or_else(poor)?;
    let change = purse.coin.amount.units().checked_sub(amount.units().saturating_add(fee)).ok_or_else(poor)?;
    let owner = Owner::from(&purse.key.public());
    let outputs =
        vec![Output { amount, lock: Lock::Bond { validator: validator.public(), owner } }, output(change, owner)];
    finish(purse, purse.coin, outputs, Some(validator), &endpoints.genesis_hash).await.map(drop)
}

/// Sends a transaction, with a validator's consent if it bonds, and waits until it is final.
async fn finish(
    purse: &Purse,
    input: Input,
    outputs: Vec<Output>,
    validator: Option<&SecretKey>,
    genesis: &GenesisHash,
) -> Result<Txid, Failure> {
    let body = TransactionBody { inputs: vec![input], outputs, memo: Vec::new(), signers: Vec::new() };
    let keys: Vec<&SecretKey> = [&purse.key].into_iter().chain(validator).collect();
    let transaction = Transaction::sign(body, &keys, genesis);
    // Runs at a multiple of the minimum fee exceed the node's default ceiling on purpose.
    let max_fee = transaction.body.fee();
    let end = Instant::now() + BUSY_TIMEOUT;
    loop {
        match purse.chain.send(&transaction, max_fee, FINAL_TIMEOUT).await {
            // A busy node has not decided it. Offering the same transaction again cannot pay twice.
            Err(Error::NotFinal { .. }) if Instant::now() < end => {}
            sent => return Ok(sent?.txid),
        }
    }
}

/// Waits until all pools are empty.
///
/// # Errors
/// The deadline passed.
pub async fn drained(clients: &[Arc<NodeClient>], deadline: Instant) -> Result<(), Failure> {
    let begin = Instant::now();
    for client in clients {
        while client.call::<PoolInfo>("getmempoolinfo", json!([])).await?.size > 0 {
            if Instant::now() > deadline {
                return Err(Failure::Timeout {
                    what: "an empty pool at every node",
                    seconds: begin.elapsed().as_secs(),
                });
            }
            tokio::time::sleep(DRAIN_PERIOD).await;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_coin_is_made_once_and_the_work_is_spread() {
        let shares = shares(1_001, 3).unwrap();
        let mut batches: Vec<Batch> = shares.iter().flatten().copied().collect();
        batches.sort_by_key(|batch| batch.first);
        let mut next = 0;
        for batch in batches {
            assert_eq!(batch.first, next);
            next += batch.count;
        }
        assert_eq!(next, 1_001);
        assert_eq!(shares.iter().map(Vec::len).collect::<Vec<_>>(), [2, 2, 1]);
    }

    #[test]
    fn too_few_purses_are_an_error_not_a_short_run() {
        assert!(matches!(shares(FAN_OUT * FAN_OUT + 1, 1), Err(Failure::Funds { found: 1, needed: 2 })));
        assert!(matches!(shares(1, 0), Err(Failure::Funds { .. })));
        assert!(shares(0, 0).unwrap().is_empty());
    }

    #[test]
    fn the_largest_run_is_within_reach_of_ten_accounts() {
        assert!(shares(crate::load::plan::PAYMENTS_MAX, 10).is_ok());
    }
}
