//! Signs all transactions of a plan before the clock starts, so that the generator uses little CPU
//! while measuring.

use super::plan::{Payment, Plan, Source};
use crate::failure::Failure;
use crate::rpc::Params;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha12Rng;
use std::thread;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::DUST_UNITS;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::ledger::priced_bytes;
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, Transaction, TransactionBody};

/// Money in each coin, in units at a fee rate of 1: enough for the longest chain. All amounts grow
/// with the rate.
pub const COIN_UNITS: u64 = 1_000_000;
/// Amount of each payment, in units at a fee rate of 1.
pub(super) const PAID_UNITS: u64 = 10_000;
/// Fee of each payment, in units at a fee rate of 1: the minimum size plus one new output (L-5).
pub(super) const FEE_UNITS: u64 = priced_bytes(0, 1);
/// Index of a payment's change output.
pub(super) const CHANGE_INDEX: u32 = 1;

const _: () = assert!(
    COIN_UNITS > super::plan::CHAIN_LENGTH_MAX as u64 * (PAID_UNITS + FEE_UNITS) + DUST_UNITS,
    "the last payment of the longest chain has change left"
);

/// A transaction that is ready to send.
#[derive(Clone, Debug)]
pub struct Signed {
    /// Its id.
    pub txid: Txid,
    /// The parameters of `sendrawtransaction`.
    pub params: Params,
}

/// Derives a run's keys from its seed.
#[must_use]
pub fn account_keys(seed: u64, accounts: usize) -> Vec<SecretKey> {
    // Use a separate stream, since the plan has the same seed.
    let mut rng = ChaCha12Rng::seed_from_u64(seed);
    rng.set_stream(1);
    (0..accounts).map(|_| SecretKey::from_seed(&rng.random())).collect()
}

/// Builds and signs every payment of a plan, spending `coins` that were funded for `fee_rate`.
///
/// # Errors
/// There are fewer coins than the plan spends.
pub fn sign(
    plan: &Plan,
    coins: &[Input],
    keys: &[SecretKey],
    genesis: &GenesisHash,
    fee_rate: u64,
) -> Result<Vec<Signed>, Failure> {
    let bodies = bodies(plan, coins, keys, fee_rate)?;
    let work: Vec<(&Payment, TransactionBody)> = plan.payments.iter().zip(bodies).collect();
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let share = work.len().div_ceil(threads).max(1);
    thread::scope(|scope| {
        let workers: Vec<_> = work
            .chunks(share)
            .map(|chunk| {
                scope.spawn(move || chunk.iter().map(|(payment, body)| signed(payment, body, keys, genesis)).collect())
            })
            .collect();
        let mut all = Vec::with_capacity(work.len());
        for worker in workers {
            let part: Result<Vec<Signed>, Failure> = match worker.join() {
                Ok(part) => part,
                Err(panic) => std::panic::resume_unwind(panic),
            };
            all.extend(part?);
        }
        Ok(all)
    })
}

/// Builds the unsigned bodies. Chained payments can name their parents, since txids do not depend
/// on signatures.
fn bodies(plan: &Plan, coins: &[Input], keys: &[SecretKey], fee_rate: u64) -> Result<Vec<TransactionBody>, Failure> {
    let paid = PAID_UNITS.saturating_mul(fee_rate);
    let fee = FEE_UNITS.saturating_mul(fee_rate);
    let owners: Vec<Owner> = keys.iter().map(|key| Owner::from(&key.public())).collect();
    let missing = || Failure::Funds { found: coins.len(), needed: plan.coins };
    let owner = |account: usize| owners.get(account).copied().ok_or_else(missing);
    let mut bodies: Vec<TransactionBody> = Vec::with_capacity(plan.payments.len());
    let mut strangers = ChaCha12Rng::from_seed(coins.first().map_or([0; 32], |coin| coin.outpoint.txid.0));
    for payment in &plan.payments {
        let coin = match payment.source {
            Source::Coin(number) => *coins.get(number).ok_or_else(missing)?,
            Source::ChangeOf(parent) => bodies.get(parent).and_then(change).ok_or_else(missing)?,
        };
        let change = coin.amount.units().checked_sub(paid.saturating_add(fee)).ok_or_else(missing)?;
        let output = |units, owner| Output { amount: Amount(units), lock: Lock::Address(owner) };
        let (payee, memo) = if plan.pays_strangers {
            (Owner(strangers.random()), Vec::new())
        } else {
            // The memo keeps the halves of a double spend distinct even if they pay the same account.
            (owner(payment.payee)?, (bodies.len() as u64).to_le_bytes().to_vec())
        };
        bodies.push(TransactionBody {
            inputs: vec![coin],
            outputs: vec![output(paid, payee), output(change, owner(payment.payer)?)],
            memo,
            signers: keys.get(payment.payer).map(SecretKey::public).into_iter().collect(),
        });
    }
    Ok(bodies)
}

fn change(body: &TransactionBody) -> Option<Input> {
    let amount = body.outputs.get(usize::try_from(CHANGE_INDEX).ok()?)?.amount;
    Some(Input { outpoint: OutPoint { txid: body.txid(), index: CHANGE_INDEX }, amount })
}

