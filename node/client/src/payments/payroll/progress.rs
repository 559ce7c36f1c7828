//! Follows the parts of a list through the journal.

use super::{ListFiles, Payroll, Row};
use crate::payments::journal::{Open, Record, Stage};
use crate::{Error, Order, Paid, Wallet};
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// The final transaction of a part.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartPayment {
    pub(crate) txid: Txid,
    pub(crate) fee: Amount,
}

/// The first part that is not known to be paid.
#[derive(Debug)]
pub(crate) struct Next {
    pub(crate) part: usize,
    /// The latest attempt in its record, if it has one.
    pub(crate) latest: Option<Txid>,
    /// Its attempts that may still become final.
    pub(crate) live: Vec<Txid>,
}

/// A locked list, and the payments of its parts.
pub(crate) struct Progress<'a> {
    pub(crate) payroll: Payroll,
    pub(crate) files: ListFiles<'a>,
    is_saved: bool,
    payments: BTreeMap<usize, PartPayment>,
    /// The txids of `payments`.
    finals: BTreeSet<Txid>,
    /// A part below which all are paid.
    cursor: usize,
    /// The drafted transactions that spend the change of another, by their part.
    successors: BTreeMap<usize, Vec<Transaction>>,
    /// The parts of all drafted transactions.
    drafted: BTreeMap<Txid, usize>,
}

impl<'a> Progress<'a> {
    /// Returns the progress of a list that a user has given.
    pub(crate) async fn of(wallet: &'a Wallet, payroll: Payroll) -> Result<Self, Error> {
        let files = ListFiles::of(wallet, &payroll.id).await?;
        let saved = files.payroll()?;
        if saved.as_ref().is_some_and(|saved| *saved != payroll) {
            return Err(Error::IdInUse(payroll.id));
        }
        Self::read(files, payroll, saved.is_some()).await
    }

    /// Returns the progress of a saved list.
    pub(crate) async fn of_saved(files: ListFiles<'a>) -> Result<Self, Error> {
        let payroll = files.payroll()?.ok_or_else(|| Error::Limit("the list has just been cancelled".to_owned()))?;
        Self::read(files, payroll, true).await
    }

    async fn read(files: ListFiles<'a>, payroll: Payroll, is_saved: bool) -> Result<Self, Error> {
        let journal = &files.wallet.journal;
        let drafts = if is_saved { files.drafts().await? } else { Vec::new() };
        let mut progress = Self {
            payroll,
            files,
            is_saved,
            payments: BTreeMap::new(),
            finals: BTreeSet::new(),
            cursor: 0,
            successors: BTreeMap::new(),
            drafted: BTreeMap::new(),
        };
        for (at, (part, transaction)) in drafts.into_iter().flat_map(|draft| draft.into_iter().enumerate()) {
            progress.drafted.insert(transaction.txid(), part);
            if at > 0 {
                progress.successors.entry(part).or_default().push(transaction);
            }
        }
        let open = journal.peek().await?;
        let mut paid_ids = BTreeSet::new();
        for part in 0..progress.payroll.part_count() {
            if progress.look_up(part, &open).await? {
                paid_ids.insert(progress.payroll.part_id(part));
            }
        }
        // A kill after a part was proved has left its record, and no order will come for that.
        let mut open = journal.lock().await?;
        let is_over = |record: &Record| record.facts.id.as_ref().is_some_and(|id| paid_ids.contains(id));
        while let Some(record) = open.take(|record| record.is_idle() && is_over(record)) {
            journal.remove(record).await?;
        }
        Ok(progress)
    }

