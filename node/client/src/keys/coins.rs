//! Coin selection.
//!
//! Picks the smallest single coin that suffices, leaving large coins free for concurrent payments.
//! Otherwise picks the largest coins first, to minimize inputs. Change that is dust or uneconomical
//! goes to the fee. Coins that would be partly burned come last.

use std::cmp::Reverse;
use timecoin_common::amount::format_time;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encoded_len;
use timecoin_protocol::keys::{PublicKey, Signature};
use timecoin_protocol::rules::Limits;
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, Transaction, TransactionBody};

/// An output that can be spent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Coin {
    /// Its outpoint.
    pub outpoint: OutPoint,
    /// Its amount.
    pub amount: Amount,
    /// Amount burned when the coin is spent, because its validator equivocated (L-12).
    pub burns: Amount,
    /// The owner, who must sign.
    pub owner: Owner,
}

impl Coin {
    /// Returns the input that spends this coin.
    pub(crate) const fn input(&self) -> Input {
        Input { outpoint: self.outpoint, amount: self.amount }
    }

    /// Returns the coin's value after burning.
    fn value(&self) -> Amount {
        self.amount.checked_sub(self.burns).unwrap_or_default()
    }
}

/// Returns the size of `body` once signed by `signers` keys, with `entry_slots` further slots for a group, in bytes.
pub(crate) fn signed_len(mut body: TransactionBody, signers: usize, entry_slots: usize) -> usize {
    body.signers = vec![PublicKey([0; 32]); signers];
    encoded_len(&Transaction::new(body, vec![Signature([0; 64]); signers + entry_slots]))
}

/// An error from coin selection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SelectionError {
    /// Not enough money.
    #[error("not enough money: {} TIME needed with fee, {} TIME available", format_time(*.needed), format_time(*.available))]
    Insufficient {
        /// Amount needed, including the fee for spending all coins.
        needed: Amount,
        /// Amount available.
        available: Amount,
    },
    /// Enough money, but in too many coins for one transaction.
    #[error("the money is in too many pieces for one transaction: send {} TIME or less to yourself first", format_time(*.possible))]
    TooManyPieces {
        /// The most that one transaction could pay.
        possible: Amount,
    },
    /// An amount overflows 64 bits.
    #[error("the amounts add up to more than there can be")]
    Overflow,
}

/// The result of coin selection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The coins to spend.
    pub coins: Vec<Coin>,
    /// The change, or `None` if it would be dust.
    pub change: Option<Amount>,
    /// The fee.
    pub fee: Amount,
    /// Encoded size of the transaction, in bytes.
    pub bytes: usize,
}

impl Selection {
    /// Returns the amount that is left for the payees.
    pub(crate) fn paid(&self) -> Amount {
        let spent = Amount::checked_sum(self.coins.iter().map(Coin::value));
        spent
            .and_then(|spent| spent.checked_sub(self.fee)?.checked_sub(self.change.unwrap_or_default()))
            .unwrap_or_default()
    }
}

/// The target of coin selection.
#[derive(Clone, Copy, Debug)]
pub struct Target<'a> {
    /// Outputs to pay for.
    pub outputs: &'a [Output],
    /// The memo.
    pub memo: &'a [u8],
    /// Id coins that the transaction spends besides its money.
    pub ids: &'a [OutPoint],
    /// Whether the transaction must have change.
    pub needs_change: bool,
    /// Number of signers besides the coins' owners, such as a bond's validator.
    pub more_signers: usize,
    /// Number of signature slots beyond one for each signer, which a group's entry takes.
    pub entry_slots: usize,
    /// Fee rate, in units per priced byte (L-5).
    pub fee_rate: u64,
    /// The limits and prices in force.
    pub limits: Limits,
}

impl Target<'_> {
    /// Returns the number of inputs that are left for money.
    const fn coins_max(&self) -> usize {
        self.limits.inputs_max.saturating_sub(self.ids.len())
    }
}

/// Returns the inputs of a transaction. Money comes first, since the first coin ties a payment's attempts together.
pub(crate) fn inputs(money: impl Iterator<Item = Input>, ids: &[OutPoint]) -> Vec<Input> {
    money.chain(ids.iter().map(|id| Input { outpoint: *id, amount: Amount::ZERO })).collect()
}

