//! Pays, drafts and submits the parts of a [list](crate::payroll).

use super::draft_file::{DRAFT_BYTES_MAX, DraftFile};
use super::output::{GOOD, Output, styled};
use super::paying::{FeeArgs, Printer, drafted, shown};
use super::program::quoted;
use super::succession::refuse_id_of_other;
use super::tries::Tries;
use crate::payer::SALTS;
use crate::payroll::Progress;
use crate::search::BIRTH;
use crate::send::is_cancellation;
use crate::wallet::{BuildError, Draft, SelectionError, format_time};
use crate::{Error, Observer, Order, Paid};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// Shows each warning once, since most apply to every part.
struct PartObserver {
    printer: Printer,
    warnings: BTreeSet<String>,
}

impl PartObserver {
    const fn new(output: Output) -> Self {
        Self { printer: Printer::new(output), warnings: BTreeSet::new() }
    }
}

impl Observer for PartObserver {
    fn merged(&mut self, merge: &Paid, gathered: Amount, needed: Amount) {
        self.printer.merged(merge, gathered, needed);
    }

    fn warning(&mut self, text: &str) {
        if self.warnings.insert(text.to_owned()) {
            self.printer.warning(text);
        }
    }
}

fn sum(amounts: impl Iterator<Item = Amount>) -> Amount {
    Amount(amounts.fold(0, |sum, amount| sum.saturating_add(amount.units())))
}

fn ensure_may_go_on(progress: &Progress<'_>, wait: Duration) -> Result<(), Error> {
    if progress.files.is_stopped()? {
        let id = quoted(&progress.payroll.id);
        return Err(Error::input(format!(
            "this list was stopped, and pays no further row; `time-cli cancel --id {id}` writes out the unpaid ones"
        )));
    }
    if wait.is_zero() {
        return Err(Error::input("--wait 0 does not fit this list, since each of its transactions waits for the last"));
    }
    Ok(())
}

/// Takes note of a part's payment, and shows the progress.
fn advance(progress: &mut Progress<'_>, part: usize, paid: &Paid, output: Output) {
    progress.note(part, paid);
    let number = part + 1;
    let parts = progress.payroll.part_count();
    let rows = progress.payroll.rows(part).len();
    let value = json!({"part": number, "parts": parts, "rows": rows, "txid": paid.txid});
    output.announce(&value, &format!("part {number} of {parts} is final, with {rows} row(s): {}", paid.txid));
}

/// Prints the result of a list whose parts are all final.
fn report(progress: &Progress<'_>, is_earlier: bool, output: Output) {
    let Progress { payroll, .. } = progress;
    let rows = (0..payroll.part_count()).flat_map(|part| payroll.rows(part));
    let total = sum(rows.map(|row| row.amount));
    let fee = sum(progress.payments().values().map(|payment| payment.fee));
    let txids: Vec<Txid> = progress.payments().values().map(|payment| payment.txid).collect();
    let earlier = if is_earlier { "; earlier tries paid them, so nothing new was sent" } else { "" };
    let text = format!(
        "{}: {} rows, {} TIME in {} transactions, fee {} TIME{earlier}",
        styled(GOOD, "final"),
        payroll.row_count(),
        format_time(total),
        txids.len(),
        format_time(fee)
    );
    let value = json!({
        "id": payroll.id, "status": "final", "rows": payroll.row_count(), "total": total, "fee": fee, "txids": txids,
        "earlier": is_earlier,
    });
    output.payment(&value, &text);
}

/// Keeps the error of one part from passing for that of the whole list.
fn in_context(error: Error, progress: &Progress<'_>, output: Output) -> Error {
    let (paid, parts) = (progress.payments().len(), progress.payroll.part_count());
    if paid > 0 {
        output.warn(&format!("{paid} of {parts} parts are final; the error below is only about the rest"));
    }
    match error {
        // The usual hint names --again, which would also repeat the other parts that the copy has paid.
        Error::PaidByCopy(txid) => {
            Error::Limit(format!("a copy of this wallet has just made a payment that equals a part, {txid}"))
        }
        other => other,
    }
}

/// One run of `send-many` for a list of several parts.
pub(super) struct PartPayer<'a> {
    pub(super) progress: Progress<'a>,
    fee: &'a FeeArgs,
    /// The fees and the waiting time of each part.
    options: Order,
    observer: PartObserver,
    output: Output,
}

