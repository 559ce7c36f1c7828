//! Calls that hand a transaction to a node.

use super::client::waiting_params;
use super::{Client, Refusal, RpcFailure};
use crate::error::missing;
use crate::keys::fee_limit;
use crate::text::printable;
use serde_json::{Value, json};
use std::time::Duration;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// A transaction that a node has taken.
pub(crate) enum Sent {
    /// The caller did not wait for finality.
    Accepted,
    Final {
        receipt: String,
        finality_ms: Option<u64>,
    },
}

/// The reason why a transaction is not final after one try.
pub(crate) struct Obstacle {
    pub(crate) text: String,
    /// The node's word for it, which stays the same while figures in the text change.
    pub(crate) name: String,
    /// `None` if no node gave a verdict.
    pub(crate) refusal: Option<Refusal>,
    /// The transaction that the node names as the spender of a coin.
    pub(crate) conflict: Option<Txid>,
}

impl Obstacle {
    /// Returns an obstacle that is no verdict on the transaction.
    pub(crate) const fn other(text: String) -> Self {
        Self { text, name: String::new(), refusal: None, conflict: None }
    }

    fn verdict(text: String, details: &Value) -> Self {
        let field = |name| details.get(name).and_then(Value::as_str).unwrap_or_default();
        let refusal = Some(Refusal::of(details));
        Self { text, name: field("reason").to_owned(), refusal, conflict: field("conflict").parse().ok() }
    }
}

impl From<RpcFailure> for Obstacle {
    fn from(failure: RpcFailure) -> Self {
        let RpcFailure::Refused(rejection) = failure else { return Self::other(failure.to_string()) };
        let blocks = rejection.missing_below().map(|below| missing(below, rejection.last_gap().as_ref()));
        let lack = blocks.map(|blocks| format!(", and the node lacks {blocks}"));
        Self::verdict(format!("{rejection}{}", lack.unwrap_or_default()), &rejection.data)
    }
}

/// Returns `max_fee` if the transaction may be above the default fee ceiling of nodes.
fn raised_ceiling(transaction: &Transaction, max_fee: Option<Amount>) -> Option<Amount> {
    let fee = transaction.body.fee().unwrap_or_default();
    if fee > fee_limit(transaction.encoded_len(), transaction.body.new_outputs()) { max_fee } else { None }
}

impl Client {
    /// Hands a transaction to a node, and replaces the node's fee ceiling by `max_fee` if necessary.
    pub(crate) async fn submit(&self, transaction: &Transaction, max_fee: Option<Amount>) -> Result<(), RpcFailure> {
        let params = json!([hex::encode(encode(transaction)), raised_ceiling(transaction, max_fee)]);
        self.call("sendrawtransaction", params).await.map(drop)
    }

    /// Submits a transaction, and awaits its finality for at most `wait`, if that is given. Sets `was_accepted` as soon
    /// as a node has admitted it, since the caller may drop the future.
    pub(crate) async fn send_and_wait(
        &self,
        transaction: &Transaction,
        max_fee: Option<Amount>,
        wait: Option<Duration>,
        was_accepted: &mut bool,
    ) -> Result<Sent, Obstacle> {
        let Some(wait) = wait else {
            self.submit(transaction, max_fee).await?;
            *was_accepted = true;
            return Ok(Sent::Accepted);
        };
        let hex = hex::encode(encode(transaction));
        let ceiling = raised_ceiling(transaction, max_fee);
        // A ceiling would hold for all payments of a request.
        let shared = if ceiling.is_none() { Box::pin(self.send_with_others(&hex, wait)).await } else { None };
        let answer = match shared {
            Some(answer) => answer.map_err(RpcFailure::from),
            None => self.call("sendandwait", waiting_params(hex.into(), wait, ceiling)).await,
        };
        *was_accepted |= answer.as_ref().err().is_none_or(|why| why.is(Refusal::Timeout { is_admitted: true }));
        let status = answer?;
        let text = |name| status.get(name).and_then(Value::as_str);
        if let Some(reason) = text("reason_text") {
            return Err(Obstacle::verdict(printable(reason), &status));
        }
        let finality_ms = status.get("finality_ms").and_then(Value::as_u64);
        Ok(Sent::Final { receipt: text("receipt").unwrap_or_default().to_owned(), finality_ms })
    }

    /// Returns the node's main reason why a payment is not final: a word for programs, and a text with the remedy.
    pub(crate) async fn cause_of_delay(&self, txid: Txid) -> Option<(String, String)> {
        let explanation = self.call("explaintransaction", json!([txid])).await.ok()?;
        // The advice for a rejected payment is to build another, which only a proof makes safe.
        if explanation.get("status")? == "rejected" {
            return None;
        }
        let field = |name| explanation.pointer("/causes/0")?.get(name)?.as_str().map(printable);
        let kind = field("reason")?;
        let text = field("text")?;
        let hint = field("hint")?;
        // A second attempt with a higher fee would be a double spend, which may itself have to wait for a block.
        let fee = if kind == "fee" { ". A sent payment keeps its fee, and the next block makes room" } else { "" };
        Some((kind, format!("{text} ({hint}){fee}")))
    }
}
