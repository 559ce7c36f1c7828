//! Calls about the money of addresses, and about fees.

use super::{Client, Each, RpcFailure, Unspent, View};
use serde::Serialize;
use serde_json::json;
use timecoin_api::{BalanceSum, PoolInfo};
use timecoin_protocol::transaction::Input;

const UNSPENT: &str = "listunspent";
const POOL: &str = "getmempoolinfo";
/// Number of addresses in one call of `sumbalances`. They fit a request to a public endpoint.
const ADDRESSES_PER_SUM: usize = 800;

/// The summed balances of several addresses, in units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Balance {
    /// Money that can be spent now.
    pub spendable: u64,
    #[serde(skip)]
    pub(crate) settled: u64,
    /// Incoming money that is not final yet.
    pub pending: u64,
    /// Money in bonds.
    pub bonded: u64,
    /// Money in withdrawn bonds that are still locked.
    pub unbonding: u64,
    /// First height at which all unbonding outputs can be spent.
    pub unbonding_until: Option<u64>,
    /// Unpaid validator rewards.
    pub rewards: u64,
    /// Height of the first block that can pay the rewards.
    pub rewards_from: Option<u64>,
    /// Money of a group that the network's rules do not let it spend yet.
    pub frozen: u64,
    /// Whether the node knows the latest payments.
    pub current: bool,
}

impl Balance {
    /// Returns the money after all final transactions, with bonds.
    #[must_use]
    pub const fn total(self) -> u64 {
        self.settled.saturating_add(self.bonded).saturating_add(self.unbonding)
    }

    pub(crate) fn is_empty(self) -> bool {
        self == Self::default()
    }

    pub(crate) fn plus(self, other: timecoin_api::Balance) -> Self {
        Self {
            spendable: self.spendable.saturating_add(other.spendable.units()),
            settled: self.settled.saturating_add(other.settled.units()),
            pending: self.pending.saturating_add(other.pending.units()),
            bonded: self.bonded.saturating_add(other.bonded.units()),
            unbonding: self.unbonding.saturating_add(other.unbonding.units()),
            unbonding_until: self.unbonding_until.max(other.unbonding_until),
            rewards: self.rewards.saturating_add(other.rewards.units()),
            rewards_from: self.rewards_from.max(other.rewards_from),
            ..self
        }
    }
}

/// A node's statement about a list of addresses.
#[derive(Clone, Debug)]
pub(crate) struct Survey {
    pub(crate) balance: Balance,
    /// The spendable units of each address, or `None` if it has no money of any kind.
    pub(crate) spendable: Vec<Option<u64>>,
    /// The lowest tip that a part was read at.
    pub(crate) height: u64,
    /// Number of addresses up to and including the last one that has been used.
    pub(crate) used: usize,
    /// The first block whose transactions the node knows, if it says. An address that was emptied before that block
    /// looks unused, so `used` may be too low.
    pub(crate) known_from: Option<u64>,
    pub(crate) view: View,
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
        self.ask(UNSPENT, json!([address, {"limit": limit, "after": after}])).await
    }

    /// Returns the `limit` largest outputs of each address, and the [fee rate](Self::fee_rate), in one round trip.
    pub(crate) async fn outputs_and_fee_rate(
        &self,
        addresses: &[String],
        limit: usize,
    ) -> Result<(View, Each<Vec<Unspent>>, u64), RpcFailure> {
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
                return Err(RpcFailure::Outdated(method));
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
