//! Shows the paying, drafting and submitting of the parts of a [list](crate::payments::payroll).

use super::draft_file::{DRAFT_BYTES_MAX, DraftFile};
use super::output::{GOOD, Output, styled};
use super::paying::{FeeArgs, Printer, drafted, shown};
use super::program::quoted;
use crate::chain::sending::is_cancellation;
use crate::keys::{Draft, format_time};
use crate::payments::payroll::{Payroll, Progress, sum};
use crate::{Error, Observer, Order, Paid};
use serde_json::json;
use std::cell::RefCell;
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

/// Shows that a part is paid.
fn announce(payroll: &Payroll, part: usize, paid: &Paid, output: Output) {
    let number = part + 1;
    let parts = payroll.part_count();
    let rows = payroll.rows(part).len();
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

    /// Returns the fee of the unpaid parts, or `None` if this run has nothing to pay.
    pub(super) async fn check(&mut self) -> Result<Option<Amount>, Error> {
        let Self { progress, fee, options, observer, output } = self;
        let observer = RefCell::new(observer);
        let checked = async {
            fee.forget_first(progress.wallet()).await?;
            progress
                .check(options, fee.paid_by, fee.unsigned.is_some(), &|text| observer.borrow_mut().warning(text))
                .await
        };
        checked.await.map_err(|error| in_context(error, progress, *output))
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
        while let Some((part, order)) = self.progress.next_order(&self.options, self.fee.paid_by).await? {
            if let Some(path) = &self.fee.unsigned {
                return self.draft(&order, DraftFile::new(path)?).await;
            }
            let paid = wallet.pay_keeping_cause(&order, &mut self.observer).await;
            let paid = paid.map_err(|failure| shown(failure, self.output))?;
            self.progress.note(part, &paid);
            announce(&self.progress.payroll, part, &paid, self.output);
            is_earlier = false;
        }
        self.progress.end().await;
        report(&self.progress, is_earlier, self.output);
        Ok(())
    }

    /// Writes the unpaid parts into one file. `order` is that of the first.
    async fn draft(&mut self, order: &Order, file: DraftFile<'_>) -> Result<(), Error> {
        let wallet = self.progress.wallet();
        let first = drafted(wallet, order, &mut self.observer).await?;
        let transactions = self.progress.draft_rest(order, &first, &self.options, DRAFT_BYTES_MAX).await?;
        let unpaid = self.progress.unpaid().count();
        if transactions.len() < unpaid {
            self.output.warn(&format!(
                "the file pays {} of the {unpaid} unpaid parts; repeat this command after you have submitted it",
                transactions.len()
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
    // `submit` checks this too, but its errors are shown as those of one part.
    progress.ensure_may_go_on(wait)?;
    let on_final = |payroll: &Payroll, part, paid: &Paid| announce(payroll, part, paid, output);
    let submitted = progress.submit(draft, again, wait, &mut observer, on_final).await;
    let is_earlier = submitted.map_err(|error| in_context(error, &progress, output))?;
    report(&progress, is_earlier, output);
    Ok(())
}
