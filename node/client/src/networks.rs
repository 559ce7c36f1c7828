//! Networks that are known without asking a node: public ones, and those for development.

use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::genesis::Genesis;

/// Name and genesis file of each public network: `config/networks/<name>.toml`.
///
/// No network is public yet; `config/networks/README.md` says how to add one.
pub const PUBLIC_NETWORKS: &[(&str, &str)] = &[];
/// Number of addresses that have money at the start of a development network.
pub const FUNDED: u32 = 10;
/// Entropy of the default recovery phrase for development networks.
pub const DEV_ENTROPY: &[u8; 16] = b"timecoin devnet!";
/// Name of each network that `timed dev` founds.
pub const DEV_NAME: &str = "dev";

/// Returns whether a network is one of `timed dev`, which founds a new one at each start.
pub(crate) fn is_disposable(genesis: &Genesis) -> bool {
    genesis.network == NetworkKind::Devnet && genesis.name == DEV_NAME
}
