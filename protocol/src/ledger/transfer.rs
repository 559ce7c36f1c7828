//! Rules for a single transaction (`SPEC.md` L-1…L-14).
//!
//! Within an epoch, a valid transaction stays valid while its inputs are unspent. No rule depends
//! on the clock or on other transactions, the only height rule is a lower bound (L-9), and fees and
//! burning change only between epochs (L-11, L-12). Finality relies on this: a transaction that was
//! valid when voted for is valid in any later block of the epoch.

use super::coinbase::COINBASE_INPUT;
use super::execution::Stop;
use super::fee::{Form, check_fee};
use super::{ChainState, TransactionError, Unavailable};
use crate::address::Owner;
use crate::amount::Amount;
use crate::genesis::Params;
use crate::group::Threshold;
use crate::hash::Txid;
use crate::keys::PublicKey;
use crate::mutation::{Mutation, is_broken};
use crate::rules::{Limits, RuleSet};
use crate::transaction::{Input, Lock, OutPoint, Output, Transaction, TransactionBody, Utxo};
use crate::validator::Height;
use alloc::vec::Vec;

/// A list of owners or signers. That of a usual payment needs no allocation.
type Few<T> = smallvec::SmallVec<[T; 4]>;

/// A transaction that passed every rule against some UTXO set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// Its id.
    pub txid: Txid,
    /// Inputs minus outputs and the burned amount.
    pub fee: Amount,
    /// Amount burned (L-12).
    pub burned: Amount,
    /// Encoded size, in bytes.
    pub bytes: usize,
    /// The outputs that it spends, in the order of its inputs.
    pub spent: Vec<(OutPoint, Utxo)>,
}

/// Validates a transaction for the block after `state`, except for its signatures, which
/// [`crate::keys::Verified`] covers.
///
/// `utxo` looks up the inputs, with [`unspent`](super::unspent) or in preceding transactions. Outputs not yet in a
/// block must have the height [`HEIGHT_UNCOMMITTED`](super::HEIGHT_UNCOMMITTED).
///
/// # Errors
/// Outer: storage failed. Inner: the first rule broken.
pub fn check_transfer(
    transaction: &Transaction,
    state: &ChainState,
    params: &Params,
    utxo: impl FnMut(&OutPoint) -> Result<Option<Utxo>, Unavailable>,
) -> Result<Result<Transfer, TransactionError>, Unavailable> {
    let params = state.rules.with(params).params;
    let checked = form(transaction, state)
        .map_err(Stop::Rule)
        .and_then(|form| spend(transaction, form, state.height.next(), params.unbonding_blocks, Vec::new(), utxo));
    Stop::split(checked)
}

/// Checks the rules that need no UTXO set: form (L-2), sums (L-3), dust (L-4), fee (L-5), signer
/// order (L-6), bonds (L-7, L-8), burning (L-12), groups (L-13) and ids (L-14).
pub(crate) fn form(transaction: &Transaction, state: &ChainState) -> Result<Form, TransactionError> {
    let body = &transaction.body;
    let limits = state.rules.limits();
    check_allowed(transaction, state.rules)?;
    let bytes = check_size(transaction, limits)?;
    check_inputs(body)?;
    check_order(&body.signers)?;
    body.outputs.iter().enumerate().try_for_each(|(at, output)| check_output(at, output, &body.signers, limits))?;
    check_fee(body, bytes, state)
}

/// Checks the rules about the outputs spent, for a transaction that passed [`form`]. `spent` only lends its memory.
pub(super) fn spend(
    transaction: &Transaction,
    Form { bytes, fee, burned }: Form,
    next_height: Height,
    unbonding_blocks: u64,
    mut spent: Vec<(OutPoint, Utxo)>,
    mut utxo: impl FnMut(&OutPoint) -> Result<Option<Utxo>, Unavailable>,
) -> Result<Transfer, Stop<TransactionError>> {
    let body = &transaction.body;
    spent.clear();
    spent.reserve_exact(body.inputs.len());
    for input in &body.inputs {
        let found = utxo(&input.outpoint).map_err(Stop::Storage)?;
        let entry = found.ok_or(TransactionError::MissingInput(input.outpoint))?;
        check_amount(input, &entry)?;
        spent.push((input.outpoint, entry));
    }
    check_withdrawal(body, &spent)?;
    for (input, (_, entry)) in spent.iter().enumerate() {
        check_unbonding(input, entry, next_height, unbonding_blocks)?;
    }
    if !(is_broken(Mutation::IdWithoutOwner) && body.outpoints().any(OutPoint::is_id)) {
        check_signers(body, &spent)?;
    }
    Ok(Transfer { txid: transaction.txid(), fee, burned, bytes, spent })
}