/// Chooses coins for `target`.
///
/// # Errors
/// [`SelectionError`]
pub fn choose(coins: &[Coin], target: Target<'_>) -> Result<Selection, SelectionError> {
    choose_with(None, coins, target)
}

/// Returns `first`, and then the other coins from the largest down.
pub(crate) fn largest_after(first: Option<Coin>, others: &[Coin]) -> Vec<Coin> {
    let mut sorted = others.to_vec();
    sorted.sort_by_key(|coin| (coin.burns, Reverse((coin.amount, coin.outpoint))));
    sorted.splice(..0, first);
    sorted
}

/// Chooses as many coins as fit one transaction without change, beginning with `first`.
pub(crate) fn choose_all(
    first: Option<Coin>,
    others: &[Coin],
    target: Target<'_>,
) -> Result<Selection, SelectionError> {
    let mut coins = largest_after(first, others);
    coins.truncate(target.coins_max());
    while size(&coins, target, false) > target.limits.transaction_bytes_max && coins.pop().is_some() {}
    let bytes = size(&coins, target, false);
    let fee = target.limits.fee_at(target.fee_rate, bytes, (1 + target.ids.len()).saturating_sub(coins.len().max(1)));
    let available = Amount::checked_sum(coins.iter().map(Coin::value)).ok_or(SelectionError::Overflow)?;
    let needed = fee.checked_add(Amount(target.limits.dust_units)).ok_or(SelectionError::Overflow)?;
    if available < needed {
        return Err(SelectionError::Insufficient { needed, available });
    }
    Ok(Selection { coins, change: None, fee, bytes })
}

/// Chooses coins as [`choose`] does, but always spends `first`.
pub(crate) fn choose_with(
    first: Option<Coin>,
    coins: &[Coin],
    target: Target<'_>,
) -> Result<Selection, SelectionError> {
    let pay = Amount::checked_sum(target.outputs.iter().map(|output| output.amount)).ok_or(SelectionError::Overflow)?;
    let available = Amount::checked_sum(coins.iter().chain(&first).map(Coin::value)).ok_or(SelectionError::Overflow)?;
    let mut sorted = first.map_or_else(|| coins.to_vec(), |first| vec![first]);
    sorted.sort_by_key(|coin| (coin.burns, coin.amount, coin.outpoint));
    for coin in &sorted {
        if let Some(selection) = settle(std::slice::from_ref(coin), target, pay) {
            return Ok(selection);
        }
    }
    let sorted = largest_after(first, coins);
    let mut needed = pay;
    for count in 2..=sorted.len() {
        let Some(biggest) = sorted.get(..count) else { break };
        let bytes = size(biggest, target, target.needs_change);
        let fee = least_cost(biggest, target);
        if count > target.coins_max() || bytes > target.limits.transaction_bytes_max {
            return Err(too_many(&sorted, count, fee, available, needed));
        }
        needed = pay.checked_add(fee).ok_or(SelectionError::Overflow)?;
        if let Some(selection) = settle(biggest, target, pay) {
            return Ok(selection);
        }
    }
    let least = least_cost(&sorted, target);
    let needed = pay.checked_add(least).ok_or(SelectionError::Overflow)?;
    // The coins are insufficient, or the change output does not fit.
    Err(too_many(&sorted, sorted.len(), least, available, needed))
}

/// Returns the least that these coins must hold beyond the payees' amounts.
fn least_cost(coins: &[Coin], target: Target<'_>) -> Amount {
    let change = target.needs_change;
    let fee = target.limits.fee_at(target.fee_rate, size(coins, target, change), new_outputs(coins, target, change));
    Amount(fee.units().saturating_add(if change { target.limits.dust_units } else { 0 }))
}

fn too_many(sorted: &[Coin], count: usize, fee: Amount, available: Amount, needed: Amount) -> SelectionError {
    if available < needed {
        return SelectionError::Insufficient { needed, available };
    }
    let fitting = sorted.iter().take(count.saturating_sub(1)).map(Coin::value);
    let sum = Amount::checked_sum(fitting).unwrap_or_default();
    SelectionError::TooManyPieces { possible: sum.checked_sub(fee).unwrap_or_default() }
}