impl<'a> PartPayer<'a> {
    pub(super) fn new(progress: Progress<'a>, fee: &'a FeeArgs, output: Output) -> Result<Self, Error> {
        fee.unsigned.as_deref().map(DraftFile::new).transpose()?;
        Ok(Self { progress, fee, options: fee.apply(Order::many([])), observer: PartObserver::new(output), output })
    }

    /// Checks all unpaid parts, so that a list does not stop halfway for a reason that was known. Returns their fee, or
    /// `None` if this run has nothing to pay.
    pub(super) async fn check(&mut self) -> Result<Option<Amount>, Error> {
        self.check_parts().await.map_err(|error| in_context(error, &self.progress, self.output))
    }

    async fn check_parts(&mut self) -> Result<Option<Amount>, Error> {
        let wallet = self.progress.wallet();
        let first = self.progress.payroll.order(0, &self.options);
        let id = self.progress.payroll.id.clone();
        let key = first.key();
        self.fee.forget_first(wallet).await?;
        let Some(next) = self.progress.next().await? else { return Ok(None) };
        ensure_may_go_on(&self.progress, self.options.wait)?;
        first.check()?;
        Tries::of(&wallet.journal.state, wallet.home(), &id).note(&key);
        refuse_id_of_other(wallet, &id, |other| other == key, self.output).await?;
        if self.check_copies().await? {
            return Ok(None);
        }
        if self.fee.unsigned.is_none() {
            wallet.ensure_can_sign()?;
        }
        let prices = wallet.prices().await?;
        let mut fees = Vec::new();
        for part in self.progress.unpaid() {
            fees.push(prices.fee(&self.progress.payroll.order(part, &self.options))?);
        }
        let fee = sum(fees.iter().copied());
        // An attempt that is under way holds money that the balance no longer shows.
        if next.live.is_empty() {
            let salts = Amount(SALTS.saturating_mul(fees.len() as u64));
            let needed = sum(self.progress.unpaid_rows().map(|row| row.amount).chain([fee, salts]));
            let balance = wallet.balance().await?;
            let available = Amount(balance.spendable.saturating_add(balance.pending));
            if available < needed {
                return Err(BuildError::from(SelectionError::Insufficient { needed, available }).into());
            }
        }
        Ok(Some(fee))
    }

