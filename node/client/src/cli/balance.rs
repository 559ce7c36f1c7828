//! `time-cli balance`.

use super::NodeArgs;
use super::output::Output;
use super::source::WalletSource;
use crate::Error;
use crate::account::balance;
use crate::exit::Exit;
use clap::Args;
use serde_json::json;
use timecoin_protocol::amount::Amount;

/// Arguments of `balance`.
#[derive(Clone, Debug, Args)]
pub struct BalanceArgs {
    /// The address to show; by default, all addresses of the wallet.
    address: Option<String>,
}

impl BalanceArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let (chain, owners) = source.owners(self.address.as_deref(), node, output).await?;
        let sum = balance(&chain, &owners).await?;
        output.result(&json!(sum), || {
            let paid = |height| format!(", paid when the epoch ends, at block {height} or soon after");
            let free = |height| format!(", free from block {height} on");
            let rows = [
                ("spendable", sum.spendable, String::new()),
                ("pending", sum.pending, String::new()),
                ("rewards", sum.rewards, sum.rewards_from.map(paid).unwrap_or_default()),
                ("bonded", sum.bonded, String::new()),
                ("unbonding", sum.unbonding, sum.unbonding_until.map(free).unwrap_or_default()),
            ];
            let shown = rows.iter().filter(|(name, units, _)| *units > 0 || *name == "spendable");
            let lines = shown.map(|(name, units, note)| format!("{name:<10} {}{note}", Amount(*units)));
            lines.collect::<Vec<_>>().join("\n")
        });
        Ok(Exit::Ok)
    }
}
