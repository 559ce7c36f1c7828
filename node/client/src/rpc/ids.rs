//! The call about id coins.

use super::{Client, Each, RpcFailure, View};
use serde_json::json;
use timecoin_api::{IdSpend, StatusName};
use timecoin_protocol::transaction::OutPoint;

const IDS: &str = "getids";
/// Number of coins in one call, which is the limit of nodes.
const COINS_PER_CALL: usize = 500;

impl Client {
    /// Returns the spend of each coin. The inner error is that of a node which may be too old to know id coins.
    pub(crate) async fn id_spends(
        &self,
        coins: &[OutPoint],
    ) -> Result<(View, Result<Vec<Option<IdSpend>>, RpcFailure>), RpcFailure> {
        let call = |some: &[OutPoint]| (IDS, json!([Vec::from_iter(some.iter().map(|coin| coin.txid))]));
        let (view, answers) = self.batch(coins.chunks(COINS_PER_CALL).map(call).collect()).await?;
        let pages: Each<Vec<Option<IdSpend>>> =
            answers.into_iter().map(|answer| answer.of_present_node()?.into_field("spends")).collect();
        let spends = pages.into_iter().collect::<Result<Vec<_>, _>>().and_then(|pages| {
            let all = pages.into_iter().flatten().map(|spend| spend.filter(|it| it.status != StatusName::Rejected));
            Some(Vec::from_iter(all))
                .filter(|all| all.len() == coins.len())
                .ok_or(RpcFailure::Answer { method: IDS, what: "a coin" })
        });
        Ok((view, spends))
    }
}