    /// Fails if a copy of the wallet may have paid parts. Returns whether this run only records those, for `--paid-by`.
    async fn check_copies(&mut self) -> Result<bool, Error> {
        let copied = self.progress.copied().await?;
        if let Some(doubt) = &copied.doubt {
            // A restored wallet would pay the whole list again. One that was created here knows all its payments.
            let may_be_restored = self.progress.wallet().searched_from().await? != BIRTH;
            let is_decided = self.options.again || self.fee.paid_by.is_some() || self.progress.is_saved();
            if may_be_restored && !is_decided {
                return Err(Error::Limit(format!(
                    "has this wallet paid this list before it was restored? {doubt}; nothing was sent\nnext: add an \
                     archive node to --rpc, or --again if you are sure that no row is paid"
                )));
            }
            self.observer.warning(&format!("has a copy or an earlier state of this wallet paid this? {doubt}"));
        }
        if let Some(first) = self.fee.paid_by {
            self.progress.adopt(&copied, first, &self.options).await?;
            return Ok(true);
        }
        match self.progress.describe(&copied).await? {
            Some(text) if self.options.again => self.output.warn(&text),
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

    /// Tells of the parts that this id has paid.
    pub(super) fn tell_of_earlier_payments(&self) {
        let paid = self.progress.payments().len();
        if paid > 0 {
            let rest = self.progress.unpaid_rows().count();
            self.output.note(&format!("{paid} part(s) are final already; the fee is that of the other {rest} row(s)"));
        }
    }

    /// Pays or drafts the unpaid parts, and prints the result.
    pub(super) async fn pay(&mut self) -> Result<(), Error> {
        self.pay_parts().await.map_err(|error| in_context(error, &self.progress, self.output))
    }

    async fn pay_parts(&mut self) -> Result<(), Error> {
        let wallet = self.progress.wallet();
        let mut is_earlier = true;
        while let Some(next) = self.progress.next().await? {
            if self.fee.paid_by.is_some() {
                // Scripts take the exit code 0 for a list that is paid.
                return Err(Error::Limit(
                    "the payments are recorded; repeat this command without --paid-by".to_owned(),
                ));
            }
            self.progress.save().await?;
            let order = self.progress.payroll.order(next.part, &self.options);
            if let Some(path) = &self.fee.unsigned {
                return self.draft(&order, DraftFile::new(path)?).await;
            }
            let paid = wallet.pay_keeping_cause(&order, &mut self.observer).await;
            advance(&mut self.progress, next.part, &paid.map_err(|failure| shown(failure, self.output))?, self.output);
            is_earlier = false;
        }
        wallet.journal.flush().await;
        Tries::of(&wallet.journal.state, wallet.home(), &self.progress.payroll.id).end();
        report(&self.progress, is_earlier, self.output);
        Ok(())
    }

    /// Writes the unpaid parts into one file. `order` is that of the first.
    async fn draft(&mut self, order: &Order, file: DraftFile<'_>) -> Result<(), Error> {
        let wallet = self.progress.wallet();
        let mut transactions = drafted(wallet, order, &mut self.observer).await?.transactions().to_vec();
        let first = transactions.first().ok_or_else(|| Error::internal("a draft is empty"))?;
        let parts: Vec<usize> = self.progress.unpaid().collect();
        let orders = parts.iter().skip(1).map(|part| self.progress.payroll.order(*part, &self.options));
        let successors = wallet.successors(order, first, orders, DRAFT_BYTES_MAX).await?;
        transactions.extend(successors);
        self.progress.files.save_draft(&Vec::from_iter(parts.iter().copied().zip(transactions.clone()))).await?;
        if transactions.len() < parts.len() {
            self.output.warn(&format!(
                "the file pays {} of the {} unpaid parts; repeat this command after you have submitted it",
                transactions.len(),
                parts.len()
            ));
        }
        file.export(wallet, &wallet.draft_of(transactions), self.output).await
    }
}

/// Submits a signed file that was drafted for a list.
pub(super) async fn submit(
    mut progress: Progress<'_>,
    draft: &Draft,
    again: bool,
    wait: Duration,
    output: Output,
) -> Result<(), Error> {
    let wallet = progress.wallet();
    let mut observer = PartObserver::new(output);
    let id = quoted(&progress.payroll.id).to_string();
    if let [only] = draft.transactions()
        && is_cancellation(&only.body)
    {
        // The usual result says "cancelled", which would pass for an answer about the whole list.
        wallet.submit_checked(draft, again, wait.max(Duration::from_secs(1)), &mut observer).await?;
        let text = format!("{}\nfinal; next: `time-cli cancel --id {id}` tells which rows are unpaid", only.txid());
        output.payment(&json!({"txid": only.txid(), "id": progress.payroll.id, "status": "final"}), &text);
        return Ok(());
    }
    ensure_may_go_on(&progress, wait)?;
    let mut is_earlier = true;
    for transaction in draft.transactions() {
        let txid = transaction.txid();
        let Some(next) = progress.next().await? else { break };
        let Some(part) = progress.part_of(txid) else { return Err(in_context(outdated(txid), &progress, output)) };
        if progress.payments().get(&part).is_some_and(|payment| payment.txid == txid) {
            continue;
        }
        // Only an attempt in the part's record is sure to conflict with every other payment of the part.
        if !next.live.contains(&txid) {
            return Err(in_context(outdated(txid), &progress, output));
        }
        let one = wallet.draft_of(vec![transaction.clone()]);
        match wallet.submit_checked(&one, again, wait, &mut observer).await {
            Ok(paid) => paid.iter().for_each(|paid| advance(&mut progress, part, paid, output)),
            Err(Error::Rejected { .. } | Error::AlreadyPaid(_)) => {
                return Err(in_context(outdated(txid), &progress, output));
            }
            Err(error) => return Err(in_context(error, &progress, output)),
        }
        is_earlier = false;
    }
    if progress.next().await?.is_some() {
        let rest =
            Error::Limit("the file is paid, but not the whole list; repeat its `send-many --unsigned`".to_owned());
        return Err(in_context(rest, &progress, output));
    }
    wallet.journal.flush().await;
    report(&progress, is_earlier, output);
    Ok(())
}

fn outdated(txid: Txid) -> Error {
    Error::Limit(format!(
        "the file is outdated from {txid} on, as when its coins were spent; repeat the list's `send-many --unsigned`"
    ))
}
