//! Ledger rules (`SPEC.md` L-*, B-4…B-7, B-9, E-1, E-5, E-6): transaction validity, block execution
//! and rewards.
//!
//! This module stores nothing. It reads outputs through [`UtxoSet`] and returns a block's effect as
//! a [`BlockDelta`]. Callers verify signatures beforehand.

mod block;
mod bonds;
mod closing;
mod coinbase;
mod error;
mod execution;
mod fee;
mod ids;
mod multiset;
mod signers;
mod state;
mod transfer;
mod weights;

pub use crate::genesis::GenesisError;
pub use block::{BlockParts, apply_block, build_block};
pub use bonds::validators_from_bonds;
pub(crate) use closing::lists_of;
pub use closing::{ClosingError, lists_its_seals};
pub use coinbase::{BlockReward, COINBASE_INPUT, Rewards, coinbase};
pub use error::{BlockError, TransactionError};
pub(crate) use fee::policy;
pub use fee::{fee_at, fee_ceiling, fee_rate_milli, priced_bytes};
pub use ids::unspent;
pub(crate) use ids::used_by;
pub use multiset::UtxoSetHash;
pub use signers::Signers;
pub use state::{BlockDelta, CarriedState, ChainState, Offender, genesis_state};
pub use transfer::{Transfer, check_transfer};
pub(crate) use transfer::{check_allowed, form};

use crate::transaction::{OutPoint, Utxo};

/// The [`Utxo::height`] to pass to [`check_transfer`] for a final output that is not yet in a
/// block. It can be spent unless it is unbonding (L-9).
pub const HEIGHT_UNCOMMITTED: u64 = u64::MAX;

/// The storage behind a [`UtxoSet`] failed and has reported the cause itself. The node must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the UTXO set cannot be read")]
pub struct Unavailable;

/// A readable UTXO set.
pub trait UtxoSet {
    /// Returns the entry at `outpoint`, if there is one. For an id coin that means the opposite; see [`unspent`].
    ///
    /// # Errors
    /// [`Unavailable`] if storage failed.
    fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, Unavailable>;
}

impl<U: UtxoSet + ?Sized> UtxoSet for &U {
    fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, Unavailable> {
        (**self).utxo(outpoint)
    }
}

impl UtxoSet for alloc::collections::BTreeMap<OutPoint, Utxo> {
    fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, Unavailable> {
        Ok(self.get(outpoint).copied())
    }
}
