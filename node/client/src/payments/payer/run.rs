//! Takes an order through its stages: prepare, sign, send, prove, report.

use super::live::PayFailure;
use super::step::{Observer, Offer, Prepared, Run, Step, TURN_WAIT, Witness};
use super::wallet::Wallet;
use crate::chain::sending::{Settled, defeats, is_cancellation, rejected};
use crate::host::Stopwatch;
use crate::keys::{BuildError, Draft, Remarks, SelectionError, fee_limit, has_id_coin, shares_id};
use crate::locks::Place;
use crate::payments::journal::{Change, Open, Record, Stage};
use crate::payments::order::Kind;
use crate::safeguard::{Safeguard, is_removed};
use crate::{Error, Order, Paid, Remedy};
use futures::future::{Either, select};
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{OutPoint, Transaction, TransactionBody};

/// Interval between looks for the change of other payments.
const COINS_INTERVAL: Duration = Duration::from_millis(20);
/// Longest wait for other payments, for orders that do not wait for their own finality.
const COINS_WAIT: Duration = Duration::from_secs(10);
/// Longest time for which a payment keeps later calls waiting for its change. They may not need it.
const CHANGE_WAIT: Duration = Duration::from_secs(1);

/// Longest time for which a payment lets the calls behind it decide theirs, so that all share one sync.
const GROUP_WAIT: Duration = Duration::from_millis(10);

/// Time by which the block of a new payment may seem older than its call, in milliseconds.
const CLOCKS_DIFFER_MS: u64 = 2_000;

/// The end of a run.
enum End {
    Paid(Paid),
    Draft(Transaction),
    /// The order needs this much money, which is in too many coins.
    Scattered(Amount, SelectionError),
}

fn no_attempt() -> Error {
    Error::internal("a payment has no transaction")
}

impl Wallet {
    /// Pays, and returns once the payment's receipt has been checked. Coins are merged first if the
    /// payment needs more than fit a transaction.
    ///
    /// After any error, or a crash, it is safe to pay an equal order: the wallet spends the same
    /// coin again, so at most one of the attempts becomes final. Once this has returned, an equal
    /// order is a new one, unless it has an [id](Order::id). Give it one, or store the result in
    /// [`Observer::paid`], if a crash can lose the result.
    ///
    /// # Errors
    /// [`Error::NotFinal`] if the outcome is unknown, also that of an earlier call with this order. [`Error`] says
    /// what the others mean for the order.
    pub async fn pay(&self, order: &Order) -> Result<Paid, Error> {
        self.pay_observed(order, &mut Witness::default()).await
    }

    /// Pays as [`pay`](Self::pay) does, and tells `observer` of each step.
    pub async fn pay_observed(&self, order: &Order, observer: &mut impl Observer) -> Result<Paid, Error> {
        self.pay_keeping_cause(order, observer).await.map_err(|failure| failure.error)
    }

    pub(crate) async fn pay_keeping_cause(
        &self,
        order: &Order,
        observer: &mut impl Observer,
    ) -> Result<Paid, PayFailure> {
        self.pay_from(order, None, observer).await
    }

    /// Pays an order, from the coin of `offer` if that suffices.
    pub(super) async fn pay_from(
        &self,
        order: &Order,
        offer: Option<Offer>,
        observer: &mut impl Observer,
    ) -> Result<Paid, PayFailure> {
        self.ensure_can_sign()?;
        if order.cosigner().is_some() && order.validator.is_none() && self.keys.signer.is_none() {
            return Err(Error::usage(
                "the validator must sign its bond, and its key is not given",
                Remedy::SignElsewhere,
            )
            .into());
        }
        let _call = self.count_call(order);
        let (error, unsigned, spender) = match Box::pin(self.start(order)).await.map(|run| Run { offer, ..run }) {
            Ok(mut run) => match Box::pin(self.pay_after_merging(&mut run, observer)).await {
                Ok(paid) => return Ok(paid),
                Err(error) => (error, run.unsigned, run.spender),
            },
            Err(error) => (error, None, None),
        };
        let result = Box::pin(self.after_failure(order, error, unsigned, spender, observer)).await;
        // This call held a lock on the payment's record, and releasing it may be a queued storage operation. Wait for
        // that, or an immediate retry by another process would find the payment still in progress.
        self.journal.flush().await;
        result
    }

