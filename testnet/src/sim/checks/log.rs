//! Checks that a compacted log holds only live records (`SPEC.md` D-4, D-12).
//!
//! This bounds its size. Transactions come from the pool (P-5) or one height's proposals. Votes
//! belong to one epoch and are limited per validator (P-6, F-4). Other records occur once, or once
//! per round or validator. `nodes.rs` checks that growth between compactions stays below
//! `COMPACT_BYTES`.

use super::{Checked, Checks};
use crate::sim::node::Node;
use crate::sim::report::Invariant;
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::block::BlockPhase;
use timecoin_protocol::bounds::ROUNDS_AHEAD_MAX;
use timecoin_protocol::engine::{Engine, Ledger, Record};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{PublicKey, SecretKey};

impl Checks {
    /// Checks the records left after a node's log was compacted.
    pub fn compacted(&mut self, index: usize, node: &Node) -> Checked {
        let Some(engine) = node.engine().filter(|engine| engine.awaited_tip().is_none()) else { return Ok(()) };
        self.report.check(Invariant::LiveLog);
        let records = engine.live_records();
        let own = node.key().map(SecretKey::public);
        if let Some(record) = records.iter().find(|record| !is_live(engine, own, record)) {
            return Err(format!("node {index} keeps in its log what is not live: {record:?}"));
        }
        match exceeded(engine, &records) {
            Some((kind, count, most)) => {
                Err(format!("node {index} keeps {count} of {kind} in its log, and {most} may be"))
            }
            None => Ok(()),
        }
    }
}

/// Returns whether a record belongs to the current epoch or height.
fn is_live<L: Ledger>(engine: &Engine<L>, own: Option<PublicKey>, record: &Record) -> bool {
    let state = engine.chain_state();
    let (now, height) = (state.epoch, state.height.next());
    match record {
        Record::Transaction(_) => true,
        Record::Votes(batch) => batch.epoch == now,
        Record::Locked { epoch, .. } | Record::Forgone { epoch, .. } | Record::Committing { epoch, .. } => {
            *epoch == now
        }
        // This includes other validators' seals named by this height's blocks.
        Record::Sealed(seal) => seal.epoch == now,
        Record::Evidence(evidence) => state.is_accusable(&evidence.offender()),
        Record::Proposal(proposal) => proposal.block.header.height == height,
        Record::BlockVote(vote, _) => {
            let is_of_last = vote.phase == BlockPhase::Precommit && vote.block == Some(state.hash); // kept for peers (D-16)
            (vote.height == height || is_of_last) && Some(vote.voter) == own
        }
        Record::Prevotes(of, ..) | Record::Round(of, _) | Record::Promised(of, _) => *of == height,
        Record::Suspension(suspension) => suspension.is_some(),
        Record::Block(_) => false, // blocks have their own file (D-3)
    }
}

const fn kind(record: &Record) -> &'static str {
    match record {
        Record::Transaction(_) => "bodies",
        Record::Votes(_) => "vote batches",
        Record::Locked { .. } => "lists of locks",
        Record::Forgone { .. } => "lists of what was forgone",
        Record::Committing { .. } => "lists of own Commit votes",
        Record::Promised(..) => "lists of promises",
        Record::Sealed(_) => "seals",
        Record::Evidence(_) => "evidence",
        Record::Proposal(_) => "proposals",
        Record::BlockVote(..) => "own block votes",
        Record::Prevotes(..) => "proofs of prevotes",
        Record::Round(..) => "rounds",
        Record::Suspension(_) => "suspensions",
        Record::Block(_) => "blocks",
    }
}

/// Returns the name, count and limit of the first record kind that exceeds its limit.
fn exceeded<L: Ledger>(engine: &Engine<L>, records: &[Record]) -> Option<(&'static str, usize, usize)> {
    let (mut counts, mut voted, mut proposed) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
    for record in records {
        *counts.entry(kind(record)).or_insert(0) += 1;
        match record {
            Record::Votes(batch) => voted.extend(batch.votes.iter().copied()),
            Record::Proposal(proposal) => proposed.extend(proposal.block.txids.iter().copied()),
            _ => {}
        }
    }
    let most = |kind| most(engine, kind, &proposed, voted.len());
    counts.into_iter().map(|(kind, count)| (kind, count, most(kind))).find(|(_, count, most)| count > most)
}

fn most<L: Ledger>(engine: &Engine<L>, kind: &str, proposed: &BTreeSet<Txid>, voted: usize) -> usize {
    let (state, gauges) = (engine.chain_state(), engine.gauges());
    let members = state.validators.len();
    let rounds = usize::try_from(gauges.round.saturating_add(ROUNDS_AHEAD_MAX)).unwrap_or(usize::MAX).saturating_add(1);
    match kind {
        "bodies" => gauges.pool_transactions + proposed.len(),
        // Each kept batch holds its voter's first vote for at least one payment.
        "vote batches" => members * voted,
        "evidence" => state.accusable().len(),
        // During recovery (D-18): messages from the log, and those received since.
        "proposals" | "own block votes" => 2 * rounds,
        "proofs of prevotes" => rounds + 1,
        // Our own seal, plus one per validator and proposal.
        "seals" => 1 + members * 2 * rounds,
        _ => 1,
    }
}