fn signed(
    payment: &Payment,
    body: &TransactionBody,
    keys: &[SecretKey],
    genesis: &GenesisHash,
) -> Result<Signed, Failure> {
    let signers: Vec<&SecretKey> = keys.get(payment.payer).into_iter().collect();
    let transaction = Transaction::sign(body.clone(), &signers, genesis);
    Ok(Signed { txid: transaction.txid(), params: send_params(&transaction)? })
}

/// Returns the parameters with which `sendrawtransaction` sends a transaction.
///
/// # Errors
/// Never: hexadecimal digits in quotes are JSON.
pub fn send_params(transaction: &Transaction) -> Result<Params, Failure> {
    let text = format!("[\"{}\"]", hex::encode(encode(transaction)));
    Params::from_text(text).map_err(|error| Failure::Runtime(error.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::plan::Shape;
    use jsonrpsee::core::traits::ToRpcParams as _;
    use std::collections::HashMap;
    use timecoin_protocol::bounds::BOND_UNITS_MIN;
    use timecoin_protocol::codec::decode;
    use timecoin_protocol::genesis::Genesis;
    use timecoin_protocol::keys::{NoCache, verify_all};
    use timecoin_protocol::ledger::{ChainState, check_transfer, genesis_state};
    use timecoin_protocol::transaction::Utxo;
    use timecoin_testkit::{bond, devnet};

    const GENESIS: GenesisHash = GenesisHash([9; 32]);
    const RATE: u64 = 4;

    /// Returns a network that asks for four times the lowest fee rate.
    fn network() -> (Genesis, ChainState) {
        let genesis = devnet("load tests", 4, [bond(SecretKey::from_seed(&[1; 32]).public(), BOND_UNITS_MIN)]);
        let state = genesis_state(&genesis).unwrap();
        (genesis, ChainState { fee_rate: RATE, ..state })
    }

    fn run() -> (Plan, Vec<Input>, Vec<SecretKey>) {
        let shape = Shape { rate: 500.0, seconds: 1, nodes: 3, accounts: 7, double_spends: 0.1, chains: 0.5, seed: 3 };
        let plan = Plan::new(&shape);
        let coins = (0..plan.coins as u32)
            .map(|index| Input { outpoint: OutPoint { txid: Txid([1; 32]), index }, amount: Amount(RATE * COIN_UNITS) })
            .collect();
        (plan, coins, account_keys(3, 7))
    }

    fn transaction(signed: &Signed) -> Transaction {
        let raw = signed.params.clone().to_rpc_params().unwrap().unwrap();
        let texts: Vec<String> = serde_json::from_str(raw.get()).unwrap();
        decode(&hex::decode(&texts[0]).unwrap(), 16_384).unwrap()
    }

    #[test]
    fn every_payment_passes_the_rules_of_the_ledger() {
        let (plan, coins, keys) = run();
        let (genesis, state) = network();
        let signed = sign(&plan, &coins, &keys, &GENESIS, RATE).unwrap();
        let mut set: HashMap<OutPoint, Output> = coins
            .iter()
            .enumerate()
            .map(|(at, coin)| {
                let owner = Owner::from(&keys[at % keys.len()].public());
                (coin.outpoint, Output { amount: coin.amount, lock: Lock::Address(owner) })
            })
            .collect();
        for one in &signed {
            let transaction = transaction(one);
            assert_eq!(transaction.txid(), one.txid);
            let utxo = |output| Utxo { output, height: 1, coinbase: false };
            let look_up = |outpoint: &OutPoint| Ok(set.get(outpoint).copied().map(utxo));
            check_transfer(&transaction, &state, &genesis.params, look_up).unwrap().unwrap();
            for (index, output) in (0..).zip(&transaction.body.outputs) {
                set.insert(OutPoint { txid: one.txid, index }, *output);
            }
        }
        let all: Vec<Transaction> = signed.iter().map(transaction).collect();
        assert!(verify_all(vec![all], &GENESIS, &NoCache, &mut rand::rng()).iter().all(Option::is_some));
    }

    #[test]
    fn no_two_payments_are_the_same_transaction() {
        let (plan, coins, keys) = run();
        let signed = sign(&plan, &coins, &keys, &GENESIS, RATE).unwrap();
        let txids: std::collections::HashSet<Txid> = signed.iter().map(|one| one.txid).collect();
        assert_eq!(txids.len(), plan.payments.len());
    }

    #[test]
    fn too_few_coins_are_an_error() {
        let (plan, coins, keys) = run();
        assert!(matches!(sign(&plan, &coins[1..], &keys, &GENESIS, RATE), Err(Failure::Funds { .. })));
    }

    #[test]
    fn each_seed_has_keys_of_its_own() {
        assert_ne!(account_keys(1, 2)[0].public(), account_keys(2, 2)[0].public());
        assert_eq!(account_keys(1, 2)[1].public(), account_keys(1, 3)[1].public());
    }
}