    pub(crate) const fn wallet(&self) -> &'a Wallet {
        self.files.wallet
    }

    /// Returns whether the journal has the payment of a part. Fails if its id is that of another payment.
    async fn look_up(&mut self, part: usize, open: &Open<'_>) -> Result<bool, Error> {
        let id = self.payroll.part_id(part);
        let done = open.payment_of_id(&id).await?;
        let record = open.records.iter().find(|record| record.facts.id.as_ref() == Some(&id));
        let key = done.as_ref().map(|done| &done.key).or(record.map(|record| &record.facts.key));
        // Without saved rows, even an equal payment was that of a shorter list.
        if key.is_some_and(|key| !self.is_saved || *key != self.payroll.key(part)) {
            return Err(Error::IdInUse(id));
        }
        done.iter().for_each(|done| self.note(part, &done.paid));
        Ok(done.is_some())
    }

    pub(crate) const fn is_saved(&self) -> bool {
        self.is_saved
    }

    /// Binds the id to the rows. This must come before any part is signed or recorded.
    pub(crate) async fn save(&mut self) -> Result<(), Error> {
        if !self.is_saved {
            self.files.save(&self.payroll).await?;
            self.is_saved = true;
        }
        Ok(())
    }

    /// Takes note of a part's final payment.
    pub(crate) fn note(&mut self, part: usize, paid: &Paid) {
        self.payments.insert(part, PartPayment { txid: paid.txid, fee: paid.body.fee().unwrap_or_default() });
        self.finals.insert(paid.txid);
    }

    pub(crate) const fn payments(&self) -> &BTreeMap<usize, PartPayment> {
        &self.payments
    }

    /// Returns the parts that are not known to be paid.
    pub(crate) fn unpaid(&self) -> impl Iterator<Item = usize> {
        (self.cursor..self.payroll.part_count()).filter(|part| !self.payments.contains_key(part))
    }

    pub(crate) fn unpaid_rows(&self) -> impl Iterator<Item = &Row> {
        self.unpaid().flat_map(|part| self.payroll.rows(part))
    }

    /// Returns the part for which a transaction was drafted.
    pub(crate) fn part_of(&self, txid: Txid) -> Option<usize> {
        self.drafted.get(&txid).copied()
    }

    /// Returns the first unpaid part, after recording those that have become final, as through another machine.
    pub(crate) async fn next(&mut self) -> Result<Option<Next>, Error> {
        let Wallet { journal, .. } = self.wallet();
        loop {
            let Some(part) = self.unpaid().next() else {
                self.files.remove_drafts()?;
                return Ok(None);
            };
            self.cursor = part;
            let mut open = journal.lock().await?;
            if self.look_up(part, &open).await? {
                continue;
            }
            let id = Some(self.payroll.part_id(part));
            let record = open.take(|record| record.facts.id == id);
            let Some(mut record) = self.with_drafted(part, record, &open).await? else {
                return Ok(Some(Next { part, latest: None, live: Vec::new() }));
            };
            if record.is_idle()
                && let Some(paid) = self.wallet().chain().winner(record.live()).await
            {
                journal.prove(&mut record, &paid).await?;
                journal.remove(record).await?;
                self.note(part, &paid);
                continue;
            }
            let live = record.live().iter().map(Transaction::txid).collect();
            let latest = record.latest().map(Transaction::txid);
            // The part's order must find its record released.
            drop(record);
            journal.flush().await;
            return Ok(Some(Next { part, latest, live }));
        }
    }

    /// Adds the drafted transactions of a part that can now become final to its record.
    async fn with_drafted(
        &self,
        part: usize,
        mut record: Option<Record>,
        open: &Open<'_>,
    ) -> Result<Option<Record>, Error> {
        for attempt in self.successors.get(&part).into_iter().flatten() {
            let is_funded = attempt.body.outpoints().next().is_some_and(|change| self.finals.contains(&change.txid));
            if !is_funded || self.files.is_recorded(attempt.txid())? {
                continue;
            }
            let record = record.get_or_insert_with(|| {
                let mut record = open.begin(&self.payroll.key(part));
                record.assign(&self.payroll.order(part, &Order::many([])));
                record.facts.stage = Stage::Reserved;
                record.facts.tried_ms = self.wallet().chain().now_ms();
                record
            });
            if !record.has(attempt.txid()) {
                open.save(record, Some(attempt.clone())).await?;
            }
            self.files.mark_recorded(attempt.txid()).await?;
        }
        Ok(record)
    }
}
