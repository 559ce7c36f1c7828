//! Runs the life of a testnet that [`crate::sim::life`] describes.

use super::World;
use super::strangers::{permille, stranger_key};
use crate::sim::accidents::Accidents;
use crate::sim::disk::FileName;
use crate::sim::life::Life;
use crate::sim::report::Violation;
use crate::sim::scenario::Scenario;
use std::collections::BTreeMap;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::receipt::Receipt;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::validator::Weight;

/// Number of epochs from one loss of a sixth of the weight to the next.
const PERIOD_EPOCHS: u64 = 12;
/// A sixth, in parts per thousand.
const SIXTH_PERMILLE: u64 = 167;
/// Number of epochs from one stranger to the next.
const ARRIVAL_EPOCHS: u64 = 3;
/// Smallest bond, in TIME.
const BOND_TIME_MIN: u64 = 1_000;
/// Number of doublings from the smallest bond to the largest. Each is equally likely.
const BOND_DOUBLINGS: u64 = 7;
/// Time without a new epoch that counts as a halt, in milliseconds for each of its blocks.
const HALT_MS_PER_BLOCK: u64 = 20_000;
/// Number of payments that get a receipt.
const RECEIPTS: usize = 3;

/// The plans and records of a life.
#[derive(Debug, Default)]
struct Course {
    strangers: usize,
    /// The epoch in which each vanished node returns, if it does.
    returns: BTreeMap<usize, u64>,
    /// Share of the weight that vanished in each period, in parts per thousand.
    vanished: Vec<u64>,
    /// Share that vanished beyond a sixth per period, in parts per thousand.
    excess_permille: u64,
    /// Largest share that was still absent at the end of a period, in parts per thousand.
    lingering_permille: u64,
    /// Number of epochs that each running node has waited for a seat.
    waits: BTreeMap<PublicKey, u64>,
    wait_epochs_max: u64,
}

impl World {
    /// Creates a network that has money for strangers, and takes new rules.
    pub fn of_life(scenario: Scenario) -> Result<Self, Violation> {
        Self::new(scenario, Accidents { strangers: vec![Vec::new()], ..Accidents::default() }, None)
    }

    /// Runs a life to its end.
    pub fn live(mut self, epochs: u64) -> Result<Life, Violation> {
        self.lived(epochs).map_err(|what| self.violation(what))
    }

    fn lived(&mut self, epochs: u64) -> Result<Life, String> {
        let mut course = Course::default();
        while self.checks.sets.now.epoch.0 < epochs {
            if self.checks.sets.now.rules >= RuleSet::PRESENCE {
                self.change_operators(&mut course)?;
            }
            self.note_absence();
            self.note_waits(&mut course);
            self.run_epoch()?;
        }
        let payment = self.purse.as_mut().and_then(|purse| purse.pay());
        self.send_now(payment.ok_or("the strangers have no money left")?);
        // The payment is in a block by the end of the next epoch, and every node has it after one more.
        (0..3).try_for_each(|_| self.run_epoch())?;
        let last = self.workload.lone.len().saturating_sub(RECEIPTS);
        let receipts = self.workload.lone[last..].iter().map(|txid| self.receipt(txid)).collect::<Result<_, _>>()?;
        let sets = &self.checks.sets;
        let waiting_keys = sets.waiting().count();
        Ok(Life {
            genesis: Genesis::clone(&self.genesis),
            epochs: sets.now.epoch.0,
            sets: sets.figures.clone(),
            vanished_permille: course.vanished.iter().sum::<u64>() / course.vanished.len().max(1) as u64,
            lingering_permille: course.lingering_permille,
            weighted_keys: sets.bonded().len() - waiting_keys,
            waiting_keys,
            wait_epochs_max: course.wait_epochs_max,
            receipts,
        })
    }

    /// Runs until the next epoch begins.
    fn run_epoch(&mut self) -> Result<(), String> {
        let epoch = self.checks.sets.now.epoch;
        let end = self.now.plus_ms(HALT_MS_PER_BLOCK.saturating_mul(self.scenario.epoch_blocks));
        while self.checks.sets.now.epoch == epoch {
            let Some(((at, _), happening)) = self.queue.pop_first().filter(|((at, _), _)| *at <= end) else {
                return Err(self.checks.halt());
            };
            self.now = at;
            self.happen(happening)?;
        }
        Ok(())
    }

