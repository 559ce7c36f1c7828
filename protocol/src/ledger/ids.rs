//! Id coins in the UTXO set (`SPEC.md` L-14).
//!
//! Each owner has 2^96 id coins from the start, far too many to store. So the set lists the spent ones instead, and the
//! lookup is inverted for them. Only [`unspent`] does that. All other rules see an ordinary coin of no value, which is
//! why locks, promises and evidence need to know nothing about ids.
//!
//! ```text
//!              the set has an entry     it has none     the read fails
//! output             unspent            no such coin        error
//! id coin             spent               unspent           error
//! ```

use super::{Unavailable, UtxoSet};
use crate::address::Owner;
use crate::amount::Amount;
use crate::hash::Txid;
use crate::mutation::{Mutation, is_broken};
use crate::transaction::{Lock, OutPoint, Output, Utxo};
use crate::validator::Height;

/// Returns the output or id coin at `outpoint`, if it can be spent.
///
/// # Errors
/// Storage failed, which says nothing about an id.
pub fn unspent(utxos: &(impl UtxoSet + ?Sized), outpoint: &OutPoint) -> Result<Option<Utxo>, Unavailable> {
    let entry = utxos.utxo(outpoint)?;
    let Some(output) = outpoint.id_output() else { return Ok(entry) };
    let is_unspent = entry.is_none() || is_broken(Mutation::UsedIdUnspent);
    Ok(is_unspent.then_some(Utxo { output, height: 0, coinbase: false }))
}

/// Returns the entry that marks an id coin as spent. In the place of an owner, it has the start of the spender's txid.
pub(super) fn entry_of_use(spender: &Txid, height: Height) -> Utxo {
    let start = Owner(spender.0.first_chunk().copied().unwrap_or_default());
    Utxo { output: Output { amount: Amount::ZERO, lock: Lock::Address(start) }, height: height.0, coinbase: false }
}

/// Returns the height of the block in which `spender` has spent the id `coin`, if it has.
pub(crate) fn used_by(
    utxos: &(impl UtxoSet + ?Sized),
    coin: &OutPoint,
    spender: &Txid,
) -> Result<Option<Height>, Unavailable> {
    let entry = utxos.utxo(coin)?;
    Ok(entry.map(|entry| Height(entry.height)).filter(|height| entry == Some(entry_of_use(spender, *height))))
}