    /// Returns the transaction for an order, to be signed elsewhere and then
    /// [submitted](Self::submit). Its coins stay reserved until then, or until it is cancelled. An
    /// equal order returns an attempt of the same payment.
    ///
    /// # Errors
    /// The wallet cannot pay the order, or has paid it.
    pub async fn draft(&self, order: &Order, observer: &mut impl Observer) -> Result<Draft, Error> {
        let mut run = Run { is_draft: true, ..self.start(order).await? };
        let end = Box::pin(self.drive(&mut run, observer)).await;
        if let (Some(id), Err(_), false) = (&order.id, &end, order.kind == Kind::Closing) {
            self.journal.note_try(id).await;
        }
        self.journal.flush().await;
        match end? {
            End::Draft(transaction) => {
                // An earlier attempt, from before rule set 5, may be all that can be offered.
                let names = if has_id_coin(&transaction.body) { order.names().to_vec() } else { Vec::new() };
                let mut draft = self.draft_of(vec![transaction]);
                draft.remarks.id.clone_from(&order.id);
                draft.remarks.is_list = order.id.is_some() && order.part.is_some();
                draft.remarks.coins = vec![names];
                draft.remarks.deadline_ms = Some(order.deadline_ms).filter(|deadline_ms| *deadline_ms < u64::MAX);
                draft.remarks.request = order.one_order();
                draft.sign(order.validator.as_slice());
                Ok(draft)
            }
            End::Paid(paid) if order.kind == Kind::Closing && order.part.is_none() => Err(Error::Cancelled(paid.txid)),
            End::Paid(paid) => Err(Error::AlreadyPaid(paid.txid)),
            End::Scattered(_, error) => Err(BuildError::from(error).into()),
        }
    }

    pub(crate) fn ensure_can_sign(&self) -> Result<(), Error> {
        if self.keys.can_sign() {
            Ok(())
        } else {
            Err(Error::usage("a watch-only wallet cannot sign", Remedy::SignElsewhere))
        }
    }

    pub(crate) fn draft_of(&self, transactions: Vec<Transaction>) -> Draft {
        let remarks = Remarks { keystore: self.keystore.clone(), ..Remarks::default() };
        #[cfg_attr(target_family = "wasm", expect(unused_mut, reason = "the JavaScript package has no groups"))]
        let mut draft = Draft::new(self.chain.genesis(), self.chain.network().genesis_hash, transactions, remarks);
        #[cfg(not(target_family = "wasm"))]
        if let Some(group) = &self.keys.group {
            draft.name_members(group);
        }
        draft
    }

    async fn pay_after_merging(&self, run: &mut Run<'_>, observer: &mut impl Observer) -> Result<Paid, Error> {
        let mut gathered = Amount::ZERO;
        loop {
            let needed = match self.drive(run, observer).await? {
                End::Scattered(needed, _) => needed,
                End::Paid(paid) => return Ok(paid),
                End::Draft(_) => return Err(Error::internal("a payment has ended as a draft")),
            };
            let merge = Box::pin(self.merge(run, needed)).await?;
            let made = merge.body.output_sum().unwrap_or_default();
            gathered = Amount(gathered.units().saturating_add(made.units()));
            observer.merged(&merge, gathered.min(needed), needed);
        }
    }

