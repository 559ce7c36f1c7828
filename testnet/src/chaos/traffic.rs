//! Sends payments while nodes fail, and checks their outcomes.

use super::courier::Couriers;
use super::denials::Oracle;
use super::fleet::{Doors, clients, greatest_height};
use super::report::Payments;
use super::{readers, settle, witness};
use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::load::Shape;
use crate::load::bank::{Group, Readers};
use crate::load::board::Board;
use crate::load::check::{Evidence, judge_outcome};
use crate::load::funding;
use crate::load::gather::gather;
use crate::load::plan::Plan;
use crate::load::sign::{account_keys, sign};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::{JoinHandle, JoinSet};

/// Payments on their way to nodes that may be down.
#[derive(Debug)]
pub struct Traffic {
    doors: Doors,
    board: Arc<Board>,
    pub(super) oracle: Arc<Oracle>,
    couriers: Arc<Couriers>,
    sending: JoinHandle<()>,
    /// Witness tasks, aborted on drop.
    witnesses: JoinSet<()>,
    first_height: u64,
    pub(super) readers: Option<Readers>,
}

/// The result of a [`Traffic`].
#[derive(Clone, Debug)]
pub struct Outcome {
    /// Results of the payments.
    pub payments: Payments,
    /// Blocks since the first payment.
    pub blocks: u64,
    /// Violations: lost payments, double spends, disagreement between nodes, or a wrong supply.
    pub violations: Vec<String>,
}

impl Traffic {
    /// Makes the coins, signs all payments of `shape`, and begins to send them, while `readers` clients check the
    /// answers about money. All nodes must be up.
    ///
    /// # Errors
    /// A node does not answer, or the funded accounts are too poor.
    pub async fn start(doors: Doors, endpoints: &Endpoints, shape: &Shape, readers: usize) -> Result<Self, Failure> {
        let plan = Plan::new(shape);
        let keys = account_keys(shape.seed, shape.accounts);
        let nodes = clients(&doors)?;
        let fee_rate = funding::fee_rate(&nodes).await?;
        let coins = funding::fund(&nodes, endpoints, &keys, plan.coins, fee_rate).await?;
        let signed = sign(&plan, &coins, &keys, &endpoints.genesis_hash, fee_rate)?;
        let board = Arc::new(Board::new(plan, &signed, doors.len()));
        let couriers = Couriers::new(Arc::clone(&board), Arc::clone(&doors), &signed);
        let oracle = Arc::new(Oracle { board: Arc::clone(&board), signed });
        let first_height = greatest_height(&doors).await + 1;
        let witnesses = witness::listen(&doors, &board);
        let readers = if readers > 0 {
            let group = Group::read(&nodes, Arc::clone(&board), &keys, &coins, fee_rate).await?;
            Some(readers::start(group, &oracle, &doors, readers, shape.seed))
        } else {
            None
        };
        board.begin();
        let sending = tokio::spawn(Arc::clone(&couriers).run());
        Ok(Self { doors, board, oracle, couriers, sending, witnesses, first_height, readers })
    }

    /// Returns the records of the payments.
    #[must_use]
    pub fn board(&self) -> Arc<Board> {
        Arc::clone(&self.board)
    }

    /// Cancels the payments that have not been sent yet.
    pub fn stop(&self) {
        self.couriers.stop();
    }

    /// Waits up to `settle` for all sent payments to settle, then checks all nodes, which must be
    /// up.
    ///
    /// # Errors
    /// A node does not answer. Violations are in the outcome instead.
    pub async fn finish(self, settle: Duration) -> Result<Outcome, Failure> {
        let Self { doors, board, couriers, sending, witnesses, first_height, .. } = self;
        let deadline = Instant::now() + settle;
        let all_sent = ended(sending, deadline).await;
        let clients = clients(&doors)?;
        let forgotten = settle::settle(&clients, &couriers, &board, first_height, deadline).await?;
        match funding::drained(&clients, deadline).await {
            // The checks below report a pool that does not drain.
            Err(Failure::Timeout { .. }) | Ok(()) => {}
            Err(failure) => return Err(failure),
        }
        let findings = gather(&clients, &board, first_height).await?;
        drop(witnesses);
        let mut violations: Vec<String> = judge_outcome(&findings.evidence).iter().map(ToString::to_string).collect();
        violations.extend(undelivered(&board));
        if !all_sent {
            violations.push("some payments were never taken by any node".to_owned());
        }
        let payments = payments(&board, &findings.evidence, couriers.again(), forgotten);
        Ok(Outcome { payments, blocks: findings.blocks.len() as u64, violations })
    }
}

fn payments(board: &Board, evidence: &Evidence, sent_again: u64, forgotten: u64) -> Payments {
    let records = &board.records;
    let count = |holds: &dyn Fn(usize) -> bool| (0..records.len()).filter(|index| holds(*index)).count() as u64;
    let record = |index: usize| records.get(index);
    Payments {
        planned: records.len() as u64,
        accepted: count(&|index| record(index).is_some_and(|record| record.accepted.at_us().is_some())),
        committed: count(&|index| board.txids.get(index).is_some_and(|txid| evidence.chain.contains(txid))),
        refused: count(&|index| {
            record(index).is_some_and(|record| record.accepted.at_us().is_none() && record.refusal.get().is_some())
        }),
        pairs: board.plan.pairs.len() as u64,
        sent_again,
        forgotten,
    }
}

/// Returns a violation for each refused payment that had no conflict.
fn undelivered(board: &Board) -> Vec<String> {
    let all = board.plan.payments.iter().zip(&board.records).zip(&board.txids);
    let unopposed = all.filter(|((payment, _), _)| payment.pair.is_none());
    let refused = unopposed.filter_map(|((_, record), txid)| {
        let reason = record.refusal.get()?;
        Some(format!("payment {txid} has no conflict, but was refused: {reason}"))
    });
    refused.collect()
}

/// Waits for the couriers, and aborts them at the deadline. Returns whether they had finished.
async fn ended(mut sending: JoinHandle<()>, deadline: Instant) -> bool {
    let finished = matches!(tokio::time::timeout_at(deadline.into(), &mut sending).await, Ok(Ok(())));
    sending.abort();
    finished
}
