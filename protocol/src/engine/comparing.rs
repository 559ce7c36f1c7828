//! Hashes engine state, so that model checkers visit each state once.

use super::{Engine, Peers};
use core::hash::{Hash, Hasher};
use core::ops::{Deref, DerefMut};

/// Omits the settings, which compared engines share, and the ledger, which follows from the chain.
impl<L> Hash for Engine<L> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { tuning: _, chain, ledger: _, signer, detector, peers, payments, blocks, gap, next_status } = self;
        (chain, signer, detector, peers, payments, blocks, gap, next_status).hash(state);
    }
}

impl<L> Engine<L> {
    /// Forgets voter identities and outstanding requests, for comparing states. Engines that are
    /// then equal behave alike if quorums are interchangeable and requests go unanswered. The
    /// engine is unusable afterwards, because its certificates are gone.
    pub fn forget_voters(&mut self) {
        self.peers = Peers::default();
        self.payments.forget_voters();
        self.blocks.forget_voters();
    }
}

/// A field skipped by `Hash`, because it cannot be hashed or is derived from other fields.
#[derive(Clone, Debug, Default)]
pub(super) struct Unhashed<T>(pub T);

impl<T> Hash for Unhashed<T> {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl<T> Deref for Unhashed<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for Unhashed<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}
