//! Calls about validators and peers.

use super::{Client, RpcFailure};
use serde_json::{Value, json};
use timecoin_api::{ConsensusInfo, Masternode, MasternodeStatus, NetworkInfo, Peer, SlashedStake};
use timecoin_protocol::keys::PublicKey;

const VALIDATORS: &str = "masternodelist";

/// A validator that has signed conflicting votes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Offender {
    pub(crate) key: PublicKey,
    /// Height of the block that removed its vote, or `None` while the evidence awaits that block.
    pub(crate) height: Option<u64>,
}

impl Client {
    /// Returns the slashed and the accused keys. Behind a gateway that hides slashings, only those count that the
    /// node still lists as validators.
    pub(crate) async fn offenders(&self) -> Result<Vec<Offender>, RpcFailure> {
        if let Some(SlashedStake { slashings, accused, .. }) = self.slashed_stake().await? {
            let slashed =
                slashings.iter().map(|slashing| Offender { key: slashing.validator, height: Some(slashing.height.0) });
            return Ok(slashed.chain(accused.into_iter().map(|key| Offender { key, height: None })).collect());
        }
        let listed: Vec<Value> = self.ask(VALIDATORS, json!([])).await?;
        let offender = |entry: &Value| {
            let height = entry.get("offender")?.as_object()?.get("height").and_then(Value::as_u64);
            Some(Offender { key: crate::json::read(entry.get("key")?)?, height })
        };
        Ok(listed.iter().filter_map(offender).collect())
    }

    pub(crate) async fn validators(&self) -> Result<Vec<Masternode>, RpcFailure> {
        self.ask(VALIDATORS, json!([])).await
    }

    /// Returns the validator key that the node runs with. The public endpoint does not tell.
    pub(crate) async fn own_validator(&self) -> Option<PublicKey> {
        self.ask::<MasternodeStatus>("masternodestatus", json!([])).await.ok()?.validator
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
