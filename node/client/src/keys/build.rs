//! Builds and signs payments, bonds and withdrawals without a node, under the first rule set.
//! [`Wallet`](crate::Wallet) follows the rules in force instead.

use super::coins::{Coin, Selection, SelectionError, Target, choose, signed_len};
use super::sign::{Fees, sign};
use timecoin_common::amount::format_time;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{BOND_UNITS_MIN, DUST_UNITS, FEE_RATE_MIN, MEMO_BYTES_MAX};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::rules::{Limits, RuleSet};
use timecoin_protocol::transaction::{Input, Lock, Output, Transaction, TransactionBody};

/// An error from building a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BuildError {
    /// Coin selection failed.
    #[error(transparent)]
    Coins(#[from] SelectionError),
    /// Less than the smallest output (L-4).
    #[error("{} TIME is below the smallest amount that can be sent, {} TIME", format_time(*.0), format_time(Amount(DUST_UNITS)))]
    Dust(Amount),
    /// Less than the smallest bond (L-8).
    #[error("{} TIME is below the smallest bond, {} TIME", format_time(*.0), format_time(Amount(BOND_UNITS_MIN)))]
    BondTooSmall(Amount),
    /// The memo is too long (L-2).
    #[error("the memo has {0} bytes; at most {MEMO_BYTES_MAX} fit")]
    MemoTooLong(usize),
    /// The fee rate is below the network's floor (L-11).
    #[error("a fee rate is at least {FEE_RATE_MIN} unit for each byte, not {0}")]
    FeeRate(u64),
    /// A fee above the wallet's limit.
    #[error(
        "nothing was signed: to pay {} TIME would cost a fee of {} TIME, and the limit is {} TIME",
        format_time(*.paid), format_time(*.fee), format_time(*.max)
    )]
    FeeTooHigh {
        /// The amount paid.
        paid: Amount,
        /// Its fee.
        fee: Amount,
        /// The highest fee allowed.
        max: Amount,
    },
    /// The wallet lacks the key for an input.
    #[error("the key of {0} is not in this wallet")]
    KeyMissing(Owner),
    /// After the fee, the withdrawal is below the minimum unbonding amount (L-8).
    #[error("the fee would take most of the bond")]
    NothingLeft,
}

/// A payment to build.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Payment {
    /// The recipient.
    pub to: Owner,
    /// The amount.
    pub amount: Amount,
    /// A short public note.
    pub memo: Vec<u8>,
}

/// The coins, keys and settings used to build transactions.
#[derive(Clone, Copy, Debug)]
pub struct Plan<'a> {
    /// Spendable outputs.
    pub coins: &'a [Coin],
    /// Available keys.
    pub keys: &'a [SecretKey],
    /// Recipient of the change.
    pub change: Owner,
    /// Fee rate and maximum fee.
    pub fees: Fees,
    /// The network.
    pub genesis: GenesisHash,
}

/// Builds and signs a payment. Also returns the coin selection.
///
/// # Errors
/// [`BuildError`]
pub fn pay(plan: &Plan<'_>, payment: &Payment) -> Result<(Transaction, Selection), BuildError> {
    let output = Output { amount: payment.amount, lock: Lock::Address(payment.to) };
    plan.transaction(output, &payment.memo, None)
}

/// Builds and signs a bond of `amount` (L-8). The `validator` key signs too, to show its
/// consent (L-7).
///
/// # Errors
/// [`BuildError`]
pub fn bond(
    plan: &Plan<'_>,
    validator: &SecretKey,
    owner: Owner,
    amount: Amount,
) -> Result<(Transaction, Selection), BuildError> {
    let output = Output { amount, lock: Lock::Bond { validator: validator.public(), owner } };
    plan.transaction(output, b"", Some(validator))
}

impl Plan<'_> {
    fn transaction(
        &self,
        output: Output,
        memo: &[u8],
        validator: Option<&SecretKey>,
    ) -> Result<(Transaction, Selection), BuildError> {
        // If the validator bonds its own money, one signature serves both roles and the fee is
        // slightly too high.
        let more_signers = usize::from(validator.is_some());
        let target = Target {
            outputs: std::slice::from_ref(&output),
            memo,
            ids: &[],
            needs_change: false,
            more_signers,
            entry_slots: 0,
            fee_rate: self.fees.rate,
            limits: *RuleSet::FIRST.limits(),
        };
        check_target(target)?;
        let selection = choose(self.coins, target)?;
        Ok((self.sign(&selection, vec![output], memo, validator)?, selection))
    }

    /// Signs the transaction that spends a selection on these outputs and its change.
    fn sign(
        &self,
        selection: &Selection,
        mut outputs: Vec<Output>,
        memo: &[u8],
        validator: Option<&SecretKey>,
    ) -> Result<Transaction, BuildError> {
        outputs.extend(selection.change.map(|amount| Output { amount, lock: Lock::Address(self.change) }));
        let inputs = selection.coins.iter().map(Coin::input).collect();
        let mut signers = self.signers(selection.coins.iter().map(|coin| coin.owner))?;
        signers.extend(validator);
        let body = TransactionBody { inputs, outputs, memo: memo.to_vec(), signers: Vec::new() };
        sign(body, &signers, &self.fees, &self.genesis)
    }

    fn signers(&self, owners: impl Iterator<Item = Owner>) -> Result<Vec<&SecretKey>, BuildError> {
        let key_of = |owner: Owner| {
            let found = self.keys.iter().find(|key| Owner::from(&key.public()) == owner);
            found.ok_or(BuildError::KeyMissing(owner))
        };
        owners.map(key_of).collect()
    }
}

