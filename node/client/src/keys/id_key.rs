//! The key that turns a wallet's ids into coins (`SPEC.md` L-14).
//!
//! Ids are often short, like `invoice-17`. With a plain hash as their tag, anybody could look a guess up on the chain.

use crate::Error;
use sha2::{Digest, Sha256};
use std::fmt;
use std::str::FromStr;
use timecoin_protocol::address::Owner;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{OutPoint, TransactionBody};

/// Name of the coin that says that a wallet has published its old ids. Its key is always the public one, so that a copy
/// without secrets can read it.
pub(crate) const PUBLISHED: &str = "\npublished";

/// The secret that hides a wallet's ids. It cannot spend anything. Its text is 64 hexadecimal digits.
///
/// **All copies of a wallet must use the same one**, or each pays an id once.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct IdKey([u8; 32]);

impl IdKey {
    /// The key of groups and devices, which have no secret that every copy could derive. Their ids can be guessed.
    pub const PUBLIC: Self = Self([0; 32]);

    /// Returns the key of the wallet whose first address has this secret key.
    #[must_use]
    pub fn of(first: &SecretKey) -> Self {
        Self(Sha256::new().chain_update("timecoin id key").chain_update(first.seed()).finalize().into())
    }

    /// Returns the coin of an id. `home` is the wallet's first address. Paid ids depend on this never changing.
    pub(crate) fn coin(&self, home: Owner, id: &str) -> OutPoint {
        let key = if id == PUBLISHED { Self::PUBLIC } else { *self };
        let hash = Sha256::new().chain_update("timecoin id").chain_update(key.0).chain_update(home.0).chain_update(id);
        OutPoint::id(hash.finalize().first_chunk().copied().unwrap_or_default(), &home)
    }

    /// Returns whether the id coins of a transaction are exactly those that the wallet at `home` has for these ids.
    pub(crate) fn explains(&self, home: Owner, body: &TransactionBody, ids: &[String]) -> bool {
        id_coins(body).eq(ids.iter().map(|id| self.coin(home, id)))
    }
}

/// Returns the id coins that a transaction spends, in order.
pub(crate) fn id_coins(body: &TransactionBody) -> impl Iterator<Item = OutPoint> {
    body.outpoints().copied().filter(OutPoint::is_id)
}

/// Returns whether two transactions spend the coin of one id.
pub(crate) fn shares_id(first: &TransactionBody, second: &TransactionBody) -> bool {
    id_coins(first).any(|coin| id_coins(second).any(|other| other == coin))
}

/// Returns whether a transaction spends an id coin.
pub(crate) fn has_id_coin(body: &TransactionBody) -> bool {
    id_coins(body).next().is_some()
}

impl fmt::Debug for IdKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("IdKey")
    }
}

impl fmt::Display for IdKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl FromStr for IdKey {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let mut key = [0; 32];
        hex::decode_to_slice(text.trim(), &mut key).map_err(|_| Error::input("an id key has 64 hexadecimal digits"))?;
        Ok(Self(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With other tags, every paid id could be paid again. The values are from Python's `hashlib`.
    #[test]
    fn the_tags_never_change() {
        let key = IdKey::of(&SecretKey::from_seed(&[7; 32]));
        let tags = [key, IdKey::PUBLIC].map(|key| hex::encode(&key.coin(Owner([2; 20]), "invoice-17").txid.0[..12]));
        assert_eq!(tags, ["1ae249b49b5806ca4e803707", "b90c7d60a25cb3cedc9ad88a"]);
        assert_eq!(key.to_string().parse::<IdKey>().unwrap(), key);
    }
}
