//! Released names that something else has replaced. They stay for the programs that use them, and
//! the crate itself uses none.

use crate::engine::{Engine, Ledger};
use crate::keys::Verified;
use crate::ledger::ChainState;
use crate::validator::Height;

pub use crate::engine::Usage as Kept;
pub use crate::validator::ProposerSchedule as Turns;

impl<T> Verified<T> {
    /// Former name of [`assume_verified`](Self::assume_verified).
    #[must_use]
    pub const fn by_own_hand(value: T) -> Self {
        Self::assume_verified(value)
    }
}

impl ChainState {
    /// Former name of [`proposer_schedule`](Self::proposer_schedule).
    #[must_use]
    pub const fn turns(&self, height: Height) -> Turns {
        self.proposer_schedule(height)
    }
}

impl<L: Ledger> Engine<L> {
    /// Former name of [`usage`](Self::usage).
    pub fn kept(&self) -> impl Iterator<Item = Kept> {
        self.usage()
    }
}
