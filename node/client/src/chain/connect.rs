//! Connects to a network, and remembers it for the next time.

use super::Chain;
use crate::chain::history::Cutoffs;
use crate::codec::from_hex;
use crate::host::Host;
use crate::networks::is_disposable;
use crate::rpc::unproven::Network;
use crate::rpc::{Refusal, View};
use crate::{Client, Error, RpcFailure};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::path::PathBuf;
use std::sync::Mutex;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::codec::encode;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::trust::{Checkpoint, SignedHeader, TrustedSet, trust_period_ms};
use timecoin_protocol::validator::Height;

/// Name of [`Trust::file`] in a state directory.
pub(crate) const TRUST_FILE: &str = "trust.json";
/// A connection to a mainnet renews the trusted validators once this part of their time is over.
const RENEWAL_DIVISOR: u64 = 16;

/// The facts about a network that a client knows without asking a node.
///
/// The default knows nothing, and believes the first node about the network's identity.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    /// The expected network. It replaces one that `file` remembers.
    pub genesis: Option<GenesisHash>,
    /// Blocks that are known to be on the chain. A mainnet needs a recent one (T-1).
    ///
    /// A node whose chain ends below the newest one, or contradicts it, is not used. One that has pruned its block is,
    /// with a warning to [`Host::warn`]; the default host prints that on standard error.
    pub checkpoints: Vec<Checkpoint>,
    /// File that remembers the network and its latest validators. It is created at first use.
    pub file: Option<PathBuf>,
}

/// Content of [`Trust::file`].
#[derive(Serialize, Deserialize)]
pub(crate) struct Remembered {
    pub(crate) genesis: GenesisHash,
    /// The latest checked header with its validators, in hexadecimal.
    latest: Option<String>,
    /// The genesis description, in hexadecimal. Versions up to 0.2.0 did not keep it.
    description: Option<String>,
}

impl Remembered {
    pub(crate) fn description(&self) -> Option<Genesis> {
        from_hex(self.description.as_ref()?).filter(|genesis: &Genesis| genesis.hash() == self.genesis)
    }
}

impl Trust {
    /// Reads the file, whichever network it remembers.
    pub(crate) async fn remembered(&self, host: &dyn Host) -> Result<Option<Remembered>, Error> {
        let Some(path) = &self.file else { return Ok(None) };
        let Some(text) = host.read(path.clone()).await? else { return Ok(None) };
        crate::json::parse(&text).map(Some).ok_or_else(|| Error::malformed(path, crate::error::TRUST_CONTENT))
    }
}

/// Asks a node for its state, and for its genesis description unless that is `known`.
async fn greet(client: &Client, known: Option<&Genesis>) -> Result<(View, Genesis), RpcFailure> {
    if let Some(known) = known {
        let view = client.view().await?;
        if view.info.genesis_hash == known.hash() {
            return Ok((view, known.clone()));
        }
    }
    client.genesis().await
}

impl Chain {
    /// Connects to the first of the client's nodes that is on the expected network, and current if any is.
    ///
    /// # Errors
    /// [`Error::OtherNetwork`] if the network is not the given or remembered one, and [`Error::Unproven`] if no node
    /// is on the chain of the checkpoint.
    pub async fn connect(client: Client, trust: Trust) -> Result<Self, Error> {
        let remembered = trust.remembered(client.host()).await?;
        Self::connect_by_kind(client, remembered, |_| std::future::ready(Ok(trust.clone()))).await
    }

    /// Connects with the trust that `trust_for` returns for the node's kind of network. `likely`
    /// saves fetching the description.
    pub(crate) async fn connect_by_kind<F: Future<Output = Result<Trust, Error>>>(
        mut client: Client,
        likely: Option<Remembered>,
        mut trust_for: impl FnMut(NetworkKind) -> F,
    ) -> Result<Self, Error> {
        // The client may stem from a connection with another checkpoint.
        client.required = None;
        let known = likely.and_then(|likely| likely.description());
        let mut others = client.node_count() - 1;
        loop {
            let (view, genesis) = greet(&client, known.as_ref()).await?;
            let view = client.prefer(view, &|view| !view.info.initialblockdownload).await;
            let trust = trust_for(genesis.network).await?;
            match Self::accept(client.clone(), trust, view, genesis).await {
                Err(Error::OtherNetwork { .. } | Error::Unproven { .. }) if others > 0 => others -= 1,
                connected => return connected,
            }
        }
    }

