//! Invariants checked after every step and at the end of a run.

mod denials;
mod evidence;
mod log;
mod members;
mod nodes;
mod sets;
mod votes;

pub(super) use sets::Set;

use super::node::Node;
use super::report::{Invariant, Report, Violation};
use super::scenario::Scenario;
use super::workload::Workload;
use denials::Denials;
use evidence::Accusations;
use members::Member;
use nodes::Marks;
use sets::Sets;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::{Event, Path, RejectReason, Status, Time};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::ledger::BlockDelta;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, OutPoint, Transaction, Utxo};
use timecoin_protocol::validator::Height;
use votes::Said;

/// Everything seen so far, by all honest nodes together.
#[derive(Debug)]
pub(super) struct Checks {
    seed: u64,
    reward: u64,
    /// Supply and unpaid rewards after each block, in units.
    money: BTreeMap<Height, (u64, u64)>,
    bodies: BTreeMap<Txid, Arc<Transaction>>,
    winners: BTreeMap<OutPoint, Txid>,
    pub finals: BTreeSet<Txid>,
    denials: Denials,
    /// The hash and the payments of each block.
    blocks: BTreeMap<Height, (BlockHash, Vec<Txid>)>,
    pub sets: Sets,
    said: Said,
    accusations: Accusations,
    members: Vec<Member>,
    marks: BTreeMap<usize, Marks>,
    /// The last block that each node is known to have.
    told: BTreeMap<usize, Height>,
    /// The nodes that have each transaction in a block.
    committed: BTreeMap<Txid, BTreeSet<usize>>,
    submitted_at: BTreeMap<Txid, Time>,
    /// Time of the last block or the end of the faults. `None` while faults last.
    quiet_since: Option<Time>,
    /// Number of blocks when the faults ended.
    blocks_when_healed: u64,
    pub report: Report,
}

/// The result of a check, with a description of any violation.
pub(super) type Checked = Result<(), String>;

impl Checks {
    pub fn new(scenario: &Scenario, genesis: &Genesis, workload: &Workload) -> Self {
        Self {
            seed: scenario.seed,
            reward: genesis.params.block_reward_units,
            money: BTreeMap::from([(Height(0), (genesis.supply().unwrap_or_default().units(), 0))]),
            bodies: BTreeMap::new(),
            winners: BTreeMap::new(),
            finals: BTreeSet::new(),
            denials: Denials::default(),
            blocks: BTreeMap::new(),
            sets: Sets::new(genesis),
            said: Said::default(),
            accusations: Accusations::new(scenario, genesis.hash()),
            members: workload.moves.iter().copied().map(Member::new).collect(),
            marks: BTreeMap::new(),
            told: BTreeMap::new(),
            committed: BTreeMap::new(),
            submitted_at: BTreeMap::new(),
            quiet_since: None,
            blocks_when_healed: 0,
            report: Report { runs: 1, ..Report::default() },
        }
    }

    pub fn violation(&self, at_ms: u64, what: String) -> Violation {
        Violation { seed: self.seed, at_ms, what }
    }

    pub fn submitted(&mut self, transaction: &Transaction, now: Time) {
        let txid = transaction.txid();
        if self.bodies.insert(txid, Arc::new(transaction.clone())).is_none() {
            self.submitted_at.insert(txid, now);
        }
    }

    /// Returns whether a payment is settled: one of its inputs is irreversibly spent, or an
    /// ancestor has lost a conflict.
    pub fn has_ended(&self, transaction: &Transaction) -> bool {
        transaction.body.outpoints().any(|input| {
            let lost = |parent: &Arc<Transaction>| {
                let parent_id = parent.txid();
                parent.body.outpoints().any(|input| self.winners.get(input).is_some_and(|winner| *winner != parent_id))
                    || (!self.finals.contains(&parent_id) && self.has_ended(parent))
            };
            self.winners.contains_key(input) || self.bodies.get(&input.txid).is_some_and(lost)
        })
    }

    /// Checks that no two final or committed transactions ever spend the same output, on any node.
    fn won(&mut self, node: usize, txid: Txid) -> Checked {
        self.finals.insert(txid);
        let Some(body) = self.bodies.get(&txid) else { return Ok(()) };
        for input in body.body.outpoints() {
            self.report.check(Invariant::OneWinner);
            let winner = *self.winners.entry(*input).or_insert(txid);
            if winner != txid {
                return Err(format!("node {node} has {txid} final, but {winner} already won {input}"));
            }
        }
        Ok(())
    }

    /// Records the end of the faults. From now on, only liars can delay blocks.
    pub fn healed(&mut self, now: Time) {
        self.quiet_since = Some(now);
        self.blocks_when_healed = self.report.blocks;
    }