/// Checks that a transaction uses only what its rule set has: groups (L-13) and id coins (L-14).
pub(crate) fn check_allowed(transaction: &Transaction, rules: RuleSet) -> Result<(), TransactionError> {
    if rules < RuleSet::IDS
        && let Some(input) = transaction.body.outpoints().position(OutPoint::is_id)
    {
        return Err(TransactionError::IdNotAllowed { input });
    }
    check_groups(transaction, rules)
}

/// Checks that group keys have their entries from rule set 4 on, and not before, and that none is a validator (L-13).
fn check_groups(transaction: &Transaction, rules: RuleSet) -> Result<(), TransactionError> {
    let is_group = |key: &PublicKey| Threshold::of(key).is_some();
    let Some(group) = transaction.body.signers.iter().find(|key| is_group(key)) else { return Ok(()) };
    // Each rule set allows only one of the two lists, so the txid fixes the size that the fee is for.
    if transaction.has_entries() != (rules >= RuleSet::GROUPS) {
        return Err(TransactionError::GroupNotAllowed(*group));
    }
    if transaction.has_entries() {
        // A vote has one signature, so such a validator could never vote.
        for (output, made) in transaction.body.outputs.iter().enumerate() {
            if let Some(validator) = bond_validator(made).filter(is_group) {
                return Err(TransactionError::ValidatorSignerMissing { output, validator });
            }
        }
    }
    Ok(())
}

/// Checks the size limits (L-2) and returns the encoded size.
fn check_size(transaction: &Transaction, limits: &Limits) -> Result<usize, TransactionError> {
    let TransactionBody { inputs, outputs, memo, .. } = &transaction.body;
    if inputs.is_empty() || inputs.len() > limits.inputs_max {
        return Err(TransactionError::InputCount(inputs.len()));
    }
    if outputs.is_empty() || outputs.len() > limits.outputs_max {
        return Err(TransactionError::OutputCount(outputs.len()));
    }
    if memo.len() > limits.memo_bytes_max {
        return Err(TransactionError::MemoTooLong(memo.len()));
    }
    let bytes = transaction.encoded_len();
    if bytes > limits.transaction_bytes_max { Err(TransactionError::TooLong(bytes)) } else { Ok(bytes) }
}

/// Rejects duplicate inputs and the coinbase input (L-2).
fn check_inputs(body: &TransactionBody) -> Result<(), TransactionError> {
    if let Some(input) = body.outpoints().position(|outpoint| *outpoint == COINBASE_INPUT.outpoint) {
        return Err(TransactionError::CoinbaseInput { input });
    }
    let mut sorted: Vec<&OutPoint> = body.outpoints().collect();
    sorted.sort_unstable();
    first_misplaced(&sorted).map_or(Ok(()), |outpoint| Err(TransactionError::RepeatedInput(*outpoint)))
}

/// Checks that the signers are strictly ascending (L-6).
fn check_order(signers: &[PublicKey]) -> Result<(), TransactionError> {
    first_misplaced(signers).map_or(Ok(()), |key| Err(TransactionError::SignerOrder(key)))
}

/// Returns the first item that is not greater than the one before it.
fn first_misplaced<T: Copy + Ord>(items: &[T]) -> Option<T> {
    items.iter().zip(items.iter().skip(1)).find(|(before, item)| before >= item).map(|(_, item)| *item)
}

fn check_output(at: usize, output: &Output, signers: &[PublicKey], limits: &Limits) -> Result<(), TransactionError> {
    let units = output.amount.units();
    if units < limits.dust_units {
        return Err(TransactionError::Dust { output: at, found: units }); // no dust (L-4)
    }
    let (validator, least) = match output.lock {
        Lock::Address(_) => return Ok(()),
        Lock::Unbonding { .. } => (None, limits.unbonding_units_min),
        Lock::Bond { validator, .. } => (Some(validator), limits.bond_units_min),
    };
    if units < least {
        // Minimum bond (L-8).
        return Err(TransactionError::BondTooSmall { output: at, found: units, least });
    }
    let Some(validator) = validator else { return Ok(()) };
    if signers.binary_search(&validator).is_err() {
        // A bond needs its validator's consent (L-7).
        return Err(TransactionError::ValidatorSignerMissing { output: at, validator });
    }
    Ok(())
}

