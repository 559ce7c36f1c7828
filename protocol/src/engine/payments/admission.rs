//! Taking transactions into the pool (`SPEC.md` P-1…P-6).

use super::Payments;
use super::pool::{Entry, PollState, Stage};
use crate::bounds::{ANCESTORS_MAX, FEE_RATE_MIN, INPUTS_MAX, SPENDS_PER_OUTPOINT_MAX};
use crate::engine::api::{Admitted, Effect, Event, Offence, Refusal, RejectReason, ReplyTag, Source, Status, Verdict};
use crate::engine::context::StepContext;
use crate::hash::Txid;
use crate::keys::Verified;
use crate::ledger::{TransactionError, Transfer, check_transfer, fee_at, fee_rate_milli};
use crate::transaction::{OutPoint, Transaction, TransactionBody, Utxo};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

/// The route by which a transaction reaches the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine) enum Way {
    /// From an own user, who is told at once if an input is unknown.
    User,
    /// From a peer: it waits for an input that is unknown.
    Peer,
    /// From the journal: it was in the pool, so the limits of the pool do not apply again. Votes
    /// that explain why it was let in come later (D-12).
    Journal,
}

/// A transaction that may enter the pool, and what that takes.
struct Admissible {
    transfer: Transfer,
    parents: BTreeSet<Txid>,
    depth: usize,
    conflict: Option<Txid>,
    /// Cheaper transactions that must go to make room.
    evict: Vec<Txid>,
}

impl Admissible {
    fn admitted(&self) -> Admitted {
        Admitted {
            txid: self.transfer.txid,
            fee: self.transfer.fee,
            bytes: self.transfer.bytes,
            conflict: self.conflict,
        }
    }
}

impl Payments {
    /// Takes transactions from an own user or from gossip, and answers.
    pub fn on_transactions(
        &mut self,
        source: Source,
        transactions: Vec<Verified<Transaction>>,
        cx: &mut StepContext<'_>,
    ) {
        let (count, mut admitted_any, mut invalid) = (transactions.len(), false, 0);
        for transaction in transactions {
            let way = if matches!(source, Source::Gossip(..)) { Way::Peer } else { Way::User };
            let result = self.admit(transaction, way, cx);
            admitted_any |= result.is_ok();
            invalid += usize::from(matches!(&result, Err(Refusal::Invalid(error)) if !depends_on_height(error)));
            if let Source::Local(tag) = source {
                if let Ok(admitted) = &result
                    && let Some(entry) = self.pool.get(&admitted.txid)
                {
                    self.outbox.push(Arc::clone(&entry.transaction));
                }
                cx.effect(Effect::Admission(tag, result));
            }
        }
        if let Source::Gossip(peer, tag) = source {
            // An honest node passes on what it cannot judge, since it lacks an input, if something
            // else in the message is new and valid (N-17).
            let verdict = if invalid > 0 && invalid == count {
                cx.effect(Effect::Penalty(peer, Offence::InvalidTransaction));
                Verdict::Reject
            } else if admitted_any && invalid == 0 {
                Verdict::Accept
            } else {
                Verdict::Ignore
            };
            cx.effect(Effect::Verdict(tag, verdict));
        }
    }

    /// Answers whether a transaction of an own user would be admitted.
    pub fn on_test(&self, tag: ReplyTag, transaction: &Verified<Transaction>, cx: &mut StepContext<'_>) {
        let judged = self.judge(transaction, Way::User, cx).map(|admissible| admissible.admitted());
        cx.effect(Effect::Admission(tag, judged));
    }

    /// Takes a transaction into the pool, or among the orphans if it comes from a peer and an input
    /// is unknown; then the orphans that waited for it.
    pub fn admit(
        &mut self,
        transaction: Verified<Transaction>,
        way: Way,
        cx: &mut StepContext<'_>,
    ) -> Result<Admitted, Refusal> {
        let admitted = self.admit_one(transaction, way, cx)?;
        self.admit_orphans(&admitted.txid, cx);
        Ok(admitted)
    }

    fn admit_one(
        &mut self,
        transaction: Verified<Transaction>,
        way: Way,
        cx: &mut StepContext<'_>,
    ) -> Result<Admitted, Refusal> {
        let admissible = match self.judge(&transaction, way, cx) {
            Ok(admissible) => admissible,
            Err(refusal) => {
                self.note_refusal(transaction, &refusal, way, cx);
                return Err(refusal);
            }
        };
        let admitted = admissible.admitted();
        self.enter(transaction, admissible, cx);
        self.count_early_votes(&admitted.txid, cx);
        Ok(admitted)
    }