    /// Lets operators come and go at the start of an epoch.
    fn change_operators(&mut self, course: &mut Course) -> Result<(), String> {
        let epoch = self.checks.sets.now.epoch.0;
        let due: Vec<usize> = course.returns.iter().filter(|(_, at)| **at == epoch).map(|(node, _)| *node).collect();
        due.into_iter().for_each(|node| self.come_back(node));
        if epoch % ARRIVAL_EPOCHS == ARRIVAL_EPOCHS - 1 {
            self.arrive(course.strangers)?;
            course.strangers += 1;
        }
        if epoch.is_multiple_of(PERIOD_EPOCHS) {
            self.lose_a_sixth(course);
        }
        Ok(())
    }

    /// Lets a stranger bond. A new node copies the data of a running one, as a snapshot would.
    fn arrive(&mut self, number: usize) -> Result<(), String> {
        let (key, least) = (stranger_key(number), BOND_TIME_MIN << self.chance.below(BOND_DOUBLINGS));
        let time = least + self.chance.below(least + 1);
        self.bond(&key, time)?;
        if number % 4 == 3 {
            return Ok(());
        }
        let source = self.newest_node();
        let (data, index) = (self.nodes[source].disk.backup(), self.add_node(key));
        self.checks.copied(source, index);
        self.nodes[index].disk.restore(&data, &[FileName::Ledger, FileName::Blocks]);
        Ok(())
    }

    /// Switches off validators in random order until a sixth of the weight is gone. An excess counts
    /// toward the next time.
    fn lose_a_sixth(&mut self, course: &mut Course) {
        let (epoch, set) = (self.checks.sets.now.epoch.0, self.checks.sets.now.set.clone());
        let total: u64 = set.values().sum();
        let absent = permille(total - self.weight_online(&set, |_| true), total);
        course.lingering_permille = course.lingering_permille.max(absent);
        let mut nodes = self.online.clone();
        nodes.sort_by_cached_key(|_| self.chance.bits());
        let mut gone = 0;
        for node in nodes {
            let weight = self.weight_online(&set, |other| other == node);
            let is_wanted = course.excess_permille + permille(gone, total) < SIXTH_PERMILLE;
            if is_wanted && weight > Weight::SEAT.0 && self.can_spare(node) {
                gone += weight;
                self.leave(node, epoch, course);
            }
        }
        course.excess_permille = (course.excess_permille + permille(gone, total)).saturating_sub(SIXTH_PERMILLE);
        course.vanished.push(permille(gone, total));
    }

    fn leave(&mut self, node: usize, epoch: u64, course: &mut Course) {
        self.vanish(node);
        if self.chance.below(4) == 0 {
            course.returns.insert(node, epoch + PERIOD_EPOCHS + self.chance.below(3 * PERIOD_EPOCHS + 1));
        } else {
            // Frees the memory.
            self.nodes[node].disk.lose(&[FileName::Journal, FileName::Ledger, FileName::Blocks]);
        }
    }

    fn note_waits(&self, course: &mut Course) {
        let running: Vec<PublicKey> =
            self.online.iter().filter_map(|node| Some(self.nodes[*node].key()?.public())).collect();
        let outside = self.checks.sets.waiting().filter(|(key, has_seat)| !has_seat && running.contains(key));
        course.waits = outside.map(|(key, _)| (key, course.waits.get(&key).map_or(1, |epochs| epochs + 1))).collect();
        course.wait_epochs_max = course.waits.values().copied().fold(course.wait_epochs_max, u64::max);
    }

    /// Returns the running node with the most blocks.
    fn newest_node(&self) -> usize {
        self.online.iter().copied().max_by_key(|node| self.nodes[*node].height()).unwrap_or_default()
    }

    /// Returns a payment's receipt, after checking it as a reader who knows only genesis (T-8).
    fn receipt(&self, txid: &Txid) -> Result<Receipt, String> {
        let built = self.nodes[self.newest_node()].receipt(txid).map_err(|error| error.to_string())?;
        let receipt = built.ok_or_else(|| format!("payment {txid} is in no block"))?;
        receipt.check(&self.genesis, &[], 0).map_err(|error| format!("the receipt of {txid}: {error}"))?;
        Ok(receipt)
    }
}
