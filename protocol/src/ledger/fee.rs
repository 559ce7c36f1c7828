//! Fees of transfers, and the burning of bonds (`SPEC.md` L-5, L-11, L-12).

pub(crate) mod policy;

use super::{ChainState, TransactionError};
use crate::amount::{Amount, UNITS_PER_TIME};
use crate::rules::{Limits, RuleSet};
use crate::transaction::{Lock, OutPoint, TransactionBody};

/// Returns a transaction's priced size in bytes: its encoded size, plus a surcharge for each output
/// in excess of the inputs (L-5).
///
/// Uses the first rule set. [`Limits::priced_bytes`] follows the rules in force.
#[must_use]
pub const fn priced_bytes(bytes: usize, new_outputs: usize) -> u64 {
    RuleSet::FIRST.limits().priced_bytes(bytes, new_outputs)
}

/// Returns the fee of a transaction of `bytes` bytes that has `new_outputs` more outputs than
/// inputs, at a fee rate (L-5).
///
/// Uses the first rule set. [`Limits::fee_at`] follows the rules in force.
#[must_use]
pub fn fee_at(rate: u64, bytes: usize, new_outputs: usize) -> Amount {
    RuleSet::FIRST.limits().fee_at(rate, bytes, new_outputs)
}

/// Returns the highest fee that wallets sign and nodes accept over RPC by default: ten times the
/// fee that the network asks for the transaction, and at least 0.1 TIME.
///
/// This guards against mistakes such as a forgotten change output. It is not a consensus rule.
#[must_use]
pub fn fee_ceiling(asked: Amount) -> Amount {
    Amount(asked.units().saturating_mul(10).max(UNITS_PER_TIME / 10))
}

/// Returns a transaction's fee rate, in thousandths of a unit per priced byte.
///
/// Uses the first rule set. [`Limits::fee_rate_milli`] follows the rules in force.
#[must_use]
pub fn fee_rate_milli(fee: Amount, bytes: usize, new_outputs: usize) -> u64 {
    RuleSet::FIRST.limits().fee_rate_milli(fee, bytes, new_outputs)
}

/// Size and fee of a transaction that passed [`form`](super::form).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Form {
    /// Encoded size, in bytes.
    pub(super) bytes: usize,
    /// Amount paid to validators, by the amounts that the inputs state.
    pub(super) fee: Amount,
    /// Amount removed from the supply.
    pub(super) burned: Amount,
}

/// Checks the fee of a transaction of `bytes` bytes in the block after `state` (L-3, L-5, L-12).
/// The result is constant within an epoch.
pub(super) fn check_fee(body: &TransactionBody, bytes: usize, state: &ChainState) -> Result<Form, TransactionError> {
    let inputs = body.input_sum().ok_or(TransactionError::AmountOverflow)?;
    let outputs = body.output_sum().ok_or(TransactionError::AmountOverflow)?;
    let left = inputs.checked_sub(outputs).ok_or(TransactionError::OutputsAboveInputs { inputs, outputs })?;
    let burned = burned_by(body, state);
    let rate = state.fee_rate;
    let new_outputs = body.new_outputs();
    let needed = state.rules.limits().fee_at(rate, bytes, new_outputs);
    match left.checked_sub(burned) {
        Some(fee) if fee >= needed => Ok(Form { bytes, fee, burned }),
        _ if burned > Amount(0) => Err(TransactionError::Unburned { left, burned, fee: needed }),
        _ => Err(TransactionError::FeeTooLow { found: left, needed, bytes, new_outputs, rate }),
    }
}

/// Returns the amount that a transaction burns (L-12).
fn burned_by(body: &TransactionBody, state: &ChainState) -> Amount {
    if state.offenders.is_empty() {
        return Amount(0);
    }
    // Part of the supply, so the sum fits.
    Amount::checked_sum(body.outpoints().map(|outpoint| state.burned_of(outpoint))).unwrap_or_default()
}

impl ChainState {
    /// Returns the amount burned when an output is spent, which is nonzero only for an offender's
    /// unbonding outputs (L-12).
    #[must_use]
    pub fn burned_of(&self, outpoint: &OutPoint) -> Amount {
        let Some(output) = self.bonds.get(outpoint).map(|utxo| utxo.output) else { return Amount(0) };
        match output.lock {
            Lock::Unbonding { validator, .. } if self.offenders.contains_key(&validator) => {
                Amount(output.amount.units().div_ceil(self.rules.limits().burn_divisor))
            }
            Lock::Address(_) | Lock::Bond { .. } | Lock::Unbonding { .. } => Amount(0),
        }
    }
}

impl Limits {
    /// Returns the size that a transaction pays for under these rules, in bytes (L-5).
    #[must_use]
    pub const fn priced_bytes(&self, bytes: usize, new_outputs: usize) -> u64 {
        let own = if bytes as u64 > self.priced_bytes_min { bytes as u64 } else { self.priced_bytes_min };
        own.saturating_add((new_outputs as u64).saturating_mul(self.priced_bytes_per_new_output))
    }

    /// Returns the fee under these rules of a transaction of `bytes` bytes that has `new_outputs` more
    /// outputs than inputs, at a fee rate (L-5).
    #[must_use]
    pub const fn fee_at(&self, rate: u64, bytes: usize, new_outputs: usize) -> Amount {
        Amount(self.priced_bytes(bytes, new_outputs).saturating_mul(rate))
    }

    /// Returns a transaction's fee rate under these rules, in thousandths of a unit per priced byte.
    #[must_use]
    pub fn fee_rate_milli(&self, fee: Amount, bytes: usize, new_outputs: usize) -> u64 {
        let milli = u128::from(fee.units()) * 1_000 / u128::from(self.priced_bytes(bytes, new_outputs).max(1));
        u64::try_from(milli).unwrap_or(u64::MAX)
    }

    /// Returns the minimum fee rate after an epoch with `bytes` bytes of transfers in `blocks`
    /// blocks (L-11).
    pub(super) fn next_fee_rate(&self, rate: u64, bytes: u64, blocks: u64) -> u64 {
        if bytes > blocks.saturating_mul(self.busy_block_bytes) {
            rate.saturating_mul(2)
        } else if bytes < blocks.saturating_mul(self.calm_block_bytes) {
            (rate / 2).max(self.fee_rate_min)
        } else {
            rate
        }
    }
}