    /// Merges as many coins as fit a transaction. All merges and the payment share one fee limit.
    async fn merge(&self, run: &mut Run<'_>, needed: Amount) -> Result<Paid, Error> {
        let max = run.order.max_fee.unwrap_or(fee_limit(0, 0));
        let mut order = Order { kind: Kind::Merge, again: true, ..Order::everything(self.home()) };
        order.fee_rate = run.order.fee_rate;
        order.max_fee = Some(max);
        order.wait = run.order.wait.max(COINS_WAIT);
        let mut merging = Run { owners: run.owners.clone(), is_searched: true, ..self.start(&order).await? };
        merging.unusable.clone_from(&run.unusable);
        merging.merged.clone_from(&run.merged);
        merging.fees = run.fees;
        if run.merged.is_empty() {
            let first = self.estimate(&merging).await?;
            let count = needed.units().div_ceil(first.paid().units().max(1));
            // Estimate the total fee from the first merge: `count` merges, and one transaction for the payment itself.
            let fee = Amount(first.fee.units().saturating_mul(count.saturating_add(1)));
            if fee > max {
                return Err(BuildError::FeeTooHigh { paid: needed, fee, max }.into());
            }
        }
        let End::Paid(paid) = self.drive(&mut merging, &mut Witness::default()).await? else {
            return Err(Error::internal("a merge has paid nothing"));
        };
        run.merged.insert(OutPoint { txid: paid.txid, index: 0 });
        run.unusable.extend(paid.body.outpoints());
        run.fees = Amount(run.fees.units().saturating_add(paid.body.fee().unwrap_or_default().units()));
        Ok(paid)
    }

    async fn drive(&self, run: &mut Run<'_>, observer: &mut impl Observer) -> Result<End, Error> {
        let watch = Stopwatch::start(self.chain.host());
        let mut time_limit =
            if run.order.wait.is_zero() { COINS_WAIT } else { run.order.wait.saturating_sub(run.waited) };
        let mut shown = Vec::new();
        let mut obstacle = Error::Busy;
        let mut kept = None;
        loop {
            let turn_limit = if run.order.wait.is_zero() { TURN_WAIT } else { time_limit };
            let time_left = || turn_limit.saturating_sub(watch.elapsed());
            let turn = match kept.take() {
                None => self.queue.turn_within(self.chain.host(), time_left()).await,
                turn => turn,
            };
            let Some(turn) = turn else { return Err(obstacle) };
            let open = self.journal.lock_within(time_left()).await?;
            // Wait at least 1 ms even if the time is up, since a wait of zero means "do not wait for finality".
            let wait = run.order.wait.min(time_left().max(Duration::from_millis(1)));
            // Time spent on an address search or a question to the user is added back to the time limit below.
            let own_work = Stopwatch::start(self.chain.host());
            let step = Box::pin(self.prepare(run, open)).await;
            for text in run.warnings.drain(..) {
                if !shown.contains(&text) {
                    observer.warning(&text);
                    shown.push(text);
                }
            }
            obstacle = match step? {
                Step::Paid(paid) if run.is_draft => return Ok(End::Paid(paid)),
                Step::Paid(paid) => {
                    observer.paid(&paid);
                    return Ok(End::Paid(paid));
                }
                Step::Proved(record, paid) => match self.conclude(run, record, paid, observer).await? {
                    Some(paid) => return Ok(End::Paid(paid)),
                    None => continue,
                },
                Step::Send(change, Prepared { record, .. }) if run.is_draft => {
                    change.commit().await?;
                    return record.latest().cloned().map(End::Draft).ok_or_else(no_attempt);
                }
                Step::Send(change, prepared) => {
                    let turn = run.takes_last_coins.then_some(turn);
                    self.commit(change, turn.is_none(), time_left()).await?;
                    let sending = Box::pin(self.send(run, prepared, wait, observer));
                    match self.keeping_turn(turn, sending).await? {
                        Ok(paid) => return Ok(End::Paid(paid)),
                        Err(obstacle) => obstacle,
                    }
                }
                Step::Look(before) => {
                    // The calls behind a new one can share its answer. Those whose guesses have failed each need their own.
                    kept = run.guessed.is_none().then_some(turn);
                    run.has_looked = true;
                    run.look = Some(Box::pin(self.look(run, before)).await?);
                    continue;
                }
                Step::Search => {
                    run.owners = self.owners().await?;
                    run.is_searched = true;
                    time_limit = time_limit.saturating_add(own_work.elapsed());
                    continue;
                }
                Step::Tell(earlier) if observer.earlier(&earlier) => {
                    run.approved = earlier.paid;
                    time_limit = time_limit.saturating_add(own_work.elapsed());
                    continue;
                }
                Step::Tell(_) => return Err(Error::input("nothing was signed")),
                Step::Scattered(needed, error) => return Ok(End::Scattered(needed, error)),
                Step::Again => continue,
                Step::Wait(obstacle) => obstacle,
            };
            if watch.elapsed() >= time_limit {
                return Err(obstacle);
            }
            self.chain.host().sleep(COINS_INTERVAL).await;
        }
    }