    /// Checks that blocks resumed after the faults and the remedies. The first block proves nothing,
    /// since it may have been decided before.
    pub fn resumed(&self) -> Checked {
        if self.report.blocks > self.blocks_when_healed + 1 { Ok(()) } else { Err(self.halt()) }
    }

    /// Describes a halt at the newest block.
    pub fn halt(&self) -> String {
        format!("the chain halts at block {}", self.report.blocks)
    }

    /// Returns the time since the last block or the end of the faults, in milliseconds.
    pub fn blockless_ms(&self, now: Time) -> u64 {
        self.quiet_since.map_or(0, |since| now.micros_since(since) / 1_000)
    }

    /// Records that a node has reached this height.
    fn note_pace(&mut self, height: Height, now: Time) {
        if height.0 > self.report.blocks
            && let Some(since) = &mut self.quiet_since
        {
            let waited_ms = now.micros_since(*since) / 1_000;
            self.report.blockless_ms = self.report.blockless_ms.max(waited_ms);
            *since = now;
        }
    }

    /// Checks an event from an honest node.
    pub fn event(&mut self, node: usize, event: &Event, now: Time) -> Checked {
        match event {
            Event::Status { txid, status, .. } => self.status(node, *txid, status, now),
            Event::Block { block, delta } => {
                self.note_pace(block.block.header.height, now);
                self.has_block(node, block)?;
                self.offenders(node, &delta.state)?;
                self.supply(delta)?;
                self.validators_after(node, block, &delta.state)
            }
            Event::Epoch { epoch, .. } => {
                self.report.epochs = self.report.epochs.max(epoch.0);
                Ok(())
            }
            Event::Evidence(evidence) => self.evidence(node, evidence),
            Event::Fork(fork) => Err(format!("node {node} was shown another history: {fork:?}")),
            Event::FinalityLost { txid, epoch } => Err(format!("{txid}, final in epoch {epoch}, is in no block of it")),
            _ => Ok(()),
        }
    }

    /// Checks that a block mints at most its reward, and that the supply matches the outputs,
    /// unpaid rewards (B-6) and burned amounts (L-12).
    fn supply(&mut self, delta: &BlockDelta) -> Checked {
        let sum =
            |entries: &[(OutPoint, Utxo)]| -> u64 { entries.iter().map(|(_, utxo)| utxo.output.amount.units()).sum() };
        let height = delta.state.height;
        let (supply, due) = (delta.state.supply.units(), delta.state.rewards_due().units());
        let is_first = self.money.insert(height, (supply, due)).is_none();
        // A block has no event if all nodes that had it crashed first.
        let below = Height(height.0.saturating_sub(1));
        let Some((supply_before, due_before)) = self.money.get(&below).copied() else { return Ok(()) };
        self.report.check(Invariant::Supply);
        let expected = supply_before + sum(&delta.created) + due - sum(&delta.spent) - due_before;
        let burned = burned(delta);
        if supply != expected || supply > supply_before + self.reward - burned {
            return Err(format!(
                "supply is {supply} at {height} after {supply_before}, not {expected}, with {burned} burned"
            ));
        }
        self.report.burned += if is_first { burned } else { 0 };
        Ok(())
    }

    /// Checks a block that a node holds.
    fn has_block(&mut self, node: usize, block: &CommittedBlock) -> Checked {
        let (height, hash) = (block.block.header.height, block.commit.block);
        self.report.check(Invariant::Agreement);
        let txids = || block.block.transactions.iter().map(Transaction::txid).collect();
        let first = self.blocks.entry(height).or_insert_with(|| (hash, txids())).0;
        if first != hash {
            return Err(format!("node {node} has block {hash} at {height}, another has {first}"));
        }
        self.report.blocks = self.report.blocks.max(height.0);
        self.told.insert(node, height);
        self.follow(block)?;
        for transaction in &block.block.transactions {
            let txid = transaction.txid();
            self.committed.entry(txid).or_default().insert(node);
            self.won(node, txid)?;
        }
        Ok(())
    }

