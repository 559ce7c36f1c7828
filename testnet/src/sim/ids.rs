//! Payments with id coins (L-14): rivals for one id, a retry after a lost conflict, and a stranger's theft.

use super::chance::Chance;
use super::scenario::Scenario;
use super::workload::{COIN_UNITS, FEE_UNITS, Submission, Workload};
use timecoin_protocol::address::Owner;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{ID_TAG_BYTES, OutPoint};
use timecoin_testkit::{coin, genesis_output, key, spend};

/// Number of the owner's coins. The stranger's coin follows them.
const COINS: usize = 6;
/// Longest time between a race and its retry, in milliseconds.
const RETRY_MS_MAX: u64 = 1_000;

/// The owner of the ids, and a stranger.
#[derive(Debug)]
pub(super) struct IdPayers {
    owner: SecretKey,
    stranger: SecretKey,
    /// Position of their first coin in the genesis.
    first: usize,
}

impl IdPayers {
    /// Gives them coins.
    pub fn add_to(genesis: &mut Genesis) -> Self {
        let payers = Self { owner: key(30, 0), stranger: key(30, 1), first: genesis.outputs.len() };
        genesis.outputs.extend([coin(&payers.owner.public(), COIN_UNITS); COINS]);
        genesis.outputs.push(coin(&payers.stranger.public(), COIN_UNITS));
        payers
    }

    /// Plans their payments.
    pub fn plan(&self, workload: &mut Workload, network: &GenesisHash, scenario: &Scenario, chance: &mut Chance) {
        let [race_ms, late_ms, loss_ms, theft_ms] = [(); 4].map(|()| chance.below(scenario.faulty_ms));
        let retry_ms = loss_ms + chance.below(RETRY_MS_MAX);
        let mut pay = |tag: Option<u8>, number: usize, at_ms| {
            let payer = if number < COINS { &self.owner } else { &self.stranger };
            let id = tag.map(|tag| (OutPoint::id([tag; ID_TAG_BYTES], &Owner::from(&self.owner.public())), 0));
            let inputs = id.into_iter().chain([(genesis_output(network, self.first + number), COIN_UNITS)]);
            let transaction = spend(inputs, [coin(&payer.public(), COIN_UNITS - FEE_UNITS)], "", &[payer], network);
            let txid = transaction.txid();
            workload.submissions.push(Submission::new(at_ms, chance.index(scenario.honest()), transaction));
            txid
        };
        // Three at once are one more than a pool takes (P-3). The fourth may come long after the winner's block.
        let rivals =
            [(0, race_ms), (1, race_ms), (2, race_ms), (3, late_ms)].map(|(at, at_ms)| pay(Some(1), at, at_ms));
        // If the first try loses its money, its locks on the id stay, and the retry needs a block (F-1).
        let [first_try, without_id] = [Some(2), None].map(|tag| pay(tag, 4, loss_ms));
        let retry = pay(Some(2), 5, retry_ms);
        let theft = pay(Some(3), COINS, theft_ms);
        workload.id_spends.extend([rivals.into(), vec![first_try, retry]]);
        workload.pairs.push((first_try, without_id));
        workload.thefts.push(theft);
        workload.outstanding = workload.submissions.len();
    }
}
