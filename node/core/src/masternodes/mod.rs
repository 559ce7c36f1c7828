//! Finds the nodes of validators, and keeps this node connected with them (`SPEC.md` N-30…N-35).

mod directory;
mod discovery;
mod known_peers;
mod own_key;
mod pauses;
mod profiles;

pub use directory::Directory;
pub use discovery::{DiscoveryEvents, ValidatorDiscovery};
pub use known_peers::KnownPeers;
