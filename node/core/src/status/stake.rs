//! The money that a validator key has at stake: its bonds, and withdrawn ones that are not spent yet.

use timecoin_protocol::amount::Amount;
use timecoin_protocol::genesis::Params;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{Lock, OutPoint, Utxo};

/// An unspent output that names a validator.
#[derive(Clone, Copy, Debug)]
pub struct Stake<'a> {
    pub outpoint: &'a OutPoint,
    pub utxo: &'a Utxo,
    /// Height of the first block that can spend it, if it is withdrawn (L-9).
    pub free_from: Option<u64>,
}

/// Returns the stakes of a key. They are all in memory.
pub(crate) fn stakes_of<'a>(state: &'a ChainState, params: &Params, key: &PublicKey) -> Vec<Stake<'a>> {
    let stake = |(outpoint, utxo): (&'a OutPoint, &'a Utxo)| {
        let (validator, free_from) = match utxo.output.lock {
            Lock::Bond { validator, .. } => (validator, None),
            Lock::Unbonding { validator, .. } => (validator, Some(utxo.height.saturating_add(params.unbonding_blocks))),
            Lock::Address(_) => return None,
        };
        (validator == *key).then_some(Stake { outpoint, utxo, free_from })
    };
    state.bonds.iter().filter_map(stake).collect()
}

/// Returns the withdrawn money that is still locked, with the height from which all of it is free.
pub fn unbonding(state: &ChainState, stakes: &[Stake<'_>]) -> Option<(Amount, u64)> {
    let locked = stakes.iter().filter(|stake| stake.free_from > Some(state.height.next().0));
    let free_from = locked.clone().filter_map(|stake| stake.free_from).max()?;
    Some((Amount::checked_sum(locked.map(|stake| stake.utxo.output.amount))?, free_from))
}