/// Returns the selection with its change and fee, if these coins suffice.
fn settle(coins: &[Coin], target: Target<'_>, pay: Amount) -> Option<Selection> {
    let rest = Amount::checked_sum(coins.iter().map(Coin::value))?.checked_sub(pay)?;
    let with_change = size(coins, target, true);
    let fee_with_change = target.limits.fee_at(target.fee_rate, with_change, new_outputs(coins, target, true));
    let change = rest.checked_sub(fee_with_change).filter(|change| change.units() >= target.limits.dust_units);
    if let Some(change) = change {
        if with_change > target.limits.transaction_bytes_max {
            return None; // dropping the change would pay all of it as a fee
        }
        let fee = rest.checked_sub(change)?;
        return Some(Selection { coins: coins.to_vec(), change: Some(change), fee, bytes: with_change });
    }
    let bytes = size(coins, target, false);
    let least = target.limits.fee_at(target.fee_rate, bytes, new_outputs(coins, target, false));
    let enough = !target.needs_change && rest >= least && bytes <= target.limits.transaction_bytes_max;
    enough.then(|| Selection { coins: coins.to_vec(), change: None, fee: rest, bytes })
}

/// Returns the number of entries by which a payment with these coins grows the ledger (L-5).
fn new_outputs(coins: &[Coin], target: Target<'_>, change: bool) -> usize {
    (target.outputs.len() + target.ids.len() + usize::from(change)).saturating_sub(coins.len())
}