    async fn accept(client: Client, mut trust: Trust, view: View, genesis: Genesis) -> Result<Self, Error> {
        let found = genesis.hash();
        let stored = trust.remembered(client.host()).await?;
        let before = stored.as_ref().map(|stored| stored.genesis);
        let description = stored.as_ref().and_then(Remembered::description);
        // Each start of `timed dev` founds a new network, whose money is worthless.
        let is_successor = description
            .as_ref()
            .is_some_and(|old| is_disposable(old) && is_disposable(&genesis) && old.time_ms < genesis.time_ms);
        let expected = if is_successor { trust.genesis } else { trust.genesis.or(before) };
        if let Some(expected) = expected.filter(|expected| *expected != found) {
            return Err(Error::OtherNetwork { url: client.distrust(), found, expected });
        }
        let stored = stored.filter(|stored| stored.genesis == found);
        let latest: Option<SignedHeader> = stored.as_ref().and_then(|stored| from_hex(stored.latest.as_ref()?));
        let network = Network { kind: genesis.network, genesis_hash: found, ..Network::of(&view.info) };
        // The file changes only if the connection succeeds.
        let file = trust.file.take();
        let first = TrustedSet::of_genesis(&genesis);
        let mut chain = Self {
            client,
            genesis,
            network,
            trust,
            first,
            latest: Mutex::new(latest.clone()),
            passed: Mutex::default(),
            issued_path: Mutex::default(),
            before,
            cutoffs: Cutoffs::default(),
        };
        chain.apply_checkpoint().await?;
        if network.kind == NetworkKind::Mainnet && network.blocks > 0 {
            let renewal_ms = trust_period_ms(&chain.genesis.params) / RENEWAL_DIVISOR;
            let is_due = chain.trusted().time_ms.saturating_add(renewal_ms) < chain.now_ms();
            if chain.ensure_current().is_err() && expected.is_none() && chain.trust.checkpoints.is_empty() {
                // First use: the node that names the network also names its validators.
                chain.remember(&chain.header(Height(network.blocks)).await?).await?;
            } else if chain.ensure_current().is_ok() && is_due {
                chain.reach(network.blocks).await?;
            }
        }
        chain.trust.file = file;
        if stored.is_none() || chain.latest() != latest {
            chain.save(chain.latest().as_ref()).await?;
        } else if description.is_none() {
            // It only saves a call, and the file may be read-only.
            let _ = chain.save(latest.as_ref()).await;
        }
        Ok(chain)
    }

    /// Requires the newest checkpoint of every node, and trusts its validators unless this node has pruned them.
    async fn apply_checkpoint(&mut self) -> Result<(), Error> {
        let newest = self.trust.checkpoints.iter().max_by_key(|checkpoint| checkpoint.height);
        let Some(&checkpoint) = newest.filter(|checkpoint| checkpoint.height > Height(0)) else { return Ok(()) };
        let Some(entry) = self.client.require(checkpoint).await? else { return Ok(()) };
        // A recent checkpoint overrules the memory, which may stem from a lie at first use.
        let is_recent = checkpoint.time_ms.saturating_add(trust_period_ms(&self.genesis.params)) >= self.now_ms();
        if !is_recent && checkpoint.height <= self.trusted().height {
            return Ok(());
        }
        match self.with_validators(checkpoint.height, entry).await {
            Ok(signed) => {
                self.latest = Mutex::default();
                self.remember(&signed).await
            }
            // The node has shown the block, but the next one, which leads to its validators, may lie in a gap.
            Err(Error::Rpc(failure)) if failure.is(Refusal::MissingBlock) => Ok(()),
            Err(Error::Rpc(RpcFailure::Refused(why))) => Err(self.unproven(why.message)),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn save(&self, latest: Option<&SignedHeader>) -> Result<(), Error> {
        let Some(file) = &self.trust.file else { return Ok(()) };
        let remembered = Remembered {
            genesis: self.network.genesis_hash,
            latest: latest.map(|latest| hex::encode(encode(latest))),
            description: Some(hex::encode(encode(&self.genesis))),
        };
        self.host().write(file.clone(), crate::json::text(&json!(remembered))).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_trust_file_is_read() {
        let stored: Remembered = crate::json::parse(include_str!("../../tests/data/trust.json")).unwrap();
        let latest: SignedHeader = from_hex(&stored.latest.unwrap()).unwrap();
        latest.commit.verify(latest.header.epoch, &latest.next_validators, &stored.genesis).unwrap();
    }
}
