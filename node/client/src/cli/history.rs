//! `time-cli history`.

use super::node_args::NodeArgs;
use super::output::{Output, print, table};
use super::period::{Books, NO_TIP, Period, why_no_balance};
use super::search::{Found, warn_of_lag};
use super::source::WalletSource;
use crate::exit::Exit;
use crate::history::{Entry, Extent, Query, net, period_to_csv, to_csv};
use crate::wallet::format_time;
use crate::{Chain, Error};
use clap::Args;
use serde_json::json;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;

/// Default number of payments in the table for people.
const TABLE_ROWS: usize = 20;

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
}

impl HistoryArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        self.period.check()?;
        let Found { chain, owners, .. } = source.find(self.address.as_deref(), false, node, output).await?;
        if self.period.is_given() {
            let books = chain.client().at_any_node(|| self.period.books(&chain, &owners)).await?;
            self.print_books(books, output);
            return Ok(Exit::Ok);
        }
        let mut entries = chain.client().at_any_node(|| self.read(&chain, &owners, output)).await?;
        entries.retain(|entry| self.rewards || self.csv || !entry.coinbase);
        if !self.csv {
            output.result(&json!(entries), || table_of(&entries));
            return Ok(Exit::Ok);
        }
        print(to_csv(&entries, self.decimal_comma).trim_end_matches('\n'));
        output.detail(&match entries.iter().filter(|entry| entry.is_final() && entry.booking.date.is_none()).count() {
            0 => "dates are in UTC".to_owned(),
            count => format!("dates are in UTC; {count} final payment(s) will get theirs with their block"),
        });
        Ok(Exit::Ok)
    }

    /// Reads the entries from the present node, and warns of what they lack.
    async fn read(&self, chain: &Chain, owners: &[Owner], output: Output) -> Result<Vec<Entry>, Error> {
        if self.limit.is_none() && (self.csv || output.json) {
            return self.read_all(chain, owners, output).await;
        }
        let count = self.limit.map_or(TABLE_ROWS, usize::from);
        let listing =
            chain.checked_list(owners, Extent { count, rewards: self.rewards || self.csv, ..Extent::ALL }).await?;
        warn_of_lag(chain, &listing.view, output);
        let first = listing.first_block();
        let entries = listing.entries;
        if entries.len() < count || entries.iter().any(|entry| entry.height.is_some_and(|at| at < first)) {
            warn_of_missing_blocks(first, output);
        }
        Ok(entries)
    }

    async fn read_all(&self, chain: &Chain, owners: &[Owner], output: Output) -> Result<Vec<Entry>, Error> {
        let statement = chain.statement(Query::new(owners, Extent::ALL)).await?;
        warn_of_lag(chain, &statement.listing.view, output);
        let first = statement.listing.first_block();
        let has_tip = statement.listing.tip.is_some();
        warn_of_missing_blocks(first, output);
        let mut counted =
            statement.entries.iter().filter(|entry| entry.is_final() && entry.height.is_none_or(|at| at >= first));
        if counted.any(|entry| entry.booking.balance.is_none()) {
            if self.csv && !has_tip {
                return Err(Error::Limit(why_no_balance(has_tip).to_owned()));
            }
            output.warn(why_no_balance(has_tip));
        } else if first > 1 && !has_tip {
            output.warn(NO_TIP);
        }
        Ok(statement.entries)
    }

    fn print_books(&self, books: Books, output: Output) {
        let Books { since, until, is_partial, has_tip, opening, closing, entries } = books;
        if !has_tip {
            output.warn(NO_TIP);
        }
        if is_partial {
            output.warn(&format!(
                "the period is not over, so this export ends at the last block; continue with --since {until}"
            ));
        }
        if self.csv {
            print(
                period_to_csv(&entries, (&since, opening), (&until, closing), self.decimal_comma)
                    .trim_end_matches('\n'),
            );
            return output.detail(&format!("from {since} up to, but not including, {until}"));
        }
        let value = json!({
            "since": since, "until": until, "opening_balance": opening, "closing_balance": closing, "transactions": entries,
        });
        output.result(&value, || {
            let [opening, closing] = [opening, closing].map(Amount).map(format_time);
            let table = table_of(&entries);
            format!("closing balance: {closing} TIME at {until}\n{table}\nopening balance: {opening} TIME at {since}")
        });
    }
}

fn warn_of_missing_blocks(first: u64, output: Output) {
    if first > 1 {
        output.warn(&format!("this node lacks blocks below {first}; ask an archive node for all older payments"));
    }
}

fn table_of(entries: &[Entry]) -> String {
    let rows = entries.iter().map(|entry| {
        let place = entry.height.map_or_else(String::new, |height| format!(" in block {height}"));
        let date = entry.booking.date.clone().unwrap_or_default();
        let remark = if entry.is_bonding() { "bond or withdrawal" } else { "" };
        vec![format!("{}{place}", entry.status), net(entry), entry.txid.to_string(), date, remark.to_owned()]
    });
    table(&["STATUS", "AMOUNT", "TRANSACTION", "DATE (UTC)", ""], rows)
}
