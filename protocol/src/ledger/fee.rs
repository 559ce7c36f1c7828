//! Fees of transfers, and the burning of bonds (`SPEC.md` L-5, L-11, L-12).

use super::{ChainState, TransactionError};
use crate::amount::{Amount, UNITS_PER_TIME};
use crate::bounds::{
    BURN_DIVISOR, BUSY_BLOCK_BYTES, CALM_BLOCK_BYTES, FEE_RATE_MIN, PRICED_BYTES_MIN, PRICED_BYTES_PER_NEW_OUTPUT,
};
use crate::transaction::{Lock, OutPoint, TransactionBody};

/// Returns the size that a transaction pays for, in bytes: that of its encoding, and more for each output beyond the
/// number of inputs (L-5).
#[must_use]
pub const fn priced_bytes(bytes: usize, new_outputs: usize) -> u64 {
    let own = if bytes as u64 > PRICED_BYTES_MIN { bytes as u64 } else { PRICED_BYTES_MIN };
    own.saturating_add((new_outputs as u64).saturating_mul(PRICED_BYTES_PER_NEW_OUTPUT))
}

/// Returns the fee of a transaction of `bytes` bytes that has `new_outputs` more outputs than inputs, at a fee rate (L-5).
#[must_use]
pub fn fee_at(rate: u64, bytes: usize, new_outputs: usize) -> Amount {
    Amount(priced_bytes(bytes, new_outputs).saturating_mul(rate))
}

/// Returns the highest fee that wallets sign and nodes accept over RPC by default: ten times the
/// fee that the network asks for the transaction, and at least 0.1 TIME.
///
/// This guards against mistakes such as a forgotten change output. It is not a consensus rule.
#[must_use]
pub fn fee_ceiling(asked: Amount) -> Amount {
    Amount(asked.units().saturating_mul(10).max(UNITS_PER_TIME / 10))
}

/// Returns the fee rate of a transaction, in thousandths of a unit for each byte that it pays for.
#[must_use]
pub fn fee_rate_milli(fee: Amount, bytes: usize, new_outputs: usize) -> u64 {
    let milli = u128::from(fee.units()) * 1_000 / u128::from(priced_bytes(bytes, new_outputs));
    u64::try_from(milli).unwrap_or(u64::MAX)
}

/// The part of the inputs of a transfer that its outputs leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Surplus {
    /// Goes to validators.
    pub(crate) fee: Amount,
    /// Goes to nobody.
    pub(crate) burned: Amount,
}

/// Judges what a transaction of `bytes` bytes pays in the block after `state` (L-3, L-5, L-12). The answer changes with the
/// epoch only.
pub(crate) fn check_fee(body: &TransactionBody, bytes: usize, state: &ChainState) -> Result<Surplus, TransactionError> {
    let inputs = body.input_sum().ok_or(TransactionError::AmountOverflow)?;
    let outputs = body.output_sum().ok_or(TransactionError::AmountOverflow)?;
    let left = inputs.checked_sub(outputs).ok_or(TransactionError::OutputsAboveInputs { inputs, outputs })?;
    let burned = burned_by(body, state);
    let (rate, new_outputs) = (state.fee_rate, body.new_outputs());
    let needed = fee_at(rate, bytes, new_outputs);
    match left.checked_sub(burned) {
        Some(fee) if fee >= needed => Ok(Surplus { fee, burned }),
        _ if burned > Amount(0) => Err(TransactionError::Unburned { left, burned, fee: needed }),
        _ => Err(TransactionError::FeeTooLow { found: left, needed, bytes, new_outputs, rate }),
    }
}

/// Returns how much of the money that a transaction spends burns (L-12).
fn burned_by(body: &TransactionBody, state: &ChainState) -> Amount {
    if state.offenders.is_empty() {
        return Amount(0);
    }
    // Part of the supply, so the sum fits.
    Amount::checked_sum(body.outpoints().map(|outpoint| state.burned_of(outpoint))).unwrap_or_default()
}

impl ChainState {
    /// Returns how much of an output burns when it is spent: a part of what is left of the bonds of a validator that
    /// contradicted itself (L-12).
    #[must_use]
    pub fn burned_of(&self, outpoint: &OutPoint) -> Amount {
        let Some(output) = self.bonds.get(outpoint).map(|utxo| utxo.output) else { return Amount(0) };
        match output.lock {
            Lock::Unbonding { validator, .. } if self.offenders.contains_key(&validator) => {
                Amount(output.amount.units().div_ceil(BURN_DIVISOR))
            }
            Lock::Address(_) | Lock::Bond { .. } | Lock::Unbonding { .. } => Amount(0),
        }
    }
}

/// Returns the least fee rate after an epoch in whose `blocks` blocks the transfers had `bytes` bytes together (L-11).
pub(super) fn next_fee_rate(rate: u64, bytes: u64, blocks: u64) -> u64 {
    if bytes > blocks.saturating_mul(BUSY_BLOCK_BYTES) {
        rate.saturating_mul(2)
    } else if bytes < blocks.saturating_mul(CALM_BLOCK_BYTES) {
        (rate / 2).max(FEE_RATE_MIN)
    } else {
        rate
    }
}
