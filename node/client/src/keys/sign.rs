//! Signs every transaction that the wallet builds, enforcing the fee limit.

use super::build::BuildError;
use super::coins::SelectionError;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{FEE_RATE_MIN, TRANSACTION_BYTES_MAX};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::ledger::fee_ceiling;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Transaction, TransactionBody};

/// Highest fee of [`Fees::default`], which is meant for payments to one payee: 0.01 TIME.
pub(crate) const FEE_MAX: Amount = Amount(1_000_000);

const _: () = assert!(FEE_MAX.units() > 50 * TRANSACTION_BYTES_MAX as u64 * FEE_RATE_MIN);

/// Returns the default limit of [`Wallet::pay`](crate::Wallet::pay) for a transaction's fee.
///
/// It is the ceiling of nodes at the lowest fee rate. The present rate and prices come without
/// proof, so a limit based on them would let a lying node burn any amount.
#[must_use]
pub fn fee_limit(bytes: usize, new_outputs: usize) -> Amount {
    fee_ceiling(RuleSet::NEWEST.limits().fee_at(FEE_RATE_MIN, bytes, new_outputs))
}

/// Returns the default limit for the fees of several transactions together.
pub(super) fn fee_limit_of_all(transactions: &[Transaction]) -> Amount {
    let limits = RuleSet::NEWEST.limits();
    let lowest = transactions.iter().map(|one| limits.fee_at(FEE_RATE_MIN, one.encoded_len(), one.body.new_outputs()));
    fee_ceiling(Amount::checked_sum(lowest).unwrap_or_default())
}

/// The fees that a wallet pays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fees {
    /// Fee rate, in units per priced byte (L-5).
    pub rate: u64,
    /// Maximum fee. Transactions with a higher one are not signed.
    pub max: Amount,
}

impl Default for Fees {
    /// Uses the lowest rate that any network accepts.
    fn default() -> Self {
        Self { rate: FEE_RATE_MIN, max: FEE_MAX }
    }
}

/// Signs `body`, whose first output is the payment.
///
/// # Errors
/// The fee is above the limit.
pub(super) fn sign(
    body: TransactionBody,
    keys: &[&SecretKey],
    fees: &Fees,
    genesis: &GenesisHash,
) -> Result<Transaction, BuildError> {
    check_fee(&body, fees.max)?;
    Ok(Transaction::sign(body, keys, genesis))
}

/// Fails if the fee of `body`, whose first output is the payment, is above `max`.
pub(crate) fn check_fee(body: &TransactionBody, max: Amount) -> Result<(), BuildError> {
    let fee = body.fee().ok_or(SelectionError::Overflow)?;
    let paid = body.outputs.first().map(|output| output.amount).unwrap_or_default();
    if fee > max { Err(BuildError::FeeTooHigh { paid, fee, max }) } else { Ok(()) }
}
