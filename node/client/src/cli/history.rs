//! `time-cli history`.

use super::NodeArgs;
use super::source::WalletSource;
use crate::Error;
use crate::account::network;
use crate::cli::output::{Output, table};
use crate::exit::Exit;
use crate::wallet::format_time;
use crate::{Client, RpcFailure};
use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use timecoin_protocol::address::address_text;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// Transactions asked for at once.
const PAGE: u16 = 1_000;
/// Maximum number of pages that are read: a validator is paid by each epoch.
const PAGES_MAX: usize = 20;

/// Arguments of `history`.
#[derive(Clone, Debug, Args)]
pub struct HistoryArgs {
    /// An address; without it, all addresses of the wallet together.
    address: Option<String>,
    /// At most so many payments.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    limit: u16,
    /// Show the rewards of validators, too: one for each epoch. Without them the last 20,000 transactions are searched.
    #[arg(long)]
    rewards: bool,
}

/// One transaction, as it concerns the wallet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    txid: Txid,
    status: String,
    height: Option<u64>,
    position: Option<u32>,
    time_ms: Option<u64>,
    /// When the node took it into its pool; only if it is in no block.
    admitted_ms: Option<u64>,
    received: u64,
    /// Unknown if an output that it spends is not on the node.
    spent: Option<u64>,
    /// `true` for rewards.
    #[serde(default)]
    coinbase: bool,
}

#[derive(Debug, Deserialize)]
struct Page {
    #[serde(default)]
    pool: Vec<Entry>,
    transactions: Vec<Entry>,
    /// Where the next page begins.
    next: Option<Value>,
}

impl HistoryArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let client = node.client()?;
        let network = network(&client).await?;
        let owners = source.owners_or(self.address.as_deref(), network.kind, client.url())?;
        let mut entries = Vec::new();
        for owner in &owners {
            entries.extend(self.history_of(&client, &address_text(owner, network.kind)).await?);
        }
        let entries = newest(merge(entries), self.limit);
        output.result(&json!(entries), || {
            table(
                &["STATUS", "AMOUNT", "TRANSACTION"],
                entries.iter().map(|entry| {
                    let place = entry.height.map_or_else(String::new, |height| format!(" in block {height}"));
                    vec![format!("{}{place}", entry.status), net(entry), entry.txid.to_string()]
                }),
            )
        });
        Ok(Exit::Ok)
    }

    /// Returns the newest transactions of an address, as many as are to be shown.
    async fn history_of(&self, client: &Client, address: &str) -> Result<Vec<Entry>, RpcFailure> {
        let method = "getaddresshistory";
        let mut entries = Vec::new();
        let mut params = vec![json!(address), json!(if self.rewards { self.limit } else { PAGE })];
        for _ in 0..PAGES_MAX {
            let answer = client.call(method, json!(params)).await?;
            let page: Page =
                serde_json::from_value(answer).map_err(|_| RpcFailure::Answer { method, what: "a transaction" })?;
            let found = page.pool.into_iter().chain(page.transactions);
            entries.extend(found.filter(|entry| self.rewards || !entry.coinbase));
            let Some(next) = page.next.filter(|_| entries.len() < self.limit.into()) else { break };
            params.truncate(2);
            params.push(next);
        }
        Ok(entries)
    }
}

/// One entry for each transaction: what all addresses of the wallet received and spent together.
fn merge(entries: Vec<Entry>) -> Vec<Entry> {
    let mut merged: BTreeMap<Txid, Entry> = BTreeMap::new();
    for entry in entries {
        let (received, spent) = (entry.received, entry.spent);
        merged
            .entry(entry.txid)
            .and_modify(|known| {
                known.received = known.received.saturating_add(received);
                known.spent = known.spent.zip(spent).map(|(known, more)| known.saturating_add(more));
            })
            .or_insert(entry);
    }
    merged.into_values().collect()
}

/// Returns the newest entries: those in no block by their arrival, then the others by their place in the chain.
fn newest(mut entries: Vec<Entry>, limit: u16) -> Vec<Entry> {
    entries.sort_by_key(|entry| Reverse((entry.height.unwrap_or(u64::MAX), entry.position, entry.admitted_ms)));
    entries.truncate(limit.into());
    entries
}

fn net(entry: &Entry) -> String {
    let Some(spent) = entry.spent else { return "unknown".to_owned() };
    let (sign, units) = match entry.received.checked_sub(spent) {
        Some(gain) => ("+", gain),
        None => ("-", spent.saturating_sub(entry.received)),
    };
    format!("{sign}{}", format_time(Amount(units)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(txid: u8, height: Option<u64>, received: u64, spent: u64) -> Entry {
        let status = if height.is_some() { "committed" } else { "pending" };
        let txid = Txid([txid; 32]);
        Entry {
            txid,
            status: status.into(),
            height,
            position: height.map(|_| 1),
            time_ms: None,
            admitted_ms: None,
            received,
            spent: Some(spent),
            coinbase: false,
        }
    }

    #[test]
    fn what_several_addresses_saw_of_one_payment_is_one_entry() {
        let merged = merge(vec![entry(1, Some(4), 0, 500_000_000), entry(1, Some(4), 299_999_000, 0)]);
        assert_eq!(merged.iter().map(net).collect::<Vec<_>>(), ["-2.00001"]);
    }

    /// One such entry made the command fail on nodes that began with a snapshot, or removed old blocks.
    #[test]
    fn a_payment_whose_inputs_the_node_does_not_have_is_shown_without_its_amount() {
        let text = r#"{"txid": "TXID", "status": "committed", "received": 5, "spent": null, "net": null}"#;
        let known: Entry = serde_json::from_str(&text.replace("TXID", &"01".repeat(32))).unwrap();
        let merged = merge(vec![known, entry(1, Some(4), 299_999_000, 0)]);
        assert_eq!(merged.iter().map(net).collect::<Vec<_>>(), ["unknown"]);
    }

    #[test]
    fn the_newest_come_first_and_those_in_no_block_before_them() {
        let sorted = newest(vec![entry(1, Some(4), 1, 0), entry(2, None, 1, 0), entry(3, Some(9), 1, 0)], 2);
        assert_eq!(sorted.iter().map(|entry| entry.height).collect::<Vec<_>>(), [None, Some(9)]);
    }

    /// They were ordered by their hashes.
    #[test]
    fn of_payments_in_no_block_the_last_one_comes_first() {
        let pending = |txid, admitted_ms| Entry { admitted_ms: Some(admitted_ms), ..entry(txid, None, 1, 0) };
        let sorted = newest(vec![pending(1, 30), pending(2, 50), pending(3, 40)], 3);
        assert_eq!(sorted.iter().map(|entry| entry.txid.0[0]).collect::<Vec<_>>(), [2, 3, 1]);
    }
}
