//! Applies the payments that may be final to the last ledger.
//!
//! Every payment here has signatures of a quorum behind it or behind a descendant, so honest
//! validators have checked its rules and signers. Only the amounts are checked again.

use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::finality::{Phase, VoteBatch};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{OutPoint, Output, TransactionBody};
use timecoin_protocol::trust::TrustedSet;
use timecoin_protocol::validator::ValidatorIndex;

/// Payments that may be final, by the strength of their proof.
#[derive(Debug, Default)]
pub(super) struct Candidates {
    /// All known payments, with or without a proof.
    pub bodies: BTreeMap<Txid, TransactionBody>,
    /// Payments with a finality certificate, or a receipt.
    pub finals: BTreeSet<Txid>,
    /// Payments of the locked block, in order.
    pub locked: Vec<Txid>,
    /// Payments with a prepare certificate, which lost validators may have made final.
    pub prepared: BTreeSet<Txid>,
}

impl Candidates {
    /// Adds the payments that a quorum voted for in the epoch of `trusted` (F-3). The signatures of
    /// the batches must have been checked.
    pub fn count<'a>(&mut self, batches: impl Iterator<Item = &'a VoteBatch>, trusted: &TrustedSet) {
        let mut voters: BTreeMap<(Phase, Txid), BTreeSet<ValidatorIndex>> = BTreeMap::new();
        for batch in batches.filter(|batch| batch.epoch == trusted.epoch) {
            let Some(voter) = trusted.validators.index_of(&batch.voter) else { continue };
            batch.votes.iter().for_each(|vote| _ = voters.entry(*vote).or_default().insert(voter));
        }
        for ((phase, txid), voters) in voters {
            if trusted.validators.is_quorum(trusted.validators.weight_at(voters)) {
                match phase {
                    Phase::Prepare => self.prepared.insert(txid),
                    Phase::Commit => self.finals.insert(txid),
                };
            }
        }
    }

    fn parents(&self, txid: &Txid) -> impl Iterator<Item = Txid> {
        self.bodies.get(txid).into_iter().flat_map(TransactionBody::parents)
    }
}

/// The part of the last ledger that the candidates name, with carried payments on top.
#[derive(Debug, Default)]
pub(super) struct Settlement {
    /// The unspent outputs.
    pub outputs: BTreeMap<OutPoint, Output>,
    /// The payments that were applied.
    pub carried: BTreeSet<Txid>,
    /// Inputs of the applied payments less their outputs.
    pub fees: Amount,
    /// Final payments that lost to another carried payment, which takes a faulty third (C-4).
    pub defeated: BTreeSet<Txid>,
    spent: BTreeSet<OutPoint>,
    visited: BTreeSet<Txid>,
}

impl Settlement {
    /// Applies the candidates in order of precedence. Those in a block already find their inputs
    /// spent, and are skipped.
    pub fn of(outputs: BTreeMap<OutPoint, Output>, candidates: &Candidates) -> Self {
        let mut settlement = Self { outputs, ..Self::default() };
        // A payment is voted for only once its parents are final (F-8).
        let parents = candidates.prepared.iter().flat_map(|txid| candidates.parents(txid));
        let finals: BTreeSet<Txid> = candidates.finals.iter().copied().chain(parents).collect();
        // A block may overrule a prepare certificate, but never a final payment (B-11).
        for txid in finals.iter().chain(&candidates.locked).chain(&candidates.prepared) {
            settlement.apply_family(*txid, candidates);
        }
        let has_lost = |txid: &Txid| {
            let mut inputs = candidates.bodies.get(txid).into_iter().flat_map(TransactionBody::outpoints);
            !settlement.carried.contains(txid) && inputs.any(|input| settlement.spent.contains(input))
        };
        let defeated = finals.into_iter().filter(has_lost).collect();
        Self { defeated, ..settlement }
    }

    /// Applies a payment after its ancestors. Chains can be too long for recursion.
    fn apply_family(&mut self, txid: Txid, candidates: &Candidates) {
        let mut stack = vec![(txid, false)];
        while let Some((txid, are_parents_done)) = stack.pop() {
            let Some(body) = candidates.bodies.get(&txid) else { continue };
            if are_parents_done {
                self.apply(txid, body);
            } else if self.visited.insert(txid) {
                stack.push((txid, true));
                stack.extend(candidates.parents(&txid).map(|parent| (parent, false)));
            }
        }
    }

    fn apply(&mut self, txid: Txid, body: &TransactionBody) {
        let inputs: BTreeSet<OutPoint> = body.outpoints().copied().collect();
        let are_there = !inputs.is_empty()
            && inputs.len() == body.inputs.len()
            && body
                .inputs
                .iter()
                .all(|input| self.outputs.get(&input.outpoint).is_some_and(|it| it.amount == input.amount));
        if !are_there {
            return;
        }
        let Some(fee) = body.fee() else { return };
        inputs.iter().for_each(|input| _ = self.outputs.remove(input));
        self.spent.extend(inputs);
        self.outputs.extend((0..).zip(&body.outputs).map(|(index, output)| (OutPoint { txid, index }, *output)));
        self.fees = Amount(self.fees.0.saturating_add(fee.0));
        self.carried.insert(txid);
    }
}
