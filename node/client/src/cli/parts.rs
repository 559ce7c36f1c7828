//! Shows the parts of a [list](crate::payments::payroll) while they are paid or submitted.

use super::output::{GOOD, Output, styled};
use super::paying::Printer;
use super::program::quoted;
use crate::keys::{Draft, format_time};
use crate::payments::order::without_change;
use crate::payments::payer::{Submission, pays_order};
use crate::payments::payroll::{Progress, sum};
use crate::{Error, Observer, Paid};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// Shows each part in a line, and each warning once, since most apply to every part.
pub(super) struct PartObserver {
    pub(super) printer: Printer,
    /// Whether the list has one transaction, which is then shown like any payment.
    pub(super) is_only: bool,
    output: Output,
    warnings: BTreeSet<String>,
    /// The part that is final and not announced yet, with the number of its rows.
    latest: Option<(Txid, usize)>,
}

impl PartObserver {
    pub(super) const fn new(output: Output) -> Self {
        Self { printer: Printer::new(output), is_only: false, output, warnings: BTreeSet::new(), latest: None }
    }

    /// Shows the part that has just become final, if there is one.
    pub(super) fn announce(&mut self, number: usize, count: usize) {
        let Some((txid, rows)) = self.latest.take() else { return };
        // Copies that pay the same list cut it differently.
        let parts = count.max(number);
        let value = json!({"part": number, "parts": parts, "rows": rows, "txid": txid});
        self.output.announce(&value, &format!("part {number} of {parts} is final, with {rows} row(s): {txid}"));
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

    fn sending(&mut self, transaction: &Transaction) {
        if self.is_only {
            self.printer.sending(transaction);
        }
    }

    fn paid(&mut self, paid: &Paid) {
        match (pays_order(&paid.body), self.is_only) {
            (false, _) => {}
            (true, true) => self.printer.paid(paid),
            (true, false) => self.latest = Some((paid.txid, without_change(&paid.body).len())),
        }
    }
}

/// Prints the result of a list whose rows are all paid.
pub(super) fn report(progress: &Progress<'_>, is_earlier: bool, output: Output) {
    let tally = &progress.tally;
    let total = sum(tally.rows().map(|(row, _)| row.amount));
    let fee = sum(progress.fees.values().copied());
    let txids = Vec::from_iter(progress.fees.keys());
    let earlier = if is_earlier { "; earlier tries paid them, so nothing new was sent" } else { "" };
    let text = format!(
        "{}: {} rows, {} TIME in {} transactions, fee {} TIME{earlier}",
        styled(GOOD, "final"),
        tally.paid_count(),
        format_time(total),
        txids.len(),
        format_time(fee)
    );
    let value = json!({
        "id": tally.id, "status": "final", "rows": tally.paid_count(), "total": total, "fee": fee, "txids": txids,
        "earlier": is_earlier,
    });
    output.payment(&value, &text);
}

/// Keeps the error of one part from passing for that of the whole list.
pub(super) fn in_context(progress: &Progress<'_>, output: Output) {
    let (paid, rows) = (progress.tally.paid_count(), progress.tally.rows().len());
    if (1..rows).contains(&paid) {
        output.warn(&format!("{paid} of {rows} rows are paid; the error below is only about the rest"));
    }
}

/// Submits a signed file for a list. Its rows are unknown if another copy has drafted it.
pub(super) async fn submit(
    mut progress: Progress<'_>,
    draft: &Draft,
    again: bool,
    wait: Duration,
    output: Output,
) -> Result<(), Error> {
    Box::pin(submit_parts(&mut progress, draft, again, wait, output))
        .await
        .inspect_err(|_| in_context(&progress, output))
}

async fn submit_parts(
    progress: &mut Progress<'_>,
    draft: &Draft,
    again: bool,
    wait: Duration,
    output: Output,
) -> Result<(), Error> {
    let id = progress.tally.id.clone();
    let transactions = draft.transactions();
    let is_payment = transactions.iter().all(|transaction| pays_order(&transaction.body));
    let has_rows = is_payment && progress.tally.rows().len() > 0 && progress.has_rows_of(transactions);
    let mut observer = PartObserver::new(output);
    observer.printer.id = Some(id.clone());
    observer.is_only = match transactions {
        [only] => has_rows && without_change(&only.body).len() == progress.tally.rows().len(),
        _ => false,
    };
    if wait.is_zero() && !observer.is_only {
        return Err(Error::input("--wait 0 does not fit this list, since each of its transactions waits for the last"));
    }
    if !(has_rows && progress.tally.unpaid_count() == 0) {
        progress.expect_file(draft).await?;
    }
    let mut submission = Submission { draft, id: Some(&id), is_list: true, is_first: true, again, wait };
    let count =
        progress.fees.len() + transactions.iter().filter(|one| !progress.fees.contains_key(&one.txid())).count();
    for transaction in transactions {
        // Another file may have paid the rest.
        if has_rows && progress.tally.unpaid_count() == 0 {
            break;
        }
        match progress.submit(transaction, submission, &mut observer).await? {
            Some(paid) if paid.proven.is_none() => return Ok(()),
            Some(_) => submission.is_first = false,
            None => {}
        }
        observer.announce(progress.fees.len(), count);
    }
    progress.wallet().journal.flush().await;
    if !has_rows {
        // The usual results would pass for an answer about the whole list.
        let txids = Vec::from_iter(transactions.iter().map(|transaction| transaction.txid().to_string()));
        let next = match is_payment {
            true => format!("status --id {} --list FILE", quoted(&id)),
            false => format!("cancel --id {}", quoted(&id)),
        };
        let text = format!("{}\nfinal; next: `time-cli {next}` tells which rows are unpaid", txids.join("\n"));
        output.payment(&json!({"txid": txids.first(), "txids": txids, "id": id, "status": "final"}), &text);
        return Ok(());
    }
    if progress.tally.unpaid_count() > 0 {
        let rest = "the file is paid, but not the whole list; repeat its `send-many --unsigned`";
        return Err(Error::Limit(rest.to_owned()));
    }
    progress.end().await?;
    match &progress.first_part {
        _ if observer.printer.reported > 0 => {}
        Some(paid) if progress.fees.len() == 1 => observer.printer.paid(paid),
        _ => report(progress, submission.is_first, output),
    }
    Ok(())
}
