//! Builds scripted transactions: mostly valid, some with one flaw. Their signatures are zeros,
//! since neither the ledger nor the engine verifies them.

use crate::network::network;
use crate::script::Script;
use std::collections::BTreeSet;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{PublicKey, Signature};
use timecoin_protocol::ledger::COINBASE_INPUT;
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, Transaction, TransactionBody};

/// An output, spent or not.
pub type Coin = (OutPoint, Output);

/// A fee high enough for any scripted transaction.
const FEE_UNITS: u64 = 22_000;

/// Picks an output lock. For a withdrawal, `leaving` is the validator.
fn lock(script: &mut Script<'_>, leaving: Option<PublicKey>) -> Lock {
    let network = network();
    let choice = script.byte();
    let owner = Owner::from(&network.wallets[usize::from(choice >> 3) % network.wallets.len()]);
    let validator = network.validators[usize::from(choice >> 3) % 4].public();
    match (choice % 8, leaving) {
        (7, _) => Lock::Unbonding { validator, owner },
        (6, _) => Lock::Bond { validator, owner },
        (_, Some(validator)) => Lock::Unbonding { validator, owner },
        (_, None) => Lock::Address(owner),
    }
}

/// Returns the sorted signers: input owners (L-6) and validators of new bonds (L-7).
fn signers(inputs: &[Coin], outputs: &[Output]) -> Vec<PublicKey> {
    let owners = inputs.iter().filter_map(|(_, output)| network().keys.get(output.lock.owner()).copied());
    let validators = outputs.iter().filter_map(|output| match output.lock {
        Lock::Bond { validator, .. } => Some(validator),
        _ => None,
    });
    let keys: BTreeSet<PublicKey> = owners.chain(validators).collect();
    keys.into_iter().collect()
}

/// Returns one transaction that spends some of `coins`.
pub fn transaction(script: &mut Script<'_>, coins: &[Coin]) -> Transaction {
    let inputs: Vec<Coin> = (0..=script.below(3)).filter_map(|_| script.pick(coins)).collect();
    let leaving = inputs.iter().find_map(|(_, output)| match output.lock {
        Lock::Bond { validator, .. } => Some(validator),
        _ => None,
    });
    let sum: u64 = inputs.iter().fold(0, |sum, (_, output)| sum.saturating_add(output.amount.units()));
    let fee = if script.rarely(8) { script.number() } else { FEE_UNITS };
    let parts = 1 + script.below(3);
    let part = Amount(sum.saturating_sub(fee) / parts as u64);
    let outputs: Vec<Output> = (0..parts).map(|_| Output { amount: part, lock: lock(script, leaving) }).collect();
    let signers = signers(&inputs, &outputs);
    // A different memo yields a different txid.
    let memo = vec![script.byte() % 4];
    let inputs = inputs.into_iter().map(|(outpoint, output)| Input { outpoint, amount: output.amount }).collect();
    let mut body = TransactionBody { inputs, outputs, memo, signers };
    if script.rarely(8) {
        spoil(&mut body, script);
    }
    let signatures = vec![Signature([0; 64]); body.signers.len()];
    Transaction::new(body, signatures)
}

/// Returns an input that does not exist.
const fn unknown(txid: [u8; 32], index: u32) -> Input {
    Input { outpoint: OutPoint { txid: Txid(txid), index }, amount: Amount(FEE_UNITS) }
}

/// Breaks one rule, most of the time.
fn spoil(body: &mut TransactionBody, script: &mut Script<'_>) {
    match script.below(15) {
        0 => body.inputs.extend_from_within(..1.min(body.inputs.len())),
        1 => body.inputs.clear(),
        2 => body.outputs.clear(),
        3 => body.inputs.push(COINBASE_INPUT),
        4 => body.inputs.push(unknown([script.byte(); 32], script.byte().into())),
        5 => body.memo = vec![0; 79 + script.below(4)],
        6 => body.outputs = body.outputs.iter().copied().cycle().take(254 + script.below(5)).collect(),
        7 => body.outputs.iter_mut().for_each(|output| output.amount = Amount(script.number())),
        8 => {
            body.signers.pop();
        }
        9 => body.signers.push(network().stranger.public()),
        10 => body.signers.reverse(),
        11 => body.signers.extend_from_within(..1.min(body.signers.len())),
        12 => body.signers = vec![network().stranger.public(); 160 + script.below(16)],
        13 => body.inputs.iter_mut().for_each(|input| input.amount = Amount(script.number())),
        _ => body.inputs = (0..250 + u32::from(script.byte() % 10)).map(|index| unknown([9; 32], index)).collect(),
    }
}
