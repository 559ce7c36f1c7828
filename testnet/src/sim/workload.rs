//! Payments, double spends, and bonds that are made and withdrawn.

use super::chance::Chance;
use super::scenario::Scenario;
use std::collections::VecDeque;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::BURN_DIVISOR;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Transaction};
use timecoin_testkit::{Team, coin, devnet, genesis_output, key, spend};

pub(super) const COIN_UNITS: u64 = 10_000_000_000;
pub(super) const FEE_UNITS: u64 = 12_000;
/// Smallest change that can pay the fee and two outputs above dust.
const SPENDABLE_UNITS_MIN: u64 = 2 * FEE_UNITS;
const LONG_MEMO_BYTES: usize = 140;
/// Number of coins of the group: one for a lone payment, and one for a double spend.
const GROUP_COINS: usize = 2;
const BOND_UNITS: u64 = 1_000 * 100_000_000;

/// Returns the bond of a validator, which it owns itself.
fn bond(scenario: &Scenario, index: usize) -> Output {
    let weight = scenario.weights.get(index).copied().unwrap_or_default();
    timecoin_testkit::bond(key(1, index).public(), BOND_UNITS * weight)
}

/// Returns the genesis of a simulated network: a bond for each validator, a coin for each payer,
/// the money for the bonds that are made later, and that of a group.
pub(super) fn genesis(scenario: &Scenario, start_ms: u64) -> Genesis {
    let later = |index| coin(&key(1, index).public(), bond(scenario, index).amount.0 + FEE_UNITS);
    let bonds = (scenario.joiners..scenario.weights.len()).map(|index| bond(scenario, index));
    let coins = (0..scenario.payments + scenario.double_spends).map(|index| coin(&key(2, index).public(), COIN_UNITS));
    let outputs = bonds.chain(coins).chain((0..scenario.joiners).map(later));
    let outputs = outputs.chain([coin(&Team::new(2, 3).key(), COIN_UNITS); GROUP_COINS]);
    Genesis { time_ms: start_ms, ..devnet("simulation", scenario.epoch_blocks, outputs) }
}

/// Returns the withdrawal of a validator's bond in the genesis.
pub(super) fn withdrawal(scenario: &Scenario, genesis: &GenesisHash, index: usize) -> Transaction {
    let (validator, bond) = (key(1, index), bond(scenario, index));
    let input = (genesis_output(genesis, index - scenario.joiners), bond.amount.0);
    let lock = Lock::Unbonding { validator: validator.public(), owner: *bond.lock.owner() };
    spend([input], [Output { amount: Amount(bond.amount.0 - FEE_UNITS), lock }], "", &[&validator], genesis)
}

/// A payment, with the time and node of its submission.
#[derive(Clone, Debug)]
pub(super) struct Submission {
    pub at_ms: u64,
    pub node: usize,
    pub transaction: Transaction,
    /// Whether it has been submitted to any node.
    pub handed_in: bool,
}

impl Submission {
    pub const fn new(at_ms: u64, node: usize, transaction: Transaction) -> Self {
        Self { at_ms, node, transaction, handed_in: false }
    }
}

/// A validator that joins or leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BondMove {
    pub validator: PublicKey,
    pub joins: bool,
    /// The transaction that makes or withdraws its bond.
    pub txid: Txid,
}

/// The payments of a run and their conflicts.
#[derive(Debug, Default)]
pub(super) struct Workload {
    pub submissions: Vec<Submission>,
    /// Number of payments not yet submitted.
    pub outstanding: usize,
    /// Uncontested payments and bonds, all of which must become final.
    pub lone: Vec<Txid>,
    /// Payments that are valid only from rule set 2 on.
    pub long_memos: Vec<Txid>,
    /// For each coin of the group, the payments that spend it. They are valid only from rule set 4 on.
    pub group_spends: Vec<Vec<Txid>>,
    /// For each id, the payments of its owner that spend it. They are valid only from rule set 5 on.
    pub id_spends: Vec<Vec<Txid>>,
    /// Payments that spend the id of a stranger, and so are never valid.
    pub thefts: Vec<Txid>,
    /// Bonds that are made and withdrawn.
    pub moves: Vec<BondMove>,
    /// Double spends. Exactly one side of each must become final.
    pub pairs: Vec<(Txid, Txid)>,
    /// Payments that spend another's change, and must share its outcome.
    pub chained: Vec<(Txid, Txid)>,
}

