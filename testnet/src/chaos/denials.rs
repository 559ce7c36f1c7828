//! The oracle for denials (`SPEC.md` P-10). Once any node has shown a payment as final, no node may call it
//! failed, and no current node may omit it after a bound.
//!
//! The [witnesses](super::witness) supply the time of each payment's first finality.

use crate::load::bank::Readings;
use crate::load::board::Board;
use crate::load::sign::Signed;
use crate::rpc::{CallError, NodeClient};
use futures::FutureExt as _;
use rand::Rng;
use rand::seq::IndexedRandom as _;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::hash::Txid;

/// Time after a payment's finality from which every current node must show it, in microseconds. It exceeds the 6 s
/// in which a node notices a silent link. After a gap, a node gets no such time.
const BOUND_US: u64 = 10_000_000;
/// Number of the last payments that are due in one check. They are the most likely to be in no block.
const LATEST_MAX: usize = 8;
/// Number of further payments in one check, of any age. Their blocks may be pruned.
const SAMPLED_MAX: usize = 2;
/// Time in which a node must report what it has already proved or shown.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The payments of a run, and their times of finality.
#[derive(Debug)]
pub(super) struct Oracle {
    pub board: Arc<Board>,
    pub signed: Vec<Signed>,
}

impl Oracle {
    /// Checks a node's answers about some final payments, and returns whether the node was current.
    /// `returned_us` is the end of its last outage, or 0 if that is unknown.
    pub async fn check(
        &self,
        client: &NodeClient,
        returned_us: u64,
        rng: &mut impl Rng,
        readings: &mut Readings,
    ) -> Result<bool, CallError> {
        let due_us = self.board.now_us().saturating_sub(BOUND_US).max(returned_us);
        let mut inquiry = Inquiry { client, readings };
        // Later answers cannot show an earlier state (P-9), so this one vouches for them all.
        let info = inquiry.ask("getblockchaininfo", json!([])).await?;
        let is_current = is_true(&info, "current");

        let finals = self.finals();
        let (due, fresh) = finals.split_at(finals.partition_point(|(at_us, _)| *at_us < due_us));
        if is_current {
            for (_, payment) in due.iter().rev().take(LATEST_MAX) {
                inquiry.expect_shown(payment.txid).await?;
            }
            for (_, payment) in fresh.iter().take(LATEST_MAX) {
                inquiry.expect_final_if_proved(payment.txid).await?;
            }
            if let Some((_, payment)) = finals.last() {
                inquiry.expect_replayed(payment.txid).await?;
            }
        }
        let sampled: Vec<&(u64, &Signed)> = due.sample(rng, SAMPLED_MAX).collect();
        for (_, payment) in sampled {
            if is_current {
                inquiry.expect_shown(payment.txid).await?;
            }
            inquiry.send_again(payment).await?;
        }
        Ok(is_current)
    }

    /// Returns the final payments, by the time at which a node first said so.
    fn finals(&self) -> Vec<(u64, &Signed)> {
        let times = self.board.records.iter().map(|record| [record.finished.at_us(), record.remote.at_us()]);
        let first_times = times.map(|times| times.into_iter().flatten().min());
        let mut finals: Vec<(u64, &Signed)> =
            first_times.zip(&self.signed).filter_map(|(at_us, payment)| Some((at_us?, payment))).collect();
        finals.sort_by_key(|(at_us, _)| *at_us);
        finals
    }
}

/// The calls of one check.
struct Inquiry<'a> {
    client: &'a NodeClient,
    readings: &'a mut Readings,
}

impl Inquiry<'_> {
    async fn ask(&mut self, method: &'static str, params: Value) -> Result<Value, CallError> {
        self.readings.answers += 1;
        self.client.result_or_denial(method, params).await
    }

    async fn expect_shown(&mut self, txid: Txid) -> Result<(), CallError> {
        const RULE: &str = "a current node shows each final payment";
        // The plan never spends the payee's output, so it outlasts pruning.
        let coin = self.ask("gettxout", json!([txid, 0])).await?;
        let is_final = |answer: &Value| matches!(text(answer, "status"), "final" | "committed");
        self.readings.expect(is_final(&coin), RULE, || format!("gettxout {txid}: {coin}"));
        for method in ["gettransactionfinality", "gettransaction", "getreceipt"] {
            let answer = self.ask(method, json!([txid])).await?;
            let heights = number(&coin, "height").zip(number(&answer, "known_from"));
            let cannot_know = heights.is_some_and(|(height, known_from)| height < known_from);
            let is_shown = is_final(&answer) || !text(&answer, "receipt").is_empty();
            self.readings.expect(is_shown || cannot_know, RULE, || format!("{method} {txid}: {answer}"));
        }
        Ok(())
    }

    async fn expect_final_if_proved(&mut self, txid: Txid) -> Result<(), CallError> {
        if !text(&self.ask("getreceipt", json!([txid])).await?, "receipt").is_empty() {
            let status = self.ask("waittransactionfinality", json!([txid, REPORT_TIMEOUT.as_millis()])).await?;
            // The node may have lost its peers since it vouched.
            let holds = is_true(&status, "final") || status.get("current") == Some(&Value::Bool(false));
            self.readings.expect(holds, "a payment with a receipt is final", || format!("{txid}: {status}"));
        }
        Ok(())
    }

    async fn expect_replayed(&mut self, txid: Txid) -> Result<(), CallError> {
        let tip: u64 = self.client.call("getblockcount", json!([])).await?;
        if text(&self.ask("gettransactionfinality", json!([txid])).await?, "status") != "final" {
            return Ok(());
        }
        // The status of a large block's payment may follow that block, so the tip is replayed too.
        let mut subscription = self.client.subscribe_finality_with(json!([[txid], false, tip])).await?;
        if tokio::time::timeout(REPORT_TIMEOUT, subscription.next()).await.is_err() {
            // A node that was paused gets the time for a read of its own.
            self.ask("getreceipt", json!([txid])).await?;
            tokio::time::sleep(REPORT_TIMEOUT / 10).await;
            let is_reported = subscription.next().now_or_never().is_some();
            self.readings.expect(is_reported, "a resumed subscription has each final payment", || txid.to_string());
        }
        Ok(())
    }

    /// Sends a final payment again, as a payer in doubt does.
    async fn send_again(&mut self, payment: &Signed) -> Result<(), CallError> {
        const RULE: &str = "no node calls a final payment failed";
        let txid = payment.txid;
        if let Err(error) = self.client.call_prepared::<Value>("sendrawtransaction", payment.params.clone()).await {
            self.readings.expect(error.reason() != "spent-by-final", RULE, || format!("{txid}: {error}"));
        }
        let status = self.ask("gettransactionfinality", json!([txid])).await?;
        self.readings.expect(!is_true(&status, "never_final"), RULE, || status.to_string());
        Ok(())
    }
}

fn is_true(answer: &Value, field: &str) -> bool {
    answer.get(field) == Some(&Value::Bool(true))
}

fn text<'a>(answer: &'a Value, field: &str) -> &'a str {
    answer.get(field).and_then(Value::as_str).unwrap_or_default()
}

fn number(answer: &Value, field: &str) -> Option<u64> {
    answer.get(field)?.as_u64()
}
