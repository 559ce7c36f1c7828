//! Refuses an id that a wallet has used whose place this one has taken.

use crate::chain::history::{Extent, Query};
use crate::payments::journal::may_have_used;
use crate::platform::quote;
use crate::{Error, Wallet};
use std::path::{Path, PathBuf};
use timecoin_protocol::hash::Txid;

fn advice(state: &Path) -> String {
    let state = quote(&state.display().to_string());
    format!("If this wallet replaces that one, run `time-cli wallet inherit {state}` with this keystore")
}

/// Fails if a wallet that this one has replaced has used an id.
///
/// That is any other wallet in this state directory. Under a shared `--state-dir` each wallet has its own, and the wallets
/// of a service's customers may all pay one fee under one id. So a neighbour counts only if its order `fits`, by its key,
/// and if it has sent money to this wallet.
pub(crate) async fn refuse_id_of_other(
    wallet: &Wallet,
    id: &str,
    fits: impl Fn(&str) -> bool,
    warn: &dyn Fn(&str),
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
    warn(&used(first, *txid));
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