    /// Saves an attempt. If `may_wait`, the calls behind it decide theirs first, so that all share a sync and a request.
    ///
    /// It consumes the change, which holds the journal's lock. That must not cover the request.
    async fn commit(&self, change: Arc<Change>, may_wait: bool, time_left: Duration) -> Result<(), Error> {
        let host = self.chain.host();
        // Only the first of a group waits for the clock. With a timer each, its calls would go on one by one.
        // The wait for that first one is short, or the waits for a writer that has stopped would add up.
        let _first = if may_wait { self.committers.turn_within(host, CHANGE_WAIT).await } else { None };
        if may_wait && !change.is_saved() {
            self.queue.turn_within(host, GROUP_WAIT).await;
        }
        change.commit_within(time_left).await
    }

    /// Awaits `sending`, and passes the turn on when that ends or after [`CHANGE_WAIT`].
    async fn keeping_turn<T>(&self, turn: Option<Place<'_>>, sending: impl Future<Output = T> + Unpin) -> T {
        match select(sending, self.chain.host().sleep(CHANGE_WAIT)).await {
            Either::Left((result, _)) => result,
            Either::Right(((), sending)) => {
                drop(turn);
                sending.await
            }
        }
    }

    /// Sends a record's latest attempt. The inner error means that the order may be tried afresh.
    async fn send(
        &self,
        run: &mut Run<'_>,
        Prepared { mut record, is_guess, is_repeated, has_others }: Prepared,
        wait: Duration,
        observer: &mut impl Observer,
    ) -> Result<Result<Paid, Error>, Error> {
        let order = run.order;
        let attempt = record.latest().ok_or_else(no_attempt)?;
        run.unsigned = (!is_repeated).then(|| attempt.txid());
        let transaction = self.signed(attempt, order.validator.as_ref()).await?;
        run.unsigned = None;
        // If the transaction was signed for an earlier, equal order, wait for its outcome even if the caller asked not
        // to wait. If it succeeds, the present order may be a retry, which must not be paid twice.
        let wait = if record.is_stale(transaction.txid()) { wait.max(COINS_WAIT) } else { wait };
        observer.sending(&transaction);
        match self.chain.settle(&transaction, record.live(), order.max_fee, wait, is_guess).await {
            Ok(Settled::Paid(mut paid)) => {
                paid.earlier |= is_repeated;
                if has_others
                    && paid.proven.is_some()
                    && let Ok(open) = self.journal.lock_within(wait).await
                {
                    // Close other records whose coins were just spent. Ignore errors, since this order is paid.
                    let _ = self.end_defeated(open, &paid.body).await;
                }
                Ok(self.conclude(run, record, paid, observer).await?.ok_or(Error::Busy))
            }
            Ok(Settled::Defeated(winner)) => {
                if defeats(&winner, record.live()) {
                    self.journal.defeat(record).await?;
                }
                run.unusable.extend(winner.outpoints());
                Ok(Err(rejected(transaction.txid(), &winner)))
            }
            Err(error) => {
                if matches!(error, Error::NotFinal { was_accepted: true, .. }) {
                    record.facts.stage = Stage::Sent;
                    let _ = record.save().await;
                }
                if is_guess { Ok(Err(error)) } else { Err(error) }
            }
        }
    }

