//! `time-cli wallet publish`.

use super::draft_file::{DRAFT_BYTES_MAX, DraftFile};
use super::node_args::NodeArgs;
use super::output::{GOOD, Output, styled};
use super::parts::PartObserver;
use super::paying::for_unsigned;
use super::source::WalletSource;
use super::terminal::{confirm, unconfirmed};
use crate::exit::Exit;
use crate::keys::format_time;
use crate::{Error, Order};
use clap::Args;
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;

/// Arguments of `wallet publish`.
#[derive(Clone, Debug, Args)]
pub struct PublishArgs {
    /// Fee in units per byte [default: the network's minimum].
    #[arg(long, value_name = "UNITS")]
    fee_rate: Option<u64>,
    /// Seconds to wait for each transaction.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=600))]
    wait: u64,
    /// Accept the wallet's payments that the state directory lacks. Their ids can then be paid again.
    #[arg(long)]
    again: bool,
    /// Write the transactions into a file for `time-cli sign` and `time-cli submit`.
    #[arg(long, value_name = "FILE")]
    unsigned: Option<PathBuf>,
    /// Pay the fee without asking for confirmation.
    #[arg(long)]
    yes: bool,
}

impl PublishArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let file = self.unsigned.as_deref().map(DraftFile::new).transpose()?;
        let wallet = source.open(node, output).await?;
        let wait = Duration::from_secs(self.wait);
        let options = Order { fee_rate: self.fee_rate, wait, again: self.again, ..Order::many([]) };
        let mut observer = PartObserver::new(output);
        let plan = wallet.plan_publication(&options, &mut observer).await?;
        let ids = plan.ids;
        let fee = format_time(plan.fee);
        if !plan.orders.is_empty() {
            let count = plan.orders.len();
            let value = json!({"ids": ids, "transactions": count, "fee": plan.fee});
            output.announce(&value, &format!("{ids} id(s) in {count} transaction(s), fee {fee} TIME"));
            if let Some(file) = file {
                let draft =
                    wallet.draft_chain(plan.orders.into_iter(), &plan.prices, DRAFT_BYTES_MAX, &mut observer).await;
                let draft = draft.map_err(|error| for_unsigned(error, &wallet, &options))?;
                output.warn("after you have submitted the file, repeat this command until it says `published`");
                return file.export(&wallet, &draft, output).await.map(|()| Exit::Ok);
            }
            if !self.yes && !confirm("Publish?") {
                return Err(unconfirmed());
            }
            wallet.publish(&plan, &mut observer).await?;
        }
        output.result(&json!({"status": "published", "ids": ids, "fee": plan.fee}), || {
            format!("{} {ids} id(s); the network knows all that this wallet has used", styled(GOOD, "published"))
        });
        Ok(Exit::Ok)
    }
}
