//! The file that remembers which payments were reported.
//!
//! The file is replaced after each payment, so it must stay small, although thousands of payments may await their block.
//! It therefore holds only the latest ones, and heads a linked list of *segments* with the others:
//!
//! ```text
//! FILE {from, reported, earlier} -> FILE.state/reported/NAME {reported, earlier} -> ...
//! ```
//!
//! A segment never changes, and is written before the file that names it. If one is lost, as when only the file is
//! restored or an older version reads it, payments are reported again, and none is skipped. A log would need appends,
//! which in a browser copy the whole file.

use crate::host::Host;
use crate::{Error, Remedy, json};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::PathBuf;
use timecoin_protocol::hash::{GenesisHash, Txid};

/// Number of transactions in the file from which they move into a segment.
const LATEST_MAX: usize = 32;

/// Handled transactions, with the heights of their blocks.
type Handled = BTreeMap<Txid, Option<u64>>;

/// A receiver's position in the chain. It is saved before the next payment is reported.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The watched address, or the first one of a wallet.
    address: String,
    /// Height of the first block that may have something to report.
    pub(super) from: u64,
    /// The latest handled transactions that a node may list again: those at or above `from`, or not yet in a block.
    reported: Handled,
    /// Name of the newest segment.
    #[serde(skip_serializing_if = "Option::is_none")]
    earlier: Option<String>,
    /// The network whose blocks are counted. Versions up to 0.2.0 did not keep it.
    pub(super) genesis: Option<GenesisHash>,
    /// The state of a whole wallet's watcher.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) wallet: Option<Coverage>,
    #[serde(skip)]
    files: Files,
    /// The transactions of all segments that a node may list again.
    #[serde(skip)]
    in_segments: Handled,
    /// Whether the segments hold further ones, so that the next save replaces them.
    #[serde(skip)]
    needs_compaction: bool,
}

/// The places of a watcher's progress.
#[derive(Clone, Debug, Default)]
pub(super) struct Files {
    pub(super) head: PathBuf,
    /// The directory of the segments.
    pub(super) segments: PathBuf,
}

#[derive(Serialize, Deserialize)]
struct Segment {
    reported: Handled,
    earlier: Option<String>,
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
        files: &Files,
        address: &str,
        is_wallet: bool,
    ) -> Result<Option<Self>, Error> {
        let path = &files.head;
        let Some(text) = host.read(path.clone()).await? else { return Ok(None) };
        let unfit = |why: &str| Error::usage(format!("{} {why}", path.display()), Remedy::RenameProgress);
        let mut progress: Self = json::parse(&text).ok_or_else(|| unfit("does not hold the progress of a watcher"))?;
        if progress.address != address || progress.wallet.is_some() != is_wallet {
            let whole = if progress.wallet.is_some() { "the wallet of " } else { "" };
            return Err(unfit(&format!("belongs to {whole}the address {}", progress.address)));
        }
        let mut next = progress.earlier.clone();
        // Bounded, since an edited file could form a circle.
        for _ in 0..host.list(files.segments.clone()).await?.len() {
            let Some(name) = next else { break };
            let text = host.read(files.segments.join(name)).await?.unwrap_or_default();
            let Some(Segment { reported, earlier }) = json::parse(&text) else { break };
            progress.in_segments.extend(reported);
            next = earlier;
        }
        Ok(Some(Self { files: files.clone(), ..progress }))
    }

    /// Returns the progress before the block `from`. It is not saved yet.
    pub(super) fn new(files: &Files, address: &str, from: u64, is_wallet: bool) -> Self {
        let wallet = is_wallet.then_some(Coverage { addresses: 0, start: from });
        Self { address: address.to_owned(), from, wallet, files: files.clone(), ..Self::default() }
    }

    /// Returns the progress before the block `from`, with nothing reported and no network.
    pub(super) fn start_over(&self, from: u64) -> Self {
        Self::new(&self.files, &self.address, from, self.wallet.is_some())
    }

    /// Returns whether a transaction was handled before.
    pub(super) fn is_reported(&self, txid: &Txid) -> bool {
        self.reported.contains_key(txid) || self.in_segments.contains_key(txid)
    }

    /// Notes a handled transaction, and the height of its block.
    pub(super) fn mark(&mut self, txid: Txid, height: Option<u64>) {
        let known = self.in_segments.get_mut(&txid).unwrap_or_else(|| self.reported.entry(txid).or_default());
        *known = height.or(*known);
    }

    /// Notes that all payments in blocks below a height are reported.
    pub(super) fn reach(&mut self, height: u64) {
        if height > self.from {
            self.from = height;
            let before = self.in_segments.len();
            for handled in [&mut self.reported, &mut self.in_segments] {
                let all = std::mem::take(handled);
                handled.extend(all.into_iter().filter(|(_, at)| at.is_none_or(|at| at >= height)));
            }
            self.needs_compaction |= self.in_segments.len() < before;
        }
    }

    pub(super) async fn save(&mut self, host: &dyn Host) -> Result<(), Error> {
        let is_compacting = std::mem::take(&mut self.needs_compaction);
        if is_compacting {
            self.reported.extend(std::mem::take(&mut self.in_segments));
            self.earlier = None;
        }
        if self.reported.len() >= LATEST_MAX {
            let name = format!("{:016x}", host.random());
            let segment =
                Segment { reported: std::mem::take(&mut self.reported), earlier: self.earlier.replace(name.clone()) };
            host.write(self.files.segments.join(name), crate::json::text(&json!(segment))).await?;
            self.in_segments.extend(segment.reported);
        }
        host.write(self.files.head.clone(), crate::json::text(&json!(self))).await?;
        if is_compacting {
            for name in host.list(self.files.segments.clone()).await? {
                if Some(&name) != self.earlier.as_ref() {
                    host.remove(self.files.segments.join(name)).await?;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::System;

    const ADDRESS: &str = "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3";

    fn files(directory: &std::path::Path) -> Files {
        Files { head: directory.join("progress"), segments: directory.join("progress.state/reported") }
    }

    /// Both watchers were killed after 70 payments of a burst.
    #[tokio::test]
    async fn stored_progress_knows_all_its_payments() {
        for directory in ["tests/data/burst-0.4.0", "tests/data/burst-segments"] {
            let read = Progress::read(&System::without_nodes(), &files(directory.as_ref()), ADDRESS, false).await;
            let progress = read.unwrap().unwrap();
            assert_eq!(progress.reported.len() + progress.in_segments.len(), 70, "{directory}");
        }
    }

    #[tokio::test]
    async fn segments_keep_only_the_payments_that_may_be_listed_again() {
        let (directory, host) = (tempfile::tempdir().unwrap(), &System::without_nodes());
        let files = files(directory.path());
        let txids = Vec::from_iter((0..100).map(|number| Txid([number; 32])));
        let mut progress = Progress::new(&files, ADDRESS, 1, false);
        for txid in &txids {
            progress.mark(*txid, None);
            progress.save(host).await.unwrap();
        }
        for (height, passed, segments) in [(1, 0, 3), (2, 50, 1), (3, 100, 0)] {
            txids[..passed].iter().for_each(|txid| progress.mark(*txid, Some(height)));
            progress.reach(height + 1);
            progress.save(host).await.unwrap();
            progress = Progress::read(host, &files, ADDRESS, false).await.unwrap().unwrap();
            assert!(txids.iter().filter(|txid| progress.is_reported(txid)).eq(&txids[passed..]));
            assert_eq!(files.segments.read_dir().unwrap().count(), segments);
        }
    }
}