    /// Returns a transaction with all its signatures.
    pub(crate) async fn signed(
        &self,
        attempt: &Transaction,
        validator: Option<&SecretKey>,
    ) -> Result<Transaction, Error> {
        let mut draft = self.draft_of(vec![attempt.clone()]);
        self.keys.sign(&mut draft, validator).await?;
        draft.transactions().first().cloned().ok_or_else(no_attempt)
    }

    /// Reports a record's payment if it is this order's. Returns `None` if it was another
    /// occasion's, and the caller wants a further one.
    async fn conclude(
        &self,
        run: &Run<'_>,
        mut record: Record,
        mut paid: Paid,
        observer: &mut impl Observer,
    ) -> Result<Option<Paid>, Error> {
        if run.guessed == Some(paid.txid) {
            // A restored backup remembers the coins of its original, and so guesses the very transaction that it has made.
            let block_ms = paid.proven.filter(|proven| proven.height.is_some()).map(|proven| proven.time_ms);
            paid.earlier = block_ms.is_some_and(|block_ms| block_ms.saturating_add(CLOCKS_DIFFER_MS) < run.began_ms);
        }
        let verdict = run.order.judge(&paid);
        if verdict.is_err() || run.is_draft && run.order.kind == Kind::Closing {
            self.journal.finish(record, &paid).await?;
            return verdict.map(|()| Some(paid));
        }
        if !record.is_stale(paid.txid) && !run.is_draft {
            return self.report(record, paid, observer).await.map(Some);
        }
        self.journal.prove(&mut record, &paid).await?;
        let is_wanted_again = run.order.again && run.order.id.is_none();
        // Keep the record of a plain order unless the caller wants a second payment: without it, the next retry would
        // pay again. A payment request or a refund needs no record, since the journal lists it as paid for good.
        if is_wanted_again || run.order.is_once() {
            self.journal.remove(record).await?;
        }
        if is_wanted_again { Ok(None) } else { Err(Error::AlreadyPaid(paid.txid)) }
    }

    /// Shows a result, and only then saves it as reported.
    pub(super) async fn report(
        &self,
        mut record: Record,
        paid: Paid,
        observer: &mut impl Observer,
    ) -> Result<Paid, Error> {
        let unsaved = |error: Error| Error::NotFinal { txid: paid.txid, reason: error.to_string(), was_accepted: true };
        if paid.proven.is_none() {
            record.facts.stage = Stage::Sent;
        }
        if is_removed(Safeguard::ReportLast) {
            self.journal.report(record, &paid).await?;
            observer.paid(&paid);
            return Ok(paid);
        }
        observer.paid(&paid);
        self.journal.report(record, &paid).await.map_err(unsaved)?;
        Ok(paid)
    }

    /// Ends the records whose coins a final transaction has spent. A cancellation frees the ids that it has not used,
    /// and an id whose coin is spent needs no record.
    pub(super) async fn end_defeated(&self, mut open: Open<'_>, winner: &TransactionBody) -> Result<(), Error> {
        let is_defeated =
            |record: &Record| record.is_idle() && !record.live().is_empty() && defeats(winner, record.live());
        while let Some(record) = open.take(is_defeated) {
            if is_cancellation(winner) || record.live().iter().any(|attempt| shares_id(&attempt.body, winner)) {
                self.journal.remove(record).await?;
            } else {
                self.journal.defeat(record).await?;
            }
        }
        Ok(())
    }
}
