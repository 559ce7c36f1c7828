//! `time-cli send-many`: reads a list, shows it, and pays it in one transaction or in [parts](super::parts).

use super::node_args::NodeArgs;
use super::output::{Output, table};
use super::parts::PartPayer;
use super::paying::{FeeArgs, Printer, free_text};
use super::row_files::{TxidsFile, memo_of};
use super::source::WalletSource;
use super::terminal::{confirm, unconfirmed};
use crate::chain::history::is_spoiled;
use crate::exit::Exit;
use crate::keys::{AmountError, PAYEES_MAX, format_time};
use crate::payments::payroll::{ID_BYTES_MAX, ListFiles, Payroll, Progress, Row};
use crate::payments::spreadsheet::{Columns, PayeeList, PayeesError, read_list};
use crate::rpc::unproven::limits;
use crate::text::{clean_text, decode, printable, read_bytes_within};
use crate::{Chain, Error, Order, Wallet};
use clap::Args;
use encoding_rs::WINDOWS_1252;
use serde_json::json;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;

/// Maximum number of payees in a list.
const ROWS_MAX: usize = 100_000;
/// Largest list, in bytes. It leaves each row 670, for a memo and a spreadsheet's other columns.
const LIST_BYTES_MAX: usize = 64 << 20;
/// The value of `--memo-column` that sends no column.
const NO_COLUMN: &str = "none";

/// Arguments of `send-many`.
#[derive(Clone, Debug, Args)]
pub struct SendManyArgs {
    /// CSV file with an address and an amount in TIME in each row: at most 255 payees, or 100,000 with --id.
    file: PathBuf,
    /// A short public note for all payees, at most 80 bytes (256 from rule set 2 on).
    #[arg(long, default_value = "", hide_default_value = true, allow_hyphen_values = true, value_parser = free_text)]
    memo: String,
    /// The column whose amounts are in TIME: its title, or its number from 1.
    #[arg(long, value_name = "COLUMN")]
    amount_column: Option<String>,
    /// The column with each row's public memo: its title, its number from 1, or `none`. Each memo takes a
    /// transaction. A list with a column of references needs this choice.
    #[arg(long, value_name = "COLUMN")]
    memo_column: Option<String>,
    /// Write each row into a CSV file, with its txid once that is final.
    #[arg(long, value_name = "FILE", requires = "id")]
    txids: Option<PathBuf>,
    /// Pay without asking for confirmation.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    fee: FeeArgs,
}

/// A list as the user gave it.
struct Given {
    rows: Vec<Row>,
    /// The line of each row.
    lines: Vec<usize>,
    total: Amount,
    amount_column: String,
    ignored_columns: Vec<String>,
}

