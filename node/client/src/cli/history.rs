//! `time-cli history`.

use super::node_args::NodeArgs;
use super::output::{Output, print, table};
use super::period::{Books, Period, await_block, beginning};
use super::search::Found;
use super::source::WalletSource;
use crate::chain::balance_cache::Recheck;
use crate::chain::history::{Csv, Entry, Extent, Kind, net};
use crate::exit::Exit;
use crate::keys::format_time;
use crate::payments::order::list_id;
use crate::{Chain, Error};
use clap::Args;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// Default number of payments in the table for people.
const TABLE_ROWS: usize = 20;

/// The ids that the wallet gave its payments.
type Ids = BTreeMap<Txid, String>;

/// Arguments of `history`.
#[derive(Clone, Debug, Args)]
pub struct HistoryArgs {
    /// The address to show; by default, all addresses of the wallet.
    address: Option<String>,
    /// Maximum number of payments [default: 20; with --csv or --json all, with balances].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_000))]
    limit: Option<u16>,
    #[command(flatten)]
    period: Period,
    /// Include validator rewards, one per epoch. --csv, --since and --until always do.
    #[arg(long)]
    rewards: bool,
    /// Print the final payments for a spreadsheet, oldest first. Dates are in UTC.
    #[arg(long, conflicts_with = "json")]
    csv: bool,
    /// Write decimal commas, and semicolons between columns.
    #[arg(long, requires = "csv")]
    decimal_comma: bool,
    /// Add the columns kind, address, moved and id, and rows for the genesis and for money that stays in the wallet.
    #[arg(long, requires = "csv")]
    details: bool,
    /// Accept a node whose last block is old, since a relaunch has ended its chain.
    #[arg(long)]
    old_chain: bool,
}

