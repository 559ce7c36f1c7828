//! The file that remembers which payments were reported.

use crate::host::Host;
use crate::{Error, json};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use timecoin_protocol::hash::{GenesisHash, Txid};

/// A receiver's position in the chain. It is saved before the next payment is reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The watched address, or the first one of a wallet.
    address: String,
    /// Height of the first block that may have something to report.
    pub(super) from: u64,
    /// Handled transactions that a node may list again, with the heights of their blocks: those at
    /// or above `from`, or not yet in a block.
    reported: BTreeMap<Txid, Option<u64>>,
    /// The network whose blocks are counted. Versions up to 0.2.0 did not keep it.
    pub(super) genesis: Option<GenesisHash>,
    /// The state of a whole wallet's watcher.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) wallet: Option<Coverage>,
    #[serde(skip)]
    path: PathBuf,
}

/// The addresses of a wallet that the progress applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Coverage {
    /// Their number.
    pub(super) addresses: usize,
    /// Height from which payments to further addresses are reported.
    pub(super) start: u64,
}

impl Progress {
    /// Reads the file; `None` if it does not exist.
    pub(super) async fn read(
        host: &dyn Host,
        path: &Path,
        address: &str,
        is_wallet: bool,
    ) -> Result<Option<Self>, Error> {
        let Some(text) = host.read(path.to_owned()).await? else { return Ok(None) };
        let unfit = |why: &str| {
            let advice =
                "name another file with --progress, and its first block with --from, or earlier payments are skipped";
            Error::input(format!("{} {why}; {advice}", path.display()))
        };
        let progress: Self =
            json::parse(&text).ok_or_else(|| unfit("does not hold the progress of `time-cli watch`"))?;
        if progress.address != address || progress.wallet.is_some() != is_wallet {
            let whole = if progress.wallet.is_some() { "the wallet of " } else { "" };
            return Err(unfit(&format!("belongs to {whole}the address {}", progress.address)));
        }
        Ok(Some(Self { path: path.to_owned(), ..progress }))
    }

    /// Returns the progress before the block `from`. It is not saved yet.
    pub(super) fn new(path: &Path, address: &str, from: u64, is_wallet: bool) -> Self {
        let wallet = is_wallet.then_some(Coverage { addresses: 0, start: from });
        Self {
            address: address.to_owned(),
            from,
            reported: BTreeMap::new(),
            genesis: None,
            wallet,
            path: path.to_owned(),
        }
    }

    /// Returns the progress before the first block of another network.
    pub(super) fn start_over(&self) -> Self {
        Self::new(&self.path, &self.address, 1, self.wallet.is_some())
    }

    /// Returns whether a transaction was handled before.
    pub(super) fn is_reported(&self, txid: &Txid) -> bool {
        self.reported.contains_key(txid)
    }

    /// Notes a handled transaction, and the height of its block.
    pub(super) fn mark(&mut self, txid: Txid, height: Option<u64>) {
        self.reported.insert(txid, height);
    }

    /// Notes that all payments in blocks below a height are reported.
    pub(super) fn reach(&mut self, height: u64) {
        if height > self.from {
            self.from = height;
            self.reported.retain(|_, at| at.is_none_or(|at| at >= height));
        }
    }

    pub(super) async fn save(&self, host: &dyn Host) -> Result<(), Error> {
        host.write(self.path.clone(), json!(self).to_string()).await
    }
}
