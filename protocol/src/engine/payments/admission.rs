//! Admits transactions to the pool (`SPEC.md` P-1 to P-5).
//!
//! # Adding a check
//!
//! - A rule of *validity*, which all nodes must share, belongs in `ledger::check_transfer`. Blocks are
//!   checked there too, so a new one needs a new rule set.
//! - A local *policy* belongs in `Payments::validate`, which all transactions pass on their way into
//!   the pool: those of users and peers, orphans, and dry runs. It cannot keep a payment out of the
//!   chain, since blocks bring their transactions past the pool.
//!
//! A policy must spare [`Origin::Restored`], or a restart would lose a payment that we voted for. It should
//! also spare payments with a certificate, since a proposer can close the epoch only with those in its pool.
//! Give it a variant of `Refusal` of its own, and a reason in the node's `query/error.rs`. Do not use `Invalid`,
//! which can penalize the peer that sent the transaction.

use super::Payments;
use super::pool::{Entry, Size, Stage, Worth};
use crate::bounds::{ANCESTORS_MAX, SPENDS_PER_OUTPOINT_MAX};
use crate::engine::Tuning;
use crate::engine::api::{Admitted, Effect, Event, Offence, Refusal, RejectReason, ReplyTag, Source, Status, Verdict};
use crate::engine::comparing::Unhashed;
use crate::engine::context::StepContext;
use crate::finality::Phase;
use crate::hash::Txid;
use crate::keys::Verified;
use crate::ledger::{TransactionError, Transfer, check_allowed, check_transfer, policy};
use crate::transaction::{OutPoint, Transaction};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Time for which a transaction with an unknown input is kept, in milliseconds (P-2). Requests for its parent end
/// long before.
const ORPHAN_MS_MAX: u64 = 30_000;

/// The origin of a transaction that is offered to the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine) enum Origin {
    /// From a local user. An unknown input is an error.
    User,
    /// From a peer. The transaction waits for unknown inputs.
    Peer,
    /// From the last run. The pool's limits do not apply again, since the votes that justified the
    /// admission are replayed later (D-12).
    Restored,
}

type Admission = Result<Admitted, Refusal>;

/// The changes that admitting a transaction would make to the pool.
struct AdmissionPlan {
    admitted: Admitted,
    rate_milli: u64,
    parents: BTreeSet<Txid>,
    depth: usize,
    /// Cheaper payments that must make room.
    evict: Vec<Txid>,
}

impl Payments {
    /// Admits transactions from a local user or from gossip, and answers the sender.
    pub(crate) fn on_transactions(
        &mut self,
        source: Source,
        bodies: Vec<Verified<Transaction>>,
        cx: &mut StepContext<'_>,
    ) {
        let origin = if matches!(source, Source::Gossip(..)) { Origin::Peer } else { Origin::User };
        if let Source::Gossip(_, tag) = source
            && !bodies.iter().all(|transaction| cx.chain.state.rules.can_decode(transaction))
        {
            // Gossip forwards whole messages, and older programs would penalize us for one that they cannot decode.
            // Its sender may only be a block ahead (U-6).
            return cx.effect(Effect::Verdict(tag, Verdict::Ignore));
        }
        let count = bodies.len();
        let mut admitted_any = false;
        let mut invalid = 0;
        for transaction in bodies {
            let txid = transaction.txid();
            let result = self.admit(transaction, origin, cx);
            admitted_any |= result.is_ok();
            invalid += usize::from(matches!(&result, Err(Refusal::Invalid(error)) if !depends_on_height(error)));
            if let Source::Local(tag) = source {
                self.on_submitted(&txid, result.is_ok());
                cx.effect(Effect::Admission(tag, result));
            }
        }
        let Source::Gossip(peer, tag) = source else { return };
        // Honest nodes forward transactions that they cannot validate along with valid ones, so only
        // a wholly invalid message counts against its sender (N-17).
        if invalid > 0 && invalid == count {
            cx.effect(Effect::Penalty(peer, Offence::InvalidTransaction));
            return cx.effect(Effect::Verdict(tag, Verdict::Reject));
        }
        cx.effect(Effect::Verdict(tag, if admitted_any && invalid == 0 { Verdict::Accept } else { Verdict::Ignore }));
    }

    /// Answers whether a local user's transaction would be admitted.
    pub(crate) fn on_test(&self, tag: ReplyTag, transaction: &Verified<Transaction>, cx: &mut StepContext<'_>) {
        let validated = self.validate(transaction, Origin::User, cx).map(|plan| plan.admitted);
        cx.effect(Effect::Admission(tag, validated));
    }

    /// Admits a transaction, then the orphans that waited for it.
    pub fn admit(&mut self, body: Verified<Transaction>, origin: Origin, cx: &mut StepContext<'_>) -> Admission {
        self.admit_one(body, origin, cx).inspect(|admitted| self.admit_orphans(admitted.txid, cx))
    }