impl Workload {
    /// Draws payments, a third of which spend unconfirmed change, and double spends with chains of
    /// descendants. The first `long_memos` payments have a memo that only rule set 2 allows.
    pub fn draw(genesis: &Genesis, scenario: &Scenario, long_memos: usize, chance: &mut Chance) -> Self {
        let mut workload = Self::default();
        let coins = Coins { genesis: genesis.hash(), bonds: scenario.weights.len() - scenario.joiners };
        let honest = scenario.honest();
        let mut change: VecDeque<(usize, u64, OutPoint, u64)> = VecDeque::new();
        let long_memos = long_memos.min(scenario.payments);
        for index in 0..long_memos {
            let (payer, input) = (key(2, index), (coins.coin(index), COIN_UNITS));
            let output = coin(&payer.public(), COIN_UNITS - FEE_UNITS);
            let transaction = spend([input], [output], &"m".repeat(LONG_MEMO_BYTES), &[&payer], &coins.genesis);
            workload.long_memos.push(transaction.txid());
            let at_ms = chance.below(scenario.faulty_ms);
            workload.submissions.push(Submission::new(at_ms, chance.index(honest), transaction));
        }
        for index in long_memos..scenario.payments {
            let (payer, at_ms, input, amount) = match change.pop_front() {
                Some((payer, at_ms, input, amount)) if chance.below(3) == 0 && amount >= SPENDABLE_UNITS_MIN => {
                    (payer, at_ms + chance.below(50), input, amount)
                }
                _ => (index, chance.below(scenario.faulty_ms), coins.coin(index), COIN_UNITS),
            };
            let transaction = coins.pay(payer, input, amount, (3, index));
            let txid = transaction.txid();
            workload.lone.push(txid);
            change.push_back((payer, at_ms, OutPoint { txid, index: 1 }, amount / 3));
            let node = chance.index(honest);
            workload.submissions.push(Submission::new(at_ms, node, transaction));
        }
        for index in scenario.payments..scenario.payments + scenario.double_spends {
            let first_ms = chance.below(scenario.faulty_ms);
            let first = chance.index(honest);
            let late_ms = chance.below(2) * chance.below(scenario.late_half_ms);
            let sides = [0, 1].map(|side: usize| {
                let (at_ms, node) =
                    if side == 0 { (first_ms, first) } else { (first_ms + late_ms, (first + 1) % honest) };
                let transaction = coins.pay(index, coins.coin(index), COIN_UNITS, (4, index * 2 + side));
                let txid = transaction.txid();
                workload.submissions.push(Submission::new(at_ms, node, transaction));
                let length = chance.below(scenario.chain_max + 1);
                workload.chain(&coins, (index, txid), length, at_ms, node);
                txid
            });
            workload.pairs.push((sides[0], sides[1]));
        }
        workload.move_bonds(&coins, scenario, chance);
        workload.spend_as_group(&coins, scenario, chance);
        workload.outstanding = workload.submissions.len();
        workload
    }

    /// Plans the payments of a group of two of three. Two pairs sign the same payment of its first coin, and different
    /// ones of its second.
    fn spend_as_group(&mut self, coins: &Coins, scenario: &Scenario, chance: &mut Chance) {
        let team = Team::new(2, 3);
        let first = scenario.payments + scenario.double_spends + scenario.joiners;
        for index in 0..GROUP_COINS {
            let at_ms = chance.below(scenario.faulty_ms);
            let mut txids = Vec::new();
            for (side, pair) in [[0, 1], [1, 2]].iter().enumerate() {
                let payment =
                    pay(&key(7, 0), coins.coin(first + index), COIN_UNITS, &key(7, 1 + index * side), &coins.genesis);
                let transaction = team.sign(&payment.body, pair, &coins.genesis);
                txids.push(transaction.txid());
                self.submissions.push(Submission::new(at_ms, chance.index(scenario.honest()), transaction));
            }
            txids.dedup();
            self.group_spends.push(txids);
        }
    }

