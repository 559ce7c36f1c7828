//! Waits after the last fault until every accepted payment is settled.

use super::courier::Couriers;
use crate::failure::Failure;
use crate::load::board::Board;
use crate::load::watch::standing;
use crate::rpc::{BlockInfo, NodeClient};
use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::json;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_protocol::hash::Txid;

/// Interval between checks for unsettled payments.
const PERIOD: Duration = Duration::from_millis(200);
/// Time to wait for unsettled payments before checking whether any node still knows them.
const WAIT_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of concurrent requests.
const AT_ONCE: usize = 16;

/// The part of the chain read so far.
#[derive(Debug)]
struct Chain {
    next: u64,
    txids: HashSet<Txid>,
}

/// Waits until each accepted payment or its conflicting one is in a block, or until `deadline`.
/// Resends payments whose node was killed before gossiping them, and returns their number.
///
/// # Errors
/// A node does not answer.
pub async fn settle(
    clients: &[Arc<NodeClient>],
    couriers: &Couriers,
    board: &Board,
    first_height: u64,
    deadline: Instant,
) -> Result<u64, Failure> {
    let mut chain = Chain { next: first_height, txids: HashSet::new() };
    let mut lost = 0;
    let mut asked = Instant::now();
    loop {
        chain.read_on(clients).await?;
        let open: Vec<usize> = (0..board.records.len()).filter(|index| is_open(board, &chain, *index)).collect();
        if open.is_empty() || Instant::now() > deadline {
            return Ok(lost);
        }
        if asked.elapsed() > WAIT_TIMEOUT {
            asked = Instant::now();
            for index in unknown(clients, board, &open).await? {
                lost += 1;
                let delivery = couriers.deliver(index);
                // The overall deadline also bounds the retries.
                let _ = tokio::time::timeout_at(deadline.into(), delivery).await;
            }
        }
        tokio::time::sleep(PERIOD).await;
    }
}

fn is_open(board: &Board, chain: &Chain, index: usize) -> bool {
    let Some(record) = board.records.get(index) else { return false };
    let in_chain = |index: usize| board.txids.get(index).is_some_and(|txid| chain.txids.contains(txid));
    let pair = board.plan.payments.get(index).and_then(|payment| payment.pair);
    let rival =
        pair.and_then(|pair| board.plan.pairs.get(pair)).and_then(|pair| pair.iter().find(|half| **half != index));
    record.accepted.at_us().is_some() && !in_chain(index) && !rival.is_some_and(|rival| in_chain(*rival))
}

/// Returns the payments that no node knows.
async fn unknown(clients: &[Arc<NodeClient>], board: &Board, open: &[usize]) -> Result<Vec<usize>, Failure> {
    let questions = open.iter().map(|index| async move {
        let Some(txid) = board.txids.get(*index) else { return Ok(None) };
        for client in clients {
            if standing(client, txid).await?.is_some() {
                return Ok(None);
            }
        }
        Ok::<_, Failure>(Some(*index))
    });
    let found: Vec<Option<usize>> = futures::stream::iter(questions).buffered(AT_ONCE).try_collect().await?;
    Ok(found.into_iter().flatten().collect())
}

impl Chain {
    /// Reads new blocks from the first node.
    async fn read_on(&mut self, clients: &[Arc<NodeClient>]) -> Result<(), Failure> {
        let Some(client) = clients.first() else { return Ok(()) };
        let tip: u64 = client.call("getblockcount", json!([])).await?;
        let blocks = (self.next..=tip).map(|height| client.call::<BlockInfo>("getblock", json!([height, 1])));
        let blocks: Vec<BlockInfo> = futures::stream::iter(blocks).buffered(AT_ONCE).try_collect().await?;
        self.txids.extend(blocks.iter().flat_map(|block| block.tx.iter().copied()));
        self.next = self.next.max(tip + 1);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::board::tests::{board, txid};

    #[test]
    fn a_payment_is_open_until_it_or_its_rival_is_in_the_chain() {
        let board = board(2, &[0, 1, 0, 1], &[[1, 2]]);
        let mut chain = Chain { next: 1, txids: HashSet::new() };
        let open = |chain: &Chain| -> Vec<usize> { (0..4).filter(|index| is_open(&board, chain, *index)).collect() };
        assert_eq!(open(&chain), [] as [usize; 0], "nothing was taken yet");
        board.records.iter().take(3).for_each(|record| record.accepted.set(1));
        assert_eq!(open(&chain), [0, 1, 2]);
        chain.txids.insert(txid(2));
        assert_eq!(open(&chain), [0], "its rival lost");
        chain.txids.insert(txid(0));
        assert_eq!(open(&chain), [] as [usize; 0]);
    }
}