impl HistoryArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let result = Box::pin(self.show(node, source, output)).await;
        if matches!(result, Err(Error::Behind { .. })) && !self.old_chain {
            output.note("if the chain has stopped for good, `--old-chain` ends the history at its last block");
        }
        result
    }

    async fn show(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        self.period.check()?;
        let Found { chain, owners, born_ms, survey } =
            source.find(self.address.as_deref(), Recheck::Active, node, output).await?;
        if self.period.is_given() {
            let books = chain
                .most_complete(|| self.period.books(&chain, &owners, self.old_chain), |books| &books.source)
                .await?;
            let ids = self.ids(source, &chain, &books.entries, output).await?;
            self.print_books(&chain, books, &ids, output)?;
            return Ok(Exit::Ok);
        }
        if !self.old_chain && chain.ensure_recent(&survey.view).is_err() {
            // A node that has just started is current a moment later. Otherwise the statement fails below.
            let _ = await_block(&chain, 0, true).await;
        }
        let is_table = !self.csv && !output.json;
        let is_all = self.limit.is_none() && !is_table;
        let count = self.limit.map_or(TABLE_ROWS, usize::from);
        let newest = Extent { count, rewards: self.rewards || self.csv, ..Extent::ALL };
        let statement = Box::pin(chain.best_history(&owners, if is_all { Extent::ALL } else { newest })).await?;
        let recent = if self.old_chain { Ok(()) } else { statement.ensure_recent() };
        let whole = statement.ensure_whole(born_ms).and(recent);
        let mut entries = statement.entries;
        entries.retain(|entry| self.rewards || self.csv || !entry.coinbase);
        // A person reads the error below the known rows. A file with them would pass for the whole history.
        if is_table {
            print(&table_of(&entries));
            return whole.map(|()| Exit::Ok);
        }
        whole?;
        if self.details && is_all {
            entries.extend(chain.genesis_entry(&owners));
        }
        let ids = self.ids(source, &chain, &entries, output).await?;
        if output.json {
            print(&to_json(&entries, &ids).to_string());
            return Ok(Exit::Ok);
        }
        self.print_csv(&entries, &ids, None);
        output.detail(&match entries.iter().filter(|entry| entry.is_final() && entry.booking.date.is_none()).count() {
            0 => "dates are in UTC".to_owned(),
            count => format!("dates are in UTC; {count} final payment(s) will get theirs with their block, and --since leaves them out"),
        });
        Ok(Exit::Ok)
    }

    /// Returns the wallet's ids, if the output shows some.
    async fn ids(&self, source: &WalletSource, chain: &Chain, entries: &[Entry], output: Output) -> Result<Ids, Error> {
        if !(self.details || output.json) || entries.iter().all(|entry| entry.spent == Some(0)) {
            return Ok(Ids::new());
        }
        let Some(journal) = source.journal(chain) else { return Ok(Ids::new()) };
        // All rows of a list are booked under its id.
        Ok(journal.ids().await?.into_iter().map(|(txid, id)| (txid, list_id(&id).to_owned())).collect())
    }

    fn print_csv(&self, entries: &[Entry], ids: &Ids, period: Option<[(&str, u64); 2]>) {
        let csv = Csv { decimal_comma: self.decimal_comma, has_details: self.details, ids };
        print(csv.text(entries, period).trim_end_matches('\n'));
    }

    fn print_books(&self, chain: &Chain, books: Books, ids: &Ids, output: Output) -> Result<(), Error> {
        let Books { since, until, is_partial, is_early, source, balances, entries } = books;
        source.ensure_whole(None)?;
        let (opening, closing) = balances.ok_or_else(|| Error::internal("a whole period has no balances"))?;
        if is_early {
            output.warn(&format!("the opening balance is that of the genesis: {}", beginning(chain)));
        }
        if is_partial {
            output.warn(&format!(
                "the period is not over, so this export ends at the last block; continue with --since {until}"
            ));
        }
        if self.csv {
            self.print_csv(&entries, ids, Some([(&since, opening), (&until, closing)]));
            output.detail(&format!("from {since} up to, but not including, {until}"));
            return Ok(());
        }
        let value = json!({
            "since": since, "until": until, "opening_balance": opening, "closing_balance": closing,
            "transactions": to_json(&entries, ids),
        });
        output.result(&value, || {
            let [opening, closing] = [opening, closing].map(Amount).map(format_time);
            let table = table_of(&entries);
            format!("closing balance: {closing} TIME at {until}\n{table}\nopening balance: {opening} TIME at {since}")
        });
        Ok(())
    }
}

fn to_json(entries: &[Entry], ids: &Ids) -> Value {
    let with_id = |entry: &Entry| {
        let mut value = json!(entry);
        if let Some(fields) = value.as_object_mut() {
            fields.insert("id".to_owned(), json!(ids.get(&entry.txid)));
        }
        value
    };
    entries.iter().map(with_id).collect()
}

/// Returns the kind of an entry unless it is a plain payment, with the money moved if the amount does not show that.
fn remark(entry: &Entry) -> String {
    let kind = entry.booking.kind;
    match kind {
        Kind::Income | Kind::Payment => String::new(),
        Kind::Bond | Kind::Withdrawal | Kind::Internal => {
            let moved = entry.booking.movements.iter().filter(|movement| movement.kind == kind);
            let sum = Amount::checked_sum(moved.map(|movement| Amount(movement.amount))).unwrap_or_default();
            format!("{}: {} TIME", kind.name(), format_time(sum))
        }
        _ => kind.name().replace('-', " "),
    }
}

fn table_of(entries: &[Entry]) -> String {
    let rows = entries.iter().map(|entry| {
        let place = entry.height.map_or_else(String::new, |height| format!(" in block {height}"));
        let date = entry.booking.date.clone().unwrap_or_default();
        vec![format!("{}{place}", entry.status), net(entry), entry.txid.to_string(), date, remark(entry)]
    });
    table(&["STATUS", "AMOUNT", "TRANSACTION", "DATE (UTC)", ""], rows)
}
