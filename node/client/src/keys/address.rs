//! Addresses as values, and as people paste them.

use crate::text::{clean_text, is_blank};
use crate::{Error, Remedy};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::str::FromStr;
use timecoin_protocol::address::{AddressError, NetworkKind, Owner, address_text, parse_any_address};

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
        let mismatch = AddressError::Network { found: self.network, expected };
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

/// Reads an address, ignoring blanks and quotation marks around it.
///
/// # Errors
/// The message names what the text is instead, such as a link or an address of another currency.
pub fn read_address(text: &str) -> Result<(Owner, NetworkKind), Error> {
    let text = clean_text(text);
    let lower = text.to_ascii_lowercase();
    let begins = |prefixes: &[&str]| prefixes.iter().any(|prefix| lower.starts_with(prefix));
    parse_any_address(text).map_err(|error| {
        Error::input(match () {
            () if begins(&["timecoin:"]) => {
                return Error::usage("this is a payment request, not an address", Remedy::PayRequest);
            }
            () if begins(&["http:", "https:"]) => "this is a web link, not an address; copy only the address",
            () if begins(&["bc1", "tb1", "bitcoin:"]) => "this is a Bitcoin address, not a TimeCoin address",
            () if begins(&["0x", "ethereum:"]) => "this is an Ethereum address, not a TimeCoin address",
            () if !begins(&["time1", "ttime1", "dtime1"]) => return AddressError::Prefix.into(),
            () if text.contains('…') || text.contains("..") => "the address is abbreviated; copy all of it",
            () if text.contains(is_blank) => "the address has a blank or a line break in it",
            () if parse_any_address(&lower).is_ok() => "the address mixes upper and lower case; write it in lower case",
            () => return error.into(),
        })
    })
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