/// Builds and signs a withdrawal of one owner's bonds for one validator (L-9). The amount, minus
/// the fee, is spendable after the unbonding time.
///
/// # Errors
/// [`BuildError`]
pub fn withdraw(
    bonds: Vec<Input>,
    validator: PublicKey,
    owner: &SecretKey,
    fees: &Fees,
    genesis: &GenesisHash,
) -> Result<Transaction, BuildError> {
    let lock = Lock::Unbonding { validator, owner: Owner::from(&owner.public()) };
    sign(withdrawal(bonds, lock, 0, fees.rate, RuleSet::FIRST.limits())?, &[owner], fees, genesis)
}

/// Returns the withdrawal of one owner's bonds into `lock`, without its signer.
pub(crate) fn withdrawal(
    bonds: Vec<Input>,
    lock: Lock,
    entry_slots: usize,
    rate: u64,
    limits: &Limits,
) -> Result<TransactionBody, BuildError> {
    check_rate(rate)?;
    let sum = Amount::checked_sum(bonds.iter().map(|bond| bond.amount)).ok_or(SelectionError::Overflow)?;
    let output = |amount| Output { amount, lock };
    let whole = TransactionBody { inputs: bonds, outputs: vec![output(sum)], memo: Vec::new(), signers: Vec::new() };
    // Subtracting the fee never lengthens the amount's encoding.
    let fee = limits.fee_at(rate, signed_len(whole.clone(), 1, entry_slots), whole.new_outputs());
    let left = sum.checked_sub(fee).filter(|left| left.units() >= limits.unbonding_units_min);
    Ok(TransactionBody { outputs: vec![output(left.ok_or(BuildError::NothingLeft)?)], ..whole })
}

/// Refuses outputs, a memo or a fee rate that the network would refuse.
pub(crate) fn check_target(target: Target<'_>) -> Result<(), BuildError> {
    for &Output { amount, lock } in target.outputs {
        match lock {
            Lock::Bond { .. } if amount.units() < target.limits.bond_units_min => {
                return Err(BuildError::BondTooSmall(amount));
            }
            _ if amount.units() < target.limits.dust_units => return Err(BuildError::Dust(amount)),
            _ => {}
        }
    }
    if target.memo.len() > target.limits.memo_bytes_max {
        return Err(BuildError::MemoTooLong(target.memo.len()));
    }
    check_rate(target.fee_rate)
}

