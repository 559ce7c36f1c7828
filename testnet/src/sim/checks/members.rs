//! Checks that each node has the rules and validator sets that follow from the blocks, and that the
//! planned joins and withdrawals take effect (`SPEC.md` E-6).

use super::{Checked, Checks};
use crate::sim::report::{Fault, Invariant};
use crate::sim::workload::BondMove;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::Epoch;

/// A bond that is made or withdrawn.
#[derive(Debug)]
pub(super) struct Member {
    planned: BondMove,
    /// Epoch of the block that changed the bond.
    moved: Option<Epoch>,
}

impl Member {
    pub const fn new(planned: BondMove) -> Self {
        Self { planned, moved: None }
    }
}

impl Checks {
    /// Follows a block that a node holds.
    pub(super) fn follow(&mut self, block: &CommittedBlock) -> Checked {
        for member in &mut self.members {
            if block.block.transactions.iter().any(|transaction| transaction.txid() == member.planned.txid) {
                member.moved = Some(block.block.header.epoch);
            }
        }
        let rules = self.sets.now.rules;
        self.sets.follow(&block.block)?;
        if self.sets.now.rules != rules {
            self.report.fault(Fault::RulesChanged);
        }
        Ok(())
    }

    /// Checks the rules and validator sets after a node applied a block.
    pub(super) fn validators_after(&mut self, node: usize, block: &CommittedBlock, state: &ChainState) -> Checked {
        self.report.check(Invariant::Members);
        let set = &self.sets.of(block.block.header.epoch).set;
        let signers = block.commit.signatures.iter().filter_map(|entry| set.keys().nth(entry.validator.into()));
        let joined = |key: &&PublicKey| {
            self.members.iter().any(|member| member.planned.joins && member.planned.validator == **key)
        };
        self.report.joiners_precommits += signers.filter(joined).count() as u64;
        self.sets.validate(state).map_err(|what| format!("node {node} {what}"))
    }

    /// Checks that each planned join and withdrawal is two epochs old, so that a set shows it.
    pub(super) fn members_moved(&self) -> Checked {
        let is_pending = |member: &&Member| member.moved.is_none_or(|moved| self.sets.now.epoch.0 < moved.0 + 2);
        let Some(Member { planned, .. }) = self.members.iter().find(is_pending) else { return Ok(()) };
        Err(format!("no set shows that {} {}", planned.validator, if planned.joins { "joins" } else { "leaves" }))
    }
}
