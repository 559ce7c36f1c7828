//! A wallet's keys: the public ones, and the secrets or the signer behind them.

use crate::host::Task;
use crate::keys::{ACCOUNT, ADDRESSES_MAX, Draft, IdKey, Phrase};
use crate::locks::locked;
use crate::{Error, Remedy};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard};
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::keys::{PublicKey, SecretKey};

/// A holder of secret keys apart from the wallet, such as a device or another process.
pub trait Signer: Debug + Send + Sync {
    /// Adds its signatures to a draft. The wallet checks them before it sends anything.
    fn sign<'a>(&'a self, draft: &'a mut Draft) -> Task<'a, Result<(), Error>>;
}

impl Signer for Vec<SecretKey> {
    fn sign<'a>(&'a self, draft: &'a mut Draft) -> Task<'a, Result<(), Error>> {
        draft.sign(self);
        Box::pin(async { Ok(()) })
    }
}

/// The keys that are known so far, oldest first.
#[derive(Debug, Default)]
struct Derived {
    owners: Vec<Owner>,
    /// The position and public key of each owner.
    public: BTreeMap<Owner, (usize, PublicKey)>,
    secret: Vec<SecretKey>,
}

impl Derived {
    fn add(&mut self, key: PublicKey) {
        let owner = Owner::from(&key);
        self.public.insert(owner, (self.owners.len(), key));
        self.owners.push(owner);
    }

    fn add_secret(&mut self, key: SecretKey) {
        self.add(key.public());
        self.secret.push(key);
    }
}

#[derive(Debug, Default)]
pub(super) struct Keyring {
    derived: Mutex<Derived>,
    /// Number of keys that were in use when the wallet was opened.
    pub(super) listed: usize,
    /// Source of further keys, which a copy of the wallet may have used.
    pub(super) phrase: Option<(Phrase, NetworkKind)>,
    pub(super) signer: Option<Arc<dyn Signer>>,
    pub(super) id_key: Option<IdKey>,
    /// The members behind the only key, if that is a group's.
    #[cfg(not(target_family = "wasm"))]
    pub(super) group: Option<timecoin_protocol::group::Group>,
}

impl Keyring {
    pub(super) fn of_secrets(mut keys: Vec<SecretKey>) -> Self {
        let mut derived = Derived::default();
        // A key that is listed twice would count its coins twice.
        for key in keys.drain(..) {
            if !derived.public.contains_key(&Owner::from(&key.public())) {
                derived.add_secret(key);
            }
        }
        let id_key = derived.secret.first().map(IdKey::of);
        Self { listed: derived.owners.len(), id_key, derived: Mutex::new(derived), ..Self::default() }
    }

    pub(super) fn of_public(keys: Vec<PublicKey>, in_use: usize) -> Self {
        let mut derived = Derived::default();
        keys.into_iter().for_each(|key| derived.add(key));
        Self { listed: in_use.max(1), derived: Mutex::new(derived), ..Self::default() }
    }

    /// Returns a keyring that knows only addresses.
    #[cfg(not(target_family = "wasm"))]
    pub(super) fn of_owners(owners: Vec<Owner>, listed: usize) -> Self {
        let derived = Derived { owners, ..Derived::default() };
        Self { listed, derived: Mutex::new(derived), ..Self::default() }
    }

    /// Returns the keys, after deriving `count` of them if that is possible.
    fn derived(&self, count: usize) -> MutexGuard<'_, Derived> {
        let mut derived = locked(&self.derived);
        let missing = derived.owners.len() as u32..count.min(ADDRESSES_MAX) as u32;
        if !missing.is_empty()
            && let Some((phrase, network)) = &self.phrase
        {
            phrase.keys(*network, ACCOUNT, missing).into_iter().for_each(|key| derived.add_secret(key));
        }
        derived
    }

    /// Returns whether the wallet has keys beyond the listed ones.
    pub(super) fn can_grow(&self) -> bool {
        self.phrase.is_some() || self.derived(0).owners.len() > self.listed
    }

    /// Returns the number of addresses that the wallet can have.
    pub(super) fn capacity(&self) -> usize {
        if self.phrase.is_some() { ADDRESSES_MAX } else { self.derived(0).owners.len().min(ADDRESSES_MAX) }
    }

    pub(super) fn can_sign(&self) -> bool {
        self.signer.is_some() || !self.derived(0).secret.is_empty()
    }

    /// Returns the first `count` owners, or as many as the wallet has.
    pub(super) fn owners(&self, count: usize) -> Vec<Owner> {
        self.derived(count).owners.iter().take(count).copied().collect()
    }

    pub(super) fn secrets(&self, count: usize) -> Vec<SecretKey> {
        self.derived(count).secret.iter().take(count).cloned().collect()
    }

    /// Returns whether an owner is among those that have been derived.
    pub(super) fn has(&self, owner: &Owner) -> bool {
        self.derived(0).owners.contains(owner)
    }

    /// Derives a slice of the first `count` keys. Returns `false` if none was missing.
    #[cfg(target_family = "wasm")]
    pub(super) fn derive_more(&self, count: usize) -> bool {
        const SLICE: usize = 250;
        let known = self.derived(0).owners.len();
        self.derived(count.min(known + SLICE)).owners.len() > known
    }

    /// Returns the position of an owner that has been derived.
    #[cfg(target_family = "wasm")]
    pub(super) fn position(&self, owner: &Owner) -> Option<usize> {
        self.derived(0).public.get(owner).map(|(at, _)| *at)
    }

    /// Returns the key of an owner that has been derived.
    pub(super) fn public(&self, owner: &Owner) -> Option<PublicKey> {
        self.derived(0).public.get(owner).map(|(_, key)| *key)
    }

    /// Completes the signatures of a draft. `validator` is the key of a bond.
    ///
    /// Its errors must not say that nothing was sent: an earlier try may have sent this very transaction.
    pub(super) async fn sign(&self, draft: &mut Draft, validator: Option<&SecretKey>) -> Result<(), Error> {
        for count in [0, ADDRESSES_MAX] {
            let derived = self.derived(count);
            let mut is_complete = true;
            draft.sign_with(|signer, digest| {
                let own = derived.public.get(&Owner::from(signer)).and_then(|(at, _)| derived.secret.get(*at));
                let key = own.or(validator.filter(|key| key.public() == *signer));
                is_complete &= key.is_some();
                key.map(|key| key.sign(digest))
            });
            if is_complete {
                return Ok(());
            }
        }
        if let Some(signer) = &self.signer {
            let txids =
                |draft: &Draft| (draft.genesis(), Vec::from_iter(draft.transactions().iter().map(|one| one.txid())));
            let asked = txids(draft);
            signer.sign(draft).await?;
            if txids(draft) != asked {
                return Err(Error::input("the signer changed the payment"));
            }
        }
        if let Some(shortfall) = draft.shortfall() {
            return Err(Error::usage(format!("the group's payment has {shortfall}"), Remedy::SignElsewhere));
        }
        match draft.missing().first() {
            None => Ok(()),
            Some(key) => Err(Error::input(format!("the payment lacks the signature of the key {key}"))),
        }
    }
}
