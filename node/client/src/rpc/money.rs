//! Calls about the money of addresses, and about fees.

use super::{Client, Each, ListedOutput, RpcFailure, View};
use crate::account::Unspent;
use crate::balance::{Balance, Survey};
use serde_json::json;
use timecoin_api::{BalanceSum, PoolInfo};
use timecoin_protocol::transaction::Input;

const UNSPENT: &str = "listunspent";
const POOL: &str = "getmempoolinfo";
/// Number of addresses in one call of `sumbalances`. They fit a request to a public endpoint.
const ADDRESSES_PER_SUM: usize = 800;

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
        // The survey is only as good as its worst answer: it gets the lowest tip, and the highest `known_from`.
        let mut survey = Survey {
            balance: Balance::default(),
            spendable: Vec::new(),
            height: u64::MAX,
            used: 0,
            known_from: Some(1),
            view,
        };
        for (answer, part) in answers.into_iter().zip(parts()) {
            let answer = answer.of_present_node()?;
            if answer.refusal().is_none() && answer.field::<u64>("height").is_none() {
                return Err(RpcFailure::Outdated);
            }
            let sum: BalanceSum = answer.parse()?;
            survey.height = survey.height.min(sum.height.0);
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
                survey.spendable.push(Some(amount.units()).filter(|units| *units > 0 || sum.funded.contains(&at)));
            }
        }
        Ok(survey)
    }
}
