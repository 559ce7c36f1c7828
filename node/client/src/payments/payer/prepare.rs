//! Decides, under the journal's lock, whether an order is new, a retry, or paid.

use super::earlier::{doubt_text, is_guarded_list, refuse_equal, refuse_repeat};
use super::funding::{coins_of, is_anchor_busy, reserved};
use super::stake::naming_attempt;
use super::step::{Before, Prepared, Run, Step, unfinished};
use super::wallet::Wallet;
use crate::chain::sending::{is_cancellation, shares_coin};
use crate::keys::format_time;
use crate::payments::journal::{Entries, Open, Record, Stage};
use crate::payments::order::{Kind, closing_key};
use crate::rpc::Presence;
use crate::safeguard::{Safeguard, is_removed};
use crate::text::in_quotes;
use crate::{Error, Order, Paid};
use std::ops::ControlFlow::{self, Break, Continue};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// Pause between two tries of an order without an id after which the second may be a new occasion,
/// such as next month's rent, in milliseconds.
const RETRY_AGE_MS_MAX: u64 = 3_600_000;
/// Number of payments that were only sent whose receipts a later payment asks for.
const TIDIED_MAX: usize = 8;

/// Returns whether an order has to wait for a record on which another process is working.
fn must_follow(order: &Order, key: &str, record: &Record) -> bool {
    order.kind == Kind::Everything
        || order.id.is_some() && record.has_id_of(order)
        || is_guarded_list(order) && record.facts.topic == order.topic()
        || order.is_once() && (record.is_for(order, key) || record.facts.topic == order.topic())
}

