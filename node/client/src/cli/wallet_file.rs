//! The file behind `--keystore`, and the addresses that are known without its passphrase.

use super::state::{State, counter};
use crate::Error;
use crate::chain::used_addresses::BIRTH;
use crate::host::Host;
use crate::keys::{
    ACCOUNT, ADDRESSES_MAX, GAP, Keystore, KeystoreError, UnlockedWallet, WatchOnly, read_address, replace_private,
};
use crate::text::read_text;
use clap::ValueEnum;
use serde_json::json;
use std::path::Path;
use timecoin_protocol::address::{NetworkKind, Owner, address_text, parse_address};
use timecoin_protocol::group::Group;
use timecoin_protocol::keys::SecretKey;

/// File in the state directory with the owners of the wallet's present and future addresses.
pub const AHEAD_FILE: &str = "addresses.json";
/// File in the state directory with the number of keys in the last watch-only wallet.
const EXPORTED_FILE: &str = "exported";

/// A keystore, or the file of a watch-only wallet.
pub enum WalletFile {
    Keystore(Keystore),
    WatchOnly(WatchOnly),
}

/// The value of `--network`, for a new wallet.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum NetworkName {
    Mainnet,
    Testnet,
    Devnet,
}

impl From<NetworkName> for NetworkKind {
    fn from(name: NetworkName) -> Self {
        match name {
            NetworkName::Mainnet => Self::Mainnet,
            NetworkName::Testnet => Self::Testnet,
            NetworkName::Devnet => Self::Devnet,
        }
    }
}

pub(super) fn refuse_existing(file: &Path) -> Result<(), Error> {
    // Fail before prompting for a passphrase. The write checks this again.
    if file.exists() {
        return Err(crate::keys::PrivateFileError::Exists(file.to_owned()).into());
    }
    Ok(())
}

/// Returns the owners of keys.
pub fn owners_of(keys: &[SecretKey]) -> Vec<Owner> {
    keys.iter().map(|key| Owner::from(&key.public())).collect()
}

impl WalletFile {
    pub fn read(path: &Path) -> Result<Self, Error> {
        Keystore::read(path).map(Self::Keystore).or_else(|error| match read_text(path) {
            Ok(text) if text.contains("\"watch_only\"") => text.parse().map(Self::WatchOnly),
            _ => Err(error.into()),
        })
    }

    /// Returns the keystore, for a command that needs secrets.
    pub fn keystore(self) -> Result<Keystore, Error> {
        match self {
            Self::Keystore(keystore) => Ok(keystore),
            Self::WatchOnly(wallet) if wallet.group().is_some() => Err(Error::input(
                "this is a group's wallet, which has no secrets; name a member's --keystore or --signer",
            )),
            Self::WatchOnly(_) => {
                Err(Error::input("this wallet is watch-only, so it has no secrets; `sign` takes a --signer"))
            }
        }
    }

    /// Returns the group, if the wallet is that of one.
    pub fn group(&self) -> Option<Group> {
        match self {
            Self::Keystore(_) => None,
            Self::WatchOnly(wallet) => wallet.group(),
        }
    }

    pub const fn network(&self) -> NetworkKind {
        match self {
            Self::Keystore(keystore) => keystore.network(),
            Self::WatchOnly(wallet) => wallet.network,
        }
    }

    /// Returns the number of addresses that have been handed out.
    pub fn count(&self) -> usize {
        match self {
            Self::Keystore(keystore) => keystore.addresses().len(),
            Self::WatchOnly(wallet) => wallet.addresses,
        }
    }

    /// Returns the addresses that have been handed out.
    pub fn addresses(&self) -> Vec<String> {
        match self {
            Self::Keystore(keystore) => keystore.addresses().to_vec(),
            Self::WatchOnly(WatchOnly { keys, addresses, network, .. }) => {
                keys.iter().take(*addresses).map(|key| address_text(&key.into(), *network)).collect()
            }
        }
    }

    /// Returns the owner of the first address.
    pub fn home(&self) -> Result<Owner, Error> {
        match self {
            Self::Keystore(keystore) => Ok(read_address(keystore.addresses().first().ok_or(KeystoreError::Locked)?)?.0),
            Self::WatchOnly(wallet) => Ok(wallet.keys.first().ok_or(KeystoreError::Locked)?.into()),
        }
    }

    /// Returns the owners that are known without a passphrase: at least those handed out.
    pub fn known_owners(&self, state: Option<&State>) -> Result<Vec<Owner>, Error> {
        let keystore = match self {
            Self::Keystore(keystore) => keystore,
            Self::WatchOnly(wallet) => return Ok(wallet.keys.iter().map(Owner::from).collect()),
        };
        let listed = keystore.addresses();
        let kind = keystore.network();
        let saved =
            state.and_then(|state| serde_json::from_slice(&std::fs::read(state.path.join(AHEAD_FILE)).ok()?).ok());
        let is_listed = |saved: &Vec<Owner>, at: usize| {
            saved.get(at).map(|owner| address_text(owner, kind)).as_ref() == listed.get(at)
        };
        match saved.filter(|saved| is_listed(saved, 0) && is_listed(saved, listed.len().saturating_sub(1))) {
            Some(saved) => Ok(saved),
            None => Ok(listed.iter().map(|text| parse_address(text, kind)).collect::<Result<_, _>>()?),
        }
    }
}

/// Derives a wallet's first `count` owners and some more. Saves them if possible, so that later
/// searches need no passphrase.
pub fn look_ahead(wallet: &UnlockedWallet, count: usize, state: Option<&State>) -> Vec<Owner> {
    let count = (2 * count + 2 * GAP).min(ADDRESSES_MAX) as u32;
    let owners = owners_of(&wallet.phrase.keys(wallet.network, ACCOUNT, 0..count));
    if let Some(state) = state {
        let _ = replace_private(&state.path.join(AHEAD_FILE), json!(owners).to_string().as_bytes());
    }
    owners
}

/// Notes that a wallet needs no search if `wallet create` of an earlier release has made its state directory.
///
/// That command counts one address, and it and `address new` derive fewer ahead than an import or a search does. This
/// tells the new wallets of all versions from restored ones, whose search may have been incomplete.
pub(super) async fn recognize_created(host: &dyn Host, file: &WalletFile, state: Option<&State>) -> Result<(), Error> {
    let counter = counter(state, file.home()?);
    let ahead = file.count() + 1..=(2 * (file.count() + GAP)).min(ADDRESSES_MAX - 1);
    if matches!(file, WalletFile::Keystore(_))
        && counter.notes(host).await?.has_only_counted()
        && ahead.contains(&file.known_owners(state)?.len())
    {
        // The note only saves time.
        let _ = counter.note_search(host, ADDRESSES_MAX, BIRTH).await;
    }
    Ok(())
}

/// Returns the number of keys in the last watch-only wallet that was exported.
pub fn exported(state: Option<&State>) -> Option<usize> {
    read_text(&state?.path.join(EXPORTED_FILE)).ok()?.trim().parse().ok()
}

/// Saves the number for [`exported`], if possible.
pub fn note_export(keys: usize, state: Option<&State>) {
    if let Some(state) = state {
        let _ = replace_private(&state.path.join(EXPORTED_FILE), keys.to_string().as_bytes());
    }
}
