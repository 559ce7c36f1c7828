//! `time-cli cancel` for a [list](crate::payments::payroll) of several parts.

use super::draft_file::DraftFile;
use super::output::{GOOD, Output, styled};
use super::row_files::list_text;
use crate::Error;
use crate::payments::payroll::{Ending, Progress, Row, stop_list};
use serde_json::json;
use timecoin_protocol::hash::Txid;

/// Rules out the unpaid parts. `stop` cancels one payment, unless its cancellation is to be written into `file`.
pub(super) async fn cancel(
    mut progress: Progress<'_>,
    file: Option<DraftFile<'_>>,
    fee_rate: Option<u64>,
    stop: impl AsyncFn(Txid) -> Result<Option<Txid>, Error>,
    output: Output,
) -> Result<(), Error> {
    match (stop_list(&mut progress, file.is_some(), fee_rate, stop, &|text| output.warn(text)).await?, file) {
        (Ending::Drafted(draft), Some(file)) => file.export(progress.wallet(), &draft, output).await,
        (Ending::Drafted(_), None) => Err(Error::internal("a draft has no file")),
        (Ending::Cancelled, _) => {
            let text = format!("{}: no row of this list can be paid any more", styled(GOOD, "cancelled"));
            output.result(&json!({"txid": null, "status": "cancelled", "by": null}), || text);
            output.detail("the id is free, so a later try would pay it");
            Ok(())
        }
        (Ending::Stopped, _) => Err(write_out(&progress, output)),
    }
}

/// Prints the unpaid rows of a stopped list. Returns the error that keeps a script from booking the whole list as unpaid.
fn write_out(progress: &Progress<'_>, output: Output) -> Error {
    let chain = progress.wallet().chain();
    let row = |row: &Row| json!({"address": chain.address(&row.to), "amount": row.amount, "memo": row.memo});
    let unpaid: Vec<_> = progress.unpaid_rows().map(row).collect();
    let (rest, all) = (unpaid.len(), progress.payroll.row_count());
    let value = json!({"id": progress.payroll.id, "status": "stopped", "unpaid": unpaid});
    output.result(&value, || list_text(progress.unpaid_rows(), chain));
    Error::Limit(format!(
        "too late for {} of the {all} rows, which are paid. The list is stopped, and keeps its id. Standard output has the \
         other {rest}, which it will never pay",
        all - rest
    ))
}