    /// Adds an uncontested payment during the run, and returns the index of its submission.
    pub fn add(&mut self, node: usize, transaction: Transaction) -> usize {
        self.lone.push(transaction.txid());
        self.submissions.push(Submission::new(0, node, transaction));
        self.outstanding += 1;
        self.submissions.len() - 1
    }

    /// Plans bonds and withdrawals, spending withdrawn money as early as possible. One liar
    /// withdraws too, so part of its money is burned if it was caught (L-12).
    fn move_bonds(&mut self, coins: &Coins, scenario: &Scenario, chance: &mut Chance) {
        let honest = scenario.honest();
        let liar = (scenario.leavers > 0 && scenario.byzantine > 0).then_some(honest);
        for index in (0..scenario.joiners + scenario.leavers).chain(liar) {
            let (at_ms, node) = (chance.below(scenario.faulty_ms), chance.index(honest));
            let (validator, bond) = (key(1, index), bond(scenario, index));
            let (joins, owner) = (index < scenario.joiners, *bond.lock.owner());
            let moved = if joins {
                let input = coins.coin(scenario.payments + scenario.double_spends + index);
                coins.sign(input, bond, 0, &validator)
            } else {
                withdrawal(scenario, &coins.genesis, index)
            };
            let txid = moved.txid();
            self.lone.push(txid);
            self.submissions.push(Submission::new(at_ms, node, moved));
            if !joins {
                let release = |burned: u64| {
                    let amount = Amount(bond.amount.0 - 2 * FEE_UNITS - burned);
                    let output = Output { amount, lock: Lock::Address(owner) };
                    coins.sign(OutPoint { txid, index: 0 }, output, burned, &validator)
                };
                let (whole, less) = (release(0), release((bond.amount.0 - FEE_UNITS).div_ceil(BURN_DIVISOR)));
                if Some(index) == liar {
                    self.pairs.push((whole.txid(), less.txid()));
                    self.submissions.push(Submission::new(at_ms, node, less));
                } else {
                    self.lone.push(whole.txid());
                }
                self.submissions.push(Submission::new(at_ms, node, whole));
            }
            if Some(index) != liar {
                self.moves.push(BondMove { validator: validator.public(), joins, txid });
            }
        }
    }

    /// Plans a chain of payments, each spending the previous one's change, submitted together to
    /// one node.
    fn chain(&mut self, coins: &Coins, (payer, first): (usize, Txid), length: u64, at_ms: u64, node: usize) {
        let (mut parent, mut amount) = (first, COIN_UNITS / 3);
        for _ in 0..length {
            let transaction = coins.pay(payer, OutPoint { txid: parent, index: 1 }, amount, (5, payer));
            let txid = transaction.txid();
            self.chained.push((parent, txid));
            self.submissions.push(Submission::new(at_ms, node, transaction));
            (parent, amount) = (txid, amount / 3);
        }
    }
}

/// Builds payments from the genesis coins.
#[derive(Clone, Copy, Debug)]
struct Coins {
    genesis: GenesisHash,
    bonds: usize,
}

impl Coins {
    fn coin(&self, index: usize) -> OutPoint {
        genesis_output(&self.genesis, self.bonds + index)
    }

    /// Returns a transaction that spends `outpoint`: `output` gets all but the fee and the `burned`
    /// units.
    fn sign(&self, outpoint: OutPoint, output: Output, burned: u64, key: &SecretKey) -> Transaction {
        spend([(outpoint, output.amount.0 + FEE_UNITS + burned)], [output], "", &[key], &self.genesis)
    }

    /// Returns a payment to the key with domain and number `to`. A third comes back as change.
    fn pay(&self, payer: usize, outpoint: OutPoint, amount: u64, to: (u8, usize)) -> Transaction {
        pay(&key(2, payer), outpoint, amount, &key(to.0, to.1), &self.genesis)
    }
}

/// Returns a payment of an output to `to`; a third comes back as change.
pub(super) fn pay(
    payer: &SecretKey,
    outpoint: OutPoint,
    amount: u64,
    to: &SecretKey,
    genesis: &GenesisHash,
) -> Transaction {
    let change = amount / 3;
    let outputs = [coin(&to.public(), amount - change - FEE_UNITS), coin(&payer.public(), change)];
    spend([(outpoint, amount)], outputs, "", &[payer], genesis)
}