    fn admit_one(&mut self, transaction: Verified<Transaction>, origin: Origin, cx: &mut StepContext<'_>) -> Admission {
        let refusal = match self.validate(&transaction, origin, cx) {
            Ok(plan) => return Ok(self.enter(&Arc::new(transaction.into_inner()), plan, cx)),
            Err(refusal) => refusal,
        };
        match refusal {
            // A refused spend may still have votes, which are evidence if their voters also signed another.
            Refusal::TooManyConflicts(_) => self.watch_refused(&transaction, cx),
            Refusal::SpentByFinal { by, .. } => {
                self.watch_refused(&transaction, cx);
                cx.status(transaction.txid(), Status::Rejected(RejectReason::Conflict(by)));
            }
            // Gossip can deliver a child before its parent. A user gets an error instead, and can send again.
            Refusal::MissingInput(input) if origin == Origin::Peer => {
                self.pool.add_orphan(transaction, input.txid, cx.now.plus_ms(ORPHAN_MS_MAX));
                cx.peers.want_parent(input.txid, cx.now);
            }
            _ => {}
        }
        Err(refusal)
    }

    fn enter(&mut self, transaction: &Arc<Transaction>, plan: AdmissionPlan, cx: &mut StepContext<'_>) -> Admitted {
        let AdmissionPlan { admitted, rate_milli, parents, depth, evict } = plan;
        let txid = admitted.txid;
        evict.iter().for_each(|victim| self.drop_family(victim, &RejectReason::Evicted, cx));
        // A block could still displace a parent that is not final, and with it a final child (F-8).
        let is_ready = self.pool.are_final(&parents);
        self.pool.insert(Entry {
            transaction: Arc::clone(transaction),
            fee: admitted.fee,
            rate_milli,
            number: 0,
            admitted_at: cx.now,
            stage: if is_ready { Stage::Open } else { Stage::Waiting },
            parents,
            children: BTreeSet::new(),
            depth,
            snowball: None,
            is_polled: false,
            recorded: false,
            is_underpaid: false,
            is_local: Unhashed(false),
        });
        if is_ready {
            self.pool.schedule(txid, cx.now);
        }
        cx.peers.no_longer_wanted(&txid);
        let event = Event::Admitted { transaction: Arc::clone(transaction), admitted: admitted.clone(), at: cx.now };
        cx.effect(Effect::Event(event));
        for other in self.pool.conflicts(transaction) {
            if self.pool.get(&other).is_some_and(|other| other.stage < Stage::Prepared) {
                cx.status(other, Status::Contested(txid));
            }
            cx.status(txid, Status::Contested(other));
            self.watch_conflict(transaction, &other, cx);
        }
        self.apply_early_votes(&txid, cx);
        admitted
    }

    /// Applies the rules of the ledger (P-1), and the limits on conflicts (P-3) and chains (P-4).
    fn validate(
        &self,
        transaction: &Transaction,
        origin: Origin,
        cx: &mut StepContext<'_>,
    ) -> Result<AdmissionPlan, Refusal> {
        if self.pool.contains(&transaction.txid()) {
            return Err(Refusal::Known);
        }
        let Transfer { txid, fee, bytes, .. } = self.check(transaction, cx)?;
        let body = &transaction.body;
        let is_limited = origin != Origin::Restored;
        let is_final = |txid: &&Txid| self.pool.get(txid).is_some_and(|entry| entry.stage == Stage::Final);
        for input in body.outpoints() {
            let spenders = self.pool.spenders(input);
            if let Some(by) = spenders.iter().find(is_final) {
                return Err(Refusal::SpentByFinal { outpoint: *input, by: *by });
            }
            // At most one spender of a coin gets a certificate, and that one is always admitted.
            if is_limited && spenders.len() >= SPENDS_PER_OUTPOINT_MAX && !self.has_certificate(&txid) {
                return Err(Refusal::TooManyConflicts(*input));
            }
        }
        let parents: BTreeSet<_> = body.parents().filter(|id| self.pool.contains(id)).collect();
        let unfinished = parents.iter().filter(|parent| !is_final(parent)).filter_map(|parent| self.pool.get(parent));
        let depth = unfinished.map(|parent| parent.depth).max().unwrap_or_default() + 1;
        // Each link of a chain waits for the finality of the one before, and all of them go if the first loses.
        if is_limited && depth > ANCESTORS_MAX {
            return Err(Refusal::ChainTooLong { max: ANCESTORS_MAX });
        }
        let rate_milli = cx.chain.state.rules.limits().fee_rate_milli(fee, bytes, body.new_outputs());
        // A payment whose parent is not final may never pay its fee, so it ranks below all others. Otherwise
        // high-fee children of a losing double spend could fill the pool for free.
        let worth = (self.pool.are_final(&parents), rate_milli);
        let evict = if is_limited { self.evictions_for(transaction, worth, &parents, cx.tuning)? } else { Vec::new() };
        let conflict = self.pool.conflicts(transaction).first().copied();
        Ok(AdmissionPlan { admitted: Admitted { txid, fee, bytes, conflict }, rate_milli, parents, depth, evict })
    }

