//! Calls about validators and peers.

use super::{Client, RpcFailure};
use serde::Deserialize;
use serde_json::{Value, json};
use timecoin_api::SlashedStake;
#[cfg(not(target_family = "wasm"))]
use timecoin_api::{ConsensusInfo, ListedMasternode, NetworkInfo, Peer};
use timecoin_protocol::keys::PublicKey;

const VALIDATORS: &str = "masternodelist";

/// A validator that has signed conflicting votes.
#[derive(Clone, Copy, Debug, Deserialize)]
pub(crate) struct Offender {
    pub(crate) key: PublicKey,
    /// Height of the block that removed its vote, or `None` while the evidence awaits that block.
    pub(crate) height: Option<u64>,
}

impl Client {
    /// Returns all slashings, or `None` if the node refuses. Nodes up to 0.5.0 do, and so may a gateway that allows only
    /// their methods.
    pub(crate) async fn slashed_stake(&self) -> Result<Option<SlashedStake>, RpcFailure> {
        match self.ask("getslashedstake", json!([])).await {
            Err(failure) if failure.may_lack_method() => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Returns the slashed and the accused keys. Nodes up to 0.5.0 name only those that they still list as validators.
    pub(crate) async fn offenders(&self) -> Result<Vec<Offender>, RpcFailure> {
        let listed: Vec<Value> = match self.ask("listoffenders", json!([])).await {
            Err(failure) if failure.may_lack_method() => self.ask(VALIDATORS, json!([])).await?,
            answer => return answer,
        };
        let offender = |entry: &Value| {
            let height = entry.get("offender")?.as_object()?.get("height").and_then(Value::as_u64);
            Some(Offender { key: crate::json::read(entry.get("key")?)?, height })
        };
        Ok(listed.iter().filter_map(offender).collect())
    }
}

#[cfg(not(target_family = "wasm"))]
impl Client {
    pub(crate) async fn validators(&self) -> Result<Vec<ListedMasternode>, RpcFailure> {
        self.ask(VALIDATORS, json!([])).await
    }

    pub(crate) async fn consensus_info(&self) -> Result<ConsensusInfo, RpcFailure> {
        self.ask("getconsensusinfo", json!([])).await
    }

    pub(crate) async fn network_info(&self) -> Result<NetworkInfo, RpcFailure> {
        self.ask("getnetworkinfo", json!([])).await
    }

    pub(crate) async fn peers(&self) -> Result<Vec<Peer>, RpcFailure> {
        self.ask("getpeerinfo", json!([])).await
    }
}
