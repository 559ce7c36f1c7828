//! Usage and limit of each engine collection that peers can grow. Operators see these, and
//! simulations check them after every turn.

use super::{Engine, Ledger};

/// The size of a collection, and its limit at the end of a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kept {
    /// Description, with the unit.
    pub what: &'static str,
    /// Current size.
    pub count: usize,
    /// Maximum size.
    pub most: usize,
}

impl Kept {
    pub(super) const fn new(what: &'static str, count: usize, most: usize) -> Self {
        Self { what, count, most }
    }

    /// Returns whether it is within its bound.
    #[must_use]
    pub const fn fits(&self) -> bool {
        self.count <= self.most
    }
}

impl<L: Ledger> Engine<L> {
    /// Returns the usage of every bounded collection. Limits come from `bounds`, the tuning, or the
    /// number of validators and rounds.
    pub fn kept(&self) -> impl Iterator<Item = Kept> {
        let members = self.validators().len();
        let state = &self.chain.state;
        let accusable = members.saturating_add(state.next_validators.len()).saturating_add(state.bonds.len());
        let chain = self.chain.kept().into_iter().chain(self.peers.kept());
        let parts = self.payments.kept(&self.tuning).chain(self.blocks.kept(members));
        chain.chain(parts).chain(self.detector.kept(accusable))
    }

    /// Returns the number of outgoing requests in flight.
    #[must_use]
    pub fn requests_on_the_way(&self) -> usize {
        self.peers.on_the_way()
    }
}
