//! Decides whether the rest of a list may be paid, and pays, drafts or submits it.

use super::{Progress, sum};
use crate::keys::{BuildError, Draft, SelectionError, has_id_coin, id_coins};
use crate::payments::order::without_change;
use crate::payments::payer::{PayFailure, Prices, SALTS, Submission, pays_order};
use crate::{Error, Observer, Order, Paid};
use std::collections::BTreeSet;
use std::time::Duration;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// Age at which the prices are read again. A rise of the minimum fee takes an epoch.
const PRICES_AGE_MAX: Duration = Duration::from_secs(10);

/// The cost of the unpaid rows.
#[derive(Clone, Copy)]
pub(crate) struct Quote {
    pub(crate) fee: Amount,
    pub(crate) transactions: usize,
}

fn outdated(from: Txid, why: &str) -> Error {
    Error::Limit(format!("the file is outdated from {from} on ({why}); repeat the command that drafted it"))
}

impl Progress<'_> {
    /// Takes the prices, after reading them if they are old. The caller may put them back.
    pub(super) async fn take_prices(&mut self) -> Result<(Prices, Duration), Error> {
        let now = self.wallet().chain().host().uptime();
        match self.prices.take().filter(|(_, read)| now.saturating_sub(*read) < PRICES_AGE_MAX) {
            Some(known) => Ok(known),
            None => Ok((self.wallet().prices().await?, now)),
        }
    }

    /// Checks all unpaid rows, so that a list does not stop halfway for a reason that was known. Returns `None` if all
    /// are paid. `options` has the fees and the waiting time of each part.
    pub(crate) async fn check(
        &mut self,
        options: &Order,
        is_draft: bool,
        observer: &mut impl Observer,
    ) -> Result<Option<Quote>, Error> {
        let quote = Box::pin(self.quote(options, is_draft, observer)).await;
        if quote.is_err() {
            self.wallet().journal.note_try(&self.tally.id).await;
        }
        quote
    }

    async fn quote(
        &mut self,
        options: &Order,
        is_draft: bool,
        observer: &mut impl Observer,
    ) -> Result<Option<Quote>, Error> {
        let wallet = self.wallet();
        self.read_chain().await?;
        self.ensure_rows_fit()?;
        if self.tally.unpaid_count() == 0 {
            return Ok(None);
        }
        // A publication ends the rows of each payee whom the saved ones owe nothing.
        if self.must_publish && self.files.lock.is_some() {
            self.save().await?;
        }
        self.ensure_may_go_on()?;
        let (prices, read) = self.take_prices().await?;
        if self.tally.is_named() && !prices.has_coins {
            return Err(Error::input("rows can have ids of their own only from rule set 5 on"));
        }
        match self.refuse_repeats().await {
            Err(Error::Limit(_) | Error::AlreadyPaid(_)) if options.again => {}
            checked => checked?.iter().for_each(|text| observer.warning(text)),
        }
        if wallet.regime().await?.has_old_ids() {
            wallet.ensure_accounted(&self.probe(options), observer).await?;
        }
        if !is_draft {
            wallet.ensure_can_sign()?;
        }
        let orders = self.tally.orders(options, prices.rows_max(), self.opening());
        let fees: Vec<Amount> = orders.map(|order| wallet.fee_at(&prices, &order)).collect::<Result<_, _>>()?;
        let quote = Quote { fee: sum(fees.iter().copied()), transactions: fees.len() };
        if options.wait.is_zero() && quote.transactions + self.fees.len() > 1 {
            return Err(Error::input(
                "--wait 0 does not fit this list, since each of its transactions waits for the last",
            ));
        }
        // An attempt that is under way holds money that the balance no longer shows.
        if self.live.is_empty() {
            let salts = Amount(if prices.has_coins { 0 } else { SALTS.saturating_mul(fees.len() as u64) });
            let needed = sum(self.tally.unpaid().map(|(_, row)| row.amount).chain([quote.fee, salts]));
            let balance = wallet.balance().await?;
            let available = Amount(balance.spendable.saturating_add(balance.pending));
            if available < needed {
                return Err(BuildError::from(SelectionError::Insufficient { needed, available }).into());
            }
        }
        self.prices = Some((prices, read));
        Ok(Some(quote))
    }

    /// Reads the journal and the chain again after `error`. Returns that unless they show something new.
    pub(super) async fn catch_up(&mut self, error: Error) -> Result<(), Error> {
        if !matches!(error, Error::IdUsed { .. } | Error::AlreadyPaid(_)) {
            return Err(error);
        }
        let known = self.spent.len();
        self.read_journal().await?;
        self.settle().await?;
        Box::pin(self.read_chain()).await?;
        if self.spent.len() > known { Ok(()) } else { Err(error) }
    }

    /// Pays the next part, or learns that an earlier attempt has. Returns `None` once all rows are paid.
    pub(crate) async fn pay_next(
        &mut self,
        options: &Order,
        observer: &mut impl Observer,
    ) -> Result<Option<Paid>, PayFailure> {
        loop {
            self.ensure_rows_fit()?;
            if self.tally.unpaid_count() == 0 {
                return Ok(self.end().await.map(|()| None)?);
            }
            self.ensure_may_go_on()?;
            self.save().await?;
            let (prices, read) = self.take_prices().await?;
            let order = self.tally.orders(options, prices.rows_max(), self.opening()).next();
            let order = order.ok_or_else(|| Error::internal("unpaid rows have no order"))?;
            let before = self.last.take();
            let result = self.wallet().pay_after(before.as_ref(), &order, &prices, observer).await;
            self.prices = Some((prices, read));
            match result {
                Ok(paid) if paid.proven.is_none() => return Ok(Some(paid)),
                Ok(paid) => {
                    self.note(&paid, true);
                    self.live.clear();
                    if !self.due.is_empty() {
                        self.settle().await?;
                    }
                    if pays_order(&paid.body) {
                        self.last = Some(paid.clone());
                        return Ok(Some(paid));
                    }
                }
                Err(PayFailure { error, cause: None, .. }) => self.catch_up(error).await?,
                Err(failure) => return Err(failure),
            }
        }
    }

    /// Notes that all rows are paid. Fails if an attempt with other rows may still become final.
    pub(crate) async fn end(&mut self) -> Result<(), Error> {
        if let Some(txid) = self.live.last() {
            return Err(Error::Unfinished { txid: *txid, why: "pays rows that the list no longer has".to_owned() });
        }
        let journal = &self.wallet().journal;
        if self.has_begun {
            // The rows may have been corrected without a further payment.
            self.save().await?;
        }
        // An equal list without an id is then refused.
        if let Some((topic, txid)) =
            self.tally.as_one_order().and_then(|whole| whole.topic()).zip(self.fees.keys().next())
        {
            journal.note_topic(&topic, *txid).await?;
        }
        self.files.end().await?;
        journal.flush().await;
        Ok(())
    }

    /// Drafts as many of the unpaid parts as fit `bytes_max`, and saves them.
    pub(crate) async fn draft(
        &mut self,
        options: &Order,
        bytes_max: usize,
        observer: &mut impl Observer,
    ) -> Result<Draft, Error> {
        self.save().await?;
        let (prices, _) = self.take_prices().await?;
        let orders = self.tally.orders(options, prices.rows_max(), self.opening());
        let draft = self.wallet().draft_chain(orders, &prices, bytes_max, observer).await?;
        self.files.save_draft(draft.transactions()).await?;
        Ok(draft)
    }

    /// Records a final payment without id coins as a part of this list.
    pub(crate) async fn adopt(&mut self, txid: Txid) -> Result<(), Error> {
        self.ensure_rows_fit()?;
        if self.fees.contains_key(&txid) {
            return Ok(());
        }
        let wallet = self.wallet();
        let id = self.tally.id.clone();
        if let Some(live) = self.live.last() {
            return Err(Error::Unfinished { txid: *live, why: "has the same id".to_owned() });
        }
        let paid = wallet.unrecorded(&id, txid).await?;
        self.note(&paid, true);
        if !self.tally.strays.is_empty() || !pays_order(&paid.body) {
            return Err(Error::input(format!(
                "{txid} is no payment of the list {id:?}: it pays other than its unpaid rows"
            )));
        }
        self.save().await?;
        wallet.journal.close_id(&id, "", &paid, true).await?;
        wallet.journal.claim_transaction(txid).await
    }

    /// Fails if parts from here may pay the same rows as the rest of a file without id coins. A copy may have drafted
    /// that, and then the two share no coin.
    fn refuse_overtaken(&self, file: &[Transaction]) -> Result<(), Error> {
        let txids = Vec::from_iter(file.iter().map(Transaction::txid));
        let is_open = |(part, txid): &(&Transaction, &Txid)| !self.fees.contains_key(txid) && !has_id_coin(&part.body);
        let rest = Vec::from_iter(file.iter().zip(&txids).filter(is_open));
        let Some(&(_, next)) = rest.first() else { return Ok(()) };
        // The first part is compared with these attempts when it enters their record.
        if let Some(live) = self.live.last()
            && txids.first() != Some(next)
            && !self.live.contains(next)
        {
            return Err(Error::Unfinished { txid: *live, why: "has the id of this file".to_owned() });
        }
        match self.tally.overlap(&txids, rest.iter().map(|(part, _)| &part.body)) {
            Some(other) => Err(outdated(*next, &format!("{other} may have paid its rows"))),
            None => Ok(()),
        }
    }

    /// Returns whether a file pays only rows of this list. A copy may have drafted it with further ones.
    pub(crate) fn has_rows_of(&self, file: &[Transaction]) -> bool {
        let rows = BTreeSet::from_iter(self.tally.rows().map(|(row, _)| (row.memo.as_bytes(), row.to, row.amount)));
        file.iter().map(|part| &part.body).all(|body| {
            without_change(body).iter().all(|paid| rows.contains(&(&body.memo[..], *paid.lock.owner(), paid.amount)))
                && (self.tally.unpaid_count() > 0 || id_coins(body).all(|coin| self.spent.contains(&coin)))
        })
    }

    /// Takes note of a signed file, so that no other attempt can pay its rows beside it.
    pub(crate) async fn expect_file(&mut self, draft: &Draft) -> Result<(), Error> {
        let transactions = self.wallet().chain().sendable(draft).await?;
        if transactions
            .iter()
            .any(|transaction| pays_order(&transaction.body) && !self.fees.contains_key(&transaction.txid()))
        {
            // A keystore that stays locked cannot name the coin. The command that drafted the file has read it.
            if self.wallet().id_key().is_some() {
                Box::pin(self.read_plain_id()).await?;
            }
            self.ensure_may_go_on()?;
            self.refuse_overtaken(transactions)?;
            self.files.save_draft(transactions).await?;
            self.expect(transactions.iter().skip(1).cloned().collect());
        }
        Ok(())
    }

    /// Sends one transaction of such a file. Returns `None` if it was final before.
    pub(crate) async fn submit(
        &mut self,
        transaction: &Transaction,
        submission: Submission<'_>,
        observer: &mut impl Observer,
    ) -> Result<Option<Paid>, Error> {
        self.settle().await?;
        let txid = transaction.txid();
        if self.fees.contains_key(&txid) || self.cancellations.contains_key(&txid) {
            return Ok(None);
        }
        // A part that was final before passes without the check, which is then still due for the next.
        let submission = Submission { is_first: !self.has_submitted, ..submission };
        let paid = match Box::pin(self.wallet().submit_one(transaction, submission, observer)).await {
            Err(error @ (Error::Rejected { .. } | Error::AlreadyPaid(_))) => {
                return Err(outdated(txid, &error.without_assurance()));
            }
            result => result?,
        };
        self.has_submitted |= !paid.earlier;
        if paid.proven.is_some() {
            self.note(&paid, true);
            self.live.clear();
        }
        Ok(Some(paid))
    }
}