/// Checks an input's stated amount, so that a signer cannot be misled about the value spent (L-10).
fn check_amount(input: &Input, entry: &Utxo) -> Result<(), TransactionError> {
    let (Input { outpoint, amount: stated }, actual) = (*input, entry.output.amount);
    if stated == actual { Ok(()) } else { Err(TransactionError::WrongAmount { outpoint, stated, actual }) }
}

/// Checks that a withdrawal spends only one validator's bonds, into unbonding outputs of that
/// validator. No other transaction may create unbonding outputs (L-9).
fn check_withdrawal(body: &TransactionBody, spent: &[(OutPoint, Utxo)]) -> Result<(), TransactionError> {
    let Some(leaving) = spent.iter().find_map(|(_, entry)| bond_validator(&entry.output)) else {
        let is_unbonding = |output: &Output| matches!(output.lock, Lock::Unbonding { .. });
        return match body.outputs.iter().position(is_unbonding) {
            Some(output) => Err(TransactionError::UnbondingWithoutBond { output }),
            None => Ok(()),
        };
    };
    if let Some(input) = spent.iter().position(|(_, entry)| bond_validator(&entry.output) != Some(leaving)) {
        return Err(TransactionError::WithdrawalInput { input });
    }
    let names = |output: &Output| matches!(output.lock, Lock::Unbonding { validator, .. } if validator == leaving);
    match body.outputs.iter().position(|output| !names(output)) {
        Some(output) => Err(TransactionError::WithdrawalOutput { output }),
        None => Ok(()),
    }
}

/// L-9: the unbonding time begins with the block that holds the output.
fn check_unbonding(input: usize, entry: &Utxo, next: Height, unbonding_blocks: u64) -> Result<(), TransactionError> {
    if !matches!(entry.output.lock, Lock::Unbonding { .. }) {
        return Ok(());
    }
    // This covers `HEIGHT_UNCOMMITTED` and outputs of the block being validated.
    if entry.height >= next.0 {
        return Err(TransactionError::UnbondingUncommitted { input });
    }
    let until = Height(entry.height.saturating_add(unbonding_blocks));
    if next < until { Err(TransactionError::Unbonding { input, until, next }) } else { Ok(()) }
}

/// Checks that every owner of a spent output signs, and that no signer is superfluous (L-6).
fn check_signers(body: &TransactionBody, spent: &[(OutPoint, Utxo)]) -> Result<(), TransactionError> {
    let mut signers: Few<(Owner, PublicKey)> = body.signers.iter().map(|key| (Owner::from(key), *key)).collect();
    signers.sort_unstable();
    let mut owners: Few<Owner> = spent.iter().map(|(_, entry)| *entry.output.lock.owner()).collect();
    if let Some((input, owner)) =
        owners.iter().enumerate().find(|(_, owner)| signers.binary_search_by_key(*owner, |signer| signer.0).is_err())
    {
        return Err(TransactionError::SignerMissing { input, owner: *owner });
    }
    owners.sort_unstable();
    owners.dedup();
    let mut validators: Vec<PublicKey> = body.outputs.iter().filter_map(bond_validator).collect();
    validators.sort_unstable();
    let mut previous = None;
    for (owner, key) in signers {
        // Two keys with the same hash are one owner, so the second is superfluous.
        let owns = previous != Some(owner) && owners.binary_search(&owner).is_ok();
        if !owns && validators.binary_search(&key).is_err() {
            return Err(match Threshold::of(&key) {
                Some(_) => TransactionError::GroupNotAllowed(key),
                None => TransactionError::SignerSuperfluous(key),
            });
        }
        previous = Some(owner);
    }
    Ok(())
}

pub(super) const fn bond_validator(output: &Output) -> Option<PublicKey> {
    match output.lock {
        Lock::Bond { validator, .. } => Some(validator),
        Lock::Address(_) | Lock::Unbonding { .. } => None,
    }
}