    /// Checks a transaction against the UTXO set and the outputs of the pool.
    fn check(&self, transaction: &Transaction, cx: &mut StepContext<'_>) -> Result<Transfer, Refusal> {
        // This comes before the inputs, since a transaction that lacks one is kept as an orphan or for evidence (U-6).
        check_allowed(transaction, cx.chain.state.rules)?;
        let mut inputs = Vec::new();
        // `check_transfer` refuses longer lists, so the rest need not be read.
        for input in transaction.body.outpoints().take(cx.chain.state.rules.limits().inputs_max) {
            let utxo = self.pool.output(input).or_else(|| cx.unspent(input));
            inputs.push((*input, utxo.ok_or_else(|| missing(&transaction.txid(), *input, cx))?));
        }
        // The inputs are asked for in their order, so the search never has to go back.
        let mut inputs = inputs.into_iter();
        let find = |outpoint: &OutPoint| Ok(inputs.find(|(input, _)| input == outpoint).map(|(_, utxo)| utxo));
        let checked = check_transfer(transaction, &cx.chain.state, &cx.chain.params, find);
        Ok(cx.read(checked).ok_or(Refusal::Known)??) // `find` cannot fail
    }

    /// Returns the payments of lower worth to evict for a new one, sparing its parents (P-5). A
    /// payment with a finality certificate is worth more than any other.
    fn evictions_for(
        &self,
        transaction: &Transaction,
        worth: Worth,
        parents: &BTreeSet<Txid>,
        tuning: &Tuning,
    ) -> Result<Vec<Txid>, Refusal> {
        let is_final = self.is_certified(&transaction.txid(), Phase::Commit);
        let Size { unfinished, all, bytes } = self.pool.size();
        // The limit on payments that are not final does not concern a final one.
        let unfinished = if is_final { 0 } else { unfinished + 1 };
        let mut size = Size { unfinished, all: all + 1, bytes: bytes + transaction.encoded_len() };
        let mut victims = Vec::new();
        let mut cheapest = self.pool.cheapest_first().filter(|(_, victim)| !parents.contains(victim));
        while !size.fits(tuning) {
            let (least, victim) = cheapest.next().ok_or(Refusal::PoolFull { needed_milli: u64::MAX })?;
            // At equal worth the older payment stays, so churning the pool takes rising fees.
            if worth <= least && !is_final {
                return Err(Refusal::PoolFull { needed_milli: least.1 });
            }
            size = self.pool.get(&victim).map_or(size, |entry| size.without(entry));
            victims.push(victim);
        }
        Ok(victims)
    }

    /// Validates the orphans of `parent` again, and their orphans in turn (P-2).
    pub(super) fn admit_orphans(&mut self, parent: Txid, cx: &mut StepContext<'_>) {
        if self.pool.orphans() == 0 {
            return;
        }
        let mut parents = Vec::from([parent]);
        while let Some(parent) = parents.pop() {
            for child in self.pool.take_orphans_of(parent) {
                if let Ok(admitted) = self.admit_one(child, Origin::Peer, cx) {
                    self.has_new_data = true;
                    parents.push(admitted.txid);
                }
            }
        }
    }

    pub(crate) fn expire_orphans(&mut self, cx: &mut StepContext<'_>) {
        while let Some((txid, _)) = self.pool.oldest_orphan().filter(|(_, at)| *at <= cx.now) {
            self.pool.take_orphan(&txid);
            cx.status(txid, Status::Rejected(RejectReason::Expired));
        }
    }
}

/// Returns the reason for an input's absence.
fn missing(txid: &Txid, input: OutPoint, cx: &mut StepContext<'_>) -> Refusal {
    // Pruning makes the ledger forget a payment that is still a recent spender. It must not conflict with itself.
    let height = cx.chain.recent_height(txid).or_else(|| cx.committed_at(txid));
    match (height, cx.chain.recent_spender(&input).filter(|by| by != txid)) {
        (Some(height), _) => Refusal::Committed(height),
        (None, Some(by)) => Refusal::SpentByFinal { outpoint: input, by },
        // An id coin has no parent to wait for.
        (None, None) if input.is_id() => cx.used_by(&input, txid).map_or(Refusal::IdUsed(input), Refusal::Committed),
        (None, None) => Refusal::MissingInput(input),
    }
}

/// Returns whether a node at another height could accept the transaction (L-9, L-11, L-12, U-6).
fn depends_on_height(error: &TransactionError) -> bool {
    use TransactionError::{FeeTooLow, Unbonding, UnbondingUncommitted, Unburned};
    match *error {
        Unbonding { .. } | UnbondingUncommitted { .. } | Unburned { .. } => true,
        FeeTooLow { found, bytes, new_outputs, .. } => policy::could_suffice(found, bytes, new_outputs),
        _ => error.may_be_valid_later(),
    }
}