    fn enter(&mut self, transaction: Verified<Transaction>, admissible: Admissible, cx: &mut StepContext<'_>) {
        for victim in &admissible.evict {
            self.drop_family(victim, &RejectReason::Evicted, cx);
        }
        let admitted = admissible.admitted();
        let txid = admitted.txid;
        let transaction = Arc::new(transaction.into_inner());
        let ready = admissible.parents.iter().all(|parent| self.is_final(parent));
        let entry = Entry {
            transaction: Arc::clone(&transaction),
            fee: admitted.fee,
            bytes: admitted.bytes,
            sequence: 0,
            admitted_at: cx.now,
            stage: if ready { Stage::Open } else { Stage::Waiting },
            parents: admissible.parents,
            children: BTreeSet::new(),
            depth: admissible.depth,
            poll: PollState::default(),
            recorded: false,
        };
        self.pool.insert(txid, entry);
        cx.peers.no_longer_wanted(&txid);
        cx.effect(Effect::Event(Event::Admitted { transaction, admitted, at: cx.now }));
        self.announce_conflicts(&txid, cx);
        if self.voting.tally(&txid).is_some() {
            self.look_after(txid, cx);
        }
        if ready {
            self.polls.schedule(txid, cx.now);
        }
    }

    /// Reports a conflict: it changes the status of both sides, unless one has a certificate.
    fn announce_conflicts(&mut self, txid: &Txid, cx: &mut StepContext<'_>) {
        let Some(entry) = self.pool.get(txid) else { return };
        for other in self.pool.conflicts(txid, &entry.transaction) {
            if self.pool.get(&other).is_some_and(|other| other.stage < Stage::Prepared) {
                cx.status(other, Status::Contested(*txid));
            }
            cx.status(*txid, Status::Contested(other));
            self.watch_conflict(txid, &other, cx);
        }
    }

    /// Returns whether a parent is final or in a block (F-8).
    pub(super) fn is_final(&self, txid: &Txid) -> bool {
        self.pool.get(txid).is_none_or(|entry| entry.stage == Stage::Final)
    }

    /// Returns whether a transaction may enter the pool; changes nothing.
    fn judge(&self, transaction: &Transaction, way: Way, cx: &mut StepContext<'_>) -> Result<Admissible, Refusal> {
        let txid = transaction.txid();
        if self.pool.contains(&txid) {
            return Err(Refusal::Known);
        }
        let inputs = self.resolve_inputs(&txid, transaction, cx)?;
        let find = |outpoint: &OutPoint| Ok(inputs.get(outpoint).copied());
        let checked = check_transfer(transaction, &cx.chain.state, &cx.chain.params, find);
        // Nothing is left to read, so there always is a result.
        let Some(checked) = cx.read(checked) else { return Err(Refusal::Known) };
        self.judge_place(transaction, checked?, way, cx)
    }

    /// Finds the outputs that a transaction spends, in the UTXO set or made by the pool.
    fn resolve_inputs(
        &self,
        txid: &Txid,
        transaction: &Transaction,
        cx: &mut StepContext<'_>,
    ) -> Result<BTreeMap<OutPoint, Utxo>, Refusal> {
        let mut found = BTreeMap::new();
        // The form check refuses long lists; here they are only not followed to the end.
        for input in transaction.body.outpoints().take(INPUTS_MAX) {
            let utxo = self.pool.output(input).or_else(|| cx.utxo(input));
            found.insert(*input, utxo.ok_or_else(|| missing(txid, *input, cx))?);
        }
        Ok(found)
    }

    /// Applies the rules of the pool: conflicts (P-3), chains (P-4), room (P-5).
    fn judge_place(
        &self,
        transaction: &Transaction,
        transfer: Transfer,
        way: Way,
        cx: &StepContext<'_>,
    ) -> Result<Admissible, Refusal> {
        let is_limited = way != Way::Journal;
        for input in transaction.body.outpoints() {
            let spenders = self.pool.spenders(input);
            let final_one = spenders.iter().find(|other| self.pool.get(other).is_some_and(|e| e.stage == Stage::Final));
            if let Some(by) = final_one {
                return Err(Refusal::SpentByFinal { outpoint: *input, by: *by });
            }
            // At most one spend of an outpoint ever gets a certificate: that one is always kept.
            if is_limited && spenders.len() >= SPENDS_PER_OUTPOINT_MAX && !self.has_certificate(&transfer.txid) {
                return Err(Refusal::TooManyConflicts(*input));
            }
        }
        let parents: BTreeSet<Txid> =
            transaction.body.outpoints().map(|input| input.txid).filter(|txid| self.pool.contains(txid)).collect();
        let unfinished = |txid: &Txid| self.pool.get(txid).filter(|e| e.stage != Stage::Final).map_or(0, |e| e.depth);
        let depth = parents.iter().map(unfinished).max().unwrap_or_default() + 1;
        if is_limited && depth > ANCESTORS_MAX {
            return Err(Refusal::ChainTooLong { max: ANCESTORS_MAX });
        }
        let conflict = self.pool.conflicts(&transfer.txid, transaction).first().copied();
        let evict = if is_limited { self.room_for(&transaction.body, &transfer, &parents, cx)? } else { Vec::new() };
        Ok(Admissible { transfer, parents, depth, conflict, evict })
    }