impl SendManyArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let bytes = File::open(&self.file).and_then(|file| read_bytes_within(file, LIST_BYTES_MAX));
        let bytes = bytes.map_err(Error::io("read", &self.file))?;
        let wallet = self.fee.open(source, node, output).await?;
        let given = self.read(&bytes, wallet.chain()).await?;
        let payroll = Payroll::new(self.fee.id.as_deref().unwrap_or_default(), given.rows.clone());
        if payroll.part_count() > 1 {
            Box::pin(self.pay_in_parts(&wallet, &given, payroll, output)).await?;
        } else {
            Box::pin(self.pay_at_once(&wallet, &given, output)).await?;
        }
        Ok(Exit::Ok)
    }

    /// Returns the error that names the defects of the list, each on a line.
    fn refusal(&self, defects: Vec<PayeesError>) -> Error {
        let lines = defects.iter().map(|defect| format!("{}, {defect}", self.file.display()));
        Error::input(Vec::from_iter(lines).join("\n"))
    }

    fn memo_column(&self) -> Option<&str> {
        self.memo_column.as_deref().filter(|name| !clean_text(name).eq_ignore_ascii_case(NO_COLUMN))
    }

    async fn read(&self, bytes: &[u8], chain: &Chain) -> Result<Given, Error> {
        // Excel saves CSV in a legacy encoding. Addresses and amounts are ASCII in all of them, but a € or £ that was
        // merely replaced would no longer stop a list in another currency.
        let unicode = decode(bytes);
        let is_legacy = unicode.is_err();
        let text = unicode.unwrap_or_else(|_| WINDOWS_1252.decode_without_bom_handling(bytes).0.into_owned().into());
        let bytes_max = match self.memo_column() {
            Some(_) => limits(&chain.client().chain_info().await?).memo_bytes_max,
            None => 0,
        };
        let read_memo = |cell: &str| match memo_of(cell.to_owned()) {
            _ if cell.is_empty() => Ok(self.memo.clone()),
            _ if is_legacy && !cell.is_ascii() => {
                Err("the encoding of the memo is unknown; save the list as \"CSV UTF-8\"".to_owned())
            }
            _ if is_spoiled(cell) => Err(format!(
                "a spreadsheet has spoiled the memo {cell}; format its column as text, and enter it anew. If it is \
                 meant, write '{cell}"
            )),
            memo if memo.len() > bytes_max => {
                Err(format!("the memo has {} bytes; at most {bytes_max} fit", memo.len()))
            }
            memo => Ok(memo),
        };
        let columns =
            Columns { amount: self.amount_column.as_deref(), memo: self.memo_column(), read_memo: &read_memo };
        let PayeeList { payees, amount_column, ignored_columns, memos, ignored_memos } =
            read_list(&text, chain.network().kind, columns, ROWS_MAX).map_err(|defects| self.refusal(defects))?;
        if let (Some((number, column)), None) = (ignored_memos, &self.memo_column) {
            return Err(Error::input(format!(
                "{} has references in {column}. Without them, the payees' requests stay open, but memos are public; \
                 add `--memo-column {number}` to send them, or `--memo-column {NO_COLUMN}` to pay without them",
                self.file.display()
            )));
        }
        let total = Amount::checked_sum(payees.iter().map(|(_, amount)| *amount)).ok_or(AmountError::TooLarge)?;
        let (lines, memos): (Vec<usize>, Vec<String>) = memos.into_iter().unzip();
        let rows = payees.into_iter().zip(memos).map(|((to, amount), memo)| Row { memo, to, amount }).collect();
        Ok(Given { rows, lines, total, amount_column, ignored_columns })
    }

    async fn pay_at_once(&self, wallet: &Wallet, given: &Given, output: Output) -> Result<(), Error> {
        // A long list pays its first part under its own id. A short list with just those rows would be reported as
        // paid, instead of being refused as a changed list.
        if let Some(id) = &self.fee.id
            && ListFiles::find(wallet, id).await?.is_some()
        {
            return Err(Error::IdInUse(id.clone()));
        }
        let file = self.txids_file()?;
        let memo = given.rows.first().map(|row| row.memo.as_str()).unwrap_or_default();
        let order = self.fee.apply(Order::many(given.rows.iter().map(|row| (row.to, row.amount))).with_memo(memo));
        // A retry needs no money of its own, so a lack of it is reported only when paying.
        let fee = wallet.estimate_fee(&order).await.ok();
        self.show(given, fee, 1, wallet.chain(), output);
        self.confirm(wallet, &order, output).await?;
        let result = self.fee.pay(wallet, order.clone(), &mut Printer::new(output)).await;
        let Some(file) = file else { return result.map(drop) };
        let txid = match (&result, &order.id) {
            (Ok(Some(paid)), _) => paid.proven.map(|proven| proven.txid),
            // `submit` has paid the id, and `--unsigned` finds nothing to draft.
            (Err(_), Some(id)) => {
                let done = wallet.journal.peek().await?.payment_of_id(id).await?;
                done.filter(|done| done.key == order.key()).map(|done| done.paid.txid)
            }
            _ => None,
        };
        if txid.is_some() || result.is_ok() {
            let rows = given.lines.iter().zip(&given.rows).map(|(line, row)| (*line, row, txid));
            warn_if_lost(file.write(rows, wallet.chain()), output);
        }
        result.map(drop)
    }

    async fn pay_in_parts(
        &self,
        wallet: &Wallet,
        given: &Given,
        payroll: Payroll,
        output: Output,
    ) -> Result<(), Error> {
        let count = payroll.part_count();
        if self.fee.id.is_none() {
            return Err(Error::input(format!(
                "the list needs {count} transactions, since one has at most {PAYEES_MAX} payees and one memo; name it \
                 with --id, so that a retry pays only the rest"
            )));
        }
        if payroll.id.len() > ID_BYTES_MAX {
            return Err(Error::input(format!(
                "the id of a list of several transactions has at most {ID_BYTES_MAX} bytes"
            )));
        }
        let file = self.txids_file()?;
        let parts = payroll.parts_of(&given.rows);
        let first = payroll.order(0, &Order::many([]));
        let mut payer = PartPayer::new(Progress::of(wallet, payroll).await?, &self.fee, output)?;
        let result = async {
            let fee = payer.check().await?;
            if let Some(fee) = fee {
                self.show(given, Some(fee), count, wallet.chain(), output);
                payer.tell_of_earlier_payments();
                self.confirm(wallet, &first, output).await?;
            }
            payer.pay().await
        }
        .await;
        // A run that was refused, as that of a restored wallet, may know less than the file does.
        if let Some(file) = file
            && !payer.progress.payments().is_empty()
        {
            let txids = parts.iter().map(|part| payer.progress.payments().get(part).map(|payment| payment.txid));
            let rows = given.lines.iter().zip(&given.rows).zip(txids).map(|((line, row), txid)| (*line, row, txid));
            warn_if_lost(file.write(rows, wallet.chain()), output);
        }
        result
    }

    fn txids_file(&self) -> Result<Option<TxidsFile<'_>>, Error> {
        self.txids.as_deref().map(|path| TxidsFile::new(path, self.fee.id.as_deref())).transpose()
    }

    /// Asks whether to pay. `first` is the order of the list's first transaction.
    async fn confirm(&self, wallet: &Wallet, first: &Order, output: Output) -> Result<(), Error> {
        // A new id is how next month's equal wages are paid, but it may also be a mistyped retry.
        if let Some(txid) = wallet.equal_list(first).await? {
            output.warn(&format!("{txid} has paid the same rows before, but not under this id"));
        }
        if self.yes || confirm("Pay?") { Ok(()) } else { Err(unconfirmed()) }
    }

    /// Shows the list. Of one that nobody would read on a screen, it shows only the sums.
    fn show(&self, given: &Given, fee: Option<Amount>, transactions: usize, chain: &Chain, output: Output) {
        let Given { rows, total, amount_column, ignored_columns, .. } = given;
        let mut counts: BTreeMap<Owner, usize> = BTreeMap::new();
        rows.iter().for_each(|row| *counts.entry(row.to).or_default() += 1);
        let has_memos = self.memo_column().is_some();
        let cells = |row: &Row| {
            let mut cells = vec![chain.address(&row.to), format_time(row.amount)];
            if has_memos {
                cells.push(printable(&row.memo));
            }
            cells.push(if counts.get(&row.to) > Some(&1) { "listed more than once" } else { "" }.to_owned());
            cells
        };
        let titles: &[&str] = if has_memos { &["PAYEE", "TIME", "MEMO", ""] } else { &["PAYEE", "TIME", ""] };
        let payees = match counts.values().filter(|count| **count > 1).count() {
            _ if rows.len() <= PAYEES_MAX => table(titles, rows.iter().map(cells)) + "\n",
            0 => String::new(),
            repeated => format!("{repeated} address(es) listed more than once\n"),
        };
        let (each, parts) = match transactions {
            1 => ("", String::new()),
            _ => (" in each", format!(" in {transactions} transactions")),
        };
        let salt =
            if self.fee.id.is_some() { format!(", and below 0.0001 more{each} for the id") } else { String::new() };
        let cost = fee.map(|fee| format!(", fee {} TIME{salt}", format_time(fee))).unwrap_or_default();
        let ignored = if ignored_columns.is_empty() {
            String::new()
        } else {
            format!("; ignored: {}", ignored_columns.join(", "))
        };
        let summary = format!(
            "{payees}amounts from {amount_column}{ignored}\n{} payee(s), total {} TIME{parts}{cost}",
            rows.len(),
            format_time(*total)
        );
        let listed = rows.iter().map(|row| {
            let address = chain.address(&row.to);
            if has_memos {
                return json!({"address": address, "amount": row.amount, "memo": row.memo});
            }
            json!({"address": address, "amount": row.amount})
        });
        let value = json!({
            "payees": Vec::from_iter(listed), "total": total, "fee": fee, "amount_column": amount_column,
            "ignored_columns": ignored_columns,
        });
        output.announce(&value, &summary);
    }
}

/// Reports a file of txids that could not be written. The exit code stays that of the payment, which a script acts on.
fn warn_if_lost(written: Result<(), Error>, output: Output) {
    if let Err(error) = written {
        output.warn(&format!("the txids were not saved: {error}"));
    }
}
