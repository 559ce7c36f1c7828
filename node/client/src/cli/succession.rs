//! `time-cli wallet inherit`.

use super::node_args::NodeArgs;
use super::output::{GOOD, Output, styled};
use super::source::WalletSource;
use crate::Error;
use crate::exit::Exit;
use crate::platform::quote;
use clap::Args;
use serde_json::json;
use std::path::PathBuf;

/// Arguments of `wallet inherit`.
#[derive(Clone, Debug, Args)]
pub struct InheritArgs {
    /// The old wallet's state directory: KEYSTORE.state, or DIR/ADDRESS if it used --state-dir DIR.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

impl InheritArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let wallet = source.open_locked(node, output).await?;
        let inherited = wallet.journal.inherit(&self.directory, wallet.chain()).await?;
        for id in &inherited.clashes {
            output.warn(&format!("both wallets have a payment with the id {id:?}, so it may be paid twice"));
        }
        if let Some(txid) = inherited.unfinished.first() {
            return Err(Error::Limit(format!(
                "the old wallet has {} unfinished payment(s), which this one could pay again. Run `time-cli --keystore \
                 OLD_KEYSTORE --state-dir {} cancel {txid}`, and repeat this command",
                inherited.unfinished.len(),
                quote(&self.directory.display().to_string())
            )));
        }
        output.result(&json!({"ids": inherited.ids}), || {
            format!("{} {} paid id(s); this wallet does not pay them again", styled(GOOD, "inherited"), inherited.ids)
        });
        output.note("next: `time-cli wallet publish`, so that a copy of this wallet does not pay them either");
        Ok(Exit::Ok)
    }
}
