//! `time-cli wallet inherit`, and the checks that lead to it.

use super::node_args::NodeArgs;
use super::output::{GOOD, Output, styled};
use super::source::WalletSource;
use crate::exit::Exit;
use crate::history::{Extent, Query};
use crate::journal::may_have_used;
use crate::platform::quote;
use crate::{Error, Wallet};
use clap::Args;
use serde_json::json;
use std::path::{Path, PathBuf};
use timecoin_protocol::hash::Txid;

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
                word(&self.directory)
            )));
        }
        output.result(&json!({"ids": inherited.ids}), || {
            format!("{} {} paid id(s); this wallet does not pay them again", styled(GOOD, "inherited"), inherited.ids)
        });
        Ok(Exit::Ok)
    }
}

fn word(path: &Path) -> String {
    quote(&path.display().to_string()).to_string()
}

fn advice(state: &Path) -> String {
    format!("If this wallet replaces that one, run `time-cli wallet inherit {}` with this keystore", word(state))
}

/// Fails if a wallet that this one has replaced has used an id.
///
/// That is any other wallet in this state directory. Under a shared `--state-dir` each wallet has its own, and the wallets
/// of a service's customers may all pay one fee under one id. So a neighbour counts only if its order `fits`, by its key,
/// and if it has sent money to this wallet.
pub(super) async fn refuse_id_of_other(
    wallet: &Wallet,
    id: &str,
    fits: impl Fn(&str) -> bool,
    output: Output,
) -> Result<(), Error> {
    let journal = &wallet.journal;
    let used =
        |state: &Path, txid: Txid| format!("another wallet has used the id {id:?}, for {txid}. {}", advice(state));
    if let Some((txid, _)) = journal.payment_by_stranger(&journal.state, id).await? {
        return Err(Error::input(used(&journal.state, txid)));
    }
    let mut equals = Vec::new();
    for neighbour in neighbours(wallet).into_iter().filter(|state| may_have_used(state, id)) {
        // A neighbour's files may be unreadable, which must not stop this wallet.
        if let Ok(Some((txid, key))) = journal.payment_by_stranger(&neighbour, id).await
            && fits(&key)
        {
            equals.push((neighbour, txid));
        }
    }
    let Some((first, txid)) = equals.first() else { return Ok(()) };
    let listing = wallet.chain().list(Query::new(&wallet.owners().await?, Extent::ALL)).await?;
    let own = listing.entries.iter().map(|entry| entry.txid.to_string()).collect();
    for (neighbour, txid) in &equals {
        if journal.stranger_made_any(neighbour, &own).await? {
            return Err(Error::input(used(neighbour, *txid)));
        }
    }
    output.warn(&used(first, *txid));
    Ok(())
}

/// Returns the state directories of the other wallets under a shared directory.
fn neighbours(wallet: &Wallet) -> Vec<PathBuf> {
    let state = &wallet.journal.state;
    match state.parent().map(Path::read_dir) {
        Some(Ok(entries)) if state.ends_with(wallet.chain().address(&wallet.home())) => {
            entries.flatten().map(|entry| entry.path()).filter(|other| other != state).collect()
        }
        _ => Vec::new(),
    }
}
