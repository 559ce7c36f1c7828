//! Addresses as values.

use crate::Error;
use crate::wallet::read_address;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::str::FromStr;
use timecoin_protocol::address::{NetworkKind, Owner, address_text};

/// An owner on a kind of network. It is parsed, shown and serialized as `time1…`.
///
/// ```
/// # use timecoin_client::{Address, protocol::address::NetworkKind};
/// let address: Address = " dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3\n".parse()?;
/// assert!(address.on(NetworkKind::Devnet).is_ok() && address.on(NetworkKind::Mainnet).is_err());
/// assert_eq!(address.to_string(), "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3");
/// # Ok::<(), timecoin_client::Error>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Address {
    owner: Owner,
    network: NetworkKind,
}

impl Address {
    /// Returns the address of an owner.
    #[must_use]
    pub const fn new(owner: Owner, network: NetworkKind) -> Self {
        Self { owner, network }
    }

    /// Returns the kind of network that the address is for.
    #[must_use]
    pub const fn network(&self) -> NetworkKind {
        self.network
    }

    /// Returns the owner, for use on a network.
    ///
    /// # Errors
    /// The address is for another kind of network.
    pub fn on(&self, expected: NetworkKind) -> Result<Owner, Error> {
        let mismatch = timecoin_protocol::address::AddressError::Network { found: self.network, expected };
        if self.network == expected { Ok(self.owner) } else { Err(mismatch.into()) }
    }
}

impl std::hash::Hash for Address {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.owner.0.hash(state);
    }
}

impl From<(Owner, NetworkKind)> for Address {
    fn from((owner, network): (Owner, NetworkKind)) -> Self {
        Self { owner, network }
    }
}

impl From<Address> for (Owner, NetworkKind) {
    fn from(address: Address) -> Self {
        (address.owner, address.network)
    }
}

impl FromStr for Address {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        read_address(text).map(Self::from)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&address_text(&self.owner, self.network))
    }
}

impl Serialize for Address {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

/// A sorted list of owners, for many look-ups.
pub(crate) struct OwnerSet(Vec<Owner>);

impl OwnerSet {
    pub(crate) fn of(owners: &[Owner]) -> Self {
        let mut sorted = owners.to_vec();
        sorted.sort();
        Self(sorted)
    }

    pub(crate) fn contains(&self, owner: &Owner) -> bool {
        self.0.binary_search(owner).is_ok()
    }
}