    /// Returns the transactions to evict before a new one fits the pool (P-5): those of the least
    /// worth, if the new one is worth more and spends none of their outputs.
    fn room_for(
        &self,
        body: &TransactionBody,
        transfer: &Transfer,
        parents: &BTreeSet<Txid>,
        cx: &StepContext<'_>,
    ) -> Result<Vec<Txid>, Refusal> {
        let is_ready = parents.iter().all(|parent| self.is_final(parent));
        let worth = (is_ready, fee_rate_milli(transfer.fee, transfer.bytes, body.new_outputs()));
        let (mut count, mut bytes) = (self.pool.len() + 1, self.pool.bytes() + transfer.bytes);
        let mut victims = Vec::new();
        let mut cheapest = self.pool.cheapest_first().filter(|(_, victim)| !parents.contains(victim));
        while count > cx.tuning.pool_transactions_max || bytes > cx.tuning.pool_bytes_max {
            let (least, victim) = cheapest.next().unwrap_or(((true, u64::MAX), transfer.txid));
            if worth <= least {
                return Err(Refusal::PoolFull { needed_milli: least.1 });
            }
            count -= 1;
            bytes -= self.pool.get(&victim).map_or(0, |entry| entry.bytes);
            victims.push(victim);
        }
        Ok(victims)
    }

    /// Keeps a refused transaction whose input may come, and reports one that has lost.
    fn note_refusal(
        &mut self,
        transaction: Verified<Transaction>,
        refusal: &Refusal,
        way: Way,
        cx: &mut StepContext<'_>,
    ) {
        if matches!(refusal, Refusal::SpentByFinal { .. } | Refusal::TooManyConflicts(_)) {
            self.watch_refused(&transaction, cx);
        }
        match refusal {
            Refusal::SpentByFinal { by, .. } => {
                cx.status(transaction.txid(), Status::Rejected(RejectReason::Conflict(*by)));
            }
            Refusal::MissingInput(outpoint) if way == Way::Peer => {
                self.orphans.insert(transaction.txid(), outpoint.txid, transaction, cx.now);
                cx.peers.want_parent(outpoint.txid, cx.now);
            }
            _ => {}
        }
    }

    /// Judges the orphans again that waited for `parent`, and those that waited for them.
    pub(super) fn admit_orphans(&mut self, parent: &Txid, cx: &mut StepContext<'_>) {
        let mut parents = Vec::from([*parent]);
        while let Some(parent) = parents.pop() {
            for child in self.orphans.take_children(&parent) {
                // A refusal is final for an orphan whose parent is here, unless another one is
                // missing.
                if let Ok(admitted) = self.admit_one(child, Way::Peer, cx) {
                    self.has_news = true;
                    parents.push(admitted.txid);
                }
            }
        }
    }

    /// Gives up orphans that have waited for too long (P-2).
    pub fn expire_orphans(&mut self, cx: &mut StepContext<'_>) {
        while let Some(txid) = self.orphans.take_expired(cx.now) {
            cx.status(txid, Status::Rejected(RejectReason::Expired));
        }
    }
}

/// Returns why an input is not there.
fn missing(txid: &Txid, input: OutPoint, cx: &mut StepContext<'_>) -> Refusal {
    match (cx.committed_at(txid), cx.chain.recent_spender(&input)) {
        (Some(height), _) => Refusal::Committed(height),
        (None, Some(by)) => Refusal::SpentByFinal { outpoint: input, by },
        (None, None) => Refusal::MissingInput(input),
    }
}

/// Returns whether the error depends on the node's height (L-9, L-11, L-12), in which case the
/// sender is not at fault.
fn depends_on_height(error: &TransactionError) -> bool {
    match error {
        TransactionError::Unbonding { .. }
        | TransactionError::UnbondingUncommitted { .. }
        | TransactionError::Unburned { .. } => true,
        TransactionError::FeeTooLow { found, bytes, new_outputs, .. } => {
            *found >= fee_at(FEE_RATE_MIN, *bytes, *new_outputs)
        }
        _ => false,
    }
}
