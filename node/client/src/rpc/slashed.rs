//! The call with which a history finds slashings.

use super::{Client, RpcFailure};
use serde_json::json;
use timecoin_api::SlashedStake;

impl Client {
    /// Returns all slashings, or `None` if the node refuses. Nodes up to 0.5.0 do, and so may a gateway that allows only
    /// their methods.
    pub(crate) async fn slashed_stake(&self) -> Result<Option<SlashedStake>, RpcFailure> {
        match self.ask("getslashedstake", json!([])).await {
            Err(RpcFailure::Refused(_)) => Ok(None),
            answer => answer.map(Some),
        }
    }
}
