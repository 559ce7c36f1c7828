//! Strangers that bond and do not stay, which must not halt the network (`SPEC.md` V-6, V-7).

use super::fleet::Fleet;
use crate::cluster::{ClusterOptions, NodeProcess, node_arguments, run_init};
use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::load::funding;
use serde::Deserialize;
use serde_json::{Value, json};
use std::path::PathBuf;
use timecoin_common::files::read_key;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::rules::RuleSet;

/// Number of strangers that vanish one after the other.
const STRANGERS: usize = 3;
/// Bond of each stranger, in thousandths of the founders' weight: 7,000 TIME against 40,000.
const STRANGER_PER_MILLE: u64 = 175;
/// Bond of the key without a node, in thousandths of the founders' weight: 25,000 TIME against 40,000.
const NO_NODE_PER_MILLE: u64 = 625;
/// Epochs after which a bond is in the set, and one more.
const SET_EPOCHS: u64 = 3;
/// Epochs after which a development network has removed an absent validator's weight.
const FADE_EPOCHS: u64 = 8;
/// Minimum number of epochs for which the first stranger stays away.
const AWAY_EPOCHS: u64 = 30;
/// Maximum number of epochs until a key whose node runs has its whole weight.
const GAIN_EPOCHS_MAX: u64 = 300;

/// An entry of `masternodelist`.
#[derive(Deserialize)]
struct Member {
    key: PublicKey,
    weight: u64,
}

/// The network as strangers find it.
pub(super) struct Stage<'a> {
    pub fleet: &'a Fleet,
    pub cluster: &'a ClusterOptions,
    pub endpoints: &'a Endpoints,
}

/// A validator that is no node of the fleet.
struct Stranger {
    directory: PathBuf,
    key: SecretKey,
}

impl Stage<'_> {
    /// Bonds over a third of the weight for a key that no node runs, by a raw transaction.
    pub async fn bond_without_node(&self) -> Result<(), Failure> {
        let bond = self.founders_weight().await? / 1_000 * NO_NODE_PER_MILLE;
        self.bond(&self.stranger().await?, bond).await?;
        self.epochs(SET_EPOCHS, "a block after a bond for a key without a node").await
    }

    /// Lets three strangers gain their whole vote and vanish, one after the other. Then the first
    /// one starts its node again, and must regain its vote.
    pub async fn vanishing_strangers(&self) -> Result<(), Failure> {
        let bond = self.founders_weight().await? / 1_000 * STRANGER_PER_MILLE;
        let mut first = None;
        for _ in 0..STRANGERS {
            let stranger = self.stranger().await?;
            self.bond(&stranger, bond).await?;
            let gone_since = self.visit(&stranger, bond).await?;
            first.get_or_insert((stranger, gone_since));
        }
        let Some((stranger, gone_since)) = first else { return Ok(()) };
        let away = self.fleet.epoch().await?.saturating_sub(gone_since);
        self.epochs(AWAY_EPOCHS.saturating_sub(away), "a block while strangers are away").await?;
        self.visit(&stranger, bond).await.map(drop)
    }

    /// Runs a stranger's node until it has its whole weight, kills it, and waits while the weight
    /// fades. Returns the epoch of the kill.
    async fn visit(&self, stranger: &Stranger, bond: u64) -> Result<u64, Failure> {
        let options = ClusterOptions { base_port: None, ..self.cluster.clone() };
        let arguments = node_arguments(&options, &stranger.directory, &self.fleet.addresses());
        let (mut node, _) =
            NodeProcess::start(options.nodes + 1, &stranger.directory, &options.program, &arguments).await?;
        let begin = std::time::Instant::now();
        let first_epoch = self.fleet.epoch().await?;
        while self.members().await?.iter().all(|member| (member.key, member.weight) != (stranger.key.public(), bond)) {
            node.check_running()?;
            if self.fleet.epoch().await? > first_epoch + GAIN_EPOCHS_MAX {
                return Err(node.not_ready("has not had its whole weight", begin.elapsed()));
            }
            self.fleet.next_block("a block while a stranger gains weight").await?;
        }
        node.kill().await?;
        let epoch = self.fleet.epoch().await?;
        eprintln!("a stranger had its whole weight after {} epochs, and vanishes", epoch.saturating_sub(first_epoch));
        self.epochs(FADE_EPOCHS, "a block after a stranger had vanished").await?;
        Ok(epoch)
    }

    /// Returns the total weight, once the network has taken rule set 3 or had the time to.
    async fn founders_weight(&self) -> Result<u64, Failure> {
        for _ in 0..FADE_EPOCHS {
            let info: Value = self.fleet.client()?.call("getblockchaininfo", json!([])).await?;
            if info.pointer("/rules/set").and_then(Value::as_u64) >= Some(RuleSet::PRESENCE.number().into()) {
                break;
            }
            self.epochs(1, "a block before strangers bond").await?;
        }
        Ok(self.members().await?.iter().map(|member| member.weight).sum())
    }

    async fn members(&self) -> Result<Vec<Member>, Failure> {
        Ok(self.fleet.client()?.call("masternodelist", json!([])).await?)
    }

    async fn epochs(&self, count: u64, what: &'static str) -> Result<(), Failure> {
        let last = self.fleet.epoch().await? + count;
        while self.fleet.epoch().await? < last {
            self.fleet.next_block(what).await?;
        }
        Ok(())
    }

    /// Creates the configuration and keys of a new validator.
    async fn stranger(&self) -> Result<Stranger, Failure> {
        let home = &self.cluster.directory;
        let mut names = (1_u64..).map(|number| home.join(format!("stranger-{number}")));
        let directory = names.find(|directory| !directory.exists()).unwrap_or_default();
        let genesis = home.join("genesis.toml");
        run_init(&self.cluster.program, |init| _ = init.arg("--dir").arg(&directory).arg("--genesis").arg(&genesis))
            .await?;
        let key = read_key(&directory.join("validator.key"))?;
        Ok(Stranger { directory, key })
    }

    async fn bond(&self, stranger: &Stranger, units: u64) -> Result<(), Failure> {
        funding::bond(self.fleet.client()?, self.endpoints, &stranger.key, Amount(units)).await
    }
}
