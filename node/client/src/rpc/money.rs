//! Calls about the money of addresses, and about fees.

use super::history::HISTORY;
use super::{Client, Each, History, ListedOutput, RpcFailure, View};
use crate::account::Unspent;
use crate::balance::{Balance, GAP, Survey};
use serde_json::json;
use timecoin_api::{self as api, BalanceSum, PoolInfo};
use timecoin_protocol::transaction::Input;

const UNSPENT: &str = "listunspent";
const POOL: &str = "getmempoolinfo";
/// Number of addresses in one call of `sumbalances`. They fit a request to a public endpoint.
const ADDRESSES_PER_SUM: usize = 800;

impl Survey {
    fn empty(view: View) -> Self {
        Self { balance: Balance::default(), spendable: Vec::new(), height: None, used: 0, known_from: None, view }
    }
}

impl Client {
    /// Returns the minimum fee rate, in units per byte.
    pub(crate) async fn fee_rate(&self) -> Result<u64, RpcFailure> {
        Ok(self.ask::<PoolInfo>(POOL, json!([])).await?.fees.minfee_per_byte.units())
    }

    /// Returns up to `limit` outputs of an address, largest first, beginning behind the output `after`.
    pub(crate) async fn outputs(
        &self,
        address: &str,
        after: Option<Input>,
        limit: usize,
    ) -> Result<Vec<Unspent>, RpcFailure> {
        let after = after
            .map(|Input { outpoint, amount }| json!({"txid": outpoint.txid, "vout": outpoint.index, "amount": amount}));
        let page: Vec<ListedOutput> = self.ask(UNSPENT, json!([address, {"limit": limit, "after": after}])).await?;
        page.into_iter()
            .map(|entry| Unspent::of(entry).ok_or(RpcFailure::Answer { method: UNSPENT, what: "a lock" }))
            .collect()
    }

    /// Returns the `limit` largest outputs of each address, and the [fee rate](Self::fee_rate), in one round trip.
    pub(crate) async fn outputs_and_fee_rate(
        &self,
        addresses: &[String],
        limit: usize,
    ) -> Result<(View, Each<Vec<ListedOutput>>, u64), RpcFailure> {
        let mut calls = Vec::from_iter(addresses.iter().map(|address| (UNSPENT, json!([address, {"limit": limit}]))));
        calls.push((POOL, json!([])));
        let (view, mut answers) = self.batch(calls).await?;
        let fee_rate = answers
            .pop()
            .ok_or(RpcFailure::Answer { method: POOL, what: "the fee rate" })?
            .into_field("minfee_per_byte")?;
        Ok((view, answers.into_iter().map(|answer| answer.parse()).collect(), fee_rate))
    }

    /// Returns the money of many addresses. `check` sees the node's state first, and can refuse it.
    pub(crate) async fn survey(
        &self,
        addresses: &[String],
        check: impl FnOnce(&View) -> Result<(), RpcFailure>,
    ) -> Result<Survey, RpcFailure> {
        let method = "sumbalances";
        let parts = || addresses.chunks(ADDRESSES_PER_SUM);
        let (view, answers) = self.batch(parts().map(|part| (method, json!([part]))).collect()).await?;
        check(&view)?;
        if super::SERVES_OLD_NODES && answers.iter().any(|answer| answer.refusal().is_some()) {
            return self.survey_singly(addresses).await;
        }
        // The survey is only as good as its worst answer: it gets the lowest tip, and the highest `known_from`.
        let mut survey = Survey { height: Some(u64::MAX), known_from: Some(1), ..Survey::empty(view) };
        for (answer, part) in answers.into_iter().zip(parts()) {
            survey.height = survey.height.min(answer.field("height"));
            let funded: Vec<usize> = answer.field("funded").unwrap_or_default();
            let sum: BalanceSum = answer.parse()?;
            if sum.spendable.len() != part.len() || sum.used > part.len() {
                return Err(RpcFailure::Answer { method, what: "an address" });
            }
            // `sum.used` counts up to the last used address of this part. Add the addresses of the earlier parts.
            if sum.used > 0 {
                survey.used = survey.spendable.len() + sum.used;
            }
            survey.balance = survey.balance.plus(sum.total);
            survey.known_from = survey.known_from.max(Some(sum.known_from.0));
            for (at, amount) in sum.spendable.iter().enumerate() {
                survey.spendable.push(Some(amount.units()).filter(|units| *units > 0 || funded.contains(&at)));
            }
        }
        Ok(survey)
    }

    /// Asks a node that lacks `sumbalances`.
    async fn survey_singly(&self, addresses: &[String]) -> Result<Survey, RpcFailure> {
        let (view, answers) =
            self.batch(addresses.iter().map(|address| ("getbalance", json!([address]))).collect()).await?;
        let mut survey = Survey::empty(view);
        for answer in answers {
            let balance: api::Balance = answer.parse()?;
            survey.balance = survey.balance.plus(balance);
            let is_funded = balance != api::Balance::default();
            survey.spendable.push(is_funded.then_some(balance.spendable.units()));
            if is_funded {
                survey.used = survey.spendable.len();
            }
        }
        // An address that was used and then emptied shows only in its history. Asking for all histories would take too
        // long, so look only within the gap limit after the last used address, until no further one is found.
        while addresses.len() > 1 && survey.used < addresses.len() {
            let start = survey.used;
            let calls = addresses.iter().skip(start).take(GAP).map(|address| (HISTORY, json!([address, 1]))).collect();
            for (count, answer) in (1..).zip(self.batch(calls).await?.1) {
                let history: History = answer.parse()?;
                if !history.pool.is_empty() || !history.transactions.is_empty() {
                    survey.used = start + count;
                }
            }
            if survey.used == start {
                break;
            }
        }
        Ok(survey)
    }
}
