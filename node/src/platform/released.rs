//! The paths under which the crate's root has released parts of this module.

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
