//! Epoch invariants: one complete seal, no votes after it, and a quorum of seals in each closing
//! block.

use crate::network::network;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use timecoin_protocol::block::Block;
use timecoin_protocol::engine::Record;
use timecoin_protocol::finality::{Phase, Seal, VoteBatch};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::OutPoint;
use timecoin_protocol::validator::{Epoch, Height, ValidatorSet, Weight};

/// The node's durable epoch records, across restarts.
pub struct Epochs {
    key: PublicKey,
    current: Epoch,
    sets: BTreeMap<Epoch, Arc<ValidatorSet>>,
    /// First height of each epoch.
    begun: BTreeMap<Epoch, Height>,
    seals: BTreeMap<Epoch, Arc<Seal>>,
    /// The node's vote batches, to distinguish new ones from those that compaction rewrites.
    batches: BTreeSet<(Epoch, Vec<(Phase, Txid)>)>,
    /// The node's Commit votes.
    commits: BTreeMap<Epoch, BTreeSet<Txid>>,
    /// Inputs of the payments that the node voted Commit for.
    inputs: BTreeMap<Txid, Vec<OutPoint>>,
    /// Outputs that blocks have spent.
    spent: BTreeSet<OutPoint>,
}

impl Epochs {
    pub fn new(key: PublicKey) -> Self {
        let set = &network().state.validators;
        Self {
            key,
            current: Epoch(0),
            sets: [0, 1].map(|epoch| (Epoch(epoch), Arc::clone(set))).into(),
            begun: BTreeMap::from([(Epoch(0), Height(1))]),
            seals: BTreeMap::new(),
            batches: BTreeSet::new(),
            commits: BTreeMap::new(),
            inputs: BTreeMap::new(),
            spent: BTreeSet::new(),
        }
    }

    /// Records the validator sets of the current and next epochs (E-6).
    pub fn note(&mut self, state: &ChainState) {
        if state.epoch == self.current {
            assert_eq!(self.set(state.epoch), state.validators, "another set of {:?} (E-6)", state.epoch);
        }
        assert!(state.epoch >= self.current, "back to {:?}", state.epoch);
        self.current = state.epoch;
        self.sets.insert(state.epoch, Arc::clone(&state.validators));
        self.sets.insert(Epoch(state.epoch.0 + 1), state.set_of_next_epoch());
    }

    pub fn set(&self, epoch: Epoch) -> Arc<ValidatorSet> {
        Arc::clone(self.sets.get(&epoch).expect("sets are known an epoch ahead"))
    }

    pub fn is_quorum<'a>(&self, epoch: Epoch, voters: impl Iterator<Item = &'a PublicKey>) -> bool {
        let set = self.set(epoch);
        let weight = voters.map(|voter| set.weight_of(voter).0).sum();
        set.is_quorum(Weight(weight))
    }

    /// Returns the epoch of a height that has started.
    pub fn of_height(&self, height: Height) -> Epoch {
        let begun = self.begun.iter().filter(|(_, first)| **first <= height);
        begun.map(|(epoch, _)| *epoch).max().unwrap_or_default()
    }

    /// Checks the records of one turn, in order.
    pub fn durable(&mut self, records: &[Record]) {
        for record in records {
            match record {
                Record::Block(decided) => self.block(&decided.block),
                Record::Votes(batch) if batch.voter == self.key => self.own_votes(batch),
                Record::Committing { payments, .. } => self.inputs.extend(payments.iter().cloned()),
                Record::Sealed(seal) if seal.voter == self.key => self.own_seal(seal),
                _ => {}
            }
        }
    }

    fn block(&mut self, block: &Block) {
        self.spent.extend(block.transactions.iter().flat_map(|transaction| transaction.body.outpoints()));
        if block.closing.closes() {
            self.begun.insert(Epoch(block.header.epoch.0 + 1), block.header.height.next());
        }
    }

    /// Checks that no vote follows the epoch's seal (E-4).
    fn own_votes(&mut self, batch: &VoteBatch) {
        if self.batches.insert((batch.epoch, batch.votes.clone())) {
            assert!(!self.seals.contains_key(&batch.epoch), "a vote of {:?} after its seal (E-4)", batch.epoch);
        }
        self.commits.entry(batch.epoch).or_default().extend(batch.txids(Phase::Commit).copied());
    }

    /// Checks for one seal per epoch, listing all of the node's open Commit votes (E-4).
    fn own_seal(&mut self, seal: &Arc<Seal>) {
        let first = self.seals.entry(seal.epoch).or_insert_with(|| Arc::clone(seal));
        assert_eq!(first, seal, "a second seal (E-4)");
        let commits = self.commits.get(&seal.epoch).into_iter().flatten();
        let is_open = |txid: &&Txid| {
            let inputs = self.inputs.get(txid).expect("the inputs are durable with the vote (F-7)");
            !inputs.iter().any(|input| self.spent.contains(input))
        };
        let open: Vec<_> = commits.filter(is_open).collect();
        assert!(open.iter().all(|txid| first.txids.contains(txid)), "{first:?} leaves out some of {open:?} (E-4)");
    }

    /// Checks that a sent seal is durable (D-1).
    pub fn said(&self, seal: &Seal) {
        assert!(seal.voter != self.key || self.seals.get(&seal.epoch).map(Arc::as_ref) == Some(seal), "D-1");
    }

    /// Checks that a closing block has genuine seals from a quorum (E-5).
    pub fn closes(&self, block: &Block) {
        let epoch = block.header.epoch;
        if !block.closing.closes() {
            return;
        }
        let set = self.set(epoch);
        let members = block.closing.seals.iter().filter_map(|seal| set.at(seal.validator)).map(|member| member.key);
        let members: BTreeSet<PublicKey> = members.collect();
        assert!(self.is_quorum(epoch, members.iter()), "{epoch:?} ends without seals of a quorum (E-5)");
        let first = self.begun.get(&epoch).expect("an epoch that ends has begun");
        assert!(block.header.height.0 >= first.0 + network().genesis.params.epoch_blocks - 1, "too early (E-5)");
    }
}
