//! Sends signed drafts. Anybody may, and a wallet that does records their ids.

use super::old_ids::pays_order;
use super::regime::Regime;
use super::step::{Observer, unfinished};
use super::wallet::Wallet;
use crate::chain::sending::{Settled, is_cancellation, rejected};
use crate::keys::{Draft, has_id_coin, shares_id, unsigned};
use crate::payments::journal::{Author, Open, Record, Stage};
use crate::payments::order::{Kind, list_id, without_change};
use crate::{Chain, Error, Order, Paid, Remedy};
use std::time::Duration;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Transaction, TransactionBody};

/// The way to send one transaction of a draft.
#[derive(Clone, Copy)]
pub(crate) struct Submission<'a> {
    pub(crate) draft: &'a Draft,
    /// The id under which it is recorded, unless it has a record already.
    pub(crate) id: Option<&'a str>,
    pub(crate) is_list: bool,
    /// Whether no transaction of the draft has been sent yet, so that the wallet's spends are to be accounted for.
    pub(crate) is_first: bool,
    pub(crate) again: bool,
    pub(crate) wait: Duration,
}

impl Submission<'_> {
    /// Returns the order that a transaction of the draft carries out.
    fn order_of(&self, body: &TransactionBody) -> Order {
        let kind = if pays_order(body) { Kind::Plain } else { Kind::Closing };
        let order = Order { outputs: without_change(body).to_vec(), kind, again: self.again, ..Order::many([]) };
        Order {
            id: self.id.map(str::to_owned),
            part: self.is_list.then(Vec::new),
            ..order.with_memo(body.memo.clone())
        }
    }
}

impl Chain {
    /// Sends the transactions of a signed draft as [`send`](Self::send) does. Repeating it is safe.
    ///
    /// # Errors
    /// The draft is for another network, lacks a signature or the coin of its id, or would halt the chain; or `send` fails.
    pub async fn submit(
        &self,
        draft: &Draft,
        wait: Duration,
        observer: &mut impl Observer,
    ) -> Result<Vec<Paid>, Error> {
        let mut all = Vec::new();
        for transaction in self.sendable(draft).await? {
            if draft.remarks.id.is_some() && pays_order(&transaction.body) {
                let has_coins = async { Ok(self.client().chain_info().await?.rules.set >= RuleSet::IDS.number()) };
                self.ensure_id_coin(transaction, has_coins).await?;
            }
            let paid = match self.submit_one(transaction, wait, observer).await? {
                Settled::Paid(paid) => paid,
                Settled::Defeated(winner) => return Err(rejected(transaction.txid(), &winner)),
            };
            observer.paid(&paid);
            all.push(paid);
        }
        Ok(all)
    }

    /// Refuses a transaction that has an id without its coin, if the network `has_coins`. It would not conflict with a
    /// copy's payment, which may be under way.
    async fn ensure_id_coin(
        &self,
        transaction: &Transaction,
        has_coins: impl Future<Output = Result<bool, Error>>,
    ) -> Result<(), Error> {
        if has_id_coin(&transaction.body)
            || !has_coins.await?
            || self.winner(std::slice::from_ref(transaction)).await.is_some()
        {
            return Ok(());
        }
        Err(Error::Limit(format!(
            "{} lacks the coin of its id. It can become final until a new file replaces it: repeat the command that \
             drafted it, with the same state directory",
            transaction.txid()
        )))
    }

    /// Returns the transactions of a draft, unless they lack a signature or would halt the chain.
    pub(crate) async fn sendable<'a>(&self, draft: &'a Draft) -> Result<&'a [Transaction], Error> {
        let transactions = self.signed_transactions(draft)?;
        if !draft.may_halt {
            Box::pin(self.refuse_halt(transactions)).await?;
        }
        Ok(transactions)
    }

    fn signed_transactions<'a>(&self, draft: &'a Draft) -> Result<&'a [Transaction], Error> {
        let wanted = draft.genesis();
        let genesis = self.network().genesis_hash;
        if wanted != genesis {
            return Err(Error::input(format!("the payment is for the network {wanted}, and the node is on {genesis}")));
        }
        if let Some(shortfall) = draft.shortfall() {
            return Err(Error::usage(format!("the group's payment has {shortfall}"), Remedy::AskMember));
        }
        match draft.missing().first() {
            None => Ok(draft.transactions()),
            Some(key) => {
                Err(Error::usage(format!("the payment lacks the signature of the key {key}"), Remedy::AddSignature))
            }
        }
    }

    async fn submit_one(
        &self,
        transaction: &Transaction,
        wait: Duration,
        observer: &mut impl Observer,
    ) -> Result<Settled, Error> {
        self.ensure_current()?;
        let only = std::slice::from_ref(transaction);
        if let Some(paid) = self.winner(only).await {
            return Ok(Settled::Paid(paid));
        }
        self.refuse_slashed(&transaction.body.outputs).await?;
        observer.sending(transaction);
        // Allow the transaction's own fee, however high: the signer has seen and accepted it.
        self.settle(transaction, only, transaction.body.fee(), wait, false).await
    }
}

