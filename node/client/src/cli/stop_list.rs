//! `time-cli cancel` for a [list](crate::payments::payroll).

use super::draft_file::{DRAFT_BYTES_MAX, DraftFile};
use super::output::{GOOD, Output, styled};
use super::row_files::list_text;
use crate::payments::payroll::{Progress, Row};
use crate::{Error, Order};
use serde_json::json;

/// Rules out the unpaid rows, or writes the cancellations that will into `file`.
pub(super) async fn cancel(
    mut progress: Progress<'_>,
    file: Option<DraftFile<'_>>,
    options: &Order,
    output: Output,
) -> Result<(), Error> {
    let draft = Box::pin(progress.stop(options, file.as_ref().map(|_| DRAFT_BYTES_MAX))).await?;
    if let Some((draft, file)) = draft.zip(file) {
        return file.export(progress.wallet(), &draft, output).await;
    }
    if !progress.fees.is_empty() {
        return Err(write_out(&progress, output));
    }
    let text = format!("{}: no row of this list can be paid any more", styled(GOOD, "cancelled"));
    output.result(&json!({"txid": null, "status": "cancelled", "by": progress.cancelled_by()}), || text);
    Ok(())
}

/// Prints the unpaid rows of a stopped list. Returns the error that keeps a script from booking the whole list as unpaid.
fn write_out(progress: &Progress<'_>, output: Output) -> Error {
    let chain = progress.wallet().chain();
    let row = |row: &Row| json!({"line": row.line, "id": row.id, "address": chain.address(&row.to), "amount": row.amount, "memo": row.memo});
    let rows = || progress.tally.unpaid().map(|(_, row)| row);
    let unpaid: Vec<_> = rows().map(row).collect();
    let (rest, all) = (unpaid.len(), progress.tally.rows().len());
    let value = json!({"id": progress.tally.id, "status": "stopped", "unpaid": unpaid});
    output.result(&value, || list_text(rows(), chain));
    Error::Limit(format!(
        "too late for {} of the {all} rows, which are paid. The list is stopped, and keeps its id. Standard output has the \
         other {rest}, which it will never pay",
        all - rest
    ))
}
