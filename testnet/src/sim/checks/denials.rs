//! The oracle for denials (`SPEC.md` P-10): no payment is both final and failed, and a node that has closed the
//! gap of its start knows the payments that were final by then.

use super::{Checked, Checks};
use crate::sim::node::Node;
use crate::sim::report::Invariant;
use std::collections::BTreeMap;
use timecoin_protocol::engine::{Ledger as _, Path, RejectReason, Status, Time};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::hash::Txid;

/// Age from which a final payment must be known, if a block has closed the gap or an answer may be untrue, in
/// milliseconds. A proposer or a voter may then have missed the payment too.
const BOUND_MS: u64 = 10_000;

/// The claims that later ones must not contradict.
#[derive(Debug, Default)]
pub(super) struct Denials {
    /// Payments that can never be final, each with a node that said so.
    failed: BTreeMap<Txid, usize>,
    /// The time at which each payment first had a finality certificate.
    certified_at: BTreeMap<Txid, Time>,
    /// The start of each node that has a gap.
    gaps: BTreeMap<usize, Time>,
}

impl Checks {
    /// Checks a status against the earlier ones of all nodes.
    pub(super) fn denies_nothing(&mut self, node: usize, txid: Txid, status: &Status, now: Time) -> Checked {
        match status {
            Status::Final(Path::Votes) => _ = self.denials.certified_at.entry(txid).or_insert(now),
            Status::Rejected(RejectReason::Conflict(_)) => _ = self.denials.failed.insert(txid, node),
            _ => {}
        }
        match self.denials.failed.get(&txid) {
            Some(denier) if matches!(status, Status::Final(_) | Status::Committed(_)) => {
                Err(format!("node {node} has {txid} final, which node {denier} called failed for good"))
            }
            _ => Ok(()),
        }
    }

    pub fn opens_gap(&mut self, index: usize, now: Time) {
        self.denials.gaps.insert(index, now);
    }

    /// Checks a node whose last turn may have closed its gap. `is_exact` is whether only true answers can have done so.
    pub fn closes_gap(&mut self, index: usize, node: &Node, is_exact: bool) -> Checked {
        let Some(engine) = node.engine().filter(|engine| !engine.has_gap()) else { return Ok(()) };
        let Some(started) = self.denials.gaps.remove(&index) else { return Ok(()) };
        self.sets.figures.gaps += 1;
        let blocks = self.blocks.range(..=engine.chain_state().height);
        for (txid, at) in self.denials.certified_at.iter().filter(|(_, at)| **at < started) {
            self.report.check(Invariant::FinalStays);
            // The ledger lacks pruned blocks, and the checks lack those that are not durable yet.
            let is_known = engine.has_quorum(txid, Phase::Commit)
                || blocks.clone().any(|(_, (_, txids))| txids.contains(txid))
                || engine.ledger().committed_at(txid).is_ok_and(|height| height.is_some());
            if !is_known {
                if is_exact || at.plus_ms(BOUND_MS) < started {
                    return Err(format!(
                        "node {index} has closed its gap without {txid}, which was final at its start"
                    ));
                }
                self.sets.figures.payments_missed += 1;
            }
        }
        Ok(())
    }
}
