//! Sends a signed transaction until its outcome is proven.
//!
//! A refusal proves nothing, since the node may have passed the transaction on. Only a receipt
//! ends the doubt: that of the transaction, or that of another one that spent its coins.

use crate::account::submit_with;
use crate::history::{Extent, listed, payers};
use crate::journal::defeats;
use crate::text::printable;
use crate::{Chain, Error, RpcFailure};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use timecoin_api::FinalityWithReceipt;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::Proven;
use timecoin_protocol::transaction::{Transaction, TransactionBody};

/// Longest wait for finality before the transaction is sent again. The node may have lost it.
const RESEND_INTERVAL: Duration = Duration::from_secs(3);
/// Delay after a try that ended early.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Number of a payer's latest transactions that are searched for the spender of a coin.
const SEARCHED_MAX: usize = 1_000;
/// Reasons of refusals that time alone can cure.
const TEMPORARY: [&str; 8] =
    ["busy", "pool-full", "syncing", "stopping", "restarting", "chain-too-long", "too-many-conflicts", "committed"];

/// A payment that was made.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Paid {
    /// Id of the transaction.
    pub txid: Txid,
    /// Its inputs, outputs and memo.
    pub body: TransactionBody,
    /// Facts from the verified receipt. `None` only if the caller chose not to wait.
    pub proven: Option<Proven>,
    /// Time from admission to finality as the node reports it, in milliseconds.
    pub finality_ms: Option<u64>,
}

impl Chain {
    /// Sends a transaction and waits for the proof that it is final. With a `wait` of zero it
    /// returns as soon as a node accepts the transaction. `max_fee` replaces the node's ceiling.
    ///
    /// # Errors
    /// [`Error::Rejected`] if another transaction is proven to have spent its coins, and
    /// [`Error::NotFinal`] if nothing is proven.
    pub async fn send(
        &self,
        transaction: &Transaction,
        max_fee: Option<Amount>,
        wait: Duration,
    ) -> Result<Paid, Error> {
        self.ensure_current()?;
        self.settle(std::slice::from_ref(transaction), max_fee, wait).await
    }

    /// Sends the last of several conflicting attempts, and returns the one that becomes final.
    pub(crate) async fn settle(
        &self,
        attempts: &[Transaction],
        max_fee: Option<Amount>,
        wait: Duration,
    ) -> Result<Paid, Error> {
        let transaction = attempts.last().ok_or_else(|| Error::input("there is no transaction to send"))?;
        let (txid, started) = (transaction.txid(), Instant::now());
        let paid = |proven, finality_ms| Paid { txid, body: transaction.body.clone(), proven, finality_ms };
        let (mut was_accepted, mut refusals) = (false, 0);
        loop {
            let submitted = submit_with(self.client(), transaction, max_fee).await;
            let turn = self.client().turn();
            was_accepted |= submitted.is_ok();
            let answer = match submitted {
                Ok(()) if wait.is_zero() => return Ok(paid(None, None)),
                Ok(()) => {
                    let slice = wait.saturating_sub(started.elapsed()).min(RESEND_INTERVAL);
                    self.client().ask("waittransactionfinality", json!([txid, slice.as_millis(), true])).await
                }
                Err(failure) => Err(failure),
            };
            let (reason, details) = match answer {
                Ok(FinalityWithReceipt { finality, receipt, .. }) => match &finality.status.reason_text {
                    Some(text) => (printable(text), json!(finality.status)),
                    None => match self.check(txid, &receipt.flatten().unwrap_or_default()).await {
                        Ok((_, proven)) => return Ok(paid(Some(proven), finality.times.finality_ms)),
                        Err(error) => (error.to_string(), Value::Null),
                    },
                },
                Err(RpcFailure::Refused(rejection)) => {
                    let is_temporary = was_accepted || TEMPORARY.contains(&rejection.reason());
                    refusals += usize::from(!is_temporary);
                    (rejection.to_string(), rejection.data)
                }
                Err(failure) => (failure.to_string(), Value::Null),
            };
            if let Some(paid) = self.winner(attempts).await {
                return Ok(paid);
            }
            if let Some(other) = self.other_spender(attempts, &details).await {
                return Err(Error::Rejected { txid, reason: format!("its money was spent by {other}") });
            }
            if refusals >= self.client().node_count() || started.elapsed() >= wait {
                return Err(Error::NotFinal { txid, reason, was_accepted });
            }
            self.client().leave(turn);
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Returns a final transaction that rules out all attempts. `details` are those of a refusal.
    async fn other_spender(&self, attempts: &[Transaction], details: &Value) -> Option<Txid> {
        let mut suspects = Vec::from_iter(details.get("conflict").and_then(|txid| txid.as_str()?.parse().ok()));
        // A node names the spender only until that is in a block.
        if details.get("reason")? == "missing-input" {
            let extent = Extent { count: SEARCHED_MAX, ..Extent::ALL };
            let history = listed(self, &payers(&attempts.last()?.body), extent).await.ok()?;
            suspects.extend(history.iter().filter(|entry| entry.spent != Some(0)).map(|entry| entry.txid));
        }
        for txid in suspects {
            if defeats(&self.body(txid).await.ok()?, attempts) && self.prove(txid).await.is_ok() {
                return Some(txid);
            }
        }
        None
    }

    /// Returns the attempt that is proven to be final.
    pub(crate) async fn winner(&self, attempts: &[Transaction]) -> Option<Paid> {
        for attempt in attempts {
            if let Ok((body, proven)) = self.prove(attempt.txid()).await {
                return Some(Paid { txid: proven.txid, body, proven: Some(proven), finality_ms: None });
            }
        }
        None
    }
}
