//! `time-cli send-many`: shows a list, and pays it in one transaction or, with an id, in [parts](super::parts).

use super::draft_file::{DRAFT_BYTES_MAX, DraftFile};
use super::list_file::{Given, ListArgs, list_bytes};
use super::node_args::NodeArgs;
use super::output::{Output, table};
use super::parts::{PartObserver, in_context, report};
use super::paying::{FeeArgs, Printer, for_unsigned, shown};
use super::row_files::TxidsFile;
use super::source::WalletSource;
use super::terminal::{confirm, unconfirmed};
use crate::exit::Exit;
use crate::keys::{PAYEES_MAX, format_time};
use crate::payments::order::without_change;
use crate::payments::payer::refuse_id_of_other;
use crate::payments::payroll::{Access, ListFiles, Progress, Quote, Row};
use crate::rpc::unproven::limits;
use crate::text::printable;
use crate::{Chain, Error, Observer, Order, Wallet};
use clap::Args;
use serde_json::json;
use std::collections::BTreeMap;
use std::path::PathBuf;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;

/// Arguments of `send-many`.
#[derive(Clone, Debug, Args)]
pub struct SendManyArgs {
    /// CSV file with an address and an amount in TIME in each row: at most 255 payees, or 100,000 with --id.
    file: PathBuf,
    /// Write each row into a CSV file, with its txid once that is final.
    #[arg(long, value_name = "FILE", requires = "id")]
    txids: Option<PathBuf>,
    /// Pay without asking for confirmation.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    fee: FeeArgs,
    #[command(flatten)]
    list: ListArgs,
}

