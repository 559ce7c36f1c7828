//! Calls about transactions: their contents, status and receipts.

use super::client::Answer;
use super::{Client, Each, RpcFailure, decoded};
use serde_json::{Value, json};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

const TRANSACTION: &str = "getrawtransaction";
const RECEIPT: &str = "getreceipt";
const FINALITY: &str = "gettransactionfinality";

/// The caller's reason to think that nodes have a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// A node has listed it, or the user has named it. A node that lacks it probably lags, so the call is repeated.
    Expected,
    /// It may well be unknown, and that answer rules nothing out.
    Possible,
}

impl RpcFailure {
    /// The failure of a batch that lacks the answer about a receipt.
    pub(crate) const NO_RECEIPT: Self = Self::Answer { method: RECEIPT, what: "the receipt" };
}

fn transaction(answer: Answer) -> Result<Transaction, RpcFailure> {
    decoded(TRANSACTION, &answer.parse::<String>()?)
}

fn receipt(answer: Answer) -> Result<String, RpcFailure> {
    answer.into_field("receipt")
}

impl Client {
    /// Calls a method for each transaction, in one batch.
    async fn ask_about(
        &self,
        method: &'static str,
        txids: &[Txid],
        presence: Presence,
        params: &(dyn Fn(&Txid) -> Value + Sync),
    ) -> Result<Vec<Answer>, RpcFailure> {
        if txids.is_empty() {
            return Ok(Vec::new());
        }
        let calls = Vec::from_iter(txids.iter().map(|txid| (method, params(txid))));
        let (_, mut answers) = self.batch(calls.clone()).await?;
        if presence == Presence::Expected {
            self.repeat_unknown(&calls, &mut answers).await?;
        }
        Ok(answers)
    }

    /// Returns a transaction that should exist.
    pub(crate) async fn transaction(&self, txid: Txid) -> Result<Transaction, RpcFailure> {
        transaction(self.answer_expecting(TRANSACTION, json!([txid])).await?)
    }

    pub(crate) async fn transactions(
        &self,
        txids: &[Txid],
        presence: Presence,
    ) -> Result<Each<Transaction>, RpcFailure> {
        let answers = self.ask_about(TRANSACTION, txids, presence, &|txid| json!([txid, false])).await?;
        Ok(answers.into_iter().map(transaction).collect())
    }

    /// Returns the text of a receipt. It begins at the block of height `checkpoint` if that is given.
    pub(crate) async fn receipt(
        &self,
        txid: Txid,
        checkpoint: Option<u64>,
        presence: Presence,
    ) -> Result<String, RpcFailure> {
        receipt(self.answer_about(RECEIPT, json!([txid, false, checkpoint]), presence).await?)
    }

    /// Returns several results of [`receipt`](Self::receipt) from one batch.
    pub(crate) async fn receipts(&self, txids: &[Txid], checkpoint: Option<u64>) -> Result<Each<String>, RpcFailure> {
        let answers =
            self.ask_about(RECEIPT, txids, Presence::Expected, &|txid| json!([txid, false, checkpoint])).await?;
        Ok(answers.into_iter().map(receipt).collect())
    }

    /// Returns receipts that lead to one header only.
    pub(crate) async fn short_receipts(&self, txids: &[Txid], presence: Presence) -> Result<Each<String>, RpcFailure> {
        let answers = self.ask_about(RECEIPT, txids, presence, &|txid| json!([txid, false, null, true])).await?;
        Ok(answers.into_iter().map(receipt).collect())
    }

    /// Returns the height of the block with a transaction that should exist, or `None` if it is in no block.
    pub(crate) async fn height_of(&self, txid: Txid) -> Result<Option<u64>, RpcFailure> {
        let status: Value = self.ask_expecting(FINALITY, json!([txid])).await?;
        Ok(status.get("height").and_then(Value::as_u64))
    }
}
