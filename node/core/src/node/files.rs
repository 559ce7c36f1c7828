//! Watches the node's files for `mv`, `rm` and `cp` (`FORMATS.md` D-32).
//!
//! The writer checks the files that it has open. This task covers older segments, and the files that only a start
//! reads: the loss of a key would otherwise show at the next restart, when it is too late.

use crate::bounds::DISK_CHECK_INTERVAL_MS;
use crate::config::read_genesis;
use crate::platform::anchored;
use crate::store::SegmentListing;
use crate::view::View;
use std::fs::{Metadata, Permissions};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use timecoin_common::files::read_key;
use tokio_util::sync::CancellationToken;

/// The use of a file that the node does not keep writing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    ValidatorKey,
    NodeKey,
    Genesis,
    Configuration,
    Cookie,
}

impl Purpose {
    /// Fails if the content of the file is not that with which the node runs. Configurations are meant to be edited.
    fn check(self, path: &Path, view: &View) -> Result<(), Box<dyn std::error::Error>> {
        let (is_same, content) = match self {
            Self::ValidatorKey => (view.validator == Some(read_key(path)?.public()), "key"),
            Self::NodeKey => (view.peer_id == super::keypair(&read_key(path)?)?.public().to_peer_id(), "key"),
            Self::Genesis => (view.genesis_hash == read_genesis(path)?.hash(), "network"),
            Self::Configuration | Self::Cookie => return Ok(()),
        };
        if is_same { Ok(()) } else { Err(format!("{} was replaced, and has another {content}", path.display()).into()) }
    }

    const fn remedy(self) -> &'static str {
        match self {
            Self::ValidatorKey => {
                "the next start needs the validator key that this node votes with, so put it back from its backup. \
                 Without one, the key is lost when the node stops: keep it running, and follow \"Change the validator \
                 key\" in KEYS.md"
            }
            Self::NodeKey => "put it back, or the node has another peer id after its next start",
            Self::Genesis | Self::Configuration => "put it back before the next start",
            Self::Cookie => "RPC clients need its password, so put it back or restart the node",
        }
    }
}

/// A file, with the result of its last check.
struct Needed {
    path: PathBuf,
    purpose: Purpose,
    /// Its date, size and permissions. A key is read only when these change, since audits may log each read.
    stamp: Option<(Option<SystemTime>, u64, Permissions)>,
    warning: Option<String>,
}

impl Needed {
    fn check(&mut self, view: &View) {
        // A key may come through a pipe, which can be read only once.
        let found = self.path.metadata().ok().filter(Metadata::is_file);
        let stamp = found.map(|file| (file.modified().ok(), file.len(), file.permissions()));
        let before = std::mem::replace(&mut self.stamp, stamp);
        let is_first_sight = before.is_none() && self.warning.is_none();
        if before == self.stamp || is_first_sight {
            return;
        }
        let mishap = match self.stamp {
            None => Some(format!("{} was moved or deleted", self.path.display())),
            // The message of a parser can have several lines, and a health check has one.
            Some(_) => self.purpose.check(&self.path, view).err().map(|error| error.to_string().replace('\n', " ")),
        };
        let warning = mishap.map(|mishap| format!("{mishap}; {}", self.purpose.remedy()));
        match &warning {
            _ if warning == self.warning => {}
            Some(warning) => tracing::error!("{warning}"),
            None => tracing::info!("{} is in its place again", self.path.display()),
        }
        self.warning = warning;
    }
}

/// The state of the task.
pub(super) struct FileMonitor {
    view: Arc<View>,
    needed: Vec<Needed>,
    segments: SegmentListing,
}

impl FileMonitor {
    /// Takes the first look. A file that does not exist yet is watched from when it appears.
    pub(super) fn new(view: Arc<View>, files: Vec<(PathBuf, Purpose)>) -> Self {
        let needed = files.into_iter().map(|(path, purpose)| Needed {
            path: anchored(&path),
            purpose,
            stamp: None,
            warning: None,
        });
        Self { view, needed: needed.collect(), segments: SegmentListing::default() }.checked()
    }

    /// Runs until stopped.
    pub(super) async fn run(mut self, stop: CancellationToken) {
        let watch = async move {
            loop {
                tokio::time::sleep(Duration::from_millis(DISK_CHECK_INTERVAL_MS)).await;
                let Ok(checked) = tokio::task::spawn_blocking(move || self.checked()).await else { return };
                self = checked;
            }
        };
        stop.run_until_cancelled(watch).await;
    }

    fn checked(mut self) -> Self {
        let view = &self.view;
        view.chain.check_segments(&mut self.segments);
        // If the whole directory is gone, its cookie would bury the remedy.
        let has_data = view.chain.dir().is_some_and(Path::exists);
        let is_due = |file: &&mut Needed| has_data || file.purpose != Purpose::Cookie;
        self.needed.iter_mut().filter(is_due).for_each(|file| file.check(view));
        view.disks.missing_files.store(Arc::new(self.needed.iter().filter_map(|file| file.warning.clone()).collect()));
        self
    }
}
