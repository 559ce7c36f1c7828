//! A wallet's public keys, without any secret that can spend.
//!
//! Derivation is hardened, and a transaction names its signers, so the file lists each key.

use crate::Error;
use crate::keys::{ADDRESSES_MAX, IdKey};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::group::Group;
use timecoin_protocol::keys::PublicKey;

/// Version of the format.
const VERSION: u32 = 1;
/// Version of a group's file. Earlier programs would draft payments without the members.
const VERSION_GROUP: u32 = 2;

/// The file of a watch-only wallet. It shows money and prepares payments, and cannot sign.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub(crate) struct WatchOnly {
    watch_only: u32,
    /// The kind of network.
    pub(crate) network: NetworkKind,
    /// Number of keys whose addresses have been handed out.
    pub(crate) addresses: usize,
    /// The wallet's first keys, in order.
    pub(crate) keys: Vec<PublicKey>,
    /// The wallet's [`IdKey`]. Files of versions up to 0.7.0 lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    id_key: Option<String>,
    /// Number of members that must sign, if the only key is a group's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    need: Option<usize>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    members: Vec<PublicKey>,
}

impl WatchOnly {
    /// Returns the file for these keys, of which the first `addresses` are in use.
    #[must_use]
    pub(crate) fn new(network: NetworkKind, keys: Vec<PublicKey>, addresses: usize, id_key: Option<IdKey>) -> Self {
        let id_key = id_key.map(|key| key.to_string());
        Self { watch_only: VERSION, network, addresses, keys, id_key, need: None, members: Vec::new() }
    }

    /// Returns the key of the wallet's ids. A file without one may be of a phrase or of a device, so none is assumed.
    pub(crate) fn id_key(&self) -> Option<IdKey> {
        if self.group().is_some() { Some(IdKey::PUBLIC) } else { self.id_key.as_ref()?.parse().ok() }
    }

    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn of_group(network: NetworkKind, group: &Group) -> Self {
        Self {
            watch_only: VERSION_GROUP,
            need: Some(group.threshold().need),
            members: group.members().to_vec(),
            ..Self::new(network, vec![group.key()], 1, None)
        }
    }

    /// Returns the group that the wallet's only key commits to. The JavaScript package has no room for groups.
    pub(crate) fn group(&self) -> Option<Group> {
        if cfg!(target_family = "wasm") {
            return None;
        }
        Group::new(self.need?, self.members.clone()).filter(|group| self.keys == [group.key()])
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
        let version = wallet.watch_only;
        let newest = if cfg!(target_family = "wasm") { VERSION } else { VERSION_GROUP };
        if !(VERSION..=newest).contains(&version) {
            return Err(Error::input(format!(
                "the watch-only wallet has version {version}; this program reads {newest}"
            )));
        }
        if version == VERSION_GROUP && wallet.group().is_none() {
            return Err(Error::input("the group's members do not match its key; make it again with `wallet group`"));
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
        assert_eq!(wallet.id_key(), None);
    }
}