    fn status(&mut self, node: usize, txid: Txid, status: &Status, now: Time) -> Checked {
        self.denies_nothing(node, txid, status, now)?;
        match status {
            Status::Final(path) => {
                self.note_finality(&txid, *path, now);
                self.won(node, txid)
            }
            Status::Committed(_) => {
                self.committed.entry(txid).or_default().insert(node);
                self.won(node, txid)
            }
            Status::Rejected(reason) => {
                self.report.check(Invariant::FinalStays);
                let for_good = !matches!(reason, RejectReason::Evicted | RejectReason::Expired);
                if for_good && self.finals.contains(&txid) {
                    return Err(format!("node {node} rejected {txid}, which is final: {reason:?}"));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn note_finality(&mut self, txid: &Txid, path: Path, now: Time) {
        if let Some(submitted) = self.submitted_at.remove(txid) {
            self.report.finality_ms.push(now.micros_since(submitted) / 1_000);
            match path {
                Path::Votes => self.report.by_votes += 1,
                Path::Block(_) => self.report.by_block += 1,
            }
        }
    }

    /// Checks that, after healing, all payments have the same final status on every node. Blocks
    /// settle split votes (B-11).
    pub fn settled(&self, workload: &Workload, honest: usize) -> Checked {
        let everywhere =
            |txid: &Txid| self.committed.get(txid).is_some_and(|nodes| nodes.range(..honest).count() == honest);
        for txid in &workload.lone {
            if !everywhere(txid) {
                let nodes = self.committed.get(txid);
                return Err(format!("payment {txid} is committed on {nodes:?} only"));
            }
        }
        // A payment with a long memo must be settled once the rules have changed, and not before (U-1).
        let has_changed = self.sets.now.rules > RuleSet::FIRST;
        if let Some(txid) = workload.long_memos.iter().find(|txid| has_changed != everywhere(txid)) {
            return Err(format!("payment {txid} with a long memo is committed on {:?}", self.committed.get(txid)));
        }
        // Each coin of the group must be spent once under rule set 4, each id under set 5, and none before (L-13, L-14).
        for (rivals, first_rules) in [(&workload.group_spends, RuleSet::GROUPS), (&workload.id_spends, RuleSet::IDS)] {
            let spends = usize::from(self.sets.now.rules >= first_rules);
            for txids in rivals {
                let committed = txids.iter().filter(|txid| self.committed.contains_key(*txid)).count();
                if committed != spends || txids.iter().filter(|txid| everywhere(txid)).count() != spends {
                    return Err(format!("of the rivals {txids:?}, not {spends} is committed everywhere"));
                }
            }
        }
        if let Some(txid) = workload.thefts.iter().find(|txid| self.finals.contains(*txid)) {
            return Err(format!("payment {txid} has used the id of a stranger"));
        }
        for (left, right) in &workload.pairs {
            let (left_seen, right_seen) = (self.committed.contains_key(left), self.committed.contains_key(right));
            if left_seen && right_seen {
                return Err(format!("both sides of the double spend {left} / {right} are committed"));
            }
            if !(everywhere(left) || everywhere(right)) {
                return Err(format!("double spend {left} / {right} is not settled everywhere"));
            }
        }
        self.members_moved()?;
        for (parent, child) in &workload.chained {
            if everywhere(parent) && !everywhere(child) {
                let nodes = self.committed.get(child);
                return Err(format!("payment {child} is committed on {nodes:?} only, {parent} everywhere"));
            }
        }
        Ok(())
    }

    /// Records that a new node starts with the blocks of `source`, which are checked already.
    pub fn copied(&mut self, source: usize, node: usize) {
        self.told.insert(node, self.told.get(&source).copied().unwrap_or_default());
    }

    /// Checks blocks that a node stored but crashed before reporting.
    pub fn catch_up(&mut self, index: usize, node: &Node) -> Checked {
        let told = self.told.get(&index).copied().unwrap_or_default();
        // The node has the effect of the blocks that a snapshot or pruning took from it.
        let first = told.next().max(node.first_block());
        for txid in self.blocks.range(told.next()..first).flat_map(|(_, (_, txids))| txids) {
            self.committed.entry(*txid).or_default().insert(index);
        }
        for height in (first.0..=node.height().0).map(Height) {
            match node.block(height) {
                Ok(Some(block)) => self.has_block(index, &block)?,
                Ok(None) => return Err(format!("node {index} is at {} and has no block {height}", node.height())),
                Err(error) => return Err(format!("node {index} cannot read block {height}: {error}")),
            }
        }
        Ok(())
    }
}

/// Returns the units that a block must burn: a tenth of the offenders' bonds that it releases.
fn burned(delta: &BlockDelta) -> u64 {
    let had_lost =
        |validator| delta.state.offenders.get(validator).is_some_and(|offender| offender.height < delta.state.height);
    let released = delta
        .spent
        .iter()
        .filter(|(_, utxo)| matches!(&utxo.output.lock, Lock::Unbonding { validator, .. } if had_lost(validator)));
    released.map(|(_, utxo)| utxo.output.amount.units().div_ceil(10)).sum()
}
