//! The money of strangers: one genesis output, whose change pays for each further bond.

use timecoin_protocol::amount::UNITS_PER_TIME;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{OutPoint, Output, Transaction};
use timecoin_testkit::{bond, coin, genesis_output, key, spend};

const PURSE_UNITS: u64 = 10_000_000_000 * UNITS_PER_TIME;
const FEE_UNITS: u64 = 24_000;

/// The unspent rest of the strangers' money.
#[derive(Debug)]
pub(super) struct Purse {
    genesis: GenesisHash,
    rest: (OutPoint, u64),
}

impl Purse {
    /// Adds the purse as the last output of a genesis description.
    pub fn add_to(genesis: &mut Genesis) -> Self {
        let index = genesis.outputs.len();
        genesis.outputs.push(coin(&owner().public(), PURSE_UNITS));
        let genesis = genesis.hash();
        Self { genesis, rest: (genesis_output(&genesis, index), PURSE_UNITS) }
    }

    /// Returns a bond for `validator`, or `None` if the purse is empty.
    pub fn bond(&mut self, validator: &SecretKey, time: u64) -> Option<Transaction> {
        self.spend(bond(validator.public(), time.checked_mul(UNITS_PER_TIME)?), &[&owner(), validator])
    }

    /// Returns a payment of 1 TIME, or `None` if the purse is empty.
    pub fn pay(&mut self) -> Option<Transaction> {
        self.spend(coin(&key(3, 0).public(), UNITS_PER_TIME), &[&owner()])
    }

    fn spend(&mut self, output: Output, keys: &[&SecretKey]) -> Option<Transaction> {
        let change = self.rest.1.checked_sub(output.amount.units())?.checked_sub(FEE_UNITS)?;
        let transaction = spend([self.rest], [output, coin(&owner().public(), change)], "", keys, &self.genesis);
        self.rest = (OutPoint { txid: transaction.txid(), index: 1 }, change);
        Some(transaction)
    }
}

fn owner() -> SecretKey {
    key(6, 0)
}