impl Wallet {
    /// Sends a signed draft as [`Chain::submit`] does, and records its id.
    ///
    /// # Errors
    /// As `Chain::submit` and [`pay`](Self::pay).
    pub async fn submit(
        &self,
        draft: &Draft,
        wait: Duration,
        observer: &mut impl Observer,
    ) -> Result<Vec<Paid>, Error> {
        self.submit_checked(draft, false, wait, observer).await
    }

    /// Returns the id that a draft names, if it is one of this wallet, and the coins do not contradict it.
    pub(crate) fn id_of<'a>(&self, draft: &'a Draft) -> Option<&'a str> {
        let id = draft.remarks.id.as_deref().filter(|id| crate::payments::order::is_id(id))?;
        let is_for_id = |(at, transaction): (usize, &Transaction)| {
            let names = draft.remarks.coins.get(at).map_or(&[][..], Vec::as_slice);
            let is_named = self.keys.id_key.is_some_and(|key| key.explains(self.home(), &transaction.body, names));
            let is_proven = is_named && (draft.remarks.is_list || names == [id]);
            self.is_own(&transaction.body) && (is_proven || !has_id_coin(&transaction.body))
        };
        draft.transactions().iter().enumerate().all(is_for_id).then_some(id)
    }

    /// Submits a draft. `again` means what it does for an [`Order`].
    pub(crate) async fn submit_checked(
        &self,
        draft: &Draft,
        again: bool,
        wait: Duration,
        observer: &mut impl Observer,
    ) -> Result<Vec<Paid>, Error> {
        let transactions = self.chain.sendable(draft).await?;
        let is_list = draft.remarks.is_list;
        let mut submission = Submission { draft, id: self.id_of(draft), is_list, is_first: true, again, wait };
        let mut is_own_file = false;
        let mut all = Vec::new();
        for transaction in transactions {
            let paid = Box::pin(self.submit_one(transaction, submission, observer)).await?;
            // The later transactions of a sweep or a publication have no record.
            match self.journal.peek().await?.author(paid.txid).await? {
                Author::Journal => is_own_file = true,
                _ if is_own_file => self.journal.accept(paid.txid).await?,
                _ => {}
            }
            submission.is_first = false;
            all.push(paid);
        }
        Ok(all)
    }

    pub(crate) async fn submit_one(
        &self,
        transaction: &Transaction,
        submission: Submission<'_>,
        observer: &mut impl Observer,
    ) -> Result<Paid, Error> {
        let txid = transaction.txid();
        // A file of version 0.7.0 names no id, but its record does.
        let recorded =
            self.journal.peek().await?.records.iter().find(|it| it.has(txid)).and_then(|it| it.facts.id.clone());
        if let Some(id) = submission.id.or(recorded.as_deref()) {
            self.chain.ensure_id_coin(transaction, async { Ok(self.regime().await?.has_coins()) }).await?;
            // The rule for old ids needs the search for addresses with which an order starts.
            if submission.is_first {
                Box::pin(self.start(&Order::many([]).with_id(list_id(id)))).await?;
            }
        }
        let is_own = |record: &Record| record.is_idle() && record.has(txid);
        let mut open = self.journal.lock().await?;
        let needs_check = |record: &Record| match record.facts.stage {
            Stage::Reserved => true,
            // The first try may have been lost, and a copy may have paid the id since. No coin would stop this one.
            Stage::Signed | Stage::Sent => record.facts.id.is_some() && !has_id_coin(&transaction.body),
            Stage::Proved | Stage::Failed => false,
        };
        let record = match open.take(is_own) {
            Some(record) => Some(record).filter(needs_check),
            None => self.record_for(transaction, submission, &mut open).await?,
        };
        let mut was_final = false;
        if let Some(mut record) = record {
            record.facts.again |= submission.again;
            match Box::pin(self.check_file(transaction, submission, &record, &open, observer)).await {
                Err(error) if self.chain.winner(std::slice::from_ref(transaction)).await.is_none() => {
                    // Another attempt has paid the order, and the node will say so.
                    if self.chain.winner(record.live()).await.is_none() {
                        return Err(error);
                    }
                }
                checked => was_final = checked.is_err(),
            }
            record.facts.stage = Stage::Signed;
            let attempt = (!record.has(txid)).then(|| unsigned(transaction.body.clone()));
            open.save(&mut record, attempt).await?;
        }
        drop(open);
        let paid = match self.chain.submit_one(transaction, submission.wait, observer).await? {
            // The node that has answered may not have known the receipt yet.
            Settled::Paid(paid) => Paid { earlier: paid.earlier || was_final, ..paid },
            Settled::Defeated(winner) => {
                self.end_defeated(self.journal.lock().await?, &winner).await?;
                let is_same = !submission.is_list && shares_id(&transaction.body, &winner)
                    || self.journal.lock().await?.are_attempts(txid, winner.txid()).await?;
                return Err(match is_same {
                    true if is_cancellation(&winner) => Error::Cancelled(winner.txid()),
                    true => Error::AlreadyPaid(winner.txid()),
                    false => rejected(txid, &winner),
                });
            }
        };
        if paid.proven.is_some() {
            self.journal.mark_final(txid).await?;
            self.end_defeated(self.journal.lock().await?, &paid.body).await?;
        }
        let record = self.journal.lock().await?.take(is_own);
        match record {
            Some(record) => self.report(record, paid, observer).await,
            None => {
                observer.paid(&paid);
                Ok(paid)
            }
        }
    }

    /// Returns the record that a transaction from another copy of the wallet is to enter, if it needs one. Fails if its
    /// id is used, or if an attempt from here could pay that id beside it.
    async fn record_for(
        &self,
        transaction: &Transaction,
        submission: Submission<'_>,
        open: &mut Open<'_>,
    ) -> Result<Option<Record>, Error> {
        let Some(id) = submission.id else { return Ok(None) };
        let txid = transaction.txid();
        if matches!(open.author(txid).await?, Author::Journal) && !open.has_lost(txid).await? {
            return Ok(None);
        }
        let order = submission.order_of(&transaction.body);
        // The network judges the later parts of a list, by their rows' coins.
        if let Some(done) = open.payment_of_id(id).await?
            && !(submission.is_list && has_id_coin(&transaction.body))
        {
            return match done.paid {
                paid if paid.txid == txid => Ok(None),
                paid if is_cancellation(&paid.body) => Err(Error::Cancelled(paid.txid)),
                paid => Err(Error::AlreadyPaid(paid.txid)),
            };
        }
        let Some(mut record) = open.take(|record| record.has_id_of(&order)) else {
            let mut record = Record::begin();
            record.assign(&order);
            record.facts.tried_ms = self.chain.now_ms();
            return Ok(Some(record));
        };
        let has_coins = record.live().iter().chain([transaction]).all(|attempt| has_id_coin(&attempt.body));
        let first_coin = transaction.body.outpoints().next().copied();
        let conflicts = has_coins || record.anchor().is_none_or(|anchor| Some(anchor) == first_coin);
        let is_equal = submission.is_list || order.kind == Kind::Closing || record.facts.key == order.key();
        if !record.is_idle() || !conflicts || !is_equal {
            return Err(unfinished(&record, "has the id of this file"));
        }
        record.facts.is_part |= submission.is_list;
        Ok(Some(record))
    }

    /// Fails if the order of a file may have been paid in another way while the file was away.
    async fn check_file(
        &self,
        transaction: &Transaction,
        submission: Submission<'_>,
        record: &Record,
        open: &Open<'_>,
        observer: &mut impl Observer,
    ) -> Result<(), Error> {
        let body = &transaction.body;
        self.check_draft(body, submission.draft.remarks.request, record, observer).await?;
        let has_id = record.facts.id.is_some() || has_id_coin(body);
        if !submission.is_first || !has_id || !self.regime().await?.has_old_ids() {
            return Ok(());
        }
        let mut warnings = Vec::new();
        let result = self.account_for_spends(&submission.order_of(body), open, Some(record), &mut warnings).await;
        warnings.iter().for_each(|text| observer.warning(text));
        result?;
        // The check may have found that ids have coins by now.
        self.chain.ensure_id_coin(transaction, async { Ok(self.reach(Regime::Journal).has_coins()) }).await
    }
}