const fn check_rate(rate: u64) -> Result<(), BuildError> {
    if rate < FEE_RATE_MIN { Err(BuildError::FeeRate(rate)) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::super::sign::FEE_MAX;
    use super::*;
    use std::collections::BTreeMap;
    use timecoin_protocol::hash::Txid;
    use timecoin_protocol::keys::{NoCache, verify_all};
    use timecoin_protocol::ledger::{UtxoSet, check_transfer, genesis_state};
    use timecoin_protocol::transaction::{OutPoint, Utxo};
    use timecoin_testkit::devnet;

    const GENESIS: GenesisHash = GenesisHash([5; 32]);

    fn key(at: u8) -> SecretKey {
        SecretKey::from_seed(&[at; 32])
    }

    fn coin(at: u32, units: u64, owner: &SecretKey) -> Coin {
        Coin {
            outpoint: OutPoint { txid: Txid([1; 32]), index: at },
            amount: Amount(units),
            burns: Amount(0),
            owner: Owner::from(&owner.public()),
        }
    }

    fn plan<'a>(coins: &'a [Coin], keys: &'a [SecretKey]) -> Plan<'a> {
        Plan { coins, keys, change: Owner([8; 20]), fees: Fees::default(), genesis: GENESIS }
    }

    /// Validates a transaction with the ledger rules, including signatures, and returns its fee.
    fn fee_by_the_ledger(transaction: &Transaction, utxos: &[(OutPoint, Output)]) -> Amount {
        let verified = verify_all(vec![vec![transaction.clone()]], &GENESIS, &NoCache, &mut rand::rng());
        assert!(verified.iter().all(Option::is_some), "every signature is valid");
        let set: BTreeMap<OutPoint, Utxo> =
            utxos.iter().map(|(at, output)| (*at, Utxo { output: *output, height: 0, coinbase: false })).collect();
        let genesis = devnet("wallet tests", 4, [timecoin_testkit::bond(key(1).public(), BOND_UNITS_MIN)]);
        let state = genesis_state(&genesis).unwrap();
        check_transfer(transaction, &state, &genesis.params, |outpoint| set.utxo(outpoint)).unwrap().unwrap().fee
    }

    fn plain(coins: &[Coin]) -> Vec<(OutPoint, Output)> {
        let output = |coin: &Coin| Output { amount: coin.amount, lock: Lock::Address(coin.owner) };
        coins.iter().map(|coin| (coin.outpoint, output(coin))).collect()
    }

    #[test]
    fn a_payment_from_several_owners_passes_the_ledger() {
        let keys = [key(1), key(2), key(3)];
        let coins = [coin(0, 40_000, &keys[0]), coin(1, 30_000, &keys[1]), coin(2, 30_000, &keys[1])];
        let payment = Payment { to: Owner([7; 20]), amount: Amount(90_000), memo: b"rent".to_vec() };
        let (transaction, selection) = pay(&plan(&coins, &keys), &payment).unwrap();
        assert_eq!(transaction.signatures.len(), 2);
        assert_eq!(fee_by_the_ledger(&transaction, &plain(&coins)), selection.fee);
        assert!(selection.bytes >= transaction.encoded_len());
    }

    #[test]
    fn a_bond_is_signed_by_its_validator_too() {
        let (keys, validator) = ([key(1)], key(2));
        let coins = [coin(0, BOND_UNITS_MIN + 50_000, &keys[0])];
        let (transaction, selection) =
            bond(&plan(&coins, &keys), &validator, Owner::from(&keys[0].public()), Amount(BOND_UNITS_MIN)).unwrap();
        assert_eq!(fee_by_the_ledger(&transaction, &plain(&coins)), selection.fee);
        assert_eq!(transaction.signatures.len(), 2);
    }

    #[test]
    fn a_withdrawal_passes_the_ledger() {
        let (owner, validator) = (key(1), key(2));
        let outpoint = OutPoint { txid: Txid([1; 32]), index: 0 };
        let bond = Input { outpoint, amount: Amount(BOND_UNITS_MIN) };
        let transaction =
            withdraw(vec![bond], validator.public(), &owner, &Fees { rate: 2, ..Fees::default() }, &GENESIS).unwrap();
        let lock = Lock::Bond { validator: validator.public(), owner: Owner::from(&owner.public()) };
        let utxos = [(outpoint, Output { amount: Amount(BOND_UNITS_MIN), lock })];
        assert_eq!(fee_by_the_ledger(&transaction, &utxos), Amount(2_000));
    }

    /// Covers a user who enters a total fee as the rate per byte.
    #[test]
    fn a_fee_above_the_limit_is_refused_on_every_way_to_a_signature() {
        let (keys, validator) = ([key(1)], key(2));
        let coins = [coin(0, 3 * BOND_UNITS_MIN, &keys[0])];
        let fees = Fees { rate: 20_000, ..Fees::default() };
        let plan = Plan { fees, ..plan(&coins, &keys) };
        let payment = Payment { to: Owner([7; 20]), amount: Amount(90_000), memo: Vec::new() };
        let input = Input { outpoint: coins[0].outpoint, amount: coins[0].amount };
        let refused = [
            pay(&plan, &payment).map(drop),
            bond(&plan, &validator, Owner([7; 20]), Amount(BOND_UNITS_MIN)).map(drop),
            withdraw(vec![input], validator.public(), &keys[0], &fees, &GENESIS).map(drop),
        ];
        for refused in refused {
            assert!(matches!(refused, Err(BuildError::FeeTooHigh { max: FEE_MAX, .. })), "{refused:?}");
        }
        let Err(error @ BuildError::FeeTooHigh { fee, .. }) = pay(&plan, &payment) else { panic!() };
        let text = error.to_string();
        assert!([payment.amount, fee].iter().all(|it| text.contains(&format!(" {} TIME", format_time(*it)))), "{text}");
        let allowed = Plan { fees: Fees { max: fee, ..fees }, ..plan };
        assert_eq!(pay(&allowed, &payment).unwrap().0.body.fee(), Some(fee));
    }

    #[test]
    fn what_the_network_would_refuse_is_refused_before_it_is_signed() {
        let keys = [key(1)];
        let coins = [coin(0, 1_000_000, &keys[0])];
        let payment =
            |units, memo: usize| Payment { to: Owner([7; 20]), amount: Amount(units), memo: vec![b'x'; memo] };
        assert_eq!(pay(&plan(&coins, &keys), &payment(545, 0)).unwrap_err(), BuildError::Dust(Amount(545)));
        assert_eq!(pay(&plan(&coins, &keys), &payment(546, 81)).unwrap_err(), BuildError::MemoTooLong(81));
        let rate = Plan { fees: Fees { rate: 0, ..Fees::default() }, ..plan(&coins, &keys) };
        assert_eq!(pay(&rate, &payment(546, 0)).unwrap_err(), BuildError::FeeRate(0));
        let stranger = [key(9)];
        assert!(matches!(pay(&plan(&coins, &stranger), &payment(546, 0)), Err(BuildError::KeyMissing(_))));
    }
}