impl SendManyArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let bytes = list_bytes(&self.file)?;
        let wallet = self.fee.open(source, node, output).await?;
        let chain = wallet.chain();
        let memo_bytes_max = match self.list.memo_column() {
            Some(_) => limits(&chain.client().chain_info().await?).memo_bytes_max,
            None => 0,
        };
        let given = self.list.read(&self.file, &bytes, chain.network().kind, memo_bytes_max)?;
        match &self.fee.id {
            Some(id) => Box::pin(self.pay_by_id(&wallet, id, &given, output)).await?,
            None => Box::pin(self.pay_at_once(&wallet, &given, output)).await?,
        }
        Ok(Exit::Ok)
    }

    async fn pay_at_once(&self, wallet: &Wallet, given: &Given, output: Output) -> Result<(), Error> {
        let memo = given.rows.first().map(|row| row.memo.as_str()).unwrap_or_default();
        if given.rows.len() > PAYEES_MAX || given.rows.iter().any(|row| row.memo != memo || row.id.is_some()) {
            return Err(Error::input(format!(
                "a list with over {PAYEES_MAX} payees, several memos or ids in its rows needs a name; give it an --id, so \
                 that a retry pays only the rest"
            )));
        }
        let order = self.fee.apply(Order::many(given.rows.iter().map(|row| (row.to, row.amount))).with_memo(memo));
        // A retry needs no money of its own, so a lack of it is reported only when paying.
        let fee = wallet.estimate_fee(&order).await.ok();
        self.show(given, fee, 1, wallet.chain(), output);
        self.confirm()?;
        self.fee.pay(wallet, order, &mut Printer::new(output)).await.map(drop)
    }

    async fn pay_by_id(&self, wallet: &Wallet, id: &str, given: &Given, output: Output) -> Result<(), Error> {
        let mut file = self.txids.as_deref().map(|path| TxidsFile::new(path, id)).transpose()?;
        self.fee.forget_first(wallet).await?;
        let files = ListFiles::of(wallet, id, Access::Write).await?;
        let mut progress = Progress::of(files, Some(given.rows.clone())).await?;
        let result = Box::pin(self.pay_parts(&mut progress, given, file.as_mut(), output)).await;
        // A run that was refused, as that of a restored wallet, may know less than the file does.
        if let Some(file) = file.filter(|file| result.is_ok() || file.is_begun) {
            warn_if_lost(file.write(progress.tally.rows(), wallet.chain()), output);
        }
        result.inspect_err(|_| in_context(&progress, output))
    }

    async fn pay_parts(
        &self,
        progress: &mut Progress<'_>,
        given: &Given,
        mut file: Option<&mut TxidsFile<'_>>,
        output: Output,
    ) -> Result<(), Error> {
        let wallet = progress.wallet();
        let id = progress.tally.id.clone();
        let options = self.fee.apply(Order::many([]));
        let draft_file = self.fee.unsigned.as_deref().map(DraftFile::new).transpose()?;
        let mut observer = PartObserver::new(output);
        let first_key = progress.first_keys(&options);
        refuse_id_of_other(wallet, &id, |key| first_key.iter().any(|own| own == key), &|text| output.warn(text))
            .await?;
        for txid in &self.fee.paid_by {
            progress.adopt(*txid).await?;
        }
        // Scripts take the exit code 0 for a list that is paid.
        if !self.fee.paid_by.is_empty() && progress.tally.unpaid_count() > 0 {
            return Err(Error::Limit("the payments are recorded; repeat this command without --paid-by".to_owned()));
        }
        let quote = progress.check(&options, draft_file.is_some(), &mut observer).await?;
        let earlier = progress.fees.len();
        let count = earlier + quote.map_or(0, |quote| quote.transactions);
        if let Some(Quote { fee, .. }) = quote {
            self.show(given, Some(fee), count, wallet.chain(), output);
            if earlier > 0 {
                let (paid, rest) = (progress.tally.paid_count(), progress.tally.unpaid_count());
                output.note(&format!("{paid} row(s) are paid already; the fee is that of the other {rest}"));
            }
            self.confirm()?;
            if let Some(draft_file) = draft_file {
                let draft = progress.draft(&options, DRAFT_BYTES_MAX, &mut observer).await;
                let draft = draft.map_err(|error| for_unsigned(error, wallet, &options))?;
                let drafted: usize = draft.transactions().iter().map(|one| without_change(&one.body).len()).sum();
                let unpaid = progress.tally.unpaid_count();
                if drafted < unpaid {
                    output.warn(&format!(
                        "the file pays {drafted} of the {unpaid} unpaid rows; repeat this command after you have submitted it"
                    ));
                }
                return draft_file.export(wallet, &draft, output).await;
            }
        }
        // A list of one transaction is shown like any payment.
        observer.printer.id = Some(id);
        observer.is_only = count == 1;
        let mut is_earlier = true;
        loop {
            if let Some(file) = &mut file {
                warn_if_lost(file.append(&progress.tally.take_news(), wallet.chain()), output);
            }
            observer.announce(progress.fees.len(), count);
            match progress.pay_next(&options, &mut observer).await.map_err(|failure| shown(failure, output))? {
                Some(paid) if paid.proven.is_none() => return Ok(()),
                Some(_) => is_earlier = false,
                None => break,
            }
        }
        match &progress.first_part {
            _ if observer.printer.reported > 0 && progress.fees.len() == 1 => {}
            Some(paid) if progress.fees.len() == 1 => observer.printer.paid(paid),
            _ => report(progress, is_earlier, output),
        }
        Ok(())
    }

    fn confirm(&self) -> Result<(), Error> {
        if self.yes || confirm("Pay?") { Ok(()) } else { Err(unconfirmed()) }
    }

    /// Shows the list. Of one that nobody would read on a screen, it shows only the sums.
    fn show(&self, given: &Given, fee: Option<Amount>, transactions: usize, chain: &Chain, output: Output) {
        let Given { rows, total, amount_column, ignored_columns } = given;
        let mut counts: BTreeMap<Owner, usize> = BTreeMap::new();
        rows.iter().for_each(|row| *counts.entry(row.to).or_default() += 1);
        let has_memos = self.list.memo_column().is_some();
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
        let parts = if transactions > 1 { format!(" in {transactions} transactions") } else { String::new() };
        let cost = fee.map(|fee| format!(", fee {} TIME", format_time(fee))).unwrap_or_default();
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