impl Wallet {
    /// Resumes or begins the payment of an order. The journal is read before the coins, since a payment leaves it only
    /// after a node knows it.
    pub(super) async fn prepare(&self, run: &mut Run<'_>, mut open: Open<'_>) -> Result<Step, Error> {
        let order = run.order;
        let key = order.key();
        let mut look = run.look.take();
        let mut asked = self.clock.tick();
        if open.records.iter().any(|record| record.is_running() && must_follow(order, &key, record)) {
            return Ok(Step::Wait(Error::Busy));
        }
        // `resumed` holds a claim on its record, and must be dropped before `open` unlocks the journal. Otherwise the
        // next caller would think that this one is still working on the payment.
        let resumed = match self.resume(run, &key, &mut open).await? {
            Break(step) => return Ok(step),
            Continue(resumed) => resumed,
        };
        let reserved = reserved(&open);
        let regime = self.known_regime().await?;
        let recalled = if resumed.is_none() && look.is_none() { self.recall(run, &open, regime) } else { None };
        let is_new = resumed.as_ref().is_none_or(|record| run.has_guessed(record));
        if recalled.is_none() && is_new && run.is_plain() && !run.has_looked && !run.needs_audit(regime) {
            return Ok(Step::Look(Before { reserved, idle: coins_of(&open, Record::is_idle) }));
        }
        // A list has just read its coins. Reading them for each part would double its cost at a public endpoint.
        let is_unread = recalled.is_some() || run.offer.is_some() && resumed.is_none();
        let uses = if is_unread { Some(Vec::new()) } else { look.as_mut().map(|look| std::mem::take(&mut look.uses)) };
        let resumed = match Box::pin(self.read_ids(run, &open, resumed, uses)).await? {
            Break(step) => return Ok(step),
            Continue(resumed) => resumed,
        };
        let is_guess = recalled.is_some() && !run.ids.is_empty();
        self.tidy(&mut open, TIDIED_MAX).await?;
        if resumed.as_ref().is_none_or(|record| record.live().is_empty()) {
            refuse_doubt(order, &key, &open)?;
            refuse_equal(order, &open).await?;
        }
        refuse_repeat(order, &open, resumed.as_ref()).await?;
        if is_anchor_busy(&open, resumed.as_ref()) {
            return Ok(Step::Wait(Error::Busy));
        }
        // Fetch the coins before searching for earlier payments. If a copy of the wallet pays this order just after the
        // search, both saw the same coins. Coin selection is deterministic, so their payments conflict, and only one
        // succeeds.
        let known = recalled.or(run.offer.take().filter(|offer| resumed.is_none() && offer.suffices(run, &reserved)));
        let is_asked = known.is_none();
        let must_account = is_asked && run.regime.has_old_ids();
        let looked = look.filter(|_| is_new).and_then(|look| {
            asked = look.asked;
            look.still_free(run, &open, &reserved)
        });
        let offer = match known.or(looked) {
            Some(offer) => offer,
            None => Box::pin(self.offer(run, resumed.as_ref(), &reserved)).await?,
        };
        let purse = if is_asked { self.remember(&open, &offer, resumed.as_ref()) } else { Entries::new() };
        let (sightings, doubt) = match Box::pin(self.look_up(run)).await {
            // A busy node is often current again a moment later, and a customer is waiting.
            Err(behind @ Error::Behind { .. }) if order.kind == Kind::Once => return Ok(Step::Wait(behind)),
            found => found?,
        };
        run.warnings.extend(doubt.map(doubt_text));
        let outputs = match self.outputs_due(run, &open, resumed.as_ref(), &sightings).await? {
            Break(step) => return Ok(step),
            Continue(outputs) => outputs,
        };
        if self.chain.client().network_time_ms() > order.deadline_ms {
            let expired = "the payment request has expired";
            return Err(match resumed.filter(|record| !record.live().is_empty()) {
                Some(record) => unfinished(&record, expired),
                None => Error::input(format!("{expired}; ask for a new one")),
            });
        }
        if must_account {
            match Box::pin(self.account_for_spends(order, &open, resumed.as_ref(), &mut run.warnings)).await {
                Err(behind @ Error::Behind { .. }) => return Ok(Step::Wait(behind)),
                result => result?,
            }
            // The check has found that ids have coins by now.
            if self.reach(run.regime).has_coins() && !run.regime.has_coins() {
                return Ok(Step::Again);
            }
        }
        self.chain.refuse_slashed(&outputs).await.map_err(|error| naming_attempt(error, resumed.as_ref()))?;
        #[cfg(not(target_family = "wasm"))]
        Box::pin(self.chain.refuse_halt_by(&outputs)).await.map_err(|error| naming_attempt(error, resumed.as_ref()))?;
        let attempt = match Box::pin(self.fund(run, &open, resumed.as_ref(), outputs, offer)).await {
            Ok(Break(step)) => return Ok(step),
            Ok(Continue(attempt)) => attempt,
            Err(error) => {
                // The record of a guess would turn "not enough money" into "may still become final".
                if let Some(mut record) = resumed.filter(|record| run.has_guessed(record)) {
                    open.stage(&mut record, None, purse).await?.commit().await?;
                    if self.chain.spender_in_history(record.live()).await.is_some() {
                        self.journal.remove(record).await?;
                    }
                }
                return Err(error);
            }
        };
        let mut record = match resumed {
            // The earlier draft is about to be reused, but another payment may have spent its coins. No node can reject
            // it here, since a draft is not sent. So look for such a payment among the payers' latest transactions.
            Some(record)
                if run.is_draft
                    && attempt.is_none()
                    && self.chain.spender_in_history(record.live()).await.is_some() =>
            {
                return self.journal.defeat(record).await.map(|()| Step::Again);
            }
            Some(record) => record,
            None => Record::begin(),
        };
        // A list takes whichever of its attempts wins. Any other caller would get what it has not asked for.
        let is_other =
            record.latest().is_some_and(|last| is_cancellation(&last.body) || run.is_draft && order.kind == Kind::Part);
        if attempt.is_none() && is_other && !record.latest().is_some_and(|last| order.fits(&last.body)) {
            return Err(unfinished(&record, "has the same id"));
        }
        // The attempts of a list that was corrected twice may differ in their rows and in their money.
        let is_beside = |new: &Transaction| record.live().iter().any(|old| !shares_coin(&old.body, &new.body));
        let is_of_list = cfg!(not(target_family = "wasm")) && order.id.is_some() && order.part.is_some();
        if is_of_list && attempt.as_ref().is_some_and(is_beside) {
            return Err(unfinished(&record, "is one of the tries for rows that the list had before"));
        }
        let is_repeated = attempt.as_ref().is_none_or(|attempt| record.has(attempt.txid()));
        if attempt.is_none() && !run.has_guessed(&record) && (order.fee_rate.is_some() || order.max_fee.is_some()) {
            let fee = format_time(record.latest().and_then(|sent| sent.body.fee()).unwrap_or_default());
            run.warnings.push(format!(
                "an earlier try is under way and keeps its fee of {fee} TIME; this try's fee rate and fee limit do not apply"
            ));
        }
        record.assign(order);
        record.facts.tried_ms = self.chain.now_ms();
        record.facts.stage = if run.is_draft { Stage::Reserved } else { Stage::Signed };
        if is_guess {
            run.guessed = attempt.as_ref().map(Transaction::txid);
        }
        let change = open.stage(&mut record, attempt, purse).await?;
        if is_asked {
            // `again` accepts a doubt only for its own order.
            self.clock.note_answer(asked, must_account && !order.again);
        }
        // The new transaction may spend coins of an earlier payment that was left unfinished, which can then never
        // succeed. `has_others` says that such payments exist, so that their records are checked once this one is
        // final.
        let has_others = open.records.iter().any(Record::is_idle);
        Ok(Step::Send(change, Prepared { record, is_guess, is_repeated, has_others }))
    }

