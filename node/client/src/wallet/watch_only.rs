//! A wallet's public keys, without any secret.
//!
//! Derivation is hardened, and a transaction names its signers, so the file lists each key.

use crate::Error;
use crate::balance::ADDRESSES_MAX;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::keys::PublicKey;

/// Version of the format.
const VERSION: u32 = 1;

/// The file of a watch-only wallet. It shows money and prepares payments, and cannot sign.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WatchOnly {
    watch_only: u32,
    /// The kind of network.
    pub network: NetworkKind,
    /// Number of keys whose addresses have been handed out.
    pub addresses: usize,
    /// The wallet's first keys, in order.
    pub keys: Vec<PublicKey>,
}

impl WatchOnly {
    /// Returns the file for these keys, of which the first `addresses` are in use.
    #[must_use]
    pub const fn new(network: NetworkKind, keys: Vec<PublicKey>, addresses: usize) -> Self {
        Self { watch_only: VERSION, network, addresses, keys }
    }
}

impl fmt::Display for WatchOnly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string_pretty(self).map_err(|_| fmt::Error)?)
    }
}

impl FromStr for WatchOnly {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let damaged = || Error::input("the watch-only wallet is damaged; export it again");
        let wallet: Self = serde_json::from_str(text).map_err(|_| damaged())?;
        if wallet.watch_only != VERSION {
            let version = wallet.watch_only;
            return Err(Error::input(format!(
                "the watch-only wallet has version {version}; this program reads {VERSION}"
            )));
        }
        let is_sound = (1..=wallet.keys.len()).contains(&wallet.addresses) && wallet.keys.len() <= ADDRESSES_MAX;
        if is_sound { Ok(wallet) } else { Err(damaged()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_watch_only_wallet_is_read() {
        let wallet: WatchOnly = include_str!("../../tests/data/watch-only.json").parse().unwrap();
        assert_eq!((wallet.network, wallet.addresses, wallet.keys.len()), (NetworkKind::Devnet, 1, 3));
    }
}
