//! `time-cli history`.

use super::node_args::NodeArgs;
use super::output::{Output, print, table};
use super::search::Found;
use super::source::WalletSource;
use crate::Error;
use crate::exit::Exit;
use crate::history::{Extent, net, to_csv};
use clap::Args;
use serde_json::json;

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
    /// Include validator rewards, one per epoch. --csv always does.
    #[arg(long)]
    rewards: bool,
    /// Print the final payments for a spreadsheet, oldest first.
    #[arg(long, conflicts_with = "json")]
    csv: bool,
    /// Write decimal commas, and semicolons between columns.
    #[arg(long, requires = "csv")]
    decimal_comma: bool,
}

impl HistoryArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let found = source.find(self.address.as_deref(), false, node, output).await?;
        found.warn_of_lag(output);
        let Found { chain, owners, .. } = found;
        let rewards = self.rewards || self.csv;
        let extent = match self.limit {
            None if self.csv || output.json => Extent::ALL,
            limit => Extent { count: limit.map_or(TABLE_ROWS, usize::from), rewards, ..Extent::ALL },
        };
        let first = chain.first_block().await?;
        let mut entries = chain.history(&owners, extent).await?;
        let is_whole =
            entries.len() >= extent.count && entries.iter().all(|entry| entry.height.is_none_or(|at| at >= first));
        if first > 1 && !is_whole {
            output.warn(&format!("this node lacks blocks below {first}; ask an archive node for all older payments"));
        }
        entries.retain(|entry| rewards || !entry.coinbase);
        if self.csv {
            print(to_csv(&entries, self.decimal_comma).trim_end_matches('\n'));
            return Ok(Exit::Ok);
        }
        let rows = entries.iter().map(|entry| {
            let place = entry.height.map_or_else(String::new, |height| format!(" in block {height}"));
            let remark = if entry.is_bonding() { "bond or withdrawal" } else { "" };
            vec![format!("{}{place}", entry.status), net(entry), entry.txid.to_string(), remark.to_owned()]
        });
        output.result(&json!(entries), || table(&["STATUS", "AMOUNT", "TRANSACTION", ""], rows));
        Ok(Exit::Ok)
    }
}
