//! The paths with which a data directory has run (`STORE.md` D-33).

use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The paths of a node at one time. A copy of its data directory still names the original.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Role {
    /// The data directory.
    pub dir: PathBuf,
    /// The vote history, if the node had a validator key.
    pub history: Option<PathBuf>,
}

impl Role {
    /// File in the data directory that describes the last start of `timed`.
    pub(crate) const FILE: &str = "role.json";

    /// Returns the role at the last start with the data in `dir`, which may have been elsewhere.
    pub(crate) fn at_last_start(dir: &Path) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(dir.join(Self::FILE)).ok()?).ok()
    }
}
