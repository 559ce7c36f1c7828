//! Byzantine validators, which add to or replace their engine's messages.
//!
//! Each liar's habits are drawn from the seed. Liars collude: they all know every double spend and
//! each honest validator's last stated preference.

mod lies;

use super::chance::Chance;
use std::collections::BTreeMap;
use timecoin_protocol::block::Proposal;
use timecoin_protocol::hash::{BlockHash, GenesisHash, Txid};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_protocol::validator::{Height, Round};
use timecoin_protocol::wire::{Answer, Opinion, Query};

/// Number of distinct habits.
const HABITS: u64 = 13;
/// Number of blocks by which a liar overstates its height.
const BOASTED_BLOCKS: u64 = 1_000;

/// The misbehaviours enabled for one liar.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Habits {
    /// Votes Prepare and Commit for every side of a double spend.
    pub votes_for_both: bool,
    /// Sends each half of the network a vote for a different side of a double spend.
    pub splits_votes: bool,
    /// Sends each half of the network a different block vote.
    pub contradicts: bool,
    /// Answers polls with the side that fewer honest validators prefer.
    pub keeps_splits: bool,
    /// Withholds requested transactions, certificates and blocks.
    pub withholds: bool,
    /// Overstates its height, and serves undecided blocks.
    pub boasts: bool,
    /// Repeats its votes, seals and proposals for other epochs, heights and rounds.
    pub strays: bool,
    /// Proposes different blocks to the two halves of the network.
    pub splits_proposals: bool,
    /// Ignores half of all payments.
    pub censors: bool,
    /// Does not propose.
    pub stalls: bool,
    /// Proposes blocks that break a rule.
    pub spoils_proposals: bool,
    /// Sends its votes, proposals and blocks late.
    pub dawdles: bool,
    /// Shows its block prevotes to only one honest validator, so that the others cannot see why
    /// that one is locked.
    pub isolates: bool,
}

impl Habits {
    /// Draws at least one habit.
    pub fn draw(chance: &mut Chance) -> Self {
        let bits = chance.bits() | 1 << chance.below(HABITS);
        let has = |habit: u32| bits >> habit & 1 == 1;
        Self {
            votes_for_both: has(0),
            contradicts: has(1),
            keeps_splits: has(2),
            withholds: has(3),
            strays: has(4),
            splits_proposals: has(5),
            censors: has(6),
            stalls: has(7),
            splits_votes: has(8),
            boasts: has(9),
            spoils_proposals: has(10),
            dawdles: has(11),
            isolates: has(12),
        }
    }
}

/// Knowledge shared by all liars of a run.
#[derive(Debug, Default)]
pub(super) struct Knowledge {
    /// Spenders of each output.
    spends: BTreeMap<OutPoint, Vec<Txid>>,
    /// The other side of a double spend.
    rivals: BTreeMap<Txid, Txid>,
    /// Each honest validator's last stated preference for each contested output.
    preferred: BTreeMap<(usize, OutPoint), Txid>,
    /// The contested output of each double spend.
    contested: BTreeMap<Txid, OutPoint>,
    /// A second block for each proposed one.
    twins: BTreeMap<BlockHash, BlockHash>,
    /// The block proposed in each round.
    proposed: BTreeMap<(Height, Round), BlockHash>,
}

/// One Byzantine validator.
#[derive(Clone, Copy, Debug)]
pub(super) struct Liar<'a> {
    pub habits: Habits,
    pub key: &'a SecretKey,
    pub genesis: &'a GenesisHash,
}

impl Knowledge {
    /// Records payments and any double spends among them.
    pub fn hear<'a>(&mut self, transactions: impl Iterator<Item = &'a Transaction>) {
        for transaction in transactions {
            let txid = transaction.txid();
            for input in transaction.body.outpoints() {
                let sides = self.spends.entry(*input).or_default();
                if sides.contains(&txid) {
                    continue;
                }
                sides.push(txid);
                if let [first, second] = sides[..] {
                    self.rivals.extend([(first, second), (second, first)]);
                    self.contested.extend([(first, *input), (second, *input)]);
                }
            }
        }
    }

    /// Both sides of the double spend that a payment is part of.
    pub fn sides(&self, txid: &Txid) -> Option<[Txid; 2]> {
        Some([*txid, *self.rivals.get(txid)?])
    }

    /// Records a proposal.
    pub fn note_proposal(&mut self, proposal: &Proposal) {
        let header = &proposal.block.header;
        self.proposed.entry((header.height, proposal.round)).or_insert_with(|| header.hash());
    }

    /// Records an honest validator's answer to a query.
    pub fn overhear(&mut self, node: usize, query: &Query, answer: &Answer) {
        for (txid, opinion) in query.txids.iter().zip(&answer.opinions) {
            let Some(contested) = self.contested.get(txid) else { continue };
            match opinion {
                Opinion::Preferred => self.preferred.insert((node, *contested), *txid),
                Opinion::Other(other) => self.preferred.insert((node, *contested), *other),
                Opinion::Unknown | Opinion::Invalid => None,
            };
        }
    }

    /// Returns the side of a double spend that fewer honest validators prefer.
    fn weaker(&self, txid: &Txid) -> Option<Txid> {
        let (rival, contested) = (self.rivals.get(txid)?, self.contested.get(txid)?);
        let count = |side: &Txid| {
            self.preferred.iter().filter(|((_, outpoint), told)| outpoint == contested && *told == side).count()
        };
        Some(if count(txid) <= count(rival) { *txid } else { *rival })
    }
}
