//! The names of networks: those that are built into the programs, and those of relaunches.

/// Name and genesis file of each public network: `config/networks/<name>.toml`.
///
/// No network is public yet; `config/networks/README.md` says how to add one.
pub const PUBLIC_NETWORKS: &[(&str, &str)] = &[];

/// The character in the name of a relaunched network, before the digest of the payments that it has carried over.
pub const RELAUNCH_SEPARATOR: char = '+';
