//! Usage and limit of each engine collection that peers can grow. Operators see these, and
//! simulations check them after every turn.

use super::{Engine, Ledger};

/// The size of a collection, and its limit at the end of a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// Description, with the unit.
    pub what: &'static str,
    /// Current size.
    pub count: usize,
    /// Maximum size.
    pub most: usize,
}

impl Usage {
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
    /// Returns the usage of the bounded collections, except the list of payments to fetch from peers. Limits
    /// come from `bounds`, the tuning, or the number of validators and rounds.
    pub fn usage(&self) -> impl Iterator<Item = Usage> {
        let members = self.validators().len();
        let state = &self.chain.state;
        let accusable = members.saturating_add(state.next_validators.len()).saturating_add(state.bonds.len());
        let chain = self.chain.usage().into_iter().chain(self.peers.usage());
        let parts = self.payments.usage(&self.tuning).chain(self.blocks.usage(members));
        chain.chain(parts).chain(self.detector.usage(accusable))
    }

    /// Returns the number of outgoing requests in flight.
    #[must_use]
    pub fn requests_on_the_way(&self) -> usize {
        self.peers.on_the_way()
    }
}