/// Returns the size of the signed transaction, assuming the longest encoding for the change amount.
fn size(coins: &[Coin], target: Target<'_>, change: bool) -> usize {
    let mut outputs = target.outputs.to_vec();
    if change {
        outputs.push(Output { amount: Amount(u64::MAX), lock: Lock::Address(Owner([0; 20])) });
    }
    let inputs = inputs(coins.iter().map(Coin::input), target.ids);
    let mut owners: Vec<_> = coins.iter().map(|coin| coin.owner).collect();
    owners.extend(target.ids.first().and_then(OutPoint::id_output).map(|id| *id.lock.owner()));
    owners.sort_unstable();
    owners.dedup();
    let body = TransactionBody { inputs, outputs, memo: target.memo.to_vec(), signers: Vec::new() };
    signed_len(body, owners.len().saturating_add(target.more_signers), target.entry_slots)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use timecoin_protocol::bounds::{DUST_UNITS, TRANSACTION_BYTES_MAX};
    use timecoin_protocol::hash::Txid;
    use timecoin_protocol::ledger::fee_at;
    use timecoin_protocol::rules::RuleSet;

    fn coin(at: u32, units: u64, owner: u8) -> Coin {
        let outpoint = OutPoint { txid: Txid([9; 32]), index: at };
        Coin { outpoint, amount: Amount(units), burns: Amount(0), owner: Owner([owner; 20]) }
    }

    fn pay(coins: &[Coin], units: u64, fee_rate: u64) -> Result<Selection, SelectionError> {
        let outputs = [Output { amount: Amount(units), lock: Lock::Address(Owner([1; 20])) }];
        choose(
            coins,
            Target {
                outputs: &outputs,
                memo: b"",
                ids: &[],
                needs_change: false,
                more_signers: 0,
                entry_slots: 0,
                fee_rate,
                limits: *RuleSet::FIRST.limits(),
            },
        )
    }

    #[test]
    fn the_smallest_coin_that_suffices_pays_alone() {
        let coins = [coin(0, 900_000, 1), coin(1, 80_000, 1), coin(2, 10_000, 1)];
        let selection = pay(&coins, 50_000, 1).unwrap();
        assert_eq!(selection.coins, [coins[1]]);
        assert_eq!(selection.change, Some(Amount(80_000 - 50_000 - 11_000)));
    }

    #[test]
    fn change_that_would_be_dust_is_left_to_the_fee() {
        let selection = pay(&[coin(0, 61_545, 1)], 50_000, 1).unwrap();
        assert_eq!((selection.change, selection.fee), (None, Amount(11_545)));
        let selection = pay(&[coin(0, 61_546, 1)], 50_000, 1).unwrap();
        assert_eq!(
            (selection.change, selection.fee),
            (Some(Amount(546)), Amount(11_000)),
            "one output more than inputs"
        );
        let selection = pay(&[coin(0, 30_000, 1), coin(1, 21_546, 1)], 50_000, 1).unwrap();
        assert_eq!((selection.change, selection.fee), (Some(Amount(546)), Amount(1_000)));
    }

    /// A tenth of an offender's unbonding output is burned (L-12).
    #[test]
    fn a_coin_of_which_a_part_burns_pays_the_rest_and_comes_last() {
        let burning = Coin { burns: Amount(100_000), ..coin(0, 1_000_000, 1) };
        let selection = pay(&[burning, coin(1, 2_000_000, 1)], 50_000, 1).unwrap();
        assert_eq!(selection.coins, [coin(1, 2_000_000, 1)]);
        let selection = pay(&[burning], 50_000, 1).unwrap();
        assert_eq!((selection.change, selection.fee), (Some(Amount(900_000 - 50_000 - 11_000)), Amount(11_000)));
        assert!(matches!(pay(&[burning], 900_000, 1), Err(SelectionError::Insufficient { .. })));
    }

    #[test]
    fn the_fee_follows_the_prices_in_force() {
        let mut limits = *RuleSet::FIRST.limits();
        (limits.priced_bytes_min, limits.priced_bytes_per_new_output) = (2_000, 30_000);
        let outputs = [Output { amount: Amount(50_000), lock: Lock::Address(Owner([1; 20])) }];
        let target = Target {
            outputs: &outputs,
            memo: b"",
            ids: &[],
            needs_change: false,
            more_signers: 0,
            entry_slots: 0,
            fee_rate: 2,
            limits,
        };
        assert_eq!(choose(&[coin(0, 900_000, 1)], target).unwrap().fee, Amount(64_000));
    }

    #[test]
    fn too_little_money_names_both_sums() {
        let error = pay(&[coin(0, 500, 1), coin(1, 600, 2)], 5_000, 1).unwrap_err();
        assert_eq!(error, SelectionError::Insufficient { needed: Amount(6_000), available: Amount(1_100) });
        assert!(matches!(pay(&[], 1, 1), Err(SelectionError::Insufficient { .. })));
    }

    /// Regression test: change that did not fit was paid as a fee.
    #[test]
    fn change_that_does_not_fit_is_not_given_away() {
        let coins: Vec<_> = (0..122).map(|at| coin(at, 1_000_000, u8::try_from(at).unwrap())).collect();
        let all: u64 = 122 * 1_000_000;
        let mut refused = 0;
        for units in (all - 1_000_000..all - 20_000).step_by(20_000) {
            match pay(&coins, units, 1) {
                Ok(selection) => assert!(selection.fee < Amount(30_000), "{selection:?}"),
                Err(error) => {
                    assert!(matches!(error, SelectionError::TooManyPieces { .. }), "{error}");
                    refused += 1;
                }
            }
        }
        assert!(refused > 0);
    }

    #[test]
    fn money_in_too_many_pieces_says_what_is_possible() {
        let coins: Vec<_> = (0..600).map(|at| coin(at, 10_000, 1)).collect();
        let Err(SelectionError::TooManyPieces { possible }) = pay(&coins, 4_000_000, 1) else { panic!() };
        assert!(pay(&coins, possible.units(), 1).is_ok(), "{possible} is possible");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn a_selection_balances_pays_its_rate_and_fits(
            coins in prop::collection::vec((600_u64..100_000_000, 0_u8..5), 1..40),
            units in 546_u64..500_000_000,
            rate in 1_u64..50,
        ) {
            let coins: Vec<_> = (0_u32..).zip(&coins).map(|(at, (units, owner))| coin(at, *units, *owner)).collect();
            match pay(&coins, units, rate) {
                Ok(selection) => {
                    let spent: u64 = selection.coins.iter().map(|coin| coin.amount.units()).sum();
                    let change = selection.change.unwrap_or_default().units();
                    prop_assert_eq!(spent, units + change + selection.fee.units());
                    prop_assert!(selection.change.is_none_or(|change| change.units() >= DUST_UNITS));
                    let outputs = 1 + usize::from(selection.change.is_some());
                    let new_outputs = outputs.saturating_sub(selection.coins.len());
                    prop_assert!(selection.fee >= fee_at(rate, selection.bytes, new_outputs));
                    prop_assert!(selection.bytes <= TRANSACTION_BYTES_MAX);
                }
                Err(error) => {
                    let sum: u64 = coins.iter().map(|coin| coin.amount.units()).sum();
                    let is_poor = matches!(error, SelectionError::Insufficient { needed, .. } if needed.units() > sum);
                    prop_assert!(is_poor, "{error}");
                }
            }
        }
    }
}
