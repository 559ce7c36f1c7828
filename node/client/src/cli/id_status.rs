//! `time-cli status --id`. It only reads.

use super::list_file::{ListArgs, list_bytes};
use super::output::{GOOD, Output, checked, styled};
use crate::chain::ids::IdUse;
use crate::chain::sending::is_cancellation;
use crate::exit::Exit;
use crate::keys::format_time;
use crate::payments::order::without_change;
use crate::payments::payroll::{Access, ListFiles, Progress, sum};
use crate::{Error, Wallet};
use serde_json::json;
use std::path::Path;
use std::process::ExitCode;

/// Exit code of `status` for what is not known to be paid in full.
pub(super) const UNPAID: u8 = 6;
/// The warning with each answer that has no receipt.
const NO_PROOF: &str = "this is no proof that it stays unpaid; only `time-cli cancel --id` gives one";

/// Prints the state of an id. `list` is a file with its rows, and the options that read it.
pub(super) async fn show(
    wallet: &Wallet,
    id: &str,
    list: Option<(&Path, &ListArgs)>,
    output: Output,
) -> Result<ExitCode, Error> {
    let kind = wallet.chain().network().kind;
    let given = list.map(|(path, args)| args.read(path, &list_bytes(path)?, kind, usize::MAX)).transpose()?;
    let files = ListFiles::of(wallet, id, Access::Read).await?;
    let is_paid = if given.is_some() || files.exist().await? {
        show_list(Progress::of(files, given.map(|given| given.rows)).await?, output).await?
    } else {
        show_payment(wallet, id, output).await?
    };
    Ok(if is_paid { checked(Exit::Ok).into() } else { UNPAID.into() })
}

async fn show_payment(wallet: &Wallet, id: &str, output: Output) -> Result<bool, Error> {
    let (status, txid, text) = match wallet.id_use(id).await? {
        (IdUse::Unknown(height), _) => return Err(Error::IdUsed { what: format!("the id {id:?}"), height }),
        (IdUse::Final(paid), true) => {
            ("list", Some(paid.txid), "a list has begun; add --list FILE for its rows".to_owned())
        }
        (IdUse::Final(paid), _) if is_cancellation(&paid.body) => {
            let by_whom = if wallet.regime().await?.has_coins() { "" } else { " with this state directory" };
            ("cancelled", Some(paid.txid), format!("it can never be paid{by_whom}"))
        }
        (IdUse::Final(paid), _) => {
            // A row of a list has no change.
            let outputs = Some(without_change(&paid.body)).filter(|all| !all.is_empty()).unwrap_or(&paid.body.outputs);
            let payee = match outputs {
                [only] => wallet.chain().address(only.lock.owner()),
                several => format!("{} payees", several.len()),
            };
            let total = format_time(sum(outputs.iter().map(|output| output.amount)));
            ("paid", Some(paid.txid), format!("{total} TIME to {payee}"))
        }
        (IdUse::Pending(txid), _) => ("pending", Some(txid), "this attempt may still become final".to_owned()),
        (IdUse::Unspent, _) if wallet.regime().await?.has_old_ids() => {
            ("unspent", None, format!("a copy may have paid it without its coin, and {NO_PROOF}"))
        }
        (IdUse::Unspent, _) => ("unspent", None, NO_PROOF.to_owned()),
    };
    output.result(&json!({"id": id, "status": status, "txid": txid}), || {
        let word = if status == "paid" { styled(GOOD, status) } else { status.to_owned() };
        format!("{word}: {text}{}", txid.map(|txid| format!("\n{txid}")).unwrap_or_default())
    });
    Ok(status == "paid")
}

async fn show_list(mut progress: Progress<'_>, output: Output) -> Result<bool, Error> {
    progress.read_chain().await?;
    progress.ensure_rows_fit()?;
    let tally = &progress.tally;
    let (paid, rows) = (tally.paid_count(), tally.rows().len());
    let status = match (paid, progress.is_stopped()) {
        _ if paid == rows => "paid",
        (0, true) => "cancelled",
        (_, true) => "stopped",
        (0, false) if progress.live.is_empty() => "unspent",
        (0, false) => "pending",
        (_, false) => "partly-paid",
    };
    let mut lines = Vec::from_iter(tally.unpaid().map(|(_, row)| row.line));
    lines.sort_unstable();
    let txids = Vec::from_iter(progress.fees.keys());
    let value =
        json!({"id": tally.id, "status": status, "rows": rows, "paid": paid, "unpaid_lines": lines, "txids": txids});
    output.result(&value, || format!("{status}: {paid} of {rows} rows are paid"));
    if !["paid", "cancelled"].contains(&status) {
        output.note(&format!("for each other row, {NO_PROOF}"));
    }
    Ok(paid == rows)
}
