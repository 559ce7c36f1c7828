//! Released names that something else has replaced. They stay for the programs that use them, and
//! the node itself uses none.

pub mod account;
pub(crate) mod client;
pub(crate) mod clock;

use crate::network::{Load, Permit};
use crate::node::{Node, NodeOptions, StartError};
use crate::sync::PeerHeights;
use timecoin_protocol::validator::Height;

/// Free disk space.
pub mod disk_space {
    pub use crate::platform::{DiskSpace, free_bytes};
}

/// The process's limit on open files and sockets.
pub mod open_files {
    pub use crate::platform::{allow_many_files as allow_many, has_free_descriptors as has_room};
}

/// Thread priorities.
pub mod priority {
    pub use crate::platform::{BEHIND_CONSENSUS, BEHIND_EVERYBODY, lower_priority as stand_back};
}

/// Requests to stop the process.
pub mod signals {
    pub use crate::platform::StopSignals;
}

impl Node {
    /// Starts a node, and returns once it listens on all configured addresses. Settings that
    /// [`NodeOptions`] lacks keep their defaults; [`Node::builder`] has them all.
    ///
    /// # Errors
    /// [`StartError`]; whatever was started is stopped again.
    pub async fn start(options: NodeOptions) -> Result<Self, StartError> {
        Self::builder(options).launch().await
    }
}

impl PeerHeights {
    /// Former name of [`is_caught_up`](Self::is_caught_up).
    #[must_use]
    pub fn is_level(&self, own: Height, alone: bool) -> bool {
        self.is_caught_up(own, alone)
    }
}

impl Load {
    /// Former name of [`try_acquire`](Self::try_acquire).
    #[must_use]
    pub fn room(&self, amount: usize, max: usize) -> Option<Permit> {
        self.try_acquire(amount, max)
    }
}

/// Former names in `driver`.
pub(crate) mod driver {
    pub use crate::driver::RecoveryQuota as Listeners;
    pub use crate::sync::{self as snapshots, PeerHeights as Level};
}

/// Former names in `verify`.
pub(crate) mod verify {
    pub use crate::verify::{DriverInput as Checked, SourcePeer as From};
}

/// Former names in `stages`.
pub(crate) mod stages {
    pub use crate::driver::stages::{PENDING_TURNS_MAX as SEALED_TURNS_MAX, PendingTurns as Sealed};
}

/// Former names in `view`.
pub(crate) mod view {
    pub use crate::view::ViewEvent as News;
}

/// Former names in `bounds`.
pub(crate) mod bounds {
    pub use crate::bounds::EVENTS_MAX as NEWS_MAX;
}

/// Former names in `network`.
pub(crate) mod network {
    pub use crate::network::Permit as Room;
}

/// Former names in `store`.
pub(crate) mod store {
    pub use crate::store::{Maintenance as Upkeep, MaintenanceReport as UpkeepReport};
}
