//! Decides whether the rest of a list may be paid, drafted or submitted.

use super::{Payroll, Progress};
use crate::chain::used_addresses::BIRTH;
use crate::keys::{BuildError, Draft, SelectionError};
use crate::payments::payer::{SALTS, Tries, refuse_id_of_other};
use crate::text::quoted;
use crate::{Error, Observer, Order, Paid};
use std::time::Duration;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

pub(crate) fn sum(amounts: impl Iterator<Item = Amount>) -> Amount {
    Amount(amounts.fold(0, |sum, amount| sum.saturating_add(amount.units())))
}

impl Progress<'_> {
    pub(crate) fn ensure_may_go_on(&self, wait: Duration) -> Result<(), Error> {
        if self.files.is_stopped()? {
            let id = quoted(&self.payroll.id);
            return Err(Error::input(format!(
                "this list was stopped, and pays no further row; `time-cli cancel --id {id}` writes out the unpaid ones"
            )));
        }
        if wait.is_zero() {
            return Err(Error::input(
                "--wait 0 does not fit this list, since each of its transactions waits for the last",
            ));
        }
        Ok(())
    }

    /// Checks all unpaid parts, so that a list does not stop halfway for a reason that was known. Returns their fee, or
    /// `None` if this run has nothing to pay. `options` has the fees and the waiting time of each part.
    pub(crate) async fn check(
        &mut self,
        options: &Order,
        paid_by: Option<Txid>,
        is_draft: bool,
        warn: &dyn Fn(&str),
    ) -> Result<Option<Amount>, Error> {
        let wallet = self.wallet();
        let first = self.payroll.order(0, options);
        let id = self.payroll.id.clone();
        let key = first.key();
        let Some(next) = self.next().await? else { return Ok(None) };
        self.ensure_may_go_on(options.wait)?;
        first.check()?;
        Tries::of(&wallet.journal.state, wallet.home(), &id).note(&key);
        refuse_id_of_other(wallet, &id, |other| other == key, warn).await?;
        if self.check_copies(options, paid_by, warn).await? {
            return Ok(None);
        }
        if !is_draft {
            wallet.ensure_can_sign()?;
        }
        let prices = wallet.prices().await?;
        let mut fees = Vec::new();
        for part in self.unpaid() {
            fees.push(prices.fee(&self.payroll.order(part, options))?);
        }
        let fee = sum(fees.iter().copied());
        // An attempt that is under way holds money that the balance no longer shows.
        if next.live.is_empty() {
            let salts = Amount(SALTS.saturating_mul(fees.len() as u64));
            let needed = sum(self.unpaid_rows().map(|row| row.amount).chain([fee, salts]));
            let balance = wallet.balance().await?;
            let available = Amount(balance.spendable.saturating_add(balance.pending));
            if available < needed {
                return Err(BuildError::from(SelectionError::Insufficient { needed, available }).into());
            }
        }
        Ok(Some(fee))
    }

    /// Fails if a copy of the wallet may have paid parts. Returns whether this run only records those, for `--paid-by`.
    async fn check_copies(
        &mut self,
        options: &Order,
        paid_by: Option<Txid>,
        warn: &dyn Fn(&str),
    ) -> Result<bool, Error> {
        let copied = self.copied().await?;
        if let Some(doubt) = &copied.doubt {
            // A restored wallet would pay the whole list again. One that was created here knows all its payments.
            let may_be_restored = self.wallet().searched_from().await? != BIRTH;
            let is_decided = options.again || paid_by.is_some() || self.is_saved();
            if may_be_restored && !is_decided {
                return Err(Error::Limit(format!(
                    "has this wallet paid this list before it was restored? {doubt}; nothing was sent\nnext: add an \
                     archive node to --rpc, or --again if you are sure that no row is paid"
                )));
            }
            warn(&format!("has a copy or an earlier state of this wallet paid this? {doubt}"));
        }
        if let Some(first) = paid_by {
            self.adopt(&copied, first, options).await?;
            return Ok(true);
        }
        match self.describe(&copied).await? {
            Some(text) if options.again => warn(&text),
            Some(text) => {
                return Err(Error::Limit(format!(
                    "{text}; nothing was sent\nnext: if they were for this list, add --paid-by and the txid with which it \
                     began. Only if they were for another, add --again"
                )));
            }
            None => {}
        }
        Ok(false)
    }

    /// Returns the first unpaid part with its order, once the id is bound to the rows.
    pub(crate) async fn next_order(
        &mut self,
        options: &Order,
        paid_by: Option<Txid>,
    ) -> Result<Option<(usize, Order)>, Error> {
        let Some(next) = self.next().await? else { return Ok(None) };
        if paid_by.is_some() {
            // Scripts take the exit code 0 for a list that is paid.
            return Err(Error::Limit("the payments are recorded; repeat this command without --paid-by".to_owned()));
        }
        self.save().await?;
        Ok(Some((next.part, self.payroll.order(next.part, options))))
    }

    /// Ends the tries of a list whose parts are all paid.
    pub(crate) async fn end(&self) {
        let wallet = self.wallet();
        wallet.journal.flush().await;
        Tries::of(&wallet.journal.state, wallet.home(), &self.payroll.id).end();
    }

    /// Extends the draft of the first unpaid part by as many of the next as fit, and saves them all.
    pub(crate) async fn draft_rest(
        &mut self,
        order: &Order,
        draft: &Draft,
        options: &Order,
        bytes_max: usize,
    ) -> Result<Vec<Transaction>, Error> {
        let mut transactions = draft.transactions().to_vec();
        let first = transactions.first().ok_or_else(|| Error::internal("a draft is empty"))?;
        let parts: Vec<usize> = self.unpaid().collect();
        let orders = parts.iter().skip(1).map(|part| self.payroll.order(*part, options));
        let successors = self.wallet().successors(order, first, orders, bytes_max).await?;
        transactions.extend(successors);
        self.files.save_draft(&Vec::from_iter(parts.iter().copied().zip(transactions.clone()))).await?;
        Ok(transactions)
    }

    /// Submits a signed file, and tells `on_final` of each part. Returns whether earlier tries had paid them all.
    pub(crate) async fn submit(
        &mut self,
        draft: &Draft,
        again: bool,
        wait: Duration,
        observer: &mut impl Observer,
        on_final: impl Fn(&Payroll, usize, &Paid),
    ) -> Result<bool, Error> {
        self.ensure_may_go_on(wait)?;
        let wallet = self.wallet();
        let mut is_earlier = true;
        for transaction in draft.transactions() {
            let txid = transaction.txid();
            let Some(next) = self.next().await? else { break };
            let part = self.part_of(txid).ok_or_else(|| outdated(txid))?;
            if self.payments().get(&part).is_some_and(|payment| payment.txid == txid) {
                continue;
            }
            // Only an attempt in the part's record is sure to conflict with every other payment of the part.
            if !next.live.contains(&txid) {
                return Err(outdated(txid));
            }
            let one = wallet.draft_of(vec![transaction.clone()]);
            let payments = match wallet.submit_checked(&one, again, wait, observer).await {
                Err(Error::Rejected { .. } | Error::AlreadyPaid(_)) => return Err(outdated(txid)),
                result => result?,
            };
            for paid in &payments {
                self.note(part, paid);
                on_final(&self.payroll, part, paid);
            }
            is_earlier = false;
        }
        if self.next().await?.is_some() {
            let rest = "the file is paid, but not the whole list; repeat its `send-many --unsigned`";
            return Err(Error::Limit(rest.to_owned()));
        }
        wallet.journal.flush().await;
        Ok(is_earlier)
    }
}

fn outdated(txid: Txid) -> Error {
    Error::Limit(format!(
        "the file is outdated from {txid} on, as when its coins were spent; repeat the list's `send-many --unsigned`"
    ))
}
