//! The call about id coins.

use super::{Client, RpcFailure, View};
use serde_json::json;
use timecoin_api::{IdSpend, StatusName};
use timecoin_protocol::transaction::OutPoint;

const IDS: &str = "getids";
/// Number of coins in one call, which is the limit of nodes.
const COINS_PER_CALL: usize = 500;

impl Client {
    /// Returns the spend of each coin.
    pub(crate) async fn id_spends(&self, coins: &[OutPoint]) -> Result<(View, Vec<Option<IdSpend>>), RpcFailure> {
        let call = |some: &[OutPoint]| (IDS, json!([Vec::from_iter(some.iter().map(|coin| coin.txid))]));
        let (view, answers) = self.batch(coins.chunks(COINS_PER_CALL).map(call).collect()).await?;
        let mut spends = Vec::new();
        for answer in answers {
            let page: Vec<Option<IdSpend>> = answer.of_present_node()?.into_field("spends")?;
            spends.extend(page.into_iter().map(|spend| spend.filter(|it| it.status != StatusName::Rejected)));
        }
        if spends.len() != coins.len() {
            return Err(RpcFailure::Answer { method: IDS, what: "a coin" });
        }
        Ok((view, spends))
    }
}
