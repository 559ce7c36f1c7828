//! The file that remembers which payments were reported.

use crate::Error;
use crate::wallet::{PrivateFileError, create_private, read_private_text, replace_private};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use timecoin_protocol::hash::Txid;

/// Number of blocks without a payment after which progress is saved anyway, since the node may
/// prune old blocks.
const QUIET_BLOCKS: u64 = 100;

/// A receiver's position in the chain. It is saved before the next payment is reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    address: String,
    /// Height of the first block that may have something to report.
    from: u64,
    /// Reported payments that the node may send again: those at or above `from`, or not yet in a
    /// block.
    reported: BTreeMap<Txid, Option<u64>>,
    #[serde(skip)]
    path: PathBuf,
}

impl Progress {
    /// Reads the file; `None` if it does not exist.
    pub fn read(path: &Path, address: &str) -> Result<Option<Self>, Error> {
        let text = match read_private_text(path) {
            Ok(text) => text,
            Err(PrivateFileError::Missing(_)) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let progress: Self = serde_json::from_str(&text).map_err(|_| {
            Error::input(format!(
                "{} does not hold the progress of `time-cli watch`; name a new file with --progress",
                path.display()
            ))
        })?;
        if progress.address != address {
            return Err(Error::input(format!(
                "{} belongs to the address {}; name another file with --progress",
                path.display(),
                progress.address
            )));
        }
        Ok(Some(Self { path: path.to_owned(), ..progress }))
    }

    /// Creates the file.
    pub fn create(path: &Path, address: &str, from: u64) -> Result<Self, Error> {
        let progress = Self { address: address.to_owned(), from, reported: BTreeMap::new(), path: path.to_owned() };
        create_private(path, &progress.text())?;
        Ok(progress)
    }

    /// Returns the height of the first block that may have something to report.
    pub const fn from(&self) -> u64 {
        self.from
    }

    /// Returns whether a payment was accepted before.
    pub fn is_reported(&self, txid: &Txid) -> bool {
        self.reported.contains_key(txid)
    }

    /// Records a payment's height. `reported` means that the receiver accepted it.
    pub fn advance(&mut self, txid: Txid, height: Option<u64>, reported: bool) -> Result<(), Error> {
        let before = (self.from, self.reported.len());
        if reported || self.is_reported(&txid) {
            self.reported.insert(txid, height);
        }
        self.go_on_from(height.unwrap_or_default());
        if reported || before != (self.from, self.reported.len()) {
            replace_private(&self.path, &self.text())?;
        }
        Ok(())
    }

    /// Returns whether a quiet stretch up to a height is worth recording. That happens at least
    /// once per epoch, which also keeps the trusted validators current.
    pub fn is_due(&self, height: u64, epoch_blocks: u64) -> bool {
        height >= self.from.saturating_add(QUIET_BLOCKS.min(epoch_blocks))
    }

    /// Notes that all payments in blocks below a height are reported.
    pub fn reach(&mut self, height: u64) -> Result<(), Error> {
        self.go_on_from(height);
        Ok(replace_private(&self.path, &self.text())?)
    }

    fn go_on_from(&mut self, height: u64) {
        if height > self.from {
            self.from = height;
            self.reported.retain(|_, at| at.is_none_or(|at| at >= height));
        }
    }

    fn text(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }
}