    /// Takes the record that the order repeats out of the journal, unless it is paid.
    async fn resume(
        &self,
        run: &Run<'_>,
        key: &str,
        open: &mut Open<'_>,
    ) -> Result<ControlFlow<Step, Option<Record>>, Error> {
        let order = run.order;
        let record = open.take(|record| record.is_idle() && record.is_resumed_by(order, key));
        if let Some(id) = order.id.as_ref().filter(|_| order.part.is_none()) {
            if let Some(done) = open.payment_of_id(id).await? {
                order.judge(&done.paid)?;
                if done.is_foreign && order.kind != Kind::Closing {
                    let txid = done.paid.txid;
                    return Err(Error::input(format!(
                        "the id {} was paid by {txid} on the wallet's earlier network",
                        in_quotes(id)
                    )));
                }
                return self.used_by(order, record, done.paid).await;
            }
            // A cancellation fits any payment, and binds the id to none.
            let differs = |record: &Record| {
                ![key, record.facts.key.as_str()].contains(&closing_key().as_str()) && record.facts.key != key
            };
            if record.as_ref().is_some_and(|record| record.facts.is_part || differs(record)) {
                return Err(Error::IdInUse(id.clone()));
            }
        }
        let Some(mut record) = record else { return Ok(Continue(None)) };
        let is_old = self.chain.now_ms().abs_diff(record.facts.tried_ms) > RETRY_AGE_MS_MAX;
        if is_old && order.id.is_none() && !is_removed(Safeguard::StaleAttempts) {
            record.mark_stale();
        }
        record.assign(order);
        let was_sent = record.facts.reported && order.id.is_none();
        if was_sent
            && is_removed(Safeguard::SentIsNotPaid)
            && let Some(sent) = record.latest()
        {
            return Err(Error::AlreadyPaid(sent.txid()));
        }
        let paid = match record.paid() {
            // The state of its id coin, which is read next, tells the same.
            None if run.has_guessed(&record) => None,
            None => self.chain.winner(record.live()).await,
            proved => proved,
        };
        let Some(paid) = paid else { return Ok(Continue(Some(record))) };
        if was_sent {
            // The wallet has already reported the earlier payment as sent, so this identical order is not a retry. Mark
            // the record, so that `conclude` does not return that payment as this order's result.
            record.mark_stale();
        }
        Ok(Break(Step::Proved(record, paid)))
    }

    /// Closes up to `count` records that were reported as sent and have become final.
    pub(super) async fn tidy(&self, open: &mut Open<'_>, count: usize) -> Result<(), Error> {
        let mut sent: Vec<&Record> =
            open.records.iter().filter(|record| record.is_idle() && record.facts.reported).collect();
        // Only `count` records are checked. Start at a random one, so that those that never finalize starve no others.
        let start = usize::try_from(self.chain.host().random() % sent.len().max(1) as u64).unwrap_or_default();
        sent.rotate_left(start);
        let txids: Vec<Txid> =
            sent.iter().take(count).flat_map(|record| record.live()).map(Transaction::txid).collect();
        for (body, proven) in self.chain.prove_all(&txids, Presence::Possible).await?.into_iter().flatten() {
            if let Some(record) = open.take(|record| record.is_idle() && record.has(proven.txid)) {
                self.journal.finish(record, &Paid::earlier(body, proven)).await?;
            }
        }
        Ok(())
    }
}

/// Refuses a new order that may be meant as the retry of a record which it cannot resume.
fn refuse_doubt(order: &Order, key: &str, open: &Open<'_>) -> Result<(), Error> {
    for record in open.records.iter().filter(|record| !record.is_running() && !record.live().is_empty()) {
        let has_same_id = order.id.is_some() && record.has_id_of(order);
        // Equal orders with different ids are separate payments, unless they pay a request, which is paid only once.
        let is_told_apart = order.id.is_some() && record.facts.id.is_some() && order.kind != Kind::Once;
        if !has_same_id
            && (order.again || is_told_apart || order.kind == Kind::Closing || !record.may_be_repeated_by(order, key))
        {
            continue;
        }
        return Err(match (record.paid(), &record.facts.id) {
            (Some(paid), _) => Error::AlreadyPaid(paid.txid),
            _ if record.is_foreign => unfinished(record, "the wallet's earlier network may have made it"),
            (_, Some(id)) => unfinished(record, format!("has the same contents under the id {}", in_quotes(id))),
            (_, None) => unfinished(record, "has the same contents without an id"),
        });
    }
    Ok(())
}
