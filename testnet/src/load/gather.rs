//! Collects the data for [`check`](super::check) from every node.

use super::board::Board;
use super::check::{Evidence, PairEvidence, PaymentEvidence};
use super::watch::standing;
use crate::failure::Failure;
use crate::rpc::{BlockInfo, NodeClient, PoolInfo, Standing};
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_api::OutputSet;
use timecoin_protocol::codec::decode;
use timecoin_protocol::genesis::Genesis;

/// Time allowed for all nodes to report the same height.
const AGREE_TIMEOUT: Duration = Duration::from_secs(30);
/// Polling interval while waiting for the same height.
const AGREE_PERIOD: Duration = Duration::from_millis(20);
/// Maximum number of concurrent status queries.
const QUESTIONS_AT_ONCE: usize = 128;
/// Maximum number of concurrent block requests.
const BLOCKS_AT_ONCE: usize = 4;
/// Largest genesis description, in bytes.
const GENESIS_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The data collected after a run.
#[derive(Clone, Debug)]
pub struct Findings {
    /// The input of the checks.
    pub evidence: Evidence,
    /// Payment count and size of each block of the run.
    pub blocks: Vec<(u64, u64)>,
}

/// Collects the findings. `first_height` is the first block of the run.
///
/// # Errors
/// A node does not answer, or the nodes do not reach one height.
pub async fn gather(clients: &[Arc<NodeClient>], board: &Board, first_height: u64) -> Result<Findings, Failure> {
    let genesis = genesis(clients).await?;
    let outputs = same_height(clients).await?;
    let height = outputs.iter().map(|outputs| outputs.height.0).min().unwrap_or_default();
    let headers = try_join_all(clients.iter().map(|client| block(client, height))).await?;
    let chain = chain(clients, first_height, height).await?;
    let pools = clients.iter().map(|client| client.call::<PoolInfo>("getmempoolinfo", json!([])));
    let pools = try_join_all(pools).await?.into_iter().map(|pool| pool.size).collect();
    let evidence = Evidence {
        outputs,
        headers: headers.into_iter().map(|block| (block.hash, block.utxo_set)).collect(),
        genesis_units: genesis.outputs.iter().map(|output| output.amount.units()).sum(),
        reward_units: genesis.params.block_reward_units,
        chain: chain.iter().flat_map(|block| block.tx.iter().copied()).collect(),
        payments: payments(board),
        pairs: pairs(clients, board).await?,
        pools,
    };
    let payments_in = |block: &BlockInfo| (block.tx.len() as u64).saturating_sub(1);
    Ok(Findings { evidence, blocks: chain.iter().map(|block| (payments_in(block), block.size)).collect() })
}

async fn genesis(clients: &[Arc<NodeClient>]) -> Result<Genesis, Failure> {
    let malformed = |why: &str| Failure::Runtime(std::io::Error::other(format!("the genesis is malformed: {why}")));
    let first = clients.first().ok_or_else(|| malformed("no node"))?;
    let text: String = first.call("getblock", json!([0, 0])).await?;
    let bytes = hex::decode(text).map_err(|error| malformed(&error.to_string()))?;
    decode(&bytes, GENESIS_BYTES_MAX).map_err(|error| malformed(&error.to_string()))
}

/// Retries until all nodes report the same height, since new blocks keep arriving.
async fn same_height(clients: &[Arc<NodeClient>]) -> Result<Vec<OutputSet>, Failure> {
    let deadline = Instant::now() + AGREE_TIMEOUT;
    loop {
        let calls = clients.iter().map(|client| client.call::<OutputSet>("gettxoutsetinfo", json!([])));
        let outputs = try_join_all(calls).await?;
        let height = outputs.first().map(|outputs| outputs.height);
        if outputs.iter().all(|outputs| Some(outputs.height) == height) {
            return Ok(outputs);
        }
        if Instant::now() > deadline {
            return Err(Failure::Timeout { what: "one height at every node", seconds: AGREE_TIMEOUT.as_secs() });
        }
        tokio::time::sleep(AGREE_PERIOD).await;
    }
}

async fn block(client: &NodeClient, height: u64) -> Result<BlockInfo, Failure> {
    Ok(client.call("getblock", json!([height, 1])).await?)
}

/// Reads the run's blocks from the first node. Nodes that agree on the last block have the same
/// ones.
async fn chain(clients: &[Arc<NodeClient>], first: u64, last: u64) -> Result<Vec<BlockInfo>, Failure> {
    let Some(client) = clients.first() else { return Ok(Vec::new()) };
    let blocks = (first..=last).map(|height| block(client, height));
    futures::stream::iter(blocks).buffered(BLOCKS_AT_ONCE).try_collect().await
}

fn payments(board: &Board) -> Vec<PaymentEvidence> {
    let all = board.plan.payments.iter().zip(&board.records).zip(&board.txids);
    let unopposed = all.filter(|((payment, _), _)| payment.pair.is_none());
    let evidence = unopposed.map(|((_, record), txid)| PaymentEvidence {
        txid: *txid,
        accepted: record.accepted.at_us().is_some(),
        was_final: record.finished.at_us().or(record.remote.at_us()).is_some(),
    });
    evidence.collect()
}

async fn pairs(clients: &[Arc<NodeClient>], board: &Board) -> Result<Vec<PairEvidence>, Failure> {
    let accepted = |index: &usize| board.records.get(*index).is_some_and(|record| record.accepted.at_us().is_some());
    let begun = board.plan.pairs.iter().enumerate().filter(|(_, halves)| halves.iter().any(accepted));
    let questions = begun.map(|(pair, halves)| pair_evidence(clients, board, pair, *halves));
    futures::stream::iter(questions)
        .buffer_unordered(QUESTIONS_AT_ONCE)
        .try_filter_map(|found| async { Ok(found) })
        .try_collect()
        .await
}

async fn pair_evidence(
    clients: &[Arc<NodeClient>],
    board: &Board,
    pair: usize,
    [first, second]: [usize; 2],
) -> Result<Option<PairEvidence>, Failure> {
    let (Some(a), Some(b)) = (board.txids.get(first), board.txids.get(second)) else { return Ok(None) };
    let mut standings: Vec<[Option<Standing>; 2]> = Vec::with_capacity(clients.len());
    for client in clients {
        standings.push([standing(client, a).await?, standing(client, b).await?]);
    }
    let was_final = [0, 1].map(|half| (0..clients.len()).any(|node| board.half_final_us(pair, half, node).is_some()));
    Ok(Some(PairEvidence { txids: [*a, *b], standings, was_final, settled_ms: settled_ms(board, pair, first) }))
}

/// Returns a double spend's settling time. It counts from the planned send time, so a late
/// generator cannot improve it.
pub fn settled_ms(board: &Board, pair: usize, first: usize) -> Option<u64> {
    let due_us = board.plan.payments.get(first)?.due_us;
    Some(board.settled_us(pair)?.saturating_sub(due_us) / 1_000)
}
