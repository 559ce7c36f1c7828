//! `time-cli balance`.

use super::node_args::NodeArgs;
use super::output::Output;
use super::source::WalletSource;
use crate::Error;
use crate::chain::balance_cache::Recheck;
use crate::exit::Exit;
use crate::payments::payer::groups_frozen;
use crate::text::date;
use clap::Args;
use serde_json::json;
use timecoin_protocol::amount::Amount;

/// Arguments of `balance`.
#[derive(Clone, Debug, Args)]
pub struct BalanceArgs {
    /// The address to show; by default, all addresses of the wallet.
    address: Option<String>,
    /// Search all 10,000 addresses of the wallet, in case a copy of it has handed out many.
    #[arg(long, conflicts_with = "address")]
    search: bool,
}

impl BalanceArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let recheck = if self.search { Recheck::All } else { Recheck::Funded };
        let found = source.find(self.address.as_deref(), recheck, node, output).await?;
        let mut sum = found.chain.stated_balance(&found.survey)?;
        let info = &found.survey.view.info;
        // A node that was behind at connecting has been named.
        if !sum.current && !found.chain.network().is_behind {
            output
                .note(&format!("this node's last block is of {}: it may not know later payments", date(info.time_ms)));
        }
        let is_group = self.address.is_none() && source.read().is_ok_and(|file| file.group().is_some());
        if is_group && let Some(reason) = groups_frozen(info) {
            sum.frozen = std::mem::take(&mut sum.spendable);
            output.note(&reason);
        }
        output.result(&json!(sum), || {
            let paid = |height| format!(", paid when the epoch ends, at block {height} or soon after");
            let free = |height| format!(", free from block {height} on");
            let rows = [
                ("spendable", sum.spendable, String::new()),
                ("frozen", sum.frozen, String::new()),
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
